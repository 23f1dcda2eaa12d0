/**
 * One run of the node simulator. Faults are injected in the safety phase. In
 * the liveness phase, gossip, membership and logs must converge in bounded
 * time.
 */
import { ElectionOperator } from "../world/election_operator.ts";
import { fail } from "../world/fail.ts";
import { checkReplicas } from "../replica/replica_checks.ts";
import { StorageOperator } from "../world/storage_operator.ts";
import { Trace } from "../world/trace.ts";
import { ClientWorkloads } from "./client_workloads.ts";
import { DiskNemesis } from "./disk_nemesis.ts";
import { disableMinority } from "./minority_nemesis.ts";
import type { ClusterModel } from "./model/cluster_model.ts";
import { NodeNemesis } from "./node_nemesis.ts";
import { NAME_IN_USE, NodeWorld, TORN_TAIL } from "./node_world.ts";
import {
  drawOptions,
  hasTransactions,
  type NodeSimOptions,
} from "./options.ts";
import { RestoreDrill, startSoleNode } from "./restore_drill.ts";
import { RollingUpgrade } from "./rolling_upgrade.ts";
import { COMPACTION_LAG_MAX_MS } from "./workloads/topic_settings.ts";
import { DATA_DIRECTORY, type SimNode } from "./sim_node.ts";
import {
  findConvergenceProblem,
  findPackingProblem,
  findServingProblem,
} from "./convergence.ts";
import {
  checkLiveTransactions,
  checkPacks,
  findUnfinishedTransaction,
  findUnforgottenRange,
  TRANSACTION_END_MAX_MS,
} from "./transaction_checks.ts";

const LOG_DIRECTORY = `${DATA_DIRECTORY}/groups/0`;
const POLL_MS = 500;
/** Maximum time to converge again after the clients' last requests. */
const RECONVERGE_MAX_MS = 5_000;
/** Maximum time for the work on packs to finish after that. */
const PACKING_MAX_MS = 60_000;
/**
 * Maximum time for the work on packs to finish while a disk stays full, which
 * limits each job to one small pack.
 */
const FULL_DISK_PACKING_MAX_MS = 180_000;
/** The time for which reads may still fail after the last fault of the store. */
const STORE_RECOVERY_MS = 3_000;
/** The time within which the nodes that were down are started. */
const START_MS = 200;
/** The time for which the workloads continue after an upgrade. */
const AFTER_UPGRADE_MS = 2_000;
/** This many events within `LIVELOCK_WINDOW_MS` are a burst. */
const LIVELOCK_EVENT_COUNT = 20_000;
const LIVELOCK_WINDOW_MS = 2_000;
/** This many consecutive bursts indicate a loop. Pack jobs on an archive can cause one. */
const LIVELOCK_BURST_COUNT = 2;

/** The outcome and statistics of a run. */
export interface NodeSimResult {
  readonly options: NodeSimOptions;
  readonly violation: Error | undefined;
  readonly coverage: ReadonlyMap<string, number>;
  readonly acknowledgedCount: number;
  readonly eventCount: number;
  /**
   * Time from the end of the faults until all live nodes were caught-up voters;
   * undefined if the run failed.
   */
  readonly servingAfterMs: number | undefined;
  /**
   * Time from the end of the faults until the cluster fully converged;
   * undefined if the run failed.
   */
  readonly convergedAfterMs: number | undefined;
}

/**
 * Runs the node simulator with one seed. A violation is returned, not thrown.
 */
export async function simulateNodes(
  seed: number,
  trace = new Trace({ mode: "off" }),
  options = drawOptions(seed),
): Promise<NodeSimResult> {
  const world = new NodeWorld(options, trace);
  let times: Awaited<ReturnType<typeof run>> | undefined;
  try {
    times = await run(world, options, trace);
  } catch (error) {
    world.reportViolation(error);
    world.traceStatus();
  }
  const { violation, coverage, history, events } = world;
  if (violation) world.addTrace(`VIOLATION ${violation.message}`);
  return {
    options,
    violation,
    coverage,
    acknowledgedCount: history.acknowledgedCount,
    eventCount: events.ordinal,
    servingAfterMs: times?.servingAfterMs,
    convergedAfterMs: times?.convergedAfterMs,
  };
}

