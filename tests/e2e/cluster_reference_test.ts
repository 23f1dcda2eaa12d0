/**
 * Ports the multi-node tests of the Go reference implementation under their
 * original names, and tests for those of its cluster defects that need real
 * processes. Defect 3 is covered in cluster_partition_test.ts, and defect 12 in
 * cluster_members_test.ts.
 */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";
import { readNode, readRetained } from "./support/read_node.ts";

Deno.test("a cluster passes the tests of the reference implementation", async (t) => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);

    await t.step(
      "TestAgent: a record is readable on every node, and an offset past the end is out of range",
      async () => {
        const leader = await cluster.leader();
        const [follower = ""] = cluster.others(leader);
        const { address } = cluster.agent(follower);
        const produced = await workspace.run(["produce", "foo", ...address]);
        assert.equal(produced.stdout, "0\n", produced.stderr);
        for (const name of cluster.names) {
          assert.deepEqual(await readNode(cluster, name), ["foo"], name);
        }
        const beyond = await workspace.run([
          "consume",
          "--offset",
          "2",
          ...address,
        ]);
        assert.equal(beyond.code, 1);
        assert.match(beyond.stderr, /offset out of range: 2/);
      },
    );

    await t.step(
      "a failed member stays a voter and votes again when it returns (reference defect 11)",
      async () => {
        const [failing = ""] = cluster.others(await cluster.leader());
        await cluster.agent(failing).stop("SIGKILL");
        await until(
          `${failing} has failed`,
          async () =>
            (await fetchMemberStatuses(cluster)).join() ===
            "alive,alive,failed",
        );
        await cluster.run("produce", "one");
        const leader = await cluster.leader(cluster.others(failing));
        const raft = (await cluster.logStatus(leader))?.raft;
        assert.equal(raft?.fault_tolerance_left, 0);
        const voters = raft?.replicas.filter(({ role }) => role === "voter");
        assert.equal(voters?.length, 3);
        await cluster.launch(failing);
        assert.deepEqual(await readNode(cluster, failing), ["foo", "one"]);
        await cluster.untilVoters(cluster.names);
      },
    );

    await t.step(
      "TestMultipleNodes and TestMembership: records reach all nodes, and servers and members reflect a node that leaves",
      async () => {
        await cluster.run("produce", "first", "second");
        for (const name of cluster.names) {
          assert.deepEqual(await readNode(cluster, name), [
            "foo",
            "one",
            "first",
            "second",
          ]);
        }
        const { servers } = JSON.parse(
          await cluster.run("cluster", "servers", "--json"),
        );
        assert.equal(servers.length, 3);
        const leading = servers.filter((item: { is_leader: boolean }) =>
          item.is_leader
        );
        assert.equal(leading.length, 1);
        assert.deepEqual(await fetchMemberStatuses(cluster), [
          "alive",
          "alive",
          "alive",
        ]);

        const leader = await cluster.leader();
        const [leaving = "", other = ""] = cluster.others(leader);
        assert.equal(await cluster.agent(leaving).stop("SIGTERM"), 0);
        await until(
          `${leaving} has left`,
          async () =>
            (await fetchMemberStatuses(cluster)).join() === "alive,alive,left",
        );
        await cluster.run("cluster", "remove", leaving, "--yes");
        const left = JSON.parse(
          await cluster.run("cluster", "servers", "--json"),
        );
        assert.equal(left.servers.length, 2);
        assert.equal(await cluster.run("produce", "third"), "4\n");
        const all = ["foo", "one", "first", "second", "third"];
        assert.deepEqual(await readNode(cluster, other), all);
      },
    );
  });
});

Deno.test("a follower that lags behind the start of the log is reset under load and can restart (reference defects 2 and 16)", async () => {
  await Workspace.use(async (workspace) => {
    const limits = ["--segment-bytes-max", "64KiB"];
    const retention = ["--retention-bytes", "256KiB"];
    const args = () => [...limits, ...retention];
    const cluster = await Cluster.start(workspace, { args });
    await cluster.run("produce", "first");
    const leader = await cluster.leader();
    const [behind = ""] = cluster.others(leader);
    await cluster.agent(behind).stop("SIGKILL");
    const line = "x".repeat(999);
    const send = async (count: number) => {
      const options = { stdin: `${line}\n`.repeat(count) };
      const produce = ["produce", "--batch", "10", ...cluster.addresses];
      const { code, stderr } = await workspace.run(produce, options);
      assert.equal(code, 0, stderr);
    };
    await send(2_000);
    await until(
      "retention has deleted the oldest records",
      async () =>
        (await readRetained(cluster, leader, { consistency: "local" }))
          .lowestOffset > 1,
      60_000,
    );
    await Promise.all([cluster.launch(behind), send(2_000)]);
    await cluster.run("produce", "last");
    const expected = 4_002;
    for (let round = 0; round < 2; round++) {
      for (const name of cluster.names) {
        const { lowestOffset, values } = await readRetained(cluster, name);
        assert.equal(lowestOffset + values.length, expected, name);
        assert.equal(values.pop(), "last", name);
        assert.ok(lowestOffset > 1 && values.every((item) => item === line));
      }
      await cluster.agent(behind).stop("SIGKILL");
      await cluster.launch(behind);
    }
  });
});

/** Returns the sorted gossip statuses of all members. */
async function fetchMemberStatuses(cluster: Cluster): Promise<string[]> {
  const { members } = JSON.parse(
    await cluster.run("cluster", "members", "--json"),
  );
  return members.map((item: { status: string }) => item.status).sort();
}
