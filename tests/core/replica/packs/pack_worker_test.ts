/** Tests the life cycle of the pack worker, and its failures. */
import assert from "node:assert/strict";
import {
  WORKER_IDLE_TIMEOUT_MS,
  WORKER_SILENCE_TIMEOUT_MS,
} from "../../../../core/replica/packs/worker/pack_worker.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import {
  addLog,
  createWorkerOptions,
  listUnlistedPacks,
  packAll,
  requestErasure,
} from "./pack_world.ts";

/** Returns a node with an archive, and the controls of its worker. */
async function createNode() {
  const cluster = new ArchiveWorld();
  const worker = { started: 0, ended: 0, messagesUntilExit: -1, delayMs: 1 };
  const { startWorker } = createWorkerOptions(cluster, {
    getDelayMs: () => worker.delayMs,
    shouldExit: () => worker.messagesUntilExit-- === 0,
  });
  cluster.getPackOptions = () => ({
    localBytes: 1_000_000,
    startWorker: (listener) => {
      const { send, terminate } = startWorker(listener);
      worker.started += 1;
      return {
        send,
        terminate: () => {
          worker.ended += 1;
          terminate();
        },
      };
    },
  });
  await cluster.start(["a"]);
  await cluster.enable({ backupIntervalMs: 10_000 });
  return Object.assign(cluster, { worker });
}

Deno.test("PackWorker starts one thread on demand, and ends it when it is idle", async () => {
  await using cluster = await createNode();
  const { worker, time } = cluster;
  for (const round of [0, 1]) {
    await addLog(cluster, `log-${round}`, 5);
    assert.equal(worker.started, round);
    await packAll(cluster);
    assert.deepEqual([worker.started, worker.ended], [round + 1, round]);
    await time.run(WORKER_IDLE_TIMEOUT_MS);
    assert.equal(worker.ended, round + 1);
  }
});

Deno.test("PackWorker loses no record and leaves no pack if its thread exits at any message", async () => {
  for (let count = 0;; count++) {
    await using cluster = await createNode();
    const { worker, time, world, bucket } = cluster;
    // The thread must also exit while a pack is being uploaded.
    bucket.inject = ({ operation, key }) =>
      operation === "put" && key.includes("/packs/")
        ? { kind: "delay", ms: 20 }
        : undefined;
    const logs = [
      await addLog(cluster, "x", 10),
      await addLog(cluster, "y", 10),
    ];
    worker.messagesUntilExit = count;
    const leader = await requestErasure(cluster);
    const { replica } = leader;
    await time.until(() => worker.ended > 0 || replica.packStatus.isErased);
    if (worker.ended === 0) return assert.ok(count > 20);
    await time.until(() => replica.packStatus.lastError !== undefined);
    assert.match(`${replica.packStatus.lastError}`, /worker thread has ended/);
    assert.equal(replica.manifest.name, "");
    await time.until(() => replica.packStatus.isErased);
    assert.deepEqual(listUnlistedPacks(cluster, leader), []);
    for (const { id, values } of logs) {
      assert.deepEqual(await world.readValues(replica.log(id)), values);
    }
  }
});

Deno.test("PackWorker replaces a silent thread, but not one that waits for the archive", async () => {
  await using cluster = await createNode();
  const { worker, time, bucket } = cluster;
  const longMs = 2.1 * WORKER_SILENCE_TIMEOUT_MS;
  await addLog(cluster, "log", 5);
  worker.delayMs = longMs;
  const { replica } = await requestErasure(cluster);
  await time.until(() => replica.packStatus.lastError !== undefined, longMs);
  assert.match(`${replica.packStatus.lastError}`, /stopped responding/);
  worker.delayMs = 1;
  bucket.inject = ({ operation, key }) =>
    operation === "put" && key.includes("/packs/")
      ? { kind: "delay", ms: longMs }
      : undefined;
  await time.until(() => replica.packStatus.isErased, 2 * longMs);
  assert.equal(worker.started, 2);
});

Deno.test("PackWorker ends its thread if the replica stops during a job", async () => {
  await using cluster = await createNode();
  const { worker, time } = cluster;
  await addLog(cluster, "log", 5);
  worker.delayMs = WORKER_SILENCE_TIMEOUT_MS;
  const { replica } = await requestErasure(cluster);
  await time.until(() => worker.started === 1);
  await time.settled(replica.stop());
  assert.equal(worker.ended, 1);
});

Deno.test("PackWorker stores small packs concurrently, and fails if any is unconfirmed", async () => {
  await using cluster = await createNode();
  const { time, bucket } = cluster;
  const startsMs: number[] = [];
  bucket.inject = ({ operation, key }) => {
    if (operation !== "put" || !key.includes("/packs/")) return undefined;
    // The first pack is readable, so the check of the manifest would pass.
    return startsMs.push(time.monotonicMs()) === 1
      ? { kind: "late", afterMs: 0 }
      : { kind: "delay", ms: 500 };
  };
  for (const name of ["w", "x", "y", "z"]) await addLog(cluster, name, 12);
  const { replica } = await requestErasure(cluster);
  await time.until(() => replica.packStatus.lastError !== undefined);
  assert.equal(replica.manifest.name, "");
  assert.ok(startsMs[2]! - startsMs[1]! < 500, `${startsMs}`);
});
