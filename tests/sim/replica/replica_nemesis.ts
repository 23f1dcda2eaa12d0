/**
 * The nemesis of the replica simulator. It injects crashes, pauses, partitions,
 * and slow and full disks. It also acts as an operator who changes the
 * membership, transfers leadership and trims the log past slow followers.
 */
import type { SimOptions } from "../world/options.ts";
import type { LocalFaults } from "../world/local_faults.ts";
import { SeededRandom } from "../world/random.ts";
import { type ReplicaCluster, toMember } from "./replica_cluster.ts";
import type { ReplicaNode } from "./replica_node.ts";

const SLOW_SYNC_MAX_MS = 1_200;

/** Injects faults into a `ReplicaCluster`. */
export class ReplicaNemesis {
  readonly #cluster: ReplicaCluster;
  readonly #options: SimOptions;
  readonly #localFaults: LocalFaults;
  readonly #random: SeededRandom;
  /** A separate generator for refused connections and suspensions. */
  readonly #extraRandom: SeededRandom;

  constructor(
    cluster: ReplicaCluster,
    options: SimOptions,
    localFaults: LocalFaults,
  ) {
    this.#localFaults = localFaults;
    this.#cluster = cluster;
    this.#options = options;
    this.#random = cluster.random.fork();
    this.#extraRandom = new SeededRandom(options.seed ^ 0xf19e);
  }

