/**
 * Builds the files of the client's npm package: the modules that deno.json exports and
 * all that they import, as JavaScript with type declarations. They run on any runtime
 * with `node:` modules. `deno pack` is not used, because it downloads an unpinned tool.
 */
import { globSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import denoConfig from "../../deno.json" with { type: "json" };
import repositoryManifest from "../../package.json" with { type: "json" };
import { runProgram } from "../tools/run_program.ts";
import { describeRepository } from "./pack_program.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
/** Matches the import of a source file. Declarations name inferred types by file URL. */
const SOURCE_IMPORT = /\b(from |import\(\s*|import )"((?:\.|file:)[^"]*)\.ts"/g;

/** Writes the package into `directory`. `repository` is the URL of its source. */
export async function writeClient(
  directory: string,
  repository?: string,
): Promise<void> {
  await Deno.mkdir(directory, { recursive: true });
  // Deno declares every module of the graph, but transpiles only the named ones.
  await transpile(directory, [
    "--declaration",
    ...Object.values(denoConfig.exports),
  ]);
  const modules = globSync("**/*.d.ts", { cwd: directory })
    .map((file) => file.slice(0, -".d.ts".length));
  await transpile(directory, modules.map((module) => `${module}.ts`));
  for (const file of modules.flatMap((it) => [`${it}.js`, `${it}.d.ts`])) {
    const path = join(directory, file);
    const text = await Deno.readTextFile(path);
    await Deno.writeTextFile(path, rewriteImports(text, file));
  }
  await Deno.copyFile(join(ROOT, "LICENSE"), join(directory, "LICENSE"));
  await Deno.copyFile(
    join(ROOT, "net/client/README.md"),
    join(directory, "README.md"),
  );
  await Deno.writeTextFile(
    join(directory, "package.json"),
    JSON.stringify(createManifest(repository), undefined, 2),
  );
}

async function transpile(
  directory: string,
  args: readonly string[],
): Promise<void> {
  const options = ["--quiet", "--source-map", "none", "--outdir", directory];
  await runProgram(Deno.execPath(), ["transpile", ...options, ...args], ROOT);
}

/** Makes the imports of `file` name JavaScript files by relative paths. */
function rewriteImports(text: string, file: string): string {
  return text.replace(SOURCE_IMPORT, (_, keyword: string, module: string) => {
    const path = module.startsWith("file:")
      ? `./${relative(dirname(join(ROOT, file)), fileURLToPath(module))}`
      : module;
    return `${keyword}"${path}.js"`;
  });
}

function createManifest(repository: string | undefined): object {
  const { name, version, license } = denoConfig;
  const describe = (source: string) => ({
    types: source.replace(/\.ts$/, ".d.ts"),
    default: source.replace(/\.ts$/, ".js"),
  });
  const exports = Object.entries(denoConfig.exports)
    .map(([key, source]) => [key, describe(source)]);
  const { default: main, types } = describe(denoConfig.exports["."]);
  return {
    name,
    version,
    license,
    description:
      "Client for proglog, a distributed commit log, with embeddable libraries: " +
      "log engine, Raft, and gossip that is compatible with memberlist",
    keywords: ["commit-log", "grpc", "memberlist", "raft", "serf", "streams"],
    type: "module",
    main,
    types,
    exports: Object.fromEntries(exports),
    dependencies: repositoryManifest.dependencies,
    engines: repositoryManifest.engines,
    sideEffects: false,
    ...describeRepository(repository),
  };
}
