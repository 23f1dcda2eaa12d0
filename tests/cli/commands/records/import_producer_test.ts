/** Tests `proglog produce --keep-partitions`. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";
import { proglog } from "../../support/proglog.ts";

const toLines = (...records: object[]) =>
  records.map((record) => `${JSON.stringify(record)}\n`).join("");

Deno.test("proglog produce --keep-partitions", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const run = (line: string, input = "") =>
    proglog([...line.split(" "), "--insecure", "--addr", cluster.address], {
      input,
      env: { PROGLOG_CONFIG_DIR: cluster.directory },
    });
  const create = (name: string) =>
    client.topics.create(name, {
      partitionCount: 3,
      configs: { "cleanup.policy": "compact" },
    });
  const load = async (name: string, input: string) => {
    await create(name);
    return await run(
      `produce --topic ${name} --json-input --keep-partitions --batch 4`,
      input,
    );
  };

  await t.step(
    "imports an export into the same partitions, in order",
    async () => {
      await create("source");
      for (const [n, partition] of [2, 0, 2, 1, 1, 0, 2].entries()) {
        await client.topic("source").produce(
          { key: `${n}`, value: `${n}` },
          { partition },
        );
      }
      const { code, err } = await load(
        "copy",
        (await run("consume --topic source --json")).out,
      );
      assert.deepEqual([code, err], [0, ""]);
      assert.deepEqual(
        await Promise.all(
          ["copy", "copy/1", "copy/2"].map((log) => cluster.values(log)),
        ),
        [["1", "5"], ["3", "4"], ["0", "2", "6"]],
      );
    },
  );

  await t.step(
    "keeps the newest value of a key that is in two partitions",
    async () => {
      await load(
        "moved",
        toLines(
          ...[0, 1, 0].map((partition, n) => ({
            partition,
            key: "k",
            value: `${n}`,
          })),
        ),
      );
      assert.equal((await run("get k --topic moved")).out.trim(), "2");
    },
  );

  await t.step("stops at a line without a valid partition", async () => {
    const record = { key: "k", value: "v", partition: 0 };
    for (const [n, partition] of [3, null, -1].entries()) {
      const { code, err } = await load(
        `t${n}`,
        toLines(record, { ...record, partition }, record),
      );
      assert.equal(code, 1);
      assert.match(err, /Resume at line 2[^]*line 2: invalid partition/);
      assert.deepEqual(await cluster.values(`t${n}`), ["v"]);
    }
  });

  await t.step(
    "reports a batch that only some partitions accepted",
    async () => {
      const { code, err } = await load(
        "partial",
        toLines(
          { partition: 0, key: "k", value: "v" },
          { partition: 1, value: "no key" },
        ),
      );
      assert.equal(code, 1);
      assert.match(err, /may have been appended/);
    },
  );

  await t.step(
    "is required by a partition that is no origin, and needs a topic",
    async () => {
      const input = toLines({ partition: 2, key: "k", value: "v" });
      const { code, err } = await run(
        "produce --topic copy --json-input",
        input,
      );
      assert.equal(code, 1);
      assert.match(err, /"partition" without .*--keep-partitions/);
      const exported = toLines({
        partition: 2,
        offset: 0,
        key: "k",
        value: "",
      });
      const copied = await run("produce --topic copy --json-input", exported);
      assert.equal(copied.code, 0);
      assert.equal(
        (await run("produce --json-input --keep-partitions", input)).code,
        2,
      );
    },
  );
});
