/** Tests the progress display of `produce` and `consume` on a real terminal. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { TestCluster } from "../cli/support/cluster.ts";
import { program } from "../e2e/support/process.ts";
import { scriptProgram } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";

testWith(
  scriptProgram(),
  "produce and consume show progress and a summary on a terminal",
  async () => {
    await using cluster = await TestCluster.start();
    const { directory, address } = cluster;
    const run = (args: string) =>
      runOnTerminal(`${args} --insecure --addr ${address}`, directory);
    const lines = "a line of twenty chars\n".repeat(50_000);
    Deno.writeTextFileSync(join(directory, "in"), lines);
    const produced = await run("produce < in");
    assert.match(produced, /0 % of 1\.\d MB/);
    assert.match(produced, /Appended 50,000 records, .* starting at offset 0/);
    const consumed = await run("consume > out");
    assert.match(consumed, /proglog: 50,000 records in .* s \(.*\/s\)/);
    assert.equal(Deno.readTextFileSync(join(directory, "out")), lines);
    const part = await run("consume --count 7 > out");
    assert.match(part, /proglog: 7 records in/);
  },
);

/** Runs the CLI with arguments in shell syntax, and returns the terminal's text. */
async function runOnTerminal(args: string, cwd: string): Promise<string> {
  const child = new Deno.Command("script", {
    args: ["-qec", `${program().join(" ")} ${args}`, "/dev/null"],
    cwd,
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const text = await new Response(child.stdout).text();
  await child.stdin.close();
  assert.equal((await child.status).code, 0, text);
  return text;
}
