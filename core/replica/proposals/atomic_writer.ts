/**
 * Orders atomic writes among the other appends on the leader, and publishes their parts
 * (core/cluster/atomic_writes/atomic_writes.ts).
 *
 * No other record may reach a log between a decision and its publication:
 * 1. A write holds its logs until it is decided. Other appends to them are deferred,
 *    and those that are already queued precede the write.
 * 2. A log's parts are queued before any later append, also on a new leader.
 * 3. Writes share holds, so they are pipelined. While appends are deferred, new writes
 *    wait, so that the two take turns and neither starves.
 *
 * A write with a condition on a key holds all partitions of that key's topic.
 */
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import {
  type AtomicCommand,
  encodeAtomicCommand,
  isCopy,
  isWrite,
  listTargetLogs,
} from "../../cluster/atomic_writes/commands.ts";
import type { Accepted, Proposal } from "../../cluster/proposal.ts";
import type { CommandResult } from "../../cluster/replicated_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { ProglogError } from "../../errors.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import {
  ATOMIC_COMMAND_BYTES_MAX,
  REQUEST_OVERHEAD_BYTES,
  UNPUBLISHED_BYTES_MAX,
} from "../../limits.ts";
import type { DiskSpace } from "../disk_space.ts";
import { rejectedError } from "../errors.ts";
import type { NodeMemory } from "../node_memory.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { Leadership } from "../types.ts";
import { type KeyWatch, KeyWatches } from "./key_watches.ts";
import { AtomicEntry, type EntryOwner } from "./local_entry.ts";
import { ATOMIC_WRITES } from "../../cluster/section_tags.ts";
import { PUBLISHER_ID } from "../../cluster/producers/producer_ids.ts";

/** The dependencies of an `AtomicWriter`. */
export interface AtomicWriterParts {
  readonly options: { readonly memory: NodeMemory };
  readonly sections: Sections;
  readonly pendingEntries: PendingEntries;
  readonly leadership: Readonly<Leadership>;
  readonly space: Pick<DiskSpace, "spareBytes">;
  readonly reports: { readonly fullError: ProglogError | undefined };
}

/** The disk space that a write may take: only free space, or also a part of the reserve. */
export type Space = "free" | "reserve";

/** The operations of `Proposals` that disregard holds. */
export interface ProposalQueue extends EntryOwner {
  readonly failedCount: number;
  hasQueued(logId: LogId): boolean;
  readonly spaceError: ProglogError | undefined;
  checkAdmission(
    proposal: Proposal,
    logId: LogId,
    space?: Space,
  ): ProglogError | undefined;
  enqueue(proposal: Proposal, logId: LogId): Promise<Accepted>;
  enqueueCommand(entry: AtomicEntry): Promise<CommandResult>;
}

/** A request that has been admitted but not queued. It fails if it gets an error. */
type Waiter = (error?: ProglogError) => void;

/** The atomic writes in flight on a leader. */
export class AtomicWriter {
  readonly keyWatches: KeyWatches;
  readonly #parts: AtomicWriterParts;
  readonly #queue: ProposalQueue;
  /** The writes that are queued or uncommitted, in log order. */
  #undecided: AtomicEntry[] = [];
  /** The number of undecided writes on each held log. */
  readonly #holds = new Map<LogId, number>();
  /** The number of undecided writes on each held topic. */
  readonly #topicHolds = new Map<LogId, number>();
  readonly #deferredAppends: Waiter[] = [];
  /** The logs of the deferred appends. They stay held, which keeps appends in order. */
  readonly #deferredLogs = new Set<LogId>();
  readonly #waitingWrites: Waiter[] = [];
  /** The size of the waiting and undecided writes. */
  #inFlightBytes = 0;
  /** The value of `#generation` at which all parts were last known to be in flight. */
  #publishedGeneration: number | undefined;

  constructor(parts: AtomicWriterParts, queue: ProposalQueue) {
    this.#parts = parts;
    this.#queue = queue;
    this.keyWatches = new KeyWatches(parts.sections.topics);
  }

  /** Whether this leader has parts that it could not queue, as on a full disk. */
  get isStalled(): boolean {
    const { sections, leadership } = this.#parts;
    return sections.atomicWrites.partCount > 0 &&
      leadership.role === "leader" &&
      this.#publishedGeneration !== this.#generation;
  }

  /**
   * The error of a disk that is really full, if there is one. Appends are rejected earlier,
   * while an agent still keeps some space free.
   */
  get fullError(): ProglogError | undefined {
    return this.#parts.reports.fullError;
  }

