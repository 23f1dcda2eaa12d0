/**
 * Runs the continuous backup while this node is the leader of a cluster that has
 * an archive.
 */
import { findCopyProblems } from "../../archive/copy_check.ts";
import type {
  ArchiveCounters,
  ArchiveProblem,
  ArchiveReport,
  ArchiveStatus,
  VerifyArchiveOptions,
} from "../../archive/types.ts";
import { getObjectName } from "../../archive/objects.ts";
import { verifyArchive } from "../../archive/verify.ts";
import { SECOND_MS } from "../../timing/time.ts";
import type { SegmentReclaimer } from "../retention/segment_reclaimer.ts";
import { ArchiveHandover, type HandoverParts } from "./handover.ts";
import { LeaderTasks, type LeaderTasksParts } from "./leader_tasks.ts";
import type { Ownership, OwnerTerm } from "./ownership.ts";

/** Maximum wait for an upload before a leader stops or drops a segment. */
const FLUSH_TIMEOUT_MS = 2 * SECOND_MS;

/** The dependencies of `ArchiveManager`. */
export type ArchiveManagerParts =
  & HandoverParts
  & Omit<LeaderTasksParts, keyof OwnerTerm | "counters" | "quorumSync">
  & {
    readonly ownership: Ownership;
    readonly reclaimer: Pick<SegmentReclaimer, "awaitBackup">;
  };

/** The options of a check that the replica does not supply itself. */
type CheckOptions = Omit<
  VerifyArchiveOptions,
  "clusterId" | "nowMs" | "nowMaxMs" | "getCurrent"
>;

