/**
 * Admits and batches proposals on the leader. A proposal is rejected,
 * recognized as a duplicate, or queued. Queued records of one log accumulate in
 * batches while the disk is busy. Each batch or command becomes one entry, and
 * its proposals complete when that entry's outcome is known.
 */
import type { Sections } from "../../cluster/sections.ts";
import { broken } from "../../assert.ts";
import { freesSpace } from "../../cluster/logs.ts";
import type { Accepted, Proposal } from "../../cluster/proposal.ts";
import type { Command, CommandResult } from "../../cluster/replicated_state.ts";
import { ProglogError } from "../../errors.ts";
import { Histogram } from "../../histogram.ts";
import {
  DEFAULT_LOG_ID,
  type LogId,
  type LogPoint,
  NO_LOG,
} from "../../ids.ts";
import {
  BATCH_BYTES_TARGET,
  COMMAND_BYTES_MAX,
  LOG_PENDING_BYTES_MAX,
  PENDING_BYTES_MAX,
  PROPOSAL_BYTES_MAX,
  REQUEST_OVERHEAD_BYTES,
} from "../../limits.ts";
import { BytesOfLogs } from "../bytes_of_logs.ts";
import { notLeader, refused } from "../errors.ts";
import type { ReadBarriers } from "../loop/read_barriers.ts";
import type { DiskSpace } from "../disk_space.ts";
import type { StorageReports } from "../storage_reports.ts";
import type { NodeMemory } from "../node_memory.ts";
import type { OpenEntries } from "../stored/open_entries.ts";
import type { Leadership, ReplicaOptions } from "../types.ts";
import { EntryTraces } from "./entry_traces.ts";
import { LimitChanges } from "./limit_changes.ts";
import { NEW, type ProducerAnswer } from "./producers.ts";
import {
  Batch,
  CommandEntry,
  CopiedEntry,
  type OwnEntry,
  type RecordCopy,
  WaitingEntries,
} from "./waiting_entries.ts";

/**
 * The number of consecutive bytes after which a log counts as the only one
 * being written.
 */
const ALONE_BYTES = 16 * 1024 * 1024;
/**
 * The error codes that depend on the leader's state being current. A deposed
 * leader could return them wrongly, so leadership is confirmed first.
 */
const DOUBTFUL: ReadonlySet<string> = new Set(["conflict", "out_of_order"]);

/** A loop that can be woken. */
export interface Waker {
  /** Requests a turn. */
  wake(): void;
}

/** The dependencies of `Proposals`. */
export interface ProposalsParts {
  readonly options: Pick<ReplicaOptions, "clock" | "keptRoom"> & {
    readonly memory: NodeMemory;
  };
  readonly openEntries: OpenEntries;
  readonly sections: Sections;
  readonly leadership: Readonly<Leadership>;
  /** The source of the error with which all requests are rejected, if any. */
  readonly fence: {
    readonly failure: ProglogError | undefined;
    readonly refusal: ProglogError | undefined;
  };
  readonly space: Pick<DiskSpace, "canWriteEntries">;
  readonly reports: Pick<StorageReports, "fullError">;
  readonly barriers: Pick<ReadBarriers, "wait">;
  readonly loop: Waker;
}

/** The proposal queue of a replica. */
export class Proposals {
  /**
   * The distribution of the number of records per entry proposed on this node.
   */
  readonly batchRecords = Histogram.ofCounts();
  readonly traces: EntryTraces;
  readonly limitChanges = new LimitChanges();
  /** The distribution of the time from proposing a batch to committing it. */
  readonly commitSeconds = Histogram.ofSeconds();
  /** The commit latency of the last batch. */
  lastCommitMs = Infinity;
  /** The total size of the records proposed on this node, per log. */
  readonly takenBytes = new BytesOfLogs();
  /** The number of requests that have not completed. */
  pendingCount = 0;
  /** The number of requests that failed or whose outcome is unknown. */
  failedCount = 0;
  /** The entries that have not been submitted to Raft yet. */
  readonly waiting = new WaitingEntries();
  /** The total payload size of the queued entries. */
  #waitingBytes = 0;
  /**
   * The log of the last proposed batch, and the bytes proposed for it
   * consecutively.
   */
  #lastLog: LogId = NO_LOG;
  #lastLogBytes = 0;
  readonly #parts: ProposalsParts;

