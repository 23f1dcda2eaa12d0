/** Tests the warning about users whose cursors and queues a restore takes over. */
import assert from "node:assert/strict";
import { createClient } from "../../../../net/client/mod.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("restore --topic prints the grants that former owners need", () =>
  withSecureCluster(async ({ expect, run }) => {
    const createUser = async (line: string) => ({
      PROGLOG_AUTH_TOKEN: (await expect(`users create ${line}`, /added/))
        .trim(),
    });
    const env = await createUser("shop --grant produce,consume,create:mail");
    const team = await createUser("team --grant all:mail");
    await expect("topics create mail --partitions 2", /created/);
    await expect("produce --topic mail --partition 1 x y", /0/);
    await expect("consume --topic mail --cursor audit -n 1", /x/, { env });
    await expect("consume --topic mail --group billing -n 1", /x/, { env });
    await expect("consume --topic mail --cursor theirs -n 1", /x/, {
      env: team,
    });
    await expect("consume --topic mail --cursor mine -n 1", /x/);
    await expect("queues set mail", /set/, { env });
    await expect("backup take $D/f", /records/);
    await expect("topics delete mail --yes", /deleted/);

    const grant =
      "access grant shop consume:cursor:mail:audit admin:queue:mail:workers";
    for (const option of [" --dry-run", ""]) {
      const { err } = await run(`backup restore $D/f --topic mail${option}`);
      const commands = [...err.matchAll(/instead of .*`proglog (.*)`/g)]
        .map(([, command]) => command.replaceAll("'", ""));
      assert.deepEqual(commands, [grant], err);
    }
    await expect(grant, /added/);
    await expect("consume --topic mail --cursor audit -n 1", /^y/, { env });
    await expect("consume --topic mail --group billing -n 1", /^y/, { env });
    await expect("queues pause --topic mail", /paused/, { env });
  }));

Deno.test("an application cannot create a reader or a schedule while its topic is being restored", () =>
  withSecureCluster(async ({ address, directory, expect, root, run }) => {
    const env = {
      PROGLOG_AUTH_TOKEN: (await expect(
        "users create shop --grant produce,consume:mail",
        /added/,
      )).trim(),
    };
    await expect("topics create mail", /created/);
    await expect("queues set mail", /set/);
    await expect("produce --topic mail --job-id a x", /added/);
    await expect("backup take $D/f", /record/);
    await expect("topics delete mail --yes", /deleted/);
    // The restore fails at the queue's cursor.
    await expect("produce --topic default x", /0/);
    await expect("consume --topic default --cursor blocker -n 1", /x/);
    await expect("access quotas set root cursors=1", /cursors/);
    const restore = "backup restore $D/f --topic mail";
    await expect(`${restore} --timeout 3s`, /did not complete/, { code: 1 });
    await expect("access quotas set root cursors=10", /cursors/);

    for (
      const line of [
        "queues set mail",
        "consume --topic mail --cursor audit -n 1",
        "queues schedule mail daily x --every 1d",
      ]
    ) {
      const { code } = await run(`${line} --timeout 1s`, { env });
      assert.notEqual(code, 0, line);
    }
    // `consume` subscribes, so it does not reach the guard of PutCursor.
    await using shop = createClient({
      addrs: [address],
      tls: { caFile: `${directory}/ca.pem` },
      token: env.PROGLOG_AUTH_TOKEN,
      timeoutMs: 1_500,
    });
    const cursor = { log: "mail", cursor: "audit", offset: 0 };
    await assert.rejects(
      shop.cursors.put(cursor),
      /until its restore is complete/,
    );
    await root.cursors.put({ ...cursor, cursor: "operator" });
    await expect(restore, /restored/);
    await shop.cursors.put(cursor);
    const { code } = await run("queues pause mail", { env });
    assert.notEqual(code, 0);
    await expect("queues schedule mail daily x --every 1d", /daily/, { env });
  }));
