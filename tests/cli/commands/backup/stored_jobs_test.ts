/** Tests that backups, restores, copies and resets lose no job that waits in a store. */
import assert from "node:assert/strict";
import { SupersededJobs } from "../../../../net/service/queues/outcomes/superseded_jobs.ts";
import { until } from "../../../e2e/support/process.ts";
import {
  checkStoredJobs,
  writeStoredJobs,
} from "../../../support/stored_jobs_sample.ts";
import { TestCluster } from "../../support/cluster.ts";

async function run(cluster: TestCluster, line: string) {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
  return out + err;
}

Deno.test("no command silently loses the jobs in a store", async (t) => {
  await using cluster = await TestCluster.start();
  const file = `${cluster.directory}/f`;
  const sample = await writeStoredJobs(cluster.client, "mail");
  await run(cluster, `backup ${file} --topic mail`);

  await t.step("plans count them", async () => {
    for (
      const [line, count] of [
        ["groups reset workers --kind queue -t mail --to latest", 6],
        ["groups reset workers --kind queue -t mail --to 7", 5],
        ["groups delete workers --kind queue -t mail", 6],
        ["topics delete mail", 6],
      ]
    ) {
      const output = await run(cluster, `${line} --dry-run`);
      assert.match(output, RegExp(`include ${count} waiting on disk`), line);
    }
  });

  await t.step("a deletion skips as many as a reset to the end", async () => {
    const counts = [];
    for (
      const line of [
        "groups reset workers --kind queue -t mail --to latest",
        "groups delete workers --kind queue -t mail",
        "topics delete mail",
      ]
    ) {
      const output = await run(cluster, `${line} --dry-run --json`);
      counts.push(Number(/"skipped": ?(\d+)/.exec(output)[1]));
    }
    assert.ok(counts[0] >= 6);
    assert.deepEqual(counts, Array(3).fill(counts[0]));
  });

  await t.step("a reset to the earliest offset is rejected", async () => {
    const line = "groups reset workers --kind queue -t mail --to earliest";
    const { code, err } = await cluster.run(line.split(" "));
    assert.equal(code, 1);
    assert.match(err, /would drop 4 of its waiting jobs/);
  });

  await t.step("a copy warns", async () => {
    assert.match(
      await run(cluster, "copy --topic mail --to copied"),
      /queue "workers" has open jobs/,
    );
  });

  await t.step("restore --topic keeps them", async () => {
    await run(cluster, `backup restore ${file} --topic mail=r`);
    assert.equal((await cluster.client.logs.describe("r")).lowestOffset, 6);
    assert.deepEqual(await cluster.values("r"), await cluster.values("mail"));
    await checkStoredJobs(cluster.client, "r", sample);
  });

  await t.step("the restore of a cluster keeps them", async () => {
    await cluster.replace();
    await run(cluster, `backup restore ${file}`);
    await checkStoredJobs(cluster.client, "mail", sample);
  });
});

