/**
 * Majority quorum arithmetic, independent of messages and roles. It decides
 * elections, the commit index, read confirmation and the leader's quorum check.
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
  const count = (vote: Vote) =>
    voters.filter((voter) => votes.get(voter) === vote).length;
  const granted = count("granted");
  const doubtful = count("doubtful");
  const needed = majority(voters.length);
  if (granted >= needed) return "won";
  if (doubtful > 0 && granted + doubtful === voters.length) return "won";
  const refused = count("refused");
  const isOpen = refused === 0 || voters.length - refused - doubtful >= needed;
  return isOpen ? "pending" : "lost";
}

/**
 * Returns the largest value that a majority of voters has reached, or 0 if
 * there are no voters. For match indexes, for example, this is the commit
 * index.
 */
export function reachedByMajority(
  voters: readonly string[],
  valueOf: (voter: string) => number,
): number {
  if (voters.length === 0) return 0;
  const values = voters.map(valueOf).sort((left, right) => right - left);
  return values[majority(voters.length) - 1] ?? 0;
}
