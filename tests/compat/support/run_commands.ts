/**
 * Runs many CLI commands of any version in a single child process, to save
 * startup time.
 */
import { join } from "node:path";
import { V8_FLAGS } from "../../../cli/shared/v8_flags.ts";
import type { CommandResult } from "../../e2e/support/process.ts";

const MAIN = join(import.meta.dirname ?? ".", "run_commands_main.ts");

/** The arguments and input of one command. */
export interface Invocation {
  readonly args: readonly string[];
  readonly stdin?: string;
}

/** The exit code and output of one command. */
export type InvocationResult = CommandResult;

/** Runs commands in order with the CLI from the source tree `sources`. */
export async function runCommands(
  sources: string,
  calls: readonly Invocation[],
  env: Record<string, string>,
): Promise<InvocationResult[]> {
  return JSON.parse(await runDeno([MAIN, sources, JSON.stringify(calls)], env));
}

/** Runs a Deno script and returns its stdout. Throws if it fails. */
export async function runDeno(
  args: readonly string[],
  env: Record<string, string>,
): Promise<string> {
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", V8_FLAGS, "-A", "--quiet", "--no-check", ...args],
    env,
    stdin: "null",
    stdout: "piped",
    stderr: "inherit",
  }).output();
  const output = new TextDecoder().decode(stdout);
  if (!success) throw new Error(`The script failed: ${output}`);
  return output;
}