  constructor(parts: ProposalsParts) {
    this.#parts = parts;
    this.traces = new EntryTraces(parts.options.clock);
  }

  /** The memory used by the pending proposals of all groups on this node. */
  get pendingBytes(): number {
    return this.#parts.options.memory.proposals.usedBytes;
  }

  /** Whether enough records are queued to fill an entry. */
  get isFull(): boolean {
    return this.#waitingBytes >= BATCH_BYTES_TARGET;
  }

  /** Whether several logs have been written recently. */
  get isShared(): boolean {
    return this.#lastLogBytes < ALONE_BYTES;
  }

  /** Implements `Replica.propose`. */
  propose(proposal: Proposal, logId: LogId): Promise<Accepted> {
    const refusal = this.#refusal(proposal, logId);
    if (refusal !== undefined) return Promise.reject(refusal);
    const { producer, expectedOffset } = proposal;
    const isPlain = producer === undefined && expectedOffset === undefined;
    const known = isPlain ? NEW : this.#check(proposal, logId);
    if (known.kind === "new") return this.#enqueue(proposal, logId);
    const isDoubtful = known.kind === "refused" &&
      DOUBTFUL.has(known.reason.code);
    return isDoubtful
      ? this.#proposeWhenSure(proposal, logId)
      : this.#answer(known);
  }

