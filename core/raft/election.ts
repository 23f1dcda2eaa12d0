/**
 * Leader election (Raft paper, section 5.2), with pre-vote and leader
 * stickiness (dissertation, sections 9.6 and 4.2.3). Decides when to campaign
 * and how to respond to vote requests. candidate.ts handles the responses.
 */
import { term } from "../ids.ts";
import {
  createReport,
  recordReport,
  recordResponse,
} from "./blocked_election.ts";
import { type NodeId, voterIds } from "./configuration.ts";
import { getForcedElections, recordIfForced } from "./forced_elections.ts";
import { startLeading } from "./leadership.ts";
import { getSupportingVote } from "./lost_entries.ts";
import type {
  PreVoteRequest,
  VoteRequest,
  VoteResponse,
  VoterReport,
} from "./messages.ts";
import { countVotes } from "./quorum.ts";
import { deferAfterPause } from "./process_pause.ts";
import {
  becomeCandidate,
  becomeFollower,
  createEnvelope,
  getVoters,
  isOnlyVoter,
  isVoter,
  type RaftState,
  resetElectionTimer,
  send,
  sendAfterPersist,
  setHardState,
} from "./state.ts";

/** Starts a campaign if the election timeout has elapsed. */
export function tickElection(state: RaftState): void {
  if (state.nowMs < state.electionDeadlineMs) return;
  if (deferAfterPause(state, state.electionDeadlineMs)) return;
  const isOwnVotePending = state.role.kind === "candidate" &&
    !state.role.votes.has(state.id);
  resetElectionTimer(state);
  // This node's own vote is not durable yet, so its disk is slow. The other
  // nodes' disks may be slow too, and a new election would be no faster.
  if (isOwnVotePending) return;
  if (mayCampaign(state)) campaignForPreVotes(state);
}

/**
 * Handles the report that node `id` refuses connections. If it is the leader,
 * its process has probably exited, so this node campaigns after a short random
 * delay and grants votes immediately. A false report, caused by a firewall for
 * example, is harmless: this node follows the leader again when it hears from
 * it, and nodes that are still in contact with the leader withhold their votes.
 */
export function handlePeerExit(state: RaftState, id: NodeId): void {
  if (state.role.kind !== "follower" || state.leaderId !== id) return;
  state.leaderExitedAtMs = state.nowMs;
  const delayMaxMs = state.config.takeOverTimeoutMs / 2;
  const delayMs = state.random.nextU32() % delayMaxMs;
  state.electionDeadlineMs = Math.min(
    state.electionDeadlineMs,
    state.nowMs + delayMs,
  );
}

/**
 * Reports whether this node may start an election. It may not if it is a
 * learner, abstains because its log is damaged, is letting healthier nodes
 * campaign first, or has a stalled or unwritable disk.
 */
export function mayCampaign(state: RaftState): boolean {
  return canLead(state) && !isDeferringToOthers(state);
}

/** Reports whether this node campaigns, at once or as a last resort. */
function canLead(state: RaftState): boolean {
  const { oldestPendingWriteAtMs } = state.entries;
  const isStalled = oldestPendingWriteAtMs !== undefined &&
    state.nowMs - oldestPendingWriteAtMs > state.config.diskStallMaxMs;
  return isEligible(state) && !isStalled && !state.isWriteBlocked &&
    !isAbstaining(state);
}

/**
 * Number of election timeouts without a leader after which a last-resort node
 * (one with unhealthy storage) campaigns.
 */
const LAST_RESORT_ELECTION_TIMEOUTS = 4;
/** The same number for a retired node, which waits longer because it is about to stop. */
const RETIRED_ELECTION_TIMEOUTS = 10;

/**
 * Reports whether this is a last-resort node that is still waiting for other
 * nodes to campaign.
 */
function isDeferringToOthers(state: RaftState): boolean {
  const isLastResort = state.isLastResort || state.isRetired;
  if (!isLastResort || isOnlyVoter(state)) return false;
  const {
    startedAtMs,
    leaderContactAtMs,
    leadershipEndedAtMs,
    nowMs,
    config,
  } = state;
  const leaderlessMs = nowMs -
    Math.max(startedAtMs, leaderContactAtMs, leadershipEndedAtMs);
  const timeoutCount = state.isRetired
    ? RETIRED_ELECTION_TIMEOUTS
    : LAST_RESORT_ELECTION_TIMEOUTS;
  return leaderlessMs < timeoutCount * config.electionTimeoutMs;
}

