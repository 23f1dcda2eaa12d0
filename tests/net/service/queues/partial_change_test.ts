/** Tests the outcome of a retry or a discard of jobs that fails partway. */
import assert from "node:assert/strict";
import { mock } from "node:test";
import { outcomeOf, ProglogError } from "../../../../core/errors.ts";
import { archiveTimeoutError } from "../../../../core/replica/pack_store/archive_wait.ts";
import { DeadLetterLog } from "../../../../net/service/queues/dead_letters/dead_letter_log.ts";
import { TestCluster } from "../../../cli/support/cluster.ts";
import { until } from "../../../e2e/support/process.ts";

Deno.test("executeJobChange() reports an unknown outcome if a change fails after a write", async () => {
  await using cluster = await TestCluster.start();
  const { queues, topics } = cluster.client;
  await queues.open({ topic: "mail" });
  await cluster.run("produce -t mail --delay 1h a b c".split(" "));
  const queue = { log: "mail", queue: "workers" };
  await queues.discardJobs({ ...queue, offsets: [0] });
  await until("job 0 has a dead letter", async () => {
    const dead = await topics.describe("mail.dead").catch(() => undefined);
    return dead?.recordCount > 0;
  });
  let failure = new ProglogError("corrupt", "The pack is damaged");
  const stub = mock.method(
    DeadLetterLog.prototype,
    "prepareResolve",
    () => Promise.reject(failure),
  );
  const change = (offsets) =>
    queues.retryJobs({ ...queue, offsets }).catch((error) => error);
  try {
    assert.equal(outcomeOf(await change([0])), "not_done");
    const damage = await change([0, 1]);
    assert.deepEqual([damage.code, outcomeOf(damage)], ["corrupt", "unknown"]);
    // A client would repeat the request after this error.
    failure = archiveTimeoutError("s3://logs");
    const timeout = await change([0, 2]);
    assert.equal(timeout.code, "outcome_unknown");
    assert.match(timeout.message, /s3:\/\/logs.*jobs may have changed/);
  } finally {
    stub.mock.restore();
  }
  failure = new ProglogError("corrupt", "The pack is damaged");
  const resolve = mock.method(
    DeadLetterLog.prototype,
    "resolve",
    () => Promise.reject(failure),
  );
  const discard = await queues
    .discardJobs({ ...queue, offsets: [0], state: "dead" })
    .catch((error) => error).finally(() => resolve.mock.restore());
  assert.deepEqual([discard.code, outcomeOf(discard)], ["corrupt", "unknown"]);
});
