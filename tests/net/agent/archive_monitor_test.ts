/** Tests a follower's periodic test of the archive. */
import assert from "node:assert/strict";
import { LOCAL, manifestKey } from "../../../core/pack/names.ts";
import { MINUTE_MS } from "../../../core/timing/time.ts";
import { ArchiveMonitor } from "../../../net/agent/archive_monitor.ts";
import { MemoryBucket } from "../../support/memory_store.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const HEAD = "cluster/owner/head";

/** Starts the monitor of a follower whose archive has one object. */
async function start(url = "s3://bucket") {
  const time = new VirtualTime();
  const random = new SeededRandom(1);
  const bucket = new MemoryBucket({ scheduler: time, random });
  bucket.objects.set(HEAD, Uint8Array.of(1));
  const warnings: string[] = [];
  const replica = {
    isLeader: false,
    nodeId: "b",
    sections: {
      storage: { archive: { url }, published: { home: LOCAL, name: "" } },
    },
    archiveStatus: { prefix: "cluster" },
  };
  const logger = { warn: (message: string) => warnings.push(message) };
  const monitor = new ArchiveMonitor({
    host: { clock: time, scheduler: time, logger, fail: assert.ifError },
    archives: { openForProbe: () => bucket.open() },
    replica: () => replica,
  } as never);
  await monitor.start();
  return { time, bucket, replica, monitor, warnings };
}

Deno.test("ArchiveMonitor tests a working archive rarely, and leaves no object", async () => {
  const { time, bucket, monitor } = await start();
  await time.run(6 * MINUTE_MS);
  assert.equal(monitor.error, undefined);
  assert.equal(bucket.requests.put, 2);
  assert.deepEqual(bucket.keys(), [HEAD]);
  await monitor.stop();
  assert.equal(time.timerCount, 0);
});

Deno.test("ArchiveMonitor reports the second failure, until the archive works again", async () => {
  const { time, bucket, monitor, warnings } = await start();
  bucket.isDown = true;
  await time.run(7_000);
  assert.deepEqual([bucket.requests.list, monitor.error], [1, undefined]);
  await time.run(MINUTE_MS);
  assert.ok(monitor.error);
  assert.equal(warnings.length, 1);
  bucket.isDown = false;
  await time.until(() => monitor.error === undefined);
  await monitor.stop();
});

Deno.test("ArchiveMonitor reports an empty mount point, and does not write to it", async () => {
  const { time, bucket, monitor } = await start();
  bucket.objects.clear();
  await time.run(MINUTE_MS);
  assert.match(monitor.error ?? "", /sees none of the cluster's objects/);
  assert.equal(bucket.requests.put, 0);
  await monitor.stop();
});

Deno.test("ArchiveMonitor notices within 20 s that a share was unmounted", async () => {
  const { time, bucket, monitor } = await start("file:///mnt/a");
  await time.until(() => bucket.requests.delete === 1);
  bucket.objects.clear();
  await time.run(20_000);
  assert.match(monitor.error ?? "", /sees none of the cluster's objects/);
  await monitor.stop();
});

Deno.test("ArchiveMonitor reports an outdated copy of the archive", async () => {
  const { time, bucket, replica, monitor } = await start("file:///mnt/a");
  const published = { home: "cluster", name: "0001" };
  replica.sections.storage.published = published;
  await time.run(20_000);
  assert.match(monitor.error ?? "", /manifest 0001 .* outdated copy/);
  bucket.objects.set(manifestKey(published), Uint8Array.of(1));
  await time.until(() => monitor.error === undefined);
  await time.settled(monitor.stop());
});

Deno.test("ArchiveMonitor sends no request while its node leads", async () => {
  const { time, bucket, replica, monitor } = await start();
  replica.isLeader = true;
  await time.run(MINUTE_MS);
  assert.equal(bucket.requests.list, 0);
  replica.isLeader = false;
  await time.until(() => bucket.requests.delete === 1);
  await time.settled(monitor.stop());
});
