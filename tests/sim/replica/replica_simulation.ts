/**
 * One run of the replica simulator. Faults are injected in the safety phase. In
 * the liveness phase, all replicas must converge on the same committed records,
 * the same bytes, the same packs and the same replicated state. A cluster
 * that is restored from the archive must have the same records.
 */
import { RESTORED_ID } from "../world/archive.ts";
import { checkArchive, restoreNode } from "./restore_check.ts";
import { ElectionOperator } from "../world/election_operator.ts";
import { fail } from "../world/fail.ts";
import type { SimOptions } from "../world/options.ts";
import { StorageOperator } from "../world/storage_operator.ts";
import {
  drawStorage,
  type StorageMode,
  type StorageOptions,
} from "../world/storage_options.ts";
import { Trace } from "../world/trace.ts";
import { createHistoryAudit, LogAuditor } from "./audits.ts";
import { runClockDrill } from "./clock_drill.ts";
import { CompactedLog } from "./compacted_log.ts";
import { Clients } from "./clients.ts";
import { scheduleBitRot, schedulePackDamage } from "./bit_rot.ts";
import { scheduleWipes } from "../world/wipes.ts";
import { replace } from "./replacement.ts";
import {
  checkRecords,
  checkReplicas,
  findPackProblem,
} from "./replica_checks.ts";
import { ReplicaCluster } from "./replica_cluster.ts";
import { ExtraLogs } from "./extra_logs.ts";
import { Pipeline } from "./pipeline.ts";
import { scheduleLocalDeletions } from "./local_deletion.ts";
import { scheduleOlderCopies } from "./older_copy.ts";
import { schedulePowerLosses } from "./power.ts";
import { checkOwnerStays } from "./owner_check.ts";
import { Twin } from "./twin.ts";
import { ReplicaNemesis } from "./replica_nemesis.ts";
import {
  CLOCK_JUMP_MAX_MS,
  type DataLoss,
  drawRun,
  type LocalFaults,
} from "../world/local_faults.ts";
import { DIRECTORY, type ReplicaNode } from "./replica_node.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { OperationKind } from "../../support/memory_disk.ts";

const AUDIT_EVERY_MS = 400;
const POLLS_MAX = 800;
const POLL_MS = 37;

/** The outcome and statistics of a run. */
export interface ReplicaSimResult {
  readonly options: SimOptions;
  readonly violation: Error | undefined;
  readonly coverage: ReadonlyMap<string, number>;
  readonly acknowledgedCount: number;
  readonly eventCount: number;
}

/** Settings that replace those that a seed generates. */
export interface ReplicaSimSetup {
  readonly localFaults?: LocalFaults;
  readonly dataLoss?: DataLoss;
  readonly storage?: StorageMode;
  readonly trace?: Trace;
}

/** All settings of one run. */
export interface ReplicaRun {
  readonly options: SimOptions;
  readonly localFaults: LocalFaults;
  readonly storage: StorageOptions;
}

/** Generates the settings for a seed. */
export function drawReplicaRun(
  seed: number,
  setup: ReplicaSimSetup,
): ReplicaRun {
  const { options, localFaults } = drawRun(seed, setup);
  const drawn = drawStorage(seed, setup.storage);
  // A twin has no checkers that expect damaged disks.
  const hasIntactDisks = localFaults.dataLoss === "none" &&
    options.wipeAtMs === Infinity && options.bitRotEveryMs === Infinity &&
    drawn.packDamageEveryMs === Infinity;
  const storage = hasIntactDisks ? drawn : { ...drawn, twin: undefined };
  // Only one node may lose data, and the others must remain members.
  const damagesPacks = storage.packDamageEveryMs < Infinity &&
    localFaults.dataLoss === "none" && options.wipeAtMs === Infinity &&
    options.bitRotEveryMs === Infinity;
  const voterCount = Math.max(3, options.voterCount);
  return damagesPacks
    ? {
      options: { ...options, voterCount, changeEveryMs: Infinity },
      localFaults,
      storage,
    }
    : {
      options,
      localFaults,
      storage: { ...storage, packDamageEveryMs: Infinity },
    };
}

/**
 * Runs the replica simulator with one seed. A violation is returned, not
 * thrown.
 */
