/** Tests the times that the jobs and schedules of a restored topic report. */
import assert from "node:assert/strict";
import { withNotBefore } from "../../../../core/log/record/job_headers.ts";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { TestCluster } from "../../support/cluster.ts";

async function run(cluster: TestCluster, line: string): Promise<string> {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
  return out;
}

Deno.test("restore --topic keeps the last run of a schedule", async () => {
  await using cluster = await TestCluster.start();
  const { queues } = cluster.client;
  await cluster.create("mail");
  for (const id of ["idle", "used"]) {
    await queues.putSchedule("mail", id, { everyMs: 1e10, value: "x" });
  }
  await queues.runSchedule("mail", "used");
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file}`);
  await run(cluster, `backup restore ${file} --topic mail=copy`);
  const listLastRuns = async (topic: string) =>
    JSON.parse(await run(cluster, `queues schedule ${topic} --json`)).schedules
      .map(({ last_ms, last_job_id }) => [last_ms, last_job_id]);
  const original = await listLastRuns("mail");
  assert.ok(original[1][0] > 0);
  assert.deepEqual(await listLastRuns("copy"), original);
});

Deno.test("queues show does not report the time of a restore as that of an addition", async () => {
  await using cluster = await TestCluster.start();
  const queue = cluster.client.queue("mail");
  const worker = queue.work(() => "sent");
  await queue.add("x", { id: "done" });
  await queue.waitFor("done");
  await worker.close();
  await queue.add("x", { id: "ready" });
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file}`);
  await run(cluster, `backup restore ${file} --topic mail=copy`);
  await cluster.client.queue("copy").add("x", { id: "new" });
  for (
    const [job, label] of [
      ["mail --id done", "added"],
      ["copy --id done", "restored"],
      ["copy --id ready", "restored"],
      ["copy --id new", "added"],
    ]
  ) {
    const details = await run(cluster, `queues show ${job}`);
    assert.deepEqual(details.match(/^(added|restored)/gm), [label], job);
  }
  const listing = await run(cluster, "queues jobs copy");
  assert.deepEqual(listing.match(/added|restored/g), ["restored", "added"]);
});

Deno.test("queues show does not report a job that a restore has omitted as canceled", async () => {
  await using cluster = await TestCluster.start();
  const queue = cluster.client.queue("mail");
  await run(cluster, "topics create mail");
  await run(cluster, "queues set mail --max-attempts 1");
  const worker = queue.work(() => Promise.reject(new Error("no")));
  await queue.add("x", { id: "a" });
  await queue.waitFor("a").catch(() => undefined);
  await worker.close();
  await run(cluster, "topics trim mail --before latest --yes");
  await run(cluster, "topics delete mail.dead --yes");
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file}`);
  const restore = ["backup", "restore", file, "--topic", "mail=copy"];
  assert.match((await cluster.run(restore)).err, /omits 1 of its dead jobs/);
  const { out, err } = await cluster.run("queues show copy --id a".split(" "));
  assert.match(out + err, /Cannot tell whether job "a" has run/);
});

for (const event of ["restored", "copied"]) {
  Deno.test(`queues does not report when a job was ${event} as its age or due time`, async () => {
    await using cluster = await TestCluster.start();
    const headers = withNotBefore([], Date.now() - HOUR_MS);
    await cluster.create("mail");
    await cluster.client.produce([{ value: "x", headers }, { value: "y" }], {
      log: "mail",
    });
    await run(cluster, "queues set mail");
    if (event === "restored") {
      const file = `${cluster.directory}/f`;
      await run(cluster, `backup ${file}`);
      await run(cluster, `backup restore ${file} --topic mail=copy`);
    } else {
      await run(cluster, "copy --topic mail --to copy");
      await run(cluster, "queues set copy");
    }
    await cluster.client.produce([{ value: "z", headers }], { log: "copy" });
    const listing = await run(cluster, "queues jobs copy");
    assert.deepEqual(listing.match(/added|restored|copied|due for/g), [
      event,
      event,
      "due for",
    ]);
    const details = await run(cluster, "queues show copy 0");
    assert.match(details, /^due .*\(60 min ago\)$/m);
    assert.deepEqual(details.match(/^(added|restored|copied)/gm), [event]);
    // A lower bound of less than a second is shown as unknown.
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    for (const command of ["queues", "status"]) {
      const table = await run(cluster, command);
      assert.match(table, /^copy .*#0, at least \d+ \w+ old/m, command);
      assert.match(table, /^mail .*#0, \d+ \w+ old/m, command);
    }
  });
}

Deno.test("queues does not report the restore of a dead-job topic as the death of its jobs", async () => {
  await using cluster = await TestCluster.start();
  const queue = cluster.client.queue("mail", { attemptsMax: 1 });
  const worker = queue.work(() => Promise.reject(new Error("no")));
  await queue.add("x", { id: "a" });
  await queue.waitFor("a").catch(() => undefined);
  await worker.close();
  assert.match(await run(cluster, "queues failures mail"), /died/);
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file}`);
  await run(cluster, "topics delete mail.dead --yes");
  await run(cluster, `backup restore ${file} --topic mail.dead`);
  for (const command of ["failures mail", "show mail --id a"]) {
    const output = await run(cluster, `queues ${command}`);
    assert.deepEqual(output.match(/died|restored/g), ["restored"], command);
  }
});

Deno.test("queues does not report the restore of a topic as the time at which its jobs ended", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("mail");
  await run(cluster, "queues set mail");
  const endJobs = async (topic: string, [dead, canceled]: string[]) => {
    await run(cluster, `produce --topic ${topic} --job-id ${dead} x`);
    await run(cluster, `produce --topic ${topic} --job-id ${canceled} x`);
    await run(cluster, `queues discard ${topic} --id ${dead} --yes`);
    await run(cluster, `queues discard ${topic} --id ${canceled} --drop --yes`);
  };
  await endJobs("mail", ["a", "b"]);
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file}`);
  await run(cluster, `backup restore ${file} --topic mail=copy`);
  await endJobs("copy", ["c", "d"]);
  const dead = await run(cluster, "queues failures copy");
  assert.match(dead, / a .* died at least \d+ \w+ ago/);
  assert.match(dead, / c .* died \d+ \w+ ago/);
  const done = await run(cluster, "queues jobs copy --state done");
  assert.match(done, / b .* finished at least \d+ \w+ ago/);
  assert.match(done, / d .* finished \d+ \w+ ago/);
  const show = (id: string) => run(cluster, `queues show copy --id ${id}`);
  assert.match(await show("a"), /^died .*, or before the restore$/m);
  assert.match(await show("b"), /^finished .*, or before the restore$/m);
  assert.doesNotMatch(await show("c") + await show("d"), /restore/);
});

Deno.test("groups reports the lag in a restored topic as a lower bound", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("mail");
  await run(cluster, "produce --topic mail x y");
  await run(cluster, "consume --topic mail --cursor reader --count 1");
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file}`);
  await run(cluster, `backup restore ${file} --topic mail=copy`);
  // A lower bound of less than a second is shown as unknown.
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  const table = await run(cluster, "groups");
  assert.match(table, /^reader +cursor +copy .* 1 +at least \d+ /m);
  assert.doesNotMatch(table, /^reader +cursor +mail .*at least/m);
});
