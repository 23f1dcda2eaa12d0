/** Tests backups of a log whose records are deleted while it is being read. */
import assert from "node:assert/strict";
import { inspectBackup } from "../../../../cli/commands/backup/read_backup.ts";
import { takeBackup } from "../../../../cli/commands/backup/take_backup.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { TestCluster } from "../../support/cluster.ts";

const PATH = "/backup";

/** Backs up a new log of four records, and runs a command after the first two. */
async function backUp(disk: MemoryDisk, command: string) {
  await using cluster = await TestCluster.start();
  const run = async (line: string) => {
    const { code, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
  };
  await run("topics create orders");
  await run("produce --log orders a b c d");
  const { backups } = cluster.client;
  async function* readRecords([range]) {
    yield* backups.readRecords([{ ...range, end: 2 }]);
    await run(command);
    yield* backups.readRecords([{ ...range, from: 2 }]);
  }
  await takeBackup({
    client: {
      backups: { readState: backups.readState.bind(backups), readRecords },
    },
    disk,
    path: PATH,
    patterns: ["orders"],
    nowMs: Date.now(),
    throttle: { consume: () => {} },
    onBegin: () => {},
    onRecords: () => {},
  });
}

for (
  const command of [
    "topics trim orders --before 3 --yes",
    "topics trim orders --before 4 --yes",
    "topics delete orders --yes",
  ]
) {
  Deno.test(`a backup that "${command}" overtakes fails and leaves no file`, async () => {
    const disk = new MemoryDisk();
    await assert.rejects(backUp(disk, command), {
      code: "conflict",
      message: /records of topic "orders" from offset 2 were deleted/,
    });
    assert.equal(disk.exists(PATH), false);
  });
}

Deno.test("a backup is complete if a trim deletes only records that it has read", async () => {
  const disk = new MemoryDisk();
  await backUp(disk, "topics trim orders --before 2 --yes");
  const { logs } = await inspectBackup(disk, PATH);
  assert.equal(logs.find(({ name }) => name === "orders").recordCount, 4);
});
