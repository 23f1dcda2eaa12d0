/** Tests what pack jobs refuse to trust or to do twice. */
import assert from "node:assert/strict";
import { DAY_MS } from "../../../../core/time.ts";
import { addLog, createCluster, packAll } from "./pack_world.ts";

Deno.test("a manifest takes no reliable time from entries that are stamped in the future", async () => {
  await using cluster = await createCluster(["a"]);
  await addLog(cluster, "before", 2);
  cluster.clockAheadMs = DAY_MS;
  await addLog(cluster, "during", 2);
  cluster.clockAheadMs = 0;
  const { replica: { manifest } } = await packAll(cluster);
  assert.ok(manifest.reliableTimeMs > 0);
  assert.ok(manifest.reliableTimeMs <= cluster.time.wallMs());
});

Deno.test("acceptLoss() rejects a request while another one is in progress", async () => {
  await using cluster = await createCluster(["a"]);
  await addLog(cluster, "log", 2);
  const { replica } = await packAll(cluster);
  const [first, second] = await cluster.time.settled(
    Promise.allSettled([1, 2].map(() => replica.acceptLoss({ dryRun: true }))),
  );
  assert.deepEqual([first.value, second.reason?.code], [[], "conflict"]);
});
