/** Tests that a node does not use what it cached before its records changed. */
import assert from "node:assert/strict";
import { COMPACTION_LABELS } from "../../../../core/cluster/logs/compaction_settings.ts";
import { whenWarm } from "../../../../core/cold_read.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import { encodePairs } from "../../pack/support/compacted_logs.ts";
import { createCluster, packAll } from "../packs/pack_world.ts";
import {
  createLog,
  encodeValues,
  readValues,
  ReplicaWorld,
} from "../support/replica_world.ts";

Deno.test("a leader that returns after a truncation sends the entries that replaced its own", async () => {
  // With one entry per message, the leader cannot use its write buffer for a backlog.
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    raft: { appendBytesMax: 1 },
  });
  const first = await world.leader();
  await world.produce(first, ["kept"]);
  await world.converge();
  world.isolate(first.id);
  first.replica.propose({ records: encodeValues(["lost"]), count: 1 })
    .catch(() => undefined);
  await world.time.run(20);

  // The third node votes for the second, but receives none of its entries.
  const [second, third] = world.getFollowers(first);
  world.filter = ({ kind, from, to }) =>
    from === third.id
      ? kind.includes("response")
      : to !== third.id || kind !== "append";
  await world.time.until(() => second.replica.isLeader);
  world.heal();
  await world.produce(second, ["new"]);
  world.crash(second.id);
  world.filter = () => true;
  await world.time.until(() => first.replica.isLeader);
  await world.open(second.id);
  await world.converge();
  assert.deepEqual(readValues(third.replica), ["kept", "new"]);
  await world.stopAll();
});

Deno.test("contentVersion changes with a truncation but not with an append, and ends with the replica", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const first = await world.leader();
  const log = first.replica.log(DEFAULT_LOG_ID);
  const version = log.contentVersion;
  await world.produce(first, ["kept"]);
  assert.equal(log.contentVersion, version);
  world.isolate(first.id);
  first.replica.propose({ records: encodeValues(["lost"]), count: 1 })
    .catch(() => undefined);
  const second = await world.leader(
    world.getFollowers(first).map(({ id }) => id),
  );
  await world.produce(second, ["new"]);
  world.heal();
  await world.converge();
  assert.ok(![version, undefined].includes(log.contentVersion));
  await world.stopAll();
  assert.equal(log.contentVersion, undefined);
});

Deno.test("contentVersion changes when a compaction rewrites a pack and no segment", async () => {
  const tombstoneAgeMs = 20_000;
  await using cluster = await createCluster(["a"]);
  const { time } = cluster;
  const { replica } = await cluster.leader();
  const labels = new Map([
    [COMPACTION_LABELS.mode, "on"],
    [COMPACTION_LABELS.tombstoneAgeMs, `${tombstoneAgeMs}`],
  ]);
  const log = replica.log(
    await time.settled(createLog(replica, "users", { labels })),
  );
  const records = encodePairs([["a", null], ["b", "1"]]);
  await time.settled(log.propose({ records, count: 2 }));
  await packAll(cluster);
  const hasTombstone = async () => {
    const request = { offset: 0, endOffset: 1, bytesMax: 1, headroomBytes: 0 };
    return (await time.settled(whenWarm(() => log.read(request))))?.count === 1;
  };
  assert.ok(await hasTombstone());
  const version = log.contentVersion;
  await time.run(2 * tombstoneAgeMs);
  assert.ok(!await hasTombstone());
  assert.ok(![version, undefined].includes(log.contentVersion));
});
