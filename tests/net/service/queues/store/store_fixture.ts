/** Helpers for the tests of a queue's store. They take the `Fixture` of a queue. */
import assert from "node:assert/strict";
import { countWaitingJobs } from "../../../../../core/cluster/queues/store_state.ts";
import { ProglogError } from "../../../../../core/errors.ts";
import { withNotBefore } from "../../../../../core/log/record/job_headers.ts";
import { encodeRecords } from "../../../../../core/log/record/record.ts";
import { STORED_RECORD_BYTES_MAX } from "../../../../../net/service/queues/store/store_format.ts";
import { listLiveKeys } from "../../../../support/log_contents.ts";

/** The time within which a queue parks its jobs, or deletes those that have ended. */
export const MOVE_MS = 3_000;

/** Returns the number of jobs that wait in the store. */
export const countWaiting = ({ state }) =>
  countWaitingJobs(state.store.summary);

/** Returns the offsets of the jobs that a worker has received. */
export const listOffsets = ({ jobs }) => jobs.map(({ offset }) => offset);

/** Returns the integers from `from` to the one before `end`. */
export const range = (from, end) =>
  Array.from({ length: end - from }, (_, n) => from + n);

/** Adds jobs, and waits until they are in the store. The queue must have had a worker. */
export async function park(fixture, count, options) {
  const total = countWaiting(fixture) + count;
  await fixture.add(count, options);
  await fixture.time.until(() => countWaiting(fixture) === total, 60_000);
  await fixture.time.run(100);
}

/** Appends a job whose record does not fit into a write to the store. */
export async function addOversizedJob({ log, time }, { key, delayMs }) {
  const records = encodeRecords([{
    key: new TextEncoder().encode(key),
    value: new Uint8Array(STORED_RECORD_BYTES_MAX + 1),
    headers: delayMs ? withNotBefore([], time.wallMs() + delayMs) : [],
  }]);
  await time.settled(log.propose({ records, count: 1 }));
}

/** Makes every write to the store of a queue fail, so that its jobs stay in memory. */
export function breakStore({ storeWriter }) {
  const error = new ProglogError("disk_full", "The disk is full");
  storeWriter.run = () => Promise.reject(error);
}

/** Sets the wall clock ahead, and lets the queue notice it. */
export async function skip(fixture, byMs) {
  fixture.time.stepWallClock(byMs);
  fixture.queue.pump.wake();
  await fixture.time.run(MOVE_MS);
}

/** Completes the jobs of a worker until it gets no more, and returns their offsets. */
export async function drain(fixture, worker) {
  const offsets = [];
  while (worker.jobs.length > 0) {
    offsets.push(...listOffsets(worker));
    await fixture.settle(worker.name, worker.jobs.splice(0), "done");
    if (worker.jobs.length === 0) await fixture.time.run(MOVE_MS);
  }
  return offsets;
}

/** Asserts that neither the store nor the replicated state has a trace of a job. */
export function assertStoreIsEmpty(fixture) {
  const { summary, returned } = fixture.state.store;
  assert.deepEqual(listLiveKeys(fixture.queue.store.log), []);
  assert.deepEqual(
    [countWaiting(fixture), summary.chainCount, summary.runs, returned.size],
    [0, 0, [], 0],
  );
}
