// Tests that the commands neither store plain text in place of encoded data, nor pass on
// bytes that they could not decode.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { PlainWriteCheck } from "../../../../cli/schemas/plain_writes.ts";
import { openSchemas } from "../../../../cli/schemas/schemas.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { FakeRegistry, frame } from "../../../support/fake_registry.ts";
import { Fixture, orderJson, utf8 } from "../../support/schema_fixture.ts";

const PEN = orderJson(1, "pen");
const ENCRYPTION = {
  domainRules: [{
    name: "protect",
    type: "ENCRYPT",
    kind: "TRANSFORM",
    mode: "WRITEREAD",
  }],
};

/** Asserts that every command that writes to a topic fails for a reason, and writes nothing. */
async function assertWritesRefused(
  fixture: Fixture,
  topic: string,
  reason: RegExp,
) {
  const before = await fixture.stored(topic);
  await fixture.cluster.client.topics.create("source");
  await fixture.cluster.client.produce(PEN, { log: "source" });
  const writers: [string, string?][] = [
    [`produce -t ${topic} ${PEN}`],
    [`produce -t ${topic} --job-id a ${PEN}`],
    [`produce -t ${topic} --json-input`, `{"offset":0,"json":${PEN}}\n`],
    [
      "transact",
      `{"appends":[{"topic":"${topic}","records":[{"json":${PEN}}]}]}`,
    ],
    [`queues schedule ${topic} daily ${PEN} --every 24h`],
    [`consume -t source --cursor c --exec cat --to ${topic}`],
    [`work -t source --exec cat --to ${topic}`],
  ];
  for (const [words, input] of writers) {
    assert.match(await fixture.failure(words, [], input), reason, words);
  }
  assert.deepEqual(await fixture.stored(topic), before);
}

Deno.test("no command writes under a rule, but a tombstone needs no value schema", async () => {
  await using fixture = await Fixture.start();
  await fixture.cluster.client.topics.create("cards");
  const { id } = fixture.registry.register(
    "cards-value",
    {},
    { format: "JSON", ruleSet: ENCRYPTION },
  );
  await assertWritesRefused(fixture, "cards", /rule "protect"/);
  const named = `{"value":"1","value_schema_id":${id}}\n`;
  assert.match(
    await fixture.failure("produce -t source --json-input", [], named),
    /rule "protect"/,
  );
  await fixture.output("produce -t cards -k anna --tombstone");
  assert.equal((await fixture.stored("cards")).length, 1);
});

Deno.test("a registry that has lost its data", async (t) => {
  await using fixture = await Fixture.start();
  const { client, directory } = fixture.cluster;
  const { order } = await fixture.createOrders("orders");
  await client.topics.create("latest", {
    configs: { "cleanup.policy": "compact" },
  });
  for (const log of ["orders", "latest"]) {
    await client.produce({ key: "anna", value: order(1, "pen") }, { log });
  }
  fixture.registry.loseData();

  await t.step("stops writers, unless they choose plain text", async () => {
    await assertWritesRefused(fixture, "orders", /no subject orders-value/);
    await fixture.output("produce -t orders -k ben --value-schema none text");
  });

  await t.step("stops readers, and moves no cursor or job", async () => {
    const exec = ["--exec", `touch ${directory}/ran`];
    const readers: [string, string[]?][] = [
      ["consume -t orders"],
      ["get -t latest anna"],
      ["consume -t orders --cursor c --json"],
      ["consume -t orders --cursor c", exec],
      ["consume -t orders --cursor c --exec-batch 2 --json", exec],
      ["consume -t orders --cursor c --to source", exec],
      ["work -t orders", exec],
    ];
    for (const [words, extra] of readers) {
      const { code, out, err } = await fixture.run(words, extra);
      assert.deepEqual([code, out], [1, ""], words);
      assert.match(err, /offset 0.*no schema 2/, words);
    }
    assert.ok(!existsSync(`${directory}/ran`));
    const job = await client.queues.job({
      log: "orders",
      queue: "workers",
      offset: 0,
    });
    assert.partialDeepStrictEqual(job, { state: "ready", attempts: 0 });
    const next =
      "consume -t orders --cursor c -n 1 --format %o --schema-registry none";
    assert.equal(await fixture.output(next), "0");
    assert.match(
      await fixture.output("consume -t orders --json"),
      /value_schema_error/,
    );
  });

  await t.step("leaves topics of plain text usable", async () => {
    await fixture.output("produce -t source -k anna text");
    assert.equal(await fixture.output("consume -t source"), `${PEN}\ntext\n`);
  });
});

Deno.test("produce follows an association, and stores no plain text beside a subject", async () => {
  await using fixture = await Fixture.start();
  const { registry } = fixture;
  await fixture.cluster.client.topics.create("counts");
  const schema = registry.register(":.eu:Count", '"int"');
  registry.associate("counts", "value", schema.subject);
  await fixture.output("produce -t counts 1");
  const consumed = '{"offset":0,"value":"2"}\n';
  await fixture.failure("produce -t counts --json-input", [], consumed);
  await fixture.output(
    "produce -t counts --json-input --value-schema none",
    [],
    consumed,
  );
  registry.softDelete(schema);
  assert.match(await fixture.failure("produce -t counts 3"), /is deleted/);
  assert.deepEqual(await fixture.storedValues("counts"), [
    frame(schema.id, [2]),
    utf8.encode("2"),
  ]);
});

Deno.test("a binary key stops no reader, unless the topic's keys have a subject", async () => {
  await using fixture = await Fixture.start();
  const { client } = fixture.cluster;
  await client.topics.create("counts");
  const { id } = fixture.registry.register("counts-value", '"int"');
  const key = Uint8Array.of(0, 0, 1, 0x90, 1, 2, 3, 4);
  await client.produce({ key, value: frame(id, [2]) }, { log: "counts" });
  await fixture.output("consume -t counts --cursor a -n 1 --exec true");
  fixture.registry.register("counts-key", '"long"');
  await fixture.failure("consume -t counts --cursor b -n 1 --exec true");
});

Deno.test("PlainWriteCheck objects if it can neither read the topic nor find its other subject", async () => {
  await using registry = new FakeRegistry();
  const schemas = openSchemas({ url: registry.url, timeoutMs: 30_000 });
  using cleanup = new DisposableStack();
  cleanup.defer(schemas.close);
  const describe = () =>
    Promise.reject(new ProglogError("permission_denied", "Denied"));
  const check = new PlainWriteCheck(
    { topics: { describe } } as never,
    schemas,
    "orders",
  );
  assert.match(
    (await check.findObjection("key", "orders-key"))!,
    /may not read/,
  );
  registry.register("orders-value", '"int"');
  assert.equal(await check.findObjection("key", "orders-key"), undefined);
});
