/**
 * Runs the leader's jobs. A job writes new packs from old entries and old packs,
 * and then a manifest. The leader checks the result like any other node,
 * publishes the manifest with a command, and adopts it.
 *
 * Invariants:
 * 1. Packs and manifest are durable before the manifest is published.
 * 2. A job publishes only in the term in which it began.
 * 3. Once a manifest is in the archive, every job builds on the last published
 *    one, because the packs of earlier manifests may be deleted.
 */
import {
  getCompaction,
  isCompacted,
} from "../../cluster/compaction_settings.ts";
import { FEATURES } from "../../cluster/feature_levels.ts";
import { encodeStorageCommand } from "../../cluster/storage_state.ts";
import { ProglogError } from "../../errors.ts";
import { logIndex } from "../../ids.ts";
import { BufferPool } from "../../pack/buffer_pool.ts";
import { compactLogs } from "../../pack/compaction/compactor.ts";
import {
  applyManifestChange,
  type Extent,
  type Manifest,
  type ManifestChange,
} from "../../pack/manifest.ts";
import { encodeManifest } from "../../pack/manifest_codec.ts";
import { LOCAL, manifestKey, NameSequence } from "../../pack/names.ts";
import { PackWriter } from "../../pack/pack_writer.ts";
import { planRewrite } from "../../pack/planner.ts";
import { type RewriteContext, rewritePacks } from "../../pack/rewrite.ts";
import type { Pause } from "../../pack/run.ts";
import { RunSorter } from "../../pack/run_sorter.ts";
import { notLeaderError, rejectedError } from "../errors.ts";
import type { FeatureGate } from "../feature_gate.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { MissingRecords } from "../missing_records.ts";
import type { Adopter, AdopterParts } from "./adopter.ts";
import {
  type CompactionPlan,
  type CompactionState,
  planCompaction,
} from "./compaction_planner.ts";
import { EntryScan } from "./entry_scan.ts";
import { takeOldest } from "./segment_policy.ts";
import type { JobReason } from "./types.ts";

/** Maximum time for which a job waits for followers to adopt earlier manifests. */
const FOLLOWER_WAIT_MAX_MS = 30_000;
/**
 * The time without contact after which a follower that is receiving a snapshot
 * no longer delays jobs.
 */
const FOLLOWER_CONTACT_TIMEOUT_MS = 2_000;
/** The fraction of the free space that the output of a local job may use. */
const JOB_SPACE_FRACTION = 1 / 4;
/**
 * Minimum input of a job that writes to the archive, as a fraction of the
 * segments. Smaller jobs would be slowest just when the disk is full.
 */
const ARCHIVE_JOB_FRACTION_MIN = 1 / 32;

/** The dependencies of `Packer`. */
export interface PackerParts extends AdopterParts {
  readonly loop: ReplicaLoop;
  readonly missing: MissingRecords;
  readonly featureGate: FeatureGate;
  readonly adopter: Adopter;
  readonly archive: { confirmOwnership(): Promise<void> };
}

/** The work of one job. */
interface Job {
  readonly reason: JobReason;
  /** The last entry to pack, if entries are to be packed. */
  readonly toIndex?: number;
  /** The level of the new packs. Defaults to 0. */
  readonly level?: number;
  /** Rewrites old packs, and resolves to what that changes in the manifest. */
  readonly rewrite?: (
    context: RewriteContext,
  ) => Promise<Pick<ManifestChange, "removed" | "compactions">>;
}

/** Plans and runs jobs while this node is the leader. */
export class Packer {
  readonly #parts: PackerParts;
  readonly #buffers = new BufferPool();
  #names: NameSequence | undefined;
  #runningJob: JobReason | undefined;
  #lastJob: JobReason | undefined;
  /** The reason for the last job that rewrote packs. */
  #lastRewrite: JobReason | undefined;
  /** The manifest on which the last job built, and the time when that ended. */
  #previous = { name: "", replacedAtMs: -Infinity };

  constructor(parts: PackerParts) {
    this.#parts = parts;
  }

