/**
 * Generates net/rpc/gen from net/rpc/proto: the message code, and the list of
 * the files' descriptors for server reflection and JSON. It fails if a change
 * would break the clients of a released version.
 *
 * With `--check` it writes nothing, and exits with status 1 if the generated
 * files are out of date. It then needs no git history, because it leaves the
 * comparison with the releases to tests/compat/protos_test.ts.
 */
import { join, relative } from "node:path";
import {
  extractReleaseSources,
  formatMissingHistory,
  RELEASES,
} from "../check/released.ts";
import { toolArguments } from "../tools/tools.ts";

const ROOT = new URL("../..", import.meta.url).pathname;
const PROTO_RELATIVE_PATH = "net/rpc/proto";
const PROTO_DIRECTORY = join(ROOT, PROTO_RELATIVE_PATH);
const GEN_DIRECTORY = join(ROOT, "net/rpc/gen");
/** The package that the generated code imports. */
const RUNTIME = "@bufbuild/protobuf";

const print = (line: string) => Deno.stdout.writeSync(encode(`${line}\n`));
const encode = (text: string) => new TextEncoder().encode(text);

async function main(): Promise<void> {
  const outputDirectory = await Deno.makeTempDir({ prefix: "proglog_gen_" });
  try {
    await runBuf(["lint", "."]);
    const isCheckOnly = Deno.args.includes("--check");
    if (!isCheckOnly) await compareWithReleased();
    await generate(outputDirectory);
    const changedPaths = await compareTrees({
      generated: outputDirectory,
      current: GEN_DIRECTORY,
    });
    if (isCheckOnly) return reportOutdatedFiles(changedPaths);
    await replaceTree({ from: outputDirectory, to: GEN_DIRECTORY });
    print(`Wrote net/rpc/gen (${changedPaths.length} files changed)`);
  } finally {
    await Deno.remove(outputDirectory, { recursive: true });
  }
}

async function compareWithReleased(): Promise<void> {
  for (const release of RELEASES) {
    const sources = await extractReleaseSources(release);
    if (sources === undefined) {
      const reason = formatMissingHistory(release);
      print(`SKIPPED: the comparison with the released protos: ${reason}`);
      continue;
    }
    await runBuf([
      "breaking",
      ".",
      "--against",
      join(sources, PROTO_RELATIVE_PATH),
    ]);
  }
}

async function generate(outputDirectory: string): Promise<void> {
  const plugin = [Deno.execPath(), ...toolArguments("@bufbuild/protoc-gen-es")];
  const template = {
    version: "v2",
    plugins: [{
      local: plugin,
      out: outputDirectory,
      opt: ["target=ts", "import_extension=ts"],
    }],
  };
  await runBuf(["generate", ".", "--template", JSON.stringify(template)]);
  const paths = (await listFiles(outputDirectory)).sort();
  const usedSchemas = await findUsedSchemas();
  const codes = new Map<string, string>();
  for (const path of paths) {
    const text = await Deno.readTextFile(join(outputDirectory, path));
    codes.set(path, stripBoilerplate(text));
  }
  const clientTypes = await findClientTypes(codes.values());
  for (const [path, commented] of codes) {
    const code = keepCommentsOf(commented, clientTypes);
    await Deno.writeTextFile(
      join(outputDirectory, path),
      // The v1alpha reflection service reuses the messages of v1.
      path.includes("/v1alpha/")
        ? keepFileDescriptor(code)
        : abbreviateMethods(path, removeUnusedSchemas(code, usedSchemas)),
    );
  }
  await Deno.writeTextFile(
    join(outputDirectory, "files.ts"),
    renderFileList(paths),
  );
}

/** The folders whose code may refer to a generated schema. */
const CODE_DIRECTORIES = ["cli", "examples", "net", "tests"];

/** Returns the identifiers ending in "Schema" that occur in hand-written code. */
async function findUsedSchemas(): Promise<Set<string>> {
  const names = new Set<string>();
  for (const directory of CODE_DIRECTORIES) {
    for (const path of await listFiles(join(ROOT, directory), ROOT)) {
      const file = join(ROOT, path);
      if (!path.endsWith(".ts") || file.startsWith(GEN_DIRECTORY)) continue;
      const text = await Deno.readTextFile(file);
      for (const [name] of text.matchAll(/\b\w+Schema\b/g)) names.add(name);
    }
  }
  return names;
}

