/**
 * Tests membership changes: leadership transfer, a wiped node, removal by an
 * operator, a simultaneous bootstrap, and two nodes with the same name.
 */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { until, Workspace } from "./support/process.ts";
import { freePort } from "../support/free_port.ts";

Deno.test("leadership can be transferred and a disk replaced under load", async (t) => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const load = new Load(cluster);

    await t.step(
      "transfer-leader moves leadership to the named node",
      async () => {
        for (const name of [...cluster.names].reverse()) {
          await load.untilAcknowledged(20);
          const output = await cluster.run(
            "cluster",
            "transfer-leader",
            "--to",
            name,
          );
          assert.equal(output, `${name} is now the leader\n`);
          assert.equal(await cluster.leader(), name);
        }
      },
    );

    await t.step(
      "a wiped node rejoins with a new identity and becomes a voter (reference defect 12)",
      async () => {
        await load.untilAcknowledged(20);
        const leader = await cluster.leader();
        const wiped = cluster.others(leader)[0] ?? "";
        const before = await fetchNodeIds(cluster);
        await cluster.agent(wiped).stop("SIGKILL");
        await Deno.remove(cluster.dataDirectory(wiped), { recursive: true });
        await load.untilAcknowledged(20);
        await cluster.launch(wiped, ["--join", cluster.seed(leader)]);
        await until(`${wiped} has a new identity`, async () => {
          const after = await fetchNodeIds(cluster);
          return after.size === 3 && after.get(wiped) !== before.get(wiped);
        });
        await cluster.untilVoters(cluster.names);
        const after = await fetchNodeIds(cluster);
        assert.notEqual(after.get(wiped), before.get(wiped));
        for (const name of cluster.others(wiped)) {
          assert.equal(after.get(name), before.get(name), name);
        }
        const changes = cluster.names.map((name) => cluster.agent(name).log)
          .join();
        assert.match(changes, new RegExp(`has replaced ${wiped}`));
        assert.match(changes, new RegExp(`node ${wiped} has joined`));
      },
    );
    await load.check();
  });
});

Deno.test("remove previews its effect, rejects a removal that would lose the quorum, and removes a dead node", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const leader = await cluster.leader();
    const [alive = "", dead = ""] = cluster.others(leader);
    await cluster.run("produce", "before");
    await cluster.agent(dead).stop("SIGKILL");
    const remove = (...args: string[]) =>
      workspace.run([
        "cluster",
        "remove",
        "--json",
        ...args,
        ...cluster.addresses,
        "--yes",
      ]);
    const plan = async (name: string) =>
      JSON.parse((await remove(name, "--dry-run")).stdout);
    const voters = cluster.others(dead).sort();
    await until(
      `${dead} is not reachable`,
      async () => (await plan(dead)).before.reachable === 2,
    );

    const dry = await plan(dead);
    assert.equal(dry.done, false);
    assert.equal(dry.refusal, null);
    assert.deepEqual(dry.before.voters.toSorted(), [...cluster.names]);
    assert.deepEqual(dry.after.voters.toSorted(), voters);
    assert.match(
      (await plan(alive)).refusal.why,
      /only 1 of the 2 remaining voters can be reached/,
    );
    const rejected = await remove(alive);
    assert.equal(rejected.code, 1);
    assert.match(
      rejected.stderr,
      /only 1 of the 2 remaining voters can be reached/,
    );
    assert.equal((await fetchNodeIds(cluster)).size, 3);

    const done = await remove(dead);
    assert.equal(done.code, 0, done.stderr);
    assert.equal(JSON.parse(done.stdout).done, true);
    await until(
      `the voters are ${voters}`,
      async () =>
        [...(await fetchNodeIds(cluster)).keys()].sort().join() ===
        voters.join(),
    );
    assert.equal(await cluster.run("produce", "after"), "1\n");
    assert.equal(await cluster.run("consume"), "before\nafter\n");
  });
});

Deno.test("--bootstrap-expect 3 forms one cluster, and both nodes report a duplicate node name", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.prepare(workspace);
    const seeds = cluster.names.flatMap((name) => [
      "--join",
      cluster.seed(name),
    ]);
    const args = ["--bootstrap-expect", "3", ...seeds];
    await Promise.all(cluster.names.map((name) => cluster.launch(name, args)));
    await cluster.untilVoters(cluster.names);
    const bootstrappers = cluster.names.filter((name) =>
      cluster.agent(name).log.includes("bootstrapped a cluster")
    );
    assert.equal(bootstrappers.length, 1, `bootstrapped by ${bootstrappers}`);
    assert.equal(await cluster.run("produce", "one"), "0\n");

    const [name = ""] = cluster.names;
    const impostor = await workspace.agent({
      name,
      dataDirectory: workspace.path("impostor"),
      gossipPort: await freePort(),
      args: ["--join", cluster.seed("node-2")],
    });
    const warning = "another node uses this node's name";
    await impostor.untilLogged(warning);
    await cluster.agent(name).untilLogged(warning);
    await cluster.untilVoters(cluster.names);
    assert.equal(await cluster.run("consume"), "one\n");
  });
});

/**
 * Returns the node IDs of the members by name, according to the leader. The map
 * is empty if there is no leader.
 */
async function fetchNodeIds(cluster: Cluster): Promise<Map<string, string>> {
  const names = cluster.names;
  for (const name of names) {
    const log = await cluster.logStatus(name);
    if (!log?.raft.is_leader) continue;
    return new Map(
      log.raft.replicas.map((replica) => [replica.name, replica.id]),
    );
  }
  return new Map();
}
