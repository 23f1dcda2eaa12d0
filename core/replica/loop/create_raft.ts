/** Creates the Raft state machine of a replica from its recovered state. */
import { Raft, type RaftOptions } from "../../raft/raft.ts";
import type { ReplicaRaft } from "./ready_worker.ts";
import type { Recovered } from "../stored/recover.ts";
import type { ReplicaOptions } from "../types.ts";

/**
 * How long a follower keeps asking the leader for immediate commit
 * notifications after its last reader stopped waiting. This bridges the gap
 * while a reader processes one record before it waits for the next.
 */
export const COMMIT_NOTIFICATION_LINGER_MS = 100;

/** Returns a Raft node that resumes from the recovered hard state and log. */
export function createRaft(
  options: ReplicaOptions,
  recovered: Recovered,
  startOptions: Pick<RaftOptions, "abstention" | "readyNumber">,
): ReplicaRaft {
  const { nodeId, hardState, pendingEntries, decoder, view } = recovered;
  return Raft.create({
    id: nodeId,
    group: options.group,
    log: view,
    random: options.random,
    nowMs: options.clock.monotonicMs(),
    hardState,
    appliedIndex: pendingEntries.applied.index,
    configurations: pendingEntries.configurations,
    ...startOptions,
    isStateValid: (state, message) => decoder.validate(state, message),
    config: {
      commitsAwaitedForMs: COMMIT_NOTIFICATION_LINGER_MS,
      ...options.raft,
    },
  });
}