/**
 * Removes the schema constants that are not in `usedSchemas`. The types of their
 * messages remain, and so do the descriptors, which a method or a field provides.
 */
function removeUnusedSchemas(
  code: string,
  usedSchemas: ReadonlySet<string>,
): string {
  const pattern =
    /^(?:\/\*\*(?:(?!\*\/)[^])*\*\/\n)?export const (\w+Schema): .*\n.*\n\n?/gm;
  const result = code
    .replaceAll(
      pattern,
      (schema, name: string) => usedSchemas.has(name) ? schema : "",
    )
    // A service refers to the types of its messages, which may be in other files.
    .replaceAll(/\btypeof (\w+)Schema;/g, "GenMessage<$1>;")
    .replaceAll(/(?<=^import type \{ ).*(?= \} from "\.)/gm, (names) => {
      const types = names.replaceAll(/Schema\b/g, "").split(", ");
      return [...new Set(types)].join(", ");
    });
  return removeUnusedImports(result).replace(/\n\n$/, "\n");
}

/** Removes the names of the runtime's code generation API that `code` does not use. */
function removeUnusedImports(code: string): string {
  const isUsed = (name: string) =>
    code.split(new RegExp(`\\b${name}\\b`)).length > 2;
  return code.replaceAll(
    /(?<=\{ ).*(?= \} from "[^"]*\/codegenv2")/g,
    (names) => names.split(", ").filter(isUsed).join(", "),
  );
}

/** Removes the messages and services from a generated file. */
function keepFileDescriptor(code: string): string {
  const header = code.slice(0, code.indexOf("import "));
  const descriptor = code.match(/^export const file_.*\n.*\n/m)?.[0];
  return `${header}import { fileDesc, type GenFile } from "${RUNTIME}/codegenv2";

${descriptor}`;
}

/** Matches a top-level declaration with its comment, and captures its name. */
const DECLARATION =
  /^(?:\/\*\*(?:(?!\*\/)[^])*\*\/\n)?export (?:type|enum|const) (\w+)[^]*?(?=\n\n|\n$(?![^]))/gm;
const COMMENT = /^ *\/\*\*[^]*?\*\/\n/gm;

/**
 * Returns the names of the generated types that the client exports, and of their
 * fields' types. They keep their comments, which editors display.
 */
async function findClientTypes(codes: Iterable<string>): Promise<Set<string>> {
  const names = new Set<string>();
  const index = await Deno.readTextFile(join(ROOT, "net/client/mod.ts"));
  for (const [, list] of index.matchAll(/\{([^{}]*)\} from "[^"]*_pb\.ts"/g)) {
    for (const [name] of list!.matchAll(/\w+/g)) names.add(name);
  }
  const types = new Map<string, string>();
  for (const [text, name] of [...codes].join("\n").matchAll(DECLARATION)) {
    const code = text.replaceAll(COMMENT, "");
    if (!code.startsWith("export const")) types.set(name!, code);
  }
  for (const name of names) {
    for (const [word] of types.get(name)?.matchAll(/\w+/g) ?? []) {
      names.add(word);
    }
  }
  return names.intersection(types);
}

/** Removes the comments of all other declarations. The .proto files have them. */
function keepCommentsOf(code: string, names: ReadonlySet<string>): string {
  return code.replaceAll(
    DECLARATION,
    (text, name: string) =>
      names.has(name) ? text : text.replaceAll(COMMENT, ""),
  );
}

/** Replaces the object type that is repeated for each method with the generic type `Method`. */
function abbreviateMethods(path: string, code: string): string {
  const result = code.replaceAll(
    /\{\n +methodKind: ("\w+");\n +input: GenMessage<(\w+)>;\n +output: GenMessage<(\w+)>;\n +\}/g,
    "Method<$1, $2, $3>",
  );
  if (result === code) return code;
  const source = `${"../".repeat(path.split("/").length)}method.ts`;
  return removeUnusedImports(result).replace(
    /^import /m,
    `import type { Method } from "${source}";\nimport `,
  );
}

