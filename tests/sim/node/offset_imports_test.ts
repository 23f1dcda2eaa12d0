/**
 * Tests that the imports of a group's offsets race safely with a reset on the target,
 * through crashes and changes of leader. An offset follows the imports until it has moved,
 * and never afterwards. The other offsets of its topic then follow them only backward.
 */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { scale } from "../../support/scale.ts";
import { REPLAY_HINT, SEED } from "../../support/seed.ts";
import { SeededRandom } from "../world/random.ts";
import { runFor, runUntilSettled, startCluster } from "./scenario.ts";

const ROUNDS = scale({ small: 12, full: 200 });
const HANG_MS = 120_000;
const TOPIC = "orders";
const PARTITIONS = [0, 1, 2];
const RECORD_COUNT = 50;
/** The offset of the reset. Every imported one is higher. */
const MOVED_OFFSET = 1;

/** Repeats an idempotent call while its outcome is unknown. */
async function untilDone(call: () => Promise<unknown>) {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!isProglogError(error) || error.outcome !== "unknown") throw error;
    }
  }
}

Deno.test("importOffsets() changes exactly the offsets that have not moved", async () => {
  const { world, machine: { client } } = await startCluster();
  const random = new SeededRandom(SEED);
  const settle = (promise) => runUntilSettled(world, promise, HANG_MS);
  const crashLeader = () => {
    const leader = world.nodes.values().find((node) => node.replica?.isLeader);
    const host = world.hosts.get(leader.name);
    host.crash();
    world.events.after(1_000, () => host.start());
  };
  await settle(client.topics.create(TOPIC, { partitionCount: 3 }));
  for (const partition of PARTITIONS) {
    const records = Array(RECORD_COUNT).fill("x");
    await settle(client.topic(TOPIC).produce(records, { partition }));
  }
  for (let round = 0; round < ROUNDS; round++) {
    const name = `group${round}`;
    const importAll = (offset: number) =>
      untilDone(() =>
        client.groups.importOffsets({
          groups: [{
            name,
            offsets: PARTITIONS.map((partition) => (
              { topic: TOPIC, partition, offset: BigInt(offset) }
            )),
          }],
        })
      );
    await settle(importAll(10));
    const moved = random.pick(PARTITIONS);
    const move = () =>
      untilDone(() =>
        client.groups.reset(name, {
          topics: [TOPIC],
          partitions: [moved],
          offset: MOVED_OFFSET,
        })
      );
    const later = (call) =>
      new Promise((resolve) => world.events.after(random.below(12), resolve))
        .then(call);
    const race = [later(move), later(() => importAll(20))];
    if (random.chance(0.5)) race.push(later(crashLeader));
    await settle(Promise.all(race));
    await runFor(world, 2_000);
    const last = 2 + random.below(8);
    const { results: [result] } = await settle(importAll(last));
    const { results: [raised] } = await settle(importAll(30));
    const { topics: [{ partitions }] } = await settle(
      client.groups.describe(name),
    );
    const hint = `round ${round}. ${REPLAY_HINT}`;
    assert.deepEqual(result.isMoved, PARTITIONS.map((n) => n === moved), hint);
    assert.deepEqual(raised.isMoved, [true, true, true], hint);
    assert.deepEqual(
      partitions.map(({ committedOffset }) => committedOffset),
      PARTITIONS.map((n) => n === moved ? MOVED_OFFSET : last),
      hint,
    );
  }
});
