/** Tests the throttle on appends with a producer that is faster than packing. */
import assert from "node:assert/strict";
import { AppendThrottle } from "../../../../core/replica/proposals/append_throttle.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import { createLog, encodeValues } from "../support/replica_world.ts";
import { createWorkerOptions, transferTo } from "./pack_world.ts";

const LOCAL_BYTES = 40_000;
const THROTTLE = {
  spanBytesMin: 0,
  bytesPerSecondMin: 500,
  stallTimeoutMs: 2_000,
};
const BATCH = { records: encodeValues(["x".repeat(900)]), count: 1 };
/** The producer's pause between appends, which limits it to about 45 kB/s. */
const APPEND_INTERVAL_MS = 20;

/** Returns a cluster with an archive, whose workers have the given message delays. */
async function createCluster(delaysMs: Record<string, number>) {
  const cluster = new ArchiveWorld();
  cluster.limits = { ...cluster.limits, blockBytes: 2_000, jobBytes: 10_000 };
  cluster.getPackOptions = (id) => ({
    localBytes: LOCAL_BYTES,
    throttle: THROTTLE,
    ...createWorkerOptions(cluster, { getDelayMs: () => delaysMs[id]! }),
  });
  await cluster.start(Object.keys(delaysMs));
  if (cluster.ids.length > 1) {
    await transferTo(cluster, cluster.world.node("a"));
  }
  await cluster.enable();
  await cluster.backUp();
  return cluster;
}

/** Appends for a period, and returns what the producer and an operator observe. */
async function produceFor(cluster: ArchiveWorld, durationMs: number) {
  const { time, world, ids } = cluster;
  const { replica } = await cluster.leader();
  const endMs = time.monotonicMs() + durationMs;
  const seen = { peakBytes: 0, latencyMaxMs: 0, nodes: new Set<string>() };
  while (time.monotonicMs() < endMs) {
    const startMs = time.monotonicMs();
    await time.settled(replica.propose(BATCH));
    seen.latencyMaxMs = Math.max(
      seen.latencyMaxMs,
      time.monotonicMs() - startMs,
    );
    const sizes = ids.map((id) =>
      world.node(id).replica.packStatus.segmentBytes
    );
    seen.peakBytes = Math.max(seen.peakBytes, ...sizes);
    const { throttle } = replica.packStatus;
    if (throttle !== undefined) seen.nodes.add(throttle.node);
    await time.run(APPEND_INTERVAL_MS);
  }
  return seen;
}

async function assertUnthrottled(cluster: ArchiveWorld, durationMs = 1_000) {
  const { replica } = await cluster.leader();
  const { throttledMs } = replica.packStatus;
  const { latencyMaxMs } = await produceFor(cluster, durationMs);
  assert.ok(latencyMaxMs < APPEND_INTERVAL_MS, `${latencyMaxMs} ms`);
  assert.equal(replica.packStatus.throttledMs, throttledMs);
}

Deno.test("IntakeController does not throttle while packing keeps up", async () => {
  await using cluster = await createCluster({ a: 0 });
  await assertUnthrottled(cluster, 3_000);
  assert.ok((await cluster.leader()).replica.packStatus.packCount > 0);
});

for (
  const [name, slowest, delaysMs] of [
    ["the leader's jobs are", "a", { a: 20 }],
    ["a follower's checks are", "c", { a: 0, b: 0, c: 30 }],
  ] as const
) {
  Deno.test(`IntakeController bounds the segments without stalls if ${name} slow`, async () => {
    await using cluster = await createCluster(delaysMs);
    const { peakBytes, latencyMaxMs, nodes } = await produceFor(
      cluster,
      12_000,
    );
    assert.ok(peakBytes <= 2 * LOCAL_BYTES, `${peakBytes} bytes`);
    assert.ok(latencyMaxMs < 500, `${latencyMaxMs} ms`);
    assert.ok([...nodes].some((node) => node.endsWith(slowest)));
  });
}

