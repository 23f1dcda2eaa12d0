import assert from "node:assert/strict";
import { offset } from "../../../../core/ids.ts";
import type { Replica } from "../../../../core/replica/replica.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { scale } from "../../../support/scale.ts";
import { REPLAY_HINT, SEED } from "../../../support/seed.ts";
import { flipEntry } from "../support/damage.ts";
import {
  createLog,
  readValues,
  ReplicaWorld,
} from "../support/replica_world.ts";
import { ROW_COMMANDS } from "../support/state_commands.ts";

/** Starts replicas that run only a few steps in each time slice. */
async function start(stepsPerSliceMax: number, ids = ["a"], options = {}) {
  const world = new ReplicaWorld({ segmentBytesMax: 2_000, ...options });
  for (const id of ids) await world.open(id, { stepsPerSliceMax });
  for (const id of ids) await world.bootstrap(id, ids);
  const node = await world.leader();
  await world.time.run(1_500);
  return { world, node, replica: node.replica };
}

/** Takes a snapshot, compares it with the state at its index, and returns that index. */
async function takeChecked(replica: Replica): Promise<number> {
  const { state, observed } = await replica.capture.take(
    () => [replica.status().appliedIndex, replica.sections.encode().toHex()],
  );
  const { index } = state.lastIncluded;
  assert.deepEqual([index, state.sections.toHex()], observed, REPLAY_HINT);
  return index;
}

Deno.test("StateCapture returns the state at its index while random entries are applied", async () => {
  const random = new SeededRandom(SEED);
  let overlapCount = 0;
  for (let run = 0; run < scale({ small: 2, full: 40 }); run++) {
    const { world, node, replica } = await start(3 + random.below(30));
    const running: Promise<unknown>[] = [];
    const sequences = [0, 0, 0, 0];
    for (let step = 0; step < 160; step++) {
      const n = random.below(sequences.length);
      const command = random.pick(Object.values(ROW_COMMANDS))(
        replica.sections,
        n,
      );
      await world.time.settled(replica.execute(command));
      await world.produce(node, ["v"], {
        id: BigInt(n + 1),
        sequence: ++sequences[n],
      });
      if (random.chance(0.02)) running.push(replica.trim(offset(step)));
      if (step % 20 === 19) {
        running.push(
          takeChecked(replica).then((index) => {
            if (replica.status().appliedIndex > index) overlapCount += 1;
          }),
        );
      }
      await world.time.run(random.below(40));
    }
    await world.time.settled(Promise.all(running), 600_000);
    await world.time.settled(replica.stop(), 600_000);
  }
  assert.ok(overlapCount > 0, REPLAY_HINT);
});

Deno.test("StateCapture keeps the effects of an entry that was damaged after it was applied", async () => {
  const { world, node, replica } = await start(2, ["a"], { packs: false });
  await world.time.settled(createLog(replica, "kept"));
  const { appliedIndex } = replica.status();
  for (let n = 0; n < 3; n++) await world.produce(node, ["v".repeat(2_000)]);
  // The segment is sealed, so the replay reads the entry from the disk.
  flipEntry(node.disk, appliedIndex);
  const taking = takeChecked(replica);
  await world.time.run(1);
  await world.produce(node, ["v"]);
  assert.equal(await world.time.settled(taking), appliedIndex + 4);
  await world.stopAll();
});

Deno.test("StateCapture abandons a snapshot when the replica stops", async () => {
  const { world, replica } = await start(1);
  const rejected = assert.rejects(takeChecked(replica), {
    code: "unavailable",
  });
  await world.time.run(1);
  await world.stopAll();
  await world.time.settled(rejected);
});

Deno.test("SnapshotDecoder hides a partial state, and causes no election however long it takes", async () => {
  const { world, node, replica } = await start(Infinity, ["a", "b", "c"], {
    packs: false,
  });
  const [follower] = world.getFollowers(node);
  await world.stop(follower.id);
  for (let n = 0; n < 200; n++) {
    await world.time.settled(createLog(replica, `l${n}`));
  }
  await world.produce(node, ["old"]);
  await world.time.settled(replica.trim(offset(1)));
  await world.produce(node, ["new"]);
  const { term } = replica.status();
  const { sections } = await world.open(follower.id, { stepsPerSliceMax: 1 });
  const startMs = world.time.monotonicMs();
  await world.time.until(() => sections.logs.size > 1);
  assert.ok(sections.logs.size > 150);
  assert.ok(world.time.monotonicMs() - startMs > 1_500);
  await world.converge();
  assert.deepEqual(sections.encode(), replica.sections.encode());
  assert.deepEqual(readValues(follower.replica), ["new"]);
  assert.equal(replica.status().term, term);
  await world.stopAll();
});