async function run(world: NodeWorld, options: NodeSimOptions, trace: Trace) {
  const nemesis = new NodeNemesis(world, options);
  const disks = new DiskNemesis(world, options);
  const clients = new ClientWorkloads(world, options);
  const drill = new RestoreDrill(world, options);
  const operator = new StorageOperator(world, {
    seed: options.seed,
    options: options.storage,
    getDeletedValues: () => clients.model.deletedValues,
  });
  const upgrade = options.hasUpgrade
    ? new RollingUpgrade(world, options)
    : undefined;
  upgrade?.start();
  for (const actor of [nemesis, disks, clients, drill, operator]) actor.start();
  new ElectionOperator(
    world,
    (id) => liveNodes(world).some(({ lastNodeId }) => lastNodeId === id),
  ).start();
  world.archive.startFaults();
  await runUntil(world, options.safetyMs);
  if (upgrade !== undefined) {
    await runUntilSolved(world, upgrade.durationMaxMs, () => upgrade.problem);
    await runUntil(world, world.events.nowMs + AFTER_UPGRADE_MS);
  }
  world.isSafetyPhase = false;
  const faultsEndMs = Math.max(options.safetyMs, world.events.nowMs);
  if (liveNodes(world).some(({ replica }) => replica?.packStatus.throttledMs)) {
    world.countEvent("appends_throttled");
  }
  if (options.healing === "majority") disableMinority(world, options.seed);
  for (const faults of [nemesis, disks, world.archive]) faults.stopFaults();
  const hasArchive = options.storage.mode === "archive";
  await runUntil(
    world,
    faultsEndMs + (hasArchive ? STORE_RECOVERY_MS : START_MS),
  );
  const servingAfterMs = await runUntilSolved(
    world,
    // The bound depends on what the nodes find when they open their logs.
    () => servingMaxMs(world, options),
    findServingProblem,
  );
  const convergedAfterMs = servingAfterMs + await runUntilSolved(
    world,
    world.departed.size > 0 ? options.reapedMaxMs : options.healMaxMs,
    findConvergenceProblem,
  );
  world.addTrace(`converged after ${convergedAfterMs} ms`);
  await clients.finish();
  await runUntilSolved(world, RECONVERGE_MAX_MS, findServingProblem);
  if (hasTransactions(options)) {
    await checkTransactions(world, clients.model, operator);
  }
  await checkNodes(world, clients.model, operator);
  await drill.check(clients.model, trace);
  await clients.backupOperator?.check(
    await startSoleNode(options, { trace, nowMs: world.events.nowMs }),
  );
  clients.model.checkHistory();
  return { servingAfterMs, convergedAfterMs };
}

/**
 * Waits until all transactions have ended, and checks them before and after an
 * erasure, which packs and compacts all records.
 */
async function checkTransactions(
  world: NodeWorld,
  model: ClusterModel,
  operator: StorageOperator,
): Promise<void> {
  const nodes = liveNodes(world);
  const check = () =>
    world.runChecks(nodes.map((node) => checkLiveTransactions(model, node)));
  const findProblem = () =>
    findServingProblem(world, nodes) ?? findUnfinishedTransaction(nodes);
  await runUntilSolved(world, TRANSACTION_END_MAX_MS, findProblem);
  // Exemption: a sweep waits only for a majority, so reads on another node may fail
  // with `unavailable` until it has installed the manifest.
  if (world.archive.bucket.objects.size > 0) {
    await runUntilSolved(
      world,
      packingMaxMs(world),
      () => findProblem() ?? findOldManifest(nodes),
    );
  }
  await check();
  operator.erase();
  await runUntilSolved(
    world,
    // Open transactions may have delayed packing for the whole run so far.
    packingMaxMs(world) + 2 * world.events.nowMs,
    () =>
      operator.isIdle
        ? findPackingProblem(world, nodes)
        : "the erasure is not acknowledged",
  );
  // Exemption: aborted ranges are kept until every member has packed them.
  if (nodes.length === world.nodes.size) {
    await runUntilSolved(
      world,
      packingMaxMs(world),
      () => findUnforgottenRange(model.transactions, nodes),
    );
  }
  await check();
  checkPacks(model.transactions, world.archive.bucket.objects);
}

function findOldManifest(nodes: readonly SimNode[]): string | undefined {
  const node = nodes.find(({ replica }) => !replica?.packStatus.isCurrent);
  return node && `${node.id} has an old manifest`;
}

/** Waits for the background work, checks the records and stops the nodes. */
async function checkNodes(
  world: NodeWorld,
  model: ClusterModel,
  operator: StorageOperator,
): Promise<void> {
  const nodes = liveNodes(world);
  await runUntilSolved(
    world,
    COMPACTION_LAG_MAX_MS + packingMaxMs(world),
    () => model.findUnerasedValue(nodes),
  );
  await runUntilSolved(world, packingMaxMs(world), findPackingProblem);
  await world.runChecks(nodes.map((node) => model.checkNode(node)));
  // The nodes must stop at a moment when no entry is in flight.
  await runUntilSolved(world, packingMaxMs(world), findPackingProblem);
  operator.checkErasure();
  if (nodes.some(({ replica }) => replica?.packStatus.packCount)) {
    world.countEvent("packed");
  }
  await world.runUntilStopped(nodes.map((node) => node.stopLog()));
  await checkReplicas(nodes, LOG_DIRECTORY);
}

