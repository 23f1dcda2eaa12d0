/** Tests keys, job IDs, results, schedules and stored jobs through the procedures of a recovery. */
import assert from "node:assert/strict";
import { readFile, rm, writeFile } from "node:fs/promises";
import {
  checkLedgerSample,
  sendKeyed,
  writeLedgerSample,
} from "../support/ledger_sample.ts";
import {
  checkStoredJobs,
  writeStoredJobs,
} from "../support/stored_jobs_sample.ts";
import { Cluster } from "./support/cluster.ts";
import { clusterClient } from "./support/cluster_client.ts";
import { until, Workspace } from "./support/process.ts";
import {
  directoryArchive,
  enableArchive,
  listFiles,
  SEGMENTS,
  untilBackedUp,
} from "./support/storage.ts";

const NODE = "node-1";

/** Runs a test on a cluster whose topic "mail" has the sample. */
function withSample(test, { count = 1, args = [] } = {}) {
  return Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, {
      count,
      args: () => args,
    });
    await using clients = new AsyncDisposableStack();
    const connect = () => clients.use(clusterClient(cluster));
    await writeLedgerSample(connect(), "mail");
    const data = cluster.dataDirectory(NODE);
    const run = async (...args) => {
      const { code, stdout, stderr } = await workspace.run(args);
      assert.equal(code, 0, stderr);
      return stdout;
    };
    await test({ workspace, cluster, connect, data, run });
  });
}

Deno.test("a restore from the archive has the entries up to its point", () =>
  withSample(async ({ workspace, cluster, connect, data, run }) => {
    const archive = directoryArchive(workspace);
    await enableArchive(cluster, archive);
    const stored = await writeStoredJobs(connect(), "waiting");
    await cluster.run("cluster", "pack");
    await sendKeyed(connect(), "mail", "unpacked");
    await untilBackedUp(cluster);
    const to = new Date().toISOString();
    await sendKeyed(connect(), "mail", "late");
    await untilBackedUp(cluster);
    await cluster.agent(NODE).stop("SIGKILL");
    await rm(data, { recursive: true });
    const restore = ["backup", "restore", archive.url, "--data-dir", data];
    assert.match(await run(...restore, "--to", to), /partitions: 3,/);
    await cluster.launch(NODE);
    const client = connect();
    await checkLedgerSample(client, "mail");
    assert.ok(await sendKeyed(client, "mail", "unpacked"));
    assert.ok(!await sendKeyed(client, "mail", "late"));
    await checkStoredJobs(client, "waiting", stored);
  }));

Deno.test("repair verify and repair recover keep the entries", () =>
  withSample(async ({ cluster, connect, run }) => {
    const stored = await writeStoredJobs(connect(), "waiting");
    const survivor = await cluster.leader();
    const data = cluster.dataDirectory(survivor);
    for (const name of cluster.names) await cluster.agent(name).stop("SIGKILL");
    await run("repair", "verify", data);
    assert.doesNotMatch(
      await run("repair", "recover", data, "--yes"),
      /:ledger|:store/,
    );
    await cluster.launch(survivor);
    await checkLedgerSample(connect(), "mail");
    await checkStoredJobs(connect(), "waiting", stored);
  }, { count: 3 }));

Deno.test("repair accept-loss gives up only the entries of the lost pack", () =>
  withSample(async ({ workspace, cluster, connect }) => {
    await enableArchive(cluster, directoryArchive(workspace));
    const client = connect();
    const listPacks = () => listFiles(workspace.path("archive"), "*/packs/*");
    const pack = async (key) => {
      const before = listPacks();
      await sendKeyed(client, "mail", key);
      await cluster.run("cluster", "pack");
      return listPacks().filter((path) => !before.includes(path));
    };
    await pack("before");
    const lost = await pack("lost");
    await sendKeyed(client, "mail", "after");
    await cluster.agent(NODE).stop();
    for (const path of lost) await rm(path);
    await cluster.launch(NODE);
    await workspace.run(["backup", "verify", "--deep", ...cluster.addresses]);
    assert.match(
      await cluster.run("repair", "accept-loss", "--yes"),
      /lost: offsets \d+ to \d+ of the job IDs, results and schedules of topic mail$/m,
    );
    await until(
      "the sweeper has passed the loss",
      () =>
        sendKeyed(client, "mail", "new").then(() => true, (error) => {
          assert.match(
            error.message,
            /Try again in a minute|Timed out|deadline/,
          );
          return false;
        }),
    );
    assert.ok(!await sendKeyed(client, "mail", "lost"));
    await checkLedgerSample(client, "mail");
    assert.ok(await sendKeyed(client, "mail", "before"));
    assert.ok(await sendKeyed(client, "mail", "after"));
  }));

Deno.test("a trim of the ledger gets a node past damage that has no copy", () =>
  withSample(async ({ cluster, connect, data }) => {
    for (let n = 0; n < 25; n += 5) {
      await cluster.run("produce", ...Array(5).fill("x".repeat(60_000)));
    }
    await cluster.agent(NODE).stop("SIGKILL");
    const [path] = listFiles(data, SEGMENTS).sort();
    const bytes = await readFile(path);
    bytes[bytes.indexOf("keyed")] ^= 1;
    await writeFile(path, bytes);
    await rm(path.replace(/segment$/, "index"), { force: true });
    await cluster.launch(NODE);
    const empty = ["--partition", "0", "--before", "latest", "--yes"];
    await cluster.run("topics", "trim", "default", ...empty);
    const output = await cluster.run("topics", "trim", "mail", ...empty);
    assert.match(output, /proglog topics trim :ledger\/2 --before TIME/);
    await cluster.run(
      "topics",
      "trim",
      ":ledger/2",
      "--before",
      "now",
      "--yes",
    );
    await cluster.agent(NODE).untilLogged("dropped damaged entries");
    assert.ok(!await sendKeyed(connect(), "mail", "new"));
  }, { args: ["--segment-bytes-max", "1MiB"] }));