Deno.test("a repeated import of stored jobs changes nothing", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  await cluster.create("a", "x", "y");
  const [{ records }] = await Array.fromAsync(client.consume({ log: "a" }));
  const options = { log: "a", queue: "kafka/g" };
  const record = records.subarray(0, records.length / 2);
  const stored = [
    { offset: 0n, dueMs: 4_102_444_800_000n, record },
    { offset: 1n, attempts: 2, reason: "bad", isDead: true },
  ];
  for (let round = 0; round < 2; round++) {
    const finished = [{ offset: 0n, count: 2n }];
    await client.queues.import({ options, finished, keepsStored: true });
    await client.queues.import({ options, stored });
  }
  const [info] = await Array.fromAsync(client.queues.list({ log: "a" }));
  assert.equal(info.open, 1);
  await assert.rejects(
    client.queues.import({
      options,
      stored: [{ offset: 0n, record: records }],
    }),
    /its record is invalid/,
  );

  // The dead job of a share group survives restore --topic, and gets no letter.
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file}`);
  await run(cluster, `backup restore ${file} --topic a=b`);
  assert.match(
    await run(cluster, "queues show b 1 --queue kafka/g"),
    /^state +dead[^]*bad/m,
  );
  assert.doesNotMatch(await run(cluster, "topics"), /\.dead/);
  await run(cluster, "queues retry b --queue kafka/g --all dead --yes");
  const [restored] = await Array.fromAsync(client.queues.list({ log: "b" }));
  assert.equal(restored.open, 2);
});

Deno.test("restore --topic reports no canceled or dead job as done", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const name = { log: "mail", queue: "workers" };
  const queue = client.queue("mail", { attemptsMax: 1 });
  const worker = queue.work(({ data }) => {
    if (data !== "done") throw new Error(`${data} failed`);
  });
  for (const id of ["done", "expired"]) await queue.add(id, { id });
  await queue.add("canceled", { id: "canceled", delayMs: 1e9 });
  await queue.cancel("canceled");
  for (const id of ["dead", "discarded"]) await queue.add(id, { id });
  await queue.add("done", { id: "last" });
  for (const id of ["done", "expired", "dead", "discarded", "last"]) {
    await client.queues.job({ ...name, id, waitMs: 60_000 });
  }
  await worker.close();
  await client.queues.discardJobs({
    ...name,
    ids: ["discarded"],
    state: "dead",
  });
  const [whole, trimmed] = ["a", "b"].map((f) => `${cluster.directory}/${f}`);
  await run(cluster, `backup ${whole} --topic mail`);
  await client.trim({ log: "mail", before: 2 });
  await run(cluster, `backup ${trimmed} --topic mail`);

  const ended = [
    ["expired", "dead", 1, "expired failed"],
    ["canceled", "canceled", 0, undefined],
    ["dead", "dead", 1, "dead failed"],
    ["discarded", "resolved", 1, "discarded failed"],
    ["done", "done", 0, undefined],
  ];
  for (
    const [title, log, args] of [
      ["alone", "a", `${whole} -t mail=a`],
      ["with its letters", "b", `${whole} -t mail=b -t mail.dead=b.dead`],
      ["after a trim", "c", `${trimmed} -t mail=c`],
      [
        "after a trim, with its letters",
        "d",
        `${trimmed} -t mail=d -t mail.dead=d.dead`,
      ],
      [
        "beside the letters of the deleted topic",
        "mail",
        `${trimmed} -t mail`,
      ],
    ]
  ) {
    await t.step(title, async () => {
      if (log === "mail") await run(cluster, "topics delete mail --yes");
      await run(cluster, `backup restore ${args}`);
      const restored = { log, queue: "workers" };
      for (const [index, expected] of ended.entries()) {
        const offset = 1 + index;
        const job = await client.queues.job({ ...restored, offset });
        assert.deepEqual([
          JSON.parse(new TextDecoder().decode(job.record.value)),
          job.isCanceled ? "canceled" : job.state,
          job.attempts,
          job.reason?.replace("Error: ", ""),
        ], expected);
      }
      const states = [];
      for (const id of ["canceled", "dead", "discarded", "last"]) {
        const job = await client.queues.job({ ...restored, id });
        states.push(`${job.offset} ${job.isCanceled ? "canceled" : job.state}`);
      }
      assert.deepEqual(states, [
        "2 canceled",
        "3 dead",
        "4 resolved",
        "5 done",
      ]);
      const describe = async () =>
        (await Array.fromAsync(client.queues.list({ log })))[0];
      assert.partialDeepStrictEqual(await describe(), {
        open: 0,
        deadLetters: 2,
      });
      await run(cluster, `queues retry ${log} --all dead --yes`);
      assert.partialDeepStrictEqual(await describe(), {
        open: 2,
        deadLetters: 0,
      });
      assert.equal(
        (await client.logs.describe(log)).nextOffset,
        6,
      );
    });
  }
});

Deno.test("restore --topic cancels a job whose replacement the backup has interrupted", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const queue = client.queue("mail");
  const name = { log: "mail", queue: "workers" };
  const later = { delayMs: 1e9, replace: true };
  await queue.add("old", { ...later, id: "stored" });
  const worker = queue.work(() => undefined);
  await until("the job is in the store", async () => {
    const cursors = await Array.fromAsync(client.cursors.list({ log: "mail" }));
    return cursors[0].nextOffset === 1;
  });
  await worker.close();
  await queue.pause();
  await queue.add("old", { id: "ready" });
  const canceling = Promise.withResolvers();
  const backedUp = Promise.withResolvers();
  const { replace } = SupersededJobs.prototype;
  SupersededJobs.prototype.replace = () => {
    SupersededJobs.prototype.replace = replace;
    canceling.resolve();
    return backedUp.promise;
  };
  const replacing = queue.addBulk(
    ["stored", "ready"].map((id) => ({ ...later, id, data: "new" })),
  );
  await canceling.promise;
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file} --topic mail`);
  backedUp.resolve();
  await replacing;

  await run(cluster, `backup restore ${file} --topic mail=r`);
  const jobs = await Array.fromAsync(client.queues.jobs({ ...name, log: "r" }));
  assert.deepEqual(jobs.map(({ offset }) => offset).sort(), [2, 3]);
});

Deno.test("restore --topic lets no replaced dead job be retried", async () => {
  await using cluster = await TestCluster.start();
  const queue = cluster.client.queue("mail");
  const worker = queue.work((job) => job.data === "new" || job.dead("bounced"));
  for (const id of ["replaced", "dead"]) {
    await queue.add(id, { id });
    await assert.rejects(queue.waitFor(id), { code: "conflict" });
  }
  await queue.add("new", { id: "replaced", replace: true });
  await queue.waitFor("replaced");
  await worker.close();
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file}`);
  const restores = [["a", ""], ["b", " --topic mail.dead=b.dead"]];
  for (const [log, letters] of restores) {
    await run(cluster, `backup restore ${file} --topic mail=${log}${letters}`);
    await run(cluster, `queues retry ${log} --all dead --yes`);
    const open = await Array.fromAsync(
      cluster.client.queues.jobs({ log, queue: "workers" }),
    );
    assert.deepEqual(open.map(({ offset }) => offset), [1], log);
  }
});
