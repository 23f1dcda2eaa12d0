/**
 * Frees disk space by dropping the oldest segments once committed entries show
 * that they hold no live record. The base moves first, durably; then the files
 * are removed. Live records that pin a segment are moved by carry_forward.ts.
 * Nothing here changes where a log starts.
 */
import type { AppliedState } from "../cluster/applied_state.ts";
import type { Sections } from "../cluster/sections.ts";
import { isProglogError } from "../errors.ts";
import { type LogIndex, logIndex } from "../ids.ts";
import type { Log } from "../log/log.ts";
import { SEGMENT_HEADER_BYTES } from "../log/segment_header.ts";
import { CarryForward } from "./carry_forward.ts";
import type { DiskSpace } from "./disk_space.ts";
import { electionTimeoutOf } from "./election_timeout.ts";
import { stopping } from "./errors.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import type { MissingRecords } from "./missing_records.ts";
import type { Proposals } from "./proposals/proposals.ts";
import type { Repair } from "./repair/repair.ts";
import type { StorageReports } from "./storage_reports.ts";
import type { Checkpoints } from "./stored/checkpoints.ts";
import type { ReplicaLogView } from "./stored/log_view.ts";
import type { OpenEntries } from "./stored/open_entries.ts";
import type { SnapshotStore } from "./stored/snapshot_store.ts";
import type { ReplicaOptions } from "./types.ts";

/** A follower that was silent for longer does not delay carrying. */
const SILENT_MAX_MS = 2_000;
/** When space is short, the active segment is sealed if it has this share of the log. */
const SEAL_SHARE_MIN = 1 / 16;
const SEAL_BYTES_MIN = 1024 * 1024;

export interface SegmentReclaimerParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly snapshots: SnapshotStore;
  readonly openEntries: OpenEntries;
  readonly sections: Sections;
  readonly view: ReplicaLogView;
  readonly loop: ReplicaLoop;
  readonly space: DiskSpace;
  readonly missing: MissingRecords;
  readonly reports: StorageReports;
  readonly repair: Repair;
  readonly proposals: Proposals;
  readonly checkpoints: Checkpoints;
  readonly installer: { readonly isResetting: boolean };
  readonly onFailure: (cause: unknown) => void;
}

export class SegmentReclaimer {
  readonly #parts: SegmentReclaimerParts;
  readonly #carrying: CarryForward;
  /** The number of written bytes after which there may be a new segment. */
  #nextSegmentAtBytes = 0;
  #cancelPoll: (() => void) | undefined;
  #isStopped = false;
  /** The last change of the segments; they run one at a time. */
  #running: Promise<unknown> = Promise.resolve();

