/**
 * One run of the replica simulator. Faults are injected in the safety phase. In
 * the liveness phase, all replicas must converge on the same committed records,
 * the same bytes and the same replicated state.
 */
import { fail } from "../world/fail.ts";
import type { SimOptions } from "../world/options.ts";
import { Trace } from "../world/trace.ts";
import { Clients } from "./clients.ts";
import { planDecay } from "./decay.ts";
import { planWipes } from "../world/wipes.ts";
import { replace } from "./replacement.ts";
import { checkRecords, checkReplicas } from "./replica_checks.ts";
import { ReplicaCluster } from "./replica_cluster.ts";
import { SideLogs } from "./side_logs.ts";
import { Pipeline } from "./pipeline.ts";
import { planLocalDeletions } from "./local_deletion.ts";
import { planOlderCopies } from "./older_copy.ts";
import { planPower } from "./power.ts";
import { ReplicaNemesis } from "./replica_nemesis.ts";
import {
  CLOCK_TURN_MAX_MS,
  drawRun,
  type Forgetting,
  type Wear,
} from "../world/wear.ts";
import { DIRECTORY, type ReplicaNode } from "./replica_node.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { OperationKind } from "../../support/memory_disk.ts";

const LOOKS_MAX = 20;
const LOOK_MS = 37;

/** The outcome and statistics of a run. */
export interface ReplicaSimResult {
  readonly options: SimOptions;
  readonly violation: Error | undefined;
  readonly sights: ReadonlyMap<string, number>;
  readonly acknowledgedCount: number;
  readonly eventCount: number;
}

/**
 * Runs the replica simulator with one seed. A violation is returned, not
 * thrown.
 */
export async function simulateReplicas(
  seed: number,
  setup: { wear?: Wear; forgetting?: Forgetting; trace?: Trace } = {},
): Promise<ReplicaSimResult> {
  const { options, wear } = drawRun(seed, setup);
  const cluster = new ReplicaCluster({
    options,
    trace: setup.trace ?? new Trace({ mode: "off" }),
    wear,
  });
  try {
    await run(cluster, { options, wear });
  } catch (error) {
    cluster.broke(error);
  }
  const { violation, sights, truth, events } = cluster;
  if (violation) cluster.note(`VIOLATION ${violation.message}`);
  return {
    options,
    violation,
    sights,
    acknowledgedCount: truth.acknowledgedCount,
    eventCount: events.ordinal,
  };
}

async function run(
  cluster: ReplicaCluster,
  { options, wear }: { options: SimOptions; wear: Wear },
) {
  const nemesis = new ReplicaNemesis(cluster, options, wear);
  for (const host of cluster.hosts.values()) host.start();
  nemesis.start();
  planPower(cluster, options, wear);
  planOlderCopies(cluster, wear);
  planLocalDeletions(cluster, wear);
  planWipes(cluster, options, {
    saw: (sight) => cluster.saw(sight),
    replace: (ids) => replace(cluster, ids),
  });
  new Clients(cluster).start(options);
  planWear(cluster, wear);
  const logs = new SideLogs(cluster, options);
  // These workloads assume that acknowledged writes are never lost.
  if (wear.forgetting !== "unsynced_of_all") {
    new Pipeline(cluster, wear.pipelined).start();
    cluster.commands.start(cluster, options.proposeEveryMs * 2);
    logs.start();
  }
  planDecay(cluster, options.decayEveryMs);
  await runUntil(cluster, options.safetyMs);
  cluster.isStormy = false;
  nemesis.calm();
  const endMs = options.safetyMs + options.livenessMs;
  await runUntil(cluster, endMs);
  const members = await untilTogether(cluster, endMs);
  for (const member of members) {
    checkRecords(cluster.truth, member);
    logs.check(member);
  }
  checkStarts(members);
  const nodes = [...cluster.nodes.values()];
  await cluster.untilStopped(nodes.map(({ replica }) => replica?.stop()));
  const carriedCount = await checkReplicas(members, DIRECTORY);
  if (carriedCount > 0) cluster.saw("carried_forward");
}

async function runUntil(cluster: ReplicaCluster, endMs: number) {
  while (await cluster.step(endMs)) {
    if (cluster.violation !== undefined) throw cluster.violation;
  }
}

