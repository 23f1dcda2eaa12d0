/** Tests that a restore or a copy within a cluster cannot escape a denial. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("a restore or copy is refused until the new name has the denials of the old one", () =>
  withSecureCluster(async ({ expect, run, root }) => {
    const listNames = async () =>
      (await Array.fromAsync(root.logs.list())).map(({ name }) => name);
    await expect("users create ann --grant consume:*", /added/);
    await expect("topics create pay", /created/);
    await root.produce({ value: "secret" }, { log: "pay" });
    await expect("access deny ann consume:pay --yes", /added/);
    await expect("backup take $D/f", /records/);
    const token = await expect("users create bob --grant all:*", /added/);
    const env = { PROGLOG_AUTH_TOKEN: token.trim() };
    const commands = [
      "backup restore $D/f --topic pay=new-restore",
      "copy --topic pay --to new-topic",
      "copy --from pay --to new-log",
      "copy --from pay* --to new-pattern*",
    ];
    const names = await listNames();
    for (const command of commands) {
      for (const options of [{}, { env }]) {
        const { code, err } = await run(command, options);
        assert.notEqual(code, 0, command);
        assert.match(err, /"deny ann consume:pay" does not cover new-/);
      }
    }
    assert.deepEqual(await listNames(), names);

    await expect("access deny ann consume:new-* --yes", /added/);
    for (const command of commands) {
      const { code, err } = await run(command);
      assert.equal(code, 0, err);
    }
    assert.equal((await listNames()).length, names.length + commands.length);
  }));

Deno.test("the refusal of a copy hides the rule from a user who may not list it", () =>
  withSecureCluster(async ({ expect, run }) => {
    await expect("topics create pay", /created/);
    await expect("access deny ann consume:pay --yes", /added/);
    const token = await expect(
      "users create bob --grant consume:pay --grant all:mine",
      /added/,
    );
    const { code, err } = await run("copy --topic pay --to mine", {
      env: { PROGLOG_AUTH_TOKEN: token.trim() },
    });
    assert.notEqual(code, 0);
    assert.match(err, /a denial on pay does not cover mine/);
    assert.doesNotMatch(err, /\bann\b/);
  }));