  /**
   * The size up to which a write that frees space may use the reserve, or Infinity unless
   * space is short. Such a write copies ledger entries before a trim, or deletes stored
   * jobs. Its records take that size again, in their log or in each snapshot.
   */
  get copyBytesMax(): number {
    if (this.#queue.spaceError === undefined) return Infinity;
    const { space, sections: { atomicWrites } } = this.#parts;
    const roomBytes = Math.min(space.spareBytes, UNPUBLISHED_BYTES_MAX) -
      atomicWrites.unpublishedBytes - this.#inFlightBytes;
    return Math.max(0, Math.floor(roomBytes / 2));
  }

  /**
   * A number that increases whenever a part in flight may have been dropped, and when
   * a new leader has applied the writes that it inherited.
   */
  get #generation(): number {
    const { leadership, pendingEntries } = this.#parts;
    return leadership.term + pendingEntries.applied.term +
      pendingEntries.resetCount +
      this.#queue.failedCount;
  }

  /**
   * Proposes a command, and resolves to its encoded result. Rejects like
   * `Replica.propose`.
   *
   * If `watch` is invalidated before the command is queued, it rejects with
   * `overloaded`. Otherwise the watch is closed at that point, and stays valid.
   *
   * If `space` is "reserve", a command of up to `copyBytesMax` is accepted on a full disk.
   */
  async execute(
    command: AtomicCommand,
    watch?: KeyWatch,
    space: Space = isCopy(command) ? "reserve" : "free",
  ): Promise<Uint8Array> {
    const { sections } = this.#parts;
    const bytes = encodeAtomicCommand(command);
    const appends = isWrite(command) ? command.appends : [];
    const logIds = listTargetLogs(command);
    const sizeBytes = bytes.length + logIds.length * REQUEST_OVERHEAD_BYTES;
    const encoded = { section: ATOMIC_WRITES, bytes };
    const mayUseReserve = space === "reserve" &&
      bytes.length <= this.copyBytesMax;
    const error = this.#queue.checkAdmission(
      { records: bytes, count: 0 },
      DEFAULT_LOG_ID,
      mayUseReserve ? "reserve" : "free",
    ) ??
      checkCommandSize(bytes.length) ?? sections.checkCommand(encoded) ??
      this.#checkBacklog(sizeBytes);
    if (error !== undefined) throw error;
    const start = (): Promise<CommandResult> => {
      if (watch?.isInvalidated) return Promise.reject(contendedKeyError());
      watch?.close();
      for (const part of appends) this.keyWatches.invalidate(part.logId, part);
      const holds = { logIds, topicIds: watch?.topicIds ?? [] };
      return this.#start(new AtomicEntry(encoded, this.#queue, holds));
    };
    this.#inFlightBytes += sizeBytes;
    try {
      const result =
        await (this.#deferredAppends.length === 0
          ? start()
          : this.#wait(this.#waitingWrites, bytes.length, start));
      if (!result.ok) {
        throw rejectedError(result);
      }
      return result.response;
    } finally {
      this.#inFlightBytes -= sizeBytes;
    }
  }

  /**
   * Resolves when the appends and writes that are now in flight to some logs have been
   * applied. If there are any, it proposes an empty write as a barrier, like `execute`.
   */
  async flush(logIds: readonly LogId[]): Promise<void> {
    const { pendingEntries, sections: { logs } } = this.#parts;
    const appends = logIds.filter((logId) =>
      this.#holds.has(logId) || this.#queue.hasQueued(logId) ||
      pendingEntries.nextOffset(logId) !== logs.nextOffset(logId)
    ).map((logId) => ({ position: 0, logId, count: 0, records: EMPTY_BYTES }));
    if (appends.length === 0) return;
    const key = { producerId: 0n, sequence: 0, checksum: 0 };
    await this.execute({
      kind: "write",
      ...key,
      appends,
      commits: [],
      jobs: [],
    });
  }

