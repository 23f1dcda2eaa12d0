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
const TROUBLE_MS: readonly number[] = [500, 3_000, 10_000];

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
    world.every(options.slowDiskEveryMs, () => this.#slowDown());
    world.every(options.fullDiskEveryMs, () => this.#fill());
    world.every(
      options.trimEveryMs,
      () => world.trim(this.#pick(), this.#random),
    );
    world.every(options.transferEveryMs, () => this.#transfer());
  }

  /** Restores all disks to normal operation. */
  calm(): void {
    for (const node of this.#world.nodes.values()) this.#mend(node);
  }

  #slowDown(): void {
    const node = this.#pick();
    this.#world.did("slow_disk", node.id);
    node.trouble = "slow disk";
    node.syncMaxMs = SLOW_SYNC_MAX_MS;
    this.#mendLater(node);
  }

  #fill(): void {
    const node = this.#pick();
    const { disk } = node;
    this.#world.did("full_disk", node.id);
    node.trouble = "full disk";
    disk.leaveRoom(this.#random.below(FREE_MAX_BYTES));
    this.#mendLater(node);
  }

  #mendLater(node: SimNode): void {
    const forMs = this.#random.pick(TROUBLE_MS);
    this.#world.events.after(forMs, () => this.#mend(node));
  }

  #mend(node: SimNode): void {
    node.trouble = undefined;
    node.disk.capacityBytes = Infinity;
    node.syncMaxMs = this.#world.isStormy ? this.#options.syncMaxMs : 2;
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
