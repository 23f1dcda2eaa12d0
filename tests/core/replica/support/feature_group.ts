/** A group of replicas with different feature levels, and commands that need them. */
import assert from "node:assert/strict";
import { FEATURES } from "../../../../core/cluster/features/feature_levels.ts";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { encodeRestoreCommand } from "../../../../core/cluster/restore_state.ts";
import { DEFAULT_LOG_ID, offset } from "../../../../core/ids.ts";
import { defineTestSection } from "../../../support/register_section.ts";
import {
  bootstrapMember,
  ReplicaWorld,
  type WorldNode,
} from "./replica_world.ts";
import { QUEUES, RESTORE } from "../../../../core/cluster/section_tags.ts";

/** The voters of a group. */
export const IDS = ["a", "b", "c"];
/** A fictional feature, which takes the place of all levels above 2. */
export const FUTURE = {
  level: 3,
  version: "9.0.0",
  name: "time travel",
  section: 200,
};

/**
 * A test cluster whose nodes support different feature levels, which simulated
 * gossip announces.
 */
export class Group {
  readonly world = new ReplicaWorld({ segmentBytesMax: 400 });
  readonly announced = new Map<
    string,
    { supportedLevel: number; pinnedLevel?: number; isUp: boolean }
  >();
  readonly raised: number[] = [];

  /** Starts three nodes that support `level`, with "a" as the leader. */
  static async start(level: number) {
    const group = new Group();
    for (const id of IDS) await group.open(id, level);
    for (const id of IDS) await group.world.bootstrap(id, IDS);
    return { group, world: group.world, a: await group.lead("a") };
  }

  /** Like `start`, for a new cluster that "a" alone bootstraps at level 3. */
  static async found() {
    const group = new Group();
    for (const id of IDS) await group.open(id, 3);
    const { replica } = group.world.node("a");
    await group.settled(replica.bootstrap(IDS.map(bootstrapMember), 3));
    return { group, world: group.world, a: await group.lead("a") };
  }

  /**
   * Starts a node. Level 1 can only be announced, because the current code
   * always supports queues.
   */
  open(id: string, supportedLevel: number, pinnedLevel?: number) {
    this.announced.set(id, { supportedLevel, pinnedLevel, isUp: true });
    const features = [FEATURES.logs, FEATURES.queues];
    const future = {
      features: [...features, FUTURE],
      sections: [defineTestSection(FUTURE.section, futureSection)],
    };
    return this.world.open(id, {
      ...(supportedLevel === 3 ? future : { features }),
      featureGate: {
        pinnedLevel,
        getMemberSupport: (id) => this.announced.get(id),
        onRaised: ({ level }) => this.raised.push(level),
      },
    });
  }

  async restart(id: string, level: number, pinnedLevel?: number) {
    await this.world.stop(id);
    return await this.open(id, level, pinnedLevel);
  }

  async lead(id: string): Promise<WorldNode> {
    const { world } = this;
    await world.leader();
    await world.time.run(1_000);
    const leader = await world.leader();
    if (leader.id !== id) {
      await this.settled(leader.replica.transferLeadership(id));
    }
    const next = await world.leader([id]);
    await world.time.run(500);
    return next;
  }

  settled<T>(promise: Promise<T>): Promise<T> {
    return this.world.time.settled(promise);
  }

  /** Asserts the level and the pin on every running node. */
  async expect(level: number, pin?: number) {
    await this.world.time.run(1_000);
    for (const { id, instance: replica } of this.world.nodes.values()) {
      const features = replica?.sections.features;
      if (features === undefined) continue;
      assert.deepEqual([id, features.level, features.pin], [id, level, pin]);
    }
  }

  /** Writes and trims enough that a disconnected node needs a snapshot. */
  async compact(leader: WorldNode) {
    for (let n = 0; n < 20; n++) await this.world.produce(leader, [`${n}`]);
    await this.world.time.run(200);
    await this.settled(leader.replica.trim(offset(18)));
    await this.world.time.run(6_000);
  }
}

function futureSection() {
  let state = new Uint8Array(0);
  return {
    execute(command) {
      state = command;
      return { ok: true, response: command };
    },
    encode: () => state,
    reset: (bytes) => void (state = bytes),
  };
}

/** Uses a feature of level 2. */
export function openQueue({ replica }: WorldNode, logId = DEFAULT_LOG_ID) {
  const queue = { logId, name: "workers", offset: 0, createdBy: "" };
  const bytes = encodeQueueCommand({ kind: "open", ...queue });
  return replica.execute({ section: QUEUES, bytes });
}

/** Uses a feature of level 3. */
export function useFuture({ replica }: WorldNode) {
  return replica.execute({ section: FUTURE.section, bytes: Uint8Array.of(1) });
}

/** Adds a node to the group. */
export function addLearner({ replica }: WorldNode, id: string) {
  return replica.changeMembership({
    kind: "add_learner",
    member: bootstrapMember(id),
  });
}

/** Uploads the state of a backup, and begins its restore. */
export async function restore({ replica }: WorldNode, state: Uint8Array) {
  const execute = (command) =>
    replica.execute({
      section: RESTORE,
      bytes: encodeRestoreCommand({ backup: "b", ...command }),
    });
  await execute({ kind: "part", position: 0, bytes: state });
  return await execute({ kind: "begin", epochsBefore: 0 });
}
