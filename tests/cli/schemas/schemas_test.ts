// Tests of the registry client, the framing and the cache, against a fake registry.

import assert from "node:assert/strict";
import { join } from "node:path";
import {
  CACHED_BYTES_MAX,
  MISS_TTL_MS,
  MISSES_MAX,
  RECHECK_INTERVAL_MS,
  REFERENCES_MAX,
  RESPONSE_BYTES_MAX,
  RETRIES_MAX,
  SCHEMA_BYTES_MAX,
} from "../../../cli/schemas/limits.ts";
import { openSchemas } from "../../../cli/schemas/schemas.ts";
import type {
  DecodeResult,
  EncoderUse,
  RecordField,
  RegistryOptions,
  SchemaSelector,
} from "../../../cli/schemas/types.ts";
import { findHint } from "../../../cli/terminal/hints.ts";
import {
  FakeRegistry,
  type FakeRegistryOptions,
  frame,
} from "../../support/fake_registry.ts";
import { makeTestCertificates } from "../../support/test_certificates.ts";

const VALUES = { topic: "orders", role: "value" } as const;

/** Starts a registry whose schema 1 is an int, and a client with a manual clock. */
function setUp(
  server: FakeRegistryOptions = {},
  client: Partial<RegistryOptions> = {},
) {
  const registry = new FakeRegistry(server);
  const first = registry.register("numbers", '"int"');
  const clock = { nowMs: 0, wallMs: () => 0, monotonicMs: () => clock.nowMs };
  const opened = openSchemas({
    url: registry.url,
    timeoutMs: 30_000,
    retryDelayMs: 1,
    ...client,
  }, clock);
  const schemas = {
    ...opened,
    findEncoder: (selector: SchemaSelector, use: EncoderUse = VALUES) =>
      opened.findEncoder(selector, use),
  };
  return {
    registry,
    /** Returns the requests so far, except those for associations. */
    listLookups: () =>
      registry.requests.filter((it) => !it.includes("/associations/")),
    first,
    clock,
    schemas,
    /** Decodes the int 1 with a schema, and returns the JSON or the reason. */
    read: async (id: number, topic: string = VALUES.topic): Promise<string> =>
      show(await schemas.decode({ ...value(frame(id, [2])), topic })),
    async [Symbol.asyncDispose]() {
      schemas.close();
      await registry.stop();
    },
  };
}

function value(
  bytes: ArrayLike<number>,
  header?: ArrayLike<number>,
): RecordField {
  const headers = header
    ? [{ name: "__value_schema_id", value: Uint8Array.from(header) }]
    : [];
  return { ...VALUES, bytes: Uint8Array.from(bytes), headers };
}

function show(result: DecodeResult): string {
  if (result.kind === "plain") return "plain";
  return result.kind === "decoded" ? result.json : result.reason;
}

Deno.test("decode() shares one request, and is then synchronous", async () => {
  await using test = setUp({ basePath: "/apis/ccompat/v7" });
  assert.deepEqual(await Promise.all([test.read(1), test.read(1)]), ["1", "1"]);
  assert.deepEqual(test.schemas.decode(value(frame(1, [4]))), {
    kind: "decoded",
    json: "2",
    format: "AVRO",
    schema: { id: 1 },
  });
  assert.deepEqual(test.registry.requests, [
    "GET /apis/ccompat/v7/associations/resources/-/orders",
    "GET /apis/ccompat/v7/schemas/ids/1",
  ]);
});

Deno.test("decode() finds the schema in a prefix or a header", async () => {
  await using test = setUp();
  const guid = [1, ...Uint8Array.fromHex(test.first.guid.replaceAll("-", ""))];
  const rows: [string, RecordField, RegExp][] = [
    ["text", value([0x7b, 0x7d]), /^plain$/],
    ["a short value", value([0, 0, 0, 1]), /^plain$/],
    ["a small 64-bit integer", value([0, 0, 0, 0, 0, 0, 0, 7]), /^plain$/],
    ["an empty value", value([]), /^plain$/],
    [
      "the header of the value",
      { ...value([2], guid), role: "key" },
      /^plain$/,
    ],
    ["a GUID", value([2], guid), /^1$/],
    ["an ID", value([2], frame(1, [])), /^1$/],
    ["an empty header", value(frame(1, [2]), []), /^1$/],
    ["a short header", value([2], guid.slice(0, 9)), /neither a schema ID nor/],
    ["trailing bytes", value(frame(1, [2, 0, 0])), /schema 1: 2 bytes follow/],
    ["an unknown ID", value(frame(9, [2])), /^the registry has no schema 9$/],
    ["a negative ID", value(frame(2 ** 31, [2])), /has no schema 2147483648/],
  ];
  for (const [name, field, expected] of rows) {
    assert.match(show(await test.schemas.decode(field)), expected, name);
  }
});