/**
 * Waits for a moment at which no entry is in flight, since leaders propose
 * entries of their own at any time, and returns the members. Only convergence
 * is retried, never a check of the data.
 */
async function untilTogether(
  cluster: ReplicaCluster,
  endMs: number,
): Promise<ReplicaNode[]> {
  for (let looks = 1; looks < LOOKS_MAX; looks++) {
    try {
      return checkTogether(cluster);
    } catch {
      await runUntil(cluster, endMs + looks * LOOK_MS);
    }
  }
  return checkTogether(cluster);
}

/**
 * Checks that all members are voters and have caught up with the leader, and
 * returns them.
 */
function checkTogether(cluster: ReplicaCluster): ReplicaNode[] {
  const nodes = [...cluster.nodes.values()];
  const leaders = nodes.filter(({ replica }) => replica?.isLeader);
  const [leader] = leaders;
  if (leader?.replica === undefined || leaders.length > 1) {
    const names = leaders.map(({ id }) => id).join(" ") || "nobody";
    return fail(`Convergence: expected one leader, found ${names}`);
  }
  const { lastIndex, configuration } = leader.replica.status();
  return configuration.members.map(({ id, role }) => {
    const node = cluster.nodes.get(id);
    const status = node?.replica?.status();
    if (node?.replica === undefined || status === undefined) {
      return fail(`Convergence: ${id} is not up`);
    }
    const has = `${status.commitIndex} of ${status.durableIndex}`;
    if (has !== `${lastIndex} of ${lastIndex}`) {
      fail(`Convergence: ${id} has committed ${has}, not ${lastIndex}`);
    }
    if (role !== "voter") fail(`Convergence: ${id} is still a learner`);
    return node;
  });
}

/** Checks that each log starts at the same offset on all members. */
function checkStarts([first, ...others]: readonly ReplicaNode[]): void {
  for (const logId of first?.replica?.sections.logs.ids() ?? []) {
    const expected = first?.replica?.log(logId).lowestOffset;
    for (const { id, replica } of others) {
      const start = replica?.log(logId).lowestOffset;
      if (start === expected) continue;
      fail(`Starts: log ${logId} starts at ${start} on ${id}, not ${expected}`);
    }
  }
}

/**
 * Schedules failing disk operations, restarts of the processes that they stop,
 * and wall clock jumps.
 */
function planWear(cluster: ReplicaCluster, wear: Wear): void {
  const random = cluster.random.fork();
  const pick = () => random.pick([...cluster.nodes.values()]);
  /** The nodes with an injected disk error that has not yet stopped them. */
  const failing = new Set<ReplicaNode>();
  /**
   * The incarnation of each node that a disk error stopped. Its other in-flight
   * operations may fail too.
   */
  const ending = new Map<ReplicaNode, number>();
  cluster.every(wear.diskFailEveryMs, () => {
    const node = pick();
    const { disk } = node;
    const kind = random.pick<OperationKind>(["read", "write", "sync"]);
    disk.countedKinds = [kind];
    disk.failOperation = disk.operationCount +
      random.between({ from: 1, to: 20 });
    failing.add(node);
  });
  cluster.damages.push((node, cause) =>
    failing.has(node) && isProglogError(cause, "disk_failed")
  );
  cluster.onDiskFailed = (node, cause) => {
    if (ending.get(node) === node.life) return true;
    if (!failing.has(node) || !isProglogError(cause, "disk_failed")) {
      return false;
    }
    cluster.did("disk_failed", `${node.id} ${cause.message}`);
    if (node.disk.countedKinds.includes("read")) cluster.saw("ended_by_read");
    failing.delete(node);
    ending.set(node, node.life);
    const host = cluster.hosts.get(node.id);
    cluster.events.after(0, () => host?.kill());
    cluster.events.after(
      random.between({ from: 1, to: 300 }),
      () => host?.start(),
    );
    return true;
  };
  cluster.every(wear.clockTurnEveryMs, () => {
    const host = cluster.hosts.get(pick().id);
    if (host === undefined) return;
    host.wallOffMs = random.between({ from: 0, to: 2 * CLOCK_TURN_MAX_MS }) -
      CLOCK_TURN_MAX_MS;
    cluster.did("clock_turned", `${host.name} ${host.wallOffMs}`);
  });
}
