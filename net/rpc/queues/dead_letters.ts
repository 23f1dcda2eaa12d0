/**
 * Copies jobs that failed for good into the log of dead letters, "NAME.dead", each
 * exactly once: its number is the epoch of a producer that the queue has of its own,
 * so a letter that an earlier leader appended is not appended again.
 */
import type { CursorRef } from "../../../core/cluster/cursor_commands.ts";
import { encodeLogCommand } from "../../../core/cluster/log_commands.ts";
import { LOGS } from "../../../core/cluster/logs.ts";
import { encodeQueueCommand } from "../../../core/cluster/queue_commands.ts";
import { type DeadJob, QUEUES } from "../../../core/cluster/queues.ts";
import type { Scheduler } from "../../../core/env.ts";
import { isProglogError } from "../../../core/errors.ts";
import { DEAD_HEADERS } from "../../../core/log/job_headers.ts";
import { encodeRecords, type NewRecord } from "../../../core/log/record.ts";
import { decodeRecord } from "../../../core/log/record_walk.ts";
import { executed, type Group, readOne, type ServedLog } from "../group.ts";

/** Ids of clients are random: that one of them is the same is as good as impossible. */
const PRODUCER_IDS = 0xdead_0000_0000_0000n;
const RETRY_MS = 1_000;

export function deadLogOf(logName: string): string {
  return `${logName}.dead`;
}

export interface DeadLettersParts {
  readonly ref: CursorRef;
  readonly epoch: number;
  /** Returns the current name of the queue's log. */
  readonly logName: () => string;
  readonly log: ServedLog;
  readonly logOf: (name: string) => ServedLog | undefined;
  readonly group: Group;
  readonly scheduler: Scheduler;
  readonly letters: () => readonly DeadJob[];
  /** The letter of the job at this offset is written. */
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

  /** Writes all that there are, one after another; goes on by itself after a failure. */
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
        records: encodeRecords([this.#recordOf(letter)]),
        count: 1,
        producer: { id, epoch: letter.letter, sequence: 1 },
      });
    } catch (error) {
      // A later letter is there already, and so is this one.
      if (!isProglogError(error, "fenced")) throw error;
    }
  }

  async #confirm({ letter }: DeadJob): Promise<void> {
    const { group, ref, epoch } = this.#parts;
    const command = { kind: "buried", ...ref, epoch, letter } as const;
    const bytes = encodeQueueCommand(command);
    await executed(group, { section: QUEUES, bytes });
  }

  async #deadLog(): Promise<ServedLog> {
    const { group, logName, logOf, ref } = this.#parts;
    const name = deadLogOf(logName());
    const known = logOf(name);
    if (known !== undefined) return known;
    const createdBy = group.cursors.get(ref)?.createdBy ?? "";
    const bytes = encodeLogCommand({
      ...{ kind: "create", name, createdBy, change: {} },
    });
    await executed(group, { section: LOGS, bytes }).catch((error) => {
      if (!isProglogError(error, "already_exists")) throw error;
    });
    const made = logOf(name);
    if (made === undefined) throw new Error(`Log ${name} was not created`);
    return made;
  }

  /** The job itself, unless retention has taken it, and why it is dead. */
  #recordOf({ offset, attempts, reason }: DeadJob): NewRecord {
    const { log, logName, ref } = this.#parts;
    const batch = readOne(log, offset);
    const job: NewRecord = batch === undefined
      ? { value: new Uint8Array(0) }
      : decodeRecord(batch.buffer, batch.recordsStart);
    const header = (name: string, value: string | number) => ({
      name,
      value: new TextEncoder().encode(`${value}`),
    });
    return {
      ...job,
      headers: [
        ...(job.headers ?? []),
        header(DEAD_HEADERS.log, logName()),
        header(DEAD_HEADERS.queue, ref.name),
        header(DEAD_HEADERS.offset, offset),
        header(DEAD_HEADERS.attempts, attempts),
        header(DEAD_HEADERS.reason, reason),
      ],
    };
  }
}