  #refusal(proposal: Proposal, logId: LogId): ProglogError | undefined {
    const { options, fence, reports, leadership, openEntries } = this.#parts;
    const { logs, restored } = this.#parts.sections;
    const { appendTimeMs, records } = proposal;
    const refusal = fence.failure ?? fence.refusal ?? reports.fullError ??
      options.keptRoom?.refusal ?? this.overload(logId, records.length);
    if (refusal !== undefined) return refusal;
    const { role, leaderId, term } = leadership;
    if (role !== "leader") return notLeader(leaderId);
    // A new leader may not have applied a rename yet, so the name may have
    // resolved to the wrong log. Its state is current once it has applied an
    // entry of its own term.
    const isSure = logId === DEFAULT_LOG_ID ||
      openEntries.applied.term === term;
    if (!isSure) return notLeader(undefined);
    if (logs.nextOffset(logId) === undefined) {
      return new ProglogError("not_found", `There is no log ${logId}`);
    }
    // During a restore, the group accepts only records from the backup.
    const isRestoring = restored.isOpen;
    if (isRestoring !== (appendTimeMs !== undefined)) {
      return misplaced(isRestoring);
    }
    const { ends } = openEntries;
    return ends.unread === undefined ? undefined : ends.refusal(logId);
  }

  /**
   * Returns an error if `size` bytes of records exceed a size or memory limit,
   * or undefined if they fit.
   */
  overload(logId: LogId, size: number): ProglogError | undefined {
    if (size > PROPOSAL_BYTES_MAX) {
      return new ProglogError(
        "too_large",
        `Cannot append ${size} bytes of records at once: the limit is ${PROPOSAL_BYTES_MAX} bytes`,
      );
    }
    const pendingBytes = this.#parts.options.memory.proposals.usedBytes;
    if (pendingBytes + size + REQUEST_OVERHEAD_BYTES > PENDING_BYTES_MAX) {
      return overloaded(pendingBytes);
    }
    if (pendingBytes < PENDING_BYTES_MAX / 2) return undefined;
    // Apply back-pressure to a log that takes an unfair share of the memory.
    const bytes = this.waiting.of(logId).reduce(
      (sum, one) => sum + one.size,
      0,
    );
    if (bytes < LOG_PENDING_BYTES_MAX) return undefined;
    return new ProglogError(
      "overloaded",
      `Cannot append to this log now: ${bytes} bytes of it wait for the disk already`,
    );
  }

  /**
   * Checks a proposal for duplicates. Rejects it if it skips a sequence number
   * or its expected offset is not the end of the log.
   */
  #check(proposal: Proposal, logId: LogId): ProducerAnswer {
    const { producer, expectedOffset } = proposal;
    const { openEntries } = this.#parts;
    const known = producer === undefined
      ? NEW
      : openEntries.producers.check(producer, logId);
    if (expectedOffset === undefined || known.kind !== "new") return known;
    const nextOffset = this.waiting.of(logId).reduce(
      (next, { recordCount }) => next + recordCount,
      openEntries.nextOffset(logId) as number,
    );
    if (expectedOffset === nextOffset) return known;
    const reason = new ProglogError(
      "conflict",
      `Cannot append at offset ${expectedOffset}: ${nextOffset} is the next one`,
      { details: { next_offset: nextOffset } },
    );
    return { kind: "refused", reason };
  }

  #answer(
    known: Exclude<ProducerAnswer, { kind: "new" }>,
  ): Promise<Accepted> {
    switch (known.kind) {
      case "queued":
        return known.answer;
      case "committed":
        return Promise.resolve(known.accepted);
      case "refused":
        return Promise.reject(known.reason);
      case "appended": {
        const { index, term, offset, count } = known.request;
        return new Promise((resolve, reject) => {
          const committed = (result: CommandResult | undefined) =>
            result?.ok === false
              ? reject(refused(result))
              : resolve({ offset, count });
          const waiter = { index, term, committed, failed: reject };
          this.#parts.openEntries.wait(waiter);
        });
      }
    }
  }

  async #proposeWhenSure(proposal: Proposal, logId: LogId): Promise<Accepted> {
    const { barriers, fence } = this.#parts;
    await barriers.wait().catch(() => {
      throw fence.failure ?? notLeader(undefined);
    });
    const refusal = this.#refusal(proposal, logId);
    if (refusal !== undefined) throw refusal;
    const known = this.#check(proposal, logId);
    return await (known.kind === "new"
      ? this.#enqueue(proposal, logId)
      : this.#answer(known));
  }

  #enqueue(proposal: Proposal, logId: LogId): Promise<Accepted> {
    const { appendTimeMs, producer, records } = proposal;
    const { options: { memory }, openEntries, loop } = this.#parts;
    const last = this.waiting.of(logId).at(-1);
    const fits = last instanceof Batch && last.restoredMs === appendTimeMs &&
      last.size + records.length <= BATCH_BYTES_TARGET;
    const batch = fits ? last : memory.takeBatch();
    if (!fits) {
      batch.owner = this;
      batch.logId = logId;
      batch.queue = logId;
      batch.restoredMs = appendTimeMs;
      this.waiting.add(batch);
    }
    memory.proposals.usedBytes += records.length + REQUEST_OVERHEAD_BYTES;
    this.pendingCount += 1;
    this.#waitingBytes += records.length;
    const answer = batch.add(proposal);
    if (producer !== undefined) {
      const mark = batch.marks.at(-1)!;
      openEntries.producers.add({ entry: batch, mark, answer });
    }
    loop.wake();
    return answer;
  }

  /**
   * Proposes a command without checking the feature level. See
   * `Replica.execute`.
   */
  execute(command: Command): Promise<CommandResult> {
    const { length } = command.bytes;
    const refusal = this.#ended ?? this.#spaceRefusal(command) ??
      this.#parts.sections.checkCommand(command) ??
      commandOverload(length, this.pendingBytes) ?? this.#notLeading;
    if (refusal !== undefined) return Promise.reject(refusal);
    const result = this.#addAlone(new CommandEntry(command, this));
    this.limitChanges.track(command, result);
    return result;
  }

  /**
   * Returns an error if the disk is full, unless the command frees space and
   * can use the reserve.
   */
  #spaceRefusal(command: Command): ProglogError | undefined {
    const { reports: { fullError }, space } = this.#parts;
    if (fullError === undefined) return undefined;
    return freesSpace(command) && space.canWriteEntries ? undefined : fullError;
  }

  /**
   * Proposes a copy of an old entry's records, and resolves when it is applied.
   */
  carry(copy: RecordCopy): Promise<void> {
    const refusal = this.#ended ?? this.#notLeading;
    if (refusal !== undefined) return Promise.reject(refusal);
    return this.#addAlone(new CopiedEntry(copy, this));
  }

  get #ended(): ProglogError | undefined {
    const { fence } = this.#parts;
    return fence.failure ?? fence.refusal;
  }

  get #notLeading(): ProglogError | undefined {
    const { role, leaderId } = this.#parts.leadership;
    return role === "leader" ? undefined : notLeader(leaderId);
  }

  #addAlone<T>(
    entry: OwnEntry & { readonly result: Promise<T> },
  ): Promise<T> {
    const { options: { memory }, loop } = this.#parts;
    memory.proposals.usedBytes += entry.size + REQUEST_OVERHEAD_BYTES;
    this.pendingCount += 1;
    this.#waitingBytes += entry.size;
    this.waiting.add(entry);
    loop.wake();
    return entry.result;
  }

  /**
   * Dequeues the next entry, which Raft has accepted at `point`, and assigns
   * offsets to its records.
   */
  proposed(point: LogPoint, nowMs: number): void {
    const { openEntries, options: { clock } } = this.#parts;
    const first = this.waiting.shift();
    if (first === undefined) {
      broken("An entry was proposed that was not queued");
    }
    this.#waitingBytes -= first.size;
    first.proposedMs = nowMs;
    first.seal(point, clock.wallMs());
    if (!(first instanceof Batch)) return openEntries.append(first);
    first.baseOffset = openEntries.nextOffset(first.logId);
    openEntries.append(first);
    this.batchRecords.observe(first.recordCount);
    this.takenBytes.add(first.logId, first.size);
    if (first.traced.length > 0) this.traces.proposed(first);
    if (first.logId !== this.#lastLog) this.#lastLogBytes = 0;
    this.#lastLog = first.logId;
    this.#lastLogBytes += first.size;
  }

  /**
   * Rejects all queued entries. Rejecting only some would let later requests
   * overtake earlier ones.
   */
  refuseAll(reason: ProglogError): void {
    const refused = this.waiting.takeAll();
    this.#waitingBytes = 0;
    for (const one of refused) {
      this.#parts.openEntries.producers.dropped(one);
      one.failed(reason);
    }
  }

  /**
   * Releases the memory of an entry whose requests have all completed. A failed
   * batch may still be in the log, so its buffer is not reused.
   */
  settled(entry: OwnEntry, outcome: "committed" | "failed"): void {
    const { options: { clock, memory } } = this.#parts;
    const { requestCount, size } = entry;
    if (outcome === "failed") this.failedCount += requestCount;
    this.pendingCount -= requestCount;
    const { proposals } = memory;
    proposals.usedBytes -= size + requestCount * REQUEST_OVERHEAD_BYTES;
    if (proposals.usedBytes < 0) {
      broken("More bytes left the queue than entered");
    }
    if (outcome === "failed" || !(entry instanceof Batch)) return;
    this.lastCommitMs = clock.monotonicMs() - entry.proposedMs;
    this.commitSeconds.observe(this.lastCommitMs / 1_000);
    memory.giveBack(entry);
  }
}

function commandOverload(
  size: number,
  pendingBytes: number,
): ProglogError | undefined {
  if (size > COMMAND_BYTES_MAX) {
    return new ProglogError(
      "too_large",
      `Cannot propose a command of ${size} bytes: the limit is ${COMMAND_BYTES_MAX} bytes`,
    );
  }
  return pendingBytes + size + REQUEST_OVERHEAD_BYTES > PENDING_BYTES_MAX
    ? overloaded(pendingBytes)
    : undefined;
}

function overloaded(pendingBytes: number): ProglogError {
  return new ProglogError(
    "overloaded",
    `Cannot append now: ${pendingBytes} bytes wait for the disk already`,
  );
}

function misplaced(isRestoring: boolean): ProglogError {
  return isRestoring
    ? new ProglogError(
      "unavailable",
      "Cannot append now: a backup is being restored; `proglog restore` continues or ends it",
      { outcome: "not_done" },
    )
    : new ProglogError(
      "invalid_argument",
      "Cannot append records of a backup: none is being restored",
    );
}
