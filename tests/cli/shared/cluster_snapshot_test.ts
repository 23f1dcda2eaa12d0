/** Tests the commands that take a snapshot of a cluster that has lost its majority. */
import assert from "node:assert/strict";
import {
  queryLeader,
  takeClusterSnapshot,
} from "../../../cli/shared/cluster_snapshot.ts";
import { parseEndpoint } from "../../../core/address.ts";
import { until } from "../../e2e/support/process.ts";
import { TestCluster } from "../support/cluster.ts";

/** Returns a listener that never accepts, so that connections to `address` hang. */
function listenSilently(address: string): Deno.TcpListener {
  const port = Number(address.split(":")[1]);
  return Deno.listen({ hostname: "127.0.0.1", port });
}

Deno.test("takeClusterSnapshot() reports the only node that responds within a short timeout", async (t) => {
  await using first = await TestCluster.start({ nodeName: "a" });
  const [seed] = await first.client.members();
  const joining = { bootstrap: false, joinSeeds: [seed!.address] };
  await using second = await TestCluster.start({ ...joining, nodeName: "b" });
  await using third = await TestCluster.start({ ...joining, nodeName: "c" });
  await until(
    "the cluster has three voters",
    async () => /3 of 3 voters up/.test((await first.run(["status"])).out),
  );
  await second.stop();
  await first.stop();
  using _first = listenSilently(first.address);
  using _second = listenSilently(second.address);
  await until("the last node knows of no leader", async () => {
    const { logs } = await third.client.status();
    return !logs[0]!.raft!.replicas.some(({ isLeader }) => isLeader);
  });
  const addresses = [first, second, third].map(({ address }) => address);
  const reports = {
    "status": /NO LEADER FOUND, 1 of 3 voters reachable/,
    "status --check": /^down: .*no leader found/,
    "doctor": /the cluster: /,
  };

  for (const [line, pattern] of Object.entries(reports)) {
    await t.step(line, async () => {
      const { out, err } = await third.run(
        [...line.split(" "), "--timeout", "2s"],
        { PROGLOG_ADDR: addresses.join(",") },
      );
      assert.match(out, pattern, out + err);
    });
  }
});

Deno.test("status and doctor name another cluster that responds at the address of a node", async () => {
  await using first = await TestCluster.start({ nodeName: "a" });
  const [seed] = await first.client.members();
  const joining = { bootstrap: false, joinSeeds: [seed!.address] };
  await using _second = await TestCluster.start({ ...joining, nodeName: "b" });
  await using third = await TestCluster.start({ ...joining, nodeName: "c" });
  await until(
    "the cluster has three voters",
    async () => /3 of 3 voters up/.test((await first.run(["status"])).out),
  );
  const rpcAddress = parseEndpoint(third.address);
  // An empty agent at that address could be added to the first cluster before it bootstraps.
  await using other = await TestCluster.start({ nodeName: "c" });
  const { clusterId } = await other.client.status();
  await other.stop();
  await third.stop();
  await other.resume({ rpcAddress });
  const { clusterId: ownId } = await first.client.status();

  for (const options of [[], ["--cluster-id", ownId]]) {
    const { out } = await first.run(["doctor", ...options]);
    const text = out.replace(/\s+/g, " ");
    assert.match(text, new RegExp(`c: .* of another cluster, ${clusterId}`));
    assert.doesNotMatch(text, /Start it again|port of c is unreachable/);
  }
});

Deno.test("queryLeader() does not query another cluster than that of the snapshot", async () => {
  await using cluster = await TestCluster.start();
  const options = { addrs: [cluster.address], timeoutMs: 2_000, isQuiet: true };
  await cluster.create("orders");
  const snapshot = await takeClusterSnapshot(options);
  await cluster.replace();
  await cluster.create("orders");
  const { value, failure } = await queryLeader(
    options,
    snapshot,
    (client) => client.logs.describe("orders"),
  );
  assert.equal(value, undefined);
  assert.match(failure, new RegExp(`cluster ${snapshot.clusterId}`));
});
