/** Tests `proglog backup status` against one agent with a directory archive. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { listObjectPaths } from "../../../support/archive_objects.ts";
import { TestCluster } from "../../support/cluster.ts";
import { proglog } from "../../support/proglog.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

async function waitFor(condition: () => Promise<boolean>) {
  const deadlineMs = performance.now() + 60_000;
  while (!await condition()) {
    assert.ok(performance.now() < deadlineMs, `Never true: ${condition}`);
    await setTimeout(20);
  }
}

async function getStorage({ client }: TestCluster) {
  return (await client.status()).storage!;
}

/** Creates a directory and makes it the archive of the cluster. */
async function enableArchive(cluster: TestCluster) {
  const path = `${cluster.directory}/archive`;
  Deno.mkdirSync(path);
  await cluster.client.storage.enable({ url: `file://${path}` });
  return path;
}

Deno.test("backup enable reports the node and the cause, changes nothing on failure, and is repeatable", async () => {
  const auditFile = Deno.makeTempFileSync();
  await using cluster = await TestCluster.start({ auditFile });
  const path = `${cluster.directory}/archive`;
  const enable = (url: string, ...args: string[]) =>
    cluster.run(["backup", "enable", "--archive", url, ...args]);
  const failed = await enable(`file://${path}`);
  assert.notEqual(failed.code, 0);
  assert.match(failed.err, /archive: only: Cannot write .* does not exist/);
  assert.equal((await cluster.client.status()).storage?.archive, undefined);

  Deno.mkdirSync(path);
  assert.equal(
    (await enable(`file://${path}`, "--dry-run")).out,
    `the archive would be file://${path}; checked on only\n`,
  );
  assert.equal((await cluster.client.status()).storage?.archive, undefined);
  for (const url of [`file://${path}`, `file://${path}/`]) {
    const { out } = await enable(url);
    assert.equal(out, `the archive is file://${path}; checked on only\n`);
  }
  const probes = `${path}/${(await cluster.client.status()).clusterId}/probes`;
  assert.deepEqual(existsSync(probes) ? [...Deno.readDirSync(probes)] : [], []);
  const other = await enable(`file://${cluster.directory}`);
  assert.match(other.err, /Cannot change the archive/);

  await assert.rejects(
    cluster.client.storage.enable({ url: "s3://key:secret@bucket" }),
    { code: "invalid_argument" },
  );
  const audit = Deno.readTextFileSync(auditFile);
  Deno.removeSync(auditFile);
  assert.equal(audit.match(/Storage.EnableArchive/g)?.length, 5);
  assert.doesNotMatch(audit, /key:secret/);
});

Deno.test("backup set changes only the given settings, and rejects values out of range", async () => {
  await using cluster = await TestCluster.start();
  const set = (...args: string[]) => cluster.run(["backup", "set", ...args]);
  await set("--erase-within", "90m");
  assert.equal(
    (await set("--archive-keep", "0")).out,
    "--backup-every 10s --archive-keep 0 --erase-within 90m\n",
  );
  assert.match((await set("--backup-every", "0")).err, /expected 100ms to 1d/);
  assert.equal(
    (await set("--erase-within", "1h", "--dry-run")).out,
    "would set --backup-every 10s --archive-keep 0 --erase-within 1h\n",
  );
  assert.match((await set("--backup-every", "0", "--dry-run")).err, /100ms/);
  assert.match((await set()).err, /Nothing to change/);
  const { settings } = JSON.parse(
    (await cluster.run(["backup", "status", "--json"])).out,
  );
  assert.deepEqual(settings, {
    backup_interval_ms: 10_000,
    archive_keep_ms: 0,
    erase_within_ms: 5_400_000,
  });
});

Deno.test("cluster pack returns after deleted records have left the segments, and sizes stay the same", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("kept", "a".repeat(10_000), "b");
  await cluster.create("deleted", "erase-this-marker");
  await cluster.client.logs.delete("deleted");
  const { sizeBytes } = await cluster.client.logs.describe("kept");
  const segments = `${cluster.directory}/data/groups/0/log`;
  const hasMarker = () =>
    [...Deno.readDirSync(segments)].some(({ name }) =>
      Deno.readTextFileSync(`${segments}/${name}`).includes("erase-this-marker")
    );
  assert.ok(hasMarker());
  const { code, out } = await cluster.run(["cluster", "pack"]);
  assert.equal(code, 0);
  assert.match(out, /^packs: 1 of .*\n.* erased from all/);
  assert.ok(!hasMarker());
  assert.deepEqual(await cluster.values("kept"), ["a".repeat(10_000), "b"]);
  const described = await cluster.client.logs.describe("kept");
  assert.equal(described.sizeBytes, sizeBytes);
  const status = await cluster.run(["status", "only"]);
  assert.match(status.out, /^packs +1: \d+ B on this disk, 0 B in the arch/m);
});

