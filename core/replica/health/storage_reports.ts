/**
 * Tracks the storage health of a group's members. The leader and its followers
 * exchange a `StorageReport` with each heartbeat.
 */
import { formatFullFollowers } from "../../text/full_disks.ts";
import { ProglogError } from "../../errors.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { Log } from "../../log/log.ts";
import { findMember, type NodeId, voterIds } from "../../raft/configuration.ts";
import type {
  Heartbeat,
  HeartbeatResponse,
  PackReport,
  StorageReport,
} from "../../raft/messages.ts";
import { majority } from "../../raft/quorum.ts";
import type { Raft } from "../../raft/raft.ts";
import { BackupLeases } from "./backup_leases.ts";
import type { DiskSpace } from "../disk_space.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import type { MissingRecords } from "./missing_records.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { NewestManifest } from "../pack_store/newest_manifest.ts";
import type { ReplicaLogView } from "../stored/log_view.ts";
import type { Leadership, ReplicaOptions } from "../types.ts";

/** The number of election timeouts for which a report is valid. */
const REPORT_TTL_ELECTION_TIMEOUTS = 2;

/** A follower's last report and the monotonic time at which it arrived. */
interface ReceivedReport {
  /** The report, or undefined if the message had none. */
  readonly report: StorageReport | undefined;
  readonly receivedAtMs: number;
}

/** The dependencies of `StorageReports`. */
export interface StorageReportsParts {
  readonly options: ReplicaOptions;
  readonly log: Pick<Log, "damage">;
  readonly view: ReplicaLogView;
  readonly loop: {
    readonly leadership: Readonly<Leadership>;
    readonly raft: Pick<Raft, "configuration">;
    sendReport(): void;
  };
  readonly space: DiskSpace;
  readonly missing: MissingRecords;
  readonly manifests: ManifestStore;
  readonly newestManifest: NewestManifest;
  readonly storage: { readonly lacksLocalPacks: boolean };
}

/** The fields of a `PackReport` that the `PackManager` supplies. */
type PackProgress = Pick<
  PackReport,
  "wantedIndex" | "erasedIndex" | "isAdopting" | "pressure"
>;

/** The latest storage reports of this node, its leader and its followers. */
export class StorageReports {
  /**
   * Returns this node's progress in packing, erasing and installing manifests.
   * The `PackManager` replaces this default.
   */
  getPackProgress: () => PackProgress = () => ({
    wantedIndex: logIndex(0),
    erasedIndex: logIndex(0),
    isAdopting: false,
  });
  /** The value of `PackReport.archiveAccess` in this node's next report. */
  archiveAccess: PackReport["archiveAccess"];
  /** Returns the state of the sync that precedes a backup, if it is needed. */
  getSyncReport: () => PackReport["sync"] = () => undefined;
  /** Returns the value of `PackReport.origin` in this node's next report. */
  getOriginReport: () => PackReport["origin"] = () => undefined;
  /** The backups that this node serves, and reports to the leader. */
  readonly backupLeases: BackupLeases;
  readonly #parts: StorageReportsParts;
  readonly #followers = new Map<NodeId, ReceivedReport>();
  /** The monotonic time at which this node last gained or lost leadership. */
  #clearedAtMs = -Infinity;
  #leader: StorageReport | undefined;
  #majorityFullError: ProglogError | undefined;

  constructor(parts: StorageReportsParts) {
    this.#parts = parts;
    this.backupLeases = new BackupLeases(
      parts.options.clock,
      () => parts.loop.sendReport(),
    );
  }

  /** The state of this node's own storage. */
  get local(): StorageReport {
    const { options, view, space, missing, storage } = this.#parts;
    const isLowOnSpace = options.appendGate?.error !== undefined;
    const unrepairableIndex = this.#unrepairableIndex;
    return {
      space: space.fullError !== undefined
        ? "full"
        : isLowOnSpace
        ? "low"
        : "ok",
      baseIndex: unrepairableIndex ?? view.start.index,
      hasMissingRecords: missing.mayExist || unrepairableIndex !== undefined ||
        storage.lacksLocalPacks,
    };
  }

