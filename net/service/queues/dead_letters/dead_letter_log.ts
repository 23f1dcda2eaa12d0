/**
 * Reads a dead-letter log on the leader, and tracks which of its dead letters
 * are resolved. A dead letter stores a job that failed permanently. A large one
 * continues in further records, called parts.
 *
 * A dead letter is resolved once it has been retried or discarded
 * (core/cluster/queues/resolved_letters.ts).
 */
import { RESOLVED_QUEUE } from "../../../../core/cluster/queues/dead_letter_log.ts";
import type { AtomicWrite } from "../../../../core/cluster/atomic_writes/commands.ts";
import type { LogState } from "../../../../core/cluster/logs/logs.ts";
import type { OffsetRuns } from "../../../../core/cluster/queues/offset_runs.ts";
import {
  encodeQueueCommand,
  type QueueCommand,
} from "../../../../core/cluster/queues/queue_commands.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import { PROPOSAL_BYTES_MAX } from "../../../../core/limits.ts";
import {
  decodeLetterHead,
  isLetterPart,
  joinLetterParts,
  type LetterHead,
} from "../../../../core/log/record/dead_letter.ts";
import type { NewRecord } from "../../../../core/log/record/record.ts";
import type { ReadContext } from "../../cold_reads.ts";
import {
  executeCommand,
  type GroupReplica,
  type ServedLog,
} from "../../replica.ts";
import { leaderAccessContext } from "../../leader_reads.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { checkLogId } from "../../read_access.ts";
import { waitForPublication } from "../../records/publication.ts";
import {
  countUnresolved,
  findUnresolvedOffset,
} from "../../../../core/cluster/queues/resolved_letters.ts";
import type { Call } from "../../types.ts";
import {
  type ScanContext,
  type ScanRange,
  scanRecords,
} from "../../record_scan.ts";
import { QUEUES } from "../../../../core/cluster/section_tags.ts";

/** Maximum distance between two letters that one scan reads. */
const READ_GAP_MAX = 16;

/** A dead letter and its position. */
export interface StoredDeadLetter extends LetterHead {
  /** The ID of the dead-letter log. */
  readonly letterLogId: LogId;
  /** The offset of its first record in the dead-letter log. */
  readonly letterOffset: number;
  readonly appendTimeMs: number;
}

/** One record of a dead-letter log. */
export interface DeadLetterEntry {
  readonly offset: number;
  readonly sizeBytes: number;
  /** The dead letter that starts at this record, if any. */
  readonly letter: StoredDeadLetter | undefined;
  /** Whether the record is neither a dead letter nor a part of one. */
  readonly isForeign: boolean;
}

/**
 * Opens a dead-letter log for a caller who may read the log `source`. That permission
 * covers the dead letters of its queues, so that it does not depend on whether a job has
 * died. `check` runs now and after each cold read, and may enforce a denial.
 */
export function openDeadLetters(
  raftGroup: RaftGroup,
  state: LogState,
  { source, call, check }: {
    readonly source: string;
    readonly call: Call;
    readonly check?: (() => void) | undefined;
  },
): DeadLetterLog {
  const expected = { name: state.name, id: state.id };
  const context = leaderAccessContext(raftGroup, source, call);
  const recheck = (): void => {
    context.recheck();
    checkLogId(raftGroup, expected, call.peer);
    check?.();
  };
  check?.();
  return new DeadLetterLog(raftGroup, state, { ...context, recheck });
}

/**
 * Reports whether a letter is older than a log, so that its job belonged to a deleted log
 * of the same name. The IDs of logs increase, so clocks matter only after such a deletion.
 */
export function predatesLog(
  { logs }: Pick<GroupReplica, "logs">,
  { letterLogId, appendTimeMs }: StoredDeadLetter,
  logId: LogId,
): boolean {
  return letterLogId < logId &&
    appendTimeMs < (logs.get(logId)?.createdMs ?? 0);
}

/** One dead-letter log, for the duration of a request. */
export class DeadLetterLog {
  readonly id: LogId;
  readonly name: string;
  readonly log: ServedLog;
  readonly #raftGroup: RaftGroup;
  readonly #replica: GroupReplica;
  readonly #createdBy: string;
  readonly #context: ScanContext;

  constructor(raftGroup: RaftGroup, state: LogState, context: ReadContext) {
    const log = raftGroup.log(state.name);
    if (log === undefined) {
      throw new ProglogError("not_found", `Topic "${state.name}" was deleted`);
    }
    this.id = state.id;
    this.name = state.name;
    this.log = log;
    this.#raftGroup = raftGroup;
    this.#replica = raftGroup.replica;
    this.#createdBy = state.createdBy;
    this.#context = { ...context, timeSlicer: raftGroup.timeSlicer };
  }

  /** Resolves when the letters of all jobs that have ended as dead can be read. */
  async waitForPublication(): Promise<void> {
    await waitForPublication(this.#raftGroup, [this.id], this.#context);
    this.#context.recheck?.();
  }

  get #resolvedQueue() {
    return this.#replica.queues.get({ logId: this.id, name: RESOLVED_QUEUE });
  }

  /** The offsets that were resolved individually. */
  get resolvedOffsets(): OffsetRuns | undefined {
    return this.#resolvedQueue?.finished;
  }

