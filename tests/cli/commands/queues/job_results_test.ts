/** Tests how `proglog queues` prints the result of a job. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";
import { proglog } from "../../support/proglog.ts";

/** Runs a worker whose command is `echo ok`, until the job "a" of the topic "mail" is done. */
async function runEcho(
  { address, client, directory }: TestCluster,
): Promise<void> {
  const main = new URL("../../../../cli/main.ts", import.meta.url).href;
  const work = ["work", "mail", "--exec", "echo ok", "--store-result"];
  await using worker = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", main, ...work, "--addr", address, "--insecure"],
    env: { PROGLOG_CONFIG_DIR: directory },
    stdout: "null",
    stderr: "null",
  }).spawn();
  await client.queues.job({
    log: "mail",
    queue: "workers",
    id: "a",
    waitMs: 60_000,
  });
  worker.kill();
}

Deno.test("queues show and jobs omit the final newline of a result only on a terminal", async () => {
  await using cluster = await TestCluster.start();
  const run = async (
    line: string,
    { isTerminal }: { isTerminal: boolean },
  ): Promise<string> => {
    const args = `${line} --addr ${cluster.address} --insecure`.split(" ");
    const env = { PROGLOG_CONFIG_DIR: cluster.directory };
    const { code, out, err } = await proglog(args, { env, isTerminal });
    assert.equal(code, 0, err);
    return out;
  };
  await cluster.client.queue("mail").add("x", { id: "a" });
  await runEcho(cluster);
  const show = "queues show mail 0";
  const list = "queues jobs mail --state done";
  assert.match(await run(show, { isTerminal: true }), /^result +ok$/m);
  assert.match(await run(list, { isTerminal: true }), / ok$/m);
  for (const line of [show, list]) {
    assert.match(await run(line, { isTerminal: false }), / ok\\u\{a\}$/m);
  }
  const json = await run(`${show} --json`, { isTerminal: true });
  assert.equal(JSON.parse(json).result, "ok\n");
});
