/**
 * Runs the procedures of docs/runbook.md for queues, tables, transactions, packs and
 * members, most of whose commands are in its text. None may cost a transaction.
 */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { Cluster } from "./support/cluster.ts";
import { clusterClient } from "./support/cluster_client.ts";
import { DEBITS, Ledger } from "./support/ledger.ts";
import { findCommands, runShell } from "./support/page_commands.ts";
import { until, Workspace } from "./support/process.ts";
import { listFiles, PACKS } from "./support/storage.ts";

/** Runs the commands of the current section that start with some words. */
type Run = (
  start: string,
  values?: Record<string, string>,
  at?: string,
) => Promise<string>;

const SECTIONS: Record<
  string,
  (cluster: Cluster, run: Run, ledger: Ledger) => Promise<void>
> = {
  "Stuck or failing jobs": checkFailingJob,
  "Archive and packs": checkLostPack,
  "Full tables": async (cluster, run) => {
    await cluster.run(
      "groups",
      "reset",
      "recent",
      "--topic",
      DEBITS,
      "--to",
      "0",
      "--yes",
    );
    assert.match(await run("cluster usage"), /groups.*\n +root +1 /);
    await run("groups delete", { USER: "root" });
    assert.match(await cluster.run("groups"), /recent/);
  },
  "Open transactions": async (_cluster, run, ledger) => {
    const finishTransfer = await ledger.open("stuck");
    assert.match(await run("cluster transactions", { ID: "stuck" }), /stuck/);
    assert.equal(await finishTransfer(), false);
  },
  "Duplicate identity": async (cluster) => {
    const leader = await cluster.leader();
    const [name] = cluster.others(leader);
    await restartEmpty(cluster, name, ["--bootstrap"]);
    await cluster.agent(name).untilLogged("this node has stopped serving");
    await restartEmpty(cluster, name, ["--join", cluster.seed(leader)]);
    await cluster.untilFollows(name, cluster.others(name));
    await cluster.run("status", "--check", "--wait", "--timeout", "60s");
  },
  "Add, replace, move": async (cluster, run) => {
    const leader = await cluster.leader();
    await run("cluster leave", {}, leader);
    await cluster.untilVoters(cluster.others(leader));
  },
};

Deno.test("docs/runbook.md: routine procedures keep every transaction", (t) =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { hasKafka: true });
    await using ledger = await Ledger.start(cluster);
    await cluster.run("cluster", "pack");
    for (const [heading, test] of Object.entries(SECTIONS)) {
      const run: Run = async (
        start,
        placeholders = {},
        at = cluster.names[0],
      ) =>
        await runShell(
          workspace,
          await findCommands("runbook.md", { heading, start }),
          {
            placeholders,
            addresses: [`127.0.0.1:${cluster.agent(at).rpcPort}`],
          },
        );
      const passed = await t.step(heading, async () => {
        const finishTransfer = await ledger.open();
        await test(cluster, run, ledger);
        assert.ok(await finishTransfer());
      });
      if (!passed) return;
    }
    await ledger.check();
    assert.equal(
      ledger.fatalErrors.length,
      1,
      "only the aborted producer fails",
    );
  }));

/** Fails a job, retries it, and deletes the queue. */
async function checkFailingJob(cluster: Cluster, run: Run): Promise<void> {
  const log = "jobs";
  await using client = clusterClient(cluster);
  await client.logs.create(log);
  await client.transact({ appends: [{ log, records: ["mail"] }] });
  {
    await using work = client.work({ log, queue: "workers", attemptsMax: 1 });
    const jobs = work[Symbol.asyncIterator]();
    await (await jobs.next()).value.retry({ reason: "no server" });
    await until(
      "the dead letter is written",
      async () =>
        /no server/.test(await run("queues failures", { TOPIC: log })),
    );
    assert.match(await run("queues show", { TOPIC: log, OFFSET: "0" }), /dead/);
    await run("queues retry", { TOPIC: log });
    const { value: job } = await jobs.next();
    assert.equal(new TextDecoder().decode(job.value), "mail");
    await job.done();
  }
  await run("groups delete", { TOPIC: log, QUEUE: "workers" });
  assert.deepEqual(await Array.fromAsync(client.queues.list()), []);
}

/** Deletes the packs of a follower, which copies them from another node. */
async function checkLostPack(cluster: Cluster): Promise<void> {
  const [name] = cluster.others(await cluster.leader());
  const listPacks = () => listFiles(cluster.dataDirectory(name), PACKS);
  await cluster.agent(name).stop("SIGTERM");
  const packs = listPacks();
  assert.notDeepEqual(packs, []);
  for (const path of packs) await rm(path);
  await cluster.launch(name);
  await until(
    "the node has its packs again",
    () => listPacks().length >= packs.length,
  );
  const read = [
    "consume",
    "--log",
    DEBITS,
    "--consistency",
    "local",
    ...cluster.agent(name).address,
  ];
  assert.match(
    (await cluster.workspace.run(read)).stdout,
    /^transfer-1\ntransfer-3\n/,
  );
}

async function restartEmpty(
  cluster: Cluster,
  name: string,
  args: string[],
): Promise<void> {
  await cluster.agent(name).stop("SIGTERM");
  await rm(cluster.dataDirectory(name), { recursive: true });
  await cluster.launch(name, args);
}