  /** The reason for the running job, if any. */
  get runningJob(): JobReason | undefined {
    return this.#runningJob;
  }

  /**
   * Whether this node may start a job: it is the leader, knows which records
   * are live, has all of them, and has a manifest that a job may build on.
   */
  get mayRun(): boolean {
    const { loop, sections, missing, manifests, storage } = this.#parts;
    const { published, archive } = sections.storage;
    const isOwnArchive = published.home !== LOCAL &&
      published.home === storage.prefix;
    return loop.isCurrentLeader && !sections.isSuspended && !missing.mayExist &&
      (archive === undefined || storage.prefix !== "") &&
      (!isOwnArchive || manifests.current.name === published.name);
  }

  /**
   * Runs the most important job that is due, and resolves to whether there was
   * one. `wantedIndex` is the last entry that any node wants to be packed.
   */
  async run(wantedIndex: number, pause: Pause): Promise<boolean> {
    if (!this.mayRun || this.#isWaitingForFollowers) return false;
    const job = await this.#plan(wantedIndex, pause);
    if (job === undefined) return false;
    await this.#parts.featureGate.require(FEATURES.packs);
    if (!this.mayRun) return false;
    this.#runningJob = this.#lastJob = job.reason;
    if (job.rewrite !== undefined) this.#lastRewrite = job.reason;
    try {
      await this.#execute(job, pause);
    } finally {
      this.#runningJob = undefined;
    }
    return true;
  }

  /**
   * Whether a job must wait. A follower that skips manifests needs space for all
   * their packs at once, and a new base snapshot restarts a snapshot transfer.
   */
  get #isWaitingForFollowers(): boolean {
    const { loop, reports, manifests, options: { clock } } = this.#parts;
    const { name, replacedAtMs } = this.#previous;
    const mayWait = clock.monotonicMs() - replacedAtMs < FOLLOWER_WAIT_MAX_MS;
    const followers = new Map(reports.followers());
    return loop.raft.status.peers.some(({ id, state, silentMs }) => {
      const packs = followers.get(id)?.packs;
      if (state !== "snapshot") {
        return mayWait && packs?.isAdopting === true &&
          packs.manifestName < name;
      }
      return silentMs < FOLLOWER_CONTACT_TIMEOUT_MS &&
        reports.hasPacksUpTo(id, manifests.current.index);
    });
  }

  /** Returns the next job. Packing and rewriting take turns if both are due. */
  async #plan(wantedIndex: number, pause: Pause): Promise<Job | undefined> {
    const { manifests: { current }, sections, localPacks } = this.#parts;
    const usages = await localPacks.measure();
    if (current.name !== sections.storage.published.name) {
      return { reason: "manifest" };
    }
    const hasDeadPacks = usages.some(({ extentCount }) => extentCount === 0) ||
      current !== this.#parts.manifests.stored.manifest;
    const cleanup = hasDeadPacks ? { reason: "manifest" } as const : undefined;
    if (this.#isWaitingForMajority) {
      return this.#parts.storage.home === LOCAL ? cleanup : undefined;
    }
    const compaction = await planCompaction({
      ...this.getCompactionState(pause),
      damaged: this.#parts.storage.damaged,
      limits: this.#parts.storage.limits,
      nowMs: this.#parts.options.clock.wallMs(),
    });
    // Packing the active segment would free nothing, and be due again at once.
    const sealedIndex = Math.min(
      compaction.wantedIndex,
      this.#parts.log.activeIndex - 1,
    );
    const pack = this.#planPacking(Math.max(wantedIndex, sealedIndex));
    if (pack !== undefined && this.#lastJob !== "pack") return pack;
    // Compaction and the other rewrites also take turns.
    const [compact, rewrite] = [this.#toJob(compaction), this.#planRewrite()];
    const next = this.#lastRewrite === "compact"
      ? rewrite ?? compact
      : compact ?? rewrite;
    // A merge frees no disk space, so it must not delay a job that does.
    const shouldDeferMerge = next?.reason === "merge" && pack !== undefined &&
      this.#parts.storage.home !== LOCAL && this.#isSpaceShort;
    if (shouldDeferMerge) return compact ?? pack;
    return next ?? pack ?? cleanup;
  }

  /**
   * Whether a job must wait for a majority to adopt an earlier manifest. Local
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
    return name !== "" && !reports.hasMajorityAdopted(name);
  }

  /** Whether this node or a follower is short of disk space. */
  get #isSpaceShort(): boolean {
    const { reports } = this.#parts;
    return reports.isLowOnSpace ||
      reports.followers().some(([, { space }]) => space !== "ok");
  }

