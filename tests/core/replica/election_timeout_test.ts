/** Tests clusters whose election timeouts are long, or differ between the nodes. */
import assert from "node:assert/strict";
import { ReplicaWorld } from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];

async function createCluster(timeoutsMs: readonly number[]) {
  const world = new ReplicaWorld();
  for (const [n, id] of IDS.entries()) {
    await world.open(id, { raft: { electionTimeoutMs: timeoutsMs[n] } });
  }
  for (const id of IDS) await world.bootstrap(id, IDS);
  await world.time.run(11_000);
  return world;
}

for (const timeoutsMs of [[500, 500, 5_000], [500, 5_000, 5_000]]) {
  Deno.test(`each node can lead and is replaced, with election timeouts of ${timeoutsMs.join(", ")} ms`, async () => {
    const world = await createCluster(timeoutsMs);
    for (const id of IDS) {
      const previous = await world.leader();
      if (previous.id !== id) {
        await world.time.settled(previous.replica.transferLeadership(id));
      }
      const leader = await world.leader([id]);
      const { term } = leader.replica.status();
      await world.time.run(12_000);
      assert.equal(leader.replica.status().term, term);
      world.isolate(id);
      await world.time.until(
        () =>
          world.getFollowers(leader).some(({ replica }) => replica.isLeader),
        11_000,
      );
      world.heal();
      await world.time.run(1_000);
    }
    await world.stopAll();
  });
}

Deno.test("a leader survives an outage that is shorter than the election timeout", async () => {
  const world = await createCluster([3_000, 3_000, 3_000]);
  const { id, replica } = await world.leader();
  const { term } = replica.status();
  world.isolate(id);
  await world.time.run(2_000);
  world.heal();
  await world.time.run(7_000);
  assert.deepEqual([replica.isLeader, replica.status().term], [true, term]);
  await world.stopAll();
});