  #checkBacklog(sizeBytes: number): ProglogError | undefined {
    const { unpublishedBytes, partCount } = this.#parts.sections.atomicWrites;
    const backlogBytes = this.#inFlightBytes + unpublishedBytes +
      partCount * REQUEST_OVERHEAD_BYTES;
    if (backlogBytes + sizeBytes <= UNPUBLISHED_BYTES_MAX) return undefined;
    return new ProglogError(
      "overloaded",
      `Cannot run the transaction now: ${backlogBytes} bytes of transactions are in flight`,
    );
  }

  #start(entry: AtomicEntry): Promise<CommandResult> {
    this.#undecided.push(entry);
    this.#changeHolds(entry, 1);
    return this.#queue.enqueueCommand(entry);
  }

  #changeHolds({ logIds, topicIds }: AtomicEntry, delta: 1 | -1): void {
    changeCounts(this.#holds, logIds, delta);
    changeCounts(this.#topicHolds, topicIds, delta);
  }

  /** Reports whether an append to a log must be deferred. */
  isHeld(logId: LogId): boolean {
    return this.#holds.has(logId) || this.#deferredLogs.has(logId) ||
      (this.#topicHolds.size > 0 &&
        this.#topicHolds.has(this.keyWatches.getTopicId(logId)));
  }

  /** Calls `propose` with an admitted proposal when the holds have ended. */
  defer(
    proposal: Proposal,
    logId: LogId,
    propose: (proposal: Proposal) => Promise<Accepted>,
  ): Promise<Accepted> {
    const records = proposal.isImmutable
      ? proposal.records
      : new Uint8Array(proposal.records);
    const admitted = { ...proposal, records, isFlowControlled: true };
    this.#deferredLogs.add(logId);
    return this.#wait(
      this.#deferredAppends,
      records.length,
      () => propose(admitted),
    );
  }

  /** Adds a request to `waiters`, and charges its memory while it waits. */
  #wait<T>(
    waiters: Waiter[],
    bytes: number,
    start: () => Promise<T>,
  ): Promise<T> {
    const budget = this.#parts.options.memory.proposals;
    budget.usedBytes += bytes + REQUEST_OVERHEAD_BYTES;
    return new Promise((resolve, reject) => {
      waiters.push((error) => {
        budget.usedBytes -= bytes + REQUEST_OVERHEAD_BYTES;
        if (error === undefined) resolve(start());
        else reject(error);
      });
    });
  }

  /** Publishes the decided writes and ends their holds. Call it in every turn. */
  poll(): void {
    const { atomicWrites } = this.#parts.sections;
    while (this.#undecided.length > 0 && this.#hasEnded(this.#undecided[0]!)) {
      const entry = this.#undecided.shift()!;
      this.#changeHolds(entry, -1);
      for (const logId of entry.logIds) this.publish(logId);
    }
    // A restore adds parts without a decision.
    if (atomicWrites.partCount === 0) this.#publishedGeneration = undefined;
    if (
      this.isStalled && atomicWrites.listLogs().every((id) => this.publish(id))
    ) {
      this.#publishedGeneration = this.#generation;
    }
    if (this.#undecided.length === 0) this.#resumeWaiters();
  }

  /**
   * Reports whether a write needs its holds no longer. The failure of its request does
   * not imply that: the entry may still be committed in this term.
   */
  #hasEnded({ index, term }: AtomicEntry): boolean {
    const { pendingEntries: { applied, lastIndex }, leadership } = this.#parts;
    return index > 0 &&
      (index <= applied.index || index > lastIndex || term !== leadership.term);
  }

  /**
   * Queues the parts of a log that are not in flight, and reports whether all are now. If
   * `space` is "reserve", they may take the spare part of the reserve of a full disk.
   */
  publish(logId: LogId, space: Space = "free"): boolean {
    const { sections, pendingEntries: { producers } } = this.#parts;
    const parts = sections.atomicWrites.listParts(logId);
    // Damaged entries may have published the parts of a suspended replica.
    if (parts.length === 0 || sections.isSuspended) return true;
    const inFlightCount = producers.countPending(logId, PUBLISHER_ID);
    let spareBytes = this.#parts.space.spareBytes;
    for (const { id, count, records } of parts.slice(inFlightCount)) {
      spareBytes -= records.length;
      const producer = { id: PUBLISHER_ID, sequence: id };
      const proposal = {
        records,
        count,
        producer,
        isImmutable: true,
        isFlowControlled: true,
      };
      const allowed = spareBytes >= 0 ? space : "free";
      if (this.#queue.checkAdmission(proposal, logId, allowed) !== undefined) {
        this.#publishedGeneration = undefined;
        return false;
      }
      // A part that fails stays in the section, and `poll` queues it again.
      this.#queue.enqueue(proposal, logId).catch(() => undefined);
    }
    return true;
  }

  /** Rejects the waiting requests. Call it when the queued entries are rejected. */
  rejectAll(reason: ProglogError): void {
    for (const entry of this.#undecided) {
      if (entry.index === 0) this.#changeHolds(entry, -1);
    }
    this.#undecided = this.#undecided.filter(({ index }) => index > 0);
    this.#resumeWaiters(reason);
  }

  #resumeWaiters(error?: ProglogError): void {
    if (this.#deferredAppends.length === 0) return;
    this.#deferredLogs.clear();
    for (const resume of this.#deferredAppends.splice(0)) resume(error);
    for (const resume of this.#waitingWrites.splice(0)) resume(error);
  }
}

function changeCounts(
  counts: Map<LogId, number>,
  ids: readonly LogId[],
  delta: 1 | -1,
): void {
  for (const id of ids) {
    const count = (counts.get(id) ?? 0) + delta;
    if (count === 0) counts.delete(id);
    else counts.set(id, count);
  }
}

function checkCommandSize(sizeBytes: number): ProglogError | undefined {
  if (sizeBytes <= ATOMIC_COMMAND_BYTES_MAX) return undefined;
  return new ProglogError(
    "too_large",
    `Cannot run a transaction of ${sizeBytes} bytes: the limit is ${ATOMIC_COMMAND_BYTES_MAX} bytes; split it into smaller transactions`,
  );
}

function contendedKeyError(): ProglogError {
  return new ProglogError(
    "overloaded",
    "Cannot check a key condition now: other writes to the key are in flight",
    { outcome: "not_done" },
  );
}
