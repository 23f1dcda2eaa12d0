/** Tests the warning about a restored copy that a denial does not cover. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("restore --topic warns if a denial does not cover the new name", () =>
  withSecureCluster(async ({ expect, run }) => {
    await expect("users create ann --grant consume:*", /added/);
    await expect("topics create pay --partitions 2", /created/);
    await expect("access deny ann consume:pay* --yes", /added/);
    await expect("access list", /ann/);
    await expect("backup take $D/f", /records/);
    const restore = async (name: string) =>
      (await run(`backup restore $D/f --topic pay=${name}`)).err;
    assert.match(await restore("old"), /pay has a denial .* its copy old\./);
    assert.doesNotMatch(await restore("pay-old"), /denial that/);

    const { out } = await run("users create bob --grant all:*");
    const env = { PROGLOG_AUTH_TOKEN: out.trim() };
    const { err } = await run("backup restore $D/f --topic pay=bobs", { env });
    assert.match(err, /cannot list the denials, so one on topic pay may not/);
  }));
