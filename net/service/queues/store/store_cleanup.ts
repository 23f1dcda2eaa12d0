/**
 * Deletes from a store what has ended, has been trimmed or has expired. These writes may
 * use the reserve of a full disk.
 */
import { readWhenWarm } from "../../cold_reads.ts";
import { decodeJob, decodeValue, type StoreRecord } from "./job_store.ts";
import {
  DEAD_JOB,
  KEY_KINDS,
  type PlacedJob,
  type StoredDeadJob,
  toJobKey,
} from "./store_format.ts";
import type { Draft, StoreWriter } from "./store_writer.ts";

/** The limits on the records that the plan of one write scans. */
const SCANNED_RECORDS_MAX = 4_096;
const SCANNED_BYTES_MAX = 8 * 1024 * 1024;

/**
 * Deletes the entries and rows of the returned jobs that have ended, as far as they fit
 * into the write. A guard releases up to `releasedMax` jobs of its chain.
 */
export async function forgetEndedJobs(
  { write, chains, timeSlicer }: Draft,
  { offsets, releasedMax }: {
    readonly offsets: Iterable<number>;
    readonly releasedMax: number;
  },
): Promise<void> {
  const { store, signal } = write;
  const { returned } = store.queue.store;
  const ended = [...offsets].filter((it) => returned.get(it)?.isOpen === false);
  write.space = "reserve";
  for (const offset of ended) {
    if (write.isFull) return;
    if (write.summary.chainCount > 0) {
      await timeSlicer.take("job_move", 0);
      const { key } = await readWhenWarm(
        { signal },
        () => store.readReturned(offset),
      );
      const isGuard = key !== undefined &&
        (await chains.load(key))?.guard === offset;
      if (isGuard && !await chains.advance(key, releasedMax)) return;
    }
    write.delete(toJobKey(offset));
    write.forgotten.push(offset);
  }
}

/**
 * Calls `visit` with the current records from a position on, until it returns false or
 * the work of one write is done. Returns the position at which to continue, or undefined
 * at the end of the store.
 */
export async function visitRecords(
  { write, timeSlicer }: Draft,
  { from, end = Infinity, selects }: {
    readonly from: number;
    readonly end?: number;
    /** Reports whether a record is of interest. Others need no lookup. */
    readonly selects: (record: StoreRecord & { value: Uint8Array }) => boolean;
  },
  visit: (record: StoreRecord & { value: Uint8Array }) => boolean,
): Promise<number | undefined> {
  const { store, signal } = write;
  let [count, sizeBytes] = [0, 0];
  for await (
    const scanned of store.scan({ from, end }, { signal, timeSlicer })
  ) {
    const isSpent = count >= SCANNED_RECORDS_MAX ||
      sizeBytes >= SCANNED_BYTES_MAX;
    if (isSpent || write.isFull) return scanned.position;
    const { value } = scanned;
    count += 1;
    sizeBytes += value?.length ?? 0;
    const record = value && { ...scanned, value };
    if (record === undefined || !selects(record)) continue;
    if (!await store.isCurrent(record, signal)) continue;
    if (!visit(record)) return record.position;
  }
  return undefined;
}

/**
 * Ends the open jobs of a store that `selects` accepts, whether they wait or have
 * returned. It reads the whole store. Their entries stay until `forgetEndedJobs`.
 */
export async function endStoredJobs(
  writer: StoreWriter,
  { selects, outcome, afterStep }: {
    readonly selects: (job: PlacedJob) => boolean;
    readonly outcome: "dropped" | "done";
    /** Called after each step of the scan, which may have ended some jobs. */
    readonly afterStep?: () => Promise<void>;
  },
): Promise<void> {
  const selectsRecord = (record: StoreRecord): boolean =>
    record.key.startsWith(KEY_KINDS.job) && selects(decodeJob(record)!);
  for (let next: number | undefined = 0; next !== undefined;) {
    const from: number = next;
    next = await writer.run((draft) =>
      visitRecords(draft, { from, selects: selectsRecord }, (record) => {
        const { write } = draft;
        const job = decodeJob(record)!;
        const { offset } = job;
        write.space = "reserve";
        if (!write.store.queue.store.returned.has(offset)) {
          // The job ends in this write, so its reason would only take space.
          write.takeBack({ ...job, reason: "" });
        }
        write.outcomes.push(
          outcome === "done"
            ? { kind: outcome, offset, count: 1 }
            : { kind: outcome, offset },
        );
        return true;
      })
    );
    await afterStep?.();
  }
}

/**
 * Deletes the dead jobs that `selects` accepts, and returns the first other one. With the
 * scope "oldest", it stops there, because jobs expire roughly in the order of their deaths.
 */
export async function expireDeadJobs(
  writer: StoreWriter,
  { selects, scope }: {
    readonly selects: (job: StoredDeadJob) => boolean;
    readonly scope: "oldest" | "all";
  },
): Promise<StoredDeadJob | undefined> {
  const { store } = writer.store.queue;
  const isDeadJob = ({ key }: StoreRecord): boolean =>
    key.startsWith(KEY_KINDS.deadJob);
  let next: number | undefined = store.summary.deadPosition;
  let kept: StoredDeadJob | undefined;
  while (next !== undefined && store.summary.dead > 0) {
    const from: number = next;
    next = await writer.run(async (draft) => {
      const { write } = draft;
      write.space = "reserve";
      const position = await visitRecords(
        draft,
        { from, selects: isDeadJob },
        (record) => {
          const job = decodeValue(DEAD_JOB, record.value);
          if (!selects(job)) {
            kept ??= job;
            return scope === "all";
          }
          write.delete(record.key);
          write.summary.dead = Math.max(0, write.summary.dead - 1);
          return true;
        },
      );
      if (scope === "all") return position;
      write.summary.deadPosition = position ?? write.store.log?.endOffset ?? 0;
      return kept === undefined ? position : undefined;
    });
  }
  return kept;
}