Deno.test("status, listings and scrapes read nothing from the archive, and a queue waits for it", async () => {
  const httpAddress = { host: "127.0.0.1", port: 0, ifPortInUse: "fail" };
  await using cluster = await TestCluster.start({ httpAddress });
  const { client } = cluster;
  const path = await enableArchive(cluster);
  const retention = { retentionMs: 3_600_000, retentionBytes: 1_000_000 };
  await client.logs.alter("default", retention);
  await client.produce(["a", "b", "c"]);
  await client.cursors.put({ cursor: "reader", start: "earliest" });
  await client.queues.put({ queue: "jobs" });
  assert.equal((await cluster.run(["cluster", "pack"])).code, 0);
  await cluster.stop();
  await cluster.resume();
  const get = async (route: string) =>
    await (await fetch(`http://127.0.0.1:${cluster.httpPort}${route}`)).text();
  const countReads = async () =>
    /^proglog_archive_requests_total\{operation="get"\} (\d+)$/m
      .exec(await get("/metrics"))![1];
  await waitFor(async () => /^proglog_queue_open/m.test(await get("/metrics")));
  Deno.renameSync(path, `${path}.away`);

  const readsBefore = await countReads();
  for (
    const command of ["status", "topics", "groups", "queues", "backup status"]
  ) {
    assert.equal((await cluster.run(command.split(" "))).code, 0, command);
  }
  const { logs: [log] } = await client.status();
  assert.ok(log!.oldestRecordMs > 0n);
  assert.match(await get("/metrics"), /^proglog_consumer_lag_seconds\{/m);
  assert.match(await get("/metrics"), /^proglog_queue_oldest_job_seconds\{/m);
  assert.equal(await countReads(), readsBefore);

  const jobs: [number, number][] = [];
  const work = client.work({ queue: "jobs", concurrency: 1 });
  const done = work.run(({ offset, attempt }) => {
    jobs.push([offset, attempt]);
  });
  await waitFor(async () => await countReads() !== readsBefore);
  assert.deepEqual(jobs, []);
  Deno.renameSync(`${path}.away`, path);
  await waitFor(() => Promise.resolve(jobs.length === 3));
  await work.close();
  await done;
  assert.deepEqual(jobs, [[0, 1], [1, 1], [2, 1]]);
});

Deno.test("archived dead letters count for their own queue, and a failing archive does not fail the listing", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const path = await enableArchive(cluster);
  await client.produce(["a", "b", "c"]);
  for (const [queue, offsets] of [["audit", [0]], ["jobs", [1, 2]]] as const) {
    await client.queues.put({ queue });
    await client.queues.discardJobs({ queue, offsets });
    await Array.fromAsync(client.queues.jobs({ queue, state: "dead" }));
  }
  assert.equal((await cluster.run(["cluster", "pack"])).code, 0);
  await cluster.stop();
  await cluster.resume();
  const countDead = () =>
    Array.fromAsync(cluster.client.queues.list(), (it) => it.deadLetters);
  Deno.renameSync(path, `${path}.away`);
  const [first, second] = await countDead();
  assert.equal(first! + second!, 3);
  Deno.renameSync(`${path}.away`, path);
  await waitFor(async () => (await countDead()).join() === "1,2");
});

Deno.test("a job in a failing archive is not overtaken by later jobs", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const path = await enableArchive(cluster);
  await client.produce("archived");
  await client.queues.put({ queue: "jobs" });
  await Array.fromAsync(client.queues.list());
  assert.equal((await cluster.run(["cluster", "pack"])).code, 0);
  await client.produce("local");
  Deno.renameSync(path, `${path}.away`);
  const offsets: number[] = [];
  await using work = client.work({ queue: "jobs", concurrency: 1 });
  const done = work.run(({ offset }) => void offsets.push(offset));
  await waitFor(async () =>
    (await Array.fromAsync(client.queues.list()))[0]!.workers === 1
  );
  await using reader = cluster.connect(300);
  // The timeout of a read may expire before the agent has tried the archive.
  await waitFor(() =>
    Array.fromAsync(reader.records()).then(
      () => assert.fail("The archived record is readable"),
      ({ code, message }) =>
        code === "unavailable" && message.startsWith("Cannot read offsets"),
    )
  );
  Deno.renameSync(`${path}.away`, path);
  await waitFor(() => Promise.resolve(offsets.length === 2));
  await work.close();
  await done;
  assert.deepEqual(offsets, [0, 1]);
});

