/** Tests that the restore of a topic checks the caller's permissions before it creates the topic. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("restore --topic creates no topic that the caller could not complete", () =>
  withSecureCluster(async ({ expect, run }) => {
    const createUser = async (line: string) => ({
      PROGLOG_AUTH_TOKEN: (await expect(`users create ${line}`, /added/))
        .trim(),
    });
    const shop = await createUser("shop --grant produce,consume,create:t-*");
    const other = await createUser("other --grant produce,consume,create:t-*");
    const writer = await createUser("writer --grant produce,create:t-*");
    const team = await createUser("team --grant all:t-*");
    await expect("topics create t-wide --partitions 2", /created/);
    await expect("topics create t-read", /created/);
    await expect("topics create t-plain", /created/);
    await expect("produce --topic t-read x y", /0/);
    await expect("consume --topic t-read --group g -n 1", /x/, { env: shop });
    await expect("queues set t-jobs", /set/);
    await expect("backup take $D/f", /records/);
    const refuse = async (topic: string, env: typeof shop, error: RegExp) => {
      for (const option of ["", " --dry-run"]) {
        const line = `backup restore $D/f --topic ${topic}=t-copy${option}`;
        await expect(line, error, { env, code: 1 });
      }
      assert.doesNotMatch((await run("topics list")).out, /t-copy/);
    };

    await refuse("t-read", other, /other lacks consume:group:g\. Nothing was/);
    await refuse("t-wide", other, /other lacks admin:t-copy/);
    await refuse("t-plain", writer, /writer lacks consume:t-copy/);
    await expect("access deny team consume:group:g --yes", /deny/);
    await refuse("t-read", team, /deny team consume:group:g/);
    await expect("access grants-only on --yes", /on/);
    await refuse("t-jobs", other, /consume:queue:t-copy:workers/);

    await expect("access grant other consume:group:g", /added/);
    await expect("backup restore $D/f --topic t-read=t-a", /restored, 2/, {
      env: other,
    });
    await expect("backup restore $D/f --topic t-jobs=t-b", /restored, 0/, {
      env: team,
    });
  }));

Deno.test("restore --topic checks the permission to trim on the new name of a partition", () =>
  withSecureCluster(async ({ expect }) => {
    const line = "users create shop --grant produce,consume,create:foo";
    const env = { PROGLOG_AUTH_TOKEN: (await expect(line, /added/)).trim() };
    await expect("topics create t --partitions 2", /created/);
    await expect("produce --topic t --partition 1 x y", /0/);
    await expect("topics trim t --partition 1 --before 1 --yes", /1/);
    await expect("backup take $D/f", /records/);
    await expect("backup restore $D/f --topic t/1=foo", /restored, 1/, { env });
  }));

Deno.test("restore --topic checks the permission to import the progress of a queue", () =>
  withSecureCluster(async ({ expect, run }) => {
    const line = "users create shop --grant produce,consume,create:t-*";
    const env = { PROGLOG_AUTH_TOKEN: (await expect(line, /added/)).trim() };
    for (const topic of ["t-idle", "t-busy"]) {
      await expect(`queues set ${topic}`, /set/);
      await expect(`produce --topic ${topic} x y`, /0/);
    }
    await expect("queues discard t-busy 0 --yes", /discarded/);
    await expect("backup take $D/f", /records/);
    const restore = "backup restore $D/f --topic";
    await expect(`${restore} t-busy=t-a`, /restored, 2/, { env });

    await expect("access grants-only on --yes", /on/);
    await expect(
      "access grant shop consume:cursor:t-*:workers consume:queue:t-*:workers",
      /added/,
    );
    await expect(`${restore} t-idle=t-b`, /restored, 2/, { env });
    await expect(
      `${restore} t-busy=t-copy`,
      /lacks admin:queue:t-copy:workers/,
      {
        env,
        code: 1,
      },
    );
    assert.doesNotMatch((await run("topics list")).out, /t-copy/);
    await expect("access grant shop admin:queue:t-copy:workers", /added/);
    await expect(`${restore} t-busy=t-copy`, /restored, 2/, { env });

    await expect("users create other", /added/);
    await expect("access grant other create:cursor:t-*:workers", /added/);
    await expect(`${restore} t-idle=t-c`, /reserved name needs create/, {
      env,
      code: 1,
    });
    await expect("access grant shop create:cursor:t-c:workers", /added/);
    await expect(`${restore} t-idle=t-c`, /restored, 2/, { env });
  }));
