/**
 * Verifies the behavior that docs/guarantees.md describes for a long reboot during
 * other failures, an empty disk, and a copied data directory.
 */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { Cluster } from "./support/cluster.ts";
import { runShell } from "./support/page_commands.ts";
import { until, Workspace } from "./support/process.ts";
import { freePort } from "../support/free_port.ts";

const GRACE_MS = 2_000;
/**
 * Timeout for detecting the copy. Peers notify both nodes as soon as the copy
 * connects to them.
 */
const COPY_DETECTION_TIMEOUT_MS = 10_000;

Deno.test("docs/guarantees.md: a cluster handles a long reboot, an empty disk and a copied data directory", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, {
      args: () => ["--left-grace", `${GRACE_MS}ms`],
    });
    await checkLongReboot(cluster);
    await checkEmptyDisk(cluster);
    await checkCopiedDirectory(cluster);
  });
});

/**
 * Stops a node for longer than the grace period, and kills another node both
 * during and after the outage.
 */
async function checkLongReboot(cluster: Cluster): Promise<void> {
  const [, second = "", third = ""] = cluster.names;
  assert.equal(await cluster.run("produce", "a"), "0\n");
  assert.equal(await cluster.agent(third).stop("SIGTERM"), 0);
  await new Promise((resolve) => setTimeout(resolve, 2 * GRACE_MS));
  await cluster.agent(second).stop("SIGKILL");
  await cluster.launch(second);
  assert.equal(await cluster.run("produce", "b"), "1\n");
  await cluster.launch(third);
  await cluster.untilVoters(cluster.names);
  await cluster.agent(second).stop("SIGKILL");
  assert.equal(await cluster.run("produce", "c"), "2\n");
}

/** Restarts the second node under its old name with an empty data directory. */
async function checkEmptyDisk(cluster: Cluster): Promise<void> {
  const [first = "", second = ""] = cluster.names;
  await rm(cluster.dataDirectory(second), { recursive: true });
  await cluster.launch(second, ["--join", cluster.seed(first)]);
  await cluster.untilVoters(cluster.names);
  assert.doesNotMatch(cluster.agent(second).log, /bootstrapped a cluster/);
  const { address } = cluster.agent(second);
  await until("the node has replicated the records", async () => {
    const local = ["consume", "--consistency", "local", ...address];
    return (await cluster.workspace.run(local)).stdout === "a\nb\nc\n";
  });
}

/**
 * Starts a copy of a running node. Both must stop serving and log the reason,
 * and the original must resume once the copy is stopped.
 */
async function checkCopiedDirectory(cluster: Cluster): Promise<void> {
  const { workspace } = cluster;
  const [first = ""] = cluster.names;
  const original = cluster.agent(first);
  await original.stop("SIGTERM");
  const copied = workspace.path("copy");
  await runShell(workspace, `cp -a ${cluster.dataDirectory(first)} ${copied}`);
  await cluster.launch(first);
  await cluster.untilVoters(cluster.names);
  const copy = await workspace.agent({
    name: first,
    dataDirectory: copied,
    rpcPort: await freePort(),
  });
  for (const agent of [copy, cluster.agent(first)]) {
    await agent.untilLogged(
      "this node has stopped serving",
      COPY_DETECTION_TIMEOUT_MS,
    );
    assert.match(agent.log, /data directory was copied/);
  }
  assert.equal(await cluster.run("produce", "d"), "3\n");
  await copy.stop("SIGTERM");
  await until("the original serves again", async () => {
    const { address } = cluster.agent(first);
    const read = ["consume", "--consistency", "local", ...address];
    const { stdout } = await workspace.run([...read, "--timeout", "1s"]);
    return stdout === "a\nb\nc\nd\n";
  });
}
