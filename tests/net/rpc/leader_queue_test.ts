/** A work queue at its leader, on a clock that the test moves. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../core/cluster/queue_commands.ts";
import { QUEUES } from "../../../core/cluster/queues.ts";
import { ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { encodeRecords } from "../../../core/log/record.ts";
import { groupOf } from "../../../net/agent/group_part.ts";
import type { LeaderQueue } from "../../../net/rpc/queues/leader_queue.ts";
import { LeaderQueues } from "../../../net/rpc/queues/leader_queues.ts";
import type { Replica } from "../../../net/runtime/replica/replica.ts";
import { makeLogService } from "../../support/log_service.ts";
import type { VirtualTime } from "../../support/virtual_time.ts";

const QUEUE = { logId: DEFAULT_LOG_ID, name: "jobs" };
const LIMITS = { bytesMax: undefined, ageMaxMs: undefined };

const LEASE_MS = 1_000;

/** A queue without jobs; each call of `lead` is a new leader. */
async function withQueue(
  test: (parts: {
    readonly time: VirtualTime;
    readonly lead: () => LeaderQueue;
    readonly workers: () => readonly string[];
    readonly log: Replica;
  }) => Promise<void>,
): Promise<void> {
  const { log, time } = await makeLogService();
  const group = groupOf(log, LIMITS);
  const bytes = encodeQueueCommand({
    ...{ kind: "open", ...QUEUE, offset: 0, createdBy: "" },
  });
  await time.settled(group.execute({ section: QUEUES, bytes }));
  const state = group.queues.get(QUEUE) ?? assert.fail("There is no queue");
  const parts = { group, clock: time, scheduler: time, log: () => log };
  let queues: LeaderQueues | undefined;
  const lead = () => {
    queues?.close();
    queues = new LeaderQueues(parts);
    return queues.open(state);
  };
  await test({ time, lead, log, workers: () => [...state.workers.keys()] });
  queues?.close();
  await log.stop();
}

/** Takes no jobs, as there are none. */
function worker() {
  const link = { give: () => undefined, end: () => undefined };
  return { capacity: 1, leaseMs: LEASE_MS, holding: [], link };
}

Deno.test("a worker that comes while the last one leaves is served", () =>
  withQueue(async ({ time, lead }) => {
    const queue = lead();
    const first = worker();
    await time.settled(queue.join("first", first));
    queue.left("first", first.link, "done");
    await time.settled(queue.join("second", worker()));
    await time.run(LEASE_MS / 2);
    assert.equal(queue.isOver, false);
  }));

Deno.test("a new leader forgets workers that do not come back, so that the next one does not wait for them", () =>
  withQueue(async ({ time, lead, workers }) => {
    await time.settled(lead().join("gone", worker()));
    const queue = lead();
    await time.settled(queue.join("here", worker()));
    assert.deepEqual(workers(), ["gone", "here"]);
    for (let n = 0; n < 4; n++) {
      await time.run(LEASE_MS / 2);
      queue.heard("here");
    }
    assert.deepEqual(workers(), ["here"]);
  }));

Deno.test("a worker that comes back while it is being forgotten is known to the next leader", () =>
  withQueue(async ({ time, lead, workers }) => {
    const queue = lead();
    const first = worker();
    await time.settled(queue.join("here", first));
    queue.left("here", first.link, "done");
    await time.settled(queue.join("here", worker()));
    await time.run(LEASE_MS / 2);
    assert.deepEqual(workers(), ["here"]);
  }));

Deno.test("jobs that the leader cannot read yet are handed out once it can", () =>
  withQueue(async ({ time, lead, log }) => {
    const records = encodeRecords([{ value: new Uint8Array(1) }]);
    await time.settled(log.propose({ records, count: 1 }));
    const read = log.read;
    log.read = () => {
      throw new ProglogError("unavailable", "This node lacks the record");
    };
    const given = [];
    const link = { give: (jobs) => given.push(...jobs), end: assert.fail };
    const queue = lead();
    const leaseMs = 60_000;
    await time.settled(queue.join("here", { ...worker(), leaseMs, link }));
    await time.run(5_000);
    assert.deepEqual(given, []);

    log.read = read;
    await time.run(2_000);
    assert.deepEqual(given.map((job) => [job.offset, job.attempt]), [[0, 1]]);
    link.end = () => undefined;
  }));
