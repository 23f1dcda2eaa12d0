// Tests of `proglog config context`.

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { TestCluster } from "../../support/cluster.ts";
import { proglog } from "../../support/proglog.ts";

Deno.test("proglog config context manages the contexts that other commands use", async (t) => {
  await using cluster = await TestCluster.start();
  const directory = `${cluster.directory}/new`;
  const run = (line: string, env = {}) =>
    proglog(line.split(" "), { env: { CONFIG_DIR: directory, ...env } });
  const context = async (line: string) => {
    const { code, out, err } = await run(`config context ${line}`);
    assert.deepEqual([code, err], [0, ""]);
    return out;
  };
  const read = () => Deno.readTextFileSync(`${directory}/config.yaml`);

  await t.step(
    "add creates the file, and use selects the cluster",
    async () => {
      assert.match(await context("list"), /^no contexts/);
      await context(`add dev addr=${cluster.address} insecure=true`);
      await context("use dev");
      assert.match(await context("list"), /\ndev \* +127/);
      await run("produce x");
      assert.deepEqual(await cluster.values("default"), ["x"]);
      const { err } = await run("config context use dev", {
        PROGLOG_ADDR: cluster.address,
      });
      assert.match(err, /PROGLOG_ADDR is set/);
    },
  );

  await t.step("set changes only the named keys", async () => {
    await context("add prod addr=a:1,b:2 as=bob");
    await context("add prod as=eve --if-not-exists");
    await context("set prod tls-ca-file=ca.pem --unset as");
    assert.equal(
      await context("set prod tls-ca-file=ca.pem"),
      "did not need to change context prod\n",
    );
    assert.deepEqual(JSON.parse(await context("show prod --json")).settings, {
      addr: ["a:1", "b:2"],
      "tls-ca-file": resolve("ca.pem"),
    });
  });

  await t.step("invalid input leaves the file unchanged", async () => {
    const before = read();
    const cases = {
      "add dev as=x": /already exists/,
      "add a/b as=x": /invalid context name/,
      "add x adr=a:1": /Did you mean addr/,
      "add x addr=": /use KEY=VALUE/,
      "set dev as=x timeout=soon": /timeout/,
      "set dev as=x --unset as": /twice/,
      "set dve as=x": /no context "dve"/,
      "use dve": /no context "dve"/,
      "use": /--none/,
      "remove dev": /it is in use/,
    };
    for (const [line, message] of Object.entries(cases)) {
      const { code, err } = await run(`config context ${line}`);
      assert.notEqual(code, 0, line);
      assert.match(err, message);
    }
    assert.equal(read(), before);
  });

  await t.step("remove deletes a context that is not in use", async () => {
    await context("use --none");
    await context("remove dev");
    assert.doesNotMatch(read(), /dev/);
  });
});
