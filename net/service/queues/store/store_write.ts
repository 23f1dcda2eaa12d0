/**
 * Builds and commits one atomic write to a queue's store. The write carries the records
 * of the store together with their effect on the queue, so both happen or neither does.
 *
 * Lookups do not see a write before its commit, and the write is rejected if another one
 * is committed first. Only `StoreWriter` creates writes, one at a time.
 */
import { EMPTY_BYTES, encodeShortText } from "../../../../core/bytes/bytes.ts";
import { encode, type Layout } from "../../../../core/bytes/layout.ts";
import type {
  AtomicAppend,
  AtomicWrite,
} from "../../../../core/cluster/atomic_writes/commands.ts";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { COMPACTION_LABELS } from "../../../../core/cluster/logs/compaction_settings.ts";
import type { Outcome } from "../../../../core/cluster/queues/queue_commands.ts";
import type {
  StoreChange,
  StoreSummary,
  Timer,
} from "../../../../core/cluster/queues/store_state.ts";
import { LOGS } from "../../../../core/cluster/section_tags.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import {
  encodeRecords,
  type NewRecord,
  TOMBSTONE_FLAG,
} from "../../../../core/log/record/record.ts";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { describeQueueName } from "../../../../core/cluster/logs/log_descriptions.ts";
import type { Ledgers, WriteSpace } from "../../ledger/ledgers.ts";
import type { NewEntry } from "../../ledger/types.ts";
import { executeCommand, type GroupReplica } from "../../replica.ts";
import type { JobStore } from "./job_store.ts";
import {
  type PlacedJob,
  STORED_JOB,
  type StoredJob,
  toJobKey,
} from "./store_format.ts";

/** The settings of a store's log. Only compaction deletes its records. */
const SETTINGS = {
  retentionBytes: Infinity,
  retentionMs: Infinity,
  labels: new Map([
    [COMPACTION_LABELS.mode, "on"],
    [COMPACTION_LABELS.tombstoneAgeMs, `${HOUR_MS}`],
  ]),
};

/** Maximum number of jobs that a write moves. */
export const MOVED_JOBS_MAX = 2_000;
/** Maximum size of the jobs' records in a write, unless it has only one. */
export const MOVED_BYTES_MAX = 2 * 1024 * 1024;
/** The number of records at which a write is full. */
const RECORDS_THRESHOLD = 8_000;
/** The approximate size that the end of a job, or a tombstone, adds to a command. */
const ITEM_BYTES = 32;
/** The part of the spare reserve at which a write is full. Later writes need the rest. */
const RESERVE_FRACTION = 1 / 4;

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/** The dependencies of a `StoreWrite`. */
export interface StoreWriteHost {
  readonly replica: GroupReplica;
  readonly ledgers: Ledgers;
  readonly store: JobStore;
  /** Aborted when the queue has ended. */
  readonly signal: AbortSignal;
}

/** One write to a store. */
export class StoreWrite {
  readonly store: JobStore;
  readonly signal: AbortSignal;
  readonly summary: Mutable<StoreSummary>;
  /** The timers of the jobs that the write stores. */
  readonly timers: Timer[] = [];
  /** The active jobs that the write parks. */
  readonly parked: number[] = [];
  /** The returned jobs that have ended, and whose rows the write removes. */
  readonly forgotten: number[] = [];
  /** The jobs that the write makes active. Their records are omitted. */
  readonly returned: PlacedJob[] = [];
  /** The jobs whose entries the write stores, except those that are only delayed. */
  readonly waiters: StoredJob[] = [];
  /** The waiting jobs whose entries the write deletes or replaces. */
  readonly removed: number[] = [];
  /** The active jobs whose entries are at new positions. */
  readonly relocated: { offset: number; position: number }[] = [];
  /** The keys whose chains the write deletes. */
  readonly endedChains: string[] = [];
  readonly outcomes: Outcome[] = [];
  readonly ledgerEntries: NewEntry[] = [];
  /** The jobs of other queues that the write completes. */
  readonly completed: AtomicWrite["jobs"][number][] = [];
  /** Whether a worker may be running the jobs that return. */
  areJobsClaimed = false;
  /** The number of pending dead letters that the write stores. */
  letterCount = 0;
  /** The records for the dead-letter log. They are the first append. */
  letters: Omit<AtomicAppend, "position"> | undefined;
  /** The disk space that the write may take. One that stores waiting jobs needs "free". */
  space: WriteSpace = "free";
  readonly #host: StoreWriteHost;
  readonly #initialSummary: StoreSummary;
  readonly #records: NewRecord[] = [];
  /** The jobs that `copy` has stored, with the indexes of their records. */
  readonly #copies: { offset: number; index: number }[] = [];
  #sizeBytes = 0;

