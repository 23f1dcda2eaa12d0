/**
 * Derives the problems of one node from its status. `proglog status` and the
 * console's header both use these checks, so this file must run in a browser.
 */
import { formatEntryCount } from "../../core/cluster/tables.ts";
import { quoteName } from "../../core/names.ts";
import { majority } from "../../core/raft/quorum.ts";
import { DAY_MS } from "../../core/timing/time.ts";
import { parseFullFollowers } from "../../core/text/full_disks.ts";
import {
  parseStopReason,
  type StopReason,
} from "../../core/text/stopped_replicas.ts";
import { formatDuration, formatSize } from "../../core/text/units.ts";
import type { GetStatusResponse } from "../../net/rpc/gen/proglog/v1/admin_pb.ts";
import type { Json } from "./message_json.ts";
import { formatNames } from "../text/names.ts";
import {
  formatSubject,
  formatUsedPercent,
  isNearLimit,
  listTables,
  type NodeTable,
} from "./table_usage.ts";
import {
  describePartition,
  parsePartition,
} from "../../core/text/vocabulary.ts";

const CERTIFICATE_DAYS_MIN = 30;
const FREE_BYTES_MIN = 1e9;
/** The used part of a memory budget that is a problem, as in the alert ProglogMemoryLow. */
const MEMORY_RATIO_MAX = 0.9;
/** A backup is late if it exceeds its interval by this much. */
const BACKUP_GRACE_MS = 60_000;
/** The age at which a transaction is a problem, as in the alert ProglogTransactionOpen. */
const TRANSACTION_AGE_MAX_MS = 5 * 60_000;

/** The status of a node, as a protobuf message or in its JSON form. */
type Status = GetStatusResponse | Json<GetStatusResponse>;
/** The oldest open transaction, which the leader reports. */
export type OpenTransaction = NonNullable<Status["oldestTransaction"]>;
type StorageStatus = NonNullable<Status["storage"]>;

/** A problem of a node that needs the attention of an operator. */
export interface NodeProblem {
  readonly kind:
    | "certificate"
    | "ca"
    | "certificate_usable"
    | "low_disk"
    | "low_memory"
    | "saturated"
    | "full_table"
    | "restoring"
    | "retention_paused"
    | "disk_writable"
    | "records_complete"
    | "access_current"
    | "drained"
    | "stopping"
    | "failed_check"
    | "damaged_log"
    | "at_risk"
    | "discarded"
    | "late_erasure"
    | "packing"
    | "throttled"
    | "open_transaction"
    | "damaged_pack"
    | "archive"
    | "archive_access"
    | "late_backup";
  /** A short description, such as "cannot use the archive". */
  readonly summary: string;
  /** The cause or the extent of the problem, which may be long. */
  readonly detail?: string;
  /** The name of the table, for "full_table". */
  readonly table?: string;
  /** The transactional ID, for "open_transaction". */
  readonly transaction?: string;
}

/** Yields the problems of a node, except those of its packs and the archive. */
export function* checkNodeStatus(
  status: Status,
  nowMs: number,
): Iterable<NodeProblem> {
  // A transaction that fills the disk comes first, because it causes other problems.
  const fillingId = findFillingTransaction(status);
  if (fillingId !== undefined) {
    yield describeFillingTransaction(fillingId, status);
  }
  const freeBytes = Number(status.diskFreeBytes);
  const isDiskLow = freeBytes < FREE_BYTES_MIN;
  for (const { name, problem } of status.failedChecks) {
    const isFull = isDiskLow && name === "disk_writable" && hasFullDisk(status);
    yield {
      ...describeFailedCheck({ name, problem }),
      ...(isFull && { kind: "low_disk" }),
      ...(name === "disk_writable" && isFollower(status) &&
        { summary: "would reject appends as the leader" }),
      detail: problem.replace(/^Cannot append: /, ""),
    };
  }
  yield* checkCertificates(status, nowMs);
  if (isDiskLow && !hasFullDisk(status)) {
    yield {
      kind: "low_disk",
      summary: `has ${formatSize(freeBytes)} left on its disk`,
    };
  }
  yield* checkMemory(status);
  if (status.eventLoop?.isSaturated) {
    yield {
      kind: "saturated",
      summary: "has a nearly saturated event loop",
      detail: `its one thread was ${
        formatUtilization(status.eventLoop)
      } busy in the last minute`,
    };
  }
  yield* checkLogs(status);
  if (status.restoringLogCount > 0) {
    const names = formatLogNames(
      status.restoringLogs,
      status.restoringLogCount,
    );
    yield {
      kind: "restoring",
      summary: `the restore of ${names} is incomplete`,
      detail: "producers, groups and workers wait until it is complete",
    };
  }
  if (status.pausedLogCount > 0) {
    yield {
      kind: "retention_paused",
      summary: `a restore or copy has paused the retention of ${
        formatLogNames(status.pausedLogs, status.pausedLogCount)
      }`,
      detail: "a paused topic keeps its records, and grows without limit",
    };
  }
  const oldest = status.oldestTransaction;
  if (oldest && oldest.id !== fillingId && isOverdue(oldest)) {
    yield describeOpenTransaction(oldest);
  }
  yield* listTables([{ status }]).filter(isNearLimit).map(describeFullTable);
}

