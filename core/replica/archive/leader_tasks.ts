/**
 * Schedules the backup and the sweeps of one leader's term. They run beside each
 * other and beside the packer, and nothing else waits for them.
 */
import { Sweeper } from "../../archive/sweep.ts";
import type { ArchiveStatus } from "../../archive/types.ts";
import { backoffMs } from "../../backoff.ts";
import { isProglogError, type ProglogError } from "../../errors.ts";
import type { LogIndex, Term } from "../../ids.ts";
import { HOUR_MS, SECOND_MS, sleep } from "../../time.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import { notLeaderError } from "../errors.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import { createPause } from "../packs/pacer.ts";
import type { StorageReports } from "../storage_reports.ts";
import { Backup, type BackupParts } from "./backup.ts";
import type { FailurePeriod } from "./handover.ts";
import type { QuorumSync } from "./quorum_sync.ts";

/** Maximum time before a task notices a change of the settings. */
const POLL_INTERVAL_MAX_MS = SECOND_MS;
/** The longest delay before a failed task is repeated, in election timeouts. */
const RETRY_ELECTION_TIMEOUTS_MAX = 16;
/** The number of consecutive failures at which one is logged. */
const FAILURES_BEFORE_WARNING = 4;
/** The number of sweeps during the time for which the archive keeps history. */
const SWEEPS_PER_KEEP_TIME = 24;
/** The number of sweeps during the time within which records are erased. */
const SWEEPS_PER_ERASURE = 8;
/** The longest wait for the followers to sync their logs, in election timeouts. */
const SYNC_ELECTION_TIMEOUTS_MAX = 8;
/** The number of checks per election timeout during that wait. */
const SYNC_POLLS_PER_ELECTION_TIMEOUT = 20;

/** The dependencies of `LeaderTasks`. */
export interface LeaderTasksParts
  extends Omit<BackupParts, "pause" | "checkLeadership" | "syncOnMajority"> {
  readonly loop: ReplicaLoop;
  readonly reports: StorageReports;
  readonly quorumSync: QuorumSync;
  /** Resolves when a quorum has confirmed that this node is the leader. */
  readonly confirmLeadership: (signal: AbortSignal) => Promise<void>;
}

/** The consecutive failures of a task. */
interface Failures extends FailurePeriod {
  readonly count: number;
  readonly lastError: ProglogError;
}

/** The work on the archive during one term. */
export class LeaderTasks {
  readonly term: Term;
  readonly #parts: LeaderTasksParts & BackupParts;
  readonly #stopping = new AbortController();
  readonly #backup: Backup;
  readonly #sweeper: Sweeper;
  readonly #failures = new Map<"backup" | "sweep", Failures>();
  /** Ends the backup's wait for its next round. */
  #waiting: AbortController | undefined;
  /** The state at the start of the last complete round of the backup. */
  #lastRound = { atMs: -Infinity, appliedBytes: 0 };
  #isFlushing = false;
  /** The last monotonic time at which all applied entries were backed up. */
  #caughtUpAtMs: number;
  #sweptAtMs = -Infinity;

  constructor(parts: LeaderTasksParts) {
    const { options, loop, storage, pendingEntries } = parts;
    this.term = loop.leadership.term;
    const checkLeadership = (): void => {
      if (!this.isCurrent) throw notLeaderError(loop.leadership.leaderId);
    };
    const pause = createPause({
      ...options,
      getAppendedBytes: () => pendingEntries.appliedBytes,
      // The backup must keep up with appends, so it only yields.
      getUrgency: () => 1,
      check: checkLeadership,
    });
    const syncOnMajority = (index: LogIndex) => this.#syncOnMajority(index);
    this.#parts = { ...parts, checkLeadership, pause, syncOnMajority };
    this.#backup = new Backup(this.#parts);
    this.#sweeper = new Sweeper(storage.prefix, this.term);
    this.#caughtUpAtMs = this.#nowMs;
  }

  /** Whether the tasks have not been stopped, and this node still leads the term. */
  get isCurrent(): boolean {
    const { role, term } = this.#parts.loop.leadership;
    return role === "leader" && term === this.term &&
      !this.#stopping.signal.aborted;
  }

