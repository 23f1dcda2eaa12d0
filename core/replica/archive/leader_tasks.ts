/**
 * Schedules the ownership checks, the backup and the inspections of one leader's
 * term. They run beside each other and beside the packer, and nothing else waits for
 * them.
 */
import type { ArchiveProblem, ArchiveStatus } from "../../archive/types.ts";
import { SECOND_MS } from "../../timing/time.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import type { PackManager } from "../packs/pack_manager.ts";
import { getThrottleLimits } from "../packs/segment_policy.ts";
import type { DropCaller } from "../retention/segment_reclaimer.ts";
import type {
  Task,
  TaskDefinition,
  TaskFailure,
  TaskScheduler,
} from "../tasks/scheduler.ts";
import { Backup, type BackupParts } from "./backup.ts";
import { Inspector, type InspectorParts } from "./inspector.ts";
import { getOwnerErrorKind } from "./owner_errors.ts";
import { Sweeper, type SweeperParts } from "./sweeper.ts";

/** Maximum time before a task notices a change of the settings. */
const POLL_INTERVAL_MAX_MS = SECOND_MS;

/** The dependencies of `LeaderTasks`. */
export type LeaderTasksParts =
  & BackupParts
  & Omit<SweeperParts, "backup">
  & Omit<InspectorParts, "backup" | "sweeper">
  & {
    readonly tasks: TaskScheduler;
    readonly packs: Pick<PackManager, "intake">;
  };

/** A task that lasts for one term. */
interface TermTask extends Omit<TaskDefinition, "retry"> {
  /** The warning that is logged if its failures persist. */
  readonly warning: string;
  /** The longest backoff, if it is shorter than usual. */
  readonly retryDelayMaxMs?: number;
}

/** The work on the archive during one term. */
export class LeaderTasks {
  readonly #parts: LeaderTasksParts;
  readonly #backup: Backup;
  readonly #sweeper: Sweeper;
  readonly #inspector: Inspector;
  readonly #backupTask: Task;
  readonly #ownerTask: Task;
  readonly #inspectionTask: Task;
  /** The state at the start of the last complete round of the backup. */
  #lastRound = { atMs: -Infinity, appliedBytes: 0, index: 0 };
  /** The last entry for whose upload a caller of `flush` has waited. */
  #wantedIndex = 0;
  /** Whether such a wait has timed out since the last complete round. */
  #isTooSlow = false;
  /** The last monotonic time at which all applied entries could be restored. */
  #caughtUpAtMs: number;
  /** The monotonic time at which the tasks started. */
  readonly #startedAtMs: number;

