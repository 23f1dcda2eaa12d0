/** Many verbs of either version at the price of one process. */
import { join } from "node:path";
import { V8_FLAGS } from "../../../cli/shared/v8_flags.ts";
import type { Finished } from "../../e2e/support/process.ts";

const MAIN = join(import.meta.dirname ?? ".", "run_verbs_main.ts");

export interface VerbCall {
  readonly args: readonly string[];
  readonly stdin?: string;
}

export type VerbResult = Finished;

/** In order; `sources` is the directory of one version of proglog. */
export async function runVerbs(
  sources: string,
  calls: readonly VerbCall[],
  env: Record<string, string>,
): Promise<VerbResult[]> {
  return JSON.parse(await runDeno([MAIN, sources, JSON.stringify(calls)], env));
}

/** Answers what a program of ours prints. */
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
  const said = new TextDecoder().decode(stdout);
  if (!success) throw new Error(`It ended early: ${said}`);
  return said;
}
