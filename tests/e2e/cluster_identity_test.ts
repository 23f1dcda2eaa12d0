/**
 * Tests node identity: a bootstrap node that loses its disk, a data directory
 * without its log, copied data directories, and old ones after a restore. See
 * docs/reference/disaster_recovery.md#duplicate-identity.
 */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { restoreInPlace, startWithOldData } from "./support/cluster_restore.ts";
import { until, Workspace } from "./support/process.ts";

Deno.test("a node that loses its disk or its log never forms a second cluster", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.prepare(workspace);
    const flags = startupFlags(cluster);
    await Promise.all(cluster.names.map((name) => cluster.launch(name, flags)));
    await cluster.untilVoters(cluster.names);
    assert.equal(countBootstrappers(cluster), 1);
    for (const n of [0, 1, 2]) {
      assert.equal(await cluster.run("produce", `rec${n}`), `${n}\n`);
    }
    const [first = "", second = "", third = ""] = cluster.names;

    // The wiped node restarts with its usual flags, as under a service manager.
    await wipe(cluster, first);
    await cluster.launch(first, flags);
    await cluster.untilVoters(cluster.names);
    assert.doesNotMatch(cluster.agent(first).log, /bootstrapped a cluster/);

    // Without seeds, the wiped node bootstraps a second cluster and must then
    // stop serving.
    await wipe(cluster, first);
    const stray = await cluster.launch(first);
    await stray.untilLogged("this node has stopped serving");
    assert.match(stray.log, /the older cluster \w+ expects its node/);
    assert.equal(await cluster.run("produce", "rec3"), "3\n");
    const all = "rec0\nrec1\nrec2\nrec3\n";
    assert.equal(await cluster.run("consume"), all);
    const real = cluster.agent(second).address;
    assert.equal((await workspace.run(["consume", ...real])).stdout, all);
    const lost = ["consume", "--timeout", "1s", ...stray.address];
    const rejected = await workspace.run(lost);
    assert.deepEqual([rejected.code, rejected.stdout], [1, ""]);
    const status = await workspace.run(["status", ...stray.address]);
    assert.match(status.stdout, /appends are rejected: This node has stopped/);
    await wipe(cluster, first);
    await cluster.launch(first, flags);
    await cluster.untilVoters(cluster.names);

    await cluster.agent(third).stop("SIGKILL");
    const logs = `${cluster.dataDirectory(third)}/groups`;
    await Deno.rename(logs, workspace.path("kept"));
    await assert.rejects(cluster.launch(third, flags), {
      message:
        /belongs to a cluster and its log .* is missing; restore the log/,
    });
    await Deno.remove(logs, { recursive: true }).catch(() => undefined);
    await Deno.rename(workspace.path("kept"), logs);
    await cluster.launch(third, flags);
    await cluster.untilVoters(cluster.names);
    assert.equal(await cluster.run("consume"), all);
  });
});

Deno.test("copies of one data directory reject writes until only one of them is running", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.prepare(workspace);
    const [first = "", ...others] = cluster.names;
    const original = await cluster.launch(first);
    const address = original.address;
    assert.equal((await workspace.run(["produce", "a", ...address])).code, 0);
    await original.stop("SIGTERM");
    for (const name of others) {
      await copyDirectory(
        cluster.dataDirectory(first),
        cluster.dataDirectory(name),
      );
    }
    const join = ["--join", cluster.seed(first)];
    await cluster.launch(first);
    for (const name of others) await cluster.launch(name, join);
    for (const name of cluster.names) {
      await cluster.agent(name).untilLogged("this node has stopped serving");
      assert.match(cluster.agent(name).log, /its data directory was copied/);
      const produced = await workspace.run([
        "produce",
        "lost",
        "--timeout",
        "1s",
        ...cluster.agent(name).address,
      ]);
      assert.equal(produced.code, 1, `${name}: ${produced.stdout}`);
    }
    for (const name of others) await cluster.agent(name).stop("SIGTERM");
    await until("the original serves again", async () => {
      const { address } = cluster.agent(first);
      const produced = await workspace.run(["produce", "b", ...address]);
      return produced.stdout === "1\n";
    });
  });
});

Deno.test("a majority with its data from before a restore revives the old cluster, and status reports it", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const [restored, ...others] = cluster.names;
    const run = (name: string, ...args: string[]) =>
      workspace.run([...args, ...cluster.agent(name).address]);
    await restoreInPlace(cluster);
    await startWithOldData(cluster, others);
    const leader = await cluster.leader(others);
    assert.equal((await run(leader, "produce", "a")).code, 0);

    const reports = [];
    for (const name of [restored, leader]) {
      const { stdout } = await run(name, "status", "--check");
      assert.match(stdout, /has the data of another cluster/);
      reports.push(stdout);
    }
    assert.match(reports[0], /^down: /);
    assert.doesNotMatch(reports[0], /Start the unreachable|repair recover/);
    for (const name of cluster.names) {
      assert.doesNotMatch(cluster.agent(name).log, /has stopped serving/);
    }
  });
});

/** Returns the flags that every node uses on every start. */
function startupFlags(cluster: Cluster): string[] {
  const seeds = cluster.names.map((name) => cluster.seed(name)).join(",");
  return ["--bootstrap-expect", "3", "--join", seeds];
}

function countBootstrappers(cluster: Cluster): number {
  return cluster.names.filter((name) =>
    cluster.agent(name).log.includes("bootstrapped a cluster")
  ).length;
}

async function wipe(cluster: Cluster, name: string): Promise<void> {
  await cluster.agent(name).stop("SIGKILL");
  await Deno.remove(cluster.dataDirectory(name), { recursive: true });
}

async function copyDirectory(from: string, to: string): Promise<void> {
  const copied = await new Deno.Command("cp", { args: ["-a", from, to] })
    .output();
  assert.ok(copied.success);
}
