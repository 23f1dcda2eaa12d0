/** Tests the commands for job IDs, results, limits and schedules against an agent. */
import assert from "node:assert/strict";
import { until } from "../../../e2e/support/process.ts";
import { TestCluster } from "../../support/cluster.ts";
import { proglog } from "../../support/proglog.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

/** Starts an agent with the topic "mail", which has three partitions and a queue. */
async function withMail(test) {
  await using cluster = await TestCluster.start();
  await cluster.client.topics.create("mail", { partitionCount: 3 });
  const run = (line, { input = "", args = [], env = {} } = {}) =>
    proglog([
      ...line.split(" "),
      ...args,
      "--addr",
      cluster.address,
      "--insecure",
    ], { input, env });
  const json = async (line, options) => {
    const { out, err } = await run(`${line} --json`, options);
    assert.notEqual(out, "", err);
    return JSON.parse(out);
  };
  assert.equal(
    (await run("queues set mail")).out,
    "set queue mail (3 partitions)\n",
  );
  await test({ run, json, client: cluster.client, cluster });
}

Deno.test("produce --job-id adds a job once, with its key and delay, or replaces it", () =>
  withMail(async ({ run, json, client }) => {
    const line = "produce --topic mail --job-id a:1 --key anna --delay 1h";
    assert.equal((await run(`${line} first`)).out, "added 1 job\n");
    assert.equal(
      (await run(`${line} second`)).out,
      "added 0 jobs; 1 already existed\n",
    );
    assert.partialDeepStrictEqual(await json("queues show mail --id a:1"), {
      id: "a:1",
      state: "delayed",
      record: { key: "anna", value: "first" },
      result: null,
    });
    for (
      const [input, message] of [
        ["", /no record/],
        ["a\nb\n", /several records/],
      ]
    ) {
      assert.match(
        (await run("produce --topic mail --job-id b", { input })).err,
        message,
      );
    }
    assert.equal((await run("queues show mail --id b")).code, 1);

    const due = "2040-01-31T09:00+01:00";
    const move = `produce --topic mail --job-id a:1 --replace --due ${due}`;
    assert.equal((await run(`${move} third`)).out, "added 1 job\n");
    const moved = await client.queue("mail").get("a:1");
    assert.equal(moved.dueMs, Date.parse(due));
    await run("queues set plain");
    assert.equal((await run(`produce --log plain --due ${due} x`)).out, "0\n");
    const plain = await client.queues.job({
      log: "plain",
      queue: "workers",
      offset: 0,
    });
    assert.equal(plain.dueMs, Date.parse(due));
    assert.match((await run("produce --replace x")).err, /requires --job-id/);
    assert.match((await run("produce --due 2040-01-31 x")).err, /with a zone/);
  }));

Deno.test("produce --job-id-field adds each ID once, and does not round integers", () =>
  withMail(async ({ run, json }) => {
    const ids = ["9007199254740992", "9007199254740993", '"x"', '"x"'];
    for (let n = 0; n < 2_500; n++) ids.push(`${n}`);
    const input = ids.map((id) => `{"id": ${id}}\r\n`).join("") + "\n";
    const line = "produce --topic mail --job-id-field id";
    assert.deepEqual(await json(line, { input }), {
      added: 2_503,
      existing: 1,
    });
    assert.deepEqual(await json(line, { input }), {
      added: 0,
      existing: 2_504,
    });
    const job = await json("queues show mail --id 9007199254740993");
    assert.equal(job.record.value, '{"id": 9007199254740993}');
    const wrapped = '{"key": "k", "json": {"id": "wrapped"}}';
    await run(`${line} --json-input`, { input: wrapped });
    assert.equal((await json("queues show mail --id wrapped")).record.key, "k");
    const rows = [
      ['{"ID": 1}', /line 2: the field "id" must/],
      ['{"id": 1.5}', /an integer or a string/],
      ["null", /not a JSON object/],
      ['{"id": ""}', /1 to 255 bytes/],
      ['[{"id": 1}]', /jq -c/],
      ["{", /incomplete object/],
    ];
    for (const [text, message] of rows) {
      const { code, err } = await run(line, { input: `{"id": 1}\n${text}\n` });
      assert.equal(code, 1);
      assert.match(err, message);
    }
  }));

