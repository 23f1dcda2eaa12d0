/** Tests the names that commands print for topics, groups and queues, and accept as input. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";
import { proglog } from "../../support/proglog.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("commands print and accept the taught names of partitions and readers", async (t) => {
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const flags = ["--addr", cluster.address, "--insecure"];
    const { code, out, err } = await proglog([...line.split(" "), ...flags]);
    assert.equal(code, 0, `${line}: ${err}`);
    return out;
  };
  await run("topics create orders --partitions 3");
  await run("queues set orders --queue kafka/packers");
  await run("queues set sessions/42");
  await run("groups reset billing --topic orders --to earliest");
  await run("produce --topic orders --partition 1 a");
  await run("produce --topic sessions/42 b");
  await run("queues discard -t orders -p 1 --queue packers 0 --yes");
  await run("queues discard sessions/42 0 --yes");

  await t.step("no output has a stored name", async () => {
    const lines = [
      "status",
      "status --check",
      "queues",
      "queues jobs --topic orders",
      "groups",
      "groups describe packers",
      "groups delete billing --topic orders --dry-run",
      "topics describe orders",
      "topics describe orders --partition 1",
    ];
    for (const line of lines) {
      const stored = /kafka\/|orders\/\d(?!\.dead)|\bworkers +(orders|queue)/;
      assert.doesNotMatch(await run(line), stored, line);
    }
  });

  await t.step("a topic may have a name like that of a partition", async () => {
    assert.match(await run("queues"), /^sessions\/42 +0 /m);
    assert.match(await run("status --check"), /queue sessions\/42: 1 dead job/);
  });

  await t.step("the suggested commands work as printed", async () => {
    const hints = (await run("status --check")).matchAll(/`proglog (.*)`/g);
    const lines = Array.from(hints, ([, line]) => line!).sort();
    assert.deepEqual(lines, [
      "queues failures --topic orders --partition 1 --queue packers",
      "queues failures sessions/42",
    ]);
    for (const line of lines) assert.match(await run(line), /^0 +dead /m);
  });

  await t.step("groups finds a queue by the name in its list", async () => {
    assert.match(await run("groups"), /^packers +share group +orders /m);
    assert.match(await run("groups describe sessions/42"), /^queue +sessions/);
    assert.match(
      await run("groups delete sessions/42 --kind queue --dry-run"),
      /^would delete queue sessions\/42\n/,
    );
  });

  await t.step(
    "JSON and the replaced commands keep the stored names",
    async () => {
      const { queues } = JSON.parse(await run("status --check --json"));
      const finding = queues.find(({ subject }) => subject.includes("orders"));
      assert.equal(finding.subject, "queue kafka/packers of log orders/1");
      assert.ok(!("title" in finding));
    },
  );
});

Deno.test("queues schedule advises the list of schedules if one is missing", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("queues set mail", /mail/);
    await expect("queues schedule mail x --run", /List the schedules/, {
      code: 1,
    });
  }));