  /** Starts the tasks. They stop when the term ends. */
  constructor(parts: LeaderTasksParts) {
    const { term, claim, counters, sections, options } = this.#parts = parts;
    const backup = this.#backup = new Backup(parts);
    const sweeper = this.#sweeper = new Sweeper({ ...parts, backup });
    const inspector = this.#inspector = new Inspector({
      ...parts,
      backup,
      sweeper,
    });
    this.#caughtUpAtMs = this.#startedAtMs = term.nowMs;
    this.#backupTask = this.#start({
      name: "backup",
      warning: "cannot back up to the archive",
      isDue: () => {
        this.#noteProgress();
        return this.#backupDelayMs === 0;
      },
      run: () => this.#backUp(),
      getIntervalMs: () => Math.min(this.#backupDelayMs, POLL_INTERVAL_MAX_MS),
      getProgress: () => counters.uploadedBytes,
    });
    this.#ownerTask = this.#start({
      name: "owner check",
      warning: "cannot check who owns the archive",
      run: () => claim.maintain(),
      getIntervalMs: () => term.checkIntervalMs,
      // A hold must be in place before the grace period of another leader ends.
      retryDelayMaxMs: term.checkIntervalMs,
    });
    this.#inspectionTask = this.#start({
      name: "archive inspection",
      warning: "cannot delete expired objects from the archive",
      isDue: () => inspector.isDue,
      run: () => inspector.run(),
      getIntervalMs: () =>
        Math.min(
          sections.storage.settings.backupIntervalMs,
          getElectionTimeoutMs(options) / 4,
        ),
      getProgress: () => inspector.stepCount + counters.deletedObjects,
    });
  }

  #start({ warning, retryDelayMaxMs = Infinity, ...work }: TermTask): Task {
    const { tasks, term, counters } = this.#parts;
    const task = tasks.add({
      ...work,
      isDue: () => term.isCurrent && (work.isDue?.() ?? true),
      retry: {
        onError: () => counters.failures += 1,
        // The claim has logged its denial already.
        getWarning: (error) => getOwnerErrorKind(error) ? undefined : warning,
        getDelayMaxMs: () => retryDelayMaxMs,
      },
    });
    term.signal.addEventListener("abort", () => task.stop());
    task.wake();
    return task;
  }

  /** Whether the term of the tasks has not ended. */
  get isCurrent(): boolean {
    return this.#parts.term.isCurrent;
  }

  /** The last entry that this term has found in the archive or uploaded, or 0. */
  get backedUpIndex(): number {
    return this.#backup.backedUpIndex;
  }

  /** Has an inspection confirm and repair the problems that a check has found. */
  reportProblems(problems: readonly ArchiveProblem[]): void {
    for (const problem of problems) this.#inspector.reportProblem(problem);
    this.#inspectionTask.wake();
  }

  /** Starts a round of the backup early if necessary. It is cheap. */
  pollIfUrgent(): void {
    if (this.#backupTask.isIdle && this.#isUrgent) this.#backupTask.run();
  }

  /**
   * Uploads the entries up to an index. It gives up after a failure, or after
   * `timeoutMs` unless `shouldExtend` returns true.
   */
  async flush(
    index: number,
    timeoutMs: number,
    shouldExtend = (): boolean => false,
  ): Promise<void> {
    const { term } = this.#parts;
    const deadlineMs = term.nowMs + timeoutMs;
    this.#wantedIndex = Math.max(this.#wantedIndex, index);
    this.pollIfUrgent();
    while (
      this.isCurrent && index > this.#backup.backedUpIndex &&
      this.#backupTask.failure === undefined
    ) {
      if (!shouldExtend() && term.nowMs >= deadlineMs) {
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
    caller: DropCaller,
  ): Promise<void> | undefined {
    const { backedUpIndex } = this.#backup;
    const isIdle = backedUpIndex >= this.#parts.pendingEntries.applied.index;
    if (isIdle || backedUpIndex === 0) return undefined;
    const shouldExtend = caller === "task"
      ? this.#createExtension()
      : undefined;
    if (this.#isTooSlow && !shouldExtend?.()) return undefined;
    const index = getIndex();
    if (index <= backedUpIndex) return undefined;
    return this.flush(index, timeoutMs, shouldExtend);
  }

  /**
   * Returns a function that extends a flush while the backup advances and
   * packing is behind. The segments then throttle appends to the rate of
   * the backup, which would otherwise never catch up.
   */
  #createExtension(): () => boolean {
    const { packs: { intake }, reports, term, options, counters } = this.#parts;
    const { stallTimeoutMs } = getThrottleLimits(options);
    let [bytes, advancedAtMs] = [counters.uploadedBytes, term.nowMs];
    return () => {
      if (counters.uploadedBytes > bytes) {
        [bytes, advancedAtMs] = [counters.uploadedBytes, term.nowMs];
        intake.recordProgress();
      }
      return intake.isBehind && !reports.isLowOnSpace &&
        term.nowMs - advancedAtMs < stallTimeoutMs;
    };
  }

  /** The period for which this node has been unable to use the archive, if it is. */
  get failure(): TaskFailure | undefined {
    return this.#backupTask.failure ?? this.#ownerTask.failure;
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
    return {
      isActive: true,
      prefix: term.prefix,
      backedUpIndex,
      pendingEntries,
      lagMs: pendingEntries === 0 ? 0 : term.nowMs - this.#caughtUpAtMs,
      isLagPartial: pendingEntries > 0 &&
        this.#caughtUpAtMs === this.#startedAtMs,
      restorePointCount: inspector.restorePointCount,
      restorableFromMs: restorable?.fromMs,
      restorableToMs: restorable?.toMs,
      earlierPeriods: restorable?.earlierPeriods ?? [],
      borrowedBytes: inspector.borrowedBytes,
      holds: claim.denial ? [] : claim.holds,
      lastError: claim.denial ?? this.#backupTask.error ??
        this.#ownerTask.error ??
        inspector.damage ?? this.#inspectionTask.error ??
        this.#sweeper.heldError,
      counters,
    };
  }

  /** The time until the next round of the backup is due. */
  get #backupDelayMs(): number {
    const { term, sections: { storage: { settings } } } = this.#parts;
    const dueMs = this.#lastRound.atMs + settings.backupIntervalMs;
    return this.#isUrgent ? 0 : Math.max(0, Math.ceil(dueMs - term.nowMs));
  }

  /** Runs a round of the backup, and resolves to a pause if it is incomplete. */
  async #backUp(): Promise<number | void> {
    const { term, pendingEntries, options } = this.#parts;
    const atMs = term.nowMs;
    const { appliedBytes, applied: { index } } = pendingEntries;
    const isComplete = await this.#backup.run(this.#sweeper.intervalMs);
    // A restore point is needed, and may be waiting for the packer.
    if (!isComplete) return getElectionTimeoutMs(options) / 4;
    this.#lastRound = { atMs, appliedBytes, index };
    this.#isTooSlow = false;
    this.#noteProgress();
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
}
