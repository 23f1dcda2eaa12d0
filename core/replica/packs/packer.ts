/**
 * Chooses the leader's next job, which pack_job_runner.ts carries out. Once a manifest
 * is in the archive, every job builds on the last published one, because the packs
 * of earlier manifests may be deleted. replacement.ts has the only exception.
 */
import { getCompaction } from "../../cluster/logs/compaction_settings.ts";
import type { Sections } from "../../cluster/sections.ts";
import { findExpiredRanges } from "../../pack/compaction/progress.ts";
import { ProglogError } from "../../errors.ts";
import type { CompactionTask } from "../../pack/compaction/compactor.ts";
import { LOCAL } from "../../pack/names.ts";
import { planRewrite } from "../../pack/planner.ts";
import type { Pause } from "../../pack/run.ts";
import { COMPACTION_DELAY_MAX_MS } from "../health/backup_leases.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { ExpiryClock } from "../retention/expiry_clock.ts";
import type { ReplicaOptions } from "../types.ts";
import {
  type CompactionPlan,
  type CompactionState,
  findCursorPositions,
  planCompaction,
} from "./compaction_planner.ts";
import type { IntakeController } from "./intake_controller.ts";
import {
  LaggingFollowers,
  type ReplacedManifest,
} from "./lagging_followers.ts";
import type {
  PackJob,
  PackJobRunner,
  PackJobRunnerParts,
} from "./pack_job_runner.ts";
import { isManifestDefect, planReplacement } from "./replacement.ts";
import { RetentionForecast } from "./retention_forecast.ts";
import { takeOldest } from "./segment_policy.ts";
import type { SnapshotTransfers } from "./snapshot_transfers.ts";
import type { PackJobReason } from "./types.ts";
import { listCompactionInput, listPackInput } from "./worker/job_input.ts";

/** The fraction of the free space that the output of a local job may use. */
const JOB_SPACE_FRACTION = 1 / 4;
/**
 * Minimum input of a job that writes to the archive, as a fraction of the
 * segments. Smaller jobs would be slowest just when the disk is full.
 */
const ARCHIVE_JOB_FRACTION_MIN = 1 / 32;
/**
 * Maximum input of a job that compacts a large log, as a multiple of
 * `PackLimits.jobBytes`. No segment is packed while the job runs.
 */
const JOB_GROWTH_MAX = 8;

/** The dependencies of `Packer`. */
export interface PackerParts extends PackJobRunnerParts {
  readonly runner: PackJobRunner;
  readonly transfers: SnapshotTransfers;
  readonly intake: Pick<IntakeController, "isBehind" | "jobBytes">;
  readonly expiryClock: ExpiryClock;
}

/** Plans and starts jobs while this node is the leader. */
export class Packer {
  readonly #parts: PackerParts;
  readonly #compactionDelay: CompactionDelay;
  readonly #laggingFollowers: LaggingFollowers;
  #lastJob: PackJobReason | undefined;
  /** The reason for the last job that rewrote packs. */
  #lastRewrite: PackJobReason | undefined;
  /** The manifest that the last job replaced. */
  #previous: ReplacedManifest = { name: "", replacedAtMs: -Infinity };
  /** Whether the last run was held back until a majority installs a manifest. */
  #wasWaitingForMajority = false;

  constructor(parts: PackerParts) {
    this.#parts = parts;
    this.#compactionDelay = new CompactionDelay(parts);
    this.#laggingFollowers = new LaggingFollowers(parts);
  }

  /** Whether this node may start a job, and has a manifest that it may build on. */
  get mayRun(): boolean {
    const { runner, sections, manifests, storage } = this.#parts;
    const { published } = sections.storage;
    const isOwnArchive = published.home !== LOCAL &&
      published.home === storage.prefix;
    return runner.isAble &&
      (!isOwnArchive || manifests.current.name === published.name);
  }

  /** Whether this leader delays a compaction for a backup. */
  get isWaitingForBackup(): boolean {
    return this.mayRun && this.#compactionDelay.isActive;
  }

  /** Whether a majority has installed the manifest that the last run waited for. */
  get hasMajorityCaughtUp(): boolean {
    return this.#wasWaitingForMajority && this.mayRun &&
      !this.#isWaitingForMajority;
  }