/** Formats the partitions that the first of `count` logs hold, and counts the rest. */
function formatLogNames(logs: readonly string[], count: number): string {
  const partitions = logs.map((log) => parsePartition(log));
  const byTopic = Map.groupBy(partitions, ({ topic }) => topic);
  const names = [...byTopic].map(([topic, ofTopic]) => {
    if (ofTopic.length === 1) return describePartition(ofTopic[0]!);
    const numbers = ofTopic.map((it) => it.partition).sort((a, b) => a - b);
    return `partitions ${numbers.join(", ")} of topic ${topic}`;
  });
  return formatNames(names, names.length + count - logs.length);
}

function isFollower({ logs }: Status): boolean {
  return logs[0]?.raft?.isLeader === false;
}

/** A voter, with its status if it has responded. */
interface Voter {
  readonly status: Status | undefined;
  readonly certificateError?: { readonly kind: string } | undefined;
}

/**
 * Returns the number of voters that may fail before writes stop, judging by their own
 * statuses. Writes need a majority that has disk space.
 */
export function countSpareVoters(voters: readonly Voter[]): number {
  const writable = voters.filter(({ status, certificateError }) =>
    status === undefined
      ? certificateError && certificateError.kind !== "server_certificate"
      : !isUnwritable(status)
  );
  return writable.length - majority(voters.length);
}

/** Reports whether a node is drained or stopping. */
export function isDrained(
  { failedChecks }: Pick<Status, "failedChecks">,
): boolean {
  return failedChecks.some(({ name }) => name === "not_draining");
}

/** Reports whether a node rejects appends because of its own state, not that of its followers. */
export function isUnwritable(status: Pick<Status, "failedChecks">): boolean {
  return status.failedChecks.some(({ name }) => name === "disk_writable") &&
    findFullFollowers(status) === undefined;
}

/** Reports whether a node's own disk is too full for it to accept appends. */
export function hasFullDisk(status: Pick<Status, "failedChecks">): boolean {
  return isUnwritable(status) && findStopReason(status) === undefined;
}

/** Returns the reason why a node rejects appends, if it is not a lack of space. */
export function findStopReason(
  { failedChecks }: Pick<Status, "failedChecks">,
): StopReason | undefined {
  const check = failedChecks.find(({ name }) => name === "disk_writable");
  return check && parseStopReason(check.problem);
}

/** Returns the names of the followers whose full disks make a leader reject appends. */
export function findFullFollowers(
  { failedChecks }: Pick<Status, "failedChecks">,
): string | undefined {
  const check = failedChecks.find(({ name }) => name === "disk_writable");
  return check && parseFullFollowers(check.problem);
}

function* checkMemory(
  { memoryBytes, memoryBudget }: Status,
): Iterable<NodeProblem> {
  if (!memoryBudget) return;
  const [usedBytes, budgetBytes] = [
    Number(memoryBytes),
    Number(memoryBudget.bytes),
  ];
  const budget = `its memory budget of ${formatSize(budgetBytes)}`;
  if (memoryBudget.isExhausted) {
    yield {
      kind: "low_memory",
      summary: `has exhausted ${budget}`,
      detail:
        "as the leader, it rejects new topics, cursors, queues, groups and producers",
    };
  } else if (usedBytes > budgetBytes * MEMORY_RATIO_MAX) {
    yield {
      kind: "low_memory",
      summary: `uses ${formatSize(usedBytes)} of ${budget}`,
    };
  }
}

/** Formats the utilization of an event loop, such as "93%". */
export function formatUtilization(
  { utilization }: NonNullable<Status["eventLoop"]>,
): string {
  return `${Math.round(100 * Number(utilization))}%`;
}

/** Returns the earliest expiry time of a node's certificates and their CAs, or 0 without TLS. */
export function getChainExpiryMs(
  { certificateEndsMs, caEndsMs }: Pick<
    Status,
    "certificateEndsMs" | "caEndsMs"
  >,
): number {
  return Math.min(Number(certificateEndsMs), Number(caEndsMs) || Infinity);
}

