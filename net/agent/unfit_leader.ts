/**
 * Transfers leadership away from a node that serves clients badly, because its disk is
 * full or slow or its certificate has expired. Nodes advertise these problems in gossip
 * tags, so that leadership moves only to a node that is better off.
 */
import type { ReplicaStatus } from "../../core/cluster/replica_status.ts";
import { isProglogError } from "../../core/errors.ts";
import type { DiskProblem } from "../../core/membership/disk_health.ts";
import { TAG_NODE_ID } from "../../core/membership/node_view.ts";
import type { Replica } from "../../core/replica/replica.ts";
import type { MemberView } from "../../core/swim/serf/events.ts";
import { LOG_MESSAGES } from "../telemetry/log_messages.ts";
import type { Host } from "./host.ts";

/** The gossip tag that holds a node's disk problem, if it has one. */
export const TAG_DISK = "disk";
/** The gossip tag that a node sets while one of its certificates has expired. */
export const TAG_CERTIFICATE = "cert";
/** The gossip tag that a node sets while it is drained. */
export const TAG_DRAINED = "drained";
/**
 * How long to wait after a leadership transfer timed out. Each attempt blocks
 * writes, so it must not be repeated often.
 */
const TRANSFER_BACKOFF_MS = 60_000;

/** A reason to give up leadership. */
export type LeaderProblem = DiskProblem | "certificate";

/** The subset of `Replica` that a transfer uses. */
type TransferringReplica =
  & Pick<
    Replica,
    "isLeader" | "nodeId" | "transferBeforeStop" | "resumeCampaigning"
  >
  & { status(): Pick<ReplicaStatus, "configuration"> };

/** The dependencies of an `UnfitLeaderTransfer`. */
export interface UnfitLeaderOptions {
  readonly host: Pick<Host, "clock" | "logger">;
  readonly members: () => readonly MemberView[];
  /** Reports whether the node is draining, and so has already given up leadership. */
  readonly isDraining: () => boolean;
}

/** Runs one transfer at a time, and backs off after a timeout. */
export class UnfitLeaderTransfer {
  readonly #options: UnfitLeaderOptions;
  #isTransferring = false;
  #nextTransferAtMs = -Infinity;

  constructor(options: UnfitLeaderOptions) {
    this.#options = options;
  }

  /** Transfers leadership if this node leads, and a voter has no problem as severe. */
  async run(
    replica: TransferringReplica,
    problem: LeaderProblem,
  ): Promise<void> {
    const { host: { clock }, members, isDraining } = this.#options;
    if (!replica.isLeader || this.#isTransferring || isDraining()) return;
    if (clock.monotonicMs() < this.#nextTransferAtMs) return;
    const excludedIds = findUnsuitableNodes(members(), problem);
    const isCandidate = ({ id, role }: { id: string; role: string }) =>
      role === "voter" && id !== replica.nodeId && !excludedIds.has(id);
    const { configuration } = replica.status();
    if (!configuration.members.some(isCandidate)) return;
    this.#isTransferring = true;
    try {
      const outcome = await replica.transferBeforeStop(excludedIds);
      // The election of the successor can outlast the deadline.
      const hasSteppedDown = outcome === "timed_out" && !replica.isLeader;
      if (outcome === "transferred" || hasSteppedDown) {
        this.#logTransfer(problem);
      } else if (outcome === "timed_out") {
        this.#nextTransferAtMs = clock.monotonicMs() + TRANSFER_BACKOFF_MS;
      }
      if (!isDraining()) await replica.resumeCampaigning();
    } catch (error) {
      // The replica is stopping or has stopped serving, so there is nothing to
      // transfer.
      if (!isProglogError(error)) throw error;
    } finally {
      this.#isTransferring = false;
    }
  }

  #logTransfer(problem: LeaderProblem): void {
    const { logger } = this.#options.host;
    if (problem === "certificate") {
      logger.info(LOG_MESSAGES.transferredForCertificate);
    } else logger.info(LOG_MESSAGES.transferredForDisk, { disk: problem });
  }
}

/** Returns the IDs of the live nodes that advertise an expired certificate. */
export function findExpiredCertificates(
  members: readonly MemberView[],
): ReadonlySet<string> {
  return findLiveNodes(members, (tags) => tags[TAG_CERTIFICATE] !== undefined);
}

/** Returns the IDs of the live nodes that advertise a drain. */
export function findDrainedNodes(
  members: readonly MemberView[],
): ReadonlySet<string> {
  return findLiveNodes(members, (tags) => tags[TAG_DRAINED] !== undefined);
}

/** Returns the IDs of the live nodes whose tags satisfy a predicate. */
export function findLiveNodes(
  members: readonly MemberView[],
  predicate: (tags: MemberView["tags"]) => boolean,
): ReadonlySet<string> {
  return new Set(
    members.filter(({ status, tags }) => status === "alive" && predicate(tags))
      .map(({ tags }) => tags[TAG_NODE_ID] ?? ""),
  );
}

/**
 * Returns the IDs of nodes that are not alive or have a problem that is at least as
 * severe. Only a slow disk is less severe than the others, because writes succeed.
 */
function findUnsuitableNodes(
  members: readonly MemberView[],
  problem: LeaderProblem,
): ReadonlySet<string> {
  const isUnsuitable = ({ status, tags }: MemberView) =>
    status !== "alive" || tags[TAG_CERTIFICATE] !== undefined ||
    tags[TAG_DISK] === "low" || tags[TAG_DISK] === problem;
  return new Set(
    members.filter(isUnsuitable).map(({ tags }) => tags[TAG_NODE_ID] ?? ""),
  );
}
