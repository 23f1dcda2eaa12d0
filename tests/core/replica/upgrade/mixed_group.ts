/**
 * A group of replicas of two releases. The older one is this release, and the newer
 * one differs from it only in its level.
 */
import assert from "node:assert/strict";
import { SUPPORTED_LEVEL } from "../../../../core/cluster/features/feature_levels.ts";
import { offset } from "../../../../core/ids.ts";
import { ReplicaWorld } from "../support/replica_world.ts";

export const OLD = SUPPORTED_LEVEL;
export const NEW = SUPPORTED_LEVEL + 1;

/** A test cluster with simulated gossip. */
export class MixedGroup {
  readonly world;
  readonly announced = new Map();
  readonly raises = [];

  constructor(options) {
    this.world = new ReplicaWorld({ segmentBytesMax: 400, ...options });
  }

  /** Starts nodes of the older release, with "a" as the leader. */
  static async start(ids = ["a", "b", "c"], options = {}) {
    const group = new MixedGroup(options);
    for (const id of ids) await group.open(id, OLD);
    for (const id of ids) await group.world.bootstrap(id, ids);
    return { group, world: group.world, a: await group.lead("a") };
  }

  async open(id, level, pinnedLevel) {
    const replica = await this.world.open(id, {
      ...(level === NEW && { supported: { level, version: "99.0.0" } }),
      upgrade: {
        pinnedLevel,
        findMember: (id) => this.announced.get(id),
        onRaised: (from, to) => this.raises.push([id, from, to.level]),
      },
    });
    this.announced.set(id, {
      supportedLevel: level,
      pinnedLevel,
      isDrained: false,
      hasStopped: false,
    });
    return replica;
  }

  async stop(id) {
    await this.world.stop(id);
    this.announced.get(id).hasStopped = true;
  }

  async restart(id, level, pinnedLevel) {
    await this.stop(id);
    return await this.open(id, level, pinnedLevel);
  }

  /** Makes a node the leader, and returns it as soon as it has committed its log. */
  async lead(id) {
    const { world } = this;
    await world.leader();
    await world.time.run(1_000);
    const leader = await world.leader();
    if (leader.id !== id) {
      await this.settled(leader.replica.transferLeadership(id));
    }
    return await world.leader([id]);
  }

  settled(promise) {
    return this.world.time.settled(promise);
  }

  /** Asserts the level and the stored pin on every running node. */
  async expect(level, pin) {
    await this.world.time.run(3_000);
    for (const { id, instance } of this.world.nodes.values()) {
      const features = instance?.sections.features;
      if (features === undefined) continue;
      assert.deepEqual([id, features.level, features.pin], [id, level, pin]);
    }
  }

  /** Writes and trims enough that a disconnected node needs a snapshot. */
  async compact(leader) {
    for (let n = 0; n < 20; n++) await this.world.produce(leader, [`${n}`]);
    await this.world.time.run(200);
    await this.settled(leader.replica.trim(offset(18)));
    await this.world.time.run(6_000);
  }
}
