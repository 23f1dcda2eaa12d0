/**
 * Chooses the leader among the statuses of nodes. `proglog status` and the console both
 * use it, so this file must run in a browser.
 */

/** The part of a node's status that shows whether it leads. JSON has the term as a string. */
interface RaftReport {
  readonly logs: readonly {
    readonly raft?: {
      readonly isLeader: boolean;
      readonly term: bigint | string;
    } | undefined;
  }[];
}

/**
 * Returns the status of the leader with the highest term. A leader that was paused or
 * partitioned still claims to lead until it learns of its successor.
 */
export function findCurrentLeader<Status extends RaftReport>(
  statuses: readonly (Status | undefined)[],
): Status | undefined {
  const getTerm = (status: Status | undefined): number =>
    Number(status?.logs[0]?.raft?.term);
  return statuses.filter((status) => status?.logs[0]?.raft?.isLeader)
    .sort((a, b) => getTerm(b) - getTerm(a))[0];
}