Deno.test("decode() reads an empty payload whose schema is in a header", async () => {
  await using test = setUp();
  const { id } = test.registry.register(
    "counts",
    'syntax = "proto3"; message Count { int32 total = 1; }',
    { format: "PROTOBUF" },
  );
  const result = await test.schemas.decode(value([], frame(id, [0])));
  assert.equal(show(result), '{"total":0}');
});

Deno.test("findEncoder() selects a schema, and sees a new latest version", async () => {
  await using test = setUp();
  const { registry, schemas, first } = test;
  const subject = "a/b c";
  assert.equal(await schemas.findEncoder({ subject }), undefined);
  assert.deepEqual((await schemas.listVersions(subject)).versions, []);
  registry.register(subject, '"long"');
  assert.deepEqual(
    (await schemas.findEncoder({ subject }))?.encode("1"),
    frame(2, [2]),
  );
  registry.register(subject, { type: "integer" }, { format: "JSON" });
  assert.deepEqual(
    (await schemas.findEncoder({ subject }))?.encode("1"),
    frame(3, [0x31]),
  );
  assert.deepEqual((await schemas.listVersions(subject)).versions, [1, 2]);
  const old = await schemas.findEncoder({ subject, version: 1 });
  assert.deepEqual(old?.schema, { id: 2 });
  assert.equal(old.createHeader("value"), undefined);
  assert.equal(await schemas.findEncoder({ subject, version: 3 }), undefined);
  assert.equal(await schemas.findEncoder({ id: 9 }), undefined);
  await assert.rejects(
    schemas.findEncoder({ id: 1, message: "A" }),
    /has no messages/,
  );
  await assert.rejects(schemas.findEncoder({ id: "../x" }), /nor a GUID/);

  const byGuid = await schemas.findEncoder({ id: first.guid.toUpperCase() });
  assert.deepEqual(byGuid?.encode("1"), Uint8Array.of(2));
  assert.deepEqual(byGuid.createHeader("key"), {
    name: "__key_schema_id",
    value: Uint8Array.fromHex(`01${first.guid.replaceAll("-", "")}`),
  });
  assert.ok(registry.requests.every((request) => request.startsWith("GET ")));
});

Deno.test("findEncoder() puts Protobuf's message indexes after the ID", async () => {
  await using test = setUp();
  const { registry, schemas } = test;
  const text = 'syntax = "proto3"; message A {} message B { int32 n = 1; }';
  const { id, guid } = registry.register("p", text, { format: "PROTOBUF" });
  const byId = await schemas.findEncoder({ id, message: "B" });
  assert.deepEqual(byId?.encode('{"n":7}'), frame(id, [2, 2, 8, 7]));
  const byGuid = await schemas.findEncoder({ id: guid, message: "B" });
  const header = byGuid?.createHeader("value")?.value;
  assert.equal(header?.toHex(), `01${guid.replaceAll("-", "")}0202`);
  assert.deepEqual(await schemas.decode(value([8, 7], header)), {
    kind: "decoded",
    json: '{"n":7}',
    format: "PROTOBUF",
    schema: { id: guid, message: "B" },
  });
});

Deno.test("decode() reads each reference once, also in a cycle", async () => {
  await using test = setUp();
  const { registry } = test;
  const refer = (...names: string[]) => ({
    format: "JSON" as const,
    references: names.map((name) => ({ name, subject: name, version: 1 })),
  });
  const { id } = registry.register(
    "a",
    { items: { $ref: "b" }, type: "array" },
    refer("b", "c"),
  );
  registry.register(
    "b",
    { anyOf: [{ $ref: "a" }, { $ref: "c" }] },
    refer("a", "c"),
  );
  registry.register("c", { type: "null" }, refer());
  const decode = async (text: string) =>
    show(
      await test.schemas.decode(
        value(frame(id, new TextEncoder().encode(text))),
      ),
    );
  assert.equal(await decode("[null,[null]]"), "[null,[null]]");
  assert.match(await decode("[1]"), /does not fit schema 2: \[0\]: /);
  assert.equal(test.listLookups().length, 4);
});

