/** Creates the Raft state machine of a replica from its recovered state. */
import { concatBytes } from "../../bytes.ts";
import { Raft, type RaftOptions } from "../../raft/raft.ts";
import type { ReplicaRaft } from "./ready_worker.ts";
import type { Recovered } from "../stored/recover.ts";
import type { ReplicaOptions } from "../types.ts";

/**
 * How long a follower keeps requesting immediate commit notifications after a
 * wait ends. This covers a reader that processes a record and then waits again.
 */
export const COMMITS_AWAITED_FOR_MS = 100;

/** Returns a Raft node that resumes from the recovered hard state and log. */
export function createRaft(
  options: ReplicaOptions,
  recovered: Recovered,
  start: Pick<RaftOptions, "abstention" | "readyNumber">,
): ReplicaRaft {
  const { nodeId, hardState, pendingEntries, sections, view } = recovered;
  return Raft.create({
    id: nodeId,
    group: options.group,
    log: view,
    random: options.random,
    nowMs: options.clock.monotonicMs(),
    hardState,
    appliedIndex: pendingEntries.applied.index,
    configurations: pendingEntries.configurations,
    ...start,
    isStateValid: (state) => sections.isReadable(concatBytes(state)),
    config: { commitsAwaitedForMs: COMMITS_AWAITED_FOR_MS, ...options.raft },
  });
}
