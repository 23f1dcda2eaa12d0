/**
 * Majority quorum arithmetic, independent of messages and roles. It is used to
 * count votes, advance the commit index, confirm reads and check the leader's
 * contact with a quorum.
 */
import type { Vote } from "./messages.ts";

/**
 * Returns the smallest number of voters that is more than half of `voterCount`.
 */
export function majority(voterCount: number): number {
  return Math.floor(voterCount / 2) + 1;
}

/** The state of an election. */
export type VoteResult = "won" | "lost" | "pending";

/**
 * Returns the state of an election. Votes from non-voters are ignored. A
 * "doubtful" vote, from a node that may have lost entries, counts only if every
 * voter supports the candidate.
 */
export function countVotes(
  voters: readonly string[],
  votes: ReadonlyMap<string, Vote>,
): VoteResult {
  const countVotesOfKind = (vote: Vote) =>
    voters.filter((voter) => votes.get(voter) === vote).length;
  const grantedCount = countVotesOfKind("granted");
  const doubtfulCount = countVotesOfKind("doubtful");
  const quorumSize = majority(voters.length);
  if (grantedCount >= quorumSize) return "won";
  if (doubtfulCount > 0 && grantedCount + doubtfulCount === voters.length) {
    return "won";
  }
  const refusedCount = countVotesOfKind("refused");
  const canStillWin = refusedCount === 0 ||
    voters.length - refusedCount - doubtfulCount >= quorumSize;
  return canStillWin ? "pending" : "lost";
}

/**
 * Returns the largest value that a majority of voters has reached, or 0 if
 * there are no voters. For match indexes, for example, this is the commit
 * index.
 */
export function getQuorumValue(
  voters: readonly string[],
  getValue: (voter: string) => number,
): number {
  if (voters.length === 1) return getValue(voters[0]!);
  const values = voters.map(getValue).sort((left, right) => right - left);
  return values[majority(voters.length) - 1] ?? 0;
}