  constructor(host: StoreWriteHost) {
    this.#host = host;
    this.store = host.store;
    this.signal = host.signal;
    this.#initialSummary = host.store.queue.store.summary;
    this.summary = { ...this.#initialSummary };
  }

  /** Whether no further jobs should be added. */
  get isFull(): boolean {
    const count = this.parked.length + this.returned.length;
    return count >= MOVED_JOBS_MAX || this.#sizeBytes >= MOVED_BYTES_MAX ||
      this.#records.length >= RECORDS_THRESHOLD || this.#fillsReserve;
  }

  /** Whether the write has taken its part of the reserve of a full disk. */
  get #fillsReserve(): boolean {
    if (this.space === "free") return false;
    const itemCount = this.#records.length + this.outcomes.length +
      this.returned.length + this.ledgerEntries.length;
    const sizeBytes = this.#sizeBytes + itemCount * ITEM_BYTES;
    const { copyBytesMax } = this.#host.replica.atomicWriter;
    return sizeBytes > RESERVE_FRACTION * copyBytesMax;
  }

  /** Whether the write has no effect. */
  get isEmpty(): boolean {
    const lists = [
      this.#records,
      this.returned,
      this.forgotten,
      this.relocated,
      this.outcomes,
      this.completed,
    ];
    const keys = Object.keys(this.summary) as (keyof StoreSummary)[];
    return lists.every(({ length }) => length === 0) &&
      this.letterCount === 0 &&
      keys.every((key) => this.summary[key] === this.#initialSummary[key]);
  }

  /** Reports whether a job's record of some size can be added. */
  fits(sizeBytes: number): boolean {
    return this.#sizeBytes === 0 ||
      (!this.isFull && this.#sizeBytes + sizeBytes <= MOVED_BYTES_MAX);
  }

  /** Sets the value of a key. */
  put<Value>(key: string, layout: Layout<Value>, value: NoInfer<Value>): void {
    const encoded = encode(layout, value);
    this.#records.push({ key: encodeShortText(key), value: encoded });
    this.#sizeBytes += encoded.length;
  }

  /** Deletes a key. */
  delete(key: string): void {
    const record = { value: EMPTY_BYTES, flags: TOMBSTONE_FLAG };
    this.#records.push({ ...record, key: encodeShortText(key) });
  }

  /** Counts a job that has an entry as waiting, and gives it a timer if it needs one. */
  countWaiting(
    job: Pick<StoredJob, "state" | "offset" | "dueMs" | "attempts">,
  ): void {
    this.summary[toCountName(job)] += 1;
    const { offset, dueMs } = job;
    if (job.state !== "blocked") this.timers.push({ dueMs, offset });
  }

  /** Stores a job that is not active as waiting. */
  add(job: StoredJob): void {
    this.put(toJobKey(job.offset), STORED_JOB, job);
    this.countWaiting(job);
    this.summary.hasUnchainedJobs ||= job.key !== undefined &&
      !this.store.queue.isByKey;
    if (job.attempts > 0 || job.state !== "delayed") this.waiters.push(job);
  }

  /** Moves an active job into the store. */
  park(job: StoredJob): void {
    this.add(job);
    this.parked.push(job.offset);
  }

  /** Replaces the entry of a waiting job. */
  update(previous: StoredJob, job: StoredJob): void {
    this.#uncount(previous);
    this.removed.push(previous.offset);
    this.add(job);
  }

  /** Stores the record of an active job, which stays active as if it had returned. */
  copy(job: StoredJob): void {
    this.#copies.push({ offset: job.offset, index: this.#records.length });
    this.put(toJobKey(job.offset), STORED_JOB, job);
    this.waiters.push(job);
  }

  /** Makes a waiting job active. */
  takeBack(job: PlacedJob): void {
    this.#uncount(job);
    this.returned.push({ ...job, record: EMPTY_BYTES });
  }

  /** Commits the write, and resolves when its records are readable. */
  async commit(): Promise<void> {
    const { replica, ledgers } = this.#host;
    const appends: AtomicAppend[] = [];
    if (this.letters) appends.push({ ...this.letters, position: 0 });
    let basePosition = 0;
    if (this.#records.length > 0) {
      const logId = this.store.id ?? await this.#createLog();
      basePosition = replica.atomicWrites.getEndOffset(logId) ?? 0;
      appends.push({
        position: appends.length,
        logId,
        expectedOffset: basePosition,
        count: this.#records.length,
        records: encodeRecords(this.#records),
      });
    }
    const change = this.#toChange(basePosition);
    const parts = { appends, jobs: this.completed, change, space: this.space };
    const { kind } = await ledgers.withLocks(this.ledgerEntries, () => {
      this.signal.throwIfAborted();
      return ledgers.write(parts, this.ledgerEntries);
    });
    if (kind === "applied") return;
    throw new ProglogError(
      "unavailable",
      `Cannot change the waiting jobs of ${
        describeQueueName(change.name)
      }: the queue or one of its jobs has changed`,
      { outcome: "not_done" },
    );
  }

  #toChange(basePosition: number): StoreChange {
    const { logId, name, epoch } = this.store.queue;
    const { summary, parked, forgotten, outcomes, letterCount } = this;
    const copies = this.#copies
      .map(({ offset, index }) => ({ offset, position: basePosition + index }));
    return {
      logId,
      name,
      epoch,
      parked,
      forgotten,
      outcomes,
      letterCount,
      summary: { ...summary, version: summary.version + 1 },
      copied: [...this.relocated, ...copies],
      returned: this.returned.map((job) => {
        const hasStarted = job.attempts > 0 || job.state === "retrying";
        return { ...job, failure: hasStarted ? job : undefined };
      }),
    };
  }

  #uncount(job: StoredJob): void {
    const name = toCountName(job);
    // The totals can be too low after an operator has accepted the loss of a command.
    this.summary[name] = Math.max(0, this.summary[name] - 1);
  }

  async #createLog(): Promise<LogId> {
    const { replica } = this.#host;
    const { name, queue } = this.store;
    const createdBy = replica.cursors.get(queue)?.createdBy ?? "";
    const command = { name, createdBy, change: SETTINGS };
    const bytes = encodeLogCommand({ kind: "create", ...command });
    try {
      await executeCommand(replica, { section: LOGS, bytes }, "internal");
    } catch (error) {
      if (!isProglogError(error, "already_exists")) throw error;
    }
    const { id } = this.store;
    if (id !== undefined) return id;
    const message = `The topic of ${describeQueueName(queue.name)} was deleted`;
    throw new ProglogError("not_found", message, {
      details: { kind: "deleted_topic" },
    });
  }
}

/** Returns the total that counts a waiting job. A postponed job has not failed. */
function toCountName(
  { state, attempts }: Pick<StoredJob, "state" | "attempts">,
): "delayed" | "retrying" | "blocked" {
  if (attempts > 0) return "retrying";
  return state === "blocked" ? state : "delayed";
}
