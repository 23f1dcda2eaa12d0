/**
 * Tests of `proglog queues`, and of what `doctor`, `health` and `work
 * --requeue` report about queues.
 */
import assert from "node:assert/strict";
import { findQueueProblems } from "../../../../cli/shared/queue_findings.ts";
import { formatJobTable } from "../../../../cli/commands/queues/queue_jobs.ts";
import { until } from "../../../e2e/support/process.ts";
import {
  fillQueue,
  HOUR_MS,
  MAIL,
  produce,
  readValues,
  TestWorker,
  withJobsLog,
} from "../../../support/queue_fixture.ts";
import { proglog } from "../../support/proglog.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

function withCli(test) {
  return withJobsLog(({ client, address }) =>
    test(
      client,
      (line: string) => {
        const flags = ` --addr ${address} --insecure`;
        return proglog(line.replace(/(?= -- )|$/, flags).split(" "));
      },
    )
  );
}

Deno.test("queues lists queues, jobs and failures, and shows one job", () =>
  withCli(async (client, run) => {
    assert.equal((await run("queues")).out, "no queues\n");
    await fillQueue(client);
    assert.match(
      (await run("queues")).out,
      /^jobs \(mail\) +4 +1 +1 +1 +1 +1 +#/m,
    );
    const [queue] = JSON.parse((await run("queues --json")).out).queues;
    assert.partialDeepStrictEqual(queue, { dead_letters: 1, delayed: 1 });
    const failures = (await run("queues failures jobs")).out;
    assert.match(failures, /^2 +retrying +1 +due in .* SMTP 421$/m);
    assert.match(failures, /^1 +dead +1 +died .* SMTP 550$/m);
    const running = await run("queues jobs jobs --state running");
    assert.match(running.out, /^3 +running .* w1 +running$/m);
    const limited = await run("queues jobs jobs --limit 2 --json");
    assert.partialDeepStrictEqual(JSON.parse(limited.out), {
      jobs: [{ offset: 2 }, { offset: 3 }],
      truncated: true,
    });
    const shown = (await run("queues show jobs 2")).out;
    assert.match(shown, /^failures +1 of 5\nreason +SMTP 421\ndue +.*\(in /m);
    assert.partialDeepStrictEqual(
      JSON.parse((await run("queues show jobs 5 --json")).out),
      { ...MAIL, state: "ready", record: { key: "ann", value: "ready" } },
    );
  }));

Deno.test("queues retry and discard print a plan, and fail for a job that they skip", () =>
  withCli(async (client, run) => {
    const { worker } = await fillQueue(client);
    assertText(
      "the plan to discard a running job",
      (await run("queues discard jobs 3 --dry-run")).out,
    );
    assert.equal((await worker.info()).running, 1);
    const retried = await run("queues retry jobs 0 1");
    assert.match(
      retried.out,
      /^retried job 1 of queue mail of topic jobs\n1 dead job: due/,
    );
    assert.match(retried.err, /Cannot retry job 0: it is finished/);
    assert.equal(retried.code, 1);
    await run("queues discard jobs 2 4 --reason cancelled --yes");
    await until("both are dead", async () => (await worker.info()).open === 3);
    assert.match((await run("queues failures jobs")).out, /^4 .* cancelled$/m);
    const all = await run("queues discard jobs --all dead --json --yes");
    assert.partialDeepStrictEqual(JSON.parse(all.out), {
      done: true,
      jobs: [{ offset: 2, state: "dead" }, { offset: 4, state: "dead" }],
    });
    assert.equal((await run("queues failures jobs")).out, "no failed jobs\n");
    assert.equal((await run("queues retry jobs --all dead")).code, 0);
  }));

Deno.test("queues retry --all dead runs the jobs in the order of their offsets", () =>
  withCli(async (client, run) => {
    const count = 1_001;
    await produce(client, Array.from({ length: count }, (_, n) => `${n}`));
    await client.queues.put(MAIL);
    // The letter of the first job is beyond the first request.
    const later = Array.from({ length: count - 1 }, (_, n) => n + 1);
    for (const offsets of [later, [0]]) {
      await client.queues.discardJobs({ ...MAIL, offsets });
    }
    const { out } = await run("queues retry jobs --all dead --yes --json");
    assert.equal(JSON.parse(out).jobs.at(-1).offset, count - 1);
  }));

Deno.test("queues explains bad arguments", () =>
  withCli(async (client, run) => {
    await client.logs.create("plain");
    for (const queue of ["mail", "audit"]) {
      await client.queues.put({ log: "jobs", queue });
    }
    const rows = [
      ["show jobs 0", /several queues.* audit, mail .*--queue/],
      ["show jobs 0 --queue mial", /no queue "mial" .* it has audit, mail/],
      ["show jobs 0 --queue mail", /Cannot find job 0: the next offset/],
      ["show jobs 1.5", /1\.5/],
      ["failures plain", /Topic "plain" has no queue\. /],
      ["failures nope", /There is no topic "nope"/],
      ["retry jobs", /either job offsets or --all/],
      ["discard jobs 1 --all dead", /either job offsets or --all/],
      ["discard jobs x", /"x"/],
      ["jobs jobs --state resolved", /ready, delayed/],
    ] as const;
    for (const [line, message] of rows) {
      const { code, out, err } = await run(`queues ${line}`);
      assert.ok(code !== 0 && out === "", line);
      assert.match(err, message);
      assert.doesNotMatch(err, /\n +at /, line);
    }
  }));

Deno.test("work --requeue finds the dead-letter log of a log, and reports other records once", () =>
  withCli(async (client, run) => {
    await produce(client, ["a", "b", "c"]);
    await client.queues.put(MAIL);
    assert.deepEqual(await run("work jobs --requeue"), {
      code: 0,
      out: "no dead jobs to requeue\n",
      err: "",
    });
    await new TestWorker(client).kill(2);
    await produce(client, ["x", "y"], "jobs.dead");
    const { code, out, err } = await run("work jobs --requeue");
    assert.deepEqual([code, out], [0, "2 to jobs\n"]);
    assert.match(err, /^[^\n]*skipped 2 records[^\n]*\n$/);
    assert.deepEqual(await readValues(client), ["a", "b", "c"]);
    assert.equal((await new TestWorker(client).info()).open, 3);
  }));

Deno.test("status --check and doctor report dead letters, and health still succeeds", () =>
  withCli(async (client, run) => {
    const before = await run("status --check");
    await fillQueue(client);
    const health = await run("status --check");
    assert.match(health.out, /queue mail of topic jobs: 1 dead job\. See/);
    assert.equal(health.code, before.code);
    const doctor = await run(
      `doctor --dir ${Deno.env.get("TMPDIR") ?? "/tmp"}`,
    );
    assert.match(doctor.out, /^!! {2}queue mail of topic jobs: 1 dead job$/m);
    assert.equal(doctor.code, 3);
    await client.queues.discardJobs({ ...MAIL, offsets: [1], state: "dead" });
    assert.deepEqual(
      JSON.parse((await run("status --check --json")).out).queues,
      [],
    );
  }));

Deno.test("findQueueProblems() suggests a command that works for names that begin with a hyphen", () =>
  withCli(async (client, run) => {
    const queue = { log: "--yes", queue: "--all" };
    await client.logs.create(queue.log);
    await produce(client, ["a"], queue.log);
    await client.queues.put(queue);
    await client.queues.discardJobs({ ...queue, offsets: [0] });
    const findSuggestion = async () =>
      /`proglog (queues failures.*?)`/.exec((await run("status --check")).out)
        ?.[1];
    await until(
      "the job is dead",
      async () => await findSuggestion() !== undefined,
    );
    assert.match((await run(await findSuggestion())).out, /^0 +dead /m);
  }));

Deno.test("queues reports deleted jobs, and a queue without workers that holds back retention", () =>
  withCli(async (client, run) => {
    await client.queues.put(MAIL);
    await produce(client, ["a", "b", "c"]);
    await client.trim({ log: "jobs", before: 2 });
    await client.logs.alter("jobs", { retentionMs: 1 });
    await until(
      "the job is older than the limit",
      async () => (await run("queues")).out.includes("has no workers, and its"),
    );
    assert.match((await run("queues")).out, /has deleted 2 open jobs/);
  }));

Deno.test("findQueueProblems() reports exactly one finding for each problem", () => {
  const healthy = {
    ...MAIL,
    workers: 1,
    dead: 9,
    deadLetters: 0,
    deleted: 0,
    isAtLimit: false,
    retentionHeldMs: HOUR_MS,
    oldest: { offset: 7, attempts: 0, ageMs: 60_000, worker: undefined },
  };
  const old = { offset: 7, attempts: 0, ageMs: HOUR_MS, worker: "w1" };
  const rows = [
    [{ isAtLimit: true }, /limit of 250,000 jobs/],
    [
      { isPaused: true, isAtLimit: true, oldest: old },
      /^is paused, .* age limit/,
    ],
    [{ stallReason: "full", oldest: old }, /^jobs are stalled: full$/],
    [{ oldest: { ...old, ageMinMs: 1_800_000 } }, /open for at least 30 min/],
    [{ oldest: { ...old, ageMinMs: 0 } }, /open for an unknown time/],
    [{ deleted: 3 }, /deleted 3 open jobs/],
    [{ workers: 0 }, /no workers, .* 60 min .* age limit/],
    [{ deadLetters: 2 }, /^2 dead jobs$/],
    [
      { oldest: old },
      /job 7 .* at least 60 min .* running on w1/,
    ],
  ] as const;
  assert.deepEqual(findQueueProblems(healthy), []);
  const findThrottled = (limits) =>
    findQueueProblems({ ...healthy, oldest: old, isThrottled: true, limits });
  assert.deepEqual(findThrottled({ rateMax: 1 }), []);
  assert.match(findThrottled({ runningMax: 1 })[0].remedy, /raise the queue's/);
  for (const [change, problem] of rows) {
    const found = findQueueProblems({ ...healthy, ...change });
    assert.equal(found.length, 1);
    assert.match(found[0].problem, problem);
  }
});

Deno.test("formatJobTable() fits a terminal, keeps the reason and escapes control characters", () => {
  const job = {
    offset: 12,
    state: "dead",
    attempts: 5,
    reason: `\x1b[2J\n${"long ".repeat(50)}`,
    appendTimeMs: 0,
    letter: 3,
    record: { value: new TextEncoder().encode("\x07".repeat(200)) },
  };
  for (const width of [60, 80, 120]) {
    const [head, row, ...rest] = formatJobTable([job], 1_000, width);
    assert.ok(row.length <= width && rest.length === 0, row);
    assert.match(head, /REASON$/);
    assert.match(row, /\\u\{1b\}\[2J\\u\{a\}long/);
  }
});

Deno.test("queues marks the count of delayed jobs until the leader has scanned them", () =>
  withCli(async (client, run) => {
    await client.queues.put(MAIL);
    await client.produce("now", { log: "jobs" });
    await until(
      "the scan of the first job",
      async () =>
        !(await Array.fromAsync(client.queues.list()))[0].isDelayedPartial,
    );
    await client.produce(["a", "b"], { log: "jobs", delayMs: HOUR_MS });
    assert.match(
      (await run("queues")).out,
      /^jobs \(mail\) +3 +0 +0\+ [^]*at least/m,
    );
    const [partial] = JSON.parse((await run("queues --json")).out).queues;
    assert.equal(partial.delayed_partial, true);
    await client.queues.discard({ ...MAIL, offset: 0 }, "obsolete");
    await until(
      "an exact count",
      async () => /^jobs \(mail\) +2 +0 +2 /m.test((await run("queues")).out),
    );
  }));

Deno.test("a plan names the open jobs whose deletion health then reports", () =>
  withCli(async (client, run) => {
    await client.queues.put(MAIL);
    for (const value of "abcd") await client.produce(value, { log: "jobs" });
    await client.queues.discard({ ...MAIL, offset: 1 }, "obsolete");
    await until(
      "the job is finished",
      async () => (await Array.fromAsync(client.queues.list()))[0].open === 3,
    );
    const plans = [
      ["topics trim jobs --before 3", 2],
      ["topics trim jobs --before latest", 3],
      ["topics set jobs --retention-bytes 1", 2],
    ];
    for (const [line, count] of plans) {
      const { out, err } = await run(`${line} --dry-run`);
      assert.match(out, new RegExp(`deletes ${count} open jobs`), err);
    }
    assert.match(
      (await run("topics trim jobs --before 3 --yes")).out,
      /deletes 2 open jobs/,
    );
    assert.match((await run("status --check")).out, /has deleted 2 open jobs/);
    assert.doesNotMatch(
      (await run("topics trim jobs --before 3")).out,
      /open job/,
    );
  }));

Deno.test("queues retry --value corrects the value of a dead job", () =>
  withCli(async (client, run) => {
    await produce(client, ["wrong"]);
    const worker = new TestWorker(client);
    await worker.kill(1);
    const { out, err } = await run("queues retry jobs 0 --value right");
    assert.match(out, /and the new value/, err);
    const [{ record }] = await worker.take();
    assert.equal(new TextDecoder().decode(record.value), "right");
  }));

Deno.test("queues show reports a job that was dropped by offset as canceled", () =>
  withCli(async (client, run) => {
    await produce(client, ["a"]);
    await client.queues.put(MAIL);
    assert.match(
      (await run("queues discard jobs 0 --drop --yes")).out,
      /1 waiting job: canceled/,
    );
    const { out } = await run("queues show jobs 0");
    assert.match(out, /^state +canceled$/m);
  }));
