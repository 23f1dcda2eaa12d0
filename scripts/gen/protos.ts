/**
 * Generates net/rpc/gen from net/rpc/proto: the unmodified output of protoc-gen-es,
 * and the list of the files' descriptors for server reflection and JSON. It fails
 * if a change would break the clients of the last release.
 *
 * With `--check` it writes nothing, and exits with status 1 if the generated
 * files are out of date. It then needs no git history, because it leaves the
 * comparison with the release to tests/compat/protos_test.ts.
 */
import { join, relative } from "node:path";
import {
  extractReleaseSources,
  formatMissingHistory,
  LAST_RELEASE,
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
  const sources = await extractReleaseSources(LAST_RELEASE);
  if (sources === undefined) {
    const reason = formatMissingHistory(LAST_RELEASE);
    print(`SKIPPED: the comparison with the released protos: ${reason}`);
    return;
  }
  const against = join(sources, PROTO_RELATIVE_PATH);
  await runBuf(["breaking", ".", "--against", against]);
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
  await Deno.writeTextFile(
    join(outputDirectory, "files.ts"),
    renderFileList(paths),
  );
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