Deno.test("decode() gives the reason why a schema cannot be used", async () => {
  await using test = setUp();
  const { registry, read, schemas } = test;
  const add = (schema: string | object, options = {}) =>
    registry.register("s", schema, options).id;
  assert.match(
    await read(add('"Missing"')),
    /schema 2 cannot be used: undefined type name: Missing/,
  );
  await assert.rejects(schemas.findEncoder({ subject: "s" }), {
    code: "invalid_argument",
  });
  assert.match(
    await read(add("<a/>", { format: "XSD" })),
    /"XSD" is not supported/,
  );
  const missing = [{ name: "A", subject: "gone", version: 1 }];
  assert.match(
    await read(add('"A"', { references: missing })),
    /version 1 of the subject "gone"/,
  );
  const many = Array.from(
    { length: REFERENCES_MAX + 1 },
    (_, index) => ({ name: `r${index}`, subject: "numbers", version: 1 }),
  );
  assert.match(
    await read(add('"int"', { references: many })),
    /more than 200 references/,
  );
  for (const size of [SCHEMA_BYTES_MAX, RESPONSE_BYTES_MAX]) {
    assert.match(
      await read(add({ type: "int", doc: "x".repeat(size) })),
      /more than 2097152 bytes/,
    );
  }
});

Deno.test("decode() remembers an unknown ID briefly", async () => {
  await using test = setUp();
  assert.match(await test.read(2), /has no schema 2/);
  test.registry.register("late", '"int"');
  assert.match(await test.read(2), /has no schema 2/);
  assert.equal(test.listLookups().length, 1);
  test.clock.nowMs += MISS_TTL_MS;
  assert.equal(await test.read(2), "1");
});

Deno.test("decode() bounds the requests for binary data, and still finds schemas", async () => {
  await using test = setUp();
  const noise = Array.from(
    { length: 1_000 },
    (_, index) => test.read(2 ** 24 + index),
  );
  assert.match((await Promise.all(noise)).at(-1)!, /was not looked up/);
  assert.equal(test.listLookups().length, MISSES_MAX);
  assert.equal(await test.read(1), "1");
});

Deno.test("decode() evicts the least recently used schema", async () => {
  await using test = setUp();
  const large = { type: "int", doc: "x".repeat(SCHEMA_BYTES_MAX - 100) };
  for (let index = 0; index <= CACHED_BYTES_MAX / SCHEMA_BYTES_MAX; index++) {
    await test.read(1);
    await test.read(test.registry.register("large", large).id);
  }
  test.registry.requests.length = 0;
  assert.deepEqual([await test.read(1), await test.read(2)], ["1", "1"]);
  assert.deepEqual(test.listLookups(), ["GET /schemas/ids/2"]);
});

Deno.test("openSchemas() names a registry that fails, and recovers", async () => {
  await using test = setUp({}, { login: "user:secret" });
  const { registry, schemas } = test;
  const json = (status: number, code: number) => () =>
    Response.json({ error_code: code, message: "user:secret" }, { status });
  const rows: [() => Response, string, RegExp][] = [
    [json(500, 50001), "unavailable", /status 500$/],
    [json(401, 401), "unauthenticated", /rejects the login/],
    [json(403, 40301), "permission_denied", /status 403/],
    [json(404, 404), "unavailable", /check the URL/],
    [json(200, 0), "unavailable", /not that of a registry/],
    [
      () => new Response("<html>", { status: 404 }),
      "unavailable",
      /check the URL/,
    ],
    [() => new Response("<html>"), "unavailable", /not that of a registry/],
    [
      () => Response.redirect(`${registry.url}/moved`),
      "unavailable",
      /redirects are not followed/,
    ],
  ];
  for (const [failure, code, message] of rows) {
    registry.failure = failure;
    const calls = [
      () => test.read(1),
      () => schemas.findEncoder({ subject: "numbers" }),
      () => schemas.listVersions("numbers"),
    ];
    for (const call of calls) {
      await assert.rejects(call, (error: Error & { code: string }) => {
        assert.equal(error.code, code);
        assert.match(error.message, message);
        assert.ok(error.message.includes(`schema registry ${registry.url}: `));
        return !error.message.includes("secret");
      });
    }
  }
  assert.ok(!registry.requests.includes("GET /moved"));
  registry.failure = json(404, 404);
  await assert.rejects(
    schemas.findEncoder({ id: test.first.guid }),
    /check the URL/,
  );
  registry.failure = undefined;
  await registry.stop();
  await Promise.all(
    [1, 2].map((id) => assert.rejects(test.read(id), /connection was refused/)),
  );
  registry.start();
  assert.equal(await test.read(1), "1");
});

