/**
 * Tests agents whose disks have no more space than they must keep free. The
 * tests raise `disk-free-min`, so they need no small file system.
 */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { Workspace } from "./support/process.ts";

const DISK_FULL = /the disk is full: only .* are kept free/;

Deno.test("leadership stays stable when all nodes are low on disk space, and writes resume once space is freed", async () => {
  await Workspace.use(async (workspace) => {
    const config = (name: string) => workspace.path(`${name}.yaml`);
    const writeMinFree = (names: readonly string[], size: string) =>
      Promise.all(
        names.map((name) =>
          Deno.writeTextFile(config(name), `disk-free-min: ${size}\n`)
        ),
      );
    await writeMinFree(["node-1", "node-2", "node-3"], "0");
    const cluster = await Cluster.start(workspace, {
      args: (name) => ["--config-file", config(name)],
    });
    const { names } = cluster;
    const setMinFree = async (size: string) => {
      await writeMinFree(names, size);
      for (const name of names) cluster.agent(name).kill("SIGHUP");
    };
    const term = async () =>
      Number((await cluster.logStatus(await cluster.leader()))?.raft.term);
    const load = new Load(cluster);
    await load.untilAcknowledged(20);
    const before = await term();
    await setMinFree("1000TiB");
    for (const name of names) {
      await cluster.agent(name).untilLogged("not good enough to lead disk=low");
    }
    await workspace.assertRejected(
      ["produce", "x", ...cluster.addresses],
      DISK_FULL,
    );
    const termChanges = await term() - before;
    assert.ok(termChanges <= 2, `Leadership changed ${termChanges} times`);
    await setMinFree("0");
    await load.untilAcknowledged(20);
    await load.check();
  });
});

Deno.test("an agent that is low on disk space rejects records with a clear error but accepts a trim", async () => {
  await Workspace.use(async (workspace) => {
    const config = workspace.path("agent.yaml");
    await Deno.writeTextFile(config, "disk-free-min: 0\n");
    const agent = await workspace.agent({ args: ["--config-file", config] });
    const run = (...args: string[]) =>
      workspace.run([...args, ...agent.address]);
    assert.equal((await run("produce", "a", "b", "c")).stdout, "0..2\n");
    await Deno.writeTextFile(config, "disk-free-min: 1000TiB\n");
    agent.kill("SIGHUP");
    await agent.untilLogged("the disk is not good enough to lead disk=low");
    await workspace.assertRejected(
      ["produce", "d", ...agent.address],
      DISK_FULL,
    );
    assert.equal(
      (await run("topics", "trim", "default", "--before", "1", "--yes")).code,
      0,
    );
    assert.equal(
      (await run("consume", "--offset", "earliest")).stdout,
      "b\nc\n",
    );
    await Deno.writeTextFile(config, "disk-free-min: 0\n");
    agent.kill("SIGHUP");
    await agent.untilLogged("the disk is good enough again");
    assert.equal((await run("produce", "d")).stdout, "3\n");
  });
});
