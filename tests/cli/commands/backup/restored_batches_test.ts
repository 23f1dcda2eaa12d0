/** Tests how `backup restore --topic` divides records into appends. */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { waitForArchive } from "../../support/archive.ts";
import { TestCluster } from "../../support/cluster.ts";

const RECORD_BYTES_MAX = 2_000;

async function run(cluster: TestCluster, line: string): Promise<void> {
  const words = line.replace("DIR", cluster.directory).split(" ");
  const { code, err } = await cluster.run(words);
  assert.equal(code, 0, `${line}: ${err}`);
}

/** Returns the records of a log as "OFFSET VALUE". */
function read(cluster: TestCluster, log: string): Promise<string[]> {
  return Array.fromAsync(
    cluster.client.records({ log }),
    ({ offset, value }) => `${offset} ${new TextDecoder().decode(value)}`,
  );
}

for (const flags of ["", " --compact"]) {
  Deno.test(`restore --topic keeps a record at the size limit and its neighbors${flags}`, async () => {
    await using cluster = await TestCluster.start({
      recordBytesMax: RECORD_BYTES_MAX,
    });
    await run(cluster, `topics create pay${flags}`);
    const framing =
      encodeRecords([{ key: new Uint8Array(1), value: new Uint8Array(1_000) }])
        .length - 1_000;
    const values = ["a", "b".repeat(RECORD_BYTES_MAX - framing), "c", "d"];
    const records = values.map((value) => ({ key: value[0], value }));
    await cluster.client.produce(records, { log: "pay" });
    await run(cluster, "backup take DIR/f");
    await run(cluster, "backup restore DIR/f --topic pay=copy");
    assert.deepEqual(
      await read(cluster, "copy"),
      values.map((value, offset) => `${offset} ${value}`),
    );
  });
}

Deno.test("restore URL --topic does not need an append for each original one", async () => {
  await using cluster = await TestCluster.start();
  const readIndex = async () =>
    (await cluster.client.backups.readState()).index;
  Deno.mkdirSync(`${cluster.directory}/archive`);
  await run(cluster, "backup enable --archive file://DIR/archive");
  await run(cluster, "backup set --backup-every 1s");
  await waitForArchive(cluster, `file://${cluster.directory}/archive`);
  await run(cluster, "topics create pay --partitions 2");
  const expected: string[][] = [[], []];
  for (let n = 0; n < 400; n++) {
    await cluster.client.topic("pay").produce(`${n}`, { partition: n % 2 });
    expected[n % 2].push(`${n >> 1} ${n}`);
  }
  const before = await readIndex();
  await run(cluster, "backup restore file://DIR/archive --topic pay=copy");
  assert.deepEqual(
    [await read(cluster, "copy"), await read(cluster, "copy/1")],
    expected,
  );
  const again = await cluster.run(
    `backup restore file://${cluster.directory}/archive --topic pay=copy`.split(
      " ",
    ),
  );
  assert.match(
    again.err,
    /exists.* earlier restore has completed/,
  );
  const entryCount = await readIndex() - before;
  assert.ok(entryCount < 40, `${entryCount} entries`);
});