function* checkCertificates(
  { tls, certificateEndsMs, caEndsMs }: Status,
  nowMs: number,
): Iterable<NodeProblem> {
  const days = Math.floor((Number(certificateEndsMs) - nowMs) / DAY_MS);
  if (tls && days < CERTIFICATE_DAYS_MIN) {
    yield {
      kind: "certificate",
      summary: `has a certificate that ${describeExpiry(days)}`,
    };
  }
  const caDays = Math.floor((Number(caEndsMs) - nowMs) / DAY_MS);
  if (Number(caEndsMs) > 0 && caDays < CERTIFICATE_DAYS_MIN) {
    const summary = `has a certificate whose CA ${describeExpiry(caDays)}`;
    yield { kind: "ca", summary };
  }
}

function describeExpiry(daysLeft: number): string {
  return daysLeft < 0 ? "has expired" : `expires in ${daysLeft} days`;
}

/** Returns the ID of the transaction that keeps a node under disk pressure from freeing space. */
function findFillingTransaction(
  { storage, oldestTransaction, failedChecks, diskFreeBytes }: Status,
): string | undefined {
  const isFull = hasFullDisk({ failedChecks });
  const isLow = Number(diskFreeBytes) <
    Math.max(FREE_BYTES_MIN, Number(storage?.segmentBytes ?? 0));
  if (storage?.blockingTransaction && (isFull || isLow)) {
    return storage.blockingTransaction;
  }
  // On a full disk, no packing is due if the transaction also holds back retention.
  return isFull && Number(oldestTransaction?.records) > 0
    ? oldestTransaction?.id
    : undefined;
}

function describeFillingTransaction(
  id: string,
  { oldestTransaction: oldest }: Status,
): NodeProblem {
  return {
    kind: "open_transaction",
    transaction: id,
    summary: `transaction ${
      quoteName(id)
    } holds back packing while disk space is low`,
    ...(oldest?.id === id && {
      detail: `${formatSubject(oldest.owner)} opened it ${
        formatDuration(Number(oldest.ageMs))
      } ago, and later records of all topics stay on disk until it ends`,
    }),
  };
}

/** Reports whether a transaction has been open long enough to be a problem. */
export function isOverdue({ ageMs }: OpenTransaction): boolean {
  return Number(ageMs) > TRANSACTION_AGE_MAX_MS;
}

/** Describes an open transaction, and what it delays. */
export function describeOpenTransaction(
  oldestTransaction: OpenTransaction,
): NodeProblem {
  const { id, owner, logs, logCount, groups, groupCount } = oldestTransaction;
  const ageMs = Number(oldestTransaction.ageMs);
  const withheld = Number(oldestTransaction.withheldRecords);
  const effects = [
    withheld > 0 &&
    `withholds ${withheld} ${
      withheld === 1 ? "record" : "records"
    } from the readers of ${formatLogNames(logs, logCount)}`,
    groupCount > 0 &&
    `delays group ${formatNames(groups.map(quoteName), groupCount)}`,
    (Number(oldestTransaction.records) > 0 || groupCount === 0) &&
    "delays packing",
  ];
  return {
    kind: "open_transaction",
    transaction: id,
    summary: `transaction ${quoteName(id)} of ${
      formatSubject(owner)
    } has been open for ${formatDuration(ageMs)}`,
    detail: `it ${effects.filter(Boolean).join(", and ")}`,
  };
}

function describeFullTable(table: NodeTable): NodeProblem {
  const { name, port, limit, holders: [largest] } = table;
  const user = port === "" ? "the cluster" : `its ${port} port`;
  return {
    kind: "full_table",
    table: name,
    summary: `${user} uses ${formatUsedPercent(table)} of the limit of ${
      formatEntryCount(name, limit)
    }`,
    ...(largest &&
      { detail: `${formatSubject(largest.subject)} holds ${largest.used}` }),
  };
}

/** Returns the problem that a failed readiness check shows. */
export function describeFailedCheck(
  { name, problem }: { readonly name: string; readonly problem: string },
): NodeProblem {
  switch (name) {
    case "disk_writable":
      return {
        kind: "disk_writable",
        summary: "appends are rejected",
      };
    case "not_draining":
      return {
        kind: problem.includes("drained") ? "drained" : "stopping",
        summary: "is out of service",
      };
    case "access_current":
      return {
        kind: "access_current",
        summary: "rejects requests because its access rules are unconfirmed",
      };
    case "certificate_usable":
      return {
        kind: "certificate_usable",
        summary: "has an unusable certificate file",
      };
    case "records_complete":
      return {
        kind: "records_complete",
        summary: "lacks live records",
      };
    default:
      return {
        kind: "failed_check",
        summary: `fails the check ${name}`,
      };
  }
}

function* checkLogs({ logs }: Status): Iterable<NodeProblem> {
  for (const log of logs) {
    if (log.discarded !== undefined) {
      yield {
        kind: "discarded",
        summary: `saved ${
          describeDiscarded(log.discarded)
        } that the cluster lost`,
        detail:
          "they may have been acknowledged, but a leader was elected without them",
      };
    }
    if (log.damage.length > 0) {
      yield {
        kind: "damaged_log",
        summary: `has ${log.damage.length} damaged ranges in its Raft log`,
      };
    }
    if (log.atRisk !== "") {
      yield {
        kind: "at_risk",
        summary: "is at risk",
        detail: log.atRisk,
      };
    }
  }
}