  /**
   * Runs the most important job that is due, and resolves to whether there was
   * one. `wantedIndex` is the last entry that any node wants to be packed.
   */
  async run(wantedIndex: number, pause: Pause): Promise<boolean> {
    this.#wasWaitingForMajority = this.#isWaitingForMajority;
    if (!this.mayRun || this.#isWaitingForFollowers) return false;
    const job = this.#selectJob(await this.#plan(wantedIndex, pause));
    if (job === undefined || !this.mayRun) return false;
    await this.#start(job, pause);
    return true;
  }

  /**
   * Replaces the archived manifest, whose installation has failed with `cause`. Rejects
   * with `cause` unless the manifest is at fault and this node may replace it.
   */
  async replace(cause: ProglogError, pause: Pause): Promise<void> {
    if (!this.#parts.runner.isAble || !isManifestDefect(cause)) throw cause;
    const job = await planReplacement(this.#parts, { cause, pause });
    await this.#start(this.#selectJob([job])!, pause);
  }

  /**
   * Returns the first job that is not delayed by backoff. If all are, throws
   * the last error of the first one.
   */
  #selectJob(jobs: readonly PackJob[]): PackJob | undefined {
    const isSpaceShort = this.#isSpaceShort;
    const errors = jobs.map(({ reason }) =>
      this.#parts.backoff.findError(reason, { isSpaceShort })
    );
    const job = jobs[errors.indexOf(undefined)];
    if (job === undefined && errors[0] !== undefined) throw errors[0];
    return job;
  }

  async #start(job: PackJob, pause: Pause): Promise<void> {
    const { runner, manifests: { current }, options: { clock } } = this.#parts;
    this.#lastJob = job.reason;
    if (job.rewrite !== undefined) this.#lastRewrite = job.reason;
    await runner.run(job, pause);
    this.#previous = { name: current.name, replacedAtMs: clock.monotonicMs() };
  }

  /** Whether a job must wait for a snapshot or a manifest to reach a follower. */
  get #isWaitingForFollowers(): boolean {
    return this.#parts.transfers.shouldWait() ||
      this.#laggingFollowers.shouldWait(this.#previous);
  }

  /** Returns the jobs that are due, in order of priority. */
  async #plan(wantedIndex: number, pause: Pause): Promise<PackJob[]> {
    const { manifests, sections, localPacks, storage, runner } = this.#parts;
    const { current, stored } = manifests;
    const { dead } = await localPacks.measure();
    const manifest: PackJob = { reason: "manifest" };
    if (current.name !== sections.storage.published.name) return [manifest];
    const cleanup = dead.size > 0 || current !== stored.manifest
      ? [manifest]
      : [];
    if (this.#isWaitingForMajority) {
      return [...this.#planRefill(), ...storage.home === LOCAL ? cleanup : []];
    }
    const jobs = await this.#planPacksAndRewrites(wantedIndex, pause);
    // Any job drops the dead packs, but only if it succeeds. In a full archive,
    // dropping them is what makes room for the others.
    const isCleanupFirst = runner.hasFailed && this.#lastJob !== "manifest";
    return isCleanupFirst ? [...cleanup, ...jobs] : [...jobs, ...cleanup];
  }