Deno.test("transact reports an ID that several topics share for each topic", () =>
  withMail(async ({ run }) => {
    await run("topics create shipping");
    await run("produce -t shipping --job-id a x");
    const newJobs = [{ id: "a", data: 1 }];
    const appends = ["mail", "shipping"].map((topic) => ({ topic, newJobs }));
    assert.equal(
      (await run("transact", { input: JSON.stringify({ appends }) })).out,
      "job a added in mail\njob a exists in shipping\n",
    );
  }));

Deno.test("transact adds jobs by ID", () =>
  withMail(async ({ run, json }) => {
    const input = `{"appends": [{"topic": "mail", "new_jobs": [
      {"id": "a", "data": {"n": 9007199254740993}, "delay_ms": 3600000},
      {"id": 7, "value_base64": "/w==", "key": "k"}]}]}`;
    assert.equal(
      (await run("transact", { input })).out,
      "job a added\njob 7 added\n",
    );
    assert.deepEqual((await json("transact", { input })).existing_ids, [
      "a",
      "7",
    ]);
    assert.partialDeepStrictEqual(await json("queues show mail --id a"), {
      state: "delayed",
      record: { value: '{"n":9007199254740993}' },
    });
    const replacing = input.replace(
      '"delay_ms": 3600000',
      '"due_ms": 0, "replace": true',
    );
    assert.equal(
      (await run("transact", { input: replacing })).out,
      "job a added\njob 7 exists\n",
    );
    assert.equal((await json("queues show mail --id a")).state, "ready");
    const misspelt = await run("transact", {
      input: input.replace("delay_ms", "delay"),
    });
    assert.match(misspelt.err, /newJobs\[0\].*"delay"/);
  }));

Deno.test("queues show --wait reports a result, a failure, a cancellation and a timeout", () =>
  withMail(async ({ run, json, client }) => {
    for (const id of ["good", "bad", "late"]) {
      await client.queue("mail").add(id, {
        id,
        key: id,
        delayMs: id === "late" ? 3_600_000 : 0,
      });
    }
    const wait = (id, time = "1m") =>
      run(`queues show mail --id ${id} --wait ${time}`);
    const open = await wait("late", "50ms");
    assert.equal(open.code, 1);
    assert.match(open.err, /has not finished .* it is delayed/);
    assert.match(
      (await run("queues discard mail --id late --drop --yes")).out,
      /^discarded job late of/,
    );
    const canceled = await wait("late");
    assert.match(canceled.out, /^state +canceled$/m);
    assert.equal(canceled.code, 3);

    let isBroken = true;
    const worker = client.queue("mail", { attemptsMax: 1 }).work((job) => {
      if (job.id === "bad" && isBroken) throw new Error("SMTP \x1b[2J550");
      return { sent: job.id };
    });
    try {
      const good = await wait("good");
      assert.match(good.out, /^result +\{"sent":"good"\}$/m);
      assert.equal(good.code, 0);
      const bad = await wait("bad");
      assert.match(bad.out, /^stack +Error: SMTP .*550\n +at .*job_ids_test/m);
      assert.ok(!bad.out.includes("\x1b"));
      assert.equal(bad.code, 3);
      isBroken = false;
      const retried = await run("queues retry mail --id bad --id good");
      assert.match(retried.out, /^retried job bad of/);
      assert.match(retried.err, /Cannot retry job good/);
      assert.partialDeepStrictEqual(
        await json("queues show mail --id bad --wait 1m"),
        {
          state: "done",
          attempts: 1,
          result: '{"sent":"bad"}',
        },
      );
      const { out } = await run("queues jobs --topic mail --state done");
      assert.match(out, /^\d+ +good +done .*\{"sent":"good"\}/m);
    } finally {
      await worker.close();
    }
  }));