  /** The offset below which every dead letter is resolved or deleted. */
  get firstUnresolvedOffset(): number {
    const from = this.log.lowestOffset;
    return findUnresolvedOffset(this.#replica, { logId: this.id, from });
  }

  /**
   * Reports whether the dead letter at an offset was retried, discarded or
   * deleted.
   */
  isResolved(letterOffset: number): boolean {
    return letterOffset < this.firstUnresolvedOffset ||
      this.resolvedOffsets?.has(letterOffset) === true;
  }

  /** Returns the number of unresolved records from an offset on, including unpublished ones. */
  countUnresolvedFrom(from: number): number {
    const end = this.#replica.atomicWrites.getEndOffset(this.id) ?? 0;
    return countUnresolved(this.#replica, { logId: this.id, from, end });
  }

  /** Yields the unresolved records of a range. */
  scanUnresolved(from = 0, end: number = this.log.stableOffset) {
    from = Math.max(from, this.firstUnresolvedOffset);
    return this.scan({ from, end, skip: this.resolvedOffsets });
  }

  /** Yields the unresolved dead letters that start at some offsets, in order. */
  async *readUnresolved(
    offsets: readonly number[],
  ): AsyncGenerator<StoredDeadLetter> {
    const sorted = offsets.toSorted((a, b) => a - b);
    const wanted = new Set(sorted);
    for (let index = 0; index < sorted.length;) {
      const from = sorted[index++]!;
      let last = from;
      while ((sorted[index] ?? Infinity) - last <= READ_GAP_MAX) {
        last = sorted[index++]!;
      }
      const end = Math.min(last + 1, this.log.stableOffset);
      for await (const { letter } of this.scanUnresolved(from, end)) {
        if (letter && wanted.has(letter.letterOffset)) yield letter;
      }
    }
  }

  /** Yields the records of a range, resolved or not. */
  async *scan(
    range: ScanRange,
  ): AsyncGenerator<DeadLetterEntry, void, undefined> {
    for await (const scanned of scanRecords(this.log, range, this.#context)) {
      const { offset, record, appendTimeMs, sizeBytes } = scanned;
      const head = decodeLetterHead(record);
      const letter = head &&
        { ...head, letterLogId: this.id, letterOffset: offset, appendTimeMs };
      const isForeign = head === undefined && !isLetterPart(record);
      yield { offset, sizeBytes, letter, isForeign };
    }
  }

  /** Returns the dead letter that starts at an offset, if there is one. */
  async readLetter(offset: number): Promise<StoredDeadLetter | undefined> {
    const range = { from: offset, end: offset + 1 };
    if (offset >= this.log.stableOffset) return undefined;
    const [entry] = await Array.fromAsync(this.scan(range));
    return entry?.letter;
  }

  /**
   * Returns the job of a dead letter, or undefined if its record was deleted.
   */
  async readJob(letter: StoredDeadLetter): Promise<NewRecord | undefined> {
    if (letter.job !== undefined) return letter.job;
    const parts = await this.#readParts(letter);
    return joinLetterParts(parts);
  }

  /**
   * Returns the continuation records of a large dead letter. The count in its
   * header is not trusted.
   */
  async #readParts(
    { letterOffset, partCount }: StoredDeadLetter,
  ): Promise<NewRecord[]> {
    const from = letterOffset + 1;
    const end = Math.min(from + partCount, this.log.stableOffset);
    const parts: NewRecord[] = [];
    let sizeBytes = 0;
    const records = scanRecords(this.log, { from, end }, this.#context);
    for await (const { record } of records) {
      sizeBytes += record.value.length;
      if (!isLetterPart(record) || sizeBytes > PROPOSAL_BYTES_MAX) break;
      parts.push(record);
    }
    return parts;
  }

  /**
   * Creates the queue that `resolve` needs. A retry calls it before it appends
   * jobs, so that a full table fails the request before it has an effect.
   */
  async prepareResolve(): Promise<void> {
    if (this.#resolvedQueue !== undefined) return;
    const ref = { logId: this.id, name: RESOLVED_QUEUE };
    const createdBy = this.#createdBy;
    await this.#execute({ kind: "open", ...ref, offset: 0, createdBy });
  }

  /** Returns the part of an atomic write that resolves a letter. Call `prepareResolve` first. */
  toCompletion(letter: StoredDeadLetter): AtomicWrite["jobs"][number] {
    const epoch = this.#resolvedQueue?.epoch ?? 0;
    const queue = { logId: this.id, name: RESOLVED_QUEUE, epoch };
    return { ...queue, offset: letter.letterOffset };
  }

  /** Marks dead letters as resolved. All of them must fit into one command. */
  async resolve(letters: readonly StoredDeadLetter[]): Promise<void> {
    if (letters.length === 0) return;
    const ref = { logId: this.id, name: RESOLVED_QUEUE };
    await this.prepareResolve();
    const runs = [{ offset: 0, count: this.log.lowestOffset as number }];
    for (const letter of letters) {
      const count = 1 + (await this.#readParts(letter)).length;
      runs.push({ offset: letter.letterOffset, count });
    }
    await this.#execute({
      kind: "settle",
      ...ref,
      epoch: this.#resolvedQueue?.epoch ?? 0,
      outcomes: runs.map((run) => ({ kind: "done", ...run })),
    });
  }

  async #execute(command: QueueCommand): Promise<void> {
    const bytes = encodeQueueCommand(command);
    await executeCommand(this.#replica, { section: QUEUES, bytes }, "internal");
  }
}
