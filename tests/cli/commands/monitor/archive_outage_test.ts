/** Tests what `proglog doctor` says about a queue whose archive is unavailable. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { listObjectPaths } from "../../../support/archive_objects.ts";
import { TestCluster } from "../../support/cluster.ts";
import { replace } from "../../support/proglog.ts";

const DELAY_MS = 600_000;

/** Repeats a command until its output matches. */
async function waitFor(cluster: TestCluster, line: string, pattern: RegExp) {
  for (let count = 0;; count++) {
    const { out, err } = await cluster.run(line.split(" "));
    if (pattern.test(out + err)) return;
    assert.ok(count < 100, `${line}: ${out}${err}`);
    await sleep(200);
  }
}

/** Enables an archive in a new directory, and returns its path. */
async function enableArchive(cluster: TestCluster): Promise<string> {
  const directory = `${cluster.directory}/archive`;
  await Deno.mkdir(directory);
  await waitFor(
    cluster,
    `backup enable --archive file://${directory}`,
    /checked/,
  );
  return directory;
}

Deno.test("doctor names a queue whose due jobs are in an unavailable archive", async () => {
  await using cluster = await TestCluster.start();
  const directory = await enableArchive(cluster);
  const queue = cluster.client.queue("mail");
  await queue.add(0, { delayMs: DELAY_MS });
  const worker = queue.work(() => undefined);
  await waitFor(
    cluster,
    "topics trim mail --before latest --dry-run",
    /on disk/,
  );
  await worker.close();
  await waitFor(cluster, "cluster pack", /erased/);
  await cluster.stop();
  await Deno.rename(directory, `${directory}.unmounted`);

  const { now } = Date;
  using cleanup = new DisposableStack();
  cleanup.defer(replace(Date, "now", () => now() + DELAY_MS));
  await cluster.resume();
  const restarted = queue.work(() => undefined);
  await waitFor(cluster, "doctor", /queue mail: jobs are stalled: Cannot read/);
  await restarted.close();
});

Deno.test("doctor finds the oldest due job of an archived queue without a worker", async () => {
  await using cluster = await TestCluster.start();
  const directory = await enableArchive(cluster);
  const mail = cluster.client.queue("mail");
  await mail.add(0, { delayMs: 100 * DELAY_MS });
  await mail.add(1);
  await cluster.client.queue("later").add(0, { delayMs: 100 * DELAY_MS });
  await waitFor(cluster, "cluster pack", /erased/);
  await cluster.stop();

  const { now } = Date;
  using cleanup = new DisposableStack();
  cleanup.defer(replace(Date, "now", () => now() + 2 * DELAY_MS));
  await cluster.resume();
  await waitFor(cluster, "queues", /mail .* unknown/);
  const out = (await cluster.run(["doctor"])).out.replace(/\s+/g, " ");
  assert.match(out, /queue mail: job 1 .*open .* at least 20 min/);
  assert.doesNotMatch(out, /queue later:/);

  await cluster.stop();
  await Deno.rename(directory, `${directory}.unmounted`);
  await cluster.resume();
  await waitFor(cluster, "doctor", /queue mail: .* may be delayed/);
});

Deno.test("doctor says that it did not finish its search of the jobs in a stalled archive", async () => {
  await using cluster = await TestCluster.start();
  const directory = await enableArchive(cluster);
  await cluster.client.queue("mail").add(0, { delayMs: 100 * DELAY_MS });
  await waitFor(cluster, "cluster pack", /erased/);
  assert.doesNotMatch((await cluster.run(["doctor"])).out, /ran out of time/);
  const { clusterId } = await cluster.client.status();
  await cluster.stop();

  using cleanup = new DisposableStack();
  // Opening a FIFO blocks until it has a writer, like a stalled network share.
  for (const path of listObjectPaths(`${directory}/${clusterId}/packs`)) {
    Deno.removeSync(path);
    await new Deno.Command("mkfifo", { args: [path] }).output();
    cleanup.defer(() => {
      using _writer = Deno.openSync(path, { read: true, write: true });
      Deno.removeSync(path);
    });
  }
  const { now } = Date;
  cleanup.defer(replace(Date, "now", () => now() + 2 * DELAY_MS));
  await cluster.resume();
  await waitFor(cluster, "queues", /mail .* unknown/);
  const out = (await cluster.run(["doctor"])).out.replace(/\s+/g, " ");
  assert.match(out, /search .* out of time after 2 s/);
});
