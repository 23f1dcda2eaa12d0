/**
 * Detects a blocked election, and decides when it is forced. An election is
 * blocked if a majority of the voters is connected, but that majority needs a
 * doubtful vote (see lost_entries.ts) and some voter is absent.
 *
 * Nodes without a leader attach a report to their pre-vote messages, so each of
 * them knows the logs of the others. The report also carries the authorization
 * to force the election, which an operator or a timer gives on any one node. It
 * names the log that the operator was shown, and no shorter log can win with it.
 */
import type { LogPoint } from "../ids.ts";
import type { NodeId } from "./configuration.ts";
import type { VoterReport } from "./messages.ts";
import { majority } from "./quorum.ts";
import { getVoters, type LeaderlessState, type RaftState } from "./state.ts";

/** The lifetime of a report, in election timeouts. It covers two campaigns. */
const REPORT_ELECTION_TIMEOUTS = 4;
/** The lifetime of an operator's authorization, in election timeouts. */
const AUTHORIZATION_ELECTION_TIMEOUTS = 10;

/** An election that only the absent voters or a forced election can decide. */
export interface BlockedElection {
  /**
   * The voters that may have the only copy of committed entries. They are not
   * connected, or have a more up-to-date log than `last` and cannot lead.
   */
  readonly absent: readonly NodeId[];
  /** The other voters that may have lost entries that they acknowledged. */
  readonly doubtful: readonly NodeId[];
  /** The last entry that a forced election would keep. */
  readonly last: LogPoint;
}

/**
 * Records whether this node can lead, and returns its report. Call it before a
 * pre-vote message is sent.
 */
export function createReport(
  state: RaftState,
  { canLead }: Pick<VoterReport, "canLead">,
): VoterReport {
  const own = { ...describeLog(state), canLead };
  state.leaderless ??= { reports: new Map(), respondedAtMs: new Map(), own };
  state.leaderless.own = own;
  updateTimer(state, state.leaderless);
  const forcedLast = findOwnAuthorization(state);
  return { ...own, ...(forcedLast && { forcedLast }) };
}

/** Records the report of a peer. This node must not be in contact with a leader. */
export function recordReport(
  state: RaftState,
  from: NodeId,
  report: VoterReport,
): void {
  state.leaderless ??= {
    reports: new Map(),
    respondedAtMs: new Map(),
    own: { ...describeLog(state), canLead: true },
  };
  const { reports } = state.leaderless;
  for (const [id, { atMs }] of reports) {
    if (!isRecent(state, atMs)) reports.delete(id);
  }
  // The first update ends the timer if the majority has been disconnected.
  updateTimer(state, state.leaderless);
  reports.set(from, { ...report, atMs: state.nowMs });
  updateTimer(state, state.leaderless);
}

/** Records that a peer has responded, which proves that it receives messages. */
export function recordResponse(state: RaftState, from: NodeId): void {
  if (state.leaderless === undefined) return;
  updateTimer(state, state.leaderless);
  state.leaderless.respondedAtMs.set(from, state.nowMs);
}

/** Returns the blocked election, or undefined if this node knows of none. */
export function findBlockedElection(
  state: RaftState,
): BlockedElection | undefined {
  if (state.leaderless === undefined) return undefined;
  const reports = collectReports(state);
  const last = findBestCandidate(reports);
  if (last === undefined) return undefined;
  const voters = getVoters(state);
  const supporters = voters.filter((id) => {
    const report = reports.get(id);
    return report !== undefined && isAtLeast(last, report.last);
  });
  const doubtful = supporters.filter((id) => reports.get(id)?.isDoubtful);
  const absent = voters.filter((id) => !supporters.includes(id));
  const quorum = majority(voters.length);
  const isBlocked = absent.length > 0 && supporters.length >= quorum &&
    supporters.length - doubtful.length < quorum;
  return isBlocked ? { absent, doubtful, last } : undefined;
}

/**
 * Authorizes a forced election, and returns the election that it unblocks. Does
 * nothing and returns undefined if none is blocked.
 */
export function authorizeForcedElection(
  state: RaftState,
): BlockedElection | undefined {
  const blocked = findBlockedElection(state);
  if (blocked === undefined || state.leaderless === undefined) return undefined;
  const untilMs = state.nowMs +
    AUTHORIZATION_ELECTION_TIMEOUTS * state.config.electionTimeoutMs;
  state.leaderless.authorization = { last: blocked.last, untilMs };
  return blocked;
}

/**
 * Reports whether a doubtful vote counts for a candidate whose log ends at
 * `last`. That needs an authorization, and no connected node that can lead may
 * have a more up-to-date log. A log that ends in a later term than the authorized
 * one needs a new authorization: a leader may have committed entries since.
 */
export function isForcedFor(state: RaftState, last: LogPoint): boolean {
  const reports = collectReports(state);
  if (!isAtLeast(last, findBestCandidate(reports) ?? last)) return false;
  return [
    findOwnAuthorization(state),
    ...[...state.leaderless?.reports.values() ?? []].filter(({ atMs }) =>
      isRecent(state, atMs)
    ).map(({ forcedLast }) => forcedLast),
  ].some((forced) => forced?.term === last.term && isAtLeast(last, forced));
}

/** Returns the log that this node's operator or timer has authorized, if any. */
function findOwnAuthorization(state: RaftState): LogPoint | undefined {
  const { authorization, blockedSinceMs } = state.leaderless ?? {};
  if (authorization !== undefined && state.nowMs < authorization.untilMs) {
    return authorization.last;
  }
  if (blockedSinceMs === undefined) return undefined;
  if (state.nowMs - blockedSinceMs < state.config.doubtMaxMs) return undefined;
  return findBlockedElection(state)?.last;
}

function updateTimer(state: RaftState, leaderless: LeaderlessState): void {
  if (findBlockedElection(state)) leaderless.blockedSinceMs ??= state.nowMs;
  else leaderless.blockedSinceMs = undefined;
}

/**
 * Returns the reports of this node and of the connected peers. A peer that sends
 * requests but does not respond cannot vote. Only a node that campaigns can tell.
 */
function collectReports(state: RaftState): Map<NodeId, VoterReport> {
  if (state.leaderless === undefined) return new Map();
  const { reports, respondedAtMs, own } = state.leaderless;
  const peers = [...reports].filter(([id, { atMs }]) =>
    isRecent(state, atMs) &&
    (!own.canLead || isRecent(state, respondedAtMs.get(id) ?? -Infinity))
  );
  return new Map([...peers, [state.id, own]]);
}

function describeLog(
  { entries, integrity }: RaftState,
): Pick<VoterReport, "last" | "isDoubtful"> {
  return {
    last: { index: entries.lastIndex, term: entries.lastTerm },
    isDoubtful: integrity === "doubtful",
  };
}

/** Returns the end of the most up-to-date log among the nodes that can lead. */
function findBestCandidate(
  reports: ReadonlyMap<NodeId, VoterReport>,
): LogPoint | undefined {
  let best: LogPoint | undefined;
  for (const { canLead, last } of reports.values()) {
    if (canLead && isAtLeast(last, best ?? last)) best = last;
  }
  return best;
}

function isRecent({ nowMs, config }: RaftState, atMs: number): boolean {
  return nowMs - atMs <= REPORT_ELECTION_TIMEOUTS * config.electionTimeoutMs;
}

/** Reports whether a log that ends at `a` is as up to date as one that ends at `b`. */
function isAtLeast(a: LogPoint, b: LogPoint): boolean {
  return a.term > b.term || (a.term === b.term && a.index >= b.index);
}
