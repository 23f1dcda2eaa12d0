/**
 * Determines whether a due job waits for an earlier job of its key. The dispatcher knows
 * that only for the jobs that it has admitted. After an election or without workers, it
 * may not have read a job yet, and the answer comes from the store and the log.
 */
import type { JobState } from "../../../../core/cluster/queues/job_states.ts";
import { toOrderKey } from "../../../../core/cluster/queues/order_key.ts";
import {
  hasStarted,
  isJobActive,
} from "../../../../core/cluster/queues/queues.ts";
import {
  countStoredJobs,
  isEarlier,
} from "../../../../core/cluster/queues/store_state.ts";
import type { Clock } from "../../../../core/env.ts";
import type { NewRecord } from "../../../../core/log/record/record.ts";
import { readWhenWarm } from "../../cold_reads.ts";
import {
  readRecord,
  type ScanContext,
  scanRecords,
} from "../../record_scan.ts";
import type { LeaderQueue } from "../leader_queue.ts";
import { decodeJob, type JobStore } from "../store/job_store.ts";
import {
  CHAIN,
  KEY_KINDS,
  type StoredJob,
  toChainKey,
} from "../store/store_format.ts";

/** Maximum number of records and bytes that one request searches, in the log and in the store. */
const SEARCH_RECORDS_MAX = 10_000;
const SEARCH_BYTES_MAX = 4 * 1024 * 1024;

/** The dependencies of `KeyBlockers`. */
export interface KeyBlockersOptions {
  readonly store: JobStore;
  readonly context: ScanContext;
  /** Returns the leader's state of the queue, if it has any. */
  readonly findQueue: () => LeaderQueue | undefined;
  readonly clock: Pick<Clock, "wallMs">;
  /** Returns the time at which the job of a record becomes due. */
  readonly getNotBeforeMs: (record: NewRecord) => number;
}

/** The place of a stored job among the jobs of its key. */
type StoredPlace = Pick<StoredJob, "offset" | "state" | "dueMs">;

/** The keys of one queue, as one request finds them. */
export class KeyBlockers {
  readonly #options: KeyBlockersOptions;
  /** The offset of the first due job of each key that the request has seen. */
  readonly #firstOffsets = new Map<string, number>();
  /** The first job of each key in the store, once the request has searched it. */
  #firstStored: Map<string, StoredPlace> | undefined;
  /** The result of `#searchFailed`, once the request has needed it. */
  #failedOffsets: Map<string, number> | undefined;
  #nextOffset = 0;
  #searchedCount = 0;
  #searchedBytes = 0;

  constructor(options: KeyBlockersOptions) {
    this.#options = options;
  }

  /** Reports whether a due job that is in no chain is blocked. */
  async isBlocked(
    { offset, record, appendTimeMs }: {
      readonly offset: number;
      readonly record: NewRecord | undefined;
      readonly appendTimeMs: number;
    },
  ): Promise<boolean> {
    const { store, context, findQueue } = this.#options;
    const key = store.queue.isByKey && record?.key && toOrderKey(record.key);
    const state = findQueue()?.describe(offset)?.state;
    if (!key || isPlaced(state)) return state === "blocked";
    // A failed job moves from the log to the dispatcher, and then to the store. Checking in
    // that order finds it even if it moves during the request.
    this.#failedOffsets ??= await this.#searchFailed();
    const failed = this.#failedOffsets.get(key);
    if (failed !== undefined) return failed !== offset;
    const first = findQueue()?.findFirstOfKey(key);
    if (first !== undefined) return first.offset !== offset;
    if (store.queue.store.summary.chainCount > 0) {
      const chain = await store.find(toChainKey(key), CHAIN, context.signal);
      if (chain !== undefined) return chain.guard !== offset;
    }
    const stored = (this.#firstStored ??= await this.#searchStore()).get(key);
    // A job that has left the main line is ordered by the store. One that has not can still
    // start before a stored job that has neither started nor returned, and was due later.
    if (store.queue.finished.has(offset)) {
      return stored !== undefined && stored.offset !== offset;
    }
    if (stored?.state === "retrying") return true;
    if (stored && stored.offset < offset && stored.dueMs <= appendTimeMs) {
      return true;
    }
    if (stored && store.queue.store.returned.has(stored.offset)) return true;
    await this.#search(key, offset);
    this.#remember(key, offset);
    return this.#firstOffsets.get(key)! < offset;
  }

  /** Returns the offsets of the failed jobs that the dispatcher has not placed, by key. It may omit some. */
  async #searchFailed(): Promise<Map<string, number>> {
    const { store, context, clock, findQueue } = this.#options;
    const unplaced = store.queue.failed.entries().filter(([offset, failure]) =>
      hasStarted(failure, clock.wallMs()) &&
      !isPlaced(findQueue()?.describe(offset)?.state)
    );
    const offsets = new Map<string, number>();
    let sizeBytes = 0;
    for (const [offset] of unplaced.take(SEARCH_RECORDS_MAX).toArray()) {
      if (sizeBytes >= SEARCH_BYTES_MAX) break;
      await context.timeSlicer.yieldIfDue();
      const found = await readWhenWarm(
        context,
        () => readRecord(store, offset),
      );
      sizeBytes += found?.sizeBytes ?? 0;
      const key = found?.record.key && toOrderKey(found.record.key);
      if (key) offsets.set(key, offset);
    }
    return offsets;
  }

