/**
 * Stores each dead job of a queue exactly once, and then ends it. A native queue appends
 * a letter to its dead-letter log. A share group keeps the job in its store instead, where
 * no other reader sees it.
 *
 * One atomic write stores a batch, ends its jobs and indexes them in the ledger. A letter
 * that is too large for such a write is appended and then confirmed. Every queue has a
 * producer ID for that, and uses the letter's number as the producer epoch, so a letter
 * that an earlier leader appended is recognized as a duplicate.
 */
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { producerKey } from "../../../../core/cluster/producers/producer_key.ts";
import { isShareQueue } from "../../../../core/cluster/queues/queue_limits.ts";
import type { Ledgers } from "../../ledger/ledgers.ts";
import { readWhenWarm } from "../../cold_reads.ts";
import {
  createDeathEntry,
  locateLog,
  readDeath,
} from "../outcomes/job_entries.ts";
import { JobRecords } from "../store/job_records.ts";
import type { JobStore } from "../store/job_store.ts";
import {
  DEAD_JOB,
  STORED_RECORD_BYTES_MAX,
  type StoredDeadJob,
  toDeadKey,
} from "../store/store_format.ts";
import {
  MOVED_BYTES_MAX,
  MOVED_JOBS_MAX,
  type StoreWrite,
} from "../store/store_write.ts";
import type { Draft, StoreWriter } from "../store/store_writer.ts";
import {
  deadLetterLogName,
  findDeadLetterLog,
} from "../../../../core/cluster/queues/dead_letter_log.ts";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import type {
  DeadJob,
  QueueState,
} from "../../../../core/cluster/queues/queues.ts";
import { effectiveLimits } from "../../../../core/cluster/retention/retention.ts";
import type { Clock, Scheduler } from "../../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import {
  QUEUE_RESULT_TTL_MAX_MS,
  RECORD_BYTES_DEFAULT,
} from "../../../../core/limits.ts";
import { encodeLetter } from "../../../../core/log/record/dead_letter.ts";
import {
  executeCommand,
  type GroupReplica,
  type ServedLog,
} from "../../replica.ts";
import { getLogId } from "../../logs/live_logs.ts";
import { admitAppend } from "../../records/admit_append.ts";
import { readRecord, type ScannedRecord } from "../../record_scan.ts";
import { LOGS, QUEUES } from "../../../../core/cluster/section_tags.ts";
import { describeQueueName } from "../../../../core/cluster/logs/log_descriptions.ts";

/** The prefix of the queues' producer IDs. Clients use random IDs. */
const PRODUCER_ID_PREFIX = 0xdead_0000_0000_0000n;
const RETRY_DELAY_MS = 1_000;

/** A function that is called when a queue starts to fail to write dead letters. */
export type LetterErrorListener = (failure: {
  readonly log: string;
  readonly queue: string;
  readonly reason: string;
}) => void;

/** The dependencies of `DeadLetterWriter`. */
export interface DeadLetterWriterOptions {
  readonly state: QueueState;
  /** Returns the current name of the queue's log. */
  readonly logName: () => string;
  readonly store: JobStore;
  readonly storeWriter: StoreWriter;
  readonly ledgers: Ledgers;
  /** Aborted when the queue has ended. */
  readonly signal: AbortSignal;
  readonly findLog: (name: string) => ServedLog | undefined;
  readonly replica: GroupReplica;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly recordBytesMax?: number | undefined;
  /** Called with the offsets of jobs once their dead letters are written. */
  readonly onWritten: (offsets: readonly number[]) => void;
  readonly onLetterError?: LetterErrorListener | undefined;
}

/** Writes the dead letters of one queue. */
export class DeadLetterWriter {
  readonly #options: DeadLetterWriterOptions;
  /** The write of the current batch, if there is one. */
  #batch: Promise<void> | undefined;
  #error: ProglogError | undefined;
  #cancelRetry: () => void = () => undefined;

  constructor(options: DeadLetterWriterOptions) {
    this.#options = options;
  }

  /** The error of the last attempt, or undefined if that succeeded. */
  get error(): ProglogError | undefined {
    return this.#error;
  }

