/** Tests when a replica's loop runs its pollers. */
import assert from "node:assert/strict";
import { PackManager } from "../../../../core/replica/packs/pack_manager.ts";
import {
  createLog,
  encodeValues,
  ReplicaWorld,
} from "../support/replica_world.ts";

Deno.test("ReplicaLoop runs its pollers after each command, but not after each append", async () => {
  const { pollIfChanged } = PackManager.prototype;
  let pollCount = 0;
  PackManager.prototype.pollIfChanged = () => void pollCount++;
  try {
    const world = await ReplicaWorld.create(["a"]);
    const { replica } = await world.leader();
    const append = () =>
      replica.propose({ records: encodeValues(["x"]), count: 1 });
    // Virtual time stands still while these wait.
    const countPolls = async (work: () => Promise<unknown>) => {
      const before = pollCount;
      await work();
      return pollCount - before;
    };
    await append();
    await createLog(replica, "first");
    for (let n = 0; n < 3; n++) assert.equal(await countPolls(append), 0);
    assert.equal(await countPolls(() => createLog(replica, "second")), 1);
    await world.time.run(10);
    assert.equal(await countPolls(append), 1);
    await world.stopAll();
  } finally {
    PackManager.prototype.pollIfChanged = pollIfChanged;
  }
});
