/** Tests the status of a replica. */
import assert from "node:assert/strict";
import { ReplicaWorld } from "./support/replica_world.ts";

Deno.test("status() counts the silence of a follower between two ticks", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  await world.converge();
  world.isolate(leader.id);
  await world.time.run(10);
  const getSilentMs = () => leader.replica.status().followers[0].silentMs;
  const earlierMs = getSilentMs();
  await world.time.run(7);
  assert.equal(Math.round(getSilentMs() - earlierMs), 7);
  await world.stopAll();
});
