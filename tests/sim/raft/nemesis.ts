/**
 * The nemesis of the Raft simulator. It injects crashes, pauses, suspensions,
 * partitions, and slow and full disks.
 */
import type { NodeReady } from "../../core/raft/support/memory_node.ts";
import type { Cluster, SimNode } from "./cluster.ts";
import type { Host } from "../world/host.ts";
import type { SimOptions } from "../world/options.ts";
import { SeededRandom } from "../world/random.ts";

const SLOW_SYNC_MAX_MS = 1_200;
/** The time by which a new leader has synced its first entry. */
const WRITTEN_MS = 10;

/** Schedules the faults that `options` enables. */
export function startNemesis(cluster: Cluster, options: SimOptions): void {
  const random = cluster.random.fork();
  const between = (from: number, to: number) => () =>
    random.between({ from, to });
  const every = (meanMs: number, action: () => void) =>
    cluster.every(meanMs, action, random);
  every(options.crashEveryMs, () => crash(cluster, random));
  every(
    options.pauseEveryMs,
    () => cluster.pause(pickNode(cluster, random).host, between(20, 700)),
  );
  every(
    options.partitionEveryMs,
    () => cluster.split(random, between(50, 1_000)),
  );
  every(options.fullDiskEveryMs, () => fillDisk(cluster, random));
  cluster.every(
    options.suspendEveryMs,
    () => suspend(cluster),
    new SeededRandom(options.seed ^ 0x51ee),
  );
  crashAtCriticalMoments(cluster, options);
  every(options.slowDiskEveryMs, () => {
    slowDownDisk(cluster, { random, syncMaxMs: options.syncMaxMs });
  });
}

/** Crashes nodes right after they vote, win an election or commit. */
function crashAtCriticalMoments(cluster: Cluster, options: SimOptions): void {
  const random = cluster.random.fork();
  cluster.afterReady = (simNode, ready, committedBefore) => {
    const { host } = simNode;
    if (options.figure8 > 0 && random.chance(options.figure8)) {
      crashForFigure8(cluster, { simNode, ready, committedBefore });
    }
    const isCritical = ready.persist?.hardState !== undefined ||
      ready.sendNow.length > 0 && ready.events.length > 0;
    if (!isCritical || !random.chance(options.criticalCrashChance)) return;
    const delayMs = random.pick([0, 1, options.delayMaxMs]);
    const downMs = random.pick([1, 20, 300]);
    // Sometimes the power fails before any message is sent.
    if (random.chance(0.3)) cluster.network.mute(host.name);
    cluster.events.after(delayMs, () => {
      cluster.network.unmute(host.name);
      if (cluster.isSafetyPhase) crashHost(cluster, { host, downMs });
    });
  };
}

/**
 * Steers the run toward figure 8 of the Raft paper. A new leader crashes after
 * it has written its first entry but before it sends anything, and a leader
 * that commits an entry of an earlier term crashes immediately.
 */
function crashForFigure8(
  cluster: Cluster,
  { simNode, ready, committedBefore }: {
    readonly simNode: SimNode;
    readonly ready: NodeReady;
    readonly committedBefore: number;
  },
): void {
  const { host, node } = simNode;
  if (!cluster.isSafetyPhase) return;
  const { role, term } = node.raft.status;
  const isElected = ready.events.some((event) =>
    event.kind === "role_changed" && event.role === "leader"
  );
  const committed = node.log.entryAt(node.committedIndex);
  const isOldCommit = role === "leader" && committed !== undefined &&
    committed.term < term && node.committedIndex > committedBefore;
  if (!isElected && !isOldCommit) return;
  cluster.network.mute(host.name);
  cluster.events.after(isOldCommit ? 0 : WRITTEN_MS, () => {
    cluster.network.unmute(host.name);
    const downMs = isOldCommit ? 1_500 : 700;
    if (cluster.isSafetyPhase) crashHost(cluster, { host, downMs });
  });
}

/** Ends all faults and restarts all nodes, which begins the liveness phase. */
export function stopFaults(cluster: Cluster): void {
  cluster.addTrace("-- liveness phase: no more faults --");
  cluster.network.stopFaults();
  for (const { host, timing } of cluster.nodes.values()) {
    timing.syncMaxMs = 2;
    freeDiskSpace(cluster, host.name);
    host.resume();
    host.start();
  }
}

/** Crashes one random node, or occasionally all nodes. */
function crash(cluster: Cluster, random: SeededRandom): void {
  const victims = random.chance(0.15)
    ? [...cluster.nodes.values()]
    : [pickNode(cluster, random)];
  for (const { host } of victims) {
    crashHost(cluster, { host, downMs: random.between({ from: 1, to: 600 }) });
  }
}

function crashHost(
  cluster: Cluster,
  outage: { host: Host; downMs: number },
): void {
  const { host, downMs } = outage;
  if (!host.isUp) return;
  cluster.recordEvent("crash", host.name);
  host.crash();
  cluster.events.after(downMs, () => {
    if (host.isUp) return;
    cluster.recordEvent("restart", host.name);
    host.start();
  });
}

/** Suspends the machine of a leader, or of any node if there is no leader. */
function suspend(cluster: Cluster): void {
  const { random } = cluster;
  const leaders = [...cluster.nodes.values()].filter(({ node }) =>
    node.raft.status.role === "leader"
  );
  const { host } = random.pick(
    leaders.length > 0 ? leaders : [...cluster.nodes.values()],
  );
  cluster.suspend(host, () => random.between({ from: 100, to: 1_500 }));
}

function slowDownDisk(
  cluster: Cluster,
  options: { random: SeededRandom; syncMaxMs: number },
): void {
  const { random, syncMaxMs } = options;
  const { host, timing } = pickNode(cluster, random);
  cluster.recordEvent("slow_disk", host.name);
  timing.syncMaxMs = SLOW_SYNC_MAX_MS;
  cluster.events.after(random.between({ from: 100, to: 1_500 }), () => {
    timing.syncMaxMs = Math.min(timing.syncMaxMs, syncMaxMs);
  });
}

function fillDisk(cluster: Cluster, random: SeededRandom): void {
  const { host, node } = pickNode(cluster, random);
  cluster.recordEvent("full_disk", host.name);
  node.isDiskFull = true;
  cluster.events.after(random.between({ from: 50, to: 900 }), () => {
    freeDiskSpace(cluster, host.name);
  });
}

function freeDiskSpace(cluster: Cluster, name: string): void {
  const { node, host } = cluster.nodes.get(name) ?? {};
  if (node === undefined || host === undefined || !node.isDiskFull) return;
  cluster.addTrace(`the disk of ${name} has free space again`);
  node.isDiskFull = false;
  node.raft.writeRecovered(host.nowMs);
}

function pickNode(cluster: Cluster, random: SeededRandom): SimNode {
  return random.pick([...cluster.nodes.values()]);
}
