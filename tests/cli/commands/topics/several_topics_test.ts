// Tests of `proglog topics` with any log name, with labels and with several topics.

import assert from "node:assert/strict";
import { TERMINAL_PROMPTER } from "../../../../cli/shared/prompt.ts";
import { replace } from "../../support/proglog.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("proglog topics and --topic accept any log name", () =>
  withSecureCluster(async ({ root, expect }) => {
    await expect(
      "topics create dev/eu/7 --compact --label site=north",
      /^created/,
    );
    await expect("topics describe dev/eu/7", /label +site=north\n/);
    await expect(
      "topics create dev/eu/7 --label site=x --if-not-exists",
      /site is north, not x/,
    );
    await expect(
      "topics create dev/eu -p 2",
      /several partitions cannot have "\/"/,
      { code: 1 },
    );
    await expect(
      "topics set dev/eu/7 --label site= --label rack=1",
      /^changed/,
    );
    await expect(
      "topics describe dev/eu/7 --json",
      /"labels":\{[^}]*"rack":"1"/,
    );
    assert.equal((await root.logs.describe("dev/eu/7")).labels.site, undefined);
    await expect("produce --topic dev/eu/7 --key k v", /^0:0\n$/);
    await expect("get k --topic dev/eu/7", /^v\n$/);
    await expect("copy --topic dev/eu/7 --to dev/us/7", /opied 1 record/);
    await expect("backup take $D/b --topic dev/us/*", /1 record/);
    await expect("backup restore $D/b --topic dev/us/7=dev/us/8", /1 record/);
    await expect("topics rename dev/us/8 dev/us/9", /^renamed/);
    await expect("consume --topic dev/us/9", /^v\n$/);
    await expect(
      "topics list dev/",
      /\ndev\/eu\/7 .*\ndev\/us\/7 .*\ndev\/us\/9 .*\n$/,
    );
    await expect("consume --topic nope", /proglog topics create NAME/, {
      code: 1,
    });

    await expect(
      "topics create own/1 --label a=b --retention-age 1h",
      /retention.ms +3600000/,
    );
    assert.deepEqual((await root.logs.describe("own/1")).labels, { a: "b" });
    await expect("topics create t -p 2", /^created/);
    await expect("produce --topic t -p 0 --idempotency-key a x", /^0:0\n$/);
    await expect("produce --topic t -p 1 y", /^1:0\n$/);
    await expect("consume --topic t -p 0 --cursor c --count 1", /^x\n$/);
    await expect(
      "produce --topic t --follow $D/b",
      /choose one with --partition/,
      { code: 1 },
    );
    await expect("work --topic t -p 1 --requeue", /^no dead jobs/);
    await expect(
      "topics set t -p 1 --retention-age 1h",
      /^topic +t\npartition +1\n/,
    );
    await expect("topics describe t -p 0", /keeps +everything[^]*\nc +1 /);
    await expect("topics trim t -p 2 --before 0", /no partition 2/, {
      code: 1,
    });
  }));