Deno.test("backup verify finds a damaged pack only with --deep, and names the records of a missing one", async () => {
  await using cluster = await TestCluster.start();
  const verify = (...args: string[]) =>
    cluster.run(["backup", "verify", ...args]);
  assert.match((await verify()).err, /the cluster has none/);
  const path = await enableArchive(cluster);
  await cluster.create("orders", "a", "b", "c");
  await cluster.run(["cluster", "pack"]);
  await waitFor(async () =>
    (await getStorage(cluster)).backup!.restorableToMs > 0n
  );
  const intact = await verify("--deep");
  assert.equal(intact.code, 0, intact.out + intact.err);
  assert.match(intact.out, /the archive is intact; it can restore/);

  const packs = `${path}/${(await cluster.client.status()).clusterId}/packs`;
  const pack = listObjectPaths(packs)[0]!;
  const bytes = Deno.readFileSync(pack);
  bytes[20]! ^= 1;
  Deno.writeFileSync(pack, bytes);
  const shallow = await verify();
  assert.equal(shallow.code, 0);
  assert.match(
    shallow.out,
    /can restore .*unless .* damaged inside/,
  );
  const plan = await proglog([
    "backup",
    "restore",
    `file://${path}`,
    "--dry-run",
  ]);
  assert.match(plan.out, /the dry run does not read the packs/);
  const damaged = await verify("--deep", "--json");
  assert.equal(damaged.code, 1);
  assert.equal(JSON.parse(damaged.out).problems[0].kind, "damaged");
  assert.match(
    (await verify("--deep")).out,
    /^ {2}may be lost: offsets 0 to 2 of topic orders\n.*accept-loss --dry-run/m,
  );

  Deno.removeSync(pack);
  const missing = await verify();
  assert.equal(missing.code, 1);
  assert.match(
    missing.out,
    /^ {2}may be lost: offsets 0 to 2 of topic orders$/m,
  );
  await assert.rejects(cluster.values("orders"), { code: "corrupt" });
  assert.match(
    (await cluster.run(["status", "--check"])).out,
    /missing or damaged pack/,
  );
  assert.match(
    (await cluster.run(["doctor", "history"])).out,
    /only found a missing/,
  );

  const acceptLoss = (...args: string[]) =>
    cluster.run(["repair", "accept-loss", ...args, "--yes"]);
  await cluster.client.produce("d", { log: "orders" });
  assert.match((await acceptLoss("--log", "order")).err, /no topic "order"/);
  assert.match((await acceptLoss("--log", "")).err, /log.* empty/);
  assertText(
    "accept-loss without lost records",
    (await acceptLoss("--log", "default")).out,
  );
  await cluster.client.queues.put({ log: "orders", queue: "mail" });
  assert.match(
    (await acceptLoss("--dry-run")).out,
    /^would .*\n {2}lost: offsets 0 to 2 of topic orders$[^]*^queue mail of topic orders loses/m,
  );
  await cluster.client.cursors.delete({ log: "orders", cursor: "mail" });
  assert.equal((await cluster.run(["status", "--check"])).code, 3);
  await cluster.client.storage.configure({
    backupIntervalMs: 100,
    archiveKeepMs: 0,
  });
  assert.equal(
    JSON.parse((await acceptLoss("--json")).out).lost_range_count,
    1,
  );
  await waitFor(async () => (await verify()).code === 0);
  await waitFor(async () =>
    (await cluster.run(["status", "--check"])).code === 0
  );
  assert.match(
    (await cluster.run(["consume", "--log", "orders"])).err,
    /offset 3/,
  );
  assert.equal(
    (await cluster.run(["consume", "--log", "orders", "--offset", "3"])).out,
    "d\n",
  );
});

Deno.test("status --check reports a failing archive, and the node stays ready", async () => {
  const httpAddress = { host: "127.0.0.1", port: 0, ifPortInUse: "fail" };
  await using cluster = await TestCluster.start({ httpAddress });
  const path = await enableArchive(cluster);
  await cluster.client.storage.configure({ backupIntervalMs: 100 });
  const getBackup = async () => (await getStorage(cluster)).backup;
  await waitFor(async () => (await getBackup())?.pendingEntries === 0n);
  Deno.renameSync(path, `${path}.away`);
  await cluster.client.produce("a");
  await waitFor(async () => (await getBackup())?.error !== "");
  const { code, out } = await cluster.run(["status", "--check"]);
  assert.equal(code, 3);
  assert.match(out, /only: cannot use the archive.*does not exist/);
  const ready = await fetch(`http://127.0.0.1:${cluster.httpPort}/readyz`);
  await ready.text();
  assert.equal(ready.status, 200);
  Deno.renameSync(`${path}.away`, path);
  await waitFor(async () => (await getBackup())?.pendingEntries === 0n);
});

