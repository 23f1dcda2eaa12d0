/**
 * One run of the replica simulator. Faults are injected in the safety phase. In
 * the liveness phase, all replicas must converge on the same committed records,
 * the same bytes and the same replicated state.
 */
import { fail } from "../world/fail.ts";
import type { SimOptions } from "../world/options.ts";
import { Trace } from "../world/trace.ts";
import { Clients } from "./clients.ts";
import { scheduleBitRot } from "./bit_rot.ts";
import { scheduleWipes } from "../world/wipes.ts";
import { replace } from "./replacement.ts";
import { checkRecords, checkReplicas } from "./replica_checks.ts";
import { ReplicaCluster } from "./replica_cluster.ts";
import { ExtraLogs } from "./extra_logs.ts";
import { Pipeline } from "./pipeline.ts";
import { scheduleLocalDeletions } from "./local_deletion.ts";
import { scheduleOlderCopies } from "./older_copy.ts";
import { schedulePowerLosses } from "./power.ts";
import { ReplicaNemesis } from "./replica_nemesis.ts";
import {
  CLOCK_JUMP_MAX_MS,
  type DataLoss,
  drawRun,
  type LocalFaults,
} from "../world/local_faults.ts";
import { DIRECTORY, type ReplicaNode } from "./replica_node.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { OperationKind } from "../../support/memory_disk.ts";

const POLLS_MAX = 20;
const POLL_MS = 37;

/** The outcome and statistics of a run. */
export interface ReplicaSimResult {
  readonly options: SimOptions;
  readonly violation: Error | undefined;
  readonly coverage: ReadonlyMap<string, number>;
  readonly acknowledgedCount: number;
  readonly eventCount: number;
}

/**
 * Runs the replica simulator with one seed. A violation is returned, not
 * thrown.
 */
export async function simulateReplicas(
  seed: number,
  setup: { localFaults?: LocalFaults; dataLoss?: DataLoss; trace?: Trace } = {},
): Promise<ReplicaSimResult> {
  const { options, localFaults } = drawRun(seed, setup);
  const cluster = new ReplicaCluster({
    options,
    trace: setup.trace ?? new Trace({ mode: "off" }),
    localFaults,
  });
  try {
    await run(cluster, { options, localFaults });
  } catch (error) {
    cluster.reportViolation(error);
  }
  const { violation, coverage, history, events } = cluster;
  if (violation) cluster.addTrace(`VIOLATION ${violation.message}`);
  return {
    options,
    violation,
    coverage,
    acknowledgedCount: history.acknowledgedCount,
    eventCount: events.ordinal,
  };
}

