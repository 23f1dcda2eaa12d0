/** Tests the restore of a topic by a user who has no grant on its groups. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("restore --topic names the groups whose offsets it may not store", () =>
  withSecureCluster(async ({ expect, run }) => {
    await expect("topics create team-a", /team-a/);
    await expect("produce --topic team-a x y", /0/);
    await expect("groups reset billing --topic team-a --to 1 --yes", /billing/);
    assert.equal((await run("backup take $D/f")).code, 0);
    const token = await expect("users create team --grant all:team-*", /added/);
    const env = { PROGLOG_AUTH_TOKEN: token.trim() };
    const limited = await run("backup restore $D/f --topic team-a=team-b", {
      env,
    });
    assert.match(limited.err, /their listings omit those .*"billing"/);
    const full = await run("backup restore $D/f --topic team-a=team-c");
    assert.doesNotMatch(full.err, /their listings omit/);
  }));