  #planPacking(wantedIndex: number): Job | undefined {
    const { log, manifests, pendingEntries } = this.#parts;
    const { index } = manifests.current;
    // Entries without live records cost nothing, so they do not count.
    const fromIndex = manifests.findFirstUnpackedIndex();
    const segments = log.segmentStats().filter(({ lastIndex }) =>
      lastIndex >= fromIndex
    );
    const toIndex = Math.min(
      wantedIndex,
      takeOldest(segments, this.#jobBytes).wantedIndex || Infinity,
      pendingEntries.applied.index,
      log.damage.firstFrom(Math.min(fromIndex, log.lastIndex + 1)) - 1,
    );
    return toIndex > index ? { reason: "pack", toIndex } : undefined;
  }

  #planRewrite(): Job | undefined {
    const { storage, sections, reports, localPacks } = this.#parts;
    const plan = planRewrite({
      usages: localPacks.usages.filter(({ pack }) =>
        !storage.damaged.has(pack.name)
      ),
      home: storage.home,
      erasureIndex: sections.storage.erasure.index,
      isLowOnSpace: storage.home === LOCAL && reports.isLowOnSpace,
      jobBytes: this.#jobBytes,
      limits: storage.limits,
    });
    return plan && {
      reason: plan.reason,
      level: plan.level,
      rewrite: async (context) => ({
        removed: await rewritePacks(plan.packs, context),
      }),
    };
  }

  /** Returns the state from which compaction is planned on this node. */
  getCompactionState(pause: Pause): CompactionState {
    const { manifests: { current: manifest }, sections, log } = this.#parts;
    const { logs, storage: { erasure } } = sections;
    const isPacked = erasure.index > 0 &&
      (manifest.index >= erasure.index || log.firstIndex > erasure.index);
    return { manifest, logs, erasure: isPacked ? erasure : undefined, pause };
  }

  /** Returns the job that carries out a plan, or undefined if no log is due. */
  #toJob({ tasks, level, erasureIndex }: CompactionPlan): Job | undefined {
    if (tasks.length === 0) return undefined;
    const { sections: { logs }, options: { clock } } = this.#parts;
    const rewrite: Job["rewrite"] = async (context) => {
      const result = await compactLogs({
        tasks,
        erasureIndex,
        jobBytes: this.#jobBytes,
        getTimeMs: () => clock.wallMs(),
      }, context);
      for (const { logId, lagMs, tombstoneAgeMs } of tasks) {
        await context.pause();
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
      return result;
    };
    return { reason: "compact", level, rewrite };
  }

  /** The size of a job's input. Its input stays on the disk until it ends. */
  get #jobBytes(): number {
    const { storage, log, options: { disk, directory } } = this.#parts;
    if (storage.home === LOCAL && this.#isSpaceShort) return 0;
    const freeBytes = disk.freeBytes(directory);
    const bytes = Math.max(
      JOB_SPACE_FRACTION * freeBytes,
      storage.home === LOCAL ? 0 : ARCHIVE_JOB_FRACTION_MIN * log.sizeBytes,
    );
    return Math.min(storage.limits.jobBytes, bytes);
  }

  async #execute(job: Job, pauseTask: Pause): Promise<void> {
    const { storage, adopter, localPacks, leadership, sections } = this.#parts;
    const { manifests, counters, options: { random, clock } } = this.#parts;
    if (this.#names?.term !== leadership.term) {
      this.#names = new NameSequence(leadership.term, random);
    }
    const names = this.#names;
    const checkLeadership = (): void => {
      if (this.mayRun && leadership.term === names.term) return;
      throw notLeaderError(leadership.leaderId);
    };
    const pause: Pause = () => {
      checkLeadership();
      return pauseTask();
    };
    const { current } = manifests;
    // A new leader that lacks the published manifest replaces it with its own.
    const home = current.name === sections.storage.published.name
      ? storage.home
      : this.#homeOfReplacement;
    await localPacks.removeUnlisted();
    if (home !== LOCAL) await this.#parts.archive.confirmOwnership();
    const manifest = await this.#build(job, { names, home, pause });
    const bytes = await encodeManifest(manifest, pause);
    await adopter.check(manifest, pause);
    const reference = { name: manifest.name, index: manifest.index, home };
    if (home !== LOCAL) {
      await storage.getArchive().put(manifestKey(reference), bytes);
      // A share may have been unmounted, or the prefix lost, during the job.
      await this.#parts.archive.confirmOwnership();
    }
    checkLeadership();
    const result = await this.#parts.featureGate.execute(
      encodeStorageCommand({ kind: "publish", manifest: reference }),
    );
    if (!result.ok) throw rejectedError(result);
    await adopter.commit({ manifest, bytes });
    this.#previous = { name: current.name, replacedAtMs: clock.monotonicMs() };
    counters.jobs.set(job.reason, (counters.jobs.get(job.reason) ?? 0) + 1);
  }

  /** The home of a manifest that replaces one which this node could not adopt. */
  get #homeOfReplacement(): string {
    const { sections, storage } = this.#parts;
    return sections.storage.published.home === LOCAL ? LOCAL : storage.home;
  }

  /** Writes the packs of a job, and returns the manifest that lists them. */
  async #build(
    job: Job,
    { names, home, pause }: {
      readonly names: NameSequence;
      readonly home: string;
      readonly pause: Pause;
    },
  ): Promise<Manifest> {
    const { storage, manifests, sections, pendingEntries, log } = this.#parts;
    const { logs, storage: { published, resetIndex } } = sections;
    const { current: manifest } = manifests;
    const { level = 0 } = job;
    const writtenAtIndex = pendingEntries.applied.index;
    const writer = new PackWriter({
      compression: storage.compression,
      limits: storage.limits,
      buffers: this.#buffers,
      needsKeyTable: (logId) => {
        const settings = logs.settings(logId);
        return settings !== undefined && isCompacted(settings);
      },
      nextIdentity: () => ({ name: names.next(), home, level, writtenAtIndex }),
      store: async (pack, bytes) => {
        await storage.write(pack, bytes, pause);
        this.#parts.counters.writtenBytes += bytes.length;
      },
      pause,
    });
    // Other nodes may have dropped the entries that the published manifest covers.
    const index = logIndex(
      Math.max(job.toIndex ?? 0, manifest.index, published.index, resetIndex),
    );
    const scan = new EntryScan({
      log,
      logs,
      manifest,
      fromIndex: manifests.findFirstUnpackedIndex(),
      toIndex: index,
      onDamage: "fail",
      isRestored: sections.restored.backup !== "",
      nowMs: this.#parts.options.clock.wallMs(),
      pause,
    });
    if (index > manifest.index) {
      const { sortBytes } = storage.limits;
      const sorter = new RunSorter(writer, sortBytes, this.#buffers);
      for await (const runs of scan) await sorter.add(runs);
      await sorter.finish();
    }
    const reader = storage.createReader(pause);
    const context = { manifest, starts: logs, reader, writer, pause };
    const rewritten = await job.rewrite?.(context) ??
      { removed: new Set<Extent>() };
    const added = await writer.finish();
    const { reliableTimeMs } = scan;
    const change = {
      name: names.next(),
      index,
      reliableTimeMs,
      ...rewritten,
      added,
    };
    return await applyManifestChange(manifest, change, context);
  }
}
