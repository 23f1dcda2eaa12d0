/**
 * Runs CLI commands one after another in this process, which avoids the startup
 * time of each. The arguments are the path of a source tree and a JSON array of
 * commands. The results are printed as JSON.
 */
import { join } from "node:path";
import type { VerbCall, VerbResult } from "./run_verbs.ts";

const [sources = "", calls = ""] = Deno.args;
const { run } = await import(join(sources, "cli", "main.ts"));
const write = Deno.stdout.writeSync.bind(Deno.stdout);
const results: VerbResult[] = [];
for (const call of JSON.parse(calls)) results.push(await runVerb(call));
const answer = new TextEncoder().encode(JSON.stringify(results));
for (let from = 0; from < answer.length;) from += write(answer.subarray(from));
Deno.exit(0);

async function runVerb({ args, stdin = "" }: VerbCall): Promise<VerbResult> {
  const said = { stdout: "", stderr: "" };
  for (const stream of ["stdout", "stderr"] as const) {
    Deno[stream].writeSync = (bytes) => {
      said[stream] += new TextDecoder().decode(bytes);
      return bytes.length;
    };
  }
  const readable = new Blob([stdin]).stream();
  Object.defineProperty(Deno.stdin, "readable", {
    value: readable,
    configurable: true,
  });
  const code = await run(args);
  return { code, ...said };
}
