/**
 * Power losses under an fsync policy other than "always".
 *
 * If one node loses power while all others have what they acknowledged, no
 * record may be lost. If all lose power at once, the records of the last sync
 * interval may be lost, or any records under "never". The lost records must be
 * a suffix of the log, and all nodes must agree on it. See "What an
 * acknowledgement promises" in docs/cluster.md.
 */
import { isProglogError } from "../../../core/errors.ts";
import { voterIds } from "../../../core/raft/configuration.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimOptions } from "../world/options.ts";
import type { Wear } from "../world/wear.ts";
import { replace } from "./replacement.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import type { ReplicaNode } from "./replica_node.ts";

const BLACKOUT_EVERY_MS = 1_000;
const LOSS_EVERY_MS = 400;
/** How long followers lag before the power loss; shorter than an election. */
const LATE_MS = 60;
/**
 * How long the leader is isolated after the power loss; longer than an
 * election.
 */
const CUT_MS = 700;
const DOWN_MAX_MS = 300;
const LOOK_MS = 20;
/** Allowance for slow clocks in the bound on data loss. */
const SLOWNESS = 1.2;
/** Allowance for syncs that wait for earlier ones. */
const SYNCS_IN_A_ROW = 4;
/** With fewer voters, one node may hold the only copy of a record. */
const SAFE_VOTERS_MIN = 3;

/** Schedules power losses if the run's data loss mode calls for them. */
export function planPower(
  cluster: ReplicaCluster,
  options: SimOptions,
  wear: Wear,
): void {
  if (!wear.forgetting.startsWith("unsynced")) return;
  new Power(cluster, options, wear).start();
}

class Power {
  readonly #cluster: ReplicaCluster;
  readonly #wear: Wear;
  readonly #random: SeededRandom;
  readonly #syncMaxMs: number;
  /** Periodic samples of the end of the acknowledged records. */
  #ends: { readonly atMs: number; readonly end: number }[] = [];
  /**
   * Whether a power loss is scheduled. Only one node may lose power at a time.
   */
  #isUnderWay = false;

  constructor(cluster: ReplicaCluster, options: SimOptions, wear: Wear) {
    this.#cluster = cluster;
    this.#wear = wear;
    this.#random = cluster.random.fork();
    this.#syncMaxMs = options.syncMaxMs;
  }

  start(): void {
    const cluster = this.#cluster;
    switch (this.#wear.forgetting) {
      case "unsynced_of_one":
        return cluster.every(LOSS_EVERY_MS, () => this.#loss());
      case "unsynced_of_all":
        this.#look();
        cluster.onCorrupt = (node, cause) => this.#startOver(node, cause);
        return cluster.every(BLACKOUT_EVERY_MS, () => this.#blackout());
    }
  }

  #look(): void {
    const { events, truth, isStormy } = this.#cluster;
    this.#ends.push({ atMs: events.nowMs, end: truth.acknowledgedEnd });
    if (isStormy) events.after(LOOK_MS, () => this.#look());
  }

  /**
   * Cuts the power of one voter, provided that all others are up and have lost
   * no entries.
   */
  #loss(): void {
    if (this.#isUnderWay) return;
    const { nodes } = this.#cluster;
    const leader = [...nodes.values()].find(({ replica }) => replica?.isLeader);
    if (leader?.replica === undefined) return;
    const voters = voterIds(leader.replica.status().configuration);
    if (voters.length < SAFE_VOTERS_MIN) return;
    const id = this.#random.pick(voters);
    const others = voters.filter((other) => other !== id);
    const isSafe = others.every((other) =>
      nodes.get(other)?.replica?.status().memory === "whole"
    );
    if (!isSafe) return;
    this.#cluster.did("power_loss", id);
    if (id === leader.id) this.#fail(id);
    else this.#failBeside(leader.id, id, others);
  }

  /**
   * Cuts the power of follower `id` in the worst case: the latest records are
   * on a minimal majority that includes it, and the leader is isolated at the
   * same moment.
   */
  #failBeside(leader: string, id: string, others: readonly string[]): void {
    const { events, network } = this.#cluster;
    const followers = others.filter((other) => other !== leader);
    const late = followers.slice(0, Math.floor(others.length / 2));
    network.split({ from: [leader], to: late, ways: "both" });
    this.#isUnderWay = true;
    events.after(LATE_MS, () => {
      this.#isUnderWay = false;
      this.#fail(id);
      network.split({ from: [leader], to: [id, ...followers], ways: "both" });
    });
    events.after(LATE_MS + CUT_MS, () => network.heal());
  }

  #fail(id: string): void {
    const host = this.#cluster.hosts.get(id);
    host?.crash();
    const downMs = this.#random.between({ from: 1, to: DOWN_MAX_MS });
    this.#cluster.events.after(downMs, () => host?.start());
  }

  /** Cuts the power of all nodes at once. */
  #blackout(): void {
    const { events, truth, nodes } = this.#cluster;
    const end = this.#syncedEnd();
    this.#cluster.did("blackout", `${end} of ${truth.acknowledgedEnd} remain`);
    for (const id of nodes.keys()) this.#fail(id);
    truth.lostFrom(end);
    this.#ends = [{ atMs: events.nowMs, end }];
  }

  /**
   * Replaces a learner whose log has diverged, and reports whether it did so. A
   * learner may have kept records that all voters lost. It then stops with an
   * error that tells the operator to replace it.
   */
  #startOver({ id }: ReplicaNode, cause: unknown): boolean {
    const cluster = this.#cluster;
    const isOtherLog = isProglogError(cause, "corrupt") &&
      cause.details["leader"] !== undefined;
    const leader = [...cluster.nodes.values()]
      .find(({ replica }) => replica?.isLeader);
    if (!isOtherLog || leader?.replica === undefined) return false;
    const { configuration } = leader.replica.status();
    if (voterIds(configuration).includes(id)) return false;
    cluster.saw("other_log");
    cluster.events.after(1, () => {
      replace(cluster, { id, newId: cluster.wipe(id) });
    });
    return true;
  }

  /**
   * Returns the end of the records that are documented to survive a blackout.
   */
  #syncedEnd(): number {
    const { fsync } = this.#wear;
    if (fsync.kind !== "interval") return 0;
    const ageMs = SLOWNESS *
      (fsync.intervalMs + SYNCS_IN_A_ROW * this.#syncMaxMs);
    const atMs = this.#cluster.events.nowMs - ageMs;
    return this.#ends.findLast((it) => it.atMs <= atMs)?.end ??
      this.#ends[0]?.end ?? 0;
  }
}
