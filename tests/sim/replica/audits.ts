/**
 * Reads entire logs on random nodes while faults are injected. A node that
 * reports no missing records must be able to return all its live records, from
 * segments or from packs, unless an injected fault explains the error.
 */
import { isCold, whenWarm } from "../../../core/cold_read.ts";
import { isProglogError } from "../../../core/errors.ts";
import { isDamageError } from "../../../core/replica/errors.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { isColdAt, withWarmDisk } from "../world/cold_reads.ts";
import { fail } from "../world/fail.ts";
import type { HistoryChecker } from "../world/history_checker.ts";
import { scanLog } from "../world/log_reads.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import type { ReplicaNode } from "./replica_node.ts";

/** A handle to one log of a replica. */
export type AuditedLog = NonNullable<ReturnType<Replica["findLog"]>>;

/** Reads a log on a node and checks the result. It may wait for cold reads. */
export type Audit = (
  log: AuditedLog,
  context: { readonly node: ReplicaNode; readonly isAbandoned: () => boolean },
) => Promise<void>;

/** The state of a node at the start of an audit. */
interface NodeState extends Pick<ReplicaNode, "incarnation" | "snapshotCount"> {
  /**
   * Whether the node had received messages of a snapshot that it had not yet
   * installed. The audit then saw the state that the snapshot replaces.
   */
  readonly isSnapshotPending: boolean;
  readonly isImpaired: boolean;
}

/** Runs the audits of one log, at most one at a time on each node. */
export class LogAuditor {
  readonly #cluster: ReplicaCluster;
  readonly #name: string;
  readonly #audit: Audit;
  /** The incarnation in which each node's running audit began. */
  readonly #running = new Map<string, number>();
  /** The state of each node when it last served all records. */
  readonly #completeOn = new Map<string, NodeState>();

  constructor(cluster: ReplicaCluster, name: string, audit: Audit) {
    this.#cluster = cluster;
    this.#name = name;
    this.#audit = audit;
  }

  /** Starts an audit on `node`, if the node is reachable and has the log. */
  start(node: ReplicaNode): void {
    const { id, incarnation } = node;
    const log = node.replica?.findLog(this.#name);
    if (log === undefined || !this.#cluster.isReachable(node)) return;
    if (this.#running.get(id) === incarnation) return;
    this.#running.set(id, incarnation);
    this.#cluster.checkRecovery(node);
    const state = getNodeState(node);
    const isAbandoned = () =>
      node.incarnation !== incarnation || !this.#cluster.isSafetyPhase;
    this.#audit(log, { node, isAbandoned }).then(() => {
      if (!isAbandoned()) this.#completeOn.set(id, state);
    }, (error) => {
      if (node.incarnation === incarnation) this.#checkError(node, error);
    }).catch((error) => this.#cluster.reportViolation(error)).finally(() => {
      if (this.#running.get(id) === incarnation) this.#running.delete(id);
    });
  }

  #checkError(node: ReplicaNode, error: unknown): void {
    if (isDamageError(error)) return this.#cluster.onCorruptRead(node, error);
    // The log was deleted during the audit.
    if (isProglogError(error, "not_found")) return;
    if (!isProglogError(error, "unavailable")) throw error;
    this.#cluster.countEvent("read_unavailable");
    // Exemption: reads of archived packs fail while the archive is unreachable.
    const isFromArchive = error.details["kind"] === "archive" ||
      this.#cluster.isExpectedPackError(node, error);
    if (isFromArchive || !this.#mustBeComplete(node)) return;
    // A node whose log has failed serves nothing. That failure is checked instead.
    if (isProglogError(error.cause, "disk_failed")) {
      return this.#cluster.onFailure(node, error.cause);
    }
    fail(
      `Deletion: ${node.id} dropped records of ${this.#name}: ${error.message}`,
    );
  }

  /**
   * Reports whether a node must still have the records that it once served.
   * Exemption: a snapshot may leave it without some until it has applied later
   * trims, also after a restart. So may a disk fault, if the node then takes over
   * the base of another node, until it has recovered and served them again.
   */
  #mustBeComplete(node: ReplicaNode): boolean {
    const last = this.#completeOn.get(node.id);
    const isSameProcess = last?.incarnation === node.incarnation;
    const hasSameSnapshot = last?.snapshotCount === node.snapshotCount &&
      !last.isSnapshotPending;
    return (isSameProcess && node.hasDroppedOnItsOwn) ||
      (hasSameSnapshot && !last.isImpaired && !node.isImpaired &&
        (isSameProcess || node.snapshotCount === 0));
  }
}

function getNodeState(node: ReplicaNode): NodeState {
  const { incarnation, snapshotCount, snapshotIndex, isImpaired, replica } =
    node;
  const { appliedIndex = 0 } = replica?.status() ?? {};
  const isSnapshotPending = snapshotIndex > appliedIndex;
  return { incarnation, snapshotCount, isSnapshotPending, isImpaired };
}

/** Returns an audit that checks every record of a log against its history. */
export function createHistoryAudit(
  history: HistoryChecker,
  valuePrefix = "",
): Audit {
  return async (log, { node, isAbandoned }) => {
    const { id, disk } = node;
    const { lowestOffset, stableOffset: end } = log;
    history.deletions.checkStart(lowestOffset, { end, node: id });
    // Exercise the page cache as a client does.
    isColdAt(disk, log, lowestOffset);
    await scanLog(
      { disk, log },
      {
        isAbandoned,
        onRecord: (record) => {
          if (!record.value.startsWith(valuePrefix)) {
            fail(`Logs: ${id} has ${record.value} in ${valuePrefix}`);
          }
          history.recordRead(record, id);
        },
      },
    );
    // Exemption: a full node may have installed a manifest without applying its trims.
    await whenWarm(() =>
      isAbandoned() || node.isImpaired || checkTimeSearch(log, node)
    );
  };
}

/** Checks that a search for a time before all records finds the first one. */
function checkTimeSearch(log: AuditedLog, { id, disk }: ReplicaNode) {
  const found = withWarmDisk(disk, () => log.offsetAtTime(1));
  if (isCold(found) || found === log.lowestOffset) return found;
  return fail(
    `Time search: ${id} found offset ${found}, but the first record is at ${log.lowestOffset}`,
  );
}
