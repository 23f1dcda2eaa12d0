/**
 * Runs programs that were written for a release against any version of the
 * library, CLI and agent.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { AgentProcess, Workspace } from "../../e2e/support/process.ts";

const PROGRAMS = join(import.meta.dirname ?? ".", "..", "programs");
/**
 * The time after which a hung program is killed, together with its children.
 */
const TIMEOUT_MS = 180_000;

/**
 * The programs of each release. The expected output of NAME.EXT is in NAME.txt.
 */
export const PROGRAM_FILES = ["library.mjs", "commands.sh"] as const;

/** The library, CLI and agent that a program runs against. */
export interface Installation {
  /** The source tree that provides the library. */
  readonly sources: string;
  /** The command line that runs `proglog`. */
  readonly program: readonly string[];
  readonly agent: AgentProcess;
}

/** Returns the path of a program written for a release. */
export function programFile(version: string, file: string): string {
  return join(PROGRAMS, version, file);
}

/**
 * Returns the path of the output that was recorded for a program with its own
 * release.
 */
export function outputFile(version: string, file: string): string {
  return programFile(version, file.replace(/\.\w+$/, ".txt"));
}

/**
 * Runs a shell script or a module in a new directory and returns its stdout.
 * Imports from the source tree `redirect` are remapped to the installation's
 * sources.
 */
export async function runProgram(
  workspace: Workspace,
  { sources, program, agent }: Installation,
  { path, args = [], redirect }: {
    path: string;
    args?: readonly string[];
    redirect?: string;
  },
): Promise<string> {
  const cwd = await Deno.makeTempDir({ dir: workspace.directory });
  const launcher = `#!/bin/sh\nexec ${
    program.map((arg) => `'${arg}'`).join(" ")
  } "$@"\n`;
  await Deno.writeTextFile(join(cwd, "proglog"), launcher, { mode: 0o755 });
  const importMap = join(cwd, "import_map.json");
  await Deno.writeTextFile(
    importMap,
    JSON.stringify({ imports: buildImportMap(sources, redirect) }),
  );
  const config = [
    "--config",
    join(sources, "deno.json"),
    "--import-map",
    importMap,
  ];
  const [command = "", ...prefixArgs] = path.endsWith(".sh")
    ? ["sh"]
    : [Deno.execPath(), "run", "-q", "-A", ...config];
  const child = new Deno.Command(command, {
    args: [...prefixArgs, path, ...args],
    cwd,
    env: {
      PATH: `${cwd}:${Deno.env.get("PATH")}`,
      NO_COLOR: "1",
      CONFIG_DIR: workspace.path("config"),
      PROGLOG_RUNTIME_DIR: workspace.path("run"),
      PROGLOG_ADDR: `127.0.0.1:${agent.rpcPort}`,
      PROGLOG_TIMEOUT: "60s",
    },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
    detached: true,
  }).spawn();
  const timer = setTimeout(() => Deno.kill(-child.pid, "SIGKILL"), TIMEOUT_MS);
  const { code, stdout, stderr } = await child.output().finally(() =>
    clearTimeout(timer)
  );
  const [output, errors] = [stdout, stderr].map((bytes) =>
    new TextDecoder().decode(bytes)
  );
  assert.equal(code, 0, `${path} failed:\n${output}${errors}`);
  return output!;
}

/** Maps `@proglog/client` and its subpaths to the modules in `sources`. */
function buildImportMap(sources: string, redirect?: string) {
  const { name, exports, imports } = JSON.parse(
    Deno.readTextFileSync(join(sources, "deno.json")),
  );
  const url = (...parts: string[]) => pathToFileURL(join(...parts)).href;
  for (const [subpath, module] of Object.entries<string>(exports)) {
    imports[join(name, subpath)] = url(sources, module);
  }
  if (redirect !== undefined) {
    for (const part of ["core/", "net/"]) {
      imports[url(redirect, part)] = url(sources, part);
    }
  }
  return imports;
}