/** Removes boilerplate comments and blank lines from a generated file. */
function stripBoilerplate(code: string): string {
  const commentPattern = /^( *)\/\*\*\n(.*?) *\*\/\n/gms;
  return code.slice(code.indexOf("// @generated"))
    .replaceAll(commentPattern, (_, indent: string, body: string) => {
      const text = body.replaceAll(/^ *\* ?/gm, "")
        .replaceAll(/^@generated.*\n/gm, "")
        .replaceAll(/^(Describes the \w+ \S+$|Use `create\(.*$)\n/gm, "")
        .trim();
      if (text === "") return "";
      const lines = text.split("\n").map((line) =>
        `${indent} * ${line}`.trimEnd()
      );
      return lines.length === 1
        ? `${indent}/** ${text} */\n`
        : `${indent}/**\n${lines.join("\n")}\n${indent} */\n`;
    })
    .replaceAll(/(?<=[{;,]\n)\n(?= )/g, "");
}

async function runBuf(args: string[]): Promise<void> {
  const result = await new Deno.Command(Deno.execPath(), {
    args: [...toolArguments("@bufbuild/buf"), ...args],
    cwd: PROTO_DIRECTORY,
    stdout: "piped",
    stderr: "piped",
  }).output();
  if (result.success) return;
  const decoder = new TextDecoder();
  throw new Error(
    `Cannot run buf ${args[0]}: ${decoder.decode(result.stderr)}${
      decoder.decode(result.stdout)
    }`,
  );
}

/** Returns a module that lists the descriptors of the generated files. */
function renderFileList(paths: readonly string[]): string {
  const nameOf = (path: string) =>
    `file_${path.replace("_pb.ts", "").replaceAll("/", "_")}`;
  const imports = paths.map((path) =>
    `import { ${nameOf(path)} } from "./${path}";`
  );
  return `// Written by scripts/gen/protos.ts; do not edit.

import type { DescFile } from "${RUNTIME}";
${imports.join("\n")}

/** The descriptors of the files in net/rpc/proto. */
export const PROTO_FILES: readonly DescFile[] = [
${paths.map((path) => `  ${nameOf(path)},`).join("\n")}
];
`;
}

interface Trees {
  readonly generated: string;
  readonly current: string;
}

/** Returns the sorted paths of files that differ or exist in only one tree. */
async function compareTrees(
  { generated, current }: Trees,
): Promise<string[]> {
  const paths = new Set([
    ...await listFiles(generated),
    ...await listFiles(current),
  ]);
  const differingPaths: string[] = [];
  for (const path of [...paths].sort()) {
    const generatedText = await readIfExists(join(generated, path));
    const currentText = await readIfExists(join(current, path));
    if (generatedText !== currentText) differingPaths.push(path);
  }
  return differingPaths;
}

async function listFiles(
  directory: string,
  base = directory,
): Promise<string[]> {
  const paths: string[] = [];
  if (!await exists(directory)) return paths;
  for await (const entry of Deno.readDir(directory)) {
    const path = join(directory, entry.name);
    if (entry.isDirectory) paths.push(...await listFiles(path, base));
    else paths.push(relative(base, path));
  }
  return paths;
}

async function exists(path: string): Promise<boolean> {
  return await statIfExists(path) !== undefined;
}

async function statIfExists(path: string): Promise<Deno.FileInfo | undefined> {
  try {
    return await Deno.stat(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

async function readIfExists(path: string): Promise<string | undefined> {
  return await exists(path) ? await Deno.readTextFile(path) : undefined;
}

function reportOutdatedFiles(changedPaths: readonly string[]): void {
  if (changedPaths.length === 0) return void print("net/rpc/gen is up to date");
  for (const path of changedPaths) {
    print(`net/rpc/gen/${path} differs from its proto`);
  }
  print("Run: deno run -A scripts/gen/protos.ts");
  Deno.exitCode = 1;
}

async function replaceTree(
  { from, to }: { from: string; to: string },
): Promise<void> {
  const sourcePaths = new Set(await listFiles(from));
  for (const path of await listFiles(to)) {
    if (!sourcePaths.has(path)) await Deno.remove(join(to, path));
  }
  for (const path of sourcePaths) {
    const target = join(to, path);
    await Deno.mkdir(join(target, ".."), { recursive: true });
    await Deno.copyFile(join(from, path), target);
  }
}

await main();
