/**
 * Runs the commands of docs/runbook.md, the backup of docs/backup.md and two repairs
 * of docs/reference/disaster_recovery.md, each on a cluster in the state that its section
 * describes. Transactions commit and abort throughout, and one is open during each.
 */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { Cluster } from "./support/cluster.ts";
import { Ledger } from "./support/ledger.ts";
import {
  assertShownOutput,
  readScript,
  runShell,
  type ShellOptions,
} from "./support/page_commands.ts";
import { until, Workspace } from "./support/process.ts";

/** The log to operate on. The default log has no settings of its own. */
const LOG = "orders";

/**
 * Runs the commands of the current section and returns their output. `at`
 * selects one node.
 */
type Run = (
  values?: ShellOptions["placeholders"],
  options?: { readonly at?: string },
) => Promise<string>;

/** The pages of the blocks that are not in the runbook. */
const PAGES = {
  "backup-file": "backup.md",
  "repair": "reference/disaster_recovery.md",
  "recover": "reference/disaster_recovery.md",
};

/**
 * The test for each code block, by name. Each must leave the cluster healthy
 * for the next.
 */
const SECTIONS: readonly [
  name: string,
  test: (cluster: Cluster, run: Run, ledger: Ledger) => Promise<void>,
][] = [
  ["first-look", async (cluster, run) => {
    const output = await run();
    await assertShownOutput(output, { page: "runbook.md", name: "first-look" });
    for (const name of cluster.names) assert.match(output, new RegExp(name));
  }],
  ["backup-file", checkBackup],
  ["trim", async (cluster, run) => {
    await run({ NAME: LOG, AGE: "1" });
    assert.equal(await cluster.run("consume", "--log", LOG), "b\nc\n");
  }],
  ["lag", async (cluster, run) => {
    const read = ["consume", "--log", LOG, "--cursor", "reader"];
    await cluster.run(...read, "--count", "1");
    assert.match(await run({ NAME: LOG }), /reader/);
  }],
  ["slow", async (cluster, run) => {
    const [next = ""] = cluster.others(await cluster.leader());
    await run({ NODE: next, DIRECTORY: cluster.workspace.directory });
    assert.equal(await cluster.leader(), next);
  }],
  ["log-level", async (cluster, run) => {
    const [name = ""] = cluster.names;
    await run({}, { at: name });
    await cluster.agent(name).untilLogged("act=SetLogLevel");
  }],
  ["renew", async (cluster, run) => {
    assert.match(await run(), /364 days left/);
    for (const name of cluster.names) {
      await cluster.agent(name).untilLogged("reloaded the certificates");
    }
  }],
  ["local-read", checkNoLeader],
  ["remove", checkNodeDown],
  ["repair", async (cluster, run) => {
    const [first = "", second = ""] = cluster.names;
    for (const name of [first, second]) {
      await cluster.agent(name).stop("SIGTERM");
    }
    await run({
      DATA: cluster.dataDirectory(first),
      COPY: cluster.dataDirectory(second),
    });
    for (const name of [first, second]) await cluster.launch(name);
    await cluster.untilVoters(cluster.names);
  }],
  ["recover", checkLostMajority],
];

Deno.test("docs/runbook.md: every command has the documented effect", async (t) => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { hasKafka: true });
    await using ledger = await Ledger.start(cluster);
    await cluster.run("topics", "create", LOG);
    for (const log of [LOG, "default"]) {
      const values = ["produce", "a", "b", "c", "--log", log];
      assert.equal(await cluster.run(...values), "0..2\n");
    }
    for (const [name, test] of SECTIONS) {
      const commands = await readScript(PAGES[name] ?? "runbook.md", name);
      const run: Run = (values = {}, { at } = {}) => {
        const addresses = at === undefined
          ? listAddresses(cluster)
          : [`127.0.0.1:${cluster.agent(at).rpcPort}`];
        return runShell(workspace, commands, {
          placeholders: values,
          addresses,
        });
      };
      const passed = await t.step(name, async () => {
        const finishTransfer = await ledger.open();
        await test(cluster, run, ledger);
        // Only a procedure that may lose history fences the producers.
        assert.equal(await finishTransfer(), name !== "recover");
        await ledger.untilCommitted();
      });
      if (!passed) return;
    }
    await ledger.check({ mayLose: true });
  });
});

function listAddresses(cluster: Cluster): string[] {
  return cluster.addresses.filter((arg) => arg !== "--addr");
}

/** Backs up the cluster and restores the backup into a separate cluster. */
async function checkBackup(
  cluster: Cluster,
  run: Run,
  ledger: Ledger,
): Promise<void> {
  const { workspace } = cluster;
  const other = await workspace.agent({ name: "other", args: ["--bootstrap"] });
  const values = { NEW: `127.0.0.1:${other.rpcPort}` };
  await run(values);
  const restored = await workspace.run(["consume", ...other.address]);
  assert.equal(restored.stdout, "a\nb\nc\n", restored.stderr);
  const transfers = await ledger.checkCopy({
    run: async (...args) =>
      (await workspace.run([...args, ...other.address])).stdout,
  });
  assert.ok(transfers.includes("transfer-1"));
  await other.stop("SIGTERM");
}

async function checkNoLeader(cluster: Cluster, run: Run): Promise<void> {
  const [first = "", ...others] = cluster.names;
  for (const name of others) await cluster.agent(name).stop("SIGKILL");
  assert.equal(await run({}, { at: first }), "a\nb\nc\n");
  const health = await cluster.workspace.run([
    "status",
    "--check",
    ...cluster.addresses,
  ]);
  assert.equal(health.code, 1, health.stdout);
  assert.match(health.stdout, new RegExp(`unreachable: ${others.join(", ")}`));
  for (const name of others) await cluster.launch(name);
  await cluster.untilVoters(cluster.names);
}

/** Removes a dead node, then lets it rejoin with an empty disk. */
async function checkNodeDown(cluster: Cluster, run: Run): Promise<void> {
  const [first = "", , third = ""] = cluster.names;
  await cluster.agent(third).stop("SIGKILL");
  await until("the node is reported as down", async () => {
    return /UNREACHABLE .*silent for over/.test(await cluster.run("status"));
  });
  await run({ NODE: third });
  await cluster.untilVoters(cluster.others(third));
  await rm(cluster.dataDirectory(third), { recursive: true });
  await cluster.launch(third, ["--join", cluster.seed(first)]);
  await cluster.untilVoters(cluster.names);
}

/**
 * Recovers a cluster from one surviving node, which may also keep
 * unacknowledged records.
 */
async function checkLostMajority(cluster: Cluster, run: Run): Promise<void> {
  const { workspace } = cluster;
  const [first = "", ...others] = cluster.names;
  for (const name of others) await cluster.agent(name).stop("SIGKILL");
  const { address } = cluster.agent(first);
  const produce = ["produce", "e", ...address];
  const rejected = await workspace.run([...produce, "--timeout", "1s"]);
  assert.equal(rejected.code, 1);
  await cluster.agent(first).stop("SIGTERM");
  await run({ DATA: cluster.dataDirectory(first) });
  await cluster.launch(first);
  assert.equal((await workspace.run(produce)).code, 0);
  const { stdout } = await workspace.run(["consume", ...address]);
  assert.match(stdout, /^a\nb\nc\n(e\n)+$/);
}
