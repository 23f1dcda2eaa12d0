/**
 * Runs CLI commands one after another in this process, which avoids the startup
 * time of each. The arguments are the path of a source tree and a JSON array of
 * commands. The results are printed as JSON.
 */
import { join } from "node:path";
import type { Invocation, InvocationResult } from "./run_commands.ts";

const [sources = "", calls = ""] = Deno.args;
const { run } = await import(join(sources, "cli", "main.ts"));
const write = Deno.stdout.writeSync.bind(Deno.stdout);
const results: InvocationResult[] = [];
for (const call of JSON.parse(calls)) results.push(await runCommand(call));
const json = new TextEncoder().encode(JSON.stringify(results));
for (let from = 0; from < json.length;) from += write(json.subarray(from));
Deno.exit(0);

async function runCommand(
  { args, stdin = "" }: Invocation,
): Promise<InvocationResult> {
  const output = { stdout: "", stderr: "" };
  for (const stream of ["stdout", "stderr"] as const) {
    Deno[stream].writeSync = (bytes) => {
      output[stream] += new TextDecoder().decode(bytes);
      return bytes.length;
    };
  }
  const readable = new Blob([stdin]).stream();
  Object.defineProperty(Deno.stdin, "readable", {
    value: readable,
    configurable: true,
  });
  const code = await run(args);
  return { code, ...output };
}
