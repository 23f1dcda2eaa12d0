/** Tests the detection of stuck queues, and of ages that a wrong clock explains. */
import assert from "node:assert/strict";
import { judgeQueues } from "../../../../cli/commands/monitor/queue_health.ts";
import { findStuckQueues } from "../../../../cli/shared/stuck_queues.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const OLDEST = { offset: 7, attempts: 0, ageMs: DAY_MS };
const IDLE = {
  log: "mail",
  queue: "workers",
  workers: 1,
  running: 0,
  delayed: 0,
  failed: 0,
  byKey: false,
  isPaused: false,
  isAtLimit: false,
  oldest: OLDEST,
};

function findStuck(first, second = first): Promise<string[]> {
  return findStuckQueues(first, () => Promise.resolve(second), 0);
}

Deno.test("findStuckQueues() reports a topic once if its oldest job keeps waiting", async () => {
  assertText(
    "a stuck queue",
    await findStuck([IDLE, { ...IDLE, log: "mail/1" }]),
  );
});

Deno.test("findStuckQueues() ignores a queue that makes progress", async () => {
  const later = { ...IDLE, oldest: { ...OLDEST, offset: 8 } };
  assert.deepEqual(await findStuck([IDLE], [later]), []);
  const busy = { ...IDLE, log: "mail/1", running: 1 };
  assert.deepEqual(await findStuck([IDLE, busy]), []);
});

Deno.test("findStuckQueues() ignores jobs that wait for a known reason", async () => {
  for (
    const change of [
      { workers: 0 },
      { isPaused: true },
      { isThrottled: true },
      { stallReason: "full" },
      { byKey: true, delayed: 1 },
      { oldest: { ...OLDEST, attempts: 1 } },
      { oldest: { ...OLDEST, ageMs: 1_000 } },
      { oldest: undefined },
    ]
  ) {
    const stuck = await findStuck([{ ...IDLE, ...change }]);
    assert.deepEqual(stuck, [], JSON.stringify(change));
  }
});

Deno.test("judgeQueues() does not advise a worker while the leader's clock is wrong", async () => {
  const listKinds = async (aheadMs: number) => {
    const status = {
      nowMs: Date.now() + aheadMs,
      storage: { clockJumpMs: aheadMs },
    };
    const { problems } = await judgeQueues(
      [{ ...IDLE, workers: 0, deadLetters: 1 }] as never,
      { nodes: [{ role: "leader", status }] } as never,
      {} as never,
    );
    return problems.map(({ kind }) => kind);
  };
  assert.deepEqual(await listKinds(0), ["dead_letters", "old_job"]);
  assert.deepEqual(await listKinds(DAY_MS), ["dead_letters"]);
});
