/**
 * Reads the store of one queue on the leader. It keeps no state of its own, and its
 * lookups see every write that has been decided.
 */
import { encodeShortText } from "../../../../core/bytes/bytes.ts";
import { decode, type Layout } from "../../../../core/bytes/layout.ts";
import { storeName } from "../../../../core/cluster/logs/ledger_names.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import {
  countStoredJobs,
  countWaitingJobs,
} from "../../../../core/cluster/queues/store_state.ts";
import { type Cold, isCold } from "../../../../core/cold_read.ts";
import type { Scheduler } from "../../../../core/env.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import type { CommittedReadRequest } from "../../../../core/log/read/record_run.ts";
import {
  type DecodedRecord,
  decodeRecord,
} from "../../../../core/log/record/record_walk.ts";
import { describeLogQueue } from "../../../../core/cluster/logs/log_descriptions.ts";
import { UnpublishedEntries } from "../../ledger/unpublished_entries.ts";
import { type ReadContext, readWhenWarm } from "../../cold_reads.ts";
import {
  readRecord,
  type ScanContext,
  type ScannedRecord,
  scanRecords,
} from "../../record_scan.ts";
import { waitForPublication } from "../../records/publication.ts";
import { batchRecords } from "../../records/record_batch.ts";
import {
  findLatestWithRepair,
  type GroupReplica,
  readSingleRecord,
  type ServedLog,
} from "../../replica.ts";
import type { RecordBatch } from "../../types.ts";
import {
  DEAD_JOB,
  type PlacedJob,
  STORED_JOB,
  type StoredDeadJob,
  toDeadKey,
  toJobKey,
} from "./store_format.ts";

const decoder = new TextDecoder();

/** A record of a store. */
export interface StoreRecord {
  readonly key: string;
  /** The value, or undefined for a tombstone. */
  readonly value: Uint8Array | undefined;
  readonly position: number;
  readonly appendTimeMs: number;
}

/** The store of one queue. */
export class JobStore {
  readonly queue: QueueState;
  /** The queue's log. */
  readonly source: ServedLog;
  readonly #replica: GroupReplica;
  readonly #unpublished = new UnpublishedEntries();

  constructor(
    replica: GroupReplica,
    queue: QueueState,
    source: ServedLog = replica.logById(queue.logId),
  ) {
    this.source = source;
    this.#replica = replica;
    this.queue = queue;
  }

  /** The name of the store's log. */
  get name(): string {
    return storeName(this.queue.logId, this.queue.epoch);
  }

  /** The ID of the store's log, which the first write creates. */
  get id(): LogId | undefined {
    return this.#replica.logs.findId(this.name);
  }

  /** The store's log, if it exists. */
  get log(): ServedLog | undefined {
    const { id } = this;
    return id === undefined ? undefined : this.#replica.logById(id);
  }

  /** Whether records of the store have been given up, so that it must be repaired. */
  get needsRepair(): boolean {
    const { log, queue: { store } } = this;
    if (log === undefined) {
      return countStoredJobs(store) + store.endedCount + store.summary.dead > 0;
    }
    return log.lowestOffset > store.summary.firstPosition ||
      this.#replica.findLostEnd(log.id!) > log.lowestOffset;
  }

  /** Whether the queue orders by key, but its store may have failed jobs from before that. */
  get needsChains(): boolean {
    return this.queue.isByKey && this.queue.store.summary.hasUnchainedJobs;
  }