/** Describes the amount of discarded entries, such as "3 records in 1 entry". */
export function describeDiscarded(
  discarded: NonNullable<Status["logs"][number]["discarded"]>,
): string {
  const records = Number(discarded.recordCount);
  const entries = Number(discarded.entryCount);
  return `${records} ${records === 1 ? "record" : "records"} in ${entries} ${
    entries === 1 ? "entry" : "entries"
  }`;
}

/**
 * Yields the problems of a node's packs and of its access to the archive.
 * `nodes` are all nodes of the cluster.
 */
export function* checkNodeStorage(
  { storage }: Status,
  nodes: readonly { readonly status: Status | undefined }[],
  nowMs: number,
): Iterable<NodeProblem> {
  if (storage === undefined) return;
  // The leader's problem covers an outage of the archive.
  if (
    storage.accessError && !nodes.some(({ status }) => isBackupFailing(status))
  ) {
    yield {
      kind: "archive_access",
      summary:
        "cannot use the archive, so the backup stops if it becomes the leader",
      detail: storage.accessError,
    };
  }
  if (storage.error !== "") yield describePackingError(storage);
  if (Number(storage.damagedPackCount) > 0) yield describeDamage(storage);
  const failingFollowers = nodes.flatMap(({ status }) =>
    status?.storage?.accessError ? status.nodeName : []
  );
  yield* checkBackup(storage, failingFollowers);
  const rate = Number(storage.throttleBytesPerSecond);
  if (rate > 0) {
    yield {
      kind: "throttled",
      summary: `throttles appends to ${formatSize(rate)}/s`,
      detail: `packing is behind on ${storage.throttleNode}`,
    };
  }
  const deadlineMs = Number(storage.erasureDeadlineMs);
  if (deadlineMs > 0 && nowMs > deadlineMs) {
    const overdue = formatDuration(nowMs - deadlineMs);
    // Only the leader knows which nodes are missing.
    const nodes = storage.unerasedNodes.join(", ") || "other nodes";
    const state = storage.isErasedLocally
      ? `waits for ${nodes} to erase`
      : "has not erased";
    yield {
      kind: "late_erasure",
      summary: `${state} deleted records, ${overdue} after the deadline`,
    };
  }
}

/** Reports whether the backup fails or is late. Only the status of the leader shows this. */
export function isBackupStalled(status: Status | undefined): boolean {
  return isBackupFailing(status) || isBackupLate(status?.storage);
}

function isBackupLate(storage: StorageStatus | undefined): boolean {
  return Number(storage?.backup?.lagMs) >
    Number(storage?.settings?.backupIntervalMs) + BACKUP_GRACE_MS;
}

function isBackupFailing(status: Status | undefined): boolean {
  const backup = status?.storage?.backup;
  return Boolean(backup?.error) && backup?.problem !== "archive_held";
}

function describePackingError(storage: StorageStatus): NodeProblem {
  const size = formatSize(Number(storage.segmentBytes));
  return {
    kind: "packing",
    summary: `cannot pack its ${size} of segments`,
    detail: storage.error,
  };
}

function describeDamage(storage: StorageStatus): NodeProblem {
  const count = Number(storage.damagedPackCount);
  const [firstName] = storage.damagedPacks;
  return {
    kind: "damaged_pack",
    summary: count === 1
      ? `has a missing or damaged pack, ${firstName}`
      : `has ${count} missing or damaged packs, such as ${firstName}`,
  };
}

function* checkBackup(
  storage: StorageStatus,
  failingFollowers: readonly string[],
): Iterable<NodeProblem> {
  const { backup } = storage;
  if (backup === undefined) return;
  const lagMs = Number(backup.lagMs);
  const lag = formatDuration(lagMs);
  if (backup.error !== "") {
    // A leader counts the lag from its election at the earliest.
    const lagNote = lagMs > 0 && Number(backup.restorableToMs) > 0
      ? `, and the backup is at least ${lag} behind`
      : "";
    yield {
      kind: "archive",
      summary: backup.problem === "archive_held"
        ? "keeps expired objects in the archive"
        : `cannot use the archive${lagNote}`,
      detail: failingFollowers.length === 0
        ? backup.error
        : `${backup.error} (also failing on ${failingFollowers.join(", ")})`,
    };
  } else if (isBackupLate(storage)) {
    yield {
      kind: "late_backup",
      summary: "uploads too slowly",
      detail: `the backup is ${
        backup.isLagPartial ? "at least " : ""
      }${lag} behind`,
    };
  }
}
