/**
 * Processes the batches of work (`Ready`) that Raft emits. For each batch it
 * writes entries to the log, sends messages and applies committed entries, in
 * that order. `Syncer` makes the writes durable in the background.
 */
import { assert, failAssertion } from "../../assert.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import {
  isProglogError,
  ProglogError,
  unknownOutcomeError,
} from "../../errors.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { NodeId } from "../../raft/configuration.ts";
import type { Raft } from "../../raft/raft.ts";
import type {
  Persist,
  PersistEntry,
  Proposal as RaftProposal,
  RaftEvent,
  Ready,
  Reset,
} from "../../raft/ready.ts";
import type { DiskSpace } from "../disk_space.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import { notLeaderError } from "../errors.ts";
import type { MissingRecords } from "../health/missing_records.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { ReplicaReader } from "../reads/reader.ts";
import type { PendingRequests } from "../pending_requests.ts";
import type { Waker } from "../proposals/proposals.ts";
import type { LocalEntry } from "../proposals/local_entry.ts";
import {
  createInternalEntry,
  groupAdjacent,
  joinAdjacent,
  type ParsedEntry,
  type PendingEntry,
} from "../stored/entries.ts";
import type { Recovered } from "../stored/recover.ts";
import type { Leadership, ReplicaOptions } from "../types.ts";
import { Outbox } from "./outbox.ts";
import type { SnapshotInstaller } from "../stored/snapshot_installer.ts";
import { Syncer } from "./syncer.ts";

/** The proposal type that Raft passes through to the log. */
export type EntryProposal = LocalEntry & RaftProposal;

/** The Raft node of a replica. */
export type ReplicaRaft = Raft<EntryProposal>;

/**
 * A function that runs with access to Raft during an iteration of the replica's
 * event loop.
 */
export type RaftCall<T> = (raft: ReplicaRaft, nowMs: number) => T | Promise<T>;

type PersistEntries = readonly PersistEntry<EntryProposal>[];

/**
 * The work that `Ready` batches have caused. It is "records" if entries were written or
 * applied, without an event and without applying an entry that has no records.
 */
export type Activity = "none" | "records" | "control";

/** The size at which a write is split, to keep buffers small. */
const WRITE_BYTES_TARGET = 512 * 1024;

/** The dependencies of `ReadyWorker`. */
export interface ReadyWorkerParts {
  readonly options: ReplicaOptions;
  readonly recovered: Recovered;
  readonly requests: PendingRequests;
  readonly leadership: Leadership;
  readonly space: DiskSpace;
  readonly missing: MissingRecords;
  readonly reports: StorageReports;
  readonly installer: SnapshotInstaller;
  readonly reader: ReplicaReader;
  readonly retention: { handleLeadershipGain(): void };
  readonly keyIndexer: { noteApplied(): void };
  readonly loop: Waker;
  readonly onFailure: (cause: unknown) => void;
}

/** Performs the writes, sends and state machine updates that Raft requests. */
export class ReadyWorker {
  readonly syncer: Syncer;
  readonly #outbox: Outbox;
  #writtenBytes = 0;
  #activity: Activity = "none";
  readonly #parts: ReadyWorkerParts;
  /** The number of the last `Ready` reported to Raft as durable. */
  #reportedReadyNumber = 0;
  #cancelOutcomeTimer: (() => void) | undefined;

