/** Tests that null, empty, zero and negative values of records survive every native path. */
import assert from "node:assert/strict";
import { Row } from "../../../cli/console/ui/rows.ts";
import { proglog } from "../../cli/support/proglog.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

const utf8 = (text) => new TextEncoder().encode(text);
const text = (bytes) => new TextDecoder().decode(bytes);

/** Returns a record with a key, a value and a timestamp, unless `fields` replace them. */
function createRecord(key, fields = {}) {
  const value = utf8("v");
  return { key: utf8(key), value, headers: [], timestampMs: 7, ...fields };
}

const RECORDS = [
  createRecord("null value", { value: utf8(""), flags: 1 }),
  createRecord("empty value", { value: utf8("") }),
  createRecord("", { flags: 2 }),
  createRecord("", { value: utf8(""), flags: 3 }),
  createRecord("timestamp 0", { timestampMs: 0, flags: 4 }),
  createRecord("timestamp -1", { timestampMs: 0, flags: 8 }),
  createRecord("headers", {
    timestampMs: -14_182_940_000,
    headers: [
      { name: "h", value: utf8(""), isNull: true },
      { name: "h", value: utf8("") },
      { name: "h", value: utf8("x") },
      { name: "", value: utf8(""), isNull: true },
    ],
  }),
];

/** Returns the comparable fields of a record, without the headers that proglog adds. */
function summarize({ key, value, headers, timestampMs, flags = 0 }) {
  const ownHeaders = headers.filter(({ name }) => !name.startsWith("proglog-"))
    .map(({ name, value, isNull }) => [name, isNull ? null : text(value)]);
  return [text(key), text(value), ownHeaders, timestampMs, flags];
}

/** Starts an agent whose log "a" holds `records`, and returns the result of `test`. */
async function withNode(records, test) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_values_" });
  let result;
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(options, async ({ client: connect, address }) => {
      const client = connect();
      const cli = async (line, input = "") => {
        const args = [...line.split(" "), "--insecure", "--addr", address];
        const { code, out, err } = await proglog(args, { input });
        assert.equal(code, 0, err);
        return out;
      };
      const callJson = async (method, request) => {
        const response = await fetch(`http://${address}/log.v1.Log/${method}`, {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify(request),
        });
        const body = await response.json();
        assert.equal(response.status, 200, body.message);
        return body;
      };
      const read = (log, from = 0) =>
        Array.fromAsync(client.records({ log, offset: from }));
      if (records !== undefined) {
        await client.logs.create("a");
        await client.logs.create("b");
        await client.produce(records, { log: "a" });
      }
      result = await test({ client, cli, callJson, read, directory });
    });
    return result;
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Returns the records of the log "a" as Connect JSON. */
async function readJson({ callJson }) {
  const request = { log: "a", batchBytesMax: 65_536 };
  return (await callJson("Consume", request)).records;
}

/** Fails every job of the log "a", and returns the jobs once they are dead letters. */
async function failJobs({ client }) {
  const jobs = [];
  await using work = client.work({ log: "a", queue: "q" });
  for await (const job of work) {
    jobs.push(job);
    await job.dead("test");
    if (jobs.length === RECORDS.length) break;
  }
  const letters = client.records({ log: "a.dead", follow: true });
  let count = 0;
  for await (const _ of letters) if (++count === RECORDS.length) break;
  return jobs;
}

async function restore({ cli, directory }, options) {
  await cli(`backup ${directory}/backup`);
  return await withNode(undefined, async ({ cli, read }) => {
    await cli(`backup restore ${directory}/backup${options}`);
    return await read("a");
  });
}