/** Reports whether damage to its log prevents this node from campaigning. */
function isAbstaining(state: RaftState): boolean {
  switch (state.abstention) {
    case "none":
      return false;
    case "unless_alone":
      return !isOnlyVoter(state);
    case "always":
      return true;
  }
}

/**
 * Makes this node a last resort until `unretire`. It must still campaign in the
 * end, because its log may be the only one in the majority that can win.
 */
export function retire(state: RaftState): void {
  state.isRetired = true;
  const { kind } = state.role;
  if (kind === "follower" || kind === "leader") return;
  becomeFollower(state, { term: state.term, leaderId: undefined });
}

/** Reverses `retire`. */
export function unretire(state: RaftState): void {
  state.isRetired = false;
}

/**
 * Reports whether the configuration allows this node to campaign. A voter whose
 * removal is not yet committed may still campaign, because it may be the only
 * electable node if the others lack that entry (dissertation, section 4.2.2).
 * Its own vote does not count.
 */
function isEligible(state: RaftState): boolean {
  if (isVoter(state)) return true;
  const { latest, previous } = state.configurations;
  return previous !== undefined && latest.index > state.commitIndex &&
    voterIds(previous.configuration).includes(state.id);
}

/**
 * Starts the pre-vote phase, which tests whether this node could win without
 * incrementing the term and disrupting a healthy leader.
 */
function campaignForPreVotes(state: RaftState): void {
  const role = becomeCandidate(state, "pre_candidate");
  const report = createReport(state, { canLead: true });
  role.votes.set(state.id, getSupportingVote(state, state.entries));
  const lastIndex = state.entries.lastIndex;
  const lastTerm = state.entries.lastTerm;
  for (const to of getVoters(state)) {
    if (to === state.id) continue;
    send(state, {
      ...createEnvelope(state, to),
      kind: "pre_vote_request",
      term: term(state.term + 1),
      lastIndex,
      lastTerm,
      report,
    });
  }
  tallyVotes(state);
}

/**
 * Starts an election in the next term. The node's own vote counts only once it
 * is durable; see `countOwnVote`.
 */
export function campaign(
  state: RaftState,
  cause: VoteRequest["cause"],
): void {
  setHardState(state, { term: term(state.term + 1), votedFor: state.id });
  becomeCandidate(state, "candidate");
  const lastIndex = state.entries.lastIndex;
  const lastTerm = state.entries.lastTerm;
  for (const to of getVoters(state)) {
    if (to === state.id) continue;
    sendAfterPersist(state, {
      ...createEnvelope(state, to),
      kind: "vote_request",
      lastIndex,
      lastTerm,
      cause,
    });
  }
}

/**
 * Counts the candidate's own vote if the hard state that records it is durable.
 */
export function countOwnVote(state: RaftState): void {
  const { role } = state;
  if (role.kind !== "candidate" || role.votes.has(state.id)) return;
  if (state.isHardStateDirty || !state.entries.isHardStateDurable) {
    return;
  }
  role.votes.set(state.id, getSupportingVote(state, state.entries));
  if (state.integrity === "doubtful") role.doubtfulVoters.add(state.id);
  tallyVotes(state);
}

/**
 * Counts the votes. A majority turns a pre-candidate into a candidate and a
 * candidate into the leader. A node that has lost reverts to follower.
 */
export function tallyVotes(state: RaftState): void {
  const { role } = state;
  if (role.kind !== "pre_candidate" && role.kind !== "candidate") return;
  const result = countVotes(getVoters(state), role.votes);
  if (result === "pending") return;
  if (result === "lost") {
    becomeFollower(state, { term: state.term, leaderId: undefined });
  } else if (role.kind === "pre_candidate") {
    campaign(state, "timeout");
  } else {
    startLeading(state, recordIfForced(state, role));
  }
}