  constructor(parts: SegmentReclaimerParts) {
    this.#parts = parts;
    this.#carrying = new CarryForward({
      ...parts,
      mayRun: () => this.#mayCarry,
      isSpaceShort: () => this.#isSpaceShort,
      requestedIndex: () => this.#requestedIndex,
      seal: () => this.#serialize(() => this.#seal()),
      drop: () => this.#dropBefore(() => this.#deadBefore),
    });
    parts.repair.onDead = (base) => {
      this.#serialize(() => this.#adopt(base)).catch(ignoreReported);
    };
  }

  /** Called after each turn with the number of bytes written since the start. */
  written(bytes: number): void {
    if (bytes < this.#nextSegmentAtBytes) return;
    const { options: { config }, space } = this.#parts;
    this.#nextSegmentAtBytes = bytes + config.segmentBytesMax;
    space.check();
    this.#carrying.start();
  }

  /** Drops dead segments and starts carrying if that is due. Never rejects. */
  async maintain(): Promise<void> {
    if (this.#isSpaceShort && this.#isActiveSegmentLarge) {
      await this.#serialize(() => this.#seal()).catch(ignoreReported);
    }
    await this.#dropBefore(() => this.#deadBefore).catch(ignoreReported);
    this.#parts.space.check();
    this.#carrying.start();
  }

  /** Runs `maintain` often while writes or a follower wait for it. */
  pollIfUrgent(): void {
    if (this.#isStopped || this.#cancelPoll !== undefined) return;
    if (!this.#isSpaceShort && this.#requestedIndex === 0) return;
    const { options, onFailure } = this.#parts;
    const delayMs = electionTimeoutOf(options) / 2;
    this.#cancelPoll = options.scheduler.after(delayMs, () => {
      this.maintain().then(() => {
        this.#cancelPoll = undefined;
        this.pollIfUrgent();
      }).catch(onFailure);
    });
  }

  /**
   * Drops dead segments after an operator's trim, also with damaged entries that
   * no node can repair. Resolves to the bytes freed. Rejects with `unavailable`
   * if another node may have the damaged entries, and with `disk_full`.
   */
  async reclaimAfterTrim(): Promise<number> {
    const { sections, repair } = this.#parts;
    if (sections.isSuspended) await repair.run();
    const bytes = await this.#dropBefore(() =>
      sections.isSuspended ? this.#deadBeforeDespiteDamage : this.#deadBefore
    );
    this.#carrying.start();
    return bytes;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelPoll?.();
    await this.#running;
  }

  /** Whether this disk is full, or the leader rejects records for lack of space. */
  get #isSpaceShort(): boolean {
    const { loop, reports, space } = this.#parts;
    const isLeader = loop.leadership.role === "leader";
    const leader = isLeader ? reports.outgoing : reports.leader;
    return space.fullError !== undefined || (leader?.space ?? "ok") !== "ok";
  }

  /** The highest base of a follower that lacks live records; 0 if there is none. */
  get #requestedIndex(): number {
    let index = 0;
    for (const [, report] of this.#parts.reports.followers()) {
      if (report.hasMissingRecords) index = Math.max(index, report.baseIndex);
    }
    return index;
  }

  /** A follower that is receiving the base would start over if the base moved. */
  get #mayCarry(): boolean {
    const { loop, sections, missing } = this.#parts;
    return loop.isCurrentLeader && !this.#isStopped && !sections.isSuspended &&
      !missing.exist &&
      !loop.raft.status.peers.some(({ state, silentMs }) =>
        state === "snapshot" && silentMs < SILENT_MAX_MS
      );
  }

  /** The first entry to keep: the start of the first segment that may be live. */
  get #deadBefore(): LogIndex {
    const { sections, log } = this.#parts;
    if (sections.isSuspended) {
      return this.#isDamageDead
        ? this.#deadBeforeDespiteDamage
        : log.firstIndex;
    }
    const liveFrom = Math.max(
      sections.logs.firstLiveIndex(),
      this.#leaderLiveFrom,
    );
    const keepFrom = Math.min(liveFrom, this.#firstUnapplied);
    return log.segmentFacts().findLast(({ firstIndex }) =>
      firstIndex <= keepFrom
    )?.firstIndex ?? log.firstIndex;
  }

  /**
   * A follower with a full disk may have no space for the entries that would
   * tell it of a trim. It relies on the leader's base, as a snapshot does.
   */
  get #leaderLiveFrom(): number {
    const { space, reports: { leader } } = this.#parts;
    if (space.fullError === undefined || leader === undefined) return 0;
    return leader.hasMissingRecords ? 0 : leader.baseIndex + 1;
  }

  /**
   * The first entry to keep while damage hides commands. It need not start a
   * segment: a base after the damage is enough to execute commands again.
   */
  get #deadBeforeDespiteDamage(): LogIndex {
    const { sections: { logs }, repair, log } = this.#parts;
    const isLost = repair.unread.ranges.every((range) => repair.isLost(range));
    if (!isLost) return log.firstIndex;
    return logIndex(
      Math.min(
        logs.firstLiveIndex(),
        logs.firstIndexOfUnknownLogs,
        this.#firstUnapplied,
      ),
    );
  }

  /** Whether the damaged entries are known to hold only records that are deleted. */
  get #isDamageDead(): boolean {
    const { sections: { logs }, repair } = this.#parts;
    return repair.unread.ranges.every(({ mayHoldCommand = true, ends = [] }) =>
      !mayHoldCommand &&
      [...ends].every(([id, end]) => end <= (logs.startOffset(id) ?? 0))
    );
  }

  get #firstUnapplied(): number {
    return this.#parts.openEntries.applied.index + 1;
  }

  get #isActiveSegmentLarge(): boolean {
    const { log, options: { config } } = this.#parts;
    const { sizeBytes = 0 } = log.segmentFacts().at(-1) ?? {};
    const bytesMin = Math.min(SEAL_BYTES_MIN, config.segmentBytesMax / 4);
    return sizeBytes >= Math.max(bytesMin, SEAL_SHARE_MIN * log.sizeBytes);
  }

  /** Starts a new segment, because the active one cannot be dropped. */
  #seal(): Promise<void> {
    const { log, space } = this.#parts;
    return space.writeMetadata(SEGMENT_HEADER_BYTES, () => log.mender.seal());
  }

  /** Drops the entries before the index that `plan` returns when its turn comes. */
  #dropBefore(plan: () => LogIndex): Promise<number> {
    const { snapshots, openEntries, repair, log, space } = this.#parts;
    return this.#serialize(async () => {
      const index = logIndex(plan() - 1);
      if (index <= snapshots.current.at.index) return;
      // The trims and copies that make these entries dead must survive a power
      // loss here, whatever the fsync policy.
      if (log.durableIndex < openEntries.applied.index) await log.sync();
      if (log.durableIndex < index) return;
      // A restart must apply them at once, or the dropped records seem missing.
      await this.#parts.checkpoints.syncHint();
      const state = await snapshots.moveTo(index, {
        configurations: () => openEntries.configurations,
        repair,
        space,
      });
      if (state !== undefined) await this.#startWith(state);
    });
  }

  /** Takes the base of a peer that has dropped entries which are damaged here. */
  async #adopt(base: AppliedState): Promise<void> {
    const { snapshots, options, log, space } = this.#parts;
    // Two logs are equal up to an entry that both know to be committed.
    const { index } = base.at;
    if (index >= this.#firstUnapplied || index > log.durableIndex) return;
    const state = await snapshots.adopt(base, space);
    if (state === undefined) return;
    await this.#startWith(state);
    options.watcher.noticed?.(
      "dropped damaged entries that no log needs any more, as other nodes did",
    );
  }

  /** Removes the segments before a base that is durable. */
  async #startWith(state: AppliedState): Promise<void> {
    const { snapshots, openEntries, view, loop, log, missing } = this.#parts;
    const { index } = state.at;
    await loop.call(() => {
      if (snapshots.current !== state) return;
      view.startWith(state);
      openEntries.startAfter(index);
      missing.check();
    });
    await log.dropBefore(logIndex(index + 1));
    // The reserve takes the freed space before another program can.
    this.#parts.space.check();
  }

  /** Runs a change after those before it, and resolves to the bytes that it freed. */
  #serialize(change: () => Promise<void>): Promise<number> {
    const { log, installer, onFailure } = this.#parts;
    const run = async (): Promise<number> => {
      if (this.#isStopped) throw stopping();
      if (installer.isResetting) return 0;
      const { sizeBytes } = log;
      await change();
      return Math.max(0, sizeBytes - log.sizeBytes);
    };
    const running = this.#running.then(run);
    this.#running = running.catch((error) => {
      // After any other failure the log accepts no more writes.
      const isTransient = isProglogError(error, "disk_full") ||
        isProglogError(error, "unavailable");
      if (!isTransient) onFailure(error);
    });
    return running;
  }
}

/** Ignores an error of `#serialize`, which has reported those that are fatal. */
function ignoreReported(): void {}