  /** Starts to write the pending dead letters in order. After a failure, it retries later. */
  writePending(): void {
    const { state, signal, scheduler } = this.#options;
    if (this.#batch !== undefined || signal.aborted) return;
    if (state.dead.length === 0) {
      this.#error = undefined;
      return;
    }
    this.#cancelRetry();
    this.#batch = this.#writeNext().then((offsets) => {
      this.#batch = this.#error = undefined;
      this.#options.onWritten(offsets);
      this.writePending();
    }, (error) => {
      this.#batch = undefined;
      if (signal.aborted) return;
      if (!isProglogError(error)) throw error;
      // The jobs stay unfinished until a retry writes their dead letters.
      this.#recordError(error);
      const retry = (): void => this.writePending();
      this.#cancelRetry = scheduler.after(RETRY_DELAY_MS, retry);
    });
  }

  /** Resolves when the letters that are pending now are written, or an attempt has failed. */
  async flush(): Promise<void> {
    const { dead, deadLetterCount: lastNumber } = this.#options.state;
    this.writePending();
    // The letters of this batch may no longer be pending, and not yet be readable.
    await this.#batch;
    while (this.#batch && (dead[0]?.letterNumber ?? Infinity) <= lastNumber) {
      await this.#batch;
    }
  }

  /** Cancels the retry. Call it when the queue has ended. */
  stop(): void {
    this.#cancelRetry();
  }

  #recordError(error: ProglogError): void {
    // The next leader writes the dead letter, so this needs no attention.
    if (error.code === "not_leader") return;
    const { logName, state, onLetterError } = this.#options;
    if (error.code !== this.#error?.code) {
      onLetterError?.({
        log: logName(),
        queue: state.name,
        reason: error.message,
      });
    }
    this.#error = error;
  }

  /** Writes the first pending letters, and returns the offsets of their jobs. */
  async #writeNext(): Promise<readonly number[]> {
    const { state, replica, ledgers, storeWriter } = this.#options;
    const first = state.dead[0]!;
    await ledgers.create(locateLog(replica, state.logId).ownerId);
    const offsets = await storeWriter.run((draft) => this.#planBatch(draft));
    if (offsets.length > 0) return offsets;
    await this.#append(first);
    await this.#confirm(first);
    return [first.offset];
  }

  /** Adds the first pending jobs to a write. It adds none if the first must go alone. */
  async #planBatch(draft: Draft): Promise<number[]> {
    const { state, replica } = this.#options;
    const { write } = draft;
    const jobs = state.dead.slice(0, MOVED_JOBS_MAX);
    if (this.#wasAppended(jobs[0])) return [];
    // Until its letter is written, a job holds back its key and the retention of its log.
    write.space = "margin";
    if (isShareQueue(replica, state)) await this.#addDeadJobs(draft, jobs);
    else await this.#addLetters(draft, jobs);
    return jobs.slice(0, write.letterCount).map(({ offset }) => offset);
  }

  /** Adds as many dead jobs of a share group as fit into a write. */
  async #addDeadJobs(
    { write }: Draft,
    jobs: readonly DeadJob[],
  ): Promise<void> {
    for (const job of jobs) {
      const copy = this.#options.state.store.returned.has(job.offset)
        ? await this.#copyRecord(job.offset)
        : undefined;
      if (!write.fits(copy?.record.length ?? 0)) return;
      write.put(toDeadKey(job.offset), DEAD_JOB, { ...job, copy });
      write.summary.dead += 1;
      await this.#index(write, job, undefined);
    }
  }

  /** Returns the record of a returned job, to which the topic's age limit applies from now on. */
  async #copyRecord(offset: number): Promise<StoredDeadJob["copy"]> {
    const { store, state, replica, clock, signal } = this.#options;
    const { record, appendTimeMs } = await readWhenWarm(
      { signal },
      () => store.readReturned(offset),
    );
    const settings = replica.logs.settings(state.logId);
    if (record.length === 0 || settings === undefined) return undefined;
    const { ageMaxMs } = effectiveLimits(settings, replica.retention);
    const keptMs = Math.min(ageMaxMs, QUEUE_RESULT_TTL_MAX_MS);
    return {
      keptUntilMs: Math.floor(clock.wallMs() + keptMs),
      appendTimeMs,
      record,
    };
  }

  /** Reports whether a letter is in the dead-letter log, and lacks only its confirmation. */
  #wasAppended(job: DeadJob | undefined): boolean {
    const { replica, logName } = this.#options;
    const logId = findDeadLetterLog(replica.logs, logName())?.id;
    if (job === undefined || logId === undefined) return false;
    const producer = replica.producers.find(
      producerKey(logId, this.#producerId),
    );
    return (producer?.epoch ?? 0) >= job.letterNumber;
  }

  /** Adds the letters of as many jobs as fit into a write. */
  async #addLetters(
    { write, timeSlicer }: Draft,
    jobs: readonly DeadJob[],
  ): Promise<void> {
    const logId = getLogId(await this.#ensureDeadLetterLog());
    const parts: Uint8Array[] = [];
    let [count, sizeBytes] = [0, 0];
    const { store, signal, replica } = this.#options;
    const bytesMax = Math.min(
      MOVED_BYTES_MAX,
      replica.atomicWriter.copyBytesMax / 2,
    );
    const offsets = jobs.map(({ offset }) => offset);
    const records = new JobRecords(store, offsets, { signal, timeSlicer });
    for (const job of jobs) {
      const letter = this.#encode(job, await records.take(job.offset));
      sizeBytes += letter.records.length;
      const isFull = count === 0
        ? sizeBytes > STORED_RECORD_BYTES_MAX
        : sizeBytes > bytesMax || write.isFull;
      if (isFull) break;
      await this.#index(write, job, { logId, record: count });
      parts.push(letter.records);
      count += letter.count;
    }
    if (count === 0) return;
    write.letters = { logId, count, records: concatBytes(parts) };
    // A restore recreates dead jobs, possibly while it restores their topic too.
    const rejection = admitAppend(this.#options.replica, {
      ...write.letters,
      mayRestore: true,
    });
    if (rejection !== undefined) throw rejection;
  }

  /** Adds the death of a job to a write. `letter.record` is the index of its letter there. */
  async #index(
    write: StoreWrite,
    { offset, attempts, reason }: DeadJob,
    letter: { readonly logId: LogId; readonly record: number } | undefined,
  ): Promise<void> {
    const { state, replica, signal } = this.#options;
    const job = { queue: state, offset };
    // Only a job that has been retried, and so has returned, has died before.
    const earlier = state.store.returned.has(offset)
      ? await readDeath(this.#options, job, signal)
      : undefined;
    write.letterCount += 1;
    write.ledgerEntries.push(createDeathEntry(replica, job, {
      attempts: attempts + (earlier?.attempts ?? 0),
      reason,
      isRetried: false,
      isCorrected: earlier?.isCorrected ?? false,
      letterLogId: letter?.logId ?? 0,
      ...letter && { stamp: { append: 0, record: letter.record } },
    }));
  }

  get #producerId(): bigint {
    return PRODUCER_ID_PREFIX | BigInt(this.#options.state.epoch);
  }

  async #append(job: DeadJob): Promise<void> {
    const { store, signal } = this.#options;
    const scanned = await readWhenWarm(
      { signal },
      () => readRecord(store, job.offset),
    );
    const letter = this.#encode(job, scanned);
    const log = await this.#ensureDeadLetterLog();
    signal.throwIfAborted();
    const append = { logId: getLogId(log), records: letter.records };
    const rejection = admitAppend(this.#options.replica, {
      ...append,
      mayRestore: true,
    });
    if (rejection !== undefined) throw rejection;
    try {
      await log.propose({
        ...letter,
        producer: {
          id: this.#producerId,
          epoch: job.letterNumber,
          sequence: 1,
        },
      });
    } catch (error) {
      // "fenced" means that a later dead letter was appended, which implies
      // that this one was too.
      if (!isProglogError(error, "fenced")) throw error;
    }
  }

  /** Records in the replicated state that a job's dead letter was written. */
  async #confirm({ letterNumber }: DeadJob): Promise<void> {
    const { replica, state: { logId, name, epoch } } = this.#options;
    const command = {
      kind: "buried",
      logId,
      name,
      epoch,
      letterNumber,
    } as const;
    const bytes = encodeQueueCommand(command);
    await executeCommand(replica, { section: QUEUES, bytes });
  }

  /** Returns the dead-letter log, and creates it if necessary. */
  async #ensureDeadLetterLog(): Promise<ServedLog> {
    const { replica, logName, findLog, state: ref } = this.#options;
    // The queue's log may be renamed or deleted while the command is in flight.
    while (replica.logs.get(ref.logId) !== undefined) {
      const existing = findDeadLetterLog(replica.logs, logName());
      const log = existing && findLog(existing.name);
      if (log !== undefined) return log;
      if (existing !== undefined) break;
      const createdBy = replica.cursors.get(ref)?.createdBy ?? "";
      const name = deadLetterLogName(logName());
      const command = { kind: "create", name, createdBy, change: {} } as const;
      const bytes = encodeLogCommand(command);
      await executeCommand(replica, { section: LOGS, bytes }, "internal").catch(
        (error) => {
          if (!isProglogError(error, "already_exists")) throw error;
        },
      );
    }
    throw new ProglogError(
      "not_found",
      `Cannot write a dead job of ${
        describeQueueName(ref.name)
      }: its topic was deleted`,
    );
  }

  /** Returns the letter of a job. It has no record if that was deleted. */
  #encode(
    { offset, attempts, reason }: DeadJob,
    scanned: ScannedRecord | undefined,
  ): ReturnType<typeof encodeLetter> {
    const { logName, state, recordBytesMax } = this.#options;
    return encodeLetter(scanned?.record, {
      log: logName(),
      queue: state.name,
      offset,
      attempts,
      reason,
    }, recordBytesMax ?? RECORD_BYTES_DEFAULT);
  }
}
