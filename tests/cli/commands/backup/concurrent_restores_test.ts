/** Tests the errors of a restore that another run of the same restore disturbs. */
import assert from "node:assert/strict";
import { LeaderQueue } from "../../../../net/service/queues/leader_queue.ts";
import { TestCluster } from "../../support/cluster.ts";
import { replace } from "../../support/proglog.ts";

/** Backs up a queue with a done and a canceled job, and returns the arguments of its restore. */
async function takeBackup(cluster: TestCluster): Promise<string[]> {
  const queue = cluster.client.queue("mail");
  await queue.add("x", { id: "done" });
  await queue.add("x", { id: "canceled", delayMs: 1e9 });
  const worker = queue.work(() => "sent");
  await queue.waitFor("done");
  await worker.close();
  await queue.cancel("canceled");
  const file = `${cluster.directory}/f`;
  assert.equal((await cluster.run(["backup", "take", file])).code, 0);
  return ["backup", "restore", file, "--topic", "mail=copy"];
}

Deno.test("restore --topic reports another restore that imports the same queue", async () => {
  await using cluster = await TestCluster.start();
  const restore = await takeBackup(cluster);
  const { prototype } = LeaderQueue;
  const { applyOperatorResults } = prototype;
  // The other restore imports its progress while this one cancels a job.
  const undo = replace(
    prototype,
    "applyOperatorResults",
    async function (results) {
      await cluster.client.queues.import({
        options: { log: "copy", queue: "workers" },
        finished: [{ offset: 0n, count: 1n }],
        keepsStored: true,
      });
      return await applyOperatorResults.call(this, results);
    },
  );
  const { code, err } = await cluster.run(restore).finally(undo);
  assert.equal(code, 1);
  assert.match(err, /topic "copy": another restore is writing it/);
  assert.doesNotMatch(err, /connection|to resume it/);
});

Deno.test("restore --topic reports another restore that has completed the topic", async () => {
  await using cluster = await TestCluster.start();
  const restore = await takeBackup(cluster);
  const queues = Object.getPrototypeOf(cluster.client.queues);
  const { import: importQueue } = queues;
  let hasOtherStarted = false;
  const undo = replace(queues, "import", async function (request) {
    if (!hasOtherStarted) {
      hasOtherStarted = true;
      await restoreElsewhere(cluster, restore);
    }
    return await importQueue.call(this, request);
  });
  const { code, err } = await cluster.run(restore).finally(undo);
  assert.equal(code, 1);
  assert.match(err, /topic "copy": another restore has written it/);
  assert.doesNotMatch(err, /to resume it/);
});

/** Runs a command in its own process, so that its output stays separate. */
async function restoreElsewhere(cluster: TestCluster, args: string[]) {
  const main = new URL("../../../../cli/main.ts", import.meta.url).href;
  const { success } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", main, ...args, "--addr", cluster.address, "--insecure"],
    env: { PROGLOG_CONFIG_DIR: cluster.directory },
  }).output();
  assert.ok(success);
}