Deno.test("openSchemas() ends a request at its timeout, or on close()", async () => {
  const release = Promise.withResolvers<Response>();
  await using slow = setUp({}, { timeoutMs: 50 });
  await using closed = setUp();
  slow.registry.failure = () => release.promise;
  closed.registry.failure = () => {
    closed.schemas.close();
    return new Response();
  };
  try {
    await assert.rejects(slow.read(1), /no response within 50 ms/);
    await assert.rejects(closed.read(1), { code: "cancelled" });
    await assert.rejects(closed.read(1), { code: "cancelled" });
  } finally {
    release.resolve(new Response());
  }
});

Deno.test("openSchemas() logs in with a password or a token", async () => {
  for (const login of ["user:pä:ss", "token"]) {
    await using test = setUp({ login }, { login });
    assert.equal(await test.read(1), "1");
  }
  await using anonymous = setUp({ login: "token" });
  await assert.rejects(anonymous.read(1), /it requires a login/);
});

Deno.test("openSchemas() verifies the registry with a CA", async () => {
  const certificates = makeTestCertificates();
  try {
    const caFile = join(certificates.directory, "ca.pem");
    await using trusted = setUp({ tls: certificates.server }, { caFile });
    assert.equal(await trusted.read(1), "1");
    await using untrusted = setUp({ tls: certificates.server });
    await assert.rejects(
      untrusted.read(1),
      /schema registry https:.*certificate/,
    );
    assert.deepEqual(untrusted.registry.requests, []);
    const options = { url: trusted.registry.url, timeoutMs: 1 };
    assert.throws(
      () => openSchemas({ ...options, caFile: `${caFile}.gone` }),
      /ca\.pem\.gone/,
    );
    assert.throws(
      () => openSchemas({ ...options, caFile: import.meta.filename }),
      /no PEM certificate/,
    );
  } finally {
    certificates.remove();
  }
});

Deno.test("openSchemas() refuses invalid options without quoting a secret", () => {
  const rows = [
    { url: "http://user:secret@127.0.0.1" },
    { url: "user:secret@127.0.0.1" },
    { url: "http://127.0.0.1?token=secret" },
    { url: "http://127.0.0.1", login: "secret\r\nx" },
  ];
  for (const options of rows) {
    assert.throws(() => openSchemas({ ...options, timeoutMs: 1 }), {
      code: "invalid_argument",
      message: /^(?!.*secret).*schema registry/s,
    });
  }
});

Deno.test("decode() continues after a GUID that the registry cannot look up", async () => {
  await using test = setUp();
  test.registry.failure = ({ url }) =>
    Response.json(
      { error_code: url.includes("/guids/") ? 404 : 40401 },
      { status: 404 },
    );
  const guid = Uint8Array.fromHex(`01${test.first.guid.replaceAll("-", "")}`);
  const result = await test.schemas.decode({
    ...VALUES,
    bytes: Uint8Array.of(2),
    headers: [{ name: "__value_schema_id", value: guid }],
  });
  assert.match(show(result), /does not support GUIDs/);
});

Deno.test("decode() returns the schema and the text of a value that breaks a JSON Schema", async () => {
  await using test = setUp();
  const { id } = test.registry.register("names", '{"maxLength":1}', {
    format: "JSON",
  });
  const bytes = frame(id, [...new TextEncoder().encode('"long"')]);
  const { kind, schema, text } = await test.schemas.decode(value(bytes));
  assert.deepEqual([kind, schema, text], ["undecodable", { id }, '"long"']);
});

Deno.test("the hint for a failed registry does not blame the cluster", async () => {
  await using test = setUp();
  for (const status of [401, 403, 503]) {
    test.registry.failure = () => new Response("", { status });
    const error = await test.read(1).catch((error) => error);
    assert.match(findHint(error, "consume"), /^Check the registry/);
  }
});

