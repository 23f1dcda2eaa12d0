/** Sets up clusters in which a single node has an intact copy of a record. */
import assert from "node:assert/strict";
import type { MemoryDisk } from "../../../support/memory_disk.ts";
import { flipEntry, locateEntries } from "./damage.ts";
import type { ReplicaWorld, WorldNode } from "./replica_world.ts";

/** A random source that makes a crash lose all unsynced writes. */
export const LOSE_UNSYNCED = { nextU32: () => 0 };

/** The nodes of a cluster of three, by what they have of the last record. */
export interface Holders {
  /** The leader, which has the record. */
  readonly intact: WorldNode;
  /** The follower that has acknowledged it. */
  readonly damaged: WorldNode;
  /** The follower that has not received it. */
  readonly lagging: WorldNode;
}

/** Appends "one" on all three nodes, and then "acknowledged" on two of them. */
export async function acknowledgeOnTwo(world: ReplicaWorld): Promise<Holders> {
  const intact = await world.leader();
  await world.produce(intact, ["one"]);
  await world.converge();
  const [damaged, lagging] = world.getFollowers(intact);
  assert(damaged && lagging);
  world.filter = ({ to, kind }) => to !== lagging.id || kind !== "append";
  await world.produce(intact, ["acknowledged"]);
  return { intact, damaged, lagging };
}

/** Cuts the power of all nodes, and drops the messages in flight. */
export async function blackOut(world: ReplicaWorld): Promise<void> {
  for (const id of world.nodes.keys()) world.crash(id, LOSE_UNSYNCED);
  await world.time.run(10);
  world.filter = () => true;
}

/** Flips a bit in the last entry on a disk. */
export function flipLastEntry(disk: MemoryDisk): void {
  flipEntry(disk, locateEntries(disk).at(-1)!.index);
}