Deno.test("IntakeController throttles for a slow backup, whose chain stays complete", async () => {
  await using cluster = await createCluster({ a: 0 });
  const { bucket } = cluster;
  bucket.inject = ({ operation, key }) =>
    operation === "put" && key.includes("/tail")
      ? { kind: "delay", ms: 500 }
      : undefined;
  const { peakBytes, nodes } = await produceFor(cluster, 30_000);
  assert.equal(nodes.size, 1);
  assert.ok(peakBytes <= 2.5 * LOCAL_BYTES, `${peakBytes} bytes`);
  const { replica } = await cluster.leader();
  const { lastIndex } = await cluster.catalog();
  assert.ok(lastIndex + 1 >= replica.status().firstIndex);
});

for (const [name, timeoutMs] of [["rejects", 0], ["ignores", 6_000]] as const) {
  Deno.test(`IntakeController lifts the throttle while the archive ${name} requests`, async () => {
    await using cluster = await createCluster({ a: 20 });
    const { replica } = await cluster.leader();
    assert.equal((await produceFor(cluster, 3_000)).nodes.size, 1);
    cluster.bucket.faults.timeoutMs = timeoutMs;
    cluster.bucket.isDown = true;
    await produceFor(cluster, THROTTLE.stallTimeoutMs + 1_000);
    await assertUnthrottled(cluster);
    const { segmentBytes, backlogBytes } = replica.packStatus;
    assert.ok(segmentBytes > 2 * LOCAL_BYTES);
    assert.ok(Math.abs(segmentBytes - LOCAL_BYTES - backlogBytes) < 3_000);
    cluster.bucket.isDown = false;
    const { manifestIndex } = replica.packStatus;
    await cluster.time.until(
      () => replica.packStatus.manifestIndex > manifestIndex,
      60_000,
    );
    // The backlog of the outage shrinks although the producer continues.
    const { latencyMaxMs } = await produceFor(cluster, 10_000);
    assert.ok(latencyMaxMs < 1_000, `${latencyMaxMs} ms`);
    assert.ok(replica.packStatus.segmentBytes < segmentBytes - 20_000);
  });
}

Deno.test("IntakeController lifts the throttle if jobs keep failing after they have read", async () => {
  await using cluster = await createCluster({ a: 5 });
  const { replica } = await cluster.leader();
  cluster.bucket.inject = ({ operation, key }) =>
    operation === "put" && key.includes("/packs/")
      ? { kind: "fail" }
      : undefined;
  while (replica.packStatus.counters.failures < 4) {
    await produceFor(cluster, 200);
  }
  await produceFor(cluster, 100);
  await assertUnthrottled(cluster);
});

for (const fault of ["hangs", "stops"]) {
  Deno.test(`IntakeController ignores a slow follower once it ${fault}`, async () => {
    const delaysMs = { a: 0, b: 0, c: 30 };
    await using cluster = await createCluster(delaysMs);
    assert.ok((await produceFor(cluster, 3_000)).nodes.size > 0);
    cluster.ids = ["a", "b"];
    if (fault === "hangs") delaysMs.c = 50_000;
    else await cluster.world.stop("c");
    await produceFor(cluster, THROTTLE.stallTimeoutMs + 1_000);
    await assertUnthrottled(cluster);
  });
}

Deno.test("a command overtakes throttled batches, which keep their order", async () => {
  await using cluster = await createCluster({ a: 20 });
  const { replica } = await cluster.leader();
  await produceFor(cluster, 3_000);
  const large = { records: encodeValues(["x".repeat(10_000)]), count: 1 };
  const { offset } = await cluster.time.settled(replica.propose(large));
  const offsets: number[] = [];
  for (let n = 0; n < 2; n++) {
    replica.propose(BATCH).then(({ offset }) => offsets.push(offset));
  }
  await cluster.time.settled(createLog(replica, "other"));
  assert.deepEqual(offsets, []);
  await cluster.time.until(() => offsets.length === 2);
  assert.deepEqual(offsets, [offset + 1, offset + 2]);
});

Deno.test("AppendThrottle bounds the delay after a large entry, and follows a rising rate", () => {
  const throttle = new AppendThrottle();
  throttle.bytesPerSecond = 1_000;
  assert.ok(throttle.admit(0));
  throttle.charge(1e9);
  assert.deepEqual(
    [throttle.admit(1_999), throttle.admit(2_000)],
    [false, true],
  );
  throttle.charge(1_000);
  assert.ok(!throttle.admit(2_010));
  throttle.bytesPerSecond = 1_000_000;
  assert.ok(throttle.admit(2_011));
});
