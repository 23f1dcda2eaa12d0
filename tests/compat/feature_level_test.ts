/**
 * Tests the feature level, which determines the features that a cluster may
 * use, with real agents of released versions.
 */
import assert from "node:assert/strict";
import { Sections } from "../../core/cluster/sections.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import { proglog } from "../cli/support/proglog.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { program, Workspace } from "../e2e/support/process.ts";
import { testWithRelease } from "./support/released_program.ts";

const TOO_OLD =
  "is too old: it supports feature level 1, and the cluster is at level 2, which needs version 0.2.0 or later";

testWithRelease(
  "0.1.0",
  "version 0.1.0 blocks level 2 as a member, and cannot join at level 2",
  (released) =>
    Workspace.use(async (workspace) => {
      const old = new Set(["node-2", "node-3"]);
      const cluster = await Cluster.prepare(workspace, {
        program: (name) => old.has(name) ? released.program : program(),
      });
      const leader = await cluster.launch("node-1", ["--bootstrap"]);
      const join = ["--join", cluster.seed("node-1")];
      await cluster.launch("node-2", join);
      await cluster.untilVoters(["node-1", "node-2"]);
      await using client = clusterClient(cluster, { names: ["node-1"] });

      const blocked = /level 2\): node-2 runs a version before 0\.2\.0/;
      await using impatient = clusterClient(cluster, {
        names: ["node-1"],
        timeoutMs: 2_000,
      });
      const worker = takeJob(client, "default");
      await Promise.all([
        assert.rejects(takeJob(impatient, "default"), blocked),
        assert.rejects(restoreQueues(impatient), blocked),
      ]);

      // The first worker waits until the old member is removed, as it does with
      // 0.2.0 agents.
      await client.removeNode({ node: "node-2", living: "removed" });
      await client.produce("job");
      await worker;
      await cluster.agent("node-2").stop("SIGKILL");

      const newcomer = await cluster.launch("node-3", join);
      await newcomer.untilLogged(`Node node-3 ${TOO_OLD}`);
      const health = await run(cluster, "health");
      assert.equal(health.code, 3);
      assert.ok(health.out.includes(`node-3: ${TOO_OLD}. Upgrade`), health.out);
      const status = JSON.parse((await run(cluster, "status", "--json")).out);
      const node = status.nodes.find(({ name }) => name === "node-3");
      assert.deepEqual([node.role, node.supported_feature_level], [
        "joining",
        1,
      ]);
      assert.ok(status.findings.some(({ problem }) => problem === TOO_OLD));

      await newcomer.stop("SIGTERM");
      old.delete("node-3");
      await cluster.launch("node-3", join);
      await cluster.untilVoters(["node-1", "node-3"]);
      assert.equal(
        leader.log.split(`node-3 ${TOO_OLD}`).length - 1,
        1,
        leader.log,
      );
    }),
);

testWithRelease(
  "0.1.0",
  "a member of version 0.1.0 that missed a restore with queues stops instead of diverging",
  (released) =>
    Workspace.use(async (workspace) => {
      let oldName = "";
      const cluster = await Cluster.start(workspace, {
        program: (name) => name === oldName ? released.program : program(),
      });
      await using client = clusterClient(cluster, { names: ["node-1"] });
      // Start at level 1, as a cluster that was upgraded from 0.1.0 does.
      await client.pinFeatureLevel(1);
      await client.unpinFeatureLevel();
      assert.equal(await cluster.agent("node-3").stop("SIGTERM"), 0);
      await restoreQueues(client);

      oldName = "node-3";
      const old = await cluster.launch("node-3");
      await old.untilLogged("a newer one wrote it");
      assert.notEqual(await old.exited, 0);
      // It may stop before gossip has announced its version.
      const { out } = await run(cluster, "health");
      assert.match(out, /node-3: .* version 0\.2\.0 or later/);
    }),
);

testWithRelease(
  "0.2.0",
  "version 0.2.0 preserves feature level 2 and its pinned level after the last queue is deleted",
  (released) =>
    Workspace.use(async (workspace) => {
      let current = released.program;
      const cluster = await Cluster.prepare(workspace, {
        count: 1,
        program: () => current,
      });
      await cluster.launch("node-1", ["--bootstrap"]);
      const restart = async (to: readonly string[]) => {
        assert.equal(await cluster.agent("node-1").stop("SIGTERM"), 0);
        current = to;
        await cluster.launch("node-1");
      };
      const use = async (act: (client: ProglogClient) => Promise<unknown>) => {
        await using client = clusterClient(cluster);
        await act(client);
      };
      const level = async () =>
        (await run(cluster, "feature-level")).out.split("\n")[0];

      await use(async (client) => {
        await client.logs.create("jobs");
        await client.produce("job", { log: "jobs" });
        await takeJob(client, "jobs");
      });
      assert.match(
        (await run(cluster, "feature-level")).err,
        /nodes run a version before 0\.3\.0/,
      );
      assert.match(
        (await run(cluster, "feature-level", "pin")).err,
        /leader runs a version before 0\.3\.0/,
      );
      assert.equal(
        JSON.parse((await run(cluster, "status", "--json")).out).feature_level,
        null,
      );

      await restart(program());
      assert.equal(
        await level(),
        "feature level 2 (needs 0.2.0 or later), not pinned",
      );
      await use(async (client) => {
        await client.logs.delete("jobs");
        await client.pinFeatureLevel();
      });

      // When it stops, 0.2.0 writes a checkpoint without the queues section.
      await restart(released.program);
      await use((client) => client.produce("after the rollback"));
      await restart(program());
      assert.equal(
        await level(),
        "feature level 2 (needs 0.2.0 or later), pinned at 2",
      );
    }),
);

function run(cluster: Cluster, ...args: string[]) {
  const env = { CONFIG_DIR: cluster.workspace.path("config") };
  return proglog([...args, ...cluster.agent("node-1").address], { env });
}

/** Begins the restore of a backup at level 2. */
function restoreQueues(client: ProglogClient): Promise<void> {
  const backup = new Sections({});
  backup.queues.markUsed();
  return client.backups.beginRestore({
    backupId: "b",
    state: backup.encode(),
    epochsBefore: 0,
  });
}

async function takeJob(client: ProglogClient, log: string): Promise<void> {
  await using work = client.work({ log, queue: "workers" });
  for await (const job of work) return await job.done();
}
