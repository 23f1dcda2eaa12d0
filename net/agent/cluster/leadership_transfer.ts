/**
 * Transfers leadership at the beginning of a shutdown, while this node still
 * serves calls and gossip still reports it as alive.
 */
import { toNodeViews } from "../../../core/membership/node_view.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { MemberView } from "../../../core/swim/serf/events.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { Host } from "../host.ts";
import type { Part } from "../parts.ts";
import { findExpiredCertificates } from "../unfit_leader.ts";

/** The dependencies of the leadership transfer. */
export interface LeadershipTransferOptions {
  readonly host: Pick<Host, "logger" | "clock">;
  readonly replicas: () => Iterable<Replica>;
  readonly members: () => readonly MemberView[];
}

/**
 * Returns an agent subsystem that transfers leadership of every Raft group when
 * it is stopped.
 */
export function createLeadershipTransferPart(
  options: LeadershipTransferOptions,
): Part {
  return {
    name: "leadership transfer",
    start: () => Promise.resolve(),
    stop: async () => {
      const replicas = [...options.replicas()];
      await Promise.all(
        replicas.map((replica) => transferLeadership(replica, options)),
      );
    },
  };
}

/**
 * Transfers leadership of one group and logs the outcome. A failed replica is
 * ignored, because it cannot be the leader.
 */
async function transferLeadership(
  replica: Replica,
  { host, members }: LeadershipTransferOptions,
): Promise<void> {
  const { clock, logger } = host;
  const startedMs = clock.monotonicMs();
  // Avoid nodes that are down or also shutting down, which would have to
  // transfer leadership again, as would a node with an expired certificate.
  const excludedIds = new Set(
    toNodeViews(members()).filter(({ status }) => status !== "alive")
      .map(({ id }) => id),
  ).union(findExpiredCertificates(members()));
  try {
    const outcome = await replica.transferBeforeStop(excludedIds);
    if (outcome === "not_leader" || outcome === "nobody") return;
    const fields = {
      leader_id: replica.leadership.leaderId ?? "none",
      took_ms: Math.round(clock.monotonicMs() - startedMs),
    };
    if (outcome === "transferred") {
      logger.info("transferred leadership", fields);
    } else logger.warn("leadership transfer timed out", fields);
  } catch (error) {
    if (!isProglogError(error, "unavailable")) throw error;
  }
}
