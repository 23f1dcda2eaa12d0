/**
 * Schedules the ownership checks, the backup and the inspections of one leader's
 * term. They run beside each other and beside the packer, and nothing else waits for
 * them.
 */
import type { ArchiveStatus } from "../../archive/types.ts";
import { backoffMs } from "../../backoff.ts";
import { isProglogError, type ProglogError } from "../../errors.ts";
import { SECOND_MS, sleep } from "../../time.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import { Backup, type BackupParts } from "./backup.ts";
import type { FailurePeriod } from "./handover.ts";
import { Inspector, type InspectorParts } from "./inspector.ts";
import { getOwnerErrorKind } from "./owner_errors.ts";
import { Sweeper, type SweeperParts } from "./sweeper.ts";

/** Maximum time before a task notices a change of the settings. */
const POLL_INTERVAL_MAX_MS = SECOND_MS;
/** The longest delay before a failed task is repeated, in election timeouts. */
const RETRY_ELECTION_TIMEOUTS_MAX = 16;
/** The number of consecutive failures at which one is logged. */
const FAILURES_BEFORE_WARNING = 4;

/** The warning that is logged for each task, in the order of their importance. */
const WARNINGS = {
  backup: "cannot back up to the archive",
  owner: "cannot check who owns the archive",
  inspection: "cannot delete expired objects from the archive",
} as const;

type Task = keyof typeof WARNINGS;

/** The dependencies of `LeaderTasks`. */
export type LeaderTasksParts =
  & BackupParts
  & Omit<SweeperParts, "backup">
  & Omit<InspectorParts, "backup" | "sweeper">;

/** The consecutive failures of a task. */
interface Failures extends FailurePeriod {
  readonly count: number;
  readonly lastError: ProglogError;
}

/** The work on the archive during one term. */
export class LeaderTasks {
  readonly #parts: LeaderTasksParts;
  readonly #backup: Backup;
  readonly #sweeper: Sweeper;
  readonly #inspector: Inspector;
  readonly #failures = new Map<Task, Failures>();
  /** Ends the backup's wait for its next round. */
  #waiting: AbortController | undefined;
  /** The state at the start of the last complete round of the backup. */
  #lastRound = { atMs: -Infinity, appliedBytes: 0, index: 0 };
  /** The last entry for whose upload a caller of `flush` has waited. */
  #wantedIndex = 0;
  /** Whether such a wait has timed out since the last complete round. */
  #isTooSlow = false;
  /** The last monotonic time at which all applied entries could be restored. */
  #caughtUpAtMs: number;

