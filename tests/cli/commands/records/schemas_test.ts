// Tests of the commands with a schema registry. The expected bytes are written by hand,
// from the specifications of Avro, Protobuf and Confluent's wire format.

import assert from "node:assert/strict";
import { KeyFilter } from "../../../../cli/commands/records/key_filter.ts";
import { FakeRegistry, frame } from "../../../support/fake_registry.ts";
import { TestCluster } from "../../support/cluster.ts";
import { proglog } from "../../support/proglog.ts";
import {
  avroOrder,
  avroString,
  Fixture,
  guidHeader,
  orderJson,
  utf8,
} from "../../support/schema_fixture.ts";

const SHOP_PROTO = `syntax = "proto3"; package shop;
  message Order { int32 id = 1; } message Refund { string why = 1; }`;

Deno.test("consume decodes keys and values with a registry", async (t) => {
  await using fixture = await Fixture.start();
  const { cluster, registry } = fixture;
  const { key, order, keySchema, valueSchema } = await fixture.createOrders(
    "orders",
  );
  await cluster.client.produce([
    { key: key("anna"), value: order(1, "pen") },
    { key: key("ben"), value: order(2, "ink") },
    { key: key("cem"), value: frame(valueSchema.id, [1]) },
    { key: "plain", value: "text" },
    { key: key("anna"), tombstone: true },
  ], { log: "orders" });
  const [pen, ink] = [orderJson(1, "pen"), orderJson(2, "ink")];

  await t.step(
    "in every format, and continues after a bad record",
    async () => {
      const { out, err } = await fixture.run("consume -t orders");
      assert.equal(
        out,
        `${pen}\n${ink}\n\0\0\0\0\x02\x01\ntext\n<tombstone>\n`,
      );
      assert.match(
        err,
        /value at offset 2 of partition 0 is not decoded: .*schema 2/,
      );
      assert.equal(
        await fixture.output("consume -t orders -n 1 --format %n:%k=%v"),
        `orders:"anna"=${pen}`,
      );
      assert.match(
        await fixture.output("consume -t orders --table"),
        /"ben" +\{"id":2/,
      );
      const lines = (await fixture.output("consume -t orders --json")).trim()
        .split("\n").map((line) => JSON.parse(line));
      assert.partialDeepStrictEqual(lines[0], {
        key: '"anna"',
        key_schema_id: keySchema.id,
        value: pen,
        value_schema_id: valueSchema.id,
      });
      assert.match(lines[2].value_schema_error, /schema 2/);
    },
  );

  await t.step("before it filters by key", async () => {
    for (const source of ["--topic orders", "--log orders"]) {
      assert.equal(
        await fixture.output(`consume ${source} -k ben`),
        `${ink}\n`,
      );
      assert.equal(
        await fixture.output(`consume ${source} -k "ben"`),
        `${ink}\n`,
      );
      assert.equal(
        await fixture.output(`consume ${source} -k plain`),
        "text\n",
      );
    }
  });

  await t.step(
    "except for --raw, --translate and a registry of none",
    async () => {
      const bytes = new TextDecoder().decode(order(2, "ink"));
      assert.equal(
        await fixture.output("consume -t orders -k ben --raw"),
        bytes,
      );
      assert.equal(
        await fixture.output("consume -t orders -k ben --translate cat"),
        `${bytes}\n`,
      );
      assert.equal(
        await fixture.output(
          "consume -t orders -o 1 -n 1 --schema-registry none",
        ),
        `${bytes}\n`,
      );
    },
  );

  await t.step("for --exec", async () => {
    const path = `${cluster.directory}/exec`;
    const command = `{ echo "$PROGLOG_RECORD_KEY"; cat; } >> ${path}`;
    await fixture.output("consume -t orders --cursor a -n 1 --exec", [command]);
    await fixture.output(
      "consume -t orders --cursor a -n 1 --exec-batch 5 --exec",
      [command],
    );
    assert.equal(Deno.readTextFileSync(path), `"anna"\n${pen}"ben"\n${ink}\n`);
  });

  await t.step(
    "an outage names the registry, and moves no cursor",
    async () => {
      await fixture.createOrders("sink");
      const readers = [
        "--cursor b",
        "--group g",
        "--cursor c --exec cat --to sink",
      ];
      registry.failure = () => new Response("", { status: 503 });
      for (const reader of ["--follow", ...readers, "--cursor d --exec cat"]) {
        const { code, out, err } = await fixture.run(
          `consume -t orders --timeout 1s ${reader}`,
        );
        assert.deepEqual([code, out], [1, ""]);
        assert.ok(err.includes(registry.url), err);
        assert.doesNotMatch(err, /proglog (status|doctor)/);
      }
      const worker = await fixture.failure(
        "work -t orders --timeout 1s --exec true",
      );
      assert.ok(worker.includes(registry.url), worker);
      const job = await cluster.client.queues.job({
        log: "orders",
        queue: "workers",
        offset: 0,
      });
      assert.partialDeepStrictEqual(job, { state: "ready", attempts: 0 });
      registry.failure = undefined;
      for (
        const reader of ["--cursor b", "--group g", "--cursor c", "--cursor d"]
      ) {
        assert.equal(
          await fixture.output(`consume -t orders -n 1 ${reader}`),
          `${pen}\n`,
        );
      }
    },
  );

  await t.step("only a terminal gets one hint at the option", async () => {
    const args = [
      "consume",
      "-t",
      "orders",
      "--addr",
      cluster.address,
      "--insecure",
    ];
    const env = { PROGLOG_CONFIG_DIR: cluster.directory };
    const { err } = await proglog(args, { env, isTerminal: true });
    assert.equal(err.match(/--schema-registry/g)?.length, 1);
    assert.equal((await proglog(args, { env })).err, "");
  });
});

Deno.test("produce encodes JSON with a registered schema", async (t) => {
  await using fixture = await Fixture.start();
  const { cluster, registry } = fixture;
  const [pen, ink] = [orderJson(1, "pen"), orderJson(2, "ink")];

  await t.step("in every input mode, with one notice", async () => {
    const { order } = await fixture.createOrders("modes");
    const path = `${cluster.directory}/order.json`;
    Deno.writeTextFileSync(
      path,
      '\ufeff{\r\n  "id": 1, "item": "pen"\r\n}\r\n',
    );
    const modes: [string, string?][] = [
      [`produce -t modes ${pen}`],
      [`produce -t modes --file ${path}`],
      ["produce -t modes", `\ufeff${pen}\r\n\r\n`],
      ["produce --log modes --key-separator =", `anna=${pen}\n`],
      ["produce -t modes --json-input", `{"json":${pen}}\n`],
      [`produce -t modes --idempotency-key a ${pen}`],
      [`produce -t modes --job-id a ${pen}`],
      ["produce -t modes --job-id-field item", `${pen}\n`],
      [
        "transact",
        `{"appends":[{"topic":"modes","records":[{"json":${pen}}]}]}`,
      ],
      [
        "transact",
        `{"appends":[{"topic":"modes","newJobs":[{"id":"b","data":${pen}}]}]}`,
      ],
    ];
    for (const [words, input] of modes) {
      const { code, err } = await fixture.run(words, [], input);
      assert.equal(code, 0, err);
      assert.equal(err.match(/encoding .*modes-value/g)?.length, 1, words);
    }
    assert.deepEqual(
      await fixture.storedValues("modes"),
      modes.map(() => order(1, "pen")),
    );
    assert.ok(registry.requests.every((it) => it.startsWith("GET ")));
  });

  await t.step("and chooses partitions from the encoded key", async () => {
    const { key } = await fixture.createOrders("keyed", { partitionCount: 7 });
    for (const name of ["anna", "ben", "42"]) {
      const { offsets } = await cluster.client.topic("keyed").produce({
        key: key(name),
        value: "",
      });
      const out = await fixture.output(`produce -t keyed -k ${name} ${pen}`);
      assert.equal(out, `${offsets[0]!.partition}:${offsets[0]!.offset + 1}\n`);
    }
    await fixture.output(`produce --log keyed/3 ${ink}`);
    assert.equal((await fixture.storedValues("keyed/3")).at(-1)![0], 0);
  });

  await t.step(
    "with the selected version, ID or message, or none",
    async () => {
      const { order, valueSchema } = await fixture.createOrders("chosen");
      registry.register("chosen-value", '"int"');
      const shop = registry.register("shop", SHOP_PROTO, {
        format: "PROTOBUF",
      });
      const produce = "produce -t chosen --value-schema";
      await fixture.output(`${produce} chosen-value:1 ${pen}`);
      await fixture.output(`${produce} ${valueSchema.id} ${ink}`);
      await fixture.output(`${produce} shop#shop.Refund {"why":"x"}`);
      await fixture.output(`${produce} none text`);
      assert.match(
        await fixture.failure(`${produce} shop:2 {}`),
        /has no version 2 of subject shop/,
      );
      assert.match(
        await fixture.failure(`${produce} shop --schema-registry none {}`),
        /requires --schema-registry/,
      );
      assert.deepEqual(await fixture.storedValues("chosen"), [
        order(1, "pen"),
        order(2, "ink"),
        frame(shop.id, [2, 2, 0x0a, 1, 0x78]),
        utf8.encode("text"),
      ]);
    },
  );

  await t.step(
    "and names the line, the field and what was written",
    async () => {
      const { order } = await fixture.createOrders("bad");
      const bad = '{"id":"x","item":"pen"}';
      const ofLine = await fixture.failure(
        "produce -t bad",
        [],
        `${pen}\n${bad}\n${ink}\n`,
      );
      assert.match(ofLine, /value of line 2 with subject bad-value: id: /);
      assert.match(ofLine, /lines 1 to 1 are in the topic/);
      const indented = `{"json":${ink}}\n{\n "json":${bad}\n}\n`;
      assert.match(
        await fixture.failure("produce -t bad --json-input", [], indented),
        /lines 1 to 1 [^]*object on line 2/,
      );
      assert.match(
        await fixture.failure(`produce -t bad --batch 1 ${pen} ${bad}`),
        /nothing was appended[^]*record 2/,
      );
      assert.deepEqual(await fixture.storedValues("bad"), [
        order(1, "pen"),
        order(2, "ink"),
      ]);
    },
  );

  await t.step("and --follow stops at a line that does not fit", async () => {
    const { order } = await fixture.createOrders("followed");
    const path = `${cluster.directory}/orders.log`;
    Deno.writeTextFileSync(path, `${pen}\n\n${ink}\n{}\n${pen}\n`);
    const options = ["--follow", path, "--schema-registry", registry.url];
    const follow = () =>
      cluster.run(["produce", "-t", "followed", ...options], {
        XDG_STATE_HOME: cluster.directory,
      });
    for (let run = 0; run < 2; run++) {
      const { code, err } = await follow();
      assert.equal(code, 1);
      assert.match(err, /Stopped at byte 45 of .*orders.log.*: id: /);
    }
    assert.deepEqual(await fixture.storedValues("followed"), [
      order(1, "pen"),
      order(2, "ink"),
    ]);
    // The second unfit line ends the command. The first is skipped as the manual says.
    Deno.writeTextFileSync(path, `${pen}\n\n${ink}\n  \n${pen}\n{}\n`);
    const { err } = await follow();
    assert.doesNotMatch(err, /missing or repeated/);
    assert.deepEqual(await fixture.storedValues("followed"), [
      order(1, "pen"),
      order(2, "ink"),
      order(1, "pen"),
    ]);
  });

  await t.step("and restores the output of consume --json", async () => {
    const { key, order, keySchema, valueSchema } = await fixture.createOrders(
      "from",
    );
    const shop = registry.register("shop", SHOP_PROTO, { format: "PROTOBUF" });
    await fixture.createOrders("to");
    await cluster.client.produce([
      { key: key("anna"), value: order(1, "pen") },
      { value: frame(shop.id, [2, 2, 0x0a, 1, 0x78]) },
      { value: frame(valueSchema.id, [2]) },
      { value: Uint8Array.of(0xff) },
      { key: key("anna"), tombstone: true },
      {
        key: Uint8Array.from(avroString("ben")),
        value: Uint8Array.from(avroOrder(2, "ink")),
        headers: [
          guidHeader("value", valueSchema.guid),
          { name: "trace", value: "1" },
          { name: "__key_schema_id", value: frame(keySchema.id, []) },
        ],
      },
    ], { log: "from" });
    const original = await fixture.stored("from");
    const decoded = await fixture.output("consume -t from --json");
    const undecoded = await fixture.output(
      "consume -t from --json --schema-registry none",
    );
    assert.match(
      await fixture.failure(
        "produce -t to --json-input --schema-registry none",
        [],
        decoded,
      ),
      /line 1: .*"value_schema_id" .*--schema-registry/,
    );
    await fixture.output("produce -t to --json-input", [], decoded + undecoded);
    assert.deepEqual(await fixture.stored("to"), [...original, ...original]);
    await fixture.output(
      "produce -t from",
      [],
      await fixture.output("consume -t from -n 1"),
    );
    assert.deepEqual(
      (await fixture.storedValues("from")).at(-1),
      order(1, "pen"),
    );
  });

  await t.step("as does the output of a transform or a worker", async () => {
    const source = await fixture.createOrders("source");
    const { key, order } = await fixture.createOrders("target");
    await cluster.client.produce(
      { key: source.key("anna"), value: source.order(1, "pen") },
      { log: "source" },
    );
    const transform = "consume -t source --cursor t -n 1 --to target --exec";
    assert.match(
      await fixture.failure(transform, ["echo {}"]),
      /line 1 of the command's output.*: id: /,
    );
    await fixture.output(transform, ["sed s/pen/ink/"]);
    // The second job stops the worker with the status of a missing command.
    await cluster.client.produce({ key: "stop", value: "" }, { log: "source" });
    const script = `${cluster.directory}/job.sh`;
    Deno.writeTextFileSync(script, '#!/bin/sh\nsed s/pen/cup/\nrm "$0"\n', {
      mode: 0o755,
    });
    await fixture.failure(`work -t source --to target --exec ${script}`);
    assert.partialDeepStrictEqual(await fixture.stored("target"), [
      { key: key("anna"), value: order(1, "ink") },
      { key: key("anna"), value: order(1, "cup") },
    ]);
  });
});

Deno.test("KeyFilter.matches() compares decoded keys as JSON", () => {
  const cases: [string, string, boolean][] = [
    ['{ "b": [1], "a": "x" }', '{"a":"x","b":[1]}', true],
    ['{"a":"y"}', '{"a":"x"}', false],
    ["9007199254740993", "9007199254740993", true],
    ["9007199254740993", "9007199254740992", false],
    ["42", '"42"', true],
    ['"42"', "42", false],
  ];
  for (const [typed, json, expected] of cases) {
    const key = {
      kind: "decoded",
      json,
      format: "AVRO",
      schema: { id: 1 },
    } as const;
    assert.equal(
      new KeyFilter(typed).matches(new Uint8Array(), key),
      expected,
      `${typed} and ${json}`,
    );
  }
});

Deno.test("get finds a key under any version of its schema", async () => {
  await using fixture = await Fixture.start();
  const settings = {
    partitionCount: 3,
    configs: { "cleanup.policy": "compact" },
  };
  const { key, order, keySchema } = await fixture.createOrders(
    "users",
    settings,
  );
  const second = fixture.registry.register("users-key", { type: "string" });
  await fixture.cluster.client.topic("users").produce([
    { key: key("anna"), value: order(1, "pen") },
    { key: frame(second.id, avroString("42")), value: order(2, "ink") },
    {
      key: Uint8Array.from(avroString("cem")),
      value: order(3, "cup"),
      headers: [guidHeader("key", keySchema.guid)],
    },
    { key: "plain", value: "text" },
  ]);
  const get = (words: string) => fixture.output(`get -t users ${words}`);
  assert.equal(await get("anna"), `${orderJson(1, "pen")}\n`);
  assert.equal(await get("42"), `${orderJson(2, "ink")}\n`);
  assert.equal(await get("cem"), `${orderJson(3, "cup")}\n`);
  assert.equal(await get("plain"), "text\n");
  assert.equal(
    await get("anna --raw"),
    new TextDecoder().decode(order(1, "pen")),
  );
  assert.equal(
    JSON.parse(await get("anna --json")).key_schema_id,
    keySchema.id,
  );
  assert.match(
    await fixture.failure("get -t users dora"),
    /no record with this key/,
  );

  await fixture.output("produce -t users -k 42 --tombstone");
  await fixture.failure("get -t users 42");
  // The two versions encode a key differently, and the tombstone has only one form.
  await fixture.cluster.client.topic("users").produce([
    { key: key("eve"), value: order(5, "map") },
  ]);
  const withoutSchema = '{"key":"eve","tombstone":true}\n';
  await fixture.failure("produce -t users --json-input", [], withoutSchema);
  assert.equal(await get("eve"), `${orderJson(5, "map")}\n`);
  await fixture.output("produce -t users -k eve --tombstone");
  await assert.rejects(fixture.cluster.client.topic("users").get(key("eve")), {
    code: "not_found",
  });
  const claim = (name: string) =>
    `{"appends":[{"topic":"users","expectKeys":[{"key":"${name}","absent":true}],"records":[{"key":"${name}","json":${
      orderJson(4, "hat")
    }}]}]}`;
  await fixture.output("transact", [], claim("dora"));
  await fixture.failure("transact", [], claim("dora"));
  // Only the older version has this key, also after its deletion.
  fixture.registry.softDelete(keySchema);
  await fixture.failure("transact", [], claim("anna"));
  assert.equal(await get("anna"), `${orderJson(1, "pen")}\n`);
  await fixture.output(
    "transact",
    [],
    '{"appends":[{"topic":"users","records":[{"key":"anna","tombstone":true}]}]}',
  );
  await fixture.output("transact", [], claim("anna"));
  assert.equal(await get("dora"), `${orderJson(4, "hat")}\n`);
});

Deno.test("a registry's login comes from a file or the URL, and is never printed", async () => {
  await using cluster = await TestCluster.start();
  await using registry = new FakeRegistry({ login: "anna:s3cret/é" });
  registry.register("default-value", '"int"');
  const url = registry.url.replace("//", "//anna:s3cret%2F%C3%A9@");
  const path = `${cluster.directory}/login`;
  Deno.writeTextFileSync(path, "\ufeffanna:s3cret/é\r\n");
  const run = async (words: string, code: number): Promise<string> => {
    const result = await cluster.run(words.split(" "));
    assert.equal(result.code, code, `${words}: ${result.err}`);
    assert.doesNotMatch(result.out + result.err, /s3cret/, words);
    return result.out;
  };
  await run(`produce 1 --schema-registry ${registry.url}`, 1);
  await run(
    `produce 1 --schema-registry ${registry.url} --schema-registry-login-file ${path}`,
    0,
  );
  await run(`config context add team schema-registry=${url}`, 0);
  assert.equal(await run("consume --context team", 0), "1\n");
  await run("config context show team", 0);
  await run("config context show team --json", 0);
  await run("config context list --json", 0);
  await run("config show consume --context team", 0);
  await run(`consume --schema-registry ${url} --schema-registry none`, 2);
  await run(`consume --schema-registry ${url}?x`, 2);
  await run("consume --schema-registry anna:s3cret@127.0.0.1", 2);
  await run("consume --schema-registry http://127.0.0.1:1/s3cret@127.0.0.1", 2);
});

Deno.test("consume --key finds what produce has written under each version of the key", async () => {
  await using fixture = await Fixture.start();
  await fixture.cluster.client.topics.create("ids");
  const id = { name: "id", type: "long" };
  const region = { name: "region", type: "string", default: "eu" };
  const produce = (key: string) =>
    fixture.output(`produce -t ids -k ${key} text`);
  for (const fields of [[id], [id, region]]) {
    fixture.registry.register("ids-key", {
      type: "record",
      name: "Key",
      fields,
    });
    await produce('{"id":1}');
    await produce('{"id":2}');
  }
  await produce('{"id":1,"region":"us"}');
  assert.equal(
    await fixture.output('consume -t ids --key {"id":"1"} --format %o,'),
    "0,2,",
  );
});

Deno.test("consume --key and get say why a key could not be compared", async () => {
  await using fixture = await Fixture.start();
  const configs = { "cleanup.policy": "compact" };
  await fixture.cluster.client.topics.create("lost", { configs });
  await fixture.cluster.client.topic("lost").produce([
    { key: frame(99, avroString("anna")), value: "text" },
  ]);
  for (const format of ["", " --json", " --raw"]) {
    const { out, err } = await fixture.run(`consume -t lost -k anna${format}`);
    assert.equal(out, "");
    assert.match(err, /the key at offset 0.*schema 99/);
  }
  assert.match(
    await fixture.failure("get -t lost anna"),
    /no subject lost-key/,
  );
});

Deno.test("produce --follow stops when the registry gives its schema's ID to another schema", async () => {
  await using fixture = await Fixture.start();
  const { cluster, registry } = fixture;
  const { order } = await fixture.createOrders("orders");
  const path = `${cluster.directory}/orders.log`;
  Deno.writeTextFileSync(path, `${orderJson(1, "pen")}\n`);
  const options = ["--follow", path, "--schema-registry", registry.url];
  const following = cluster.run(["produce", "-t", "orders", ...options], {
    XDG_STATE_HOME: cluster.directory,
  });
  await fixture.output("consume -t orders --follow --count 1");
  registry.failure = () => Response.json({ id: 1, schema: '"boolean"' });
  const { code, err } = await following;
  assert.equal(code, 1);
  assert.match(err, /now has another schema/);
  assert.deepEqual(await fixture.storedValues("orders"), [order(1, "pen")]);
});

Deno.test("consume --key says that a key does not fit the schema of the records", async () => {
  await using fixture = await Fixture.start();
  fixture.registry.register("numbers-key", '"int"');
  await fixture.output("topics create numbers");
  await fixture.output("produce -t numbers -k 5 five");
  const { code, out, err } = await fixture.run("consume -t numbers -k 5x");
  assert.deepEqual([code, out], [0, ""]);
  assert.match(err, /the key does not fit schema 1/);
});

Deno.test("transact says how to write an object as a value or a key", async () => {
  await using fixture = await Fixture.start();
  await fixture.createOrders("orders");
  const fail = (record) =>
    fixture.failure(
      "transact",
      [],
      JSON.stringify({ appends: [{ topic: "orders", records: [record] }] }),
    );
  assert.match(await fail({ value: { id: 1 } }), /in the field "json"/);
  assert.match(
    await fixture.failure(
      "produce -t orders --json-input",
      [],
      '{"key":9007199254740993,"json":{}}\n',
    ),
    /got a number.* as a string/,
  );
  assert.match(
    await fail({ key: { id: 1 }, json: {} }),
    /write it as a string\./,
  );
});