Deno.test("decode() and findEncoder() notice a reused ID, but keep a schema during an outage", async () => {
  await using test = setUp();
  assert.equal(await test.read(1), "1");
  test.registry.failure = () => new Response("", { status: 503 });
  test.clock.nowMs += RECHECK_INTERVAL_MS;
  assert.equal(await test.read(1), "1");
  const reuse = (schema) =>
    test.registry.failure = ({ url }) =>
      Response.json(url.includes("/associations/") ? [] : { id: 1, schema });
  reuse('{"type":"enum","name":"E","symbols":["A","B"]}');
  test.clock.nowMs += RECHECK_INTERVAL_MS;
  assert.deepEqual(await Promise.all([test.read(1), test.read(1)]), [
    '"B"',
    '"B"',
  ]);
  reuse('"boolean"');
  const encoder = await test.schemas.findEncoder({ subject: "numbers" });
  assert.deepEqual(encoder.encode("true"), frame(1, [1]));
});

Deno.test("Encoder.confirm() fails once the registry has lost or reused the ID, but not in an outage", async () => {
  const changes = [
    [() => Response.json({ id: 1, schema: '"boolean"' }), /another schema/],
    [
      () => Response.json({ error_code: 40403 }, { status: 404 }),
      /no longer has/,
    ],
  ];
  for (const [respond, message] of changes) {
    await using test = setUp();
    const encoder = await test.schemas.findEncoder({ subject: "numbers" });
    const confirmLater = () => {
      test.clock.nowMs += RECHECK_INTERVAL_MS;
      return encoder.confirm();
    };
    await encoder.confirm();
    assert.equal(test.registry.requests.length, 1);
    await confirmLater();
    test.registry.failure = () => new Response("", { status: 503 });
    await confirmLater();
    test.registry.failure = respond;
    await assert.rejects(confirmLater(), message);
    await assert.rejects(encoder.confirm(), message);
  }
});

Deno.test("openSchemas() reloads a login that the registry rejects", async () => {
  const loginFile = Deno.makeTempFileSync();
  using cleanup = new DisposableStack();
  cleanup.defer(() => Deno.removeSync(loginFile));
  await using test = setUp({ login: "new" }, { login: "old", loginFile });
  await assert.rejects(test.read(1), /it rejects the login/);
  assert.equal(test.registry.requests.length, 1);
  Deno.writeTextFileSync(loginFile, "new\r\n");
  assert.equal(await test.read(1), "1");
});

Deno.test("Encoder.confirm() accepts a registry that formats a schema differently for its ID", async () => {
  await using test = setUp();
  const encoder = await test.schemas.findEncoder({ subject: "numbers" });
  test.registry.failure = ({ url }) =>
    Response.json(
      url.includes("/ids/") ? { schema: '{"type":"int"}' } : test.first,
    );
  test.clock.nowMs += RECHECK_INTERVAL_MS;
  await assert.doesNotReject(encoder.confirm());
});

function toEnum(symbol: string) {
  return { type: "enum", name: "E", symbols: ["unused", symbol] };
}

Deno.test("decode() finds an ID in the context of the topic's subject", async () => {
  await using test = setUp();
  const { registry, read } = test;
  registry.register(":.eu:orders-value", toEnum("EU"));
  registry.register(":.us:shop.Order", toEnum("US"));
  const older = registry.register(":.us:shop.Legacy", toEnum("LEGACY"));
  registry.associate("sales", "value", ":.us:shop.Order");
  const rows = {
    "refunds": "1",
    "orders": '"EU"',
    "orders/3": '"EU"',
    "orders.dead": '"EU"',
    "orders/3.dead": '"EU"',
    "sales": '"US"',
  };
  // The second round reads from the cache, and the third after its checks.
  for (const elapsedMs of [0, 0, RECHECK_INTERVAL_MS]) {
    test.clock.nowMs += elapsedMs;
    for (const [topic, json] of Object.entries(rows)) {
      assert.equal(await read(1, topic), json, topic);
    }
  }
  assert.equal(await read(older.id, "sales"), '"LEGACY"');
});

