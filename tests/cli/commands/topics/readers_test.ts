// Tests of `proglog groups` with cursors and queues, and of `groups reset --from`.

import assert from "node:assert/strict";
import {
  type SecureCluster,
  withSecureCluster,
} from "../../support/secure_cluster.ts";

Deno.test("proglog groups manages readers of all kinds", (t) =>
  withSecureCluster(async ({ root, run, expect }) => {
    const json = async (line) => JSON.parse((await run(`${line} --json`)).out);
    const readOffsets = async (line) =>
      (await json(`groups describe ${line}`)).topics.flatMap(({ partitions }) =>
        partitions.map(({ committed_offset }) => committed_offset)
      );
    await root.topics.create("t", { partitionCount: 2 });
    await root.logs.create("t/7");
    for (const log of ["t", "t/1", "t/7"]) {
      await root.produce(["a", "b", "c"], { log });
      await root.cursors.put({ log, cursor: "c", offset: 1 });
    }
    await root.queues.put({ log: "t/7", queue: "q" });
    await root.groups.reset("g", { topics: ["t"], offset: 2 });

    await t.step("list has one row for each reader", async () => {
      const rows = (await run("groups")).out.trim().split("\n").map((line) =>
        line.split(/ +/).slice(0, 6).join(" ")
      );
      assert.deepEqual(rows, [
        "NAME KIND TOPIC STATE MEMBERS LAG",
        "g group t Empty 0 2",
        "c cursor t Empty 0 4",
        "c cursor t/7 Empty 0 2",
        "q queue t/7 Empty 0 3",
      ]);
      const lists = Object.entries(await json("groups")).map(([key, list]) =>
        `${key}: ${list.map(({ name }) => name)}`
      );
      assert.deepEqual(lists, ["groups: g", "cursors: c,c", "queues: q"]);
      await expect("groups list --prefix k", /^no groups/);
    });

    await t.step("list shows a user the readers that it may see", async () => {
      const token = (await run("users create u --grant consume:t/7")).out
        .trim();
      const env = { PROGLOG_AUTH_TOKEN: token };
      await expect(
        "groups",
        /^NAME.*\nc +cursor +t\/7 .*\nq +queue .*\nproglog: this list may be incomplete: .* lack describe:group:\*, consume:\*\n$/,
        {
          env,
        },
      );
      await expect("groups describe c --kind cursor", /^cursor +c\n/, { env });
    });

    await t.step(
      "a name that only one reader has needs no --kind",
      async () => {
        await expect("groups describe q", /^queue +q\n/);
        await expect("groups reset q --to 1 --dry-run", /^would move .*queue/);
        await expect("groups delete q", /needs --yes/, { code: 1 });
        assert.deepEqual(await readOffsets("q"), [0]);
      },
    );

    await t.step("a name on several topics is ambiguous", async () => {
      await expect(
        "groups delete c --kind cursor --yes",
        /--topic t or --kind cursor --topic t\/7/,
        { code: 1 },
      );
      await expect(
        "groups reset c --kind cursor --topic t -p 1 --by 1 --yes",
        /^moved cursor c/,
      );
      assert.deepEqual(await readOffsets("c --kind cursor --topic t"), [1, 2]);
      await expect("groups describe c --kind queue", /There is no queue "c"/, {
        code: 1,
      });
    });

    await t.step(
      "--from copies offsets between groups and cursors",
      async () => {
        await expect(
          "groups reset g2 --from g --dry-run",
          /would reset group "g2"/,
        );
        await expect("groups describe g2", /no consumer group/, { code: 1 });
        await expect(
          "groups reset g2 --from g",
          /creates the group.*access grant USER/,
        );
        assert.deepEqual(await readOffsets("g2"), [2, 2]);
        await expect(
          "groups reset g2 --from c --topic t",
          /skips 0 records and repeats 1 record/,
        );
        assert.deepEqual(await readOffsets("g2"), [1, 2]);
        await expect("groups reset c2 --from c --topic t", /reset cursor "c2"/);
        assert.deepEqual(await readOffsets("c2 --kind cursor"), [1, 2]);
        await expect("groups reset c2 --from g --yes", /skips 1 record/);
        assert.deepEqual(await readOffsets("c2 --kind cursor"), [2, 2]);
        await expect("groups reset x --from nope", /no consumer group "nope"/, {
          code: 1,
        });
        await expect("groups reset x --from g --topic t/7", /has no offset/, {
          code: 1,
        });
        await expect("groups reset q --from c --topic t/7", /work queue/, {
          code: 1,
        });
      },
    );

    await t.step("--from copies nothing if a selection is empty", async () => {
      const cases = [
        ["--from g -t t -t typo", /has no offset in topic "typo"/],
        ["--from c -t t -t typo", /has no offset in topic "typo"/],
        ["--from g -t t -p 0 -p 99", /has no offset in partition 99/],
        ["--from c -t t -p 0 -p 99", /has no offset in partition 99/],
      ];
      for (const [options, message] of cases) {
        await expect(`groups reset x ${options}`, message, { code: 1 });
        await expect("groups describe x", /no consumer group/, { code: 1 });
      }
    });

    await t.step(
      "a reset moves a cursor, and creates a group beside it only with --kind",
      async () => {
        const reset = "groups reset c2 --topic t --to 0";
        await expect(reset, /^moved cursor c2/);
        assert.deepEqual(await readOffsets("c2 --kind cursor"), [0, 0]);
        await expect(
          "groups reset c2 --topic t/7 --to 0",
          /--kind group or --kind cursor --topic t\b/,
          { code: 1 },
        );
        await expect("groups describe c2 --kind group", /no consumer group/, {
          code: 1,
        });
        await expect(`${reset} --kind group`, /creates the group/);
        for (
          const line of [reset, "groups reset c2 --from g", "groups delete c2"]
        ) {
          await expect(
            `${line} --yes`,
            /ambiguous: choose with --kind group or/,
            { code: 1 },
          );
        }
      },
    );

    await t.step(
      "delete removes a cursor or a queue only by its name",
      async () => {
        await expect("groups delete --prefix c --yes", /^deleted 1 group/);
        await expect("groups delete --prefix q", /^deleted 0 groups/);
        await expect("groups reset q --kind queue --to latest --yes", /^moved/);
        for (
          const name of [
            "c2 --kind cursor",
            "q --kind queue",
            "c --kind cursor --topic t/1",
            "g --topic t",
          ]
        ) {
          await expect(
            `groups delete ${name} --yes`,
            /^deleted (cursor|queue|group) \w+ of topic t/,
          );
        }
        const left = await Array.fromAsync(
          root.cursors.list(),
          ({ log, cursor }) => `${log} ${cursor}`,
        );
        assert.deepEqual(left, ["t c", "t kafka/g2", "t/1 kafka/g2", "t/7 c"]);
      },
    );
  }));