/** The background tasks of a replica for the archive. */
export class ArchiveManager {
  readonly #parts: ArchiveManagerParts;
  readonly #counters: ArchiveCounters = {
    tails: 0,
    uploadedBytes: 0,
    sweeps: 0,
    deletedObjects: 0,
    failures: 0,
  };
  readonly #handover: ArchiveHandover;
  #tasks: LeaderTasks | undefined;
  #isStopped = false;
  /** Whether this node has led, and has seen no other leader since. */
  #isLastLeader = false;
  /** The last entry that an ended term of this node left in the archive. */
  #backedUpIndex = 0;
  /** The last entry that a warning has reported as missing from the archive. */
  #warnedIndex = 0;

  constructor(parts: ArchiveManagerParts) {
    this.#parts = parts;
    this.#handover = new ArchiveHandover(parts);
    parts.reclaimer.awaitBackup = (getIndex, caller) =>
      this.#tasks?.flushBeforeDrop(getIndex, FLUSH_TIMEOUT_MS, caller);
  }

  /**
   * Starts or stops the tasks of a leader. It is cheap enough to run after each
   * iteration of the event loop.
   */
  poll(): void {
    const { sections, ownership } = this.#parts;
    if (sections.storage.archive === undefined || this.#isStopped) return;
    const owner = ownership.poll();
    this.#noteLeader();
    if (this.#tasks?.isCurrent === false) {
      this.#backedUpIndex = this.#tasks.backedUpIndex;
      this.#tasks = undefined;
    }
    this.#handover.poll(this.#tasks?.failure);
    ownership.quorumSync.poll();
    if (this.#tasks !== undefined) return this.#tasks.pollIfUrgent();
    if (owner === undefined) return;
    this.#tasks = new LeaderTasks({
      ...this.#parts,
      ...owner,
      counters: this.#counters,
      quorumSync: ownership.quorumSync,
    });
  }

  #noteLeader(): void {
    const { role, leaderId } = this.#parts.loop.leadership;
    if (leaderId !== undefined) this.#isLastLeader = role === "leader";
  }

  /** The state of the backup on this node. It performs no I/O. */
  get status(): ArchiveStatus {
    return this.#tasks?.isCurrent ? this.#tasks.status : {
      isActive: false,
      prefix: this.#parts.storage.prefix,
      backedUpIndex: 0,
      pendingEntries: 0,
      lagMs: 0,
      isLagPartial: false,
      restorePointCount: 0,
      restorableFromMs: undefined,
      restorableToMs: undefined,
      earlierPeriods: [],
      borrowedBytes: 0,
      holds: [],
      lastError: undefined,
      counters: this.#counters,
    };
  }

  /** Checks that the archive is this cluster's, and has every object that it needs. */
  async verify(options: CheckOptions): Promise<ArchiveReport> {
    const { ownership, storage: { prefix } } = this.#parts;
    const denial = await ownership.findDenial();
    const report = await verifyArchive(this.#completeOptions(options));
    // No listing shows the damage inside a pack, and `acceptLoss` needs to know it.
    this.#parts.packs.reportDamage(
      report.problems.map(({ key }) => getObjectName(key)),
    );
    this.#tasks?.reportProblems(report.problems);
    if (denial === undefined) return report;
    const { message } = denial;
    return {
      ...report,
      problems: [
        { kind: "foreign", key: `${prefix}/`, message, lost: [] },
        ...report.problems,
      ],
      restorableIndex: 0,
      restorableFromMs: undefined,
      restorableToMs: undefined,
      earlierPeriods: [],
    };
  }

  /** Resolves to the problems of a copy of the archive that the archive does not have. */
  verifyCopy(options: CheckOptions): Promise<ArchiveProblem[]> {
    const original = this.#parts.storage.getArchive();
    return findCopyProblems(original, this.#completeOptions(options));
  }

  #completeOptions(options: CheckOptions): VerifyArchiveOptions {
    const { storage, manifests, sections, loop, options: { clock } } =
      this.#parts;
    return {
      ...options,
      clusterId: storage.prefix,
      nowMs: clock.wallMs(),
      nowMaxMs: this.#parts.expiryClock.getStampMs(),
      getCurrent: () => ({
        stored: manifests.stored,
        starts: sections.logs,
        isNewest: loop.isCurrentLeader &&
          manifests.stored.manifest.name >= sections.storage.published.name,
      }),
    };
  }

  /**
   * Prepares an orderly stop. A leader uploads its last entries, if the archive
   * responds. Returns undefined on other nodes.
   */
  flush(): Promise<void> | undefined {
    this.#parts.ownership.release();
    return this.#tasks?.flush(
      this.#parts.pendingEntries.applied.index,
      FLUSH_TIMEOUT_MS,
    );
  }

  /**
   * Uploads the last entries of a leader that is about to transfer leadership and stop,
   * because its successor may be stopping too. Returns undefined on other nodes.
   */
  flushBeforeTransfer(): Promise<void> | undefined {
    const { index } = this.#parts.pendingEntries.applied;
    return this.#tasks?.flush(index, FLUSH_TIMEOUT_MS)
      .then(() => this.#warnIfMissing(index));
  }

  /** Warns if the last known leader is this node, and it stops with entries to upload. */
  warnOfPendingEntries(): void {
    const { sections, pendingEntries } = this.#parts;
    if (sections.storage.archive === undefined) return;
    this.#noteLeader();
    if (this.#isLastLeader) this.#warnIfMissing(pendingEntries.applied.index);
  }

  #warnIfMissing(index: number): void {
    const backedUpIndex = Math.max(
      this.#backedUpIndex,
      this.#tasks?.backedUpIndex ?? 0,
    );
    if (index <= Math.max(backedUpIndex, this.#warnedIndex)) return;
    this.#warnedIndex = index;
    this.#parts.options.watcher.warn?.(
      "the backup may lack the last committed entries until another leader uploads them",
      undefined,
      { last_index: `${index}` },
    );
  }

  /** Stops the tasks. Their requests end when the store is closed. */
  cancel(): void {
    this.#isStopped = true;
    this.#handover.stop();
    this.#parts.ownership.cancel();
  }

  /** Resolves when no operation on the ownership is running. Call `cancel` first. */
  async waitUntilIdle(): Promise<void> {
    await this.#parts.ownership.waitUntilIdle();
  }
}
