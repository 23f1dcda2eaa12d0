/** Tests the commands for jobs with a schema registry. */
import assert from "node:assert/strict";
import { frame } from "../../../support/fake_registry.ts";
import {
  avroOrder,
  Fixture,
  guidHeader,
  orderJson,
} from "../../support/schema_fixture.ts";

Deno.test("queues decodes jobs, and encodes corrections and schedules", async () => {
  await using fixture = await Fixture.start();
  const { client } = fixture.cluster;
  const { key, order, valueSchema } = await fixture.createOrders("jobs");
  const [pen, ink] = [orderJson(1, "pen"), orderJson(2, "ink")];
  await fixture.output("queues set jobs");
  await client.produce([
    { key: key("anna"), value: order(1, "pen") },
    {
      value: Uint8Array.from(avroOrder(1, "pen")),
      headers: [guidHeader("value", valueSchema.guid)],
    },
  ], { log: "jobs" });
  assert.ok((await fixture.output("queues jobs jobs")).includes(pen));
  await fixture.output("queues discard jobs 0 1 --yes");
  assert.ok((await fixture.output("queues failures jobs")).includes(pen));
  assert.match(await fixture.output("queues show jobs 0"), /key +"anna"/);
  assert.match(
    await fixture.failure("queues retry jobs 0 --yes --value {}"),
    /: id: /,
  );
  for (const [offset, id] of [valueSchema.id, valueSchema.guid].entries()) {
    await fixture.output(`queues retry jobs ${offset} --yes --value ${ink}`);
    const { record } = JSON.parse(
      await fixture.output(`queues show jobs ${offset} --json`),
    );
    assert.partialDeepStrictEqual(record, { value: ink, value_schema_id: id });
  }

  await fixture.output(`queues schedule jobs daily ${pen} --every 24h -k anna`);
  const [schedule] = await client.queues.schedules("jobs");
  assert.deepEqual(
    [schedule!.key!.toHex(), schedule!.value!.toHex()],
    [key("anna").toHex(), order(1, "pen").toHex()],
  );
  assert.ok((await fixture.output("queues schedule jobs")).includes(pen));
});

Deno.test("queues never decodes the truncated record of a listing", async () => {
  await using fixture = await Fixture.start();
  const schema =
    'syntax="proto3"; message O { string note = 1; int32 amount = 2; }';
  fixture.registry.register("cut-value", schema, { format: "PROTOBUF" });
  fixture.registry.register("cut-key", '"string"');
  await fixture.output("topics create cut");
  await fixture.output("queues set cut");
  // The first 256 bytes end after "note", so they are a valid message.
  const value = JSON.stringify({ note: "n".repeat(247), amount: 500 });
  const key = "k".repeat(300);
  const huge = JSON.stringify({ note: "n".repeat(100_000), amount: 1 });
  await fixture.output(`produce -t cut -k ${key} ${value}`);
  await fixture.output(`produce -t cut ${huge}`);
  const check = async (command: string) => {
    const out = await fixture.output(`queues ${command} cut --json`);
    assert.match(out, /amount\\":500/);
    assert.ok(out.includes(key));
    assert.match(out, /only its first 256 bytes/);
    assert.doesNotMatch(out, /amount\\":0|does not fit/);
  };
  await check("jobs");
  await fixture.output("queues discard cut 0 1 --yes");
  await check("failures");

  await fixture.output(`queues schedule cut s ${value} --every 24h -k ${key}`);
  const out = await fixture.output("queues schedule cut --json");
  assert.equal(out.match(/only its first 256 bytes/g)?.length, 2);
  assert.doesNotMatch(out, /amount/);
});

Deno.test("queues decodes the listed jobs and schedules whose schema is in a header", async () => {
  await using fixture = await Fixture.start();
  const { valueSchema } = await fixture.createOrders("jobs");
  const pen = orderJson(1, "pen");
  const schema = ["--value-schema", valueSchema.guid];
  await fixture.output("queues set jobs");
  await fixture.output("produce -t jobs --header note=kept", [...schema, pen]);
  await fixture.output("queues schedule jobs daily --every 24h", [
    ...schema,
    pen,
  ]);
  for (const listing of ["queues jobs jobs", "queues schedule jobs"]) {
    assert.match(await fixture.output(listing), /"pen"/);
    const json = await fixture.output(`${listing} --json`);
    assert.ok(json.includes(JSON.stringify(pen)), json);
    assert.ok(json.includes(valueSchema.guid), json);
    assert.doesNotMatch(json, /note/);
  }
  assert.doesNotMatch(
    await fixture.failure(
      "queues schedule jobs x 1 --every 1h --value-schema 99",
    ),
    /List the schedules/,
  );
});

Deno.test("queues retry --value keeps the schema of a job whose data does not decode", async () => {
  await using fixture = await Fixture.start();
  const { client } = fixture.cluster;
  const { id } = fixture.registry.register(
    "mail",
    { required: ["to"] },
    { format: "JSON" },
  );
  const encode = (json: string) => frame(id, new TextEncoder().encode(json));
  await fixture.output("topics create jobs");
  await fixture.output("queues set jobs");
  const values = [encode("{}"), frame(999, [1])];
  await client.produce(values.map((value) => ({ value })), { log: "jobs" });
  await fixture.output("queues discard jobs 0 1 --yes");
  const retry = (offset: number) =>
    `queues retry jobs ${offset} --value {"to":1}`;

  await fixture.output(retry(0));
  const job = await client.queues.job({
    log: "jobs",
    queue: "workers",
    offset: 0,
  });
  assert.deepEqual(new Uint8Array(job.record.value), encode('{"to":1}'));
  assert.match(
    await fixture.failure(retry(1)),
    /^proglog: Cannot tell .*no schema 999.*--value-schema/,
  );
  await fixture.output(`${retry(1)} --value-schema none`);
});

Deno.test("queues show tells a tombstone from an empty value", async () => {
  await using fixture = await Fixture.start();
  await fixture.output("topics create jobs");
  await fixture.output("queues set jobs");
  await fixture.output("produce -t jobs -k anna --tombstone");
  assert.match(
    await fixture.output("queues show jobs 0"),
    /value +<tombstone>/,
  );
});

Deno.test("work fails the attempt of a job with invalid data, without running the command", async () => {
  await using fixture = await Fixture.start();
  const { client, directory } = fixture.cluster;
  const { valueSchema } = await fixture.createOrders("jobs");
  await client.produce([{ value: frame(valueSchema.id, [1]) }, "stop"], {
    log: "jobs",
  });
  // The status 127 of the second job stops the worker.
  await fixture.failure("work -t jobs --max-attempts 1 --exec", [
    `cat >> ${directory}/input; exit 127`,
  ]);
  assert.equal(Deno.readTextFileSync(`${directory}/input`), "stop");
  const job = await client.queues.job({
    log: "jobs",
    queue: "workers",
    offset: 0,
  });
  assert.equal(job.state, "dead");
  assert.match(job.reason, /does not fit schema/);
});