  /** Runs the tasks until the term ends or `stop` is called. */
  async run(): Promise<void> {
    await Promise.all([
      this.#repeat("backup", () => this.#backUpWhenDue()),
      this.#repeat("sweep", () => this.#sweepWhenDue()),
    ]);
  }

  /** Ends the tasks after their requests in flight. */
  stop(): void {
    this.#stopping.abort();
    this.#waiting?.abort();
  }

  /** Starts a round of the backup early if necessary. It is cheap. */
  pollIfUrgent(): void {
    if (this.#waiting !== undefined && this.#isUrgent) this.#waiting.abort();
  }

  /** Uploads the remaining entries, and gives up after `timeoutMs` or a failure. */
  async flush(timeoutMs: number): Promise<void> {
    const { scheduler } = this.#parts.options;
    const deadlineMs = this.#nowMs + timeoutMs;
    this.#isFlushing = true;
    this.pollIfUrgent();
    while (
      this.isCurrent && this.#pendingEntries > 0 &&
      !this.#failures.has("backup") && this.#nowMs < deadlineMs
    ) await sleep(scheduler, timeoutMs / 100);
  }

  /** The period for which the backup has been failing, if it is. */
  get failure(): FailurePeriod | undefined {
    return this.#failures.get("backup");
  }

  /** The state of the backup. It performs no I/O. */
  get status(): ArchiveStatus {
    const { backedUpIndex, restorePointCount, restorable } = this.#backup;
    const pendingEntries = this.#pendingEntries;
    const failures = this.#failures.get("backup") ??
      this.#failures.get("sweep");
    return {
      isActive: true,
      backedUpIndex,
      pendingEntries,
      lagMs: pendingEntries === 0 ? 0 : this.#nowMs - this.#caughtUpAtMs,
      restorePointCount,
      restorableFromMs: restorable?.fromMs,
      restorableToMs: restorable?.toMs,
      lastError: failures?.lastError,
      counters: this.#parts.counters,
    };
  }

  /** Repeats a task, with exponential backoff after failures. */
  async #repeat(
    task: "backup" | "sweep",
    step: () => Promise<void>,
  ): Promise<void> {
    const { options, counters } = this.#parts;
    const timeoutMs = getElectionTimeoutMs(options);
    while (this.isCurrent) {
      const startMs = this.#nowMs;
      try {
        await step();
      } catch (lastError) {
        if (!isProglogError(lastError)) throw lastError;
        if (!this.isCurrent) return;
        const { count = 0, sinceMs = startMs } = this.#failures.get(task) ?? {};
        this.#failures.set(task, {
          count: count + 1,
          sinceMs,
          lastAttemptMs: startMs,
          lastError,
        });
        counters.failures += 1;
        if (count + 1 === FAILURES_BEFORE_WARNING) this.#warn(task, lastError);
        await this.#sleep(backoffMs(count, options.random, {
          initialMs: timeoutMs / 4,
          maxMs: RETRY_ELECTION_TIMEOUTS_MAX * timeoutMs,
          jitterFraction: 0,
        }));
      }
    }
  }

  #warn(task: "backup" | "sweep", error: ProglogError): void {
    const { watcher } = this.#parts.options;
    if (task === "backup") {
      watcher.warn?.("cannot back up to the archive", error);
    } else {watcher.warn?.(
        "cannot delete expired objects from the archive",
        error,
      );}
  }

  async #backUpWhenDue(): Promise<void> {
    const { pendingEntries, sections, options } = this.#parts;
    const atMs = this.#nowMs;
    if (this.#pendingEntries === 0) this.#caughtUpAtMs = atMs;
    const dueMs = this.#lastRound.atMs +
      sections.storage.settings.backupIntervalMs;
    if (atMs < dueMs && !this.#isUrgent) {
      const { signal } = this.#waiting = new AbortController();
      const delayMs = Math.min(Math.ceil(dueMs - atMs), POLL_INTERVAL_MAX_MS);
      await sleep(options.scheduler, delayMs, signal);
      this.#waiting = undefined;
      return;
    }
    const { appliedBytes } = pendingEntries;
    const isComplete = await this.#backup.run(this.#sweepIntervalMs);
    this.#failures.delete("backup");
    if (isComplete) {
      this.#lastRound = { atMs, appliedBytes };
      this.#caughtUpAtMs = Math.max(this.#caughtUpAtMs, atMs);
    } else {
      // A restore point is needed, and may be waiting for the packer.
      await this.#sleep(getElectionTimeoutMs(options) / 4);
    }
  }

  async #syncOnMajority(index: LogIndex): Promise<boolean> {
    const { log, quorumSync, options, checkLeadership } = this.#parts;
    const timeoutMs = getElectionTimeoutMs(options);
    checkLeadership();
    quorumSync.request(index);
    if (log.durableIndex < index) await log.sync();
    if (log.durableIndex < index) return false;
    const deadlineMs = this.#nowMs + SYNC_ELECTION_TIMEOUTS_MAX * timeoutMs;
    while (!quorumSync.isDurable(index)) {
      if (this.#nowMs >= deadlineMs) return false;
      await this.#sleep(timeoutMs / SYNC_POLLS_PER_ELECTION_TIMEOUT);
      checkLeadership();
    }
    return true;
  }

  /** Whether entries should be uploaded now, before their segment is dropped. */
  get #isUrgent(): boolean {
    const { pendingEntries: { applied, appliedBytes }, log } = this.#parts;
    const { backedUpIndex, tailBytes } = this.#backup;
    if (applied.index <= backedUpIndex) return false;
    return this.#isFlushing || backedUpIndex + 1 < log.activeIndex ||
      appliedBytes - this.#lastRound.appliedBytes >= tailBytes;
  }

  async #sweepWhenDue(): Promise<void> {
    const { storage, sections, reports, counters, options, pause } =
      this.#parts;
    const { anchor } = this.#backup;
    const { archiveKeepMs, backupIntervalMs } = sections.storage.settings;
    // Followers read the old packs until they have checked the new manifest.
    const isAdopted = reports.hasMajorityAdopted(anchor?.manifestName ?? "");
    const isDue = this.#nowMs - this.#sweptAtMs >= this.#sweepIntervalMs;
    if (anchor === undefined || !isAdopted || !isDue) {
      return await this.#sleep(
        Math.min(backupIntervalMs, POLL_INTERVAL_MAX_MS),
      );
    }
    // Every later leader now finds the anchor in its first listing.
    await this.#parts.confirmLeadership(this.#stopping.signal);
    this.#parts.checkLeadership();
    try {
      await this.#sweeper.run({
        store: storage.getArchive(),
        anchor,
        keepFromMs: options.clock.wallMs() - archiveKeepMs,
        pause,
        onDeleted: () => counters.deletedObjects += 1,
      });
    } catch (error) {
      if (!isProglogError(error, "corrupt")) throw error;
      // The backup replaces what it can, and the next sweep is not early.
      this.#backup.forgetAnchor();
      this.#backup.forgetListing();
      this.#sweptAtMs = this.#nowMs;
      this.#warn("sweep", error);
      throw error;
    }
    this.#backup.forgetListing();
    this.#sweptAtMs = this.#nowMs;
    this.#failures.delete("sweep");
    counters.sweeps += 1;
  }

  /** The time between sweeps, by which the deletion of an object may be late. */
  get #sweepIntervalMs(): number {
    const { backupIntervalMs, archiveKeepMs, eraseWithinMs } =
      this.#parts.sections.storage.settings;
    return Math.max(
      backupIntervalMs,
      Math.min(
        HOUR_MS,
        archiveKeepMs / SWEEPS_PER_KEEP_TIME,
        eraseWithinMs / SWEEPS_PER_ERASURE,
      ),
    );
  }

  get #pendingEntries(): number {
    const { index } = this.#parts.pendingEntries.applied;
    return Math.max(0, index - this.#backup.backedUpIndex);
  }

  get #nowMs(): number {
    return this.#parts.options.clock.monotonicMs();
  }

  #sleep(delayMs: number): Promise<void> {
    return sleep(this.#parts.options.scheduler, delayMs, this.#stopping.signal);
  }
}
