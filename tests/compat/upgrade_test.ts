/** Upgrades real agents of the last release, with the commands of docs/upgrades.md. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import {
  PREVIOUS_RELEASE_LEVEL,
  SUPPORTED_LEVEL,
} from "../../core/cluster/features/feature_levels.ts";
import type { Cluster } from "../e2e/support/cluster.ts";
import { Ledger } from "../e2e/support/ledger.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { readNode } from "../e2e/support/read_node.ts";
import { DocumentedUpgrade } from "./support/documented_upgrade.ts";
import {
  buildExecutable,
  testWithRelease,
} from "./support/released_program.ts";
import { UpgradeLoad } from "./support/upgrade_load.ts";

/** The nodes, in the order of their upgrade. LAST has bootstrapped the cluster. */
const [LAST, SECOND, FIRST] = ["node-1", "node-2", "node-3"];

testWithRelease(
  "a rolling upgrade with a kill at each step loses nothing, and fails no request",
  (_, test) =>
    Workspace.use(async (workspace) => {
      const options = { hasKafka: true };
      const upgrade = await DocumentedUpgrade.start(workspace, options);
      const { cluster } = upgrade;
      await using load = await UpgradeLoad.start(cluster);
      await using ledger = await Ledger.start(cluster);
      const step = async (name: string, run: () => Promise<void>) => {
        const isPassed = await test.step(name, async () => {
          await run();
          await Promise.all([load.untilProgress(), ledger.untilCommitted()]);
        });
        assert.ok(isPassed, `The later steps depend on "${name}"`);
      };
      const stepBeforeRaise = (name: string, run: () => Promise<void>) =>
        step(name, async () => {
          await run();
          assert.equal(await upgrade.level(), PREVIOUS_RELEASE_LEVEL);
        });
      const crash = async (name: string) => {
        await cluster.agent(name).stop("SIGKILL");
        await load.untilProgress();
        await cluster.launch(name);
        await readNode(cluster, name);
      };

      await stepBeforeRaise("an old follower is killed", async () => {
        await crash(cluster.others(await cluster.leader())[0]!);
      });
      await stepBeforeRaise("a node is upgraded and rolled back", async () => {
        await upgrade.run("replace", FIRST);
        await load.untilProgress();
        await upgrade.run("replace", FIRST, "released");
      });
      await stepBeforeRaise("a new node hands leadership back", async () => {
        await upgrade.run("replace", FIRST);
        const term = await readTerm(cluster, LAST);
        await load.client.transferLeader({ to: FIRST });
        await cluster.untilFollows(FIRST, [SECOND, LAST]);
        assert.ok(await readTerm(cluster, FIRST) >= term + 2);
      });
      await stepBeforeRaise("a new follower is killed", () => crash(FIRST));
      await stepBeforeRaise("the old leader is killed", async () => {
        await crash(await cluster.leader([SECOND, LAST]));
      });
      await stepBeforeRaise("a majority is upgraded", async () => {
        await upgrade.run("replace", SECOND);
        await cluster.leader([LAST]);
      });
      await stepBeforeRaise("a new leader is killed", async () => {
        await load.client.transferLeader({ to: SECOND });
        await crash(SECOND);
        await cluster.leader([LAST]);
      });
      const commitTransfer = await ledger.open();
      await step("the last old node and its successor are killed", async () => {
        await cluster.agent(LAST).stop("SIGKILL");
        const successor = await cluster.leader([FIRST, SECOND]);
        await cluster.agent(successor).stop("SIGKILL");
        await cluster.launch(successor);
        await upgrade.untilLevel(SUPPORTED_LEVEL);
        assert.ok(await commitTransfer());
      });
      await step(
        "an old agent exits, and a new one opens its data",
        async () => {
          await assertTooOld(cluster, LAST);
          await upgrade.run("start", LAST);
        },
      );
      await load.check();
      await ledger.check();
      assert.deepEqual(ledger.fatalErrors, []);
    }),
);

for (const event of ["gets SIGTERM", "is drained"]) {
  testWithRelease(
    `the level rises under load when the last old node ${event}`,
    () =>
      Workspace.use(async (workspace) => {
        const options = { hasKafka: true, upgraded: [FIRST, SECOND] };
        const upgrade = await DocumentedUpgrade.start(workspace, options);
        await using load = await UpgradeLoad.start(upgrade.cluster);
        assert.equal(await upgrade.level(), PREVIOUS_RELEASE_LEVEL);
        if (event === "gets SIGTERM") await upgrade.run("stop", LAST);
        else await upgrade.cluster.run("cluster", "drain", LAST);
        await upgrade.untilLevel(SUPPORTED_LEVEL);
        await upgrade.run("stop", LAST);
        await upgrade.run("start", LAST);
        await load.check();
      }),
  );
}

