/**
 * Repairs a store whose records an operator has given up, with `repair accept-loss` or a
 * trim. The jobs in the remaining records get new timers and totals. The order of their
 * keys is lost, and a job whose tombstone is lost runs again.
 *
 * Each step can be repeated, and `JobStore.needsRepair` holds until the last has ended.
 */
import { remainingBytes } from "../../../../core/bytes/layout.ts";
import { countWaitingJobs } from "../../../../core/cluster/queues/store_state.ts";
import { isProglogError } from "../../../../core/errors.ts";
import { offset as toOffset } from "../../../../core/ids.ts";
import { decodeJob, type StoreRecord } from "./job_store.ts";
import { visitRecords } from "./store_cleanup.ts";
import { KEY_KINDS, toJobKey } from "./store_format.ts";
import type { Draft, StoreWriter } from "./store_writer.ts";

/** The number of positions that one step of the salvage reads. */
const WINDOW_POSITIONS = 64;

/** Repairs a store, and returns by how many its waiting jobs have decreased. */
export async function repairStore(
  writer: StoreWriter,
  lostEnd: number,
): Promise<number> {
  const { log, queue: { store } } = writer.store;
  const waitingCount = countWaitingJobs(store.summary);
  if (log !== undefined && lostEnd > log.lowestOffset) {
    for (let end = lostEnd; end > log.lowestOffset;) {
      end = await writer.run((draft) => salvage(draft, end));
    }
    await log.trim(toOffset(lostEnd));
  }
  const offsets = [...store.returned.keys()];
  while (offsets.length > 0) {
    await writer.run((draft) => relocateReturnedJobs(draft, offsets));
  }
  const end = log?.endOffset ?? 0;
  await writer.run(({ write, timers }) => {
    timers.clear();
    const totals = { delayed: 0, retrying: 0, blocked: 0, dead: 0 };
    const chains = { chainCount: 0, hasUnchainedJobs: true };
    Object.assign(write.summary, totals, chains, { deadPosition: 0 });
    return Promise.resolve();
  });
  for (let next: number | undefined = 0; next !== undefined;) {
    const from: number = next;
    next = await writer.run(async (draft) => {
      const position = await visitRecords(
        draft,
        { from, end, selects: () => true },
        (record) => index(draft, record),
      );
      const { summary } = draft.write;
      if (position === undefined) {
        summary.firstPosition = log?.lowestOffset ?? 0;
      }
      return position;
    });
  }
  return Math.max(0, waitingCount - countWaitingJobs(store.summary));
}

/**
 * Appends the records before `end` again that no later one replaces, because lookups
 * cannot pass a lost range. The newest go first. Returns the next `end`.
 */
async function salvage(
  { write, timeSlicer }: Draft,
  end: number,
): Promise<number> {
  const { store, signal } = write;
  const from = Math.max(0, end - WINDOW_POSITIONS);
  const window = store.scan({ from, end }, { signal, timeSlicer });
  const seen = new Set<string>();
  for (const record of (await Array.fromAsync(window)).reverse()) {
    const { key, value, position } = record;
    if (!write.fits(value?.length ?? 0)) return position + 1;
    if (seen.has(key)) continue;
    seen.add(key);
    const newest = await store.findRecord(key, signal).catch(ignoreLostKey);
    if (newest !== undefined && newest.position > position) continue;
    if (value === undefined) write.delete(key);
    else write.put(key, remainingBytes, value);
  }
  return from;
}

function ignoreLostKey(error: unknown): undefined {
  if (isProglogError(error) && error.details["kind"] === "key_lost") return;
  throw error;
}

/** Finds the entries of some returned jobs again, and drops the jobs without one. */
async function relocateReturnedJobs(
  { write, timeSlicer }: Draft,
  offsets: number[],
): Promise<void> {
  const { store, signal } = write;
  const { returned } = store.queue.store;
  for (const offset of offsets.splice(0, 1_000)) {
    await timeSlicer.yieldIfDue();
    const record = await store.findRecord(toJobKey(offset), signal);
    if (returned.get(offset)?.isOpen !== true) {
      write.delete(toJobKey(offset));
      write.forgotten.push(offset);
    } else if (record?.value === undefined) {
      write.outcomes.push({ kind: "dropped", offset });
      // A later write removes its row.
      offsets.push(offset);
    } else write.relocated.push({ offset, position: record.position });
  }
}

/** Counts a job, and deletes a record of the former timers or chains. */
function index({ write }: Draft, record: StoreRecord): boolean {
  if (record.key.startsWith(KEY_KINDS.deadJob)) write.summary.dead += 1;
  else if (!record.key.startsWith(KEY_KINDS.job)) write.delete(record.key);
  else {
    const job = decodeJob(record)!;
    if (write.store.queue.store.returned.has(job.offset)) return true;
    if (job.state !== "blocked") write.countWaiting(job);
    else if (!write.fits(job.record.length)) return false;
    else write.add({ ...job, state: "delayed" });
  }
  return true;
}