/** Returns the time within which the work on packs must finish. */
function packingMaxMs({ nodes }: NodeWorld): number {
  return nodes.values().some(({ diskFault }) => diskFault === "full disk")
    ? FULL_DISK_PACKING_MAX_MS
    : PACKING_MAX_MS;
}

/**
 * Returns the time within which all live nodes must be serving, given the
 * faults that occurred.
 *
 * Exemption: the membership of a wiped node is reserved for a grace period. A
 * clone fences its original. Gossip reserves a dead node's name for 30 s against
 * a node at another address. A node that may have lost entries waits for an operator
 * if voters have departed or never heal. If a partition hid the new address
 * of a node, the others learn it at the next push/pull, within 30 s.
 */
function servingMaxMs(world: NodeWorld, options: NodeSimOptions): number {
  const { coverage } = world;
  const slowEvents = ["clone", "clone_of_name", NAME_IN_USE];
  if (slowEvents.some((eventName) => coverage.has(eventName))) {
    return options.healMaxMs;
  }
  const partitionEvents = ["partition_one", "partition_both", "isolation"];
  const mayHideMove = coverage.has("readdress") &&
    partitionEvents.some((eventName) => coverage.has(eventName));
  if (mayHideMove) return options.replacedMaxMs;
  // A node that lost its log may not have been replaced yet.
  const isSlow = coverage.has("wipe") || coverage.has("log_loss") ||
    (world.departed.size + world.outsiders.size > 0 &&
      (options.fsync.kind !== "always" || coverage.has(TORN_TAIL)));
  return isSlow ? options.replacedMaxMs : options.servingMaxMs;
}

/**
 * Runs until `findProblem` returns undefined, and returns the elapsed time. Fails
 * after `maxMs`.
 */
async function runUntilSolved(
  world: NodeWorld,
  maxMs: number | (() => number),
  findProblem: typeof findConvergenceProblem,
): Promise<number> {
  const fromMs = world.events.nowMs;
  for (let tookMs = 0;; tookMs += POLL_MS) {
    await runUntil(world, fromMs + tookMs);
    const reason = findProblem(world, liveNodes(world));
    if (reason === undefined) return tookMs;
    const limitMs = typeof maxMs === "number" ? maxMs : maxMs();
    if (tookMs >= limitMs) fail(`Convergence: ${reason}`);
  }
}

function liveNodes(world: NodeWorld): SimNode[] {
  return [...world.nodes.values()].filter(({ name }) =>
    !world.departed.has(name) && !world.outsiders.has(name)
  );
}

/** Runs the simulation until `endMs`. Throws on a violation or a livelock. */
async function runUntil(world: NodeWorld, endMs: number) {
  const { events } = world;
  let countFrom = events.ordinal;
  let fromMs = events.nowMs;
  let burstCount = 0;
  let lastLag = sumLag(world);
  let lastReplicas = listReplicas(world);
  while (await world.step(endMs)) {
    if (world.violation !== undefined) throw world.violation;
    if (events.ordinal - countFrom < LIVELOCK_EVENT_COUNT) continue;
    // Exemption: a network that reorders appends makes a leader resend its window
    // many times. That is not a loop while the followers are catching up.
    const lag = sumLag(world);
    // The lag of a replica that has just started is missing from `lastLag`.
    const replicas = listReplicas(world);
    const isStuck = lag >= lastLag &&
      replicas.every((replica) => lastReplicas.includes(replica));
    const isBurst = events.nowMs - fromMs < LIVELOCK_WINDOW_MS && isStuck;
    burstCount = isBurst ? burstCount + 1 : 0;
    if (burstCount === LIVELOCK_BURST_COUNT) {
      fail("Livelock: too many events in too little virtual time");
    }
    countFrom = events.ordinal;
    fromMs = events.nowMs;
    lastLag = lag;
    lastReplicas = replicas;
  }
}

function listReplicas(world: NodeWorld) {
  return liveNodes(world).flatMap(({ replica }) => replica ?? []);
}

/** Returns the number of entries of the longest log that the running nodes lack. */
function sumLag(world: NodeWorld): number {
  const indexes = listReplicas(world).map((replica) =>
    replica.status().lastIndex
  );
  const highest = Math.max(...indexes);
  return indexes.reduce((sum, index) => sum + highest - index, 0);
}
