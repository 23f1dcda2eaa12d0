/**
 * Appends the letters of dead jobs to the dead-letter log, each exactly once. Every
 * queue has a producer id, and uses the number of a letter as the producer's epoch,
 * so a letter that an earlier leader appended is recognized as a duplicate.
 */
import type { CursorRef } from "../../../core/cluster/cursor_commands.ts";
import {
  deadLetterLogName,
  findDeadLetterLog,
} from "../../../core/cluster/dead_letter_log.ts";
import { encodeLogCommand } from "../../../core/cluster/log_commands.ts";
import { LOGS } from "../../../core/cluster/logs.ts";
import { encodeQueueCommand } from "../../../core/cluster/queue_commands.ts";
import { type DeadJob, QUEUES } from "../../../core/cluster/queues.ts";
import type { Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { RECORD_BYTES_DEFAULT } from "../../../core/limits.ts";
import { encodeLetter } from "../../../core/log/dead_letter.ts";
import {
  executeCommand,
  type GroupReplica,
  type ServedLog,
} from "../replica.ts";
import { readRecord } from "./record_scan.ts";

/** The prefix of the queues' producer ids. The ids of clients are random. */
const PRODUCER_IDS = 0xdead_0000_0000_0000n;
const RETRY_MS = 1_000;

export interface DeadLettersParts {
  readonly ref: CursorRef;
  readonly epoch: number;
  /** Returns the current name of the queue's log. */
  readonly logName: () => string;
  readonly log: ServedLog;
  readonly logOf: (name: string) => ServedLog | undefined;
  readonly replica: GroupReplica;
  readonly scheduler: Scheduler;
  readonly recordBytesMax?: number | undefined;
  readonly letters: () => readonly DeadJob[];
  /** Called when the letter of the job at this offset is written. */
  readonly onBuried: (offset: number) => void;
}

export class DeadLetters {
  readonly #parts: DeadLettersParts;
  #isBusy = false;
  #isStopped = false;
  #cancel: () => void = () => undefined;

  constructor(parts: DeadLettersParts) {
    this.#parts = parts;
  }

  /** Writes all pending letters in order, and schedules a retry after a failure. */
  async bury(): Promise<void> {
    if (this.#isBusy || this.#isStopped) return;
    this.#isBusy = true;
    try {
      for (;;) {
        const [letter] = this.#parts.letters();
        if (letter === undefined || this.#isStopped) break;
        await this.#append(letter);
        await this.#confirm(letter);
        this.#parts.onBuried(letter.offset);
      }
    } catch (error) {
      if (!isProglogError(error)) throw error;
      // The job stays unfinished, and its letter is tried again.
      const again = () => void this.bury();
      if (!this.#isStopped) {
        this.#cancel = this.#parts.scheduler.after(RETRY_MS, again);
      }
    } finally {
      this.#isBusy = false;
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  async #append(letter: DeadJob): Promise<void> {
    const log = await this.#deadLog();
    const id = PRODUCER_IDS | BigInt(this.#parts.epoch);
    try {
      await log.propose({
        ...this.#encode(letter),
        producer: { id, epoch: letter.letterNumber, sequence: 1 },
      });
    } catch (error) {
      // A later letter is there already, and so is this one.
      if (!isProglogError(error, "fenced")) throw error;
    }
  }

  async #confirm({ letterNumber }: DeadJob): Promise<void> {
    const { replica, ref, epoch } = this.#parts;
    const command = { kind: "buried", ...ref, epoch, letterNumber } as const;
    const bytes = encodeQueueCommand(command);
    await executeCommand(replica, { section: QUEUES, bytes });
  }

  /** Returns the dead-letter log, and creates it if necessary. */
  async #deadLog(): Promise<ServedLog> {
    const { replica, logName, logOf, ref } = this.#parts;
    // The queue's log may be renamed or deleted while the command is in flight.
    while (replica.logs.get(ref.logId) !== undefined) {
      const existing = findDeadLetterLog(replica.logs, logName());
      const log = existing && logOf(existing.name);
      if (log !== undefined) return log;
      if (existing !== undefined) break;
      const createdBy = replica.cursors.get(ref)?.createdBy ?? "";
      const name = deadLetterLogName(logName());
      const command = { kind: "create", name, createdBy, change: {} } as const;
      const bytes = encodeLogCommand(command);
      await executeCommand(replica, { section: LOGS, bytes }).catch((error) => {
        if (!isProglogError(error, "already_exists")) throw error;
      });
    }
    throw new ProglogError(
      "not_found",
      `Cannot write a dead letter of queue "${ref.name}": its log was deleted`,
    );
  }

  #encode({ offset, attempts, reason }: DeadJob) {
    const { log, logName, ref, recordBytesMax } = this.#parts;
    return encodeLetter(
      readRecord(log, offset)?.record,
      { log: logName(), queue: ref.name, offset, attempts, reason },
      recordBytesMax ?? RECORD_BYTES_DEFAULT,
    );
  }
}
