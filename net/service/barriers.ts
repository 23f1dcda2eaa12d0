/**
 * Read barriers. A node's state may be stale: a follower lags,
 * a new leader has yet to apply what its predecessor committed, and a deposed
 * leader may not know that it was replaced. A node therefore waits until it has
 * caught up (a read barrier) before it serves the state of logs and cursors, or
 * reports that one does not exist.
 */
import {
  isProglogError,
  ProglogError,
  throwNotDone,
} from "../../core/errors.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import { offerLocalRead } from "../local_read.ts";
import type { Call, Consistency } from "./types.ts";
import type { ServedLog } from "./replica.ts";
import type { RaftGroup } from "./raft_group.ts";

/**
 * Resolves when this leader has applied everything that was acknowledged before
 * the call. Rejects with `not_leader` on a follower.
 */
export async function leaderBarrier(
  raftGroup: Pick<RaftGroup, "log" | "replica">,
  { signal }: Pick<Call, "signal">,
): Promise<void> {
  // A leader is fenced if its identity is in use elsewhere. It skips the
  // barrier so that operators can inspect it. Writes and record reads are
  // rejected by other checks.
  if (raftGroup.replica.isFencedLeader) return;
  await raftGroup.log(DEFAULT_LOG)?.readBarrier("leader", signal)
    .catch(throwNotDone);
}

/**
 * Waits at the barrier of a read of records. A local read needs one only to confirm that
 * something is missing. The error of any other read names "local" as the way out.
 */
export async function consistencyBarrier(
  log: ServedLog,
  consistency: Consistency,
  context: BarrierContext,
): Promise<void> {
  if (consistency === "local") {
    return await readBarrier(log, "linearizable", context);
  }
  try {
    await readBarrier(log, consistency, context);
  } catch (error) {
    throw isProglogError(error, "unavailable") ? offerLocalRead(error) : error;
  }
}

/** The source of the reason for a failed barrier, and the signal that ends its wait. */
type BarrierContext = Pick<RaftGroup, "forwarder"> & Pick<Call, "signal">;

/**
 * Resolves when the log satisfies a consistency level. If there is no quorum,
 * the error names the unreachable voters.
 */
async function readBarrier(
  log: ServedLog,
  consistency: Exclude<Consistency, "local">,
  { forwarder, signal }: BarrierContext,
): Promise<void> {
  try {
    await log.readBarrier(consistency, signal);
  } catch (cause) {
    const reason = isProglogError(cause, "unavailable")
      ? forwarder.leaders.explainMissingLeader?.()
      : undefined;
    if (reason === undefined) throw cause;
    throw new ProglogError(
      "unavailable",
      `Cannot confirm that a read on this node is fresh: ${reason}`,
      { details: { kind: "no_quorum" }, cause },
    );
  }
}

/** Resolves when this node has applied every acknowledged change to a log's name. */
export async function logNameBarrier(
  raftGroup: RaftGroup,
  signal: AbortSignal,
): Promise<void> {
  const defaultLog = raftGroup.log(DEFAULT_LOG);
  if (defaultLog === undefined) return;
  const { forwarder } = raftGroup;
  await readBarrier(defaultLog, "linearizable", { forwarder, signal }).catch(
    throwNotDone,
  );
}
