/**
 * Runs and loads the large development tools, which are downloaded on first use.
 *
 * They have their own configuration and lockfile, because `deno task` downloads
 * every package in deno.lock before it runs any task, even `compile`.
 */
import { createRequire } from "node:module";
import { join } from "node:path";
import { runProgram } from "./run_program.ts";
import configuration from "./tools.json" with { type: "json" };

/** The name of a package in tools.json. */
export type Tool = keyof typeof configuration.imports;

const DIRECTORY = import.meta.dirname ?? ".";
const FLAGS = ["--frozen", "--config", join(DIRECTORY, "tools.json")];

/** Returns the arguments with which Deno runs the executable of a tool. */
export function toolArguments(tool: Tool): string[] {
  return ["run", "-A", ...FLAGS, configuration.imports[tool]];
}

/** Loads a CommonJS package that has no dependencies, and returns its exports. */
export async function loadTool<T>(tool: Tool): Promise<T> {
  const code = `import "${tool}"; console.log(import.meta.resolve("${tool}"))`;
  const url = await runProgram(Deno.execPath(), ["eval", ...FLAGS, code]);
  return createRequire(new TextDecoder().decode(url).trim())("./");
}
