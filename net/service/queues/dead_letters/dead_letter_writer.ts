/**
 * Appends a dead letter for each dead job to the dead-letter log, exactly once.
 * Every queue has a producer ID and uses the dead letter's number as the
 * producer epoch, so a dead letter that an earlier leader appended is
 * recognized as a duplicate.
 */
import type { CursorRef } from "../../../../core/cluster/cursors/cursor_commands.ts";
import {
  deadLetterLogName,
  findDeadLetterLog,
} from "../../../../core/cluster/queues/dead_letter_log.ts";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import type { DeadJob } from "../../../../core/cluster/queues/queues.ts";
import { isCold } from "../../../../core/cold_read.ts";
import type { Scheduler } from "../../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { RECORD_BYTES_DEFAULT } from "../../../../core/limits.ts";
import { encodeLetter } from "../../../../core/log/record/dead_letter.ts";
import type { NewRecord } from "../../../../core/log/record/record.ts";
import {
  executeCommand,
  type GroupReplica,
  type ServedLog,
} from "../../replica.ts";
import { getLogId } from "../../logs/live_logs.ts";
import { admitAppend } from "../../records/admit_append.ts";
import { readRecord } from "../../record_scan.ts";
import { LOGS, QUEUES } from "../../../../core/cluster/section_tags.ts";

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
  readonly ref: CursorRef;
  readonly epoch: number;
  /** Returns the current name of the queue's log. */
  readonly logName: () => string;
  readonly log: ServedLog;
  readonly findLog: (name: string) => ServedLog | undefined;
  readonly replica: GroupReplica;
  readonly scheduler: Scheduler;
  readonly recordBytesMax?: number | undefined;
  /**
   * Returns the dead jobs whose dead letters are still to be written, in order.
   */
  readonly pendingJobs: () => readonly DeadJob[];
  /** Called with the offset of a job once its dead letter is written. */
  readonly onWritten: (offset: number) => void;
  readonly onLetterError?: LetterErrorListener | undefined;
}

/** Writes the dead letters of one queue. */
export class DeadLetterWriter {
  readonly #options: DeadLetterWriterOptions;
  #isWriting = false;
  #isStopped = false;
  #error: ProglogError | undefined;
  #cancelRetry: () => void = () => undefined;

  constructor(options: DeadLetterWriterOptions) {
    this.#options = options;
  }

  /** The error of the last attempt, or undefined if that succeeded. */
  get error(): ProglogError | undefined {
    return this.#error;
  }

  /**
   * Writes all pending dead letters in order, and schedules a retry after a
   * failure.
   */
  async writePending(): Promise<void> {
    if (this.#isWriting || this.#isStopped) return;
    this.#isWriting = true;
    this.#cancelRetry();
    try {
      for (;;) {
        const [job] = this.#options.pendingJobs();
        if (job === undefined) this.#error = undefined;
        if (job === undefined || this.#isStopped) break;
        await this.#append(job);
        await this.#confirm(job);
        this.#error = undefined;
        this.#options.onWritten(job.offset);
      }
    } catch (error) {
      if (!isProglogError(error)) throw error;
      // The job stays unfinished until a retry writes its dead letter.
      const retry = () => void this.writePending();
      if (!this.#isStopped) {
        this.#recordError(error);
        this.#cancelRetry = this.#options.scheduler.after(
          RETRY_DELAY_MS,
          retry,
        );
      }
    } finally {
      this.#isWriting = false;
    }
  }

  /** Stops writing, and cancels the retry. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelRetry();
  }

  #recordError(error: ProglogError): void {
    // The next leader writes the dead letter, so this needs no attention.
    if (error.code === "not_leader") return;
    const { logName, ref, onLetterError } = this.#options;
    if (error.code !== this.#error?.code) {
      onLetterError?.({
        log: logName(),
        queue: ref.name,
        reason: error.message,
      });
    }
    this.#error = error;
  }

  async #append(job: DeadJob): Promise<void> {
    const { log, record } = await this.#prepare(job);
    const id = PRODUCER_ID_PREFIX | BigInt(this.#options.epoch);
    const letter = this.#encode(job, record);
    const append = { logId: getLogId(log), records: letter.records };
    const rejection = admitAppend(this.#options.replica, append);
    if (rejection !== undefined) throw rejection;
    try {
      await log.propose({
        ...letter,
        producer: { id, epoch: job.letterNumber, sequence: 1 },
      });
    } catch (error) {
      // "fenced" means that a later dead letter was appended, which implies
      // that this one was too.
      if (!isProglogError(error, "fenced")) throw error;
    }
  }

  /** Returns the dead-letter log, and the job's record unless it was deleted. */
  async #prepare(
    { offset }: DeadJob,
  ): Promise<{ log: ServedLog; record: NewRecord | undefined }> {
    for (;;) {
      const log = await this.#ensureDeadLetterLog();
      const scanned = readRecord(this.#options.log, offset);
      if (!isCold(scanned)) return { log, record: scanned?.record };
      await scanned.cold;
      if (this.#isStopped) {
        throw new ProglogError("unavailable", "The queue ended");
      }
    }
  }

  /** Records in the replicated state that a job's dead letter was written. */
  async #confirm({ letterNumber }: DeadJob): Promise<void> {
    const { replica, ref, epoch } = this.#options;
    const command = { kind: "buried", ...ref, epoch, letterNumber } as const;
    const bytes = encodeQueueCommand(command);
    await executeCommand(replica, { section: QUEUES, bytes });
  }

  /** Returns the dead-letter log, and creates it if necessary. */
  async #ensureDeadLetterLog(): Promise<ServedLog> {
    const { replica, logName, findLog, ref } = this.#options;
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
      `Cannot write a dead letter of queue "${ref.name}": its log was deleted`,
    );
  }

  #encode(
    { offset, attempts, reason }: DeadJob,
    record: NewRecord | undefined,
  ) {
    const { logName, ref, recordBytesMax } = this.#options;
    return encodeLetter(record, {
      log: logName(),
      queue: ref.name,
      offset,
      attempts,
      reason,
    }, recordBytesMax ?? RECORD_BYTES_DEFAULT);
  }
}