  constructor(parts: LeaderTasksParts) {
    this.#parts = parts;
    const backup = this.#backup = new Backup(parts);
    const sweeper = this.#sweeper = new Sweeper({ ...parts, backup });
    this.#inspector = new Inspector({ ...parts, backup, sweeper });
    this.#caughtUpAtMs = parts.term.nowMs;
    parts.term.signal.addEventListener("abort", () => this.#waiting?.abort());
  }

  /** Whether the term of the tasks has not ended. */
  get isCurrent(): boolean {
    return this.#parts.term.isCurrent;
  }

  /** Runs the tasks until the term ends. */
  async run(): Promise<void> {
    await Promise.all([
      this.#repeat("backup", () => this.#backUpWhenDue()),
      this.#repeat("owner", () => this.#checkOwner()),
      this.#repeat("inspection", () => this.#inspectWhenDue()),
    ]);
  }

  /** Starts a round of the backup early if necessary. It is cheap. */
  pollIfUrgent(): void {
    if (this.#waiting !== undefined && this.#isUrgent) this.#waiting.abort();
  }

  /** Uploads the entries up to an index, and gives up after `timeoutMs` or a failure. */
  async flush(index: number, timeoutMs: number): Promise<void> {
    const { term } = this.#parts;
    const deadlineMs = term.nowMs + timeoutMs;
    this.#wantedIndex = Math.max(this.#wantedIndex, index);
    this.pollIfUrgent();
    while (
      this.isCurrent && index > this.#backup.backedUpIndex &&
      !this.#failures.has("backup")
    ) {
      if (term.nowMs >= deadlineMs) {
        this.#isTooSlow = true;
        return;
      }
      await term.sleep(timeoutMs / 100);
    }
  }

  /**
   * Flushes the entries that are about to be dropped, which would leave a hole in the
   * chain. It returns undefined if they are uploaded, or if the backup cannot keep up.
   */
  flushBeforeDrop(
    getIndex: () => number,
    timeoutMs: number,
  ): Promise<void> | undefined {
    const { backedUpIndex } = this.#backup;
    const isIdle = backedUpIndex >= this.#parts.pendingEntries.applied.index;
    if (isIdle || backedUpIndex === 0 || this.#isTooSlow) return undefined;
    const index = getIndex();
    return index > backedUpIndex ? this.flush(index, timeoutMs) : undefined;
  }

  /** The period for which this node has been unable to use the archive, if it is. */
  get failure(): FailurePeriod | undefined {
    return this.#failures.get("backup") ?? this.#failures.get("owner");
  }

  /** The state of the backup. It performs no I/O. */
  get status(): ArchiveStatus {
    const { term, claim, counters, pendingEntries: { applied } } = this.#parts;
    const inspector = this.#inspector;
    // The objects of another history restore nothing of this one.
    const restorable = claim.denial ? undefined : inspector.restorable;
    const backedUpIndex = restorable?.lastIndex ?? 0;
    const pendingEntries = Math.max(0, applied.index - backedUpIndex);
    this.#noteProgress();
    const getError = (task: Task) => this.#failures.get(task)?.lastError;
    return {
      isActive: true,
      prefix: term.prefix,
      backedUpIndex,
      pendingEntries,
      lagMs: pendingEntries === 0 ? 0 : term.nowMs - this.#caughtUpAtMs,
      restorePointCount: inspector.restorePointCount,
      restorableFromMs: restorable?.fromMs,
      restorableToMs: restorable?.toMs,
      borrowedBytes: inspector.borrowedBytes,
      holds: claim.denial ? [] : claim.holds,
      lastError: claim.denial ?? getError("backup") ?? getError("owner") ??
        inspector.damage ?? getError("inspection") ?? this.#sweeper.heldError,
      counters,
    };
  }

  /** Repeats a task, with exponential backoff after failures. */
  async #repeat(task: Task, step: () => Promise<void>): Promise<void> {
    const { term, options, counters } = this.#parts;
    const timeoutMs = getElectionTimeoutMs(options);
    while (this.isCurrent) {
      const startMs = term.nowMs;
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
        // The claim has logged its denial already.
        if (
          count + 1 === FAILURES_BEFORE_WARNING && !getOwnerErrorKind(lastError)
        ) {
          options.watcher.warn?.(WARNINGS[task], lastError);
        }
        const maxMs = RETRY_ELECTION_TIMEOUTS_MAX * timeoutMs;
        await term.sleep(backoffMs(count, options.random, {
          initialMs: timeoutMs / 4,
          // A hold must be in place before the grace period of another leader ends.
          maxMs: task === "owner"
            ? Math.min(maxMs, term.checkIntervalMs)
            : maxMs,
          jitterFraction: 0,
        }));
      }
    }
  }

  async #checkOwner(): Promise<void> {
    const { term, claim } = this.#parts;
    await claim.maintain();
    this.#failures.delete("owner");
    await term.sleep(term.checkIntervalMs);
  }

  async #backUpWhenDue(): Promise<void> {
    const { term, pendingEntries, sections, options } = this.#parts;
    const atMs = term.nowMs;
    this.#noteProgress();
    const dueMs = this.#lastRound.atMs +
      sections.storage.settings.backupIntervalMs;
    if (atMs < dueMs && !this.#isUrgent) {
      const { signal } = this.#waiting = new AbortController();
      const delayMs = Math.min(Math.ceil(dueMs - atMs), POLL_INTERVAL_MAX_MS);
      await sleep(options.scheduler, delayMs, signal);
      this.#waiting = undefined;
      return;
    }
    const { appliedBytes, applied: { index } } = pendingEntries;
    const isComplete = await this.#backup.run(this.#sweeper.intervalMs);
    this.#failures.delete("backup");
    // A restore point is needed, and may be waiting for the packer.
    if (!isComplete) return await term.sleep(getElectionTimeoutMs(options) / 4);
    this.#lastRound = { atMs, appliedBytes, index };
    this.#isTooSlow = false;
  }

  /** Advances the time from which the lag is counted. */
  #noteProgress(): void {
    const { term, claim, pendingEntries } = this.#parts;
    const { lastIndex = 0 } = this.#inspector.restorable ?? {};
    if (claim.denial !== undefined || lastIndex < this.#lastRound.index) return;
    const atMs = lastIndex >= pendingEntries.applied.index
      ? term.nowMs
      : this.#lastRound.atMs;
    this.#caughtUpAtMs = Math.max(this.#caughtUpAtMs, atMs);
  }

  /** Whether a round should start now, such as before a segment is dropped. */
  get #isUrgent(): boolean {
    const { pendingEntries: { applied, appliedBytes }, log } = this.#parts;
    const { backedUpIndex, tailBytes, needsRepair } = this.#backup;
    if (needsRepair) return true;
    if (applied.index <= backedUpIndex) return false;
    return this.#wantedIndex > backedUpIndex ||
      backedUpIndex + 1 < log.activeIndex ||
      appliedBytes - this.#lastRound.appliedBytes >= tailBytes;
  }

  async #inspectWhenDue(): Promise<void> {
    const { term, sections, options } = this.#parts;
    if (this.#inspector.isDue) {
      await this.#inspector.run();
      this.#failures.delete("inspection");
    }
    const { backupIntervalMs } = sections.storage.settings;
    await term.sleep(
      Math.min(backupIntervalMs, getElectionTimeoutMs(options) / 4),
    );
  }
}
