/** Tests that records which retention will soon delete are not packed or merged. */
import assert from "node:assert/strict";
import type { LogChange } from "../../../../core/cluster/logs/log_commands.ts";
import type { PackJobReason } from "../../../../core/replica/packs/types.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import {
  createLog,
  encodeValues,
  executeOnLogs,
} from "../support/replica_world.ts";
import { packAll } from "./pack_world.ts";

const LOCAL_BYTES = 8_000;
const SHORT_LIFETIME_MS = 60_000;
const SHORT_LIVED: LogChange = { retentionBytes: 20_000 };

/** Starts a node with two logs that have the same settings. */
async function start(change: LogChange, localBytes?: number) {
  const cluster = new ArchiveWorld();
  cluster.limits = {
    ...cluster.limits,
    dedicatedBytes: 8_000,
    localBytesDefault: LOCAL_BYTES,
    shortLifetimeMs: SHORT_LIFETIME_MS,
  };
  cluster.getPackOptions = () => ({ localBytes });
  await cluster.start(["a"]);
  const { time } = cluster;
  const { replica, disk } = await cluster.leader();
  const ids = [
    await time.settled(createLog(replica, "x", change)),
    await time.settled(createLog(replica, "y", change)),
  ];
  return {
    cluster,
    replica,
    disk,
    ids,
    /** Appends about 2 kB per second to each log. */
    async write(seconds: number) {
      for (let n = 0; n < 8 * seconds; n++) {
        const records = encodeValues(["x".repeat(400)]);
        await time.settled(
          replica.log(ids[n % 2]!).propose({ records, count: 1 }),
        );
        await time.run(125);
      }
    },
    countJobs: (reason: PackJobReason) =>
      replica.packStatus.counters.jobs.get(reason) ?? 0,
    [Symbol.asyncDispose]: () => cluster.world.stopAll(),
  };
}

for (const change of [SHORT_LIVED, { retentionMs: 10_000 }]) {
  Deno.test(`records with a low ${Object.keys(change)} are deleted without being packed`, async () => {
    await using node = await start(change);
    await node.write(25);
    assert.ok(node.replica.sections.logs.startOffset(node.ids[0]!)! > 0);
    assert.equal(node.replica.packStatus.counters.writtenBytes, 0);
    assert.equal(node.replica.packStatus.backlogBytes, 0);
    assert.ok(node.replica.packStatus.deferredBytes > 20_000);
    assert.ok(node.replica.packStatus.segmentBytes < 70_000);
  });
}

for (
  const [name, change] of Object.entries({
    "no retention": {},
    "a high size limit": { retentionBytes: 1e9 },
    "a high age limit": { retentionMs: SHORT_LIFETIME_MS },
  })
) {
  Deno.test(`records with ${name} are packed and merged`, async () => {
    await using node = await start(change);
    await node.write(8);
    assert.ok(node.countJobs("merge") > 0);
    assert.ok(node.replica.packStatus.segmentBytes < 2 * LOCAL_BYTES);
  });
}

for (const cause of ["an explicit limit", "an archive", "a small disk"]) {
  Deno.test(`short-lived records are packed but not merged with ${cause}`, async () => {
    await using node = await start(
      SHORT_LIVED,
      cause === "an explicit limit" ? LOCAL_BYTES : undefined,
    );
    if (cause === "an archive") await node.cluster.enable();
    if (cause === "a small disk") node.disk.freeBytes = () => 5 * LOCAL_BYTES;
    await node.write(8);
    assert.ok(node.countJobs("pack") >= 4);
    assert.equal(node.countJobs("merge"), 0);
    assert.ok(node.replica.packStatus.segmentBytes < 2 * LOCAL_BYTES);
  });
}

type TestNode = Awaited<ReturnType<typeof start>>;

const EVENTS: Record<string, (node: TestNode) => Promise<unknown>> = {
  "they outlive the forecast": ({ cluster }) =>
    cluster.time.run(SHORT_LIFETIME_MS),
  "an erasure is due": ({ cluster }) => packAll(cluster),
  "the clock is set back": ({ cluster }) => {
    cluster.clockAheadMs = -10 * SHORT_LIFETIME_MS;
    return cluster.time.run(1_000);
  },
  "retention is lifted": async ({ cluster, replica, ids }) => {
    const change = { retentionBytes: Infinity };
    for (const id of ids) {
      await cluster.time.settled(
        executeOnLogs(replica, { kind: "alter", id, change }),
      );
    }
  },
};

for (const [name, event] of Object.entries(EVENTS)) {
  Deno.test(`short-lived records are packed when ${name}`, async () => {
    await using node = await start(SHORT_LIVED);
    await node.write(8);
    assert.equal(node.countJobs("pack"), 0);
    await event(node);
    await node.cluster.time.run(10_000);
    assert.ok(node.replica.packStatus.segmentBytes <= LOCAL_BYTES);
  });
}
