/** Tests late results, dead letters and deletion plans on a simulated cluster. */
import assert from "node:assert/strict";
import { deadLetterLogName } from "../../../core/cluster/queues/dead_letter_log.ts";
import { SHORT_NAME_BYTES_MAX } from "../../../core/names.ts";
import { ClientMachine } from "../../sim/node/client_machine.ts";
import {
  runFor,
  runUntilSettled,
  startCluster,
} from "../../sim/node/scenario.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const HANG_MS = 60_000;

async function start() {
  const { world, machine: { client } } = await startCluster();
  const settle = (promise) => runUntilSettled(world, promise, HANG_MS);
  return { world, client, settle };
}

for (
  const [kind, topic] of [
    ["whole", "mail"],
    ["shortened", "m".repeat(SHORT_NAME_BYTES_MAX)],
  ]
) {
  Deno.test(`plans count the letters in a dead-letter log with a ${kind} name`, async () => {
    const { world, client, settle } = await start();
    const queue = client.queue(topic);
    const worker = queue.work((job) => job.dead("bad"), { worker: "w" });
    await settle(queue.addBulk([0, 1, 2].map((id) => ({ id, data: id }))));
    await runFor(world, 5_000);
    await settle(worker.close());
    await settle(queue.retry(1));
    const log = deadLetterLogName(topic);
    const plans = await settle(Promise.all([
      client.logs.delete(log, "dry_run"),
      client.logs.alter(log, { retentionMs: 1_000 }, "dry_run"),
    ]));
    for (const plan of plans) {
      assert.match(JSON.stringify(plan), /this deletes up to 2 dead jobs/);
    }
  });
}

for (const [result, expected] of [["fresh", "resolved"], ["stale", "fenced"]]) {
  Deno.test(`a late done() with a ${result} result is ${expected} after another worker has succeeded`, async () => {
    const { world, client, settle } = await start();
    world.clients.push("other");
    const other = new ClientMachine(world, "other", new SeededRandom(2)).client;
    const [isCut, verdict] = [Promise.withResolvers(), Promise.withResolvers()];
    const slow = client.queue("mail").work(async (job) => {
      await isCut.promise;
      verdict.resolve(
        await job.done({ result }).then(() => "resolved", ({ code }) => code),
      );
    }, { worker: "slow", onWarning() {} });
    const queue = other.queue("mail");
    await settle(queue.add("data", { id: "a" }));
    await runFor(world, 1_000);
    const fast = queue.work(() => "fresh", { worker: "fast" });
    const to = [...world.hosts.keys()];
    world.network.split({ from: ["client"], to, ways: "both" });
    isCut.resolve();
    assert.equal(await settle(queue.waitFor("a")), "fresh");
    world.network.heal();
    assert.equal(await settle(verdict.promise), expected);
    await settle(Promise.all([slow.close(), fast.close()]));
  });
}

for (const deaths of [["first"], ["first", "second"], ["same", "same"]]) {
  Deno.test(`the letters of the deaths "${deaths}" keep their own failures after a success`, async () => {
    const { client, settle } = await start();
    const queue = client.queue("mail", { attemptsMax: 1 });
    const worker = queue.work(({ data }) => {
      if (data === deaths.length) return;
      throw Object.assign(new Error(deaths[data]), { stack: `stack ${data}` });
    }, { worker: "w", onWarning() {} });
    await settle(queue.add(0, { id: "a" }));
    for (const index of deaths.keys()) {
      await assert.rejects(settle(queue.waitFor("a")), { code: "conflict" });
      await settle(queue.retry("a", { data: index + 1 }));
    }
    await settle(queue.waitFor("a"));
    await settle(worker.close());
    for (const [offset, expected] of deaths.entries()) {
      const { reason, stack } = await settle(
        client.queues.job({
          log: "mail",
          queue: "workers",
          offset,
          isLetter: true,
        }),
      );
      assert.equal(reason, expected);
      assert.equal(stack, deaths.length === 1 ? "stack 0" : undefined);
    }
  });
}
