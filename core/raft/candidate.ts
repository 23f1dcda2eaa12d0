/**
 * Message handling for candidates and pre-candidates: counts votes, and reverts
 * to follower when a leader of the current term appears. Election timeouts are
 * handled in election.ts.
 */
import { tallyVotes } from "./election.ts";
import { stepFollower } from "./follower.ts";
import { addForcedElections } from "./forced_elections.ts";
import { isFromLeader, type Message, type VoteResponse } from "./messages.ts";
import { becomeFollower, type CandidateRole, type RaftState } from "./state.ts";

/** Handles a message of the current term on a candidate or pre-candidate. */
export function stepCandidate(
  state: RaftState,
  role: CandidateRole,
  message: Message,
): void {
  if (isFromLeader(message)) {
    becomeFollower(state, { term: message.term, leaderId: message.from });
    if (state.role.kind === "follower") {
      stepFollower(state, state.role, message);
    }
  } else if (
    message.kind === "vote_response" && role.kind === "candidate"
  ) {
    role.votes.set(message.from, message.vote);
    if (message.vote === "doubtful" || message.isDoubtExpired) {
      role.doubtfulVoters.add(message.from);
    }
    addForcedElections(state, message.forcedElections);
    tallyVotes(state);
  } else if (
    message.kind === "pre_vote_response" && role.kind === "pre_candidate"
  ) {
    role.votes.set(message.from, message.vote);
    tallyVotes(state);
  }
}

/**
 * Counts a granted pre-vote. Such a response carries the term of the proposed
 * election, which is one more than the pre-candidate's current term.
 */
export function stepPreVoteGranted(
  state: RaftState,
  response: VoteResponse,
): void {
  const { role } = state;
  if (role.kind !== "pre_candidate") return;
  if (response.term !== state.term + 1) return;
  role.votes.set(response.from, response.vote);
  tallyVotes(state);
}