  /**
   * The last index of a damaged range of entries that cannot be repaired, or
   * undefined if there is none. Repair must begin at the first entry of a
   * range, which is impossible once all peers have dropped that entry. This
   * node then reports the records up to this index as missing.
   */
  get #unrepairableIndex(): LogIndex | undefined {
    const { log: { damage }, view } = this.#parts;
    if (damage.ranges.length === 0) return undefined;
    const peerReports = this.#leader === undefined
      ? Array.from(this.followers(), ([, report]) => report)
      : [this.#leader];
    const peerBaseIndex = Math.min(
      ...peerReports.filter((peer) => !peer.hasMissingRecords)
        .map((peer) => peer.baseIndex),
    );
    const localBaseIndex = view.start.index;
    return damage.ranges.find(({ firstIndex, lastIndex }) =>
      firstIndex <= peerBaseIndex &&
      Math.max(peerBaseIndex, localBaseIndex) < lastIndex
    )?.lastIndex;
  }

  /**
   * The report for the next heartbeat or heartbeat response. A leader also
   * reports "full" if full disks prevent a majority from writing.
   */
  get outgoing(): StorageReport {
    const packs = this.#packReport;
    const local = { ...this.local, ...(packs && { packs }) };
    return this.#majorityFullError === undefined
      ? local
      : { ...local, space: "full" };
  }

