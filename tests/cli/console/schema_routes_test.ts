/** Tests the console's schema routes, and the page's use of them. */
import assert from "node:assert/strict";
import { createSchemaRoutes } from "../../../cli/console/schema_routes.ts";
import { createFilter } from "../../../cli/console/ui/row_filter.ts";
import { Row } from "../../../cli/console/ui/rows.ts";
import { openSchemas } from "../../../cli/schemas/schemas.ts";
import type { Schemas } from "../../../cli/schemas/types.ts";
import { ProglogError } from "../../../core/errors.ts";
import { FakeRegistry, frame } from "../../support/fake_registry.ts";
import { avroString, Fixture, orderJson } from "../support/schema_fixture.ts";

const FIELD = { role: "value", bytes: "AAAAAAEC", headers: [] };

/** Returns a function that posts to the routes as a visitor with the given permissions. */
function serve(schemas: Partial<Schemas>, ...permissions: string[]) {
  const explain = ({ action, resource }) =>
    Promise.resolve({
      isAllowed: permissions.includes(`${action}:${resource.name}`),
    });
  const routes = createSchemaRoutes(schemas as Schemas);
  return (name: string, body: unknown) =>
    routes.get(`/schemas/${name}`)!(body, { access: { explain } } as never);
}

function toDecoded(json: string) {
  return { kind: "decoded", json, format: "AVRO", schema: { id: 1 } } as const;
}

Deno.test("the schema routes do not reach the registry without the permission on the topic", async () => {
  const post = serve({}, "consume:orders", "produce:pay");
  const denials = [
    ["decode", "pay", /you lack consume:pay/],
    ["encode", "orders", /you lack produce:orders/],
    ["subject", "orders", /you lack produce:orders/],
  ] as const;
  for (const [name, topic, message] of denials) {
    const request = { topic, fields: [FIELD], role: "value", json: "1" };
    const error = { code: "permission_denied", message };
    await assert.rejects(post(name, request), error);
  }
});

Deno.test("/schemas/encode uses only the subject of its topic", async () => {
  const findEncoder = () => Promise.resolve(undefined);
  const findSubject = ({ topic, role }) => Promise.resolve(`${topic}-${role}`);
  const schema = { subject: "pay-value", version: 2 };
  const request = { topic: "orders", role: "key", json: "1", schema };
  await assert.rejects(
    serve({ findEncoder, findSubject }, "produce:orders")("encode", request),
    /no version 2 of orders-key/,
  );
});

Deno.test("the schema routes use an ID only if it belongs to a topic of the visitor", async () => {
  await using registry = new FakeRegistry();
  const cases = [
    ["orders-value", true],
    ["orders-shop.Order", true],
    ["shared", true],
    ["mail-value", true],
    ["orders-eu-value", false],
    ["pay-value", false],
    ["shop.Salary", false],
  ] as const;
  registry.associate("orders", "value", "shared");
  const schemas = openSchemas({ url: registry.url, timeoutMs: 60_000 });
  const own = ["consume:orders.dead", "produce:orders.dead", "produce:mail"];
  const [post, postAsReaderOfAll] = [own, [...own, "consume:"]]
    .map((permissions) => serve(schemas, ...permissions));
  const topic = "orders.dead";
  try {
    for (const [subject, isAllowed] of cases) {
      const { id, guid } = registry.register(subject, '"int"');
      const name = "__value_schema_id";
      const header = Uint8Array.fromHex(`01${guid.replaceAll("-", "")}`);
      const fields = [
        { ...FIELD, bytes: frame(id, [2]).toBase64() },
        {
          ...FIELD,
          bytes: "Ag==",
          headers: [{ name, value: header.toBase64() }],
        },
      ];
      const listKinds = async (send) =>
        (await send("decode", { topic, fields })).results.map((it) => it.kind);
      const kind = isAllowed ? "decoded" : "undecodable";
      assert.deepEqual(await listKinds(post), [kind, kind], subject);
      assert.deepEqual(await listKinds(postAsReaderOfAll), [
        "decoded",
        "decoded",
      ]);
      const request = { topic, role: "value", json: "1", schema: { id } };
      const encoding = post("encode", request);
      if (isAllowed) assert.equal((await encoding).bytes, fields[0].bytes);
      else await assert.rejects(encoding, { code: "permission_denied" });
    }
  } finally {
    schemas.close();
  }
});

