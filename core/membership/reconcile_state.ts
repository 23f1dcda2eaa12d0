/**
 * Maintains the state that reconcile.ts keeps between calls: how long members
 * have been absent, how often each node was recently added or readdressed, the
 * highest number of voters, and which nodes were expelled (removed while
 * running).
 */
import {
  type ConfigurationChange,
  type NodeId,
  voterIds,
} from "../raft/configuration.ts";
import type { ReconcileInput, ReconcileState } from "./reconcile_types.ts";

/** The state before the first call of `reconcile`. */
export const INITIAL_RECONCILE_STATE: ReconcileState = {
  absentSinceMs: new Map(),
  changes: new Map(),
  largestVoterCount: 0,
  memberIds: new Set(),
  expelled: new Set(),
};

/** Returns the state after Raft has accepted `change`. */
export function withAcceptedChange(
  state: ReconcileState,
  change: ConfigurationChange,
  nowMs: number,
): ReconcileState {
  if (change.kind !== "add_learner" && change.kind !== "readdress") {
    return state;
  }
  const id = change.kind === "add_learner" ? change.member.id : change.id;
  const count = (state.changes.get(id)?.count ?? 0) + 1;
  const changes = new Map(state.changes).set(id, { count, lastMs: nowMs });
  return { ...state, changes };
}

/**
 * Returns the reconciliation state, updated from the current gossip members and
 * Raft status.
 */
export function updateReconcileState(input: ReconcileInput): ReconcileState {
  const { state, nowMs, raft, nodes, config } = input;
  const absentSinceMs = new Map<NodeId, number>();
  for (const { id } of raft.configuration.members) {
    const views = nodes.filter((node) => node.id === id);
    const isAlive = views.some(({ status }) => status === "alive");
    if (id === raft.id || isAlive) continue;
    const sinceMs = state.absentSinceMs.get(id) ?? views[0]?.sinceMs ?? nowMs;
    absentSinceMs.set(id, sinceMs);
  }
  const recentChanges = [...state.changes].filter(([, { lastMs }]) =>
    nowMs - lastMs < 2 * config.maxDampingDelayMs
  );
  return {
    ...state,
    ...trackMembership(input),
    absentSinceMs,
    changes: new Map(recentChanges),
  };
}

/**
 * Returns the fields that depend on the membership. An uncommitted
 * configuration is ignored, because it may be rolled back.
 */
function trackMembership(
  input: ReconcileInput,
): Partial<ReconcileState> {
  const { state, raft, nodes, nowMs, config } = input;
  if (raft.configurationIndex > raft.commitIndex) return {};
  const memberIds = new Set(raft.configuration.members.map(({ id }) => id));
  const removed = state.memberIds.difference(memberIds);
  const expelled = nodes.filter(({ id, status, sinceMs }) => {
    const isStable = nowMs - sinceMs >= config.expulsionThresholdMs;
    return state.expelled.has(id)
      ? status === "alive" || (status === "failed" && !isStable)
      : removed.has(id) && status === "alive" && isStable;
  });
  const voterCount = voterIds(raft.configuration).length;
  return {
    memberIds,
    expelled: new Set(expelled.map(({ id }) => id)).difference(memberIds),
    largestVoterCount: Math.max(state.largestVoterCount, voterCount),
  };
}

/**
 * Reports whether a change for a node must be delayed (flap damping). The delay
 * doubles with each recent change.
 */
export function isDamped(
  { state, nowMs, config }: Pick<
    ReconcileInput,
    "state" | "nowMs" | "config"
  >,
  id: NodeId,
): boolean {
  const history = state.changes.get(id);
  if (history === undefined) return false;
  const backoffMs = config.initialDampingDelayMs *
    2 ** Math.min(history.count - 1, 30);
  return nowMs - history.lastMs < Math.min(config.maxDampingDelayMs, backoffMs);
}