  /** The state of this node's packs, or undefined if it has nothing to report. */
  get #packReport(): PackReport | undefined {
    const { stored: { manifest }, staged } = this.#parts.manifests;
    const progress = this.getPackProgress();
    const sync = this.getSyncReport();
    const origin = this.getOriginReport();
    const isServingBackup = this.backupLeases.isActive;
    const isUnused = manifest.name === "" && staged === undefined &&
      progress.wantedIndex === 0 && progress.erasedIndex === 0 &&
      !progress.isAdopting && this.archiveAccess === undefined &&
      sync === undefined && origin === undefined && !isServingBackup;
    return isUnused ? undefined : {
      ...progress,
      manifestName: manifest.name,
      manifestIndex: manifest.index,
      stagedIndex: staged?.manifest.index ?? logIndex(0),
      isOnMajority: this.isManifestOnMajority,
      ...(this.archiveAccess && { archiveAccess: this.archiveAccess }),
      ...(sync && { sync }),
      ...(isServingBackup && { isServingBackup }),
      ...(origin && { origin }),
    };
  }

  /**
   * Whether this node is the leader, and a majority of the voters has installed
   * this node's manifest with all of its local packs.
   */
  get isManifestOnMajority(): boolean {
    return this.hasMajorityInstalled(
      this.#parts.manifests.stored.manifest.name,
    );
  }

  /**
   * Reports whether a majority of the voters has installed the named manifest
   * or a later one, and lacks no records or local packs. It assumes that this
   * node has installed that manifest. Always false on a follower, which
   * receives no reports from other followers.
   */
  hasMajorityInstalled(name: string): boolean {
    const { loop: { leadership, raft }, storage } = this.#parts;
    if (leadership.role !== "leader") return false;
    const holders = new Set(
      this.followers().filter(([, { packs, hasMissingRecords }]) =>
        (packs?.manifestName ?? "") >= name && !hasMissingRecords
      ).map(([id]) => id),
    );
    if (!storage.lacksLocalPacks) holders.add(this.#parts.options.nodeId);
    const voters = voterIds(raft.configuration);
    return voters.filter((id) => holders.has(id)).length >=
      majority(voters.length);
  }

  /**
   * Reports whether all other members, including learners, have installed the named
   * manifest or a later one.
   */
  haveAllInstalled(name: string): boolean {
    const { loop: { raft }, options: { nodeId } } = this.#parts;
    const reports = new Map(this.followers());
    return raft.configuration.members.every(({ id }) =>
      id === nodeId || (reports.get(id)?.packs?.manifestName ?? "") >= name
    );
  }

  /**
   * Reports whether a follower is known to have packs that cover the entries up
   * to `index`, so that it may replace its log with a snapshot.
   */
  hasPacksUpTo(id: NodeId, index: LogIndex): boolean {
    const { manifestIndex = 0, stagedIndex = 0 } =
      this.#followers.get(id)?.report?.packs ?? {};
    return Math.max(manifestIndex, stagedIndex) >= index;
  }

  /**
   * The highest log index up to which a follower needs the leader to pack
   * entries, or 0 if none does. A follower that is missing records needs packs
   * up to its base index, because it has dropped those entries and can recover
   * their records only from packs.
   */
  get wantedIndex(): number {
    let index = 0;
    for (const [, report] of this.followers()) {
      const missingIndex = report.hasMissingRecords ? report.baseIndex : 0;
      index = Math.max(index, missingIndex, report.packs?.wantedIndex ?? 0);
    }
    return index;
  }

  /**
   * Whether any member serves a backup. A new leader briefly assumes so for a member
   * that has not reported, which also gives that member's clients time to fail over.
   */
  get mayHaveBackup(): boolean {
    const { members } = this.#parts.loop.raft.configuration;
    const isUnknown = this.#followers.size < members.length - 1 &&
      this.#isFresh({ report: undefined, receivedAtMs: this.#clearedAtMs });
    return isUnknown || this.backupLeases.isActive ||
      this.followers().some(([, { packs }]) => packs?.isServingBackup);
  }

  /** Whether this disk is full, or the leader rejects records for lack of space. */
  get isLowOnSpace(): boolean {
    const { loop, space, options } = this.#parts;
    if (space.fullError !== undefined) return true;
    return loop.leadership.role === "leader"
      ? (options.appendGate?.error ?? this.#majorityFullError) !== undefined
      : (this.#leader?.space ?? "ok") !== "ok";
  }

  /**
   * The last report received from a leader, or undefined if there has been none
   * since this node last gained or lost leadership.
   */
  get leader(): StorageReport | undefined {
    return this.#leader;
  }

  /**
   * The error with which this leader rejects writes that free no space, or
   * undefined if it accepts all writes.
   */
  get fullError(): ProglogError | undefined {
    return this.#parts.space.fullError ?? this.#majorityFullError;
  }

  /**
   * Yields the unexpired reports of followers. There are none unless this node
   * is the leader.
   */
  *followers(): Generator<[NodeId, StorageReport]> {
    for (const [id, received] of this.#followers) {
      const { report } = received;
      if (report !== undefined && this.#isFresh(received)) yield [id, report];
    }
  }

  /** Stores the report from a message of the current term. */
  receive(message: Heartbeat | HeartbeatResponse): void {
    const { options: { clock }, loop: { leadership, raft } } = this.#parts;
    const { from, term, storage: report } = message;
    if (term !== leadership.term) return;
    if (message.kind === "heartbeat") {
      if (from !== leadership.leaderId) return;
      this.#leader = report;
      this.#parts.newestManifest.recordLeaderReport(report);
      return;
    }
    const isFollower = leadership.role === "leader" &&
      findMember(raft.configuration, from) !== undefined;
    if (!isFollower) return;
    this.#followers.set(from, { report, receivedAtMs: clock.monotonicMs() });
    if (report?.space === "full" || this.#majorityFullError !== undefined) {
      this.#majorityFullError = this.#checkMajority();
    }
  }

  /**
   * Stops rejecting writes for the full disks of followers if this node has become the
   * only voter, since no further report may arrive. Reports whether it did.
   */
  resumeIfSoleVoter(): boolean {
    if (this.#majorityFullError === undefined) return false;
    if (voterIds(this.#parts.loop.raft.configuration).length > 1) return false;
    this.#majorityFullError = this.#checkMajority();
    return this.#majorityFullError === undefined;
  }

  /**
   * Discards all reports. Must be called when this node gains or loses
   * leadership.
   */
  clear(): void {
    this.#followers.clear();
    this.#clearedAtMs = this.#parts.options.clock.monotonicMs();
    this.#leader = undefined;
    this.#majorityFullError = undefined;
  }

  /**
   * Returns an error if no entry can be committed without a follower whose disk
   * is full. It names those followers, and this node if it is low on space too.
   */
  #checkMajority(): ProglogError | undefined {
    const { options, loop: { raft: { configuration } } } = this.#parts;
    const voters = voterIds(configuration);
    const fullNodeNames: string[] = [];
    let writableCount = 0;
    for (const id of voters) {
      const received = this.#followers.get(id);
      if (id === options.nodeId) writableCount += 1;
      else if (received === undefined || !this.#isFresh(received)) continue;
      else if (received.report?.space !== "full") writableCount += 1;
      else fullNodeNames.push(findMember(configuration, id)?.name ?? id);
    }
    if (
      fullNodeNames.length === 0 || writableCount >= majority(voters.length)
    ) {
      return undefined;
    }
    // A leader that is low on space rejects records even after its followers have recovered.
    if (options.appendGate?.error !== undefined) {
      const { nodeId } = options;
      fullNodeNames.unshift(findMember(configuration, nodeId)?.name ?? nodeId);
    }
    return new ProglogError(
      "disk_full",
      `Cannot append: ${formatFullFollowers(fullNodeNames)}`,
      { outcome: "not_done" },
    );
  }

  #isFresh({ receivedAtMs }: ReceivedReport): boolean {
    const { options } = this.#parts;
    const ageMs = options.clock.monotonicMs() - receivedAtMs;
    return ageMs < REPORT_TTL_ELECTION_TIMEOUTS * getElectionTimeoutMs(options);
  }
}