Deno.test("/schemas/decode refuses malformed requests", async () => {
  const post = serve({}, "consume:orders");
  const lists = [
    undefined,
    [null],
    [{ ...FIELD, role: "other" }],
    [{ ...FIELD, bytes: "not base64" }],
    Array(2_001).fill(FIELD),
  ];
  const bodies = lists.map((fields) => ({ topic: "orders", fields }));
  for (const body of [null, {}, ...bodies]) {
    await assert.rejects(post("decode", body), { code: "invalid_argument" });
  }
});

Deno.test("/schemas/decode bounds its response", async () => {
  const decode = () => toDecoded("1".repeat(5_000_000));
  const request = { topic: "orders", fields: Array(10).fill(FIELD) };
  const response = await serve({ decode }, "consume:orders", "consume:")(
    "decode",
    request,
  );
  assert.equal(response.results.length, 2);
});

Deno.test("/schemas/decode does not report the registry's refusal as the visitor's", async () => {
  const message = "The registry rejects the login";
  const decode = () =>
    Promise.reject(new ProglogError("unauthenticated", message));
  const request = { topic: "orders", fields: [FIELD] };
  assert.deepEqual(
    await serve({ decode }, "consume:orders", "consume:")("decode", request),
    { registryFailure: message },
  );
});

Deno.test("a decoded Row is searched and exported as exact JSON, and keeps its bytes", () => {
  const record = { key: "", value: FIELD.bytes, timestampMs: "0", headers: [] };
  const stored = new Row(record as never, { offset: 3, appendTimeMs: 0 });
  assert.deepEqual(stored.listFramedFields(), [FIELD]);
  const json = '{"id":9007199254740993,"name":"Ada"}';
  const row = stored.withDecoded({ value: toDecoded(json) });
  assert.ok(createFilter({ search: "ada", code: "json.name" })(row));
  assert.match(row.fullText("auto"), /"id": 9007199254740993,/);
  assert.equal(row.preview("hex"), "00 00 00 00 01 02");
  assert.equal(row.toWireRecord().value, FIELD.bytes);
  assert.deepEqual(JSON.parse(row.toJsonLine()), {
    offset: 3,
    value: json,
    value_schema_id: 1,
  });
});

Deno.test("the schema routes cover old key versions, obey rules, and notice a lost subject", async () => {
  await using fixture = await Fixture.start();
  const { registry, cluster: { client } } = fixture;
  const { key, order } = await fixture.createOrders("orders");
  await client.produce({ value: order(1, "pen") }, { log: "orders" });
  const schemas = openSchemas({ url: registry.url, timeoutMs: 30_000 });
  using cleanup = new DisposableStack();
  cleanup.defer(schemas.close);
  const post = (name: string, body: object) =>
    createSchemaRoutes(schemas).get(`/schemas/${name}`)!({
      topic: "orders",
      ...body,
    }, client);
  const schema = { version: 2 };

  const { id } = registry.register("orders-key", { type: "string" });
  assert.deepEqual(
    await post("encode", {
      role: "key",
      json: "anna",
      schema,
      isTombstone: true,
    }),
    {
      bytes: frame(id, avroString("anna")).toBase64(),
      otherKeys: [key("anna").toBase64()],
    },
  );

  const ruleSet = {
    domainRules: [{ name: "protect", type: "ENCRYPT", mode: "WRITEREAD" }],
  };
  registry.register("orders-value", {}, { format: "JSON", ruleSet });
  await assert.rejects(
    post("encode", { role: "value", json: orderJson(1, "pen"), schema }),
    { details: { kind: "schema_refusal" } },
  );

  registry.loseData();
  assert.match(
    (await post("subject", { role: "value" })).objection,
    /have a schema/,
  );
  assert.equal((await post("subject", { role: "key" })).objection, undefined);
});