/** Each path takes the records of the log "a", and returns what comes out. */
const PATHS = {
  "the client": async ({ client, read }) => {
    await client.produce(await read("a"), { log: "b" });
    return await read("b");
  },
  "a batch with a default key": async ({ client, read }) => {
    await client.produce(RECORDS, { log: "b", key: "default" });
    return await read("b");
  },
  "Connect JSON": async (node) => {
    await node.callJson("Produce", { log: "b", records: await readJson(node) });
    return await node.read("b");
  },
  "consume --json | produce --json-input": async ({ cli, read }) => {
    await cli(
      "produce --log b --json-input",
      await cli("consume --log a --json"),
    );
    return await read("b");
  },
  "a copy of a copy": async ({ cli, read }) => {
    await cli("copy --from a --to b");
    await cli("copy --from b --to c");
    return await read("c");
  },
  "the restore of a cluster": (node) => restore(node, ""),
  "the restore of a log": (node) => restore(node, " --log a"),
  "packs and compaction": async ({ client, cli, read }) => {
    await client.logs.alter("b", { compact: true });
    const superseded = createRecord("headers");
    await client.produce([superseded, ...RECORDS], { log: "b" });
    await cli("cluster pack");
    const found = await client.get("headers", { log: "b" });
    assert.deepEqual(summarize(found), summarize(RECORDS.at(-1)));
    return await read("b");
  },
  "a work queue": failJobs,
  "dead letters": async (node) => {
    await failJobs(node);
    return await node.read("a.dead");
  },
  "the inspection of jobs": async (node) => {
    await failJobs(node);
    return await Promise.all(RECORDS.map(async (_, offset) => {
      const lookup = { log: "a", queue: "q", offset, isLetter: true };
      return (await node.client.queues.job(lookup)).record;
    }));
  },
  "requeue": async (node) => {
    await failJobs(node);
    await node.client.queues.requeue("a");
    await using work = node.client.work({ log: "a", queue: "q" });
    const jobs = [];
    for await (const job of work) {
      jobs.push(job);
      await job.done();
      if (jobs.length === RECORDS.length) break;
    }
    return jobs;
  },
};

for (const [name, path] of Object.entries(PATHS)) {
  Deno.test(`null and empty values survive ${name}`, async () => {
    const records = await withNode(RECORDS, path);
    assert.deepEqual(records.map(summarize), RECORDS.map(summarize));
  });
}

Deno.test("Row labels null and empty values", async () => {
  const rows = (await withNode(RECORDS, readJson)).map((record) =>
    new Row(record, { offset: 0, appendTimeMs: 1 })
  );
  assert.deepEqual([rows[0].isTombstone, rows[1].isTombstone], [true, false]);
  assert.equal(rows[2].keyLabel, "(empty)");
  assert.equal(rows[4].timestampLabel, "0 (the Unix epoch)");
  assert.equal(rows[5].timestampLabel, "-1 (none)");
  assert.match(rows[6].timestampLabel, /^1969-07-2/);
  assert.match(rows[6].toJsonLine(), /"timestamp_ms":-14182940000,.*"v"}$/);
  assert.deepEqual(
    rows[6].headerLabels.map(([, value]) => value),
    ["(null)", "(empty)", "x", "(null)"],
  );
});

Deno.test("records without the markers keep their meaning and their JSON", async () => {
  // Field 3 of a header as bytes, as a record that predates the field may have it.
  const legacy = Uint8Array.of(0x5a, 9, 0x5a, 7, 0x1a, 2, 10, 127, 10, 1, 0x68);
  await withNode({ records: legacy, count: 1 }, async (node) => {
    await node.cli(
      "produce --log a --json-input",
      '{"key":"","value":"","timestamp_ms":0,"headers":[{"name":"h","value":null}]}',
    );
    const lines = await node.cli("consume --log a --json");
    assert.equal(
      lines.replaceAll(/"offset":\d,"append_time_ms":\d+,/g, ""),
      '{"headers":[{"name":"h","value":""}],"value":""}\n'.repeat(2),
    );
    for (const offset of [0, 1]) {
      const { record } = await node.callJson("Consume", { log: "a", offset });
      assert.deepEqual(record.headers, [{ name: "h", value: "" }]);
    }
  });
});