  /** Resolves to the end of the store's log when every decided write can be scanned. */
  async waitForEnd(scheduler: Scheduler): Promise<number> {
    const { log } = this;
    if (log === undefined) return 0;
    // A write that was decided before a disk filled up must not hold back deletions.
    this.#replica.atomicWriter.publish(log.id!, "reserve");
    await waitForPublication({ scheduler, replica: this.#replica }, [log.id!]);
    return log.endOffset;
  }

  /** Returns the newest record of a key, which may be a tombstone. */
  async findRecord(
    key: string,
    signal: AbortSignal,
  ): Promise<StoreRecord | undefined> {
    const { log } = this;
    if (log === undefined) return undefined;
    const pending = this.#unpublished.find(this.#replica, log.id!, key);
    if (pending !== undefined) {
      return toStoreRecord(key, { ...pending, appendTimeMs: 0 });
    }
    const batch = await findLatestWithRepair(log, encodeShortText(key), {
      signal,
    });
    return batch && toStoreRecord(key, {
      record: decodeRecord(batchRecords(batch), 0),
      offset: batch.baseOffset,
      appendTimeMs: batch.appendTimeMs,
    });
  }

  /** Returns the decoded value of a key, unless it is absent. */
  async find<Value>(
    key: string,
    layout: Layout<Value>,
    signal: AbortSignal,
  ): Promise<Value | undefined> {
    const value = (await this.findRecord(key, signal))?.value;
    return value && decodeValue(layout, value);
  }

  /** Returns a job if it waits in the store: it is open, and has not returned. */
  async findWaiting(
    offset: number,
    signal: AbortSignal,
  ): Promise<PlacedJob | undefined> {
    const { finished, store } = this.queue;
    const mayWait = countWaitingJobs(store.summary) > 0 && finished.has(offset);
    if (!mayWait || store.returned.has(offset)) return undefined;
    const record = await this.findRecord(toJobKey(offset), signal);
    return store.returned.has(offset) ? undefined : record && decodeJob(record);
  }

  /** Returns a dead job of a share group. */
  async findDead(
    offset: number,
    signal: AbortSignal,
  ): Promise<StoredDeadJob | undefined> {
    if (this.queue.store.summary.dead === 0) return undefined;
    return await this.find(toDeadKey(offset), DEAD_JOB, signal);
  }

  /** Returns the record of a dead job, or undefined if it has been deleted. */
  async readDeadRecord(
    { offset, copy }: StoredDeadJob,
    context: ReadContext,
  ): Promise<ScannedRecord | undefined> {
    if (copy === undefined) {
      return await readWhenWarm(context, () => readRecord(this.source, offset));
    }
    const { appendTimeMs, record } = copy;
    return {
      offset,
      appendTimeMs,
      record: decodeRecord(record, 0),
      sizeBytes: record.length,
    };
  }

  /** Returns the entry of a job that has a row in `returned`. Throws like `ServedLog.read`. */
  readReturned(offset: number): PlacedJob | Cold {
    const position = this.queue.store.returned.get(offset)?.position;
    // A write that had timed out may have been committed since the caller saw the row.
    if (position === undefined) throw this.#unreadableError(offset);
    const { log } = this;
    const batch = log && readSingleRecord(log, position);
    if (isCold(batch)) return batch;
    const record = batch === undefined
      ? log &&
        this.#unpublished.find(this.#replica, log.id!, toJobKey(offset))?.record
      : decodeRecord(batchRecords(batch), 0);
    if (record !== undefined) {
      return { ...decodeValue(STORED_JOB, record.value), position };
    }
    throw this.#unreadableError(offset);
  }

  #unreadableError(offset: number): ProglogError {
    return new ProglogError(
      "unavailable",
      `Cannot read job ${offset} of ${
        describeLogQueue(this.#replica, this.queue)
      } from disk now`,
      { outcome: "not_done" },
    );
  }

  /**
   * Reads the records of jobs like `ServedLog.read` of the queue's log. For a job that
   * has returned, the result is its copy from the store, alone.
   */
  read(request: CommittedReadRequest): RecordBatch | undefined | Cold {
    if (!this.queue.store.returned.has(request.offset)) {
      return this.source.read(request);
    }
    const job = this.readReturned(request.offset);
    if (isCold(job)) return job;
    if (job.record.length === 0) return undefined;
    return {
      baseOffset: job.offset,
      count: 1,
      appendTimeMs: job.appendTimeMs,
      buffer: new Uint8Array(job.record),
      recordsStart: 0,
    };
  }

  /** Yields the published records of a range of positions, including replaced ones. */
  async *scan(
    range: { readonly from: number; readonly end: number },
    context: ScanContext,
  ): AsyncGenerator<StoreRecord> {
    const { log } = this;
    if (log === undefined) return;
    const end = Math.min(range.end, log.stableOffset);
    for await (const scanned of scanRecords(log, { ...range, end }, context)) {
      yield toStoreRecord(decoder.decode(scanned.record.key), scanned);
    }
  }

  /** Reports whether a record is neither a tombstone nor replaced. */
  async isCurrent(record: StoreRecord, signal: AbortSignal): Promise<boolean> {
    if (record.value === undefined) return false;
    const newest = await this.findRecord(record.key, signal);
    return newest?.position === record.position;
  }
}

/** Decodes a value of a store. Throws `corrupt` if it is malformed. */
export function decodeValue<Value>(
  layout: Layout<Value>,
  value: Uint8Array,
): Value {
  return decode(layout, value, "a record of a queue's store");
}

/** Decodes the record of a job. Returns undefined for a tombstone. */
export function decodeJob(
  { value, position }: StoreRecord,
): PlacedJob | undefined {
  return value && { ...decodeValue(STORED_JOB, value), position };
}

function toStoreRecord(
  key: string,
  { record, offset, appendTimeMs }: {
    readonly record: DecodedRecord;
    readonly offset: number;
    readonly appendTimeMs: number;
  },
): StoreRecord {
  const value = record.tombstone ? undefined : record.value;
  return { key, value, position: offset, appendTimeMs };
}