async function run(
  cluster: ReplicaCluster,
  { options, localFaults }: { options: SimOptions; localFaults: LocalFaults },
) {
  const nemesis = new ReplicaNemesis(cluster, options, localFaults);
  for (const host of cluster.hosts.values()) host.start();
  nemesis.start();
  schedulePowerLosses(cluster, options, localFaults);
  scheduleOlderCopies(cluster, localFaults);
  scheduleLocalDeletions(cluster, localFaults);
  scheduleWipes(cluster, options, {
    countEvent: (eventName) => cluster.countEvent(eventName),
    replace: (ids) => replace(cluster, ids),
  });
  new Clients(cluster).start(options);
  scheduleLocalFaults(cluster, localFaults);
  const logs = new ExtraLogs(cluster, options);
  // These workloads assume that acknowledged writes are never lost.
  if (localFaults.dataLoss !== "unsynced_on_all") {
    new Pipeline(cluster, localFaults.pipelineDepth).start();
    cluster.commands.start(cluster, options.proposeEveryMs * 2);
    logs.start();
  }
  scheduleBitRot(cluster, options.bitRotEveryMs);
  await runUntil(cluster, options.safetyMs);
  cluster.isSafetyPhase = false;
  nemesis.stopFaults();
  const endMs = options.safetyMs + options.livenessMs;
  await runUntil(cluster, endMs);
  const members = await runUntilConverged(cluster, endMs);
  for (const member of members) {
    checkRecords(cluster.history, member);
    logs.check(member);
  }
  checkStarts(members);
  const nodes = [...cluster.nodes.values()];
  await cluster.runUntilStopped(nodes.map(({ replica }) => replica?.stop()));
  const carriedCount = await checkReplicas(members, DIRECTORY);
  if (carriedCount > 0) cluster.countEvent("carried_forward");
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
async function runUntilConverged(
  cluster: ReplicaCluster,
  endMs: number,
): Promise<ReplicaNode[]> {
  for (let polls = 1; polls < POLLS_MAX; polls++) {
    try {
      return checkConverged(cluster);
    } catch {
      await runUntil(cluster, endMs + polls * POLL_MS);
    }
  }
  return checkConverged(cluster);
}

/**
 * Checks that all members are voters and have caught up with the leader, and
 * returns them.
 */
function checkConverged(cluster: ReplicaCluster): ReplicaNode[] {
  const nodes = [...cluster.nodes.values()];
  const leaders = nodes.filter(({ replica }) => replica?.isLeader);
  const [leader] = leaders;
  if (leader?.replica === undefined || leaders.length > 1) {
    const names = leaders.map(({ id }) => id).join(" ") || "none";
    return fail(`Convergence: expected one leader, found ${names}`);
  }
  const { lastIndex, configuration } = leader.replica.status();
  return configuration.members.map(({ id, role }) => {
    const node = cluster.nodes.get(id);
    const status = node?.replica?.status();
    if (node?.replica === undefined || status === undefined) {
      return fail(`Convergence: ${id} is not up`);
    }
    const progress = `${status.commitIndex} of ${status.durableIndex}`;
    if (progress !== `${lastIndex} of ${lastIndex}`) {
      fail(`Convergence: ${id} has committed ${progress}, not ${lastIndex}`);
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
function scheduleLocalFaults(
  cluster: ReplicaCluster,
  localFaults: LocalFaults,
): void {
  const random = cluster.random.fork();
  const pick = () => random.pick([...cluster.nodes.values()]);
  /** The nodes with an injected disk error that has not yet stopped them. */
  const failing = new Set<ReplicaNode>();
  /**
   * The incarnation of each node that a disk error stopped. Its other in-flight
   * operations may fail too.
   */
  const ending = new Map<ReplicaNode, number>();
  cluster.every(localFaults.diskFailEveryMs, () => {
    const node = pick();
    const { disk } = node;
    const kind = random.pick<OperationKind>(["read", "write", "sync"]);
    disk.countedKinds = [kind];
    disk.failOperation = disk.operationCount +
      random.between({ from: 1, to: 20 });
    failing.add(node);
  });
  cluster.expectedReadErrors.push((node, cause) =>
    failing.has(node) && isProglogError(cause, "disk_failed")
  );
  cluster.onDiskFailed = (node, cause) => {
    if (ending.get(node) === node.incarnation) return true;
    if (!failing.has(node) || !isProglogError(cause, "disk_failed")) {
      return false;
    }
    cluster.recordEvent("disk_failed", `${node.id} ${cause.message}`);
    if (node.disk.countedKinds.includes("read")) {
      cluster.countEvent("ended_by_read");
    }
    failing.delete(node);
    ending.set(node, node.incarnation);
    const host = cluster.hosts.get(node.id);
    cluster.events.after(0, () => host?.kill());
    cluster.events.after(
      random.between({ from: 1, to: 300 }),
      () => host?.start(),
    );
    return true;
  };
  cluster.every(localFaults.clockJumpEveryMs, () => {
    const host = cluster.hosts.get(pick().id);
    if (host === undefined) return;
    host.wallOffsetMs = random.between({ from: 0, to: 2 * CLOCK_JUMP_MAX_MS }) -
      CLOCK_JUMP_MAX_MS;
    cluster.recordEvent("clock_turned", `${host.name} ${host.wallOffsetMs}`);
  });
}