Deno.test("proglog topics changes several topics", (t) =>
  withSecureCluster(async ({ root, run, expect }) => {
    const list = () =>
      Array.fromAsync(
        root.topics.list(),
        (it) => `${it.name}:${it.recordCount}`,
      );
    for (const log of ["d1", "d1.dead", "d2", "other"]) {
      await root.logs.create(log);
    }
    for (const log of ["d1", "d1.dead", "d2", "default", "other"]) {
      await root.produce(["x"], { log });
    }
    const before = await list();

    await t.step("a dry run or one rejection changes nothing", async () => {
      await expect(
        "topics delete d1 d2 --dry-run",
        /^would delete .* d1\n[^]*would delete .* d2\n/,
      );
      await expect(
        "topics delete d1 nope d2",
        /Stopped at nope, after changing 0 of 3/,
        { code: 1 },
      );
      await expect("topics delete d1 default", /Stopped at default/, {
        code: 1,
      });
      await expect("topics delete --prefix z", /selects no topic/);
      for (const rest of ["", " --prefix=", " d1 --prefix d"]) {
        assert.equal((await run(`topics delete${rest}`)).code, 2);
      }
      assert.equal((await run("topics trim d1 d2 --before 1")).code, 2);
      assert.deepEqual(await list(), before);
    });

    await t.step(
      "one prompt lists all, and a later failure is counted",
      async () => {
        const questions = [];
        let reply = () => "n";
        const undo = [
          replace(TERMINAL_PROMPTER, "isInteractive", true),
          replace(
            TERMINAL_PROMPTER,
            "prompt",
            (text) => (questions.push(text), reply()),
          ),
        ];
        try {
          await expect("topics delete --prefix d", /Nothing was changed/, {
            code: 1,
          });
          assert.equal(questions.length, 1);
          assert.match(
            questions[0],
            / d1\n[^]* d1\.dead\n[^]* d2\n[^]*\[y\/N\]/,
          );
          assert.deepEqual(await list(), before);
          reply = () => root.topics.delete("other").then(() => "y");
          await expect(
            "topics grow d2 other d1 -p 2",
            /^grew topic d2[^]*Stopped at other, after changing 1 of 3/,
            { code: 1 },
          );
        } finally {
          undo.forEach((it) => it());
        }
      },
    );

    await t.step(
      "a prefix skips the default topic and dead letters",
      async () => {
        await expect(
          "topics set --prefix d --retention-age 1h",
          /skips d1\.dead.*\n.*skips default/,
        );
        assert.equal((await root.logs.describe("d2/1")).retentionMs, 3_600_000);
        const { out } = await run(
          "topics trim --prefix d --before latest --json --yes",
        );
        assert.deepEqual(
          out.trim().split("\n").map((line) => JSON.parse(line).name),
          ["d1", "d2"],
        );
        assert.deepEqual(await list(), [
          "d1:0",
          "d1.dead:1",
          "d2:0",
          "default:1",
        ]);
      },
    );

    await t.step("release and delete cover dead letters", async () => {
      await expect(
        "topics set d1 d1.dead d2 --label proglog.retention-pause=confirmed",
        /^changed/,
      );
      await expect(
        "topics release --prefix d1 --yes",
        /^released 2 paused partitions/,
      );
      await expect("topics delete --prefix d --yes", /skips default/);
      assert.deepEqual(await list(), ["default:1"]);
    });
  }));

Deno.test("proglog consume --header prints the records with all headers", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("produce none", /0/);
    await expect("produce --header a=1 --header a=x=y --key k both", /1/);
    await expect("produce --header a= --header b=2 empty", /2/);
    await expect("consume --header a", /^both\nempty\n$/);
    await expect("consume --header a=", /^empty\n$/);
    await expect("consume --topic default --header a=x=y --format %o", /^1$/);
    await expect("consume --header a --header b=2 --count 1", /^empty\n$/);
    await expect("consume --header b --key k", /^$/);
    await expect("consume --header =1", /Invalid header/, { code: 2 });
    await expect("consume --header a --cursor c", /cannot be used with/, {
      code: 2,
    });
    await expect("consume --header a", /cannot be used with/, {
      code: 2,
      env: { PROGLOG_CURSOR: "c" },
    });
  }));

Deno.test("proglog topics delete names the dead-letter logs that remain", () =>
  withSecureCluster(async ({ root, run }) => {
    await root.topics.create("mail", { partitionCount: 2 });
    for (
      const name of ["mail.dead", "mail/1.dead", "mail/eu.dead", "a", "a.dead"]
    ) {
      await root.logs.create(name);
    }
    assert.equal((await run("topics delete a a.dead --dry-run")).err, "");
    const { err, code } = await run("topics delete mail --yes");
    assert.equal(code, 0);
    assert.match(err, /`proglog topics delete mail.dead mail\/1.dead`\n$/);
  }));
