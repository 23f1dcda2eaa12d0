/**
 * The storage nemesis of the node simulator. It slows down and fills disks. It
 * also acts as an operator who trims the log past slow followers and transfers
 * leadership.
 */
import { SeededRandom } from "../world/random.ts";
import type { NodeWorld } from "./node_world.ts";
import type { NodeSimOptions } from "./options.ts";
import type { SimNode } from "./sim_node.ts";

const SLOW_SYNC_MAX_MS = 2_500;
const FREE_MAX_BYTES = 2_000;
const FAULT_DURATIONS_MS: readonly number[] = [500, 3_000, 10_000];

/** Injects disk faults into a `NodeWorld`. */
export class DiskNemesis {
  readonly #world: NodeWorld;
  readonly #options: NodeSimOptions;
  readonly #random: SeededRandom;

  constructor(world: NodeWorld, options: NodeSimOptions) {
    this.#world = world;
    this.#options = options;
    this.#random = new SeededRandom(options.seed ^ 0xd15c);
  }

  /** Schedules faults until the safety phase ends. */
  start(): void {
    const world = this.#world;
    const options = this.#options;
    world.every(options.slowDiskEveryMs, () => this.#slowDownDisk());
    world.every(options.fullDiskEveryMs, () => this.#fillDisk());
    world.every(
      options.trimEveryMs,
      () => world.trim(this.#pick(), this.#random),
    );
    world.every(options.transferEveryMs, () => this.#transfer());
  }

  /** Restores all disks to normal operation. */
  stopFaults(): void {
    for (const node of this.#world.nodes.values()) this.#restore(node);
  }

  #slowDownDisk(): void {
    const node = this.#pick();
    this.#world.recordEvent("slow_disk", node.id);
    node.diskFault = "slow disk";
    node.syncMaxMs = SLOW_SYNC_MAX_MS;
    this.#restoreLater(node);
  }

  #fillDisk(): void {
    const node = this.#pick();
    const { disk } = node;
    this.#world.recordEvent("full_disk", node.id);
    node.diskFault = "full disk";
    disk.setFreeBytes(this.#random.below(FREE_MAX_BYTES));
    this.#restoreLater(node);
  }

  #restoreLater(node: SimNode): void {
    const forMs = this.#random.pick(FAULT_DURATIONS_MS);
    this.#world.events.after(forMs, () => this.#restore(node));
  }

  #restore(node: SimNode): void {
    if (node.disk.capacityBytes !== Infinity) {
      node.fullDiskIncarnation = node.incarnation;
    }
    node.diskFault = undefined;
    node.disk.capacityBytes = Infinity;
    node.syncMaxMs = this.#world.isSafetyPhase ? this.#options.syncMaxMs : 2;
  }

  #transfer(): void {
    const leader = [...this.#world.nodes.values()].find((node) =>
      this.#world.isReachable(node) && node.replica?.isLeader
    );
    const to = this.#pick().nodeId;
    if (to !== undefined) this.#world.transfer(leader?.replica, to);
  }

  #pick(): SimNode {
    return this.#random.pick([...this.#world.nodes.values()]);
  }
}
