/**
 * Tests upgrades from 0.2.0, which frees space by carrying records forward,
 * to the current version, which packs them.
 */
import assert from "node:assert/strict";
import { basename } from "node:path";
import type { ProglogClient } from "../../net/client/mod.ts";
import { proglog } from "../cli/support/proglog.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { GeneratedLog } from "../e2e/support/generated_log.ts";
import { program, until, Workspace } from "../e2e/support/process.ts";
import {
  listFiles,
  PACKS,
  runStorage,
  SEGMENTS,
} from "../e2e/support/storage.ts";
import { MixedLoad } from "./support/mixed_load.ts";
import { testWithRelease } from "./support/released_program.ts";

const SEGMENT_BYTES = 64 * 1024;
const VALUE_BYTES = 4_000;
const BLOCKED = /only fully dead segments are freed: .*node-3/;

testWithRelease(
  "0.2.0",
  "a rolling upgrade under load frees only dead segments until its last node, and ends with packs",
  (released) =>
    Workspace.use(async (workspace) => {
      const upgraded = new Set<string>();
      const cluster = await Cluster.start(workspace, {
        program: (name) => upgraded.has(name) ? program() : released.program,
        args: () => ["--segment-bytes-max", `${SEGMENT_BYTES}`],
      });
      const upgrade = async (name: string) => {
        assert.equal(await cluster.agent(name).stop("SIGTERM"), 0);
        upgraded.add(name);
        await (await cluster.launch(name)).untilLogged("info  ready");
      };
      const files = (name: string, pattern: string) =>
        listFiles(cluster.dataDirectory(name), pattern)
          .map((path) => basename(path)).sort();
      const untilDropped = (segment: string) =>
        until(`every node has dropped ${segment}`, () =>
          cluster.names.every((name) => files(name, SEGMENTS)[0] > segment));
      await using client = clusterClient(cluster);
      const kept = GeneratedLog.random("kept", VALUE_BYTES);
      const busy = GeneratedLog.random("busy", VALUE_BYTES);
      const early = GeneratedLog.random("early", VALUE_BYTES);
      for (const { name } of [kept, busy, early]) {
        await client.logs.create(name);
      }

      // 0.2.0 carries the first record of `early` out of the first segment.
      const [firstSegment = ""] = files("node-1", SEGMENTS);
      await early.append(client, VALUE_BYTES);
      await appendAndTrim(client, busy);
      await untilDropped(firstSegment);
      await upgrade("node-1");
      await upgrade("node-2");
      await cluster.run("transfer-leader", "--to", "node-1");

      // Segments without live records are still freed.
      await early.verify(cluster.address("node-1"));
      await client.logs.delete(early.name);
      const deadSegment = files("node-1", SEGMENTS).at(-1)!;
      await appendAndTrim(client, busy);
      await untilDropped(deadSegment);

      // A live record keeps its segment and all later ones.
      const load = new MixedLoad([client]);
      await kept.append(client, VALUE_BYTES);
      const liveSegment = files("node-1", SEGMENTS).at(-1)!;
      await appendAndTrim(client, busy);
      await until(
        "health reports that the old node prevents packing",
        async () =>
          BLOCKED.test(await getHealth(cluster)),
      );
      for (const name of cluster.names) {
        assert.deepEqual(files(name, PACKS), []);
      }
      assert.ok(files("node-1", SEGMENTS).includes(liveSegment));

      await upgrade("node-3");
      await untilDropped(liveSegment);
      await load.untilAcknowledged(10);
      await load.check(cluster);
      assert.doesNotMatch(await getHealth(cluster), BLOCKED);
      for (const name of cluster.names) {
        assert.notDeepEqual(files(name, PACKS), [], name);
        await kept.verify(cluster.address(name));
      }
    }),
);

testWithRelease(
  "0.2.0",
  "records that were carried forward read the same before and after packing",
  (released) =>
    Workspace.use(async (workspace) => {
      let version = released.program;
      const cluster = await Cluster.start(workspace, {
        count: 1,
        program: () => version,
        args: () => ["--segment-bytes-max", `${SEGMENT_BYTES}`],
      });
      const [name = ""] = cluster.names;
      const segments = () =>
        listFiles(cluster.dataDirectory(name), SEGMENTS).sort();
      await using client = clusterClient(cluster);
      const kept = ["a", "b"].map((log) => GeneratedLog.random(log, 500));
      const busy = GeneratedLog.random("busy", VALUE_BYTES);
      for (const log of [...kept, busy]) await client.logs.create(log.name);
      for (let round = 0; round < 2; round++) {
        for (const log of kept) await log.append(client, 2_000);
        const segment = segments().at(-1)!;
        await appendAndTrim(client, busy);
        await until("the records are carried", () => segments()[0] > segment);
      }
      for (const log of kept) await log.append(client, 2_000);

      version = program();
      const restartAndVerify = async () => {
        assert.equal(await cluster.agent(name).stop("SIGTERM"), 0);
        await (await cluster.launch(name)).untilLogged("info  ready");
        for (const log of kept) await log.verify(cluster.address(name));
      };
      await restartAndVerify();
      const lastSegment = segments().at(-1)!;
      await runStorage(cluster, "pack");
      assert.ok(segments()[0] > lastSegment, `${segments()}`);
      await restartAndVerify();
    }),
);

/** Fills eight segments with records, and trims them. */
async function appendAndTrim(client: ProglogClient, log: GeneratedLog) {
  await log.append(client, 8 * SEGMENT_BYTES, {
    batchBytes: SEGMENT_BYTES / 4,
  });
  await client.trim({ log: log.name, before: log.count });
}

async function getHealth(cluster: Cluster): Promise<string> {
  const env = { CONFIG_DIR: cluster.workspace.path("config") };
  return (await proglog(["health", ...cluster.agent("node-1").address], {
    env,
  })).out;
}
