/** Tests that a backup on any node delays compaction, within a bound. */
import assert from "node:assert/strict";
import { COMPACTION_LABELS } from "../../../../core/cluster/logs/compaction_settings.ts";
import { encodePairs } from "../../pack/support/compacted_logs.ts";
import { createLog } from "../support/replica_world.ts";
import { createCluster, requestErasure } from "./pack_world.ts";

/** Returns a cluster whose compaction is due while a follower, if there is one, serves a backup. */
async function setUp(ids: string[], change = {}) {
  const cluster = await createCluster(ids);
  const { time, world } = cluster;
  await cluster.execute({ kind: "configure", change });
  const { replica } = await cluster.leader();
  const labels = new Map([[COMPACTION_LABELS.mode, "on"]]);
  const id = await time.settled(createLog(replica, "log", { labels }));
  const [server = replica] = ids.map((id) => world.node(id).replica).filter((
    { isLeader },
  ) => !isLeader);
  const lease = server.backupLeases.acquire("first", () => true);
  await time.settled(
    server.readBarrier("linearizable", new AbortController().signal),
  );
  await time.settled(
    replica.log(id).propose({
      records: encodePairs([["k", "1"], ["k", "2"]]),
      count: 2,
    }),
  );
  await requestErasure(cluster);
  return {
    cluster,
    lease,
    isCompacted: () => server.log(id).compactedOffset > 0,
  };
}

Deno.test("a backup on a follower delays compaction through an election, until its client is gone", async () => {
  const { cluster, lease, isCompacted } = await setUp(["a", "b", "c"]);
  await using _ = cluster;
  const { time, world } = cluster;
  await time.run(6_000);
  const leader = await cluster.leader();
  assert.partialDeepStrictEqual(leader.replica.packStatus, {
    isWaitingForBackup: true,
    isErased: false,
  });
  world.crash(cluster.ids.find((id) => world.node(id) === leader));
  await time.run(10_000);
  lease[Symbol.dispose]();
  await time.run(9_000);
  assert.equal(isCompacted(), false);
  await time.until(isCompacted, 12_000);
});

Deno.test("a stalled backup delays compaction by a quarter of the erasure deadline", async () => {
  const { cluster, isCompacted } = await setUp(["a"], {
    eraseWithinMs: 80_000,
  });
  await using _ = cluster;
  await cluster.time.run(19_000);
  assert.equal(isCompacted(), false);
  await cluster.time.until(isCompacted, 12_000);
});