testWithRelease(
  "a cluster at a lower level is upgraded with a full stop",
  () =>
    Workspace.use(async (workspace) => {
      let flags = ["--feature-level-pin", "9"];
      const options = { args: () => flags };
      const upgrade = await DocumentedUpgrade.start(workspace, options);
      const { cluster } = upgrade;
      const runOnAll = (block: "stop" | "start") =>
        Promise.all(cluster.names.map((name) => upgrade.run(block, name)));
      await cluster.run("produce", "before");
      assert.equal(await upgrade.level(), 9);
      await upgrade.run("backup", FIRST);
      await runOnAll("stop");
      flags = [];
      await runOnAll("start");
      await cluster.run("produce", "after", "--timeout", "60s");
      assert.equal(await upgrade.level(), SUPPORTED_LEVEL);
      for (const name of cluster.names) {
        assert.deepEqual(await readNode(cluster, name), ["before", "after"]);
      }
    }),
);

testWithRelease(
  "a pin keeps a new agent from starting, and the data as it is",
  () =>
    Workspace.use(async (workspace) => {
      const upgrade = await DocumentedUpgrade.start(workspace, { count: 1 });
      const { cluster } = upgrade;
      const assertRefused = async (args: string[], remedy: RegExp) => {
        await upgrade.run("stop", LAST);
        const before = readGroup(cluster, LAST);
        await assert.rejects(workspace.agent({ name: LAST, args }), remedy);
        assert.deepEqual(readGroup(cluster, LAST), before);
        await cluster.launch(LAST);
        assert.equal(await cluster.run("consume"), "kept\n");
        assert.equal(await upgrade.level(), PREVIOUS_RELEASE_LEVEL);
      };
      await cluster.run("produce", "kept");
      const flag = ["--feature-level-pin", `${PREVIOUS_RELEASE_LEVEL}`];
      await assertRefused(flag, /without --feature-level-pin/);
      await cluster.run("cluster", "feature-level", "pin");
      await assertRefused([], /with --feature-level-pin 16/);
      await upgrade.run("unpin", LAST);
      await upgrade.run("stop", LAST);
      await upgrade.run("start", LAST);
      assert.equal(await upgrade.level(), SUPPORTED_LEVEL);
    }),
);

testWithRelease(
  "the current CLI operates an old agent, and a flag overrules its stored pin",
  () =>
    Workspace.use(async (workspace) => {
      const old = await workspace.agent({ program: [await buildExecutable()] });
      const run = async (line: string, { address } = old) => {
        const result = await workspace.run([...line.split(" "), ...address]);
        assert.equal(result.code, 0, `${line}: ${result.stderr}`);
        return result.stdout;
      };
      await run("produce before");
      await run("status --wait --timeout 60s");
      await run(`backup take ${workspace.path("backup")}`);
      await run("cluster feature-level pin");
      await old.stop("SIGTERM");
      const args = ["--feature-level-pin", `${SUPPORTED_LEVEL}`];
      await (await workspace.agent({ args })).stop("SIGTERM");
      const agent = await workspace.agent();
      await run("produce after", agent);
      assert.equal(await run("consume", agent), "before\nafter\n");
    }),
);

async function readTerm(cluster: Cluster, name: string): Promise<number> {
  return Number((await cluster.logStatus(name))?.raft.term);
}

/** Starts a node, and asserts that it exits and names the level that it lacks. */
async function assertTooOld(cluster: Cluster, name: string): Promise<void> {
  const reason = new RegExp(`feature level ${SUPPORTED_LEVEL}.* or later`);
  // The agent may learn the level before or after it starts to serve.
  await assert.rejects(async () => {
    const agent = await cluster.launch(name);
    await until("the old agent fails", () => reason.test(agent.log));
    assert.notEqual(await agent.exited, 0);
    throw new Error(agent.log);
  }, reason);
}

/** Returns the names and contents of the files of a node's Raft group. */
function readGroup(cluster: Cluster, name: string): Map<string, Uint8Array> {
  const cwd = `${cluster.dataDirectory(name)}/groups`;
  const paths = globSync("**", { cwd, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => `${parentPath}/${name}`);
  assert.ok(paths.length > 0);
  return new Map(paths.map((path) => [path, readFileSync(path)]));
}
