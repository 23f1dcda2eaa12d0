/** Tests the settings, the rules and the lookups of compacted logs against an agent. */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";
import { proglog } from "../../cli/support/proglog.ts";

const text = (bytes) => new TextDecoder().decode(bytes);
const log = "app/users";

async function withClient(test, overrides = {}) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_compacted_" });
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent({ ...options, ...overrides }, ({ client, address }) => {
      const http = async (path, init = {}) => {
        const response = await fetch(`http://${address}${path}`, init);
        return { status: response.status, body: await response.text() };
      };
      const cli = (line, input = "") =>
        proglog([...line.split(" "), "--insecure", "--addr", address], {
          input,
        });
      return test({ client: client(), http, cli, directory });
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

const post = (body) => ({
  method: "POST",
  headers: { "content-type": "application/json" },
  body: JSON.stringify(body),
});

const isUnknownKey = (error) =>
  isProglogError(error, "not_found") && error.details.kind === "unknown_key";

Deno.test("get() returns the newest record, and tells a tombstone from an empty value", async () => {
  await withClient(async ({ client }) => {
    await client.logs.create(log, { compact: true });
    const large = "x".repeat(200_000);
    await client.produce([
      { key: "a", value: "1" },
      { key: "a", value: "2", headers: { h: "v" } },
      { key: "empty", value: "" },
      { key: "deleted", value: "3" },
      { key: "deleted", tombstone: true },
      { key: "large", value: large },
    ], { log });
    for (const consistency of ["local", "leader", "linearizable"]) {
      const { offset, value, headers } = await client.get("a", {
        log,
        consistency,
      });
      assert.deepEqual([offset, text(value), headers.length], [1, "2", 1]);
    }
    assert.equal((await client.get("empty", { log })).value.length, 0);
    assert.equal(text((await client.get("large", { log })).value), large);
    await assert.rejects(client.get("deleted", { log }), isUnknownKey);
    await assert.rejects(client.get("b", { log }), isUnknownKey);
    await assert.rejects(
      client.produce({ key: "a", value: null }, { log }),
      /tombstone: true deletes the key/,
    );
    await assert.rejects(client.get("", { log }), /empty key/);
    await assert.rejects(client.get("a"), /not compacted/);
    await client.trim({ log, before: 2 });
    await assert.rejects(client.get("a", { log }), isUnknownKey);
    await client.logs.rename(log, "renamed");
    await assert.rejects(client.get("empty", { log }), /no topic/);
    assert.equal((await client.get("empty", { log: "renamed" })).offset, 2);
  });
});

Deno.test("GET /v1/key finds keys with reserved characters and binary keys", async () => {
  await withClient(async ({ client, http }) => {
    await client.logs.create(log, { compact: true });
    const keys = ["/a//b/", "..", "a b", "a+b", "#?&=", "%2F", "größe"];
    await client.produce(keys.map((key) => ({ key, value: key })), { log });
    await client.produce(
      { key: Uint8Array.of(0, 255), value: "binary" },
      { log },
    );
    const lookUp = (query) => http(`/v1/key/${log}?${query}`);
    for (const key of keys) {
      assert.deepEqual(await lookUp(new URLSearchParams({ key })), {
        status: 200,
        body: key,
      });
    }
    assert.equal((await lookUp("key=%00%ff&consistency=local")).body, "binary");
    assert.equal((await lookUp("key=a")).status, 404);
    for (
      const query of ["", "key=", "key=a&b", "key=%", "key=a&consistency=x"]
    ) {
      assert.equal((await lookUp(query)).status, 400, query);
    }
  });
});

Deno.test("JSON shows flags only on records that have them", async () => {
  await withClient(async ({ client, http }) => {
    const records = [{ key: "aw==", flags: 1 }, { key: "aw==" }];
    await http("/log.v1.Log/Produce", post({ records }));
    // Field 13 as bytes, as a record that predates the field may have it.
    const legacy = Uint8Array.of(0x5a, 7, 0x6a, 2, 0x0a, 0x7f, 0x0a, 1, 0x76);
    await client.produce({ records: legacy, count: 1 });
    const read = [];
    for (const offset of [0, 1, 2]) {
      const { body } = await http("/log.v1.Log/Consume", post({ offset }));
      const { flags, value } = JSON.parse(body).record;
      read.push([flags, value]);
    }
    assert.deepEqual(read, [[1, ""], [undefined, ""], [undefined, "dg=="]]);
  });
});

Deno.test("a compacted log rejects records without a key, queues and streams", async () => {
  await withClient(async ({ client, http }) => {
    await client.logs.create(log, { compact: true });
    await assert.rejects(
      client.produce([{ key: "a", value: "1" }, "2"], { log }),
      /record 2 of the request has no key/,
    );
    await assert.rejects(client.producer({ log }).send("3"), /has no key/);
    await assert.rejects(
      client.produce({ key: "a", value: "1", tombstone: true }, { log }),
      /tombstone with a value/,
    );
    assert.equal((await client.logs.describe(log)).nextOffset, 0);
    for (const init of [{}, { method: "PUT" }, post({ a: 1 })]) {
      const { status, body } = await http(`/v1/stream/${log}`, init);
      assert.equal(status, 400);
      assert.match(body, /Durable Stream .* compacted/);
    }
    await assert.rejects(client.queues.put({ log, queue: "q" }), /use a queue/);
    await client.logs.alter(log, { compact: false });
    await client.queues.put({ log, queue: "q" });
    assert.equal((await http(`/v1/stream/${log}`)).status, 200);
    await client.queues.put({ queue: "q" });
    await http("/v1/stream/chat", { method: "PUT" });
    const compact = (name) =>
      client.logs.alter(name, { compact: true }, "dry_run");
    await assert.rejects(compact("default"), /queue "q" reads from it/);
    await assert.rejects(compact("chat"), /is a Durable Stream/);
  });
});

Deno.test("logs.alter() validates the compaction labels", async () => {
  await withClient(async ({ client }) => {
    const setLabel = (label, value) =>
      client.logs.alter("default", { labels: { [`proglog.${label}`]: value } });
    await assert.rejects(setLabel("compact", "yes"), /use "on" or "off"/);
    await assert.rejects(setLabel("compact-lag-ms", "5"), /not compacted/);
    const unchanged = await client.logs.alter("default", { compact: false });
    assert.deepEqual(unchanged.log.labels, {});
    await setLabel("compact", "on");
    await assert.rejects(setLabel("tombstone-age-ms", "1d"), /whole number/);
    const off = await client.logs.alter("default", { compact: false });
    assert.deepEqual(off.log.labels, { "proglog.compact": "off" });
    await assert.rejects(setLabel("compact", ""), /Cannot remove/);
  });
});

Deno.test("a dry run shows what enabling and disabling compaction would delete", async () => {
  await withClient(async ({ client }) => {
    await client.logs.create(log, { compact: true });
    for (let n = 0; n < 3; n++) {
      await client.produce({ key: `${n}`, value: "x".repeat(1_000) }, { log });
    }
    const preview = async (changes) =>
      (await client.logs.alter(log, changes, "dry_run")).plan;
    assert.equal((await preview({ retentionBytes: "default" })).records, 0);
    assert.equal((await preview({ retentionBytes: 500 })).records, 2);
    assert.equal((await preview({ compact: false })).records, 2);
    assert.match((await preview({ tombstoneAgeMs: 1 })).remarks[0], /sooner/);
    await client.logs.alter(log, { compact: false, retentionBytes: Infinity });
    assert.match(
      (await preview({ compact: true })).remarks[0],
      /compaction will delete/,
    );
    assert.equal((await client.logs.describe(log)).compact, false);
  }, { retentionBytes: 500 });
});

Deno.test("the CLI writes, prints and copies tombstones, and gets values", async () => {
  await withClient(async ({ cli }) => {
    await cli("topics create a --compact --tombstone-age 2h");
    const created = await cli("topics describe a --partition 0");
    assert.match(created.out, /compaction +on, tombstone age 2 h/);
    await cli("produce --log a --key-separator :", "k:1\nempty:\nlive:2\n");
    assert.equal((await cli("produce --log a --key k --tombstone")).out, "3\n");
    assert.equal((await cli("consume --log a")).out, "1\n\n2\n<tombstone>\n");
    assert.equal((await cli("consume --log a --format %S,")).out, "1,0,1,-1,");
    assert.match(
      (await cli("consume --log a --table")).out,
      /k +<tombstone>\n$/,
    );
    assert.equal((await cli("get live --log a")).out, "2\n");
    const deleted = await cli("get k --log a");
    assert.deepEqual([deleted.code, deleted.out], [1, ""]);
    assert.match(deleted.err, /tombstone at offset 3/);

    const exportLog = async (name) =>
      (await cli(`consume --log ${name} --json`)).out;
    await cli("topics create b");
    await cli("produce --log b --json-input", await exportLog("a"));
    await cli("copy --from a --to c");
    for (const name of ["a", "b", "c"]) {
      const records = (await exportLog(name)).trim().split("\n").map((line) =>
        JSON.parse(line)
      );
      assert.deepEqual(
        records.map(({ value, tombstone }) => [value, tombstone]),
        [["1", undefined], ["", undefined], ["2", undefined], [null, true]],
      );
    }
    assert.equal((await cli("get live --log c")).out, "2\n");
    const nullValue = await cli(
      "produce --log a --json-input",
      '{"key":"live","value":null}',
    );
    assert.match(nullValue.err, /tombstone: true deletes the key/);
    assert.equal((await cli("produce --log a --tombstone")).code, 2);
  });
});

Deno.test("copy and restore keep tombstones, and records without a key from before compaction", async () => {
  await withClient(async ({ client, cli, directory }) => {
    await client.logs.create("a");
    const records = [
      "no key",
      { key: "k", tombstone: true },
      { key: "e", value: "" },
    ];
    await client.produce(records, { log: "a" });
    await client.logs.alter("a", { compact: true });
    const checkCopy = async (client, log) => {
      assert.deepEqual(
        await Array.fromAsync(
          client.records({ log }),
          (record) => record.tombstone ?? text(record.value),
        ),
        ["no key", true, ""],
      );
      await assert.rejects(client.get("k", { log }), isUnknownKey);
    };
    await cli("copy --from a --to b");
    await checkCopy(client, "b");
    await cli(`backup ${directory}/backup`);
    for (const options of ["", " --log a"]) {
      await withClient(async ({ client, cli }) => {
        const { code, err } = await cli(
          `backup restore ${directory}/backup${options}`,
        );
        assert.equal(code, 0, err);
        await checkCopy(client, "a");
      });
    }
  });
});
