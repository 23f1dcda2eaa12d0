/** Raft as of what is on disk. */
import { concatBytes } from "../../bytes.ts";
import { Raft, type RaftOptions } from "../../raft/raft.ts";
import type { ReplicaRaft } from "./ready_worker.ts";
import type { Recovered } from "../stored/recover.ts";
import type { ReplicaOptions } from "../types.ts";

/** A reader that handles a record and waits again still counts as waiting. */
export const COMMITS_AWAITED_FOR_MS = 100;

export function createRaft(
  options: ReplicaOptions,
  recovered: Recovered,
  start: Pick<RaftOptions, "abstention" | "readyNumber">,
): ReplicaRaft {
  const { nodeId, hardState, openEntries, sections, view } = recovered;
  return Raft.create({
    id: nodeId,
    group: options.group,
    log: view,
    random: options.random,
    nowMs: options.clock.monotonicMs(),
    hardState,
    appliedIndex: openEntries.applied.index,
    configurations: openEntries.configurations,
    ...start,
    isStateValid: (state) => sections.isReadable(concatBytes(state)),
    config: { commitsAwaitedForMs: COMMITS_AWAITED_FOR_MS, ...options.raft },
  });
}
