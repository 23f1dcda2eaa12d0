/**
 * One run of the Raft simulator. In the safety phase, faults are injected and
 * no acknowledged entry may be lost. In the liveness phase, all faults end and
 * the cluster must converge within a bounded virtual time.
 */
import { renderEntry } from "../../core/raft/support/render.ts";
import { fail, Violation } from "../world/fail.ts";
import type { Rules } from "./checker.ts";
import { Cluster, type SimNode } from "./cluster.ts";
import { startNemesis, stopFaults } from "./nemesis.ts";
import { drawOptions, type SimOptions } from "../world/options.ts";
import { Trace } from "../world/trace.ts";
import { isReplaced, type Replacement, scheduleWipes } from "../world/wipes.ts";
import { Workload } from "./workload.ts";

/** The outcome and statistics of a run. */
export interface SimResult {
  readonly options: SimOptions;
  /** The first invariant violation, if any. */
  readonly violation: Error | undefined;
  readonly coverage: ReadonlyMap<string, number>;
  readonly acknowledgedCount: number;
  readonly eventCount: number;
}

/**
 * Runs the Raft simulator with one seed. A violation is returned, not thrown.
 */
export function simulate(
  seed: number,
  setup: {
    trace?: Trace;
    /** Options that replace those generated from the seed. */
    overrides?: Partial<SimOptions>;
    rules?: Rules;
  } = {},
): SimResult {
  const options = { ...drawOptions(seed), ...setup.overrides };
  const trace = setup.trace ?? new Trace({ mode: "off" });
  const cluster = new Cluster({
    options,
    trace,
    ...(setup.rules !== undefined && { rules: setup.rules }),
  });
  const workload = new Workload(cluster);
  cluster.workload = workload;
  let violation: Error | undefined;
  try {
    scheduleWipes(cluster, options, {
      countEvent: (eventName) => cluster.countEvent(eventName),
      replace: (ids) => replace(cluster, ids),
    });
    run(cluster, workload, options);
  } catch (error) {
    // A failed assertion inside Raft counts as a violation too.
    if (!(error instanceof Error)) throw error;
    violation = error;
    cluster.addTrace(`VIOLATION ${error.message}`);
  }
  return {
    options,
    violation,
    coverage: cluster.coverage,
    acknowledgedCount: workload.acknowledged.length,
    eventCount: cluster.events.ordinal,
  };
}

function run(
  cluster: Cluster,
  workload: Workload,
  options: SimOptions,
): void {
  const { events } = cluster;
  for (const { host } of cluster.nodes.values()) host.start();
  startNemesis(cluster, options);
  workload.start(options);
  watchLiveness(cluster, options);
  while (events.step(options.safetyMs));
  cluster.isSafetyPhase = false;
  stopFaults(cluster);
  const endMs = options.safetyMs + options.livenessMs;
  while (events.step(endMs - options.livenessMs / 2));
  const leader = findLeader(cluster);
  cluster.call(leader, (...at) => workload.propose(...at));
  while (events.step(endMs));
  checkConverged(cluster);
  checkAcknowledged(cluster, workload);
}

/** Returns the ID of the leader. Fails unless there is exactly one. */
function findLeader(cluster: Cluster): string {
  const leaders = [...cluster.nodes.values()].filter(({ node }) =>
    node.raft.status.role === "leader"
  );
  const [leader] = leaders;
  if (leader === undefined || leaders.length > 1) {
    const names = leaders.map(({ node }) => node.id).join(" ") || "none";
    throw new Violation(`Convergence: expected one leader, found ${names}`);
  }
  return leader.node.id;
}

/**
 * Checks that all members are voters and have the leader's entire log, durable
 * and committed.
 */
function checkConverged(cluster: Cluster): void {
  const leader = cluster.nodes.get(findLeader(cluster))?.node;
  if (leader === undefined) return;
  const { lastIndex, commitIndex, configuration } = leader.raft.status;
  if (commitIndex < lastIndex) {
    throw new Violation(
      `Convergence: ${commitIndex} of ${lastIndex} committed`,
    );
  }
  for (const { id, role } of configuration.members) {
    const node = cluster.nodes.get(id)?.node;
    const status = node?.raft.status;
    const progress = `${status?.commitIndex} of ${status?.durableIndex}`;
    if (progress !== `${lastIndex} of ${lastIndex}`) {
      throw new Violation(
        `Convergence: ${id} has committed ${progress}, not ${lastIndex}`,
      );
    }
    if (role !== "voter") {
      throw new Violation(`Convergence: ${id} is still a learner`);
    }
    for (const entry of node?.log.entries ?? []) {
      const committed = cluster.checker.committed[entry.index - 1];
      const expected = committed && renderEntry(committed);
      if (renderEntry(entry) === expected) continue;
      throw new Violation(
        `Replicas: ${id} has ${renderEntry(entry)}, not ${expected}`,
      );
    }
  }
}

