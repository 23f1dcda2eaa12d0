/** Tests the commands of `proglog backup` on an archive with a gap between two periods. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { waitFor } from "../../../combinations/support/wait.ts";
import { listObjectPaths } from "../../../support/archive_objects.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("an archive with a gap", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const attempt = (line: string) => cluster.run(line.split(" "));
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await attempt(line);
    assert.equal(code, 0, err);
    return out;
  };
  const backUp = () =>
    waitFor(() => "the backup", async () => {
      const { backup } = (await client.status()).storage!;
      return Number(backup?.restorableToMs) > 0 &&
        Number(backup?.pendingEntries) === 0;
    });
  const directory = `${cluster.directory}/archive`;
  const restore = `backup restore file://${directory} --topic`;
  Deno.mkdirSync(directory);
  await run(`backup enable --archive file://${directory}`);
  await run("backup set --backup-every 1s");
  const prefix = `${directory}/${(await client.status()).clusterId}`;
  const list = (folder: string) => listObjectPaths(`${prefix}/${folder}`);
  const addPoint = async () => {
    // A new restore point is due only after enough entries.
    await client.produce("x".repeat(500_000), { log: "filler" });
    const count = list("bases").length;
    await run("cluster pack");
    await waitFor(() => "a restore point", () => list("bases").length > count);
  };
  await waitFor(() => "the backup", () => existsSync(`${prefix}/bases`));
  await cluster.create("filler");
  await cluster.create("before", "original");
  await cluster.create("within", "archived");
  await run("topics delete before --yes");
  await backUp();
  const earlier = new Set([...list("tail"), ...list("bases")]);
  await client.produce("lost", { log: "within" });
  await run("topics delete within --yes");
  await addPoint();
  await addPoint();
  await backUp();
  const later = [...list("tail"), ...list("bases").slice(0, -1)];
  await addPoint();
  for (const path of later) if (!earlier.has(path)) Deno.removeSync(path);
  for (const path of list("receipts")) Deno.removeSync(path);
  await cluster.create("before", "replacement");

  await t.step("verify lists the period before the gap", async () => {
    const report = await run("backup verify --deep");
    assert.match(report, /before a gap, it can restore \S+ to \S+/);
    assert.doesNotMatch(report, /the archive is intact/);
  });

  await t.step(
    "restore finds a topic that was deleted before the gap",
    async () => {
      await run(`${restore} before=copy`);
      assert.deepEqual(await cluster.values("copy"), ["original"]);
    },
  );

  await t.step(
    "restore refuses a topic that was deleted in the gap, and names the last state",
    async () => {
      const { code, err } = await attempt(`${restore} within`);
      assert.notEqual(code, 0);
      const [option] = /--to-entry \d+/.exec(err) ?? assert.fail(err);
      await run(`${restore} within ${option}`);
      assert.deepEqual(await cluster.values("within"), ["archived"]);
    },
  );
});