  /** Schedules faults until the safety phase ends. */
  start(): void {
    const cluster = this.#cluster;
    const options = this.#options;
    cluster.every(options.crashEveryMs, () => this.#crash());
    cluster.every(options.pauseEveryMs, () => this.#pause());
    cluster.every(options.partitionEveryMs, () => this.#split());
    cluster.every(options.slowDiskEveryMs, () => this.#slowDownDisk());
    cluster.every(options.fullDiskEveryMs, () => this.#fillDisks());
    cluster.every(options.changeEveryMs, () => this.#changeMembership());
    cluster.every(options.transferEveryMs, () => this.#transfer());
    cluster.every(
      options.compactEveryMs,
      () => {
        if (!cluster.hasBitRot) cluster.trim(this.#pick(), this.#random);
      },
    );
    cluster.every(this.#localFaults.connectionRefusalEveryMs, () => {
      const { id } = this.#extraRandom.pick([...cluster.nodes.values()]);
      cluster.recordEvent("refusal", id);
      cluster.refuseConnections(id, this.#extraRandom);
    });
    cluster.every(options.suspendEveryMs, () => this.#suspend());
    this.#crashAtCriticalMoments();
    cluster.archive.startFaults();
  }

  /**
   * Ends all faults and restarts all nodes, which begins the liveness phase.
   */
  stopFaults(): void {
    const cluster = this.#cluster;
    cluster.addTrace("-- liveness phase: no more faults --");
    cluster.network.stopFaults();
    cluster.archive.stopFaults();
    for (const node of cluster.nodes.values()) {
      node.syncMaxMs = 2;
      node.disk.capacityBytes = Infinity;
      node.disk.failOperation = Infinity;
      const host = cluster.hosts.get(node.id);
      host?.resume();
      host?.start();
    }
  }

  #crash(): void {
    const all = [...this.#cluster.nodes.values()];
    const victims = this.#random.chance(0.15) ? all : [this.#random.pick(all)];
    for (const { id } of victims) {
      this.#crashNode(id, this.#random.between({ from: 1, to: 600 }));
    }
  }

  /**
   * Crashes nodes right after they vote, change role, truncate their log or
   * install a snapshot.
   */
  #crashAtCriticalMoments(): void {
    const cluster = this.#cluster;
    const { criticalCrashChance, delayMaxMs } = this.#options;
    const maybeCrash = (id: string): void => {
      if (!this.#random.chance(criticalCrashChance)) return;
      const delayMs = this.#random.pick([0, 1, delayMaxMs]);
      const downMs = this.#random.pick([1, 20, 300]);
      cluster.events.after(delayMs, () => {
        if (cluster.isSafetyPhase) this.#crashNode(id, downMs);
      });
    };
    cluster.onVote = ({ id }) => maybeCrash(id);
    cluster.onEvent = ({ id }, { kind }) => {
      const isCritical = kind === "role_changed" || kind === "truncated" ||
        kind === "reset";
      if (isCritical) maybeCrash(id);
    };
  }

  #crashNode(id: string, downMs: number): void {
    const host = this.#cluster.hosts.get(id);
    if (host === undefined || !host.isUp || this.#cluster.areFaultsSuspended) {
      return;
    }
    const { killChance } = this.#localFaults;
    const isKilled = killChance > 0 && this.#random.chance(killChance);
    this.#cluster.recordEvent(isKilled ? "kill" : "crash", id);
    if (isKilled) host.kill();
    else host.crash();
    this.#cluster.refuseConnections(id, this.#extraRandom);
    this.#cluster.events.after(downMs, () => {
      if (host.isUp) return;
      this.#cluster.recordEvent("restart", id);
      host.start();
    });
  }

  #pause(): void {
    const host = this.#cluster.hosts.get(this.#pick().id);
    if (this.#cluster.areFaultsSuspended) return;
    this.#cluster.pause(
      host,
      () => this.#random.between({ from: 20, to: 700 }),
    );
  }

  /** Suspends a machine, usually the leader's. */
  #suspend(): void {
    const cluster = this.#cluster;
    const node = cluster.pickServer(this.#extraRandom);
    if (cluster.areFaultsSuspended) return;
    cluster.suspend(
      cluster.hosts.get(node?.id ?? ""),
      () => this.#extraRandom.between({ from: 100, to: 1_500 }),
    );
  }

  #split(): void {
    if (this.#cluster.areFaultsSuspended) return;
    this.#cluster.split(
      this.#random,
      () => this.#random.between({ from: 50, to: 1_000 }),
    );
  }

  #slowDownDisk(): void {
    const node = this.#pick();
    this.#cluster.recordEvent("slow_disk", node.id);
    node.syncMaxMs = SLOW_SYNC_MAX_MS;
    const slowMs = this.#random.between({ from: 100, to: 1_500 });
    this.#cluster.events.after(slowMs, () => {
      node.syncMaxMs = Math.min(node.syncMaxMs, this.#options.syncMaxMs);
    });
  }

  /** Fills one disk, or all disks. Space may be freed in two steps. */
  #fillDisks(): void {
    const cluster = this.#cluster;
    const random = this.#random;
    const isAll = random.chance(0.2);
    if (isAll) cluster.countEvent("all_disks_full");
    const nodes = isAll ? [...cluster.nodes.values()] : [this.#pick()];
    const fullMs = random.between({ from: 50, to: random.pick([900, 2_000]) });
    const moreBytes = random.pick([0, 1_000, 4_000]);
    for (const node of nodes) {
      const { id, disk } = node;
      node.hasHadDiskFault = true;
      cluster.recordEvent("full_disk", id);
      disk.setFreeBytes(random.below(600));
      cluster.events.after(fullMs / 2, () => disk.capacityBytes += moreBytes);
      cluster.events.after(fullMs, () => disk.capacityBytes = Infinity);
    }
  }

  #changeMembership(): void {
    const node = this.#cluster.pickServer(this.#random);
    const replica = node?.replica;
    if (node === undefined || replica === undefined) return;
    const members = replica.status().configuration.members.map(({ id }) => id);
    const others = [...this.#cluster.nodes.keys()]
      .filter((id) => !members.includes(id));
    const isAdd = others.length > 0 && this.#random.chance(0.6);
    if (!isAdd && members.length === 0) return;
    const id = this.#random.pick(isAdd ? others : members);
    const changing = isAdd
      ? replica.changeMembership({ kind: "add_learner", member: toMember(id) })
      : replica.changeMembership({ kind: "remove", id: id });
    changing.then((outcome) => {
      const result = outcome.ok ? "done" : outcome.reason;
      this.#cluster.recordEvent(
        `change_${result}`,
        `${node.id} ${isAdd ? "+" : "-"}${id}`,
      );
    }, () => this.#cluster.countEvent("change_ended"));
  }

  #transfer(): void {
    if (this.#cluster.areFaultsSuspended) return;
    const replica = this.#cluster.pickServer(this.#random)?.replica;
    this.#cluster.transfer(replica, this.#pick().id);
  }

  #pick(): ReplicaNode {
    return this.#random.pick([...this.#cluster.nodes.values()]);
  }
}