Deno.test("reads and lookups that wait for a stalled archive fail with unavailable", async () => {
  await using cluster = await TestCluster.start();
  const path = await enableArchive(cluster);
  await cluster.run(["topics", "create", "users", "--compact"]);
  await cluster.client.produce({ key: "a", value: "b" }, { log: "users" });
  await cluster.run(["cluster", "pack"]);
  // Opening a FIFO blocks until it has a writer, like a stalled network share.
  const packs = `${path}/${(await cluster.client.status()).clusterId}/packs`;
  const fifos = listObjectPaths(packs);
  for (const fifo of fifos) Deno.removeSync(fifo);
  await new Deno.Command("mkfifo", { args: fifos }).output();
  const call = async (method: string, request: object) => {
    const response = await fetch(
      `http://${cluster.address}/log.v1.Log/${method}`,
      {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ log: "users", ...request }),
      },
    );
    return (await response.json()).message;
  };
  try {
    const messages = await Promise.all([
      call("Consume", {}),
      call("Get", { key: btoa("a") }),
    ]);
    for (const message of messages) {
      assert.match(message, /archive .* did not respond in time/);
    }
  } finally {
    for (const fifo of fifos) {
      using _writer = Deno.openSync(fifo, { read: true, write: true });
      Deno.removeSync(fifo);
    }
  }
});

/** Starts `storage pack`, and stops the agent while the command waits for it. */
async function stopDuringPack(cluster: TestCluster, timeout: string) {
  const path = await enableArchive(cluster);
  await cluster.client.produce("a");
  // The erasure cannot complete without the archive.
  Deno.renameSync(path, `${path}.away`);
  const result = cluster.run(["cluster", "pack", "--timeout", timeout]);
  await waitFor(async () => (await getStorage(cluster)).error !== "");
  await cluster.stop();
  Deno.renameSync(`${path}.away`, path);
  return { result };
}

Deno.test("cluster pack keeps waiting while the only agent restarts", async () => {
  await using cluster = await TestCluster.start();
  const { result } = await stopDuringPack(cluster, "60s");
  // The outage lasts for several polls.
  await setTimeout(3_000);
  await cluster.resume();
  const { code, out, err } = await result;
  assert.equal(code, 0, err);
  assert.match(out, /erased from all disks/);
});

Deno.test("cluster pack reports that the erasure continues if no agent returns", async () => {
  await using cluster = await TestCluster.start();
  const { result } = await stopDuringPack(cluster, "2s");
  const { code, err } = await result;
  assert.equal(code, 1);
  assert.match(err, /Cannot complete the erasure, which continues/);
});

Deno.test("restore --to accepts both times that storage prints, and the second is the latest state", async () => {
  await using cluster = await TestCluster.start();
  await cluster.run(["backup", "set", "--backup-every", "100ms"]);
  const url = `file://${await enableArchive(cluster)}`;
  await cluster.create("orders", "a");
  await waitFor(async () =>
    (await getStorage(cluster)).backup?.pendingEntries === 0n
  );
  const { out } = await cluster.run(["backup", "status"]);
  const [, from, to] = /it can restore (\S+) to (\S+)/.exec(out)!;
  const findEntry = async (...args: string[]) => {
    const { code, out, err } = await proglog([
      "backup",
      "restore",
      url,
      "--dry-run",
      ...args,
    ]);
    assert.equal(code, 0, err);
    return /entry \d+/.exec(out)![0];
  };
  await findEntry("--to", from);
  assert.equal(await findEntry("--to", to), await findEntry());
  assert.match(
    (await cluster.run(["backup", "verify"])).out,
    /no object is missing or truncated/,
  );
});

Deno.test("topics delete and topics trim warn while the backup is stalled", async () => {
  await using cluster = await TestCluster.start();
  const path = await enableArchive(cluster);
  await cluster.client.storage.configure({ backupIntervalMs: 100 });
  await cluster.client.topics.create("orders");
  const getBackup = async () => (await getStorage(cluster)).backup;
  const run = async (line: string): Promise<string> => {
    const { code, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return err;
  };
  await waitFor(async () => (await getBackup())?.pendingEntries === 0n);
  assert.equal(await run("topics delete orders --dry-run"), "");

  Deno.renameSync(path, `${path}.away`);
  await cluster.client.produce("a");
  await waitFor(async () => (await getBackup())?.error !== "");
  const warning = /warning: .*backup is stalled/;
  assert.match(await run("topics trim orders --before latest --yes"), warning);
  assert.match(await run("topics delete orders --dry-run"), warning);
  assert.match(await run("topics delete orders --yes"), warning);
});
