/**
 * Makes entries durable on a majority before the backup uploads them. Under a
 * weak fsync policy, a power loss can otherwise remove committed entries from the
 * cluster. The next leader would reuse their indexes, and the archive would hold
 * parts of two histories.
 *
 * The leader requests a sync with its heartbeats, and the followers report their
 * progress in their responses. If all nodes use `--fsync always`, committed
 * entries are already durable, and no request is sent.
 */
import { type LogIndex, logIndex } from "../../ids.ts";
import type { Log } from "../../log/log.ts";
import { voterIds } from "../../raft/configuration.ts";
import type { SyncReport } from "../../raft/messages.ts";
import { majority } from "../../raft/quorum.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { ReplicaOptions } from "../types.ts";
import type { ArchiveTerm } from "./term.ts";

/** The longest wait for the followers to sync their logs, in election timeouts. */
const SYNC_ELECTION_TIMEOUTS_MAX = 8;
/** The number of checks per election timeout during that wait. */
const SYNC_POLLS_PER_ELECTION_TIMEOUT = 20;

/** The dependencies of `QuorumSync`. */
export interface QuorumSyncParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly loop: ReplicaLoop;
  readonly reports: StorageReports;
  readonly pendingEntries: PendingEntries;
  readonly onFailure: (cause: unknown) => void;
}

/** The leader's and the follower's side of a sync on a majority. */
export class QuorumSync {
  readonly #parts: QuorumSyncParts;
  /** The last entry whose sync this node has requested as a leader. */
  #requestedIndex = logIndex(0);
  #syncing: Promise<void> | undefined;

  constructor(parts: QuorumSyncParts) {
    this.#parts = parts;
  }

  /** The report for the next heartbeat or response, if one is needed. */
  get report(): SyncReport | undefined {
    const { loop, reports } = this.#parts;
    const isDeferred = this.#isDeferred;
    if (loop.leadership.role === "leader") {
      return this.#isNeeded
        ? { index: this.#requestedIndex, isDeferred }
        : undefined;
    }
    const isRequested = reports.leader?.packs?.sync !== undefined;
    return isDeferred || isRequested
      ? { index: this.#durableIndex, isDeferred }
      : undefined;
  }

  /**
   * Syncs the log up to a committed entry on this leader and on a majority of the
   * voters. Resolves to whether it succeeded in time.
   */
  async sync(index: LogIndex, term: ArchiveTerm): Promise<boolean> {
    const { log, options } = this.#parts;
    const timeoutMs = getElectionTimeoutMs(options);
    term.check();
    if (index > this.#requestedIndex) this.#requestedIndex = index;
    if (log.durableIndex < index) await log.sync();
    if (log.durableIndex < index) return false;
    const deadlineMs = term.nowMs + SYNC_ELECTION_TIMEOUTS_MAX * timeoutMs;
    while (!this.#isDurable(index)) {
      if (term.nowMs >= deadlineMs) return false;
      await term.sleep(timeoutMs / SYNC_POLLS_PER_ELECTION_TIMEOUT);
      term.check();
    }
    return true;
  }

  /** Reports whether a committed entry is durable on a majority of the voters. */
  #isDurable(index: LogIndex): boolean {
    if (!this.#isNeeded) return true;
    const { reports, loop, options } = this.#parts;
    const holders = new Set(
      reports.followers()
        .filter(([, { packs }]) => (packs?.sync?.index ?? 0) >= index)
        .map(([id]) => id),
    );
    if (this.#durableIndex >= index) holders.add(options.nodeId);
    const voters = voterIds(loop.raft.configuration);
    return voters.filter((id) => holders.has(id)).length >=
      majority(voters.length);
  }

  /** Starts the sync that the leader has requested, if any. It is cheap. */
  poll(): void {
    const { reports, log, pendingEntries, onFailure } = this.#parts;
    const index = reports.leader?.packs?.sync?.index ?? 0;
    const isDue = this.#isDeferred && log.durableIndex < index &&
      index <= pendingEntries.applied.index;
    if (!isDue) return;
    this.#syncing ??= log.sync().catch(onFailure)
      .finally(() => this.#syncing = undefined);
  }

  /** Resolves when no sync is running. */
  async waitUntilIdle(): Promise<void> {
    await this.#syncing;
  }

  /** The last entry that is both committed and durable on this node. */
  get #durableIndex(): LogIndex {
    const { log, pendingEntries } = this.#parts;
    return logIndex(Math.min(log.durableIndex, pendingEntries.applied.index));
  }

  /** Whether this node acknowledges entries before it syncs them. */
  get #isDeferred(): boolean {
    return this.#parts.options.fsync.kind !== "always";
  }

  /** Whether this leader or one of its followers defers its syncs. */
  get #isNeeded(): boolean {
    return this.#isDeferred ||
      this.#parts.reports.followers().some(([, { packs }]) =>
        packs?.sync?.isDeferred
      );
  }
}