Deno.test("queues set changes only the given settings of the only queue", () =>
  withMail(async ({ run, json }) => {
    await run("queues set sms --queue send --rate 100/5m --max-attempts 2");
    await run("queues set sms --max-running 3 --result-ttl 1h", {
      env: { PROGLOG_MAX_ATTEMPTS: "9" },
    });
    const { queues } = await json("queues --topic sms");
    assert.equal(queues.length, 1);
    assert.equal(queues[0].attempts_max, 2);
    assert.deepEqual(queues[0].limits, {
      rate_max: 100,
      rate_window_ms: 300_000,
      running_max: 3,
      result_ttl_ms: 3_600_000,
    });
    assert.match((await run("queues")).out, /100 per 5 min, 3 running/);
    await run("queues set sms --rate 0 --max-running 0 --result-ttl 0");
    assert.doesNotMatch((await run("queues")).out, /LIMITS/);
    for (const rate of ["10/", "10/0s", "/s", "1.5/s", "1/s/s"]) {
      assert.equal((await run(`queues set sms --rate ${rate}`)).code, 2, rate);
    }
  }));

Deno.test("queues schedule declares and deletes a schedule, and lists its runs", () =>
  withMail(async ({ run, json }) => {
    const declare = () =>
      run("queues schedule mail digest --time-zone Asia/Tokyo --cron", {
        args: ["0 8 * * *"],
      });
    assert.match((await declare()).out, /^schedule digest .*: set; next run: /);
    assert.match((await declare()).out, /unchanged/);
    await run("queues schedule mail tick hello --every 1s --skip-overlap");
    const getTick = async () =>
      (await json("queues schedule mail")).schedules[1];
    await until(
      "it has run",
      async () => (await getTick()).last_ms !== undefined,
    );
    const job = await json(
      `queues show mail --id ${(await getTick()).last_job_id}`,
    );
    assert.equal(job.record.value, "hello");
    assert.match(
      (await run("queues schedule mail")).out,
      /^digest +0 8 \* \* \* \(Asia\/Tokyo\) .*\(in /m,
    );
    assert.equal(
      (await run("queues schedule mail tick --delete --yes")).code,
      0,
    );
    assert.match(
      (await run("queues schedule mail tick --delete")).out,
      /does not exist/,
    );
    assert.equal((await run("queues schedule mail tick")).code, 2);
  }));

Deno.test("queues show and topics trim claim only what has happened to a job", () =>
  withMail(async ({ run, client }) => {
    await run("queues set one");
    for (const id of ["corrected", "trimmed"]) {
      await run(`produce --topic one --job-id ${id} 1`);
      await run(`queues discard one --id ${id} --yes`);
      await run(`queues show one --id ${id} --wait 1m`);
    }
    await run("produce --topic one --job-id waiting --delay 1d 1");
    await run("queues retry one --id corrected --value 2");
    const worker = client.queue("one").work(() => "sent");
    assert.match(
      (await run("queues show one --id corrected --wait 1m")).out,
      /^value +\(not kept: .*other data\)$/m,
    );
    await until(
      "the delayed job is parked",
      async () =>
        /\(1 waiting on disk\)/.test(
          (await run("topics trim one --before latest --dry-run")).out,
        ),
    );
    await worker.close();
    // The queue skips a stored job even if its position does not move.
    assert.match(
      (await run("topics trim one --before latest --dry-run")).out,
      /^queue one +one +0 +\d+ +3 +1 +0 /m,
    );
    await run("produce --topic one --job-id ready 1");
    for (const before of ["latest", "4"]) {
      const { out } = await run(`topics trim one --before ${before} --dry-run`);
      assertText("the trim of open jobs", out.match(/^.*open job.*$/gm));
      assert.match(out, /^queue one +one +0 +\d+ +4 +2 +0 /m);
    }

    await run("topics trim one.dead --before latest --yes");
    assert.match(
      (await run("queues show one --id trimmed")).out,
      /^state +resolved: .*dead.* cannot be found$/m,
    );
    for (const option of ["--erase-result-of corrected", "--before 0"]) {
      const { code, out, err } = await run(`topics trim one ${option} --yes`);
      assert.equal(code, 0, err);
      assert.doesNotMatch(out + err, /open job/, option);
    }
  }));

Deno.test("queues retry and show report only what is known about a job", () =>
  withMail(async ({ run, client }) => {
    await run("queues set plain --by-key");
    const queue = client.queue("plain");
    for (const id of ["a", "b"]) await queue.add(id, { id, key: "k" });
    await run("queues list");
    const retried = await run("queues retry plain 0 1");
    assert.deepEqual([retried.code, retried.err], [0, ""]);
    assertText("the retry of jobs that have not failed", retried.out);

    await run("topics trim plain --before latest --yes");
    const { code, err } = await run("queues show plain --id a");
    assert.equal(code, 1);
    assert.match(err, /deleted.*still in use.*--replace/s);
    assert.doesNotMatch(err, /Check the name/);
  }));

Deno.test("refusals and plans name the jobs that they concern", async () => {
  await using cluster = await TestCluster.start();
  const run = (line: string) => cluster.run(line.split(" "));
  const queue = cluster.client.queue("m");
  const worker = queue.work((job) => job.data === "new" || job.dead("bounced"));
  const delayed = ["a", "b", "c", "d"].map((id) => ({
    id,
    data: 0,
    delayMs: 1e9,
  }));
  await queue.addBulk([...delayed, { id: "r", data: "old" }]);
  await assert.rejects(queue.waitFor("r"), { code: "conflict" });
  await queue.add("new", { id: "r", replace: true });
  await queue.waitFor("r");
  await worker.close();
  assert.match(
    (await run("queues retry m --all dead --yes")).err,
    /retry job 4: a newer/,
  );
  await queue.cancel("a");
  assert.match(
    (await run("queues discard m --id a --drop --yes")).err,
    /already canceled/,
  );
  assert.match(
    (await run("queues discard m --id r --drop --yes")).err,
    /it is done/,
  );
  await queue.addBulk([{ data: 1 }, { data: 2 }]);
  const { cursors: [{ skipped }] } = await cluster.client.cursors.reset(
    { log: "m", cursor: "workers", start: "latest" },
    "dry_run",
  );
  assert.equal(skipped, 5);
  await run("queues schedule m s value --every 1h --skip-overlap");
  assert.match(
    (await run("queues schedule m s --every 2h")).err,
    /its value, --skip-overlap$/m,
  );
  assert.equal((await run("queues schedule m s --every 3h")).err, "");
});

Deno.test("queues set warns that an application may undo the change of a queue", () =>
  withMail(async ({ run }) => {
    const change = "--max-attempts 50";
    assert.match(
      (await run(`queues set mail ${change}`)).err,
      /undoes this change/,
    );
    assert.equal(
      (await run(`queues set other ${change}`)).err,
      "proglog: created topic other\n",
    );
  }));

Deno.test("queues discard aborts a replaced run, and fails because the new job is done", async () => {
  await using cluster = await TestCluster.start();
  const queue = cluster.client.queue("m");
  const [started, aborted] = [Promise.withResolvers(), Promise.withResolvers()];
  const worker = queue.work(({ data, signal }) => {
    if (data === "new") return;
    signal.addEventListener("abort", aborted.resolve);
    started.resolve();
    return aborted.promise;
  }, { concurrency: 2, onWarning() {} });
  await queue.add("old", { id: "r" });
  await started.promise;
  await queue.add("new", { id: "r", replace: true });
  await queue.waitFor("r");
  const { code, out, err } = await cluster.run(
    "queues discard m --id r --drop --yes".split(" "),
  );
  await aborted.promise;
  await worker.close();
  assert.equal(code, 1);
  assert.match(out, /1 running job: aborted and canceled/);
  assert.match(err, /it is done/);
});
