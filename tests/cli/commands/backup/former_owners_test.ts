/** Tests the warning about users whose cursors and queues a restore takes over. */
import assert from "node:assert/strict";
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