/** Checks that every acknowledged value was committed exactly once. */
function checkAcknowledged(cluster: Cluster, workload: Workload): void {
  const counts = new Map<string, number>();
  for (const { text } of cluster.checker.committed) {
    counts.set(text, (counts.get(text) ?? 0) + 1);
  }
  for (const text of workload.acknowledged) {
    const count = counts.get(text) ?? 0;
    if (count !== 1) {
      throw new Violation(`Durability: ${text} is in the log ${count} times`);
    }
  }
}

const RETRY_MS = 100;

/**
 * Adds the new ID of a wiped node and removes the old one, retrying until both
 * changes are committed.
 */
function replace(cluster: Cluster, ids: Replacement): void {
  const isMember = (id: string): boolean =>
    leaders(cluster).some(({ raft }) =>
      raft.configuration.members.some((member) => member.id === id)
    );
  if (leaders(cluster).some(({ raft }) => isReplaced(raft.status, ids))) {
    return cluster.countEvent("replacement");
  }
  for (const { id: leaderId } of leaders(cluster)) {
    cluster.call(leaderId, ({ raft }, nowMs) => {
      const id = ids.newId;
      raft.proposeConfigurationChange(
        isMember(id)
          ? { kind: "remove", id: ids.id }
          : { kind: "add_learner", member: { id, name: id, address: id } },
        nowMs,
      );
    });
  }
  cluster.events.after(RETRY_MS, () => replace(cluster, ids));
}

function leaders(cluster: Cluster) {
  return [...cluster.nodes.values()].map(({ node }) => node)
    .filter(({ raft }) => raft.status.role === "leader");
}

const POLL_MS = 20;
/** Maximum duration of a sync on a healthy disk. */
const HEALTHY_SYNC_MAX_MS = 80;

/**
 * Maximum time without a leader, in election timeouts. This is 2 s with
 * production timing.
 */
const LEADERLESS_TIMEOUTS_MAX = 4;

/**
 * Checks periodically that a healthy, connected majority elects a leader in
 * bounded time, whatever happens to the other nodes. Exemption: the check applies
 * only to runs with a reliable network and a fixed membership, because lost votes
 * and changing majorities allow no bound.
 */
function watchLiveness(cluster: Cluster, options: SimOptions): void {
  if (!canCheckLiveness(options)) return;
  const boundMs = LEADERLESS_TIMEOUTS_MAX * electionTimeoutMs(cluster);
  const since = new Map<string, number>();
  const poll = (): void => {
    const nowMs = cluster.events.nowMs;
    const groups = majorities([...cluster.nodes.values()])
      .filter((group) => isConnected(cluster, group));
    const hasLeader = groups.some((group) => group.some(isLeader));
    const names = new Set(groups.map(formatGroup));
    for (const name of since.keys()) if (!names.has(name)) since.delete(name);
    for (const name of names) {
      const fromMs = since.get(name) ?? nowMs;
      since.set(name, hasLeader ? nowMs : fromMs);
      if (nowMs - fromMs <= boundMs) continue;
      fail(`Liveness: ${name} had no leader for ${nowMs - fromMs} ms`);
    }
    cluster.events.after(POLL_MS, poll);
  };
  cluster.events.after(POLL_MS, poll);
}

function canCheckLiveness(options: SimOptions): boolean {
  return options.loss === 0 && options.reordering === 0 &&
    options.delayMaxMs <= 20 && options.clockSkew <= 0.01 &&
    options.changeEveryMs === Infinity && options.wipeAtMs === Infinity &&
    options.criticalCrashChance === 0 && options.slowDiskEveryMs === Infinity;
}

function electionTimeoutMs(cluster: Cluster): number {
  return cluster.raftConfig.electionTimeoutMs;
}

/** Returns all minimal majorities of the voters. */
function majorities(nodes: readonly SimNode[]): SimNode[][] {
  const voters = nodes.filter(({ node }) =>
    node.raft.configuration.members.some(({ id }) => id === node.id)
  );
  const size = Math.floor(voters.length / 2) + 1;
  const groups: SimNode[][] = [];
  for (let bits = 0; bits < 2 ** voters.length; bits++) {
    const group = voters.filter((_, at) => (bits >> at) % 2 === 1);
    if (group.length === size) groups.push(group);
  }
  return groups;
}

/**
 * Reports whether all nodes of `group` are healthy and can reach each other.
 */
function isConnected(cluster: Cluster, group: readonly SimNode[]): boolean {
  return group.every((member) =>
    isHealthy(member) &&
    group.every((other) =>
      member === other ||
      cluster.network.isOpen({ from: member.node.id, to: other.node.id })
    )
  );
}

function isHealthy({ host, node, timing }: SimNode): boolean {
  return host.isUp && !host.isPaused && !node.isDiskFull &&
    timing.syncMaxMs <= HEALTHY_SYNC_MAX_MS;
}

function isLeader({ node }: SimNode): boolean {
  return node.raft.status.role === "leader";
}

function formatGroup(group: readonly SimNode[]): string {
  return group.map(({ node }) => node.id).join("");
}
