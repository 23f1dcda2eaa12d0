/**
 * The nemesis of the replica simulator. It injects crashes, pauses, partitions,
 * and slow and full disks. It also acts as an operator who changes the
 * membership, transfers leadership and trims the log past slow followers.
 */
import type { SimOptions } from "../world/options.ts";
import type { Wear } from "../world/wear.ts";
import { SeededRandom } from "../world/random.ts";
import { memberOf, type ReplicaCluster } from "./replica_cluster.ts";
import type { ReplicaNode } from "./replica_node.ts";

const SLOW_SYNC_MAX_MS = 1_200;

/** Injects faults into a `ReplicaCluster`. */
export class ReplicaNemesis {
  readonly #cluster: ReplicaCluster;
  readonly #options: SimOptions;
  readonly #wear: Wear;
  readonly #random: SeededRandom;
  /** A separate generator for refused connections and suspensions. */
  readonly #refusals: SeededRandom;

  constructor(cluster: ReplicaCluster, options: SimOptions, wear: Wear) {
    this.#wear = wear;
    this.#cluster = cluster;
    this.#options = options;
    this.#random = cluster.random.fork();
    this.#refusals = new SeededRandom(options.seed ^ 0xf19e);
  }

  /** Schedules faults until the safety phase ends. */
  start(): void {
    const cluster = this.#cluster;
    const options = this.#options;
    cluster.every(options.crashEveryMs, () => this.#crash());
    cluster.every(options.pauseEveryMs, () => this.#pause());
    cluster.every(options.partitionEveryMs, () => this.#split());
    cluster.every(options.slowDiskEveryMs, () => this.#slowDown());
    cluster.every(options.fullDiskEveryMs, () => this.#fill());
    cluster.every(options.changeEveryMs, () => this.#change());
    cluster.every(options.transferEveryMs, () => this.#transfer());
    cluster.every(
      options.compactEveryMs,
      () => {
        if (!cluster.hasRot) cluster.trim(this.#pick(), this.#random);
      },
    );
    cluster.every(this.#wear.refuseEveryMs, () => {
      const { id } = this.#refusals.pick([...cluster.nodes.values()]);
      cluster.did("refusal", id);
      cluster.refuses(id, this.#refusals);
    });
    cluster.every(options.suspendEveryMs, () => this.#suspend());
    this.#strikeAtEvents();
  }

  /**
   * Ends all faults and restarts all nodes, which begins the liveness phase.
   */
  calm(): void {
    const cluster = this.#cluster;
    cluster.note("-- liveness phase: no more faults --");
    cluster.network.calm();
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
  #strikeAtEvents(): void {
    const cluster = this.#cluster;
    const { awkwardCrash, delayMaxMs } = this.#options;
    const strike = (id: string): void => {
      if (!this.#random.chance(awkwardCrash)) return;
      const delayMs = this.#random.pick([0, 1, delayMaxMs]);
      const downMs = this.#random.pick([1, 20, 300]);
      cluster.events.after(delayMs, () => {
        if (cluster.isStormy) this.#crashNode(id, downMs);
      });
    };
    cluster.onVote = ({ id }) => strike(id);
    cluster.onEvent = ({ id }, { kind }) => {
      const isAwkward = kind === "role_changed" || kind === "truncated" ||
        kind === "reset";
      if (isAwkward) strike(id);
    };
  }

  #crashNode(id: string, downMs: number): void {
    const host = this.#cluster.hosts.get(id);
    if (host === undefined || !host.isUp || this.#cluster.isSpared) return;
    const { killShare } = this.#wear;
    const isKilled = killShare > 0 && this.#random.chance(killShare);
    this.#cluster.did(isKilled ? "kill" : "crash", id);
    if (isKilled) host.kill();
    else host.crash();
    this.#cluster.refuses(id, this.#refusals);
    this.#cluster.events.after(downMs, () => {
      if (host.isUp) return;
      this.#cluster.did("restart", id);
      host.start();
    });
  }

  #pause(): void {
    const host = this.#cluster.hosts.get(this.#pick().id);
    if (this.#cluster.isSpared) return;
    this.#cluster.pause(
      host,
      () => this.#random.between({ from: 20, to: 700 }),
    );
  }

  /** Suspends a machine, usually the leader's. */
  #suspend(): void {
    const cluster = this.#cluster;
    const node = cluster.pickServer(this.#refusals);
    if (cluster.isSpared) return;
    cluster.suspend(
      cluster.hosts.get(node?.id ?? ""),
      () => this.#refusals.between({ from: 100, to: 1_500 }),
    );
  }

  #split(): void {
    if (this.#cluster.isSpared) return;
    this.#cluster.split(
      this.#random,
      () => this.#random.between({ from: 50, to: 1_000 }),
    );
  }

  #slowDown(): void {
    const node = this.#pick();
    this.#cluster.did("slow_disk", node.id);
    node.syncMaxMs = SLOW_SYNC_MAX_MS;
    const slowMs = this.#random.between({ from: 100, to: 1_500 });
    this.#cluster.events.after(slowMs, () => {
      node.syncMaxMs = Math.min(node.syncMaxMs, this.#options.syncMaxMs);
    });
  }

  /** Fills one disk, or all disks. Space may be freed in two steps. */
  #fill(): void {
    const cluster = this.#cluster;
    const random = this.#random;
    const isAll = random.chance(0.2);
    if (isAll) cluster.saw("all_disks_full");
    const nodes = isAll ? [...cluster.nodes.values()] : [this.#pick()];
    const fullMs = random.between({ from: 50, to: random.pick([900, 2_000]) });
    const moreBytes = random.pick([0, 1_000, 4_000]);
    for (const { id, disk } of nodes) {
      cluster.did("full_disk", id);
      disk.leaveRoom(random.below(600));
      cluster.events.after(fullMs / 2, () => disk.capacityBytes += moreBytes);
      cluster.events.after(fullMs, () => disk.capacityBytes = Infinity);
    }
  }

  #change(): void {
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
      ? replica.changeMembership({ kind: "add_learner", member: memberOf(id) })
      : replica.changeMembership({ kind: "remove", id: id });
    changing.then((outcome) => {
      const result = outcome.ok ? "done" : outcome.reason;
      this.#cluster.did(
        `change_${result}`,
        `${node.id} ${isAdd ? "+" : "-"}${id}`,
      );
    }, () => this.#cluster.saw("change_ended"));
  }

  #transfer(): void {
    if (this.#cluster.isSpared) return;
    const replica = this.#cluster.pickServer(this.#random)?.replica;
    this.#cluster.transfer(replica, this.#pick().id);
  }

  #pick(): ReplicaNode {
    return this.#random.pick([...this.#cluster.nodes.values()]);
  }
}
