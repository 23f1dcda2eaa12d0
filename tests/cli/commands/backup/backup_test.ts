// Tests of the `backup` and `restore` commands.

import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("the backup and restore commands", async (t) => {
  await using cluster = await TestCluster.start();
  await cluster.create("a", "a1", "a2");
  await cluster.create("b", "b1");
  const path = (name: string) => `${cluster.directory}/${name}`;
  const file = path("all.backup");
  await cluster.run(["backup", file]);
  const bytes = await Deno.readFile(file);

  await t.step(
    "the environment and the config file do not select logs",
    async () => {
      await Deno.writeTextFile(path("log.yaml"), "log: a\n");
      for (
        const env of [
          { PROGLOG_LOG: "a" },
          { PROGLOG_CONFIG_FILE: path("log.yaml") },
        ]
      ) {
        const args = ["backup", path("x"), "--force", "--json"];
        const { out } = await cluster.run(args, env);
        assert.equal(JSON.parse(out).logs, 3);
      }
    },
  );

  await t.step("every pattern must match a log", async () => {
    const args = ["backup", path("y"), "--log", "a", "--log", "typo"];
    const { code, err } = await cluster.run(args);
    assert.equal(code, 1);
    assert.match(err, /no topic matches "typo"/);
    assert.throws(() => Deno.statSync(path("y")), Deno.errors.NotFound);
  });

  await t.step("one log is restored under two names", async () => {
    await cluster.run(["backup", "restore", file, "--log", "a=x,a=y"]);
    assert.deepEqual(await cluster.values("x"), ["a1", "a2"]);
    assert.deepEqual(await cluster.values("y"), ["a1", "a2"]);
  });

  await t.step("--start leaves out the first records of one log", async () => {
    await cluster.run(["backup", path("rest"), "--start", "a=1"]);
    await cluster.run([
      "backup",
      "restore",
      path("rest"),
      "--log",
      "a=rest,b=all",
    ]);
    assert.deepEqual(await cluster.values("rest"), ["a2"]);
    assert.deepEqual(await cluster.values("all"), ["b1"]);
    for (
      const [start, message] of [
        ["a=3", /it ends at 2/],
        ["a:0=3", /it ends at 2/],
        ["a:1=0", /partition 1 of topic "a" .* not in the backup/],
        ["typo=0", /it is not in the backup/],
        ["a", /expected TOPIC\[:PARTITION\]=OFFSET/],
      ] as const
    ) {
      const args = ["backup", path("none"), "--start", start];
      assert.match((await cluster.run(args)).err, message);
    }
  });

  await t.step("two logs cannot be restored under one name", async () => {
    const { err } = await cluster.run([
      "backup",
      "restore",
      file,
      "--log",
      "a=z,b=z",
    ]);
    assert.match(err, /two topics under the same name "z"/);
    await assert.rejects(cluster.values("z"), { code: "not_found" });
  });

  await t.step("a gzip file and a pipe are restored", async () => {
    await Deno.writeFile(path("gz"), gzipSync(bytes));
    await cluster.run(["backup", "restore", path("gz"), "--log", "b=gzip"]);
    assert.deepEqual(await cluster.values("gzip"), ["b1"]);
    await new Deno.Command("mkfifo", { args: [path("fifo")] }).output();
    const writer = new Deno.Command("sh", {
      args: ["-c", 'cat "$0" > "$1"', file, path("fifo")],
    }).spawn();
    await cluster.run(["backup", "restore", path("fifo"), "--log", "b=pipe"]);
    await writer.status;
    assert.deepEqual(await cluster.values("pipe"), ["b1"]);
  });

  await t.step("an invalid input is reported with its cause", async () => {
    await Deno.writeFile(path("cut"), gzipSync(bytes).subarray(0, -20));
    await Deno.writeTextFile(path("empty"), "");
    for (
      const [input, message] of [
        [path("cut"), /invalid gzip data/],
        [path("empty"), /it is empty/],
        [path("log.yaml"), /not a proglog backup/],
        [path("missing"), /it does not exist/],
        [cluster.directory, /it is a directory/],
        [`file://${cluster.directory}`, /a URL, not a path.*without it/],
        // An endless input must be rejected before it fills TMPDIR.
        ["/dev/zero", /not a proglog backup/],
      ] as const
    ) {
      const { code, err } = await cluster.run(["backup", "verify", input]);
      assert.equal(code, 1, input);
      assert.match(err, message);
    }
    const taken = await cluster.run(["backup", `file://${cluster.directory}`]);
    assert.match(taken.err, /a URL, not a path.*backup enable/);
  });
});
