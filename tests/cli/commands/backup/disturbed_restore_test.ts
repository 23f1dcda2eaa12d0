/** Tests the restore of a topic that an operator changes before it is complete. */
import assert from "node:assert/strict";
import { openBackup } from "../../../../cli/commands/backup/backup.ts";
import { inspectBackup } from "../../../../cli/commands/backup/read_backup.ts";
import { restoreLogs } from "../../../../cli/commands/backup/restore_logs.ts";
import { TestCluster } from "../../support/cluster.ts";

async function run(cluster: TestCluster, line: string): Promise<string> {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
  return out + err;
}

/**
 * Begins the restore of a topic, runs the commands of `change`, and resumes the restore.
 * It asserts that a dry run predicts the outcome.
 */
async function resumeAfter(change: string) {
  await using source = await TestCluster.start();
  await run(source, "topics create pay --partitions 2");
  await run(source, "produce --topic pay --partition 1 a b c");
  await source.client.cursors.put({ log: "pay", cursor: "c", offset: 0 });
  await run(source, `backup take ${source.directory}/f`);
  const restore = `backup restore ${source.directory}/f --topic pay`;
  // The cursor is restored after the records, and exceeds this limit.
  const limits = [{ subject: "*", resource: "cursors", max: 1 }];
  await using cluster = await TestCluster.start({ limits });
  await cluster.create("blocker");
  await cluster.client.cursors.put({ log: "blocker", cursor: "c", offset: 0 });
  assert.match((await cluster.run(restore.split(" "))).err, /did not complete/);
  await run(cluster, "topics delete blocker --yes");
  for (const line of change.split("; ")) await run(cluster, line);
  const predicted = await cluster.run([...restore.split(" "), "--dry-run"]);
  const result = await cluster.run(restore.split(" "));
  assert.equal(predicted.code, result.code, result.err);
  if (result.code !== 0) assert.equal(predicted.err, result.err);
  await run(cluster, "topics delete pay --yes");
  assert.doesNotMatch(await run(cluster, restore), /warning/);
  return result;
}

Deno.test("backup restore warns of the records that a trim has deleted meanwhile", async () => {
  const { code, err } = await resumeAfter(
    "topics trim pay -p 1 --before 2 --yes",
  );
  assert.equal(code, 0, err);
  assert.match(err, /partition 1 of topic pay lacks .* before offset 2/);
});

for (
  const change of [
    "topics trim pay --before latest --yes",
    "topics grow pay --partitions 3 --yes",
  ]
) {
  Deno.test(`backup restore does not offer to resume after ${change}`, async () => {
    const { code, err } = await resumeAfter(change);
    assert.equal(code, 1);
    assert.match(err, /Delete the topic, and restore it again/);
    assert.doesNotMatch(err, /to resume it|--label/);
  });
}

Deno.test("backup restore rejects a topic to which another writer has appended", async () => {
  const { code, err } = await resumeAfter(
    "topics release pay --yes; produce --topic pay --partition 1 x",
  );
  assert.equal(code, 1);
  assert.match(err, /another writer appended .* near offset 3/);
});

const REMOVALS: Readonly<Record<string, readonly string[]>> = {
  deleted: ["topics delete pay --yes"],
  renamed: ["topics rename pay moved"],
  replaced: ["topics delete pay --yes", "topics create pay"],
};

for (const [event, changes] of Object.entries(REMOVALS)) {
  Deno.test(`restoreLogs() reports a topic that is ${event} while it runs`, async () => {
    await using cluster = await TestCluster.start();
    await run(cluster, "topics create source");
    await run(cluster, "produce --topic source a b c");
    await cluster.client.cursors.put({ log: "source", cursor: "c", offset: 0 });
    const path = `${cluster.directory}/f`;
    await run(cluster, `backup take ${path}`);
    using backup = await openBackup(path);
    const contents = await inspectBackup(backup.disk, backup.path);
    const log = contents.logs.find(({ name }) => name === "source")!;
    // The cursor is restored after the records.
    const { cursors } = cluster.client;
    const put = cursors.put.bind(cursors);
    cursors.put = async (...args) => {
      for (const change of changes) await run(cluster, change);
      return await put(...args);
    };
    const restoring = restoreLogs({
      disk: backup.disk,
      path: backup.path,
      contents,
      client: cluster.client,
      status: await cluster.client.status(),
      selections: [{ log, name: "pay" }],
      stored: new Map(),
      ledgers: new Map(),
      onRecords: () => undefined,
    });
    await assert.rejects(restoring, {
      code: "not_found",
      message: /"pay".* --topic source=NEW-NAME/,
      details: { kind: "restore_disturbed" },
    });
  });
}
