/**
 * Coordinates a replica's work on packs, which README.md in this folder describes.
 * If the work falls behind, intake_controller.ts throttles appends.
 *
 * One task takes one step at a time. After it has served a waiting `acceptLoss` and
 * freed what the manifest has made obsolete, a step does the first of these that is due:
 *
 *   any node   install the published manifest       manifest_installer.ts
 *   leader     replace one that it cannot install   replacement.ts
 *   leader     request an erasure                   erasure.ts
 *   leader     run a job, and publish its manifest  packer.ts
 *
 * Invariants:
 * 1. Steps never overlap. A job's packs are in no manifest until it ends, so unlisted
 *    packs are removed only between jobs.
 * 2. A step derives its work from the current state, so a failed or interrupted step
 *    is planned again. It is abandoned at its next pause if a snapshot replaces the
 *    log or the manifest under it.
 * 3. Segments and packs with live records are dropped only for the manifest that is
 *    durable on this node, never for one that is merely published.
 * 4. An erasure is reported as complete only when no segment, pack or checkpoint of
 *    this node holds a record that it covers. The reported index never decreases.
 *
 * A job whose command gets no response may still be published:
 *
 *   1. In term 4, A writes packs and proposes their manifest. The command reaches B.
 *   2. A loses contact, and its job fails with an unknown outcome.
 *   3. B wins term 5, and commits the command together with its own first entry.
 *
 * A therefore schedules no removal of those packs until it has applied an entry of a
 * later term (`#releaseFailedJob`). A restart or other work may remove them sooner. That
 * wastes the job but loses no record: no node drops its own copy for packs that no node
 * has checked.
 */
import { assert } from "../../assert.ts";
import type { Transaction } from "../../cluster/transactions/types.ts";
import { isProglogError, ProglogError, withOutcome } from "../../errors.ts";
import { logIndex } from "../../ids.ts";
import { LOCAL } from "../../pack/names.ts";
import { damagedPackError } from "../../pack/pack_format.ts";
import { needsErasure } from "../../pack/planner.ts";
import type { Pause } from "../../pack/run.ts";
import { sumTotals } from "../../pack/usage_tracker.ts";
import { findMember } from "../../raft/configuration.ts";
import type { SnapshotResponse } from "../../raft/messages.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import { notLeaderError, rejectedError, stoppingError } from "../errors.ts";
import type { LeaderPreference } from "../loop/leader_preference.ts";
import type { AppendThrottle } from "../proposals/append_throttle.ts";
import type { FileRequest, FileResponse } from "../repair/messages.ts";
import type { SegmentReclaimer } from "../retention/segment_reclaimer.ts";
import type { Passes } from "../tasks/passes.ts";
import type { Task, TaskScheduler } from "../tasks/scheduler.ts";
import { AbortedRangeCollector } from "./aborted_range_collector.ts";
import { ManifestInstaller } from "./manifest_installer.ts";
import { CompactedSizes, type CompactedSizesParts } from "./compacted_sizes.ts";
import { CompactionDeadline } from "./compaction_deadline.ts";
import { awaitsCompaction, countLaggedLogs } from "./compaction_planner.ts";
import { ErasureSchedule, findIndexToPack, needsSeal } from "./erasure.ts";
import { createEraseCommand, ErasureProgress } from "./erasure_progress.ts";
import { PackJobBackoff } from "./pack_job_backoff.ts";
import { PackJobRunner } from "./pack_job_runner.ts";
import { IntakeController } from "./intake_controller.ts";
import { LocalPacks } from "./local_packs.ts";
import { LossAcceptance } from "./loss_acceptance.ts";
import { createPause } from "../tasks/pacer.ts";
import { Packer, type PackerParts } from "./packer.ts";
import { PeerFiles } from "./peer_files.ts";
import { isManifestDefect, isNotReplaceable } from "./replacement.ts";
import { SegmentPolicy } from "./segment_policy.ts";
import { SnapshotTransfers } from "./snapshot_transfers.ts";
import type {
  AcceptLossOptions,
  LostRecords,
  PackCounters,
  PackStatus,
} from "./types.ts";
import { PackWorker } from "./worker/pack_worker.ts";

