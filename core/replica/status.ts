/** Computes a replica's status and statistics for operators and metrics. */
import { isCold } from "../cold_read.ts";
import type {
  FollowerStatus,
  ReplicaStatus,
} from "../cluster/replica_status.ts";
import type { Clock } from "../env.ts";
import type { ProglogError } from "../errors.ts";
import { DEFAULT_LOG_ID, type LogIndex, logIndex } from "../ids.ts";
import { describeDamage } from "../log/damage.ts";
import type { Entry } from "../log/entry.ts";
import type { Log } from "../log/log.ts";
import type { PeerStatus } from "../raft/status.ts";
import type { ReadyWorker } from "./loop/ready_worker.ts";
import type { ReadBarriers } from "./reads/read_barriers.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import type { MissingRecords } from "./health/missing_records.ts";
import type { Proposals } from "./proposals/proposals.ts";
import type { ReplicaReader } from "./reads/reader.ts";
import type { Repair } from "./repair/repair.ts";
import { tryReadEntry } from "./stored/read_entry.ts";
import type { Recovered } from "./stored/recover.ts";
import type { Passes } from "./tasks/passes.ts";
import { findPossibleLoss } from "../cluster/possible_loss.ts";

/** Returns the Raft status of a replica, including the lag of each follower. */
export function getReplicaStatus(
  { loop, worker, missing }: {
    readonly loop: ReplicaLoop;
    readonly missing: MissingRecords;
    readonly worker: ReadyWorker;
  },
  { log, pendingEntries, sections }: Recovered,
  clock: Clock,
): ReplicaStatus {
  const { peers, ...raft } = loop.raft.status;
  const nowMs = clock.wallMs();
  // Raft learns the time only from messages and ticks.
  const idleMs = Math.max(0, clock.monotonicMs() - loop.raft.nowMs);
  return {
    ...raft,
    followers: peers.map((peer) => ({
      ...peer,
      silentMs: peer.silentMs + idleMs,
      ...estimateLag(
        { log, pendingEntries },
        { matchIndex: peer.presumedIndex, nowMs },
      ),
      blockedBy: missing.mayExist && peer.state === "snapshot"
        ? "a snapshot, because the leader lacks live records"
        : describeBlockingDamage(log, peer),
    })),
    lastSyncMs: worker.syncer.lastSyncMs,
    possibleLoss: findPossibleLoss(sections.logs, loop.raft.forcedElections),
  };
}

/**
 * Describes the damaged range that blocks replication to a follower, if there
 * is one.
 */
function describeBlockingDamage(
  log: Log,
  { matchIndex }: PeerStatus,
): string | undefined {
  const range = log.damage.find(matchIndex + 1);
  return range === undefined ? undefined : describeDamage(range);
}

/**
 * Returns the storage statistics and metrics of a replica. `appendError` is the
 * reason why appends are rejected, if they are.
 */
export function getReplicaStats(
  {
    reader,
    worker,
    repair,
    requests: { proposals, barriers },
    missing,
    passes,
  }: {
    readonly missing: MissingRecords;
    readonly reader: ReplicaReader;
    readonly worker: ReadyWorker;
    readonly repair: Repair;
    readonly requests: {
      readonly proposals: Proposals;
      readonly barriers: ReadBarriers;
    };
    readonly passes: Passes;
  },
  { log }: Recovered,
  appendError: ProglogError | undefined,
) {
  return {
    lowestOffset: reader.lowestOffset(DEFAULT_LOG_ID),
    nextOffset: reader.endOffset(DEFAULT_LOG_ID),
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    segmentCount: log.segmentStats().length,
    sizeBytes: log.sizeBytes,
    /** The reason why appends are rejected, or "" if they are accepted. */
    appendBlocked: appendError?.message ?? "",
    damage: log.damage.ranges,
    /** The consequences of unrepaired damage, or "" if there are none. */
    atRisk: repair.unreplayed.riskDescription,
    /** The first range of retained records that is missing on this node. */
    gap: missing.gap,
    /** The last complete pass of each long task. */
    passes: passes.status,
    /** Metrics, accumulated since the replica was opened. */
    measures: {
      syncSeconds: worker.syncer.durationSeconds,
      slowSyncs: worker.syncer.slowSyncs,
      batchRecords: proposals.recordsPerBatch,
      commitSeconds: proposals.commitSeconds,
      pendingBytes: proposals.pendingBytes,
      pendingCount: proposals.pendingCount,
      failedCount: proposals.failedCount,
      failedReads: barriers.failedCount,
      /** The bytes of records proposed on this node, per log. */
      proposedBytesByLog: proposals.proposedBytes,
      writtenBytes: worker.writtenBytes,
      readBytes: reader.readBytes.total,
      /** The bytes of records read on this node, per log. */
      readBytesByLog: reader.readBytes,
    },
  };
}

/**
 * Estimates how far a follower with the given match index lags behind the log.
 */
function estimateLag(
  { log, pendingEntries }: Pick<Recovered, "log" | "pendingEntries">,
  follower: { readonly matchIndex: LogIndex; readonly nowMs: number },
): Pick<
  FollowerStatus,
  "lagRecords" | "isLagEstimated" | "lagBytes" | "lagMs"
> {
  if (follower.matchIndex >= log.lastIndex) {
    return { lagRecords: 0, isLagEstimated: false, lagBytes: 0, lagMs: 0 };
  }
  const from = logIndex(Math.max(follower.matchIndex + 1, log.firstIndex));
  const lagBytes = estimateBytesFrom(log, from);
  // The age is unknown if the entry is unreadable, or is a bootstrap entry without a time.
  const { appendTimeMs = 0 } = readEntryIfInMemory(log, from) ?? {};
  return {
    lagRecords: pendingEntries.countRecordsFrom(from),
    // The count also omits the entries that the log no longer has.
    isLagEstimated: from > follower.matchIndex + 1 ||
      !pendingEntries.hasCachedSize(from),
    lagBytes,
    lagMs: appendTimeMs === 0 ? 0 : Math.max(0, follower.nowMs - appendTimeMs),
  };
}

/**
 * Estimates the size of the log from `from` on, assuming equally sized entries
 * within a segment.
 */
function estimateBytesFrom(log: Log, from: LogIndex): number {
  return log.segmentStats().reduce((sum, segment) => {
    const { firstIndex, lastIndex, sizeBytes } = segment;
    const count = lastIndex - firstIndex + 1;
    const missingCount = lastIndex - Math.max(from, firstIndex) + 1;
    return missingCount <= 0
      ? sum
      : sum + Math.round(sizeBytes * missingCount / count);
  }, 0);
}

/**
 * Returns the entry at `index`, or undefined if it is unreadable or not in
 * memory yet. A status request must neither fail nor block on disk I/O.
 */
function readEntryIfInMemory(log: Log, index: LogIndex): Entry | undefined {
  const entry = tryReadEntry(log, index);
  return isCold(entry) ? undefined : entry;
}