  constructor(parts: ReadyWorkerParts) {
    const { options, recovered, loop, onFailure } = parts;
    this.#parts = parts;
    this.syncer = new Syncer({ ...options, ...recovered, loop, onFailure });
    this.#outbox = new Outbox({
      ...options,
      ...recovered,
      getSnapshot: (to) => this.#getSendableSnapshot(to),
      getStorageReport: () => parts.reports.outgoing,
    });
  }

  /** The total size of the entries written since the replica was opened. */
  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  /** Returns the activity since the last call. */
  takeActivity(): Activity {
    const activity = this.#activity;
    this.#activity = "none";
    return activity;
  }

  /**
   * Returns the snapshot to send to a follower, which discards its log for it.
   * There is none until the follower has the packs that go with the snapshot, or
   * while this node lacks live records, of which the follower may hold the last
   * copy.
   */
  #getSendableSnapshot(to: NodeId): AppliedState | undefined {
    const { recovered, missing, reports } = this.#parts;
    const { snapshots, pendingEntries, manifests } = recovered;
    const { index } = manifests.stored.manifest;
    const hasPacks = reports.hasPacksUpTo(to, index) &&
      index <= snapshots.current.lastIncluded.index;
    if (!hasPacks) return undefined;
    const isCaughtUp =
      pendingEntries.applied.term === this.#parts.leadership.term;
    const isIncomplete = missing.mayExist &&
      (isCaughtUp || !pendingEntries.mayDeleteOrMove);
    return isIncomplete ? undefined : snapshots.current;
  }

  /**
   * Cancels the timer that fails pending requests after a loss of leadership,
   * and the decoding of a snapshot.
   */
  stop(): void {
    this.#parts.recovered.decoder.cancel();
    this.#cancelOutcomeTimer?.();
  }

  /**
   * Reports completed syncs to Raft, and sends the messages that were waiting
   * for them.
   */
  reportDurable(raft: ReplicaRaft, nowMs: number): void {
    const { durableNumber } = this.syncer;
    if (durableNumber <= this.#reportedReadyNumber) return;
    this.#reportedReadyNumber = durableNumber;
    raft.persisted(durableNumber, nowMs);
    this.#outbox.release(durableNumber, this.#parts.leadership.term);
  }

  /** Rejects all proposals that have not been submitted to Raft. */
  rejectQueued(): void {
    const { requests, space, leadership: { leaderId } } = this.#parts;
    requests.proposals.rejectAll(space.fullError ?? notLeaderError(leaderId));
  }

  /**
   * Saves a copy of the entries at and after `index`, which are about to be
   * discarded. Raft must not be called until the promise resolves.
   */
  saveFrom(index: LogIndex): Promise<void> {
    const { recovered: { discarded }, space } = this.#parts;
    return space.retryWhileFull(() => discarded.save(index, space));
  }

  /**
   * Installs a snapshot from the leader. Raft must not be called until the
   * promise resolves.
   */
  async installSnapshot(raft: ReplicaRaft, reset: Reset): Promise<void> {
    const { recovered: { pendingEntries }, installer, reader } = this.#parts;
    const { index } = reset.start;
    await installer.install(reset);
    this.#parts.missing.check();
    raft.applied(index);
    const error = unknownOutcomeError("the log was reset");
    pendingEntries.failWaiters(error, (entry) => entry.index <= index);
    reader.wake();
  }

  /**
   * Removes the entries at and after `index`. Raft must not be called until the
   * promise resolves.
   */
  async truncateFrom(index: LogIndex): Promise<void> {
    const { recovered: { log, view, pendingEntries } } = this.#parts;
    assert(
      index > pendingEntries.applied.index && index > view.start.index,
      `Cannot truncate entry ${index}: it has been applied`,
    );
    await log.truncateFrom(index);
    view.clearCache();
    pendingEntries.truncateFrom(index);
  }

  /**
   * Processes a `Ready`. The caller must already have handled its reset and
   * truncation.
   */
  processReady(raft: ReplicaRaft, ready: Ready<EntryProposal>): void {
    const { persist, committedIndex, sendNow, sendAfterPersist } = ready;
    const { recovered: { pendingEntries }, requests } = this.#parts;
    const appliedIndex = pendingEntries.applied.index;
    const isWritten = persist === undefined ||
      this.#write(raft, ready.number, persist);
    if (isWritten) {
      this.#checkInvariants(committedIndex);
      const { term } = this.#parts.leadership;
      for (const message of sendNow) this.#outbox.send(message, term);
      if (sendAfterPersist.length > 0) this.#sendWhenDurable(sendAfterPersist);
    }
    for (const event of ready.events) this.#handleEvent(event);
    // After a failed write, Raft reports the commit index again once the
    // entries are written.
    if (isWritten && committedIndex > pendingEntries.applied.index) {
      this.#apply(raft, committedIndex);
    }
    for (const state of ready.readStates) {
      assert(
        !state.ok || state.index <= pendingEntries.applied.index,
        "A read was released before its index was applied",
      );
      requests.barriers.complete(state);
    }
    if (ready.events.length > 0 || pendingEntries.controlIndex > appliedIndex) {
      this.#activity = "control";
    } else if (this.#activity === "none") {
      const hasEntries = persist !== undefined || committedIndex > appliedIndex;
      if (hasEntries) this.#activity = "records";
    }
  }

  /**
   * Asserts that the log and the in-memory state agree after the writes of a
   * `Ready`, before any of its messages is sent or its entries are applied.
   */
  #checkInvariants(committedIndex: LogIndex): void {
    const { log, view, pendingEntries } = this.#parts.recovered;
    const { lastIndex, durableIndex } = log;
    const appliedIndex = pendingEntries.applied.index;
    if (appliedIndex > committedIndex || committedIndex > lastIndex) {
      failAssertion(
        `Expected applied ${appliedIndex} <= committed ${committedIndex} <= last ${lastIndex}`,
      );
    }
    assert(
      durableIndex <= lastIndex,
      "The durable index is past the log's end",
    );
    assert(view.start.index <= appliedIndex, "The base has not been applied");
    assert(
      log.firstIndex <= view.start.index + 1,
      "The segments do not start at the base",
    );
    assert(
      pendingEntries.lastIndex === lastIndex,
      "The pending entries do not end where the log ends",
    );
  }

  /** Sends messages as soon as all earlier writes are durable. */
  #sendWhenDurable(messages: Ready["sendAfterPersist"]): void {
    const { durableNumber, writtenNumber } = this.syncer;
    if (durableNumber < writtenNumber) {
      return this.#outbox.hold(writtenNumber, messages);
    }
    const { term } = this.#parts.leadership;
    for (const message of messages) this.#outbox.send(message, term);
  }

  /**
   * Writes the hard state and entries. Returns false if the disk is full or the
   * leader's entries are invalid.
   */
  #write(
    raft: ReplicaRaft,
    readyNumber: number,
    persist: Persist<EntryProposal>,
  ): boolean {
    const { hardState, entries } = persist;
    const { leadership, recovered: { log } } = this.#parts;
    // The messages of this `Ready` read its entries back, and must not block.
    if (entries.length > 0) log.markBatchStart();
    this.syncer.recordWrite(readyNumber, persist);
    if (hardState !== undefined) leadership.term = hardState.term;
    try {
      for (let position = 0; position < entries.length;) {
        const countOrError = entries[position]?.kind === "raw"
          ? this.#appendReceived(entries, position)
          : this.#appendLocal(entries, position);
        if (typeof countOrError !== "number") {
          return this.#handleWriteFailure(raft, countOrError);
        }
        position += countOrError;
      }
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
      return this.#handleWriteFailure(raft, error);
    }
    return true;
  }

  /**
   * Handles a write that failed, possibly after appending some of its entries.
   */
  #handleWriteFailure(raft: ReplicaRaft, failure: ProglogError): false {
    const { options: { clock, watcher }, recovered, space } = this.#parts;
    recovered.pendingEntries.truncateFrom(
      logIndex(recovered.log.lastIndex + 1),
    );
    const nowMs = clock.monotonicMs();
    raft.writeFailed(nowMs);
    if (failure.code === "disk_full") {
      space.markFull(failure);
      this.#rejectUnwritten(failure);
    } else {
      // The disk is fine, so proceed as if the message had been lost.
      raft.writeRecovered(nowMs);
      watcher.warn?.("rejected entries from the leader", failure);
    }
    return false;
  }

  /**
   * Writes consecutive entries received from the leader, starting at position
   * `from`. Returns their number, or an error if one is invalid.
   */
  #appendReceived(batch: PersistEntries, from: number): number | ProglogError {
    const { recovered: { log, pendingEntries }, reports, space } = this.#parts;
    const entries = collectReceived(batch, from);
    const write = () => this.#writeReceived(entries) ?? entries.length;
    try {
      // Use the reserved disk space only if the leader is out of space too.
      // Otherwise the leader keeps committing without this node, and its
      // entries would exhaust the reserve.
      if (reports.leader?.space !== "full") return write();
      const bytes = entries.reduce((sum, { raw }) => sum + raw.length, 0);
      return space.writeEntries(bytes, write);
    } finally {
      for (const { pending } of entries) {
        if (pending.index > log.lastIndex) break;
        pendingEntries.append(pending);
        this.#countWritten(pending.sizeBytes);
      }
    }
  }

  /**
   * Writes the entries that the log lacks. Returns an error if one is invalid.
   */
  #writeReceived(entries: readonly ParsedEntry[]): ProglogError | undefined {
    const { log } = this.#parts.recovered;
    const unwritten = entries.filter(({ pending }) =>
      pending.index > log.lastIndex
    );
    for (const group of groupAdjacent(unwritten.map(({ raw }) => raw))) {
      const { lastIndex } = log;
      const result = log.appendRaw(joinAdjacent(group));
      if (!result.ok) return invalidEntriesError(lastIndex, result.reason);
    }
    return undefined;
  }

  /**
   * Writes entries created on this node, starting at position `from`, up to
   * `WRITE_BYTES_TARGET`. Returns their number.
   */
  #appendLocal(entries: PersistEntries, from: number): number {
    const { recovered: { log, pendingEntries }, options: { clock } } =
      this.#parts;
    const localEntries: PendingEntry[] = [];
    let sizeBytes = 0;
    for (let position = from; position < entries.length; position++) {
      const entry = entries[position]!;
      if (entry.kind === "raw" || sizeBytes >= WRITE_BYTES_TARGET) break;
      const pending = entry.kind === "data"
        ? entry.proposal
        : createInternalEntry({ ...entry, appendTimeMs: clock.wallMs() });
      // Proposals were already added when Raft accepted them.
      if (entry.kind !== "data") pendingEntries.append(pending);
      localEntries.push(pending);
      sizeBytes += pending.sizeBytes;
    }
    try {
      log.append(...localEntries);
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
      // Raft has accepted these entries, so they may use the reserved disk
      // space. Later proposals are rejected unless they free space.
      const { space } = this.#parts;
      for (const entry of localEntries) {
        space.writeEntries(entry.sizeBytes, () => {
          if (entry.index > log.lastIndex) log.append(entry);
        });
      }
    }
    this.#countWritten(sizeBytes);
    return localEntries.length;
  }

  #countWritten(bytes: number): void {
    this.#writtenBytes += bytes;
    this.#parts.options.appendGate?.onWritten?.(bytes);
  }

  /** Rejects the proposals that have not been written to the log. */
  #rejectUnwritten(reason: ProglogError): void {
    const { recovered: { log, pendingEntries }, requests, leadership } =
      this.#parts;
    const { lastIndex } = log;
    pendingEntries.failWaiters(
      reason,
      ({ index, term }) => index > lastIndex && term === leadership.term,
    );
    requests.proposals.rejectAll(reason);
  }

  #handleEvent(event: RaftEvent): void {
    const { leadership, options } = this.#parts;
    if (event.kind === "leader_changed") {
      leadership.leaderId = event.leaderId;
      if (event.leaderId !== undefined) {
        this.#parts.requests.barriers.resubmit();
      }
    }
    if (event.kind === "role_changed") {
      const wasLeader = leadership.role === "leader";
      leadership.role = event.role;
      if (wasLeader || event.role === "leader") this.#parts.reports.clear();
      if (event.role === "leader") this.#parts.retention.handleLeadershipGain();
      else if (wasLeader) this.#handleLeadershipLoss();
    }
    options.watcher.event(event);
  }

  /**
   * Handles the loss of leadership. The next leader may still commit this
   * node's entries, so their callers wait two election timeouts for the
   * outcome.
   */
  #handleLeadershipLoss(): void {
    const { options, leadership, recovered: { pendingEntries } } = this.#parts;
    this.rejectQueued();
    this.#cancelOutcomeTimer?.();
    const waitMs = 2 * getElectionTimeoutMs(options);
    this.#cancelOutcomeTimer = options.scheduler.after(waitMs, () => {
      if (leadership.role === "leader") return;
      pendingEntries.failWaiters(
        unknownOutcomeError("its leader was replaced"),
      );
    });
  }

  #apply(raft: ReplicaRaft, committedIndex: LogIndex): void {
    const { recovered: { pendingEntries }, reader, requests } = this.#parts;
    const { traces } = requests.proposals;
    const changedLogs = traces.traceApply(
      committedIndex,
      () => pendingEntries.commitTo(committedIndex),
    );
    reader.wake(changedLogs);
    this.#parts.keyIndexer.noteApplied();
    raft.applied(committedIndex);
  }
}

/**
 * Returns the consecutive received entries starting at position `from`. All of
 * them come from `parseEntries`.
 */
function collectReceived(entries: PersistEntries, from: number): ParsedEntry[] {
  const parsed: ParsedEntry[] = [];
  for (let position = from; position < entries.length; position++) {
    const entry = entries[position]!;
    if (entry.kind !== "raw") break;
    parsed.push(entry.received as ParsedEntry);
  }
  return parsed;
}

/**
 * Returns the error for received entries that the log rejects. Raft checks only
 * indexes and terms, and the sender may be faulty.
 */
function invalidEntriesError(
  lastIndex: LogIndex,
  reason: string,
): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot append the leader's entries after entry ${lastIndex}: they do not continue the log (${reason})`,
    { details: { lastIndex, reason } },
  );
}