/**
 * The longest backoff if appends or reads may depend on the failed step, in
 * election timeouts.
 */
const URGENT_RETRY_ELECTION_TIMEOUTS_MAX = 2;
/**
 * The number of damaged packs from which `reportDamage` records no more. Each one
 * is checked again periodically, and an archive can lose millions at once.
 */
const REPORTED_DAMAGE_MAX = 1_024;

/** The dependencies of `PackManager`. */
export interface PackManagerParts extends
  Omit<
    PackerParts,
    | "manifestInstaller"
    | "peers"
    | "localPacks"
    | "counters"
    | "runner"
    | "backoff"
    | "transfers"
    | "worker"
    | "intake"
  > {
  readonly leaderPreference: LeaderPreference;
  readonly reclaimer: SegmentReclaimer;
  readonly reader: CompactedSizesParts["reader"];
  readonly repair: { run(): Promise<void> };
  readonly installer: { readonly isResetting: boolean };
  readonly tasks: TaskScheduler;
  readonly passes: Passes;
  readonly throttle: AppendThrottle;
  readonly onChange: () => void;
  readonly onFailure: (cause: unknown) => void;
}

/** A call of `acceptLoss` that is waiting for its turn, or running. */
interface LossRequest extends PromiseWithResolvers<LostRecords[]> {
  readonly options: AcceptLossOptions;
}