export async function simulateReplicas(
  seed: number,
  setup: ReplicaSimSetup = {},
): Promise<ReplicaSimResult> {
  const settings = drawReplicaRun(seed, setup);
  const { options } = settings;
  const trace = setup.trace ?? new Trace({ mode: "off" });
  const cluster = new ReplicaCluster({ ...settings, trace });
  try {
    await run(cluster, settings);
  } catch (error) {
    cluster.reportViolation(error);
    cluster.traceStatus();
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

async function run(cluster: ReplicaCluster, settings: ReplicaRun) {
  const { options, localFaults, storage } = settings;
  const nemesis = new ReplicaNemesis(cluster, options, localFaults);
  for (const host of cluster.hosts.values()) host.start();
  nemesis.start();
  new ElectionOperator(cluster, (id) => cluster.nodes.has(id)).start();
  schedulePowerLosses(cluster, options, localFaults);
  scheduleOlderCopies(cluster, localFaults);
  scheduleLocalDeletions(cluster, localFaults);
  scheduleWipes(cluster, options, {
    countEvent: (eventName) => cluster.countEvent(eventName),
    replace: (ids) => replace(cluster, ids),
  });
  new Clients(cluster).start(options);
  scheduleLocalFaults(cluster, localFaults);
  const { operator, logs, checkLogs } = startWorkloads(cluster, settings);
  scheduleBitRot(cluster, options.bitRotEveryMs);
  schedulePackDamage(cluster, storage.packDamageEveryMs);
  const twin = storage.twin &&
    new Twin(cluster, { ...options, options: storage.twin });
  twin?.schedule();
  await runUntil(cluster, options.safetyMs);
  cluster.isSafetyPhase = false;
  nemesis.stopFaults();
  const runner = {
    runFor: (durationMs: number) =>
      runUntil(cluster, cluster.events.nowMs + durationMs),
    runUntilPassed: <T>(check: () => T) => runUntilPassed(cluster, check),
  };
  await twin?.unleash(runner);
  await runUntil(cluster, options.safetyMs + options.livenessMs);
  await twin?.finish("copy", runner);
  operator.mayClaim = true;
  const converge = () =>
    runUntilPassed(cluster, () => {
      if (!operator.isIdle) fail("Convergence: a storage command is pending");
      return checkConverged(cluster);
    });
  await converge();
  if (twin) await checkOwnerStays(cluster, { options, runner, converge });
  if (storage.eraseEveryMs < Infinity) {
    const erase = async () => {
      operator.erase();
      await converge();
      operator.checkErasure();
    };
    await erase();
    // The record is now in a pack with live records, which the workloads rarely cause.
    await cluster.runChecks([logs.trimFirstRecord(findLeader(cluster))]);
    await erase();
    if (
      storage.archiveKeepMs < options.livenessMs && storage.mode === "archive"
    ) {
      const { objects } = cluster.archive.bucket;
      const { prefix } = findLeader(cluster).archiveStatus;
      await runUntilPassed(
        cluster,
        () =>
          operator.checkArchiveErased(
            objects.entries().filter(([key]) => key.startsWith(`${prefix}/`)),
          ),
      );
    }
  }
  await cluster.runChecks((await converge()).map(checkLogs));
  // A restore could not tell the time of the drill's entries.
  if (storage.mode === "local" && localFaults.dataLoss === "none") {
    const waitForLeader = () =>
      runUntilPassed(cluster, () => findLeader(cluster));
    await runClockDrill(cluster, options.seed, { ...runner, waitForLeader });
  }
  const members = await converge();
  checkStarts(members);
  // A power loss on all nodes may have undone the command for the archive.
  const { archive } = findLeader(cluster).sections.storage;
  const { prefix } = findLeader(cluster).archiveStatus;
  await stopAll(cluster);
  await checkReplicas(members, DIRECTORY);
  if (archive === undefined) return;
  const restored = cluster.replaceAll(RESTORED_ID);
  await twin?.finish("rollback", runner);
  await cluster.runChecks([checkArchive(cluster, prefix)]);
  await cluster.runChecks([restoreNode(cluster, restored, prefix)]);
  await runUntilPassed(cluster, () => findLeader(cluster));
  await cluster.runChecks([checkLogs(restored)]);
  await converge();
  await stopAll(cluster);
}

async function stopAll(cluster: ReplicaCluster): Promise<void> {
  const nodes = [...cluster.nodes.values()];
  for (const node of nodes) node.countPackEvents();
  await cluster.runUntilStopped(nodes.map(async ({ replica }) => {
    // As in an agent, a follower that is slow to stop must not start a new term.
    if (replica?.isLeader === false) await replica.transferBeforeStop();
    await replica?.stop();
  }));
}

/** Starts the operator, and the workloads other than those of `Clients`. */
function startWorkloads(
  cluster: ReplicaCluster,
  { options, localFaults, storage }: ReplicaRun,
) {
  const { seed } = options;
  const { history } = cluster;
  const logs = new ExtraLogs(cluster, options);
  const compactedLog = new CompactedLog(cluster, seed);
  const isDurable = localFaults.dataLoss !== "unsynced_on_all";
  const operator = new StorageOperator(cluster, {
    seed,
    options: storage,
    getDeletedValues: () =>
      isDurable
        ? [...history.getValuesBefore(), ...logs.getDeletedValues()]
        : [],
  });
  operator.start();
  // These workloads assume that acknowledged writes are never lost.
  if (isDurable) {
    new Pipeline(cluster, localFaults.pipelineDepth).start();
    cluster.commands.start(cluster, options.proposeEveryMs * 2);
    logs.start();
    compactedLog.start(storage.keyedWriteEveryMs);
    const random = cluster.random.fork();
    const auditor = new LogAuditor(
      cluster,
      "default",
      createHistoryAudit(history),
    );
    cluster.every(
      AUDIT_EVERY_MS,
      () => auditor.start(random.pick([...cluster.nodes.values()])),
    );
  }
  const checkLogs = async (node: ReplicaNode): Promise<void> => {
    await checkRecords(history, node);
    await logs.check(node);
    await compactedLog.check(node);
  };
  return { operator, logs, checkLogs };
}

async function runUntil(cluster: ReplicaCluster, endMs: number) {
  while (await cluster.step(endMs)) {
    if (cluster.violation !== undefined) throw cluster.violation;
  }
}

/**
 * Runs until a check of convergence passes, and returns its result. Leaders
 * propose entries of their own at any time, so the check must find a moment at
 * which none is in flight. A check of the records is never retried.
 */
async function runUntilPassed<T>(
  cluster: ReplicaCluster,
  check: () => T,
): Promise<T> {
  const fromMs = cluster.events.nowMs;
  for (let polls = 1;; polls++) {
    try {
      return check();
    } catch (error) {
      if (polls === POLLS_MAX) throw error;
      await runUntil(cluster, fromMs + polls * POLL_MS);
    }
  }
}

/** Returns the replica of the leader. Fails unless there is exactly one. */
function findLeader(cluster: ReplicaCluster): Replica {
  const nodes = [...cluster.nodes.values()];
  const leaders = nodes.filter(({ replica }) => replica?.isLeader);
  const [leader] = leaders;
  if (leader?.replica === undefined || leaders.length > 1) {
    const names = leaders.map(({ id }) => id).join(" ") || "none";
    return fail(`Convergence: expected one leader, found ${names}`);
  }
  return leader.replica;
}

/**
 * Checks that the leader accepts appends, and that all members are voters and have
 * caught up with it. Returns the members.
 */
function checkConverged(cluster: ReplicaCluster): ReplicaNode[] {
  const leader = findLeader(cluster);
  const { lastIndex, configuration } = leader.status();
  const { appendBlocked } = leader.stats;
  if (appendBlocked) fail(`Convergence: appends are blocked: ${appendBlocked}`);
  const { backedUpIndex, lastError } = leader.archiveStatus;
  if (leader.sections.storage.archive && backedUpIndex < lastIndex) {
    fail(
      `Convergence: the backup ends at entry ${backedUpIndex} of ${lastIndex} (last error: ${lastError})`,
    );
  }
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
    const problem = findPackProblem(node);
    if (problem !== undefined) fail(`Convergence: ${problem}`);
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
    node.hasHadDiskFault = true;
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
