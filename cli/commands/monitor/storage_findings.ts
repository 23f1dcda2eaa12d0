/** Derives the problems of a cluster's packs and archive from a snapshot. */
import { formatDuration, formatSize } from "../../../core/units.ts";
import type { StorageStatus } from "../../../net/rpc/gen/proglog/v1/storage_pb.ts";
import type { ClusterSnapshot } from "./cluster_snapshot.ts";
import type { Finding } from "./finding.ts";

/** A backup is late if it exceeds its interval by this much. */
const BACKUP_GRACE_MS = 60_000;

type Problem = [problem: string, remedy: string];

/**
 * Returns the storage status of the leader or, without one, of any node. It is
 * undefined if all reachable nodes run a version before 0.4.0.
 */
export function findClusterStorage(
  { nodes }: ClusterSnapshot,
): StorageStatus | undefined {
  return nodes.find(({ role }) => role === "leader")?.status?.storage ??
    nodes.find(({ status }) => status?.storage)?.status?.storage;
}

/** Returns the storage problems of all nodes. None of them stops writes. */
export function checkStorage(
  { nodes }: ClusterSnapshot,
  nowMs: number,
): Finding[] {
  return nodes.flatMap(({ name, status }) => {
    if (status?.storage === undefined) return [];
    return [...checkNodeStorage(status.storage, nowMs)].map((
      [problem, remedy],
    ): Finding => ({ severity: "care", node: name, problem, remedy }));
  });
}

function* checkNodeStorage(
  storage: StorageStatus,
  nowMs: number,
): Iterable<Problem> {
  if (storage.error !== "") yield describePackingError(storage);
  if (storage.damagedPackCount > 0n) yield describeDamage(storage);
  yield* checkBackup(storage);
  const overdueMs = nowMs - Number(storage.erasureDeadlineMs);
  if (storage.erasureDeadlineMs > 0n && overdueMs > 0) {
    yield [
      `has not erased deleted records, ${
        formatDuration(overdueMs)
      } after the deadline`,
      "Run `proglog storage pack`, which shows what blocks the erasure",
    ];
  }
}

function* checkBackup({ backup, settings }: StorageStatus): Iterable<Problem> {
  if (backup === undefined) return;
  const lagMs = Number(backup.lagMs);
  const lagNote = `the backup is ${formatDuration(lagMs)} behind`;
  if (backup.error !== "") {
    yield [
      `cannot use the archive${
        lagMs > 0 ? `, and ${lagNote}` : ""
      }: ${backup.error}`,
      "The backup resumes automatically when the cause is fixed",
    ];
  } else if (lagMs > Number(settings?.backupIntervalMs) + BACKUP_GRACE_MS) {
    yield [
      `uploads too slowly: ${lagNote}`,
      "Check the archive and the network to it; a restore would lack the newest records",
    ];
  }
}

function describePackingError(storage: StorageStatus): Problem {
  if (storage.isBlockedByFeatureLevel) {
    return [
      `cannot pack, so only fully dead segments are freed: ${storage.error}`,
      "Upgrade and start all nodes, and remove a pin with `proglog feature-level unpin`",
    ];
  }
  return [
    `cannot pack its ${
      formatSize(Number(storage.segmentBytes))
    } of segments: ${storage.error}`,
    "Packing resumes automatically when the cause is fixed; until then the segments grow",
  ];
}

function describeDamage(storage: StorageStatus): Problem {
  const { damagedPackCount: count, damagedPacks: [firstName] } = storage;
  return [
    count === 1n
      ? `has a missing or damaged pack, ${firstName}`
      : `has ${count} missing or damaged packs, such as ${firstName}`,
    storage.archive === undefined
      ? "It copies packs from nodes that have them. If every node lacks one, accept the loss with `proglog trim`"
      : "Run `proglog storage verify` to list the affected records, then restore the objects or accept the loss with `proglog trim`",
  ];
}