  /** Returns the jobs that write packs. Packing and rewriting take turns. */
  async #planPacksAndRewrites(
    wantedIndex: number,
    pause: Pause,
  ): Promise<PackJob[]> {
    const { storage, log } = this.#parts;
    const compaction = await planCompaction({
      ...this.getCompactionState(pause),
      damaged: storage.damaged,
      limits: storage.limits,
      clock: this.#parts.expiryClock,
    });
    // Packing the active segment would free nothing, and be due again at once.
    const sealedIndex = Math.min(compaction.wantedIndex, log.activeIndex - 1);
    const pack = this.#planPacking(Math.max(wantedIndex, sealedIndex));
    const tasks = this.#compactionDelay.select(compaction.tasks, {
      isSpaceShort: this.#isSpaceShort,
    });
    const compact = this.#toJob({ ...compaction, tasks });
    const rewrite = await this.#planRewrite(pause);
    // A merge frees no disk space, so it must not delay a job that does.
    const shouldDeferMerge = rewrite?.reason === "merge" &&
      pack !== undefined &&
      (this.#parts.intake.isBehind ||
        (storage.home !== LOCAL && this.#isSpaceShort));
    // Compaction and the other rewrites also take turns.
    const rewrites = shouldDeferMerge
      ? [compact]
      : this.#lastRewrite === "compact"
      ? [rewrite, compact]
      : [compact, rewrite];
    return (this.#lastJob === "pack"
      ? [...rewrites, pack]
      : [pack, ...rewrites])
      .filter((job) => job !== undefined);
  }

  /**
   * Whether a job must wait for a majority to install an earlier manifest. Local
   * jobs stay at most one ahead, and none if space is short, because a node needs
   * space for all packs that it lacks at once. The first job that writes to the
   * archive waits too, because later leaders have to build on its local packs.
   */
  get #isWaitingForMajority(): boolean {
    const { storage, sections, reports, manifests: { current } } = this.#parts;
    if (sections.storage.published.home !== LOCAL) return false;
    if (current.packs.size === 0) return false;
    const mayRunAhead = storage.home === LOCAL && !this.#isSpaceShort;
    const name = mayRunAhead ? this.#previous.name : current.name;
    return name !== "" && !reports.hasMajorityInstalled(name);
  }

  /**
   * Returns a job that packs the records which followers are missing although
   * their Raft logs are up to date, or no job if there are none. Such followers
   * do not count toward a majority until they have the packs, so this job must
   * not wait for a majority. It writes local packs, because the first archived
   * manifest does require a majority.
   */
  #planRefill(): PackJob[] {
    const { reports, manifests: { current } } = this.#parts;
    const indexes = reports.followers()
      .filter(([, { packs, hasMissingRecords }]) =>
        hasMissingRecords && packs?.manifestName === current.name
      )
      .map(([, { baseIndex }]) => baseIndex);
    const job = this.#planPacking(Math.max(0, ...indexes));
    return job === undefined ? [] : [{ ...job, isLocal: true }];
  }

  /** Whether this node or a follower is short of disk space. */
  get #isSpaceShort(): boolean {
    const { reports } = this.#parts;
    return reports.isLowOnSpace ||
      reports.followers().some(([, { space }]) => space !== "ok");
  }

  #planPacking(wantedIndex: number): PackJob | undefined {
    const { log, manifests, pendingEntries, intake, sections } = this.#parts;
    const { index } = manifests.current;
    // Entries without live records cost nothing, so they do not count.
    const fromIndex = manifests.findFirstUnpackedIndex();
    const segments = log.segmentStats().filter(({ lastIndex }) =>
      lastIndex >= fromIndex
    );
    const jobBytes = Math.min(this.#jobBytes, intake.jobBytes);
    const toIndex = Math.min(
      wantedIndex,
      takeOldest(segments, jobBytes).wantedIndex || Infinity,
      pendingEntries.applied.index,
      sections.transactions.firstOpenIndex - 1,
      log.damage.firstFrom(Math.min(fromIndex, log.lastIndex + 1)) - 1,
    );
    return toIndex > index ? { reason: "pack", toIndex } : undefined;
  }

  async #planRewrite(pause: Pause): Promise<PackJob | undefined> {
    const { storage, sections, reports, localPacks } = this.#parts;
    const forecast = new RetentionForecast(this.#parts, pause);
    const plan = await planRewrite({
      usages: await localPacks.measure(),
      damaged: storage.damaged,
      home: storage.home,
      erasureIndex: sections.storage.erasure.index,
      isLowOnSpace: storage.home === LOCAL && reports.isLowOnSpace,
      jobBytes: this.#jobBytes,
      limits: storage.limits,
      isShortLived: (usage) => forecast.isPackShortLived(usage),
      pause,
    });
    return plan && {
      reason: plan.reason,
      level: plan.level,
      rewrite: {
        spec: { kind: "copy" },
        listInput: (manifest) => listPackInput(manifest, plan.packs),
      },
    };
  }

  /** Returns the state from which compaction is planned on this node. */
  getCompactionState(pause: Pause): CompactionState {
    const { manifests: { current: manifest }, sections, log } = this.#parts;
    const { logs, cursors, topics, storage: { erasure } } = sections;
    const isPacked = erasure.index > 0 &&
      (manifest.index >= erasure.index || log.firstIndex > erasure.index);
    const nowMs = Math.floor(this.#parts.options.clock.wallMs());
    return {
      manifest,
      logs,
      cursors,
      topics,
      erasure: isPacked ? erasure : undefined,
      nowMs,
      pause,
    };
  }

  /** Returns the job that carries out a plan, or undefined if no log is due. */
  #toJob(
    { tasks, level, erasureIndex, nowMs }: CompactionPlan,
  ): PackJob | undefined {
    if (tasks.length === 0) return undefined;
    const clock = this.#parts.expiryClock;
    return {
      reason: "compact",
      level,
      rewrite: {
        spec: {
          kind: "compact",
          erasureIndex,
          nowMs,
          jobBytes: this.#jobBytes,
          jobBytesMax: this.#jobBytesMax,
        },
        clock,
        listInput: (manifest) =>
          listCompactionInput(manifest, { tasks, clock }),
        onOutput: async (_, pause) => {
          await this.#checkSettings(tasks, pause);
          await this.#checkCursors(tasks, pause);
        },
      },
    };
  }

  /** Rejects if the settings of a log now keep records that a task may remove. */
  async #checkSettings(
    tasks: CompactionPlan["tasks"],
    pause: Pause,
  ): Promise<void> {
    const { logs } = this.#parts.sections;
    for (const { logId, lagMs, tombstoneAgeMs } of tasks) {
      await pause();
      const settings = logs.settings(logId);
      if (settings === undefined) continue;
      const now = getCompaction(settings);
      if (now && now.lagMs <= lagMs && now.tombstoneAgeMs <= tombstoneAgeMs) {
        continue;
      }
      throw new ProglogError(
        "conflict",
        `Cannot compact log ${logId}: its settings changed during the job`,
      );
    }
  }

  /** Rejects if a cursor was created or reset before tombstones that a task may remove. */
  async #checkCursors(
    tasks: CompactionPlan["tasks"],
    pause: Pause,
  ): Promise<void> {
    const { sections: { cursors, topics }, manifests, expiryClock } =
      this.#parts;
    const positions = await findCursorPositions({ cursors, topics, pause });
    for (const { logId, tombstoneAgeMs, cursorOffset } of tasks) {
      await pause();
      const progress = manifests.current.logs.get(logId)?.compaction;
      const cutoffMs = expiryClock.getCutoffMs(tombstoneAgeMs);
      const last = findExpiredRanges(
        progress?.tombstones ?? [],
        cutoffMs,
        cursorOffset,
      ).at(-1);
      if ((last?.endOffset ?? 0) <= positions.getLowestOffset(logId)) continue;
      throw new ProglogError(
        "conflict",
        `Cannot compact log ${logId}: a cursor moved back during the job`,
      );
    }
  }

  /** The usual limit on the size of a job's input. */
  get #jobBytes(): number {
    return Math.min(this.#parts.storage.limits.jobBytes, this.#jobBytesMax);
  }

  /**
   * The maximum size of a job's input. The input stays on disk until the job
   * ends.
   */
  get #jobBytesMax(): number {
    const { storage, log, options: { disk, directory } } = this.#parts;
    if (storage.home === LOCAL && this.#isSpaceShort) return 0;
    const freeBytes = disk.freeBytes(directory);
    const bytes = Math.max(
      JOB_SPACE_FRACTION * freeBytes,
      storage.home === LOCAL ? 0 : ARCHIVE_JOB_FRACTION_MIN * log.sizeBytes,
    );
    return Math.min(JOB_GROWTH_MAX * storage.limits.jobBytes, bytes);
  }
}