/** The background tasks for the packs of a replica. */
export class PackManager {
  readonly intake: IntakeController;
  readonly #parts: PackManagerParts;
  readonly #stopping = new AbortController();
  readonly #counters: PackCounters = {
    jobs: new Map(),
    failures: 0,
    readBytes: 0,
    writtenBytes: 0,
    copiedBytes: 0,
    repairs: 0,
  };
  readonly #peers: PeerFiles;
  readonly #localPacks: LocalPacks;
  readonly #manifestInstaller: ManifestInstaller;
  readonly #jobParts: PackerParts;
  readonly #packer: Packer;
  readonly #erasure: ErasureSchedule;
  readonly #erasureProgress: ErasureProgress;
  readonly #compactionDeadline: CompactionDeadline;
  readonly #sizes: CompactedSizes;
  readonly #abortedRanges: AbortedRangeCollector;
  #lossRequest: LossRequest | undefined;
  readonly #policy: SegmentPolicy;
  readonly #task: Task;
  /** The number of times that the task has called a `Pause`. */
  #pauseCount = 0;
  /** The name of the manifest with which the files were last compared. */
  #settledName = "";
  /** Whether the removal of the packs of earlier manifests was deferred. */
  #hasUnlistedPacks = false;
  /** The term of the last failed job whose output may remain on disk, if any. */
  #failedJobTerm = Infinity;
  /** The index of the last erasure request that this node has acted on. */
  #seenErasureIndex = 0;
  /** The number of logs whose lag protects records from the last complete erasure. */
  #laggedLogCount = 0;
  /** The first entry of the open transaction that limited the last step, if any. */
  #blockedIndex = Infinity;

  constructor(managerParts: PackManagerParts) {
    this.#parts = managerParts;
    const peers = this.#peers = new PeerFiles(managerParts);
    const { signal } = this.#stopping;
    const counters = this.#counters;
    const worker = new PackWorker({ ...managerParts, counters });
    const parts = { ...managerParts, peers, counters, worker, signal };
    const localPacks = this.#localPacks = new LocalPacks(parts);
    const manifestInstaller = this.#manifestInstaller = new ManifestInstaller({
      ...parts,
      localPacks,
    });
    const backoff = new PackJobBackoff(parts.options);
    const runnerParts = { ...parts, localPacks, manifestInstaller, backoff };
    this.#erasure = new ErasureSchedule(parts);
    this.#erasureProgress = new ErasureProgress(parts);
    this.#compactionDeadline = new CompactionDeadline(parts);
    this.#sizes = new CompactedSizes(parts);
    this.#abortedRanges = new AbortedRangeCollector(parts);
    this.#policy = new SegmentPolicy(parts);
    parts.reports.getPackProgress = () => ({
      wantedIndex: logIndex(this.#localWantedIndex),
      erasedIndex: this.#erasureProgress.erasedIndex,
      isAdopting: !this.#task.failure?.isPersistent &&
        manifestInstaller.isDue,
      pressure: this.intake.report,
    });
    this.#task = parts.tasks.add({
      name: "packing",
      isDue: () => parts.options.packs !== undefined,
      run: () => this.#run(),
      getProgress: () => this.#pauseCount,
      retry: {
        onError: () => this.#handleFailure(),
        getWarning: () => "cannot pack old records",
        getDelayMaxMs: (error) =>
          this.#isRetryUrgent(error)
            ? URGENT_RETRY_ELECTION_TIMEOUTS_MAX *
              getElectionTimeoutMs(parts.options)
            : Infinity,
      },
    });
    this.intake = new IntakeController({
      ...runnerParts,
      policy: this.#policy,
      task: this.#task,
    });
    this.#jobParts = {
      ...runnerParts,
      intake: this.intake,
      runner: new PackJobRunner(runnerParts),
      transfers: new SnapshotTransfers(parts),
    };
    this.#packer = new Packer(this.#jobParts);
    parts.reclaimer.onMaintained = () => this.#poll();
  }

  /**
   * Starts the repair of local packs, and runs the main task, or schedules
   * another run if it is busy.
   */
  #poll(): void {
    if (this.#parts.options.packs === undefined) return;
    this.#localPacks.repair();
    if (this.#task.isIdle) this.#task.run();
    else this.#task.wake(this.#batchDelayMs);
  }

  /** The delay before a run, during which further changes may join it. */
  get #batchDelayMs(): number {
    return getElectionTimeoutMs(this.#parts.options) / 4;
  }

  /**
   * Updates the throttle, and wakes the task if there is new work. It is cheap
   * enough to run after each iteration of the event loop.
   */
  pollIfChanged(): void {
    if (this.#parts.options.packs === undefined) return;
    this.intake.update();
    if (this.#task.isIdle && this.#hasNewWork) {
      this.#task.wake(this.#batchDelayMs);
    }
  }

  /** Whether something has changed that the last step could not act on. */
  get #hasNewWork(): boolean {
    const { manifests, sections, reports, loop } = this.#parts;
    const { storage, transactions: { firstOpenIndex } } = sections;
    const { name, index } = manifests.stored.manifest;
    const { wantedIndex } = this.#policy;
    const needsAssessment = this.intake.isBehind && wantedIndex === 0 &&
      this.#policy.backlogBytes > 0;
    // A job stops before the first entry of an open transaction.
    const canPackMore = loop.isWritableLeader &&
      firstOpenIndex - 1 > index &&
      Math.max(wantedIndex, reports.wantedIndex) > index;
    return name !== this.#settledName || this.#manifestInstaller.isDue ||
      storage.erasure.index !== this.#seenErasureIndex ||
      firstOpenIndex > this.#blockedIndex ||
      this.#packer.hasMajorityCaughtUp || needsAssessment || canPackMore;
  }

  async #run(): Promise<void> {
    let hasWorked = false;
    try {
      hasWorked = await this.#step();
    } finally {
      if (hasWorked) this.#task.wake();
      else await this.#jobParts.runner.cleanUp();
    }
  }

  /** Counts a failed step, and transfers leadership if this leader remains unable to pack. */
  #handleFailure(): void {
    const { loop, leaderPreference } = this.#parts;
    const { failure } = this.#task;
    this.#counters.failures += 1;
    if (!failure?.isPersistent || !isNotReplaceable(failure.error)) return;
    // The call is rejected only if the replica is stopping.
    loop.call((raft, nowMs) =>
      leaderPreference.transferToLatestManifest(raft, nowMs)
    )
      .catch(() => undefined);
  }

  /** Takes the most important step, and resolves to whether there was one. */
  async #step(): Promise<boolean> {
    const { commands } = this.#parts;
    // The request must be answered even if the other steps keep failing.
    await this.#serveLossRequest();
    await this.#refresh();
    this.#blockedIndex = this.#blockingTransaction?.firstIndex ?? Infinity;
    const pause = this.#createPause();
    await pause();
    try {
      if (await this.#manifestInstaller.run(pause)) return true;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (!this.#parts.loop.isCurrentLeader) throw this.#addRemedy(error);
      // A leader can replace a manifest that it cannot get.
      if (!this.#packer.mayRun) {
        await this.#packer.replace(error, pause);
        return true;
      }
    }
    if (!this.#packer.mayRun) return false;
    commands.checkNoneOverdue();
    await this.#sizes.correct(pause);
    await this.#abortedRanges.run(pause);
    // A damaged pack must not hold up the erasure of other records for ever.
    if (this.#erasure.isDue && this.#erasure.wantedIndex === 0) {
      const { oldest } = this.#erasureProgress.update();
      const result = await commands.execute(createEraseCommand(oldest));
      if (!result.ok) throw rejectedError(result);
      return true;
    }
    const { term } = this.#parts.leadership;
    try {
      return await this.#packer.run(this.#wantedIndex, pause);
    } catch (error) {
      this.#failedJobTerm = term;
      // Free the output of a job, unless its manifest may have been published.
      const isUnpublished = isProglogError(error, "disk_full") &&
        this.#hasPublishedManifest;
      if (isUnpublished) await this.#removeUnlistedPacks();
      throw error;
    }
  }

  /** Removes the packs that no manifest lists. Resolves to false if that must wait. */
  #removeUnlistedPacks(): Promise<boolean> {
    const { runningJob } = this.#jobParts.runner;
    assert(runningJob === undefined, "Cannot remove packs during a job");
    return this.#localPacks.removeUnlisted();
  }

  /** Whether this node's manifest is the last one that it knows to be published. */
  get #hasPublishedManifest(): boolean {
    const { manifests, sections } = this.#parts;
    return manifests.stored.manifest.name === sections.storage.published.name;
  }

  /**
   * Schedules the removal of a failed job's output once its term has ended, because
   * a deposed leader runs no further job that would remove it. Until an entry of a
   * later term is applied, the manifest of the job may still be published.
   */
  #releaseFailedJob(): void {
    const { term } = this.#parts.pendingEntries.applied;
    if (term <= this.#failedJobTerm || !this.#hasPublishedManifest) return;
    this.#failedJobTerm = Infinity;
    this.#hasUnlistedPacks = true;
  }

  /**
   * Adds recovery advice to the error of a follower that cannot install a
   * manifest.
   */
  #addRemedy(cause: ProglogError): ProglogError {
    const { missing, sections, loop, options: { nodeId } } = this.#parts;
    const member = findMember(loop.raft.configuration, nodeId);
    const canReplace = isManifestDefect(cause) && member?.role === "voter" &&
      !missing.mayExist && !sections.isSuspended;
    if (!canReplace) return cause;
    return new ProglogError(
      cause.code,
      `${cause.message}. This node keeps its records. Check that it sees the same archive as the other nodes; if it does and the error persists, run "proglog cluster transfer-leader --to ${member.name}" to let it replace the manifest`,
      { details: cause.details, cause },
    );
  }

  /** Serves the waiting call of `acceptLoss`, if there is one. */
  async #serveLossRequest(): Promise<void> {
    const request = this.#lossRequest;
    if (request === undefined) return;
    const pause = this.#createPause();
    try {
      this.#checkMayAcceptLoss();
      const task = new LossAcceptance(this.#jobParts, request.options, pause);
      const lost = await task.run();
      await this.#localPacks.repair();
      await this.#localPacks.measure();
      request.resolve(lost);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      request.reject(error);
      this.#hasUnlistedPacks = true;
    } finally {
      this.#lossRequest = undefined;
    }
  }

  #checkMayAcceptLoss(): void {
    const { leadership, manifests, sections: { storage } } = this.#parts;
    if (leadership.role !== "leader") throw notLeaderError(leadership.leaderId);
    const isCurrent = manifests.current.name === storage.published.name;
    if (isCurrent && this.#packer.mayRun) return;
    throw new ProglogError(
      "unavailable",
      "Cannot accept a loss: the leader lacks records or the latest manifest",
      { outcome: "not_done" },
    );
  }

  /** Frees what the manifest has made obsolete, and assesses what remains. */
  async #refresh(): Promise<void> {
    const { manifests, reclaimer, missing, installer, log, repair } =
      this.#parts;
    if (installer.isResetting || this.#stopping.signal.aborted) {
      throw stoppingError();
    }
    // Most of these steps make a pass over all logs.
    const pause = this.#createPause();
    this.#releaseFailedJob();
    const { name } = manifests.stored.manifest;
    if (name !== this.#settledName) {
      if (missing.mayExist) missing.check();
      this.#hasUnlistedPacks = !await this.#removeUnlistedPacks();
      // Peers may now offer a base snapshot that makes damaged entries obsolete.
      if (log.damage.ranges.length > 0) repair.run();
      await reclaimer.dropDeadSegments();
      await pause();
      await this.#localPacks.findMissing();
      this.#settledName = name;
      this.#localPacks.repair();
    } else if (this.#hasUnlistedPacks) {
      this.#hasUnlistedPacks = !await this.#removeUnlistedPacks();
    }
    await this.#localPacks.removeDead();
    await pause();
    await this.#refreshErasure(pause);
    await this.#compactionDeadline.refresh(pause);
    const { dueIndex } = this.#compactionDeadline;
    if (dueIndex >= log.firstIndex) await this.#releaseSegments(dueIndex);
    await this.#policy.forecast(pause);
    await pause();
    this.#policy.assess();
    // Segments that are dead need no job.
    if (this.#policy.wantedIndex === 0) return;
    await pause();
    await reclaimer.dropDeadSegments();
    await pause();
    this.#policy.assess();
  }

  /**
   * Performs the local work for the last erasure request, and records when it
   * is complete.
   */
  async #refreshErasure(pause: Pause): Promise<void> {
    const { index } = this.#parts.sections.storage.erasure;
    // An operator who has removed the cause of a failure must not wait for a retry.
    if (index !== this.#seenErasureIndex) this.#jobParts.backoff.clear();
    this.#seenErasureIndex = index;
    await this.#erasure.refresh();
    this.#erasureProgress.update();
    if (index <= this.#erasureProgress.erasedIndex) {
      if (this.#laggedLogCount === 0) return;
      this.#laggedLogCount = await countLaggedLogs(
        this.#packer.getCompactionState(pause),
      );
      return;
    }
    // Invariant 4: check the segments, the packs, and the records that compaction must
    // remove. Then erase the checkpoint, and the packs of earlier manifests.
    await this.#releaseSegments(index);
    const oldest = (await this.#localPacks.measure()).unerased.first;
    const isComplete = this.#erasure.wantedIndex === 0 &&
      (oldest === undefined || !needsErasure(oldest, index));
    if (!isComplete) return;
    const state = this.#packer.getCompactionState(pause);
    if (await awaitsCompaction(state)) return;
    this.#laggedLogCount = await countLaggedLogs(state);
    if (!await this.#parts.checkpoints.erase()) return;
    if (await this.#removeUnlistedPacks()) {
      const { erasedIndex } = this.#erasureProgress;
      assert(index > erasedIndex, "An erasure is completed only once");
      this.#erasureProgress.erasedIndex = index;
    }
  }

  /** Seals the segment that holds an entry, and drops the segments that are dead. */
  async #releaseSegments(index: number): Promise<void> {
    const { log, reclaimer } = this.#parts;
    if (needsSeal(log, index)) await reclaimer.sealActiveSegment();
    await reclaimer.dropDeadSegments();
  }

  /** Returns a `Pause` that abandons its task if the log or manifest is replaced. */
  #createPause(): Pause {
    const { options, pendingEntries, installer, manifests } = this.#parts;
    const { stored } = manifests;
    const { resetCount } = pendingEntries;
    return createPause({
      ...options,
      signal: this.#stopping.signal,
      getAppendedBytes: () => pendingEntries.appliedBytes,
      getUrgency: () =>
        this.#parts.reports.isLowOnSpace
          ? 1
          : Math.max(this.#policy.urgency, this.intake.level, this.#lagUrgency),
      check: () => {
        this.#pauseCount += 1;
        const isValid = !this.#stopping.signal.aborted &&
          !installer.isResetting && manifests.stored === stored &&
          pendingEntries.resetCount === resetCount;
        if (!isValid) throw stoppingError();
      },
    });
  }

  /** An urgency of 1 if this node cannot serve until it has copied packs, else 0. */
  get #lagUrgency(): number {
    return this.#needsSnapshot || this.#parts.missing.mayExist ? 1 : 0;
  }

  /** Whether the leader has dropped entries that this node has not applied. */
  get #needsSnapshot(): boolean {
    const { reports: { leader }, pendingEntries } = this.#parts;
    return (leader?.baseIndex ?? 0) > pendingEntries.applied.index;
  }

  /** Reports whether appends or reads may fail until a failed step succeeds. */
  #isRetryUrgent(error: ProglogError): boolean {
    const { reports, sections } = this.#parts;
    // A copy fails whenever a job of the leader replaces the file. The longer the
    // backoff, the more of the files that were already copied become obsolete.
    const isCopyFailure = error.details["kind"] === "not_copied";
    if (isCopyFailure && this.#needsSnapshot) return true;
    if (sections.storage.archive === undefined) return false;
    // Appends wait for segments to move to the archive.
    if (reports.isLowOnSpace || reports.local.space !== "ok") return true;
    // A sweep waits only for a majority, so it may delete the packs of this
    // node's manifest. A check that found corruption is too costly to repeat
    // often, and is likely to fail again.
    return this.#manifestInstaller.isDue && error.code !== "corrupt";
  }

  /** The log index up to which this node needs entries to be packed, or 0. */
  get #localWantedIndex(): number {
    return Math.max(
      this.#policy.wantedIndex,
      this.#erasure.wantedIndex,
      findIndexToPack(this.#parts.log, this.#compactionDeadline.dueIndex),
    );
  }

  /** The log index up to which any node is known to need entries to be packed, or 0. */
  get #wantedIndex(): number {
    return Math.max(
      this.#localWantedIndex,
      this.#parts.reports.wantedIndex,
      this.#abortedRanges.wantedIndex,
    );
  }

  /** The oldest open transaction with records in entries that are due to be packed. */
  get #blockingTransaction(): Transaction | undefined {
    const { firstWriter } = this.#parts.sections.transactions;
    return firstWriter && firstWriter.firstIndex <= this.#wantedIndex
      ? firstWriter
      : undefined;
  }

  /** Whether this node has no record left that the last erasure covers. */
  get #isErased(): boolean {
    return this.#erasureProgress.erasedIndex >=
      this.#parts.sections.storage.erasure.index;
  }

  /** Handles a request or response for a file. */
  receive(message: FileRequest | FileResponse): void {
    this.#peers.receive(message);
  }

  /** Records the progress of a follower that is receiving a snapshot. */
  recordSnapshotProgress(response: SnapshotResponse): void {
    this.#jobParts.transfers.receive(response);
  }

  /**
   * Records live packs as damaged, as a failed read would, because a check of
   * the archive has found that they are. It ignores other names.
   */
  reportDamage(names: Iterable<string>): void {
    const { manifests: { current }, storage } = this.#parts;
    for (const name of names) {
      if (storage.damaged.size >= REPORTED_DAMAGE_MAX) return;
      const pack = current.packs.get(name);
      if (pack === undefined) continue;
      const problem = "its object is missing or damaged";
      storage.handleFailure(pack, damagedPackError(pack, problem));
    }
  }

  /** Cancels the backoff of failed steps and jobs, and wakes the task. */
  retryNow(): void {
    this.#jobParts.backoff.clear();
    this.#task.wakeNow();
  }

  /** Accepts the loss of records after the current step. See `Replica.acceptLoss`. */
  async acceptLoss(options: AcceptLossOptions): Promise<LostRecords[]> {
    if (this.#stopping.signal.aborted) throw stoppingError();
    this.#checkMayAcceptLoss();
    if (this.#parts.options.packs === undefined) return [];
    if (this.#lossRequest !== undefined) {
      throw new ProglogError(
        "conflict",
        "Cannot accept a loss: another such request is in progress",
      );
    }
    const request = { ...Promise.withResolvers<LostRecords[]>(), options };
    this.#lossRequest = request;
    this.retryNow();
    return await request.promise;
  }

  /** Attempts once to replace each missing or damaged pack. */
  repair(): Promise<void> {
    return this.#localPacks.repair();
  }

  /** Removes the packs that hold no live records. */
  removeDeadPacks(): Promise<void> {
    return this.#localPacks.removeDead();
  }

  /** Whether segments are due to move to the archive, and nothing prevents that. */
  get isArchivingSegments(): boolean {
    const { sections: { storage, transactions }, manifests } = this.#parts;
    return storage.archive !== undefined &&
      transactions.firstOpenIndex - 1 > manifests.current.index &&
      this.#policy.backlogBytes > 0 && this.lastError === undefined;
  }

  /** The error of the last attempt, unless a later one has succeeded. */
  get lastError(): ProglogError | undefined {
    const { error } = this.#task;
    return error?.code === "not_leader" ? undefined : error;
  }

  /** The state of the packs on this node. It performs no I/O. */
  get status(): PackStatus {
    const { manifests, sections, storage, log } = this.#parts;
    const { name, index } = manifests.stored.manifest;
    const { usages } = this.#localPacks;
    const { count, sourceBytes } = sumTotals(usages);
    const sumBytes = (isIncluded: (home: string) => boolean): number =>
      sumTotals(usages, isIncluded).sizeBytes;
    const unfinished = this.#erasureProgress.update();
    return {
      manifestName: name,
      manifestIndex: index,
      isCurrent: name >= sections.storage.published.name,
      packCount: count,
      localBytes: sumBytes((home) => home === LOCAL),
      archivedBytes: sumBytes((home) => home !== LOCAL),
      sourceBytes,
      unmovedBytes: sumBytes((home) => home !== storage.home),
      segmentBytes: log.sizeBytes,
      backlogBytes: this.#policy.backlogBytes,
      deferredBytes: this.#policy.deferredBytes,
      throttle: this.intake.status,
      throttledMs: this.#parts.throttle.totalDelayMs,
      damagedPacks: [...storage.damaged],
      runningJob: this.#jobParts.runner.runningJob,
      isWaitingForBackup: this.#packer.isWaitingForBackup,
      blockingTransaction: this.#blockingTransaction?.id,
      lastError: this.lastError,
      erasureDeadlineMs: this.#erasure.getDeadlineMs(
        unfinished.oldestReachable,
      ),
      isErased: unfinished.oldestReachable === undefined,
      isErasedLocally: this.#isErased,
      unerasedNodes: unfinished.nodes,
      oldestErasure: unfinished.oldest,
      laggedLogCount: this.#laggedLogCount,
      counters: this.#counters,
    };
  }

  /** Stops the tasks, abandons their work, and aborts all requests. */
  cancel(): void {
    this.#stopping.abort();
    this.#lossRequest?.reject(withOutcome(stoppingError(), "unknown"));
    this.#task.stop();
    this.#jobParts.worker.stop();
    this.#localPacks.stop();
    this.#peers.stop();
    this.#parts.storage.close();
  }
}
