/**
 * Tests one cluster through a series of events: a restart without seeds,
 * address changes, an outage longer than `--left-grace`, the forced removal of
 * a live node, and `proglog cluster leave`.
 */
import assert from "node:assert/strict";
import { fromBinary } from "@bufbuild/protobuf";
import { MembersResponseSchema } from "../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { Cluster } from "./support/cluster.ts";
import { callNode } from "./support/node_link.ts";
import { until, Workspace } from "./support/process.ts";

const MEMBERS = "/proglog.v1.Admin/Members";
const NO_BYTES = new Uint8Array(0);
const GRACE_MS = 2_000;
/**
 * A timeout that covers the grace period plus the time for which Raft must have
 * had no contact with the node.
 */
const GRACE_LOG_TIMEOUT_MS = 40_000;
/**
 * How long a node must have been running for the cluster to remember its
 * removal.
 */
const KNOWN_AFTER_MS = 6_500;

Deno.test("nodes reconnect without seeds or at new addresses, and only an operator removes a member", async (test) => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, {
      args: () => ["--left-grace", `${GRACE_MS}ms`],
    });
    let written = 0;
    let launchedMs = 0;
    const step = (name: string, run: () => Promise<void>) =>
      test.step(name, run);
    const writeAndAwaitMembership = async () => {
      await cluster.run("produce", "--timeout", "60s", `${written}`);
      written += 1;
      for (const name of cluster.names) {
        await until(
          `${name} sees all nodes as alive`,
          async () =>
            await listAliveMembers(cluster, name) === cluster.names.join(),
        );
      }
    };
    // A restarted node is a voter before the leader has reconnected to it, and
    // until then a removal is rejected because it would cost the quorum.
    const untilAllReachable = () =>
      until("the leader reaches all voters", async () => {
        const leader = await cluster.leader();
        const { stdout } = await workspace.run(
          [
            "cluster",
            "remove",
            leader,
            "--dry-run",
            "--json",
            ...cluster.addresses,
          ],
        );
        return JSON.parse(stdout).before.reachable === cluster.names.length;
      });

    await step("all nodes restart without seeds", async () => {
      await Promise.all(
        cluster.names.map((name) => cluster.agent(name).stop("SIGTERM")),
      );
      await Promise.all(cluster.names.map((name) => cluster.launch(name)));
      await writeAndAwaitMembership();
    });

    await step(
      "each node moves to new ports with unchanged flags",
      async () => {
        for (const name of cluster.names) {
          await cluster.agent(name).stop("SIGTERM");
          await cluster.assignPorts(name);
          await cluster.launch(name);
          await writeAndAwaitMembership();
        }
      },
    );

    await step("a node stopped past --left-grace stays a voter", async () => {
      const leader = await cluster.leader();
      const [stopped = "", other = ""] = cluster.others(leader);
      await cluster.agent(stopped).stop("SIGTERM");
      await until(
        `the leader logs that ${stopped} stays a voter`,
        () =>
          [leader, other].some((name) =>
            cluster.agent(name).log.includes("is gone and stays a voter")
          ),
        GRACE_LOG_TIMEOUT_MS,
      );
      await cluster.agent(other).stop("SIGKILL");
      await cluster.launch(stopped);
      await cluster.run("produce", "--timeout", "60s", `${written++}`);
      await cluster.launch(other);
      launchedMs = performance.now();
      await cluster.untilVoters(cluster.names);
    });

    await step(
      "removing a live node requires --force, and the node stays out until it restarts",
      async () => {
        await untilAllReachable();
        const [name = ""] = cluster.others(await cluster.leader());
        const rejected = await workspace.run(
          ["cluster", "remove", name, ...cluster.addresses],
        );
        assert.equal(rejected.code, 1);
        assert.match(rejected.stderr, /it is alive.*; stop it first/);
        await cluster.untilVoters(cluster.names);
        await until(
          `${name} has run long enough to be remembered`,
          () => performance.now() - launchedMs > KNOWN_AFTER_MS,
        );
        await cluster.run("cluster", "remove", name, "--force", "--yes");
        const left = cluster.others(name);
        await cluster.untilVoters(left);
        await cluster.agent(await cluster.leader(left)).untilLogged(
          "was removed but is still running",
        );
        await cluster.agent(name).stop("SIGTERM");
        await cluster.launch(name);
        await cluster.untilVoters(cluster.names);
      },
    );

    await step("leave removes the leader and stops its process", async () => {
      await untilAllReachable();
      const leader = await cluster.leader();
      const { host, port } = cluster.address(leader);
      const result = await workspace.run([
        "cluster",
        "leave",
        "--yes",
        "--addr",
        `${host}:${port}`,
      ]);
      assert.equal(result.code, 0, result.stderr);
      assert.match(result.stdout, new RegExp(`^${leader} .* has left`));
      assert.equal(await cluster.agent(leader).exited, 0);
      await cluster.untilVoters(cluster.others(leader));
    });
  });
});

/**
 * Returns the members that a node considers alive, as a sorted, comma-separated
 * list.
 */
async function listAliveMembers(
  cluster: Cluster,
  name: string,
): Promise<string> {
  const bytes = await callNode(
    cluster.address(name),
    (client) => client.unary(MEMBERS, NO_BYTES, { timeoutMs: 2_000 }),
  );
  if (bytes === undefined) return "";
  const { members } = fromBinary(MembersResponseSchema, bytes);
  return members.filter(({ status }) => status === "alive")
    .map((member) => member.name).sort().join();
}
