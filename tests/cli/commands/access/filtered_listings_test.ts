/** Tests that a listing says when the caller's permissions may have filtered it. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";

const NOTE = /^proglog: this list may be incomplete: /;
const LISTINGS = [
  "topics list",
  "groups list",
  "queues list",
  "cluster transactions list",
];

Deno.test("a listing says on stderr that permissions filter it, and names nothing hidden", () =>
  withSecureCluster(async ({ expect, run }) => {
    await expect("topics create secret", /secret/);
    await expect("queues set secret", /secret/);
    const token = await expect("users create a --grant consume:shop-*", /add/);
    const user = { env: { PROGLOG_AUTH_TOKEN: token.trim() } };
    for (const line of LISTINGS) {
      const { code, out, err } = await run(`${line} --json`, user);
      assert.equal(code, 0, err);
      assert.match(err, NOTE, line);
      assert.doesNotMatch(JSON.stringify(JSON.parse(out)) + err, /secret/);
      assert.equal((await run(line)).err, "", line);
    }
    assert.equal((await run("topics list shop-", user)).err, "");
    assert.equal((await run("queues list --log shop-a", user)).err, "");
    await expect("queues schedule secret", /not permitted/, {
      ...user,
      code: 1,
    });

    await expect("access grant a consume:*", /added/);
    assert.equal((await run("queues list", user)).err, "");
    await expect("access grants-only on --yes", /added/);
    assert.match((await run("queues list", user)).err, /describe:queue:\*/);
    assert.equal((await run("topics list", user)).err, "");
    await expect("access deny * describe:secret --force --yes", /added/);
    assert.match((await run("topics list", user)).err, NOTE);
    assert.equal((await run("topics list shop-", user)).err, "");
  }));

Deno.test("a change by prefix says that permissions may have limited its selection", () =>
  withSecureCluster(async ({ expect, run }) => {
    await expect("topics create shop-a", /created/);
    const token = await expect("users create a --grant all:shop-*", /add/);
    const user = { env: { PROGLOG_AUTH_TOKEN: token.trim() } };
    const note = /the selection may be incomplete: /;
    for (const command of ["topics delete", "groups delete"]) {
      const line = `${command} --prefix s --dry-run`;
      assert.match((await run(line, user)).err, note, line);
      assert.doesNotMatch((await run(line)).err, note, line);
    }
    const line = "topics delete --prefix shop- --dry-run";
    assert.doesNotMatch((await run(line, user)).err, note);
  }));

Deno.test("a command does not deny the existence of a queue that permissions hide", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create mail", /created/);
    await expect("queues set mail", /mail/);
    const token = await expect("users create a --grant describe:mail", /add/);
    const user = { env: { PROGLOG_AUTH_TOKEN: token.trim() }, code: 1 };
    const hidden = /that you are permitted to see/;
    await expect("queues failures --topic mail", hidden, user);
    await expect("groups describe mail --kind queue", hidden, user);
  }));

Deno.test("a command does not blame permissions for a missing queue if they hide none", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create mail", /created/);
    const token = await expect("users create a --grant consume:mail", /add/);
    for (const env of [{}, { PROGLOG_AUTH_TOKEN: token.trim() }]) {
      const options = { env, code: 1 };
      await expect("queues show mail --id a", /has no queue\. /, options);
      await expect(
        "groups describe a --kind queue --topic mail",
        /There is no queue "a"(?! that)/,
        options,
      );
    }
  }));