Deno.test("findEncoder() resolves references and checks in the context of its schema", async () => {
  await using test = setUp();
  const { registry, schemas } = test;
  registry.register("types", toEnum("DEFAULT"));
  registry.register(":.eu:types", toEnum("EU"));
  const { id } = registry.register(":.eu:orders-value", '["null","E"]', {
    references: [{ name: "E", subject: "types", version: 1 }],
  });
  const selectors = [
    { subject: ":.eu:orders-value" },
    { subject: "orders-value" },
    { id },
  ];
  for (const selector of selectors) {
    const encoder = (await schemas.findEncoder(selector))!;
    assert.deepEqual(encoder.encode('"EU"'), frame(id, [2, 2]));
    test.clock.nowMs += RECHECK_INTERVAL_MS;
    await encoder.confirm();
  }
  assert.deepEqual(await schemas.listVersions("orders-value"), {
    subject: ":.eu:orders-value",
    versions: [1],
  });
});

Deno.test("findSubject() follows an association, and refuses to choose among several", async () => {
  await using test = setUp();
  const { registry, schemas } = test;
  assert.equal(await schemas.findSubject(VALUES), "orders-value");
  registry.associate("orders", "value", "shop.Order");
  assert.equal(await schemas.findSubject(VALUES), "shop.Order");
  assert.equal(
    await schemas.findSubject({ ...VALUES, role: "key" }),
    "orders-key",
  );
  registry.associate("orders", "value", ":.eu:shop.Order");
  await assert.rejects(schemas.findSubject(VALUES), {
    details: { kind: "schema_refusal" },
  });
  assert.partialDeepStrictEqual(await schemas.decode(value(frame(1, [2]))), {
    kind: "undecodable",
    fault: "schema",
  });
});

Deno.test("a rule forbids the actions that depend on it", async () => {
  await using test = setUp();
  const rule = {
    name: "r",
    type: "ENCRYPT",
    kind: "TRANSFORM",
    mode: "WRITEREAD",
  };
  const rows: [string, object, string[]][] = [
    ["a field transform", { domainRules: [rule] }, ["read"]],
    ["a payload transform", { encodingRules: [rule] }, []],
    ["a condition", {
      domainRules: [{ ...rule, kind: "CONDITION", mode: "WRITE" }],
    }, ["lookup", "read"]],
    ...[
      { domainRules: [{ ...rule, disabled: true }] },
      { domainRules: [{ ...rule, mode: "READ" }] },
      { domainRules: [rule], enableAt: "NONE" },
      { migrationRules: [{ ...rule, mode: "UPGRADE" }] },
    ].map((
      ruleSet,
    ): [string, object, string[]] => [JSON.stringify(ruleSet), ruleSet, [
      "write",
      "lookup",
      "read",
    ]]),
  ];
  for (const [name, ruleSet, expected] of rows) {
    const { id, guid, subject } = test.registry.register("s", '"int"', {
      ruleSet,
    });
    for (const selector of [{ id }, { id: guid }, { subject }]) {
      const allowed: string[] = [];
      for (const isLookup of [false, true]) {
        const encoder =
          (await test.schemas.findEncoder(selector, { ...VALUES, isLookup }))!;
        try {
          encoder.encode("1");
          allowed.push(isLookup ? "lookup" : "write");
        } catch (error) {
          assert.equal(error.details.kind, "schema_refusal");
        }
      }
      if (await test.read(id) === "1") allowed.push("read");
      assert.deepEqual(allowed, expected, name);
    }
  }
});

Deno.test("openSchemas() repeats a request after a transient status, a bounded number of times", async () => {
  await using test = setUp();
  const { registry, schemas } = test;
  const countRequests = async (status: number, failureCount: number) => {
    registry.requests.length = 0;
    registry.failure = () => {
      if (registry.requests.length >= failureCount) {
        registry.failure = undefined;
      }
      return new Response("", { status });
    };
    const found = await schemas.findEncoder({ subject: "numbers" }).catch(() =>
      undefined
    );
    return [found !== undefined, registry.requests.length];
  };
  for (const status of [408, 429, 500, 502, 503, 504]) {
    assert.deepEqual(await countRequests(status, RETRIES_MAX), [
      true,
      RETRIES_MAX + 1,
    ]);
    assert.deepEqual(await countRequests(status, Infinity), [
      false,
      RETRIES_MAX + 1,
    ]);
  }
  assert.deepEqual(await countRequests(403, 1), [false, 1]);
});