/**
 * Responds to a pre-vote request. A pre-vote is no promise, so it may be
 * granted to several nodes.
 */
export function handlePreVoteRequest(
  state: RaftState,
  request: PreVoteRequest,
): void {
  if (hasRecentLeaderContact(state)) return;
  recordPreVoteRequest(state, request);
  const report = createReport(state, { canLead: canLead(state) });
  const isGranted = request.term > state.term && isUpToDate(state, request);
  send(state, {
    ...createEnvelope(state, request.from),
    kind: "pre_vote_response",
    term: isGranted ? request.term : state.term,
    vote: isGranted ? getSupportingVote(state, request) : "refused",
    report,
  });
}

/** Records a pre-vote response and its report. */
export function recordPreVoteResponse(
  state: RaftState,
  { from, term, report }: VoteResponse,
): void {
  if (hasRecentLeaderContact(state)) return;
  recordResponse(state, from);
  if (report === undefined) return;
  recordReport(
    state,
    from,
    term < state.term ? withoutAuthorization(report) : report,
  );
}

/** Records the report in a pre-vote request. */
function recordPreVoteRequest(state: RaftState, request: PreVoteRequest): void {
  const { from, term, lastIndex, lastTerm } = request;
  // A version without reports ends its doubt with a timer of its own.
  const report = request.report ??
    {
      last: { index: lastIndex, term: lastTerm },
      isDoubtful: false,
      canLead: true,
    };
  recordReport(
    state,
    from,
    term <= state.term ? withoutAuthorization(report) : report,
  );
}

/** Strips the authorization from a report that was sent in an earlier term. */
function withoutAuthorization(
  { last, isDoubtful, canLead }: VoterReport,
): VoterReport {
  return { last, isDoubtful, canLead };
}

/**
 * Responds to a vote request. A node grants at most one vote per term, and
 * persists it before responding.
 */
export function handleVoteRequest(
  state: RaftState,
  request: VoteRequest,
): void {
  if (request.cause === "timeout" && hasRecentLeaderContact(state)) return;
  if (request.term > state.term) {
    becomeFollower(state, { term: request.term, leaderId: undefined });
  }
  const canVote = state.votedFor === undefined ||
    state.votedFor === request.from;
  const isGranted = request.term === state.term && canVote &&
    isUpToDate(state, request);
  if (isGranted) {
    setHardState(state, { term: state.term, votedFor: request.from });
    resetElectionTimer(state);
  }
  const vote = isGranted ? getSupportingVote(state, request) : "refused";
  const isDoubtExpired = vote === "granted" && state.integrity === "doubtful";
  sendAfterPersist(state, {
    ...createEnvelope(state, request.from),
    kind: "vote_response",
    vote,
    ...(isDoubtExpired && { isDoubtExpired }),
    ...getForcedElections(state),
  });
}

/**
 * Reports whether this node is the leader or has heard from one within the
 * minimum election timeout. Such a node ignores vote requests (leader
 * stickiness).
 */
function hasRecentLeaderContact(state: RaftState): boolean {
  if (state.role.kind === "leader") return true;
  if (state.leaderExitedAtMs !== undefined) return false;
  const sinceContactMs = state.nowMs - state.leaderContactAtMs;
  return sinceContactMs < state.config.electionTimeoutMs;
}

/**
 * Reports whether this node is not the leader, and has heard from none within the
 * maximum election timeout before `nowMs`.
 */
export function isLeaderSilent(state: RaftState, nowMs: number): boolean {
  if (state.role.kind === "leader") return false;
  return nowMs - state.leaderContactAtMs > 2 * state.config.electionTimeoutMs;
}

/**
 * Reports whether the candidate's log is at least as up to date as this node's
 * (Raft paper, section 5.4.1): the higher last term wins, then the longer log.
 */
function isUpToDate(
  state: RaftState,
  candidate: PreVoteRequest | VoteRequest,
): boolean {
  const { lastIndex, lastTerm } = state.entries;
  return candidate.lastTerm > lastTerm ||
    (candidate.lastTerm === lastTerm && candidate.lastIndex >= lastIndex);
}