/** The fraction of a deadline that a delay may use. Compaction is due after half of it. */
const DEADLINE_FRACTION = 1 / 4;

/** The dependencies of `CompactionDelay`. */
interface CompactionDelayParts {
  readonly options: Pick<ReplicaOptions, "clock">;
  readonly sections: Pick<Sections, "storage" | "topics">;
  readonly reports: Pick<StorageReports, "mayHaveBackup">;
}

/**
 * The leader's bounded delay of compaction while a backup reads compacted logs.
 * Compaction could replace their records with parts of later transactions. A job
 * that is already running is harmless: its input was packed before the backup
 * began.
 */
class CompactionDelay {
  readonly #parts: CompactionDelayParts;
  /** The monotonic time since which tasks have been due during backups. */
  #sinceMs: number | undefined;
  #isActive = false;

  constructor(parts: CompactionDelayParts) {
    this.#parts = parts;
  }

  /** Whether the last selection has delayed a task. */
  get isActive(): boolean {
    return this.#isActive;
  }

  /** Returns the due tasks that may run now. A shortage of disk space ends the delay. */
  select(
    tasks: readonly CompactionTask[],
    { isSpaceShort }: { readonly isSpaceShort: boolean },
  ): readonly CompactionTask[] {
    const { options: { clock }, reports } = this.#parts;
    const nowMs = clock.monotonicMs();
    const isWanted = tasks.length > 0 && !isSpaceShort && reports.mayHaveBackup;
    // Overlapping backups share one bound, so that they cannot starve compaction.
    this.#sinceMs = isWanted ? this.#sinceMs ?? nowMs : undefined;
    const delayMs = nowMs - (this.#sinceMs ?? nowMs);
    const selected = isWanted
      ? tasks.filter((task) => delayMs >= this.#getDelayMaxMs(task))
      : tasks;
    this.#isActive = selected.length < tasks.length;
    return selected;
  }

  #getDelayMaxMs({ logId, lagMs }: CompactionTask): number {
    const { storage, topics } = this.#parts.sections;
    const lagMaxMs =
      topics.findByLog(logId)?.topic.settings.compactionLagMaxMs ?? Infinity;
    const deadlineMs = Math.min(
      storage.settings.eraseWithinMs,
      lagMaxMs - lagMs,
    );
    return Math.min(COMPACTION_DELAY_MAX_MS, DEADLINE_FRACTION * deadlineMs);
  }
}
