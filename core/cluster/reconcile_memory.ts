/**
 * Maintains the state that reconcile.ts keeps between calls: how long members
 * have been absent, how often a node was recently added or moved, the largest
 * size of the cluster, and which nodes were removed while running.
 */
import {
  type ConfigurationChange,
  type NodeId,
  voterIds,
} from "../raft/configuration.ts";
import type { ReconcileInput, ReconcileMemory } from "./reconcile_types.ts";

/** The state before the first call of `reconcile`. */
export const EMPTY_MEMORY: ReconcileMemory = {
  goneSinceMs: new Map(),
  changes: new Map(),
  largestVoterCount: 0,
  memberIds: new Set(),
  expelled: new Set(),
};

/** Returns the state after Raft has accepted `change`. */
export function withChange(
  memory: ReconcileMemory,
  change: ConfigurationChange,
  nowMs: number,
): ReconcileMemory {
  if (change.kind !== "add_learner" && change.kind !== "readdress") {
    return memory;
  }
  const id = change.kind === "add_learner" ? change.member.id : change.id;
  const count = (memory.changes.get(id)?.count ?? 0) + 1;
  const changes = new Map(memory.changes).set(id, { count, lastMs: nowMs });
  return { ...memory, changes };
}

/**
 * Returns the reconciliation state, updated from the current gossip members and
 * Raft status.
 */
export function updateMemory(input: ReconcileInput): ReconcileMemory {
  const { memory, nowMs, raft, nodes, config } = input;
  const goneSinceMs = new Map<NodeId, number>();
  for (const { id } of raft.configuration.members) {
    const views = nodes.filter((node) => node.id === id);
    const isAlive = views.some(({ status }) => status === "alive");
    if (id === raft.id || isAlive) continue;
    const sinceMs = memory.goneSinceMs.get(id) ?? views[0]?.sinceMs ?? nowMs;
    goneSinceMs.set(id, sinceMs);
  }
  const recent = [...memory.changes].filter(([, { lastMs }]) =>
    nowMs - lastMs < 2 * config.dampingMaxMs
  );
  return {
    ...memory,
    ...trackMembership(input),
    goneSinceMs,
    changes: new Map(recent),
  };
}

/**
 * Returns the fields that depend on the membership. An uncommitted
 * configuration is ignored, because it may be rolled back.
 */
function trackMembership(
  input: ReconcileInput,
): Partial<ReconcileMemory> {
  const { memory, raft, nodes, nowMs, config } = input;
  if (raft.configurationIndex > raft.commitIndex) return {};
  const memberIds = new Set(raft.configuration.members.map(({ id }) => id));
  const removed = memory.memberIds.difference(memberIds);
  const expelled = nodes.filter(({ id, status, sinceMs }) => {
    const isStable = nowMs - sinceMs >= config.expelledMinMs;
    return memory.expelled.has(id)
      ? status === "alive" || (status === "failed" && !isStable)
      : removed.has(id) && status === "alive" && isStable;
  });
  const voterCount = voterIds(raft.configuration).length;
  return {
    memberIds,
    expelled: new Set(expelled.map(({ id }) => id)).difference(memberIds),
    largestVoterCount: Math.max(memory.largestVoterCount, voterCount),
  };
}

/**
 * Reports whether a change for a node must be delayed (flap damping). The delay
 * doubles with each recent change.
 */
export function isDamped(
  { memory, nowMs, config }: Pick<
    ReconcileInput,
    "memory" | "nowMs" | "config"
  >,
  id: NodeId,
): boolean {
  const history = memory.changes.get(id);
  if (history === undefined) return false;
  const doubled = config.dampingFirstMs * 2 ** Math.min(history.count - 1, 30);
  return nowMs - history.lastMs < Math.min(config.dampingMaxMs, doubled);
}