  /** Returns the first due job of each key in the store, or nothing beyond the limits. */
  async #searchStore(): Promise<Map<string, StoredPlace>> {
    const { store, context, clock } = this.#options;
    const { queue } = store;
    const first = new Map<string, StoredPlace>();
    if (countStoredJobs(queue.store) === 0) return first;
    const jobs = new Map<string, StoredPlace & Pick<StoredJob, "key">>();
    let [count, sizeBytes] = [0, 0];
    const positions = { from: 0, end: Infinity };
    for await (const record of store.scan(positions, context)) {
      sizeBytes += record.value?.length ?? 0;
      if (++count > SEARCH_RECORDS_MAX || sizeBytes > SEARCH_BYTES_MAX) {
        return first;
      }
      const job = record.key.startsWith(KEY_KINDS.job) && decodeJob(record);
      if (job) jobs.set(record.key, job);
      else jobs.delete(record.key);
    }
    for (const { key, offset, state, dueMs } of jobs.values()) {
      const isCandidate = queue.store.returned.has(offset)
        ? isJobActive(queue, offset)
        : state !== "delayed" || dueMs <= clock.wallMs();
      if (key === undefined || !isCandidate) continue;
      const [place, other] = [{ offset, state, dueMs }, first.get(key)];
      if (other === undefined || precedes(place, other)) first.set(key, place);
    }
    return first;
  }

  /** Reads the open jobs below `end`, until it finds a key or reaches its limits. */
  async #search(key: string, end: number): Promise<void> {
    const { store: { source, queue }, context, clock, getNotBeforeMs } =
      this.#options;
    const mayEnd = (): boolean =>
      this.#firstOffsets.has(key) ||
      this.#searchedCount >= SEARCH_RECORDS_MAX ||
      this.#searchedBytes >= SEARCH_BYTES_MAX;
    if (mayEnd()) return;
    const range = { from: this.#nextOffset, end, skip: queue.finished };
    for await (const scanned of scanRecords(source, range, context)) {
      const { offset, record, sizeBytes } = scanned;
      this.#nextOffset = offset + 1;
      this.#searchedCount += 1;
      this.#searchedBytes += sizeBytes;
      const found = record.key && toOrderKey(record.key);
      // A job that has started, or that an operator has made due, has a place in its key.
      const isDue = queue.failed.has(offset) ||
        getNotBeforeMs(record) <= clock.wallMs();
      if (found && isDue && !queue.deadOffsets.has(offset)) {
        this.#remember(found, offset);
      }
      if (mayEnd()) return;
    }
  }

  #remember(key: string, offset: number): void {
    const first = this.#firstOffsets.get(key) ?? offset;
    this.#firstOffsets.set(key, Math.min(first, offset));
    if (offset === this.#nextOffset) this.#nextOffset += 1;
  }
}

/** Reports whether the state of a job in the dispatcher implies a place among the jobs of its key. */
function isPlaced(state: JobState | undefined): boolean {
  return state !== undefined && state !== "delayed" && state !== "arriving" &&
    state !== "moving";
}

/** The states of stored jobs, in the order in which the jobs of one key run. */
const STATE_ORDER: readonly StoredJob["state"][] = [
  "retrying",
  "blocked",
  "delayed",
];

/** Reports whether one stored job runs before another of the same key. */
function precedes(a: StoredPlace, b: StoredPlace): boolean {
  return a.state === b.state
    ? isEarlier(a, b)
    : STATE_ORDER.indexOf(a.state) < STATE_ORDER.indexOf(b.state);
}
