/**
 * Tests network faults with each agent in its own network namespace: an
 * isolated leader, an isolated follower, and packet loss. Afterwards, all nodes
 * must have the same history of acknowledged records.
 */
import assert from "node:assert/strict";
import { testWith } from "../support/requirements.ts";
import { IS_FULL_SIZE } from "../support/scale.ts";
import { Cluster } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { isolatedNetwork, Network } from "./support/network.ts";
import { until, Workspace } from "./support/process.ts";
import { readNode } from "./support/read_node.ts";

const NAMES = ["node-1", "node-2", "node-3"];
const LOSS_PERCENT = 10;

partitionTest(
  "an isolated leader acknowledges no writes while the majority continues (reference defect 3)",
  async (cluster, network) => {
    const load = new Load(cluster);
    await load.untilAcknowledged(20);
    const cutOff = await cluster.leader();
    const majority = cluster.others(cutOff);
    for (const other of majority) network.cut(cutOff, other);
    const [, immediateWrite] = await Promise.all([
      cluster.leader(majority),
      produceInside(cluster, cutOff),
    ]);
    assertRejected(immediateWrite);
    await load.untilAcknowledged(50);
    assertRejected(await produceInside(cluster, cutOff));
    assert.notEqual((await cluster.logStatus(cutOff))?.raft.role, "leader");
    const seen = await readNode(cluster, cutOff, "local");

    network.heal();
    await cluster.untilFollows(cutOff, majority);
    await load.untilAcknowledged(20);
    const history = await load.check();
    assert.deepEqual(seen, history.slice(0, seen.length), "not a prefix");
  },
);

// The simulators inject the same faults at every size.
if (IS_FULL_SIZE) {
  partitionTest(
    "a follower cut off from the leader or from all nodes does not raise its term, and catches up",
    async (cluster, network) => {
      const load = new Load(cluster);
      await load.untilAcknowledged(20);
      const leader = await cluster.leader();
      const [cutOff = "", third = ""] = cluster.others(leader);
      network.cut(leader, cutOff);
      await load.untilAcknowledged(200);
      network.cut(third, cutOff);
      await load.untilAcknowledged(200);
      // Without pre-vote, the isolated node's term would exceed the majority's.
      // The terms need not be equal, because the majority may hold an election on
      // a busy machine.
      const isolatedTerm = await fetchTerm(cluster, cutOff);
      const majorityTerm = await fetchTerm(
        cluster,
        await cluster.leader([leader, third]),
      );
      assert.ok(
        isolatedTerm <= majorityTerm,
        `${isolatedTerm} > ${majorityTerm}`,
      );
      network.heal();
      await load.untilAcknowledged(50);
      await load.check();
    },
  );
}

async function fetchTerm(cluster: Cluster, name: string): Promise<number> {
  let term: string | undefined;
  await until(`${name} reports its term`, async () => {
    term = (await cluster.logStatus(name))?.raft.term;
    return term !== undefined;
  });
  return Number(term);
}

// The simulators also lose messages.
if (IS_FULL_SIZE) {
  partitionTest(
    "packet loss causes no lost records or client errors",
    async (cluster, network) => {
      for (const name of NAMES) network.dropOutgoing(name, LOSS_PERCENT);
      const load = new Load(cluster);
      await load.untilAcknowledged(100);
      network.heal();
      await load.check();
    },
  );
}

/**
 * Produces a record from inside a node's namespace, where only that node is
 * reachable.
 */
function produceInside(cluster: Cluster, name: string) {
  const { namespace = "" } = cluster.location(name);
  const { address } = cluster.agent(name);
  return cluster.workspace.run(
    ["produce", "--timeout", "3s", "never acknowledged", ...address],
    { namespace },
  );
}

function assertRejected(result: { code: number; stdout: string }): void {
  assert.deepEqual([result.code, result.stdout], [1, ""]);
}

/**
 * Registers a test that runs against a three-node cluster on a virtual network.
 */
function partitionTest(
  name: string,
  test: (cluster: Cluster, network: Network) => Promise<void>,
): void {
  testWith(
    isolatedNetwork(),
    name,
    () =>
      Network.use(NAMES, (network) =>
        Workspace.use(async (workspace) => {
          const hosts = network.hosts.flatMap((host) => ["--host", host]);
          const renewed = await workspace.run(["certs", "renew", ...hosts]);
          assert.equal(renewed.code, 0, renewed.stderr);
          const location = (name: string) => network.location(name);
          await test(await Cluster.start(workspace, { location }), network);
        })),
  );
}