Deno.test("groups list --prefix matches the name that the list shows", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create mail", /created/);
    await expect("queues set mail", /mail/);
    await expect("groups list --prefix ma", /^mail +queue /m);
    await expect("groups list --prefix workers", /^mail +queue /m);
  }));

/** Creates the queue "mail", in which job 0 is open, and jobs 1 to 3 have ended. */
async function createStuckQueue({ expect }: SecureCluster): Promise<void> {
  await expect("queues set mail", /mail/);
  await expect("produce -t mail stuck a b c", /0/);
  await expect("queues discard mail 1 2 3 --yes", /3 jobs/);
}

Deno.test("groups reset counts the finished jobs behind an open one as repeated", () =>
  withSecureCluster(async (cluster) => {
    await createStuckQueue(cluster);
    await cluster.expect("produce -t mail open", /4/);
    const reset = "groups reset mail --kind queue --to";
    for (
      const [to, ...counts] of [[0, 0, 3], [1, 1, 3], [3, 1, 1], [5, 2, 0]]
    ) {
      const out = await cluster.expect(`${reset} ${to} --dry-run --json`, /./);
      const [{ skipped, repeated }] = JSON.parse(out).cursors;
      assert.deepEqual([skipped, repeated], counts, `--to ${to}`);
    }
  }));

Deno.test("groups describe shows the end of a queue's partition", () =>
  withSecureCluster(async (cluster) => {
    await createStuckQueue(cluster);
    await cluster.expect("groups describe mail", /^mail +0 +0 +4 +1 /m);
  }));

Deno.test("groups reset and delete refuse a name under which a queue is listed", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("queues set mail", /mail/);
    const notice = /--kind group or --kind queue --topic mail/;
    await expect("groups delete mail --yes", notice, { code: 1 });
    await expect("groups reset mail --topic mail --to latest --yes", notice, {
      code: 1,
    });
  }));

Deno.test("groups calls a queue paused only if all its partitions are", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create mail --partitions 2", /created/);
    await expect("queues set mail", /mail/);
    for (const partition of [0, 1]) {
      await expect(`queues pause --topic mail -p ${partition}`, /paused/);
      await expect("groups", /^mail +queue +mail +PartlyPaused /m);
      await expect("queues resume --topic mail", /resumed/);
    }
    await expect("queues pause --topic mail", /paused/);
    await expect("groups", /^mail +queue +mail +Paused /m);
  }));

Deno.test("groups delete prints a remark on all partitions once", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create mail --partitions 2", /created/);
    await expect("queues set mail", /mail/);
    for (const p of [0, 1]) await expect(`produce -t mail -p ${p} a`, /0/);
    const out = await expect("groups delete mail --kind queue --dry-run", /./);
    assert.equal(out.match(/opens the queue again/g).length, 1);
  }));

Deno.test("groups reset does not count a waiting job as repeated", () =>
  withSecureCluster(async ({ expect, root }) => {
    const queue = root.queue("mail");
    await queue.add("x", { id: "later", delayMs: 3_600_000 });
    await queue.add("x", { id: "done" });
    const worker = queue.work(() => "sent");
    await queue.waitFor("done");
    await worker.close();
    const reset = "groups reset mail --kind queue --dry-run --json --to";
    for (const [to, ...counts] of [[0, 0, 1], [1, 1, 1], [2, 1, 0]]) {
      const out = await expect(`${reset} ${to}`, /./);
      const [{ skipped, repeated }] = JSON.parse(out).cursors;
      assert.deepEqual([skipped, repeated], counts, `--to ${to}`);
    }
  }));

Deno.test("topics trim counts only the open jobs of a queue as skipped", () =>
  withSecureCluster(async (cluster) => {
    await createStuckQueue(cluster);
    const trim = "topics trim mail --before 3 --dry-run --json";
    const [{ skipped }] = JSON.parse(await cluster.expect(trim, /./)).cursors;
    assert.equal(skipped, 1);
  }));
