/**
 * Tests upgrading a node on which version 0.2.0 deleted live records locally,
 * without a committed trim.
 */
import assert from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import { STATUS, StatusError } from "../../net/protocol/grpc/status.ts";
import { TrimRequestSchema } from "../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { callNode } from "../e2e/support/node_link.ts";
import { program, until, Workspace } from "../e2e/support/process.ts";
import { readNode } from "../e2e/support/read_node.ts";
import { fillDisk, mountTmpfs, unmount } from "../e2e/support/small_disk.ts";
import { allOf, testWith, tmpfsMounts } from "../support/requirements.ts";
import { getRelease, releaseSources } from "./support/released_program.ts";

const AFFECTED = "node-3";
const VALUES = Array.from({ length: 40 }, (_, n) => `${n}`.padEnd(20_000, "."));

testWith(
  allOf(tmpfsMounts(), releaseSources("0.2.0")),
  "a node on which 0.2.0 deleted live records reports and recovers them after an upgrade",
  () =>
    Workspace.use(async (workspace) => {
      const disk = workspace.path("disk");
      await Deno.mkdir(disk);
      await mountTmpfs(disk, 32 * 1024 * 1024);
      try {
        await run(workspace, disk);
      } finally {
        await unmount(disk);
      }
    }),
);

async function run(workspace: Workspace, disk: string) {
  let version = getRelease("0.2.0").program;
  const cluster = await Cluster.start(workspace, {
    args: () => ["--segment-bytes-max", "64KiB"],
    dataDirectory: (name) =>
      name === AFFECTED ? `${disk}/data` : workspace.path(name),
    program: (name) => name === AFFECTED ? version : program(),
  });
  const others = cluster.others(AFFECTED);
  const ballast = await deleteOnAffected(cluster, disk);
  await cluster.agent(AFFECTED).stop("SIGTERM");
  version = program();
  const { address } = await cluster.launch(AFFECTED);

  await until("health names the missing records", async () => {
    const { stdout } = await workspace.run(["health", ...address]);
    return /offsets 0 to \d+ of topic "default" are not on this node/.test(
      stdout,
    );
  });
  // Without a leader, a node with a full disk must not serve these calls
  // itself.
  for (const path of ["/log.v1.Log/Consume", "/proglog.v1.Logs/List"]) {
    const outcome = await callNode(
      cluster.address(AFFECTED),
      (client) => client.unary(path, new Uint8Array(0)).catch((error) => error),
    );
    assert.ok(outcome instanceof StatusError, path);
    assert.equal(outcome.code, STATUS.UNAVAILABLE, outcome.message);
  }

  await Deno.remove(ballast);
  await Promise.all(others.map((name) => cluster.launch(name)));
  // A client that finds no leader uses a follower, and gives up if that is slow.
  await cluster.leader();
  await cluster.run("transfer-leader", "--to", AFFECTED, "--timeout", "60s");
  for (const name of cluster.names) {
    const values = await readNode(cluster, name);
    assert.ok(
      values.join() === [...VALUES, ...VALUES.slice(0, 1)].join(),
      name,
    );
  }
}

/**
 * Makes the old agent delete segments for a trim that is never committed, and
 * leaves the other agents stopped. Returns the path of the file that fills its
 * disk.
 */
async function deleteOnAffected(cluster: Cluster, disk: string) {
  const others = cluster.others(AFFECTED);
  await using client = clusterClient(cluster, { names: others });
  for (const value of VALUES) await client.produce(value);
  await readNode(cluster, AFFECTED);
  const ballast = fillDisk(disk);
  await client.produce(VALUES.slice(0, 1));
  await until("a write fails on the old agent", async () => {
    const reason = (await cluster.logStatus(AFFECTED))?.append_blocked ?? "";
    return /No space/.test(reason);
  });
  await Promise.all(others.map((name) => cluster.agent(name).stop("SIGKILL")));
  const request = create(TrimRequestSchema, { beforeOffset: 30n });
  await until("the old agent deletes records on its own", async () => {
    // Free a few blocks, which the agent needs to write its base file.
    Deno.truncateSync(ballast, Deno.statSync(ballast).size - 8_192);
    await callNode(
      cluster.address(AFFECTED),
      (node) =>
        node.unary(
          "/proglog.v1.Admin/Trim",
          toBinary(TrimRequestSchema, request),
        ),
    );
    return cluster.agent(AFFECTED).log.includes("forgot records");
  });
  return ballast;
}
