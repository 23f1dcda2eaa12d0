/** Tests reading by key, from the client through gRPC to the agent's filter. */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import { filterChunk } from "../../../net/service/records/fetch_stream.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";
import { fc } from "../../support/property.ts";

const utf8 = (text) => new TextEncoder().encode(text);
const text = (bytes) => new TextDecoder().decode(bytes);

async function withClient(test) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_keys_" });
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(
      options,
      (running) => test(running.client(), running.address),
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

Deno.test("filterChunk() covers every offset once and keeps each record's time", async () => {
  const record = fc.record({
    key: fc.constantFrom("", "a", "ab", "b"),
    isLater: fc.boolean(),
  });
  await fc.assert(fc.property(
    fc.array(record, { minLength: 1, maxLength: 30 }),
    fc.constantFrom("", "a", "c"),
    fc.constantFrom("first", "all"),
    (inputs, key, appendTimes) => {
      let timeMs = 100;
      const rows = inputs.map((input, index) => ({
        ...input,
        offset: 7 + index,
        timeMs: index > 0 && input.isLater ? ++timeMs : timeMs,
      }));
      const chunk = {
        baseOffset: 7,
        count: rows.length,
        appendTimeMs: 100,
        laterTimes: rows.flatMap(({ isLater, timeMs }, first) =>
          first > 0 && isLater ? { first, appendTimeMs: timeMs } : []
        ),
        buffer: encodeRecords(
          rows.map(({ key, offset }) => ({
            key: utf8(key),
            value: utf8(`${offset}`),
          })),
        ),
        recordsStart: 0,
      };
      let next = 7;
      const offsets = [];
      for (
        const { batch, selection } of filterChunk(chunk, utf8(key), {
          appendTimes,
        })
      ) {
        assert.equal(batch.baseOffset, next);
        next = selection.resumeOffset;
        const records = decodeRecords(batch.buffer);
        assert.equal(records.length, batch.count);
        for (const [index, { value }] of records.entries()) {
          const offset = batch.baseOffset + selection.offsetDeltas[index];
          assert.equal(text(value), `${offset}`);
          if (index === 0 || appendTimes === "all") {
            assert.equal(batch.appendTimeMs, rows[offset - 7].timeMs);
          }
          offsets.push(offset);
        }
      }
      assert.equal(next, 7 + rows.length);
      assert.deepEqual(
        offsets,
        rows.filter((row) => row.key === key).map((row) => row.offset),
      );
    },
  ));
});

Deno.test("records() with a key returns the matching records at their offsets", () =>
  withClient(async (client) => {
    const keyAt = (offset) =>
      offset % 1_000 === 3 ? "anna" : offset % 2 ? "annb" : "";
    const records = Array.from({ length: 4_000 }, (_, offset) => ({
      key: keyAt(offset),
      value: `${offset}`.padEnd(200),
    }));
    await client.produce(records);
    for (const key of ["anna", "annb", "", "nobody"]) {
      const read = [];
      for await (
        const record of client.records({ key, offset: 2, batchBytesMax: 1 })
      ) read.push([record.offset, Number(text(record.value))]);
      const expected = [...records.keys()].slice(2).filter((offset) =>
        keyAt(offset) === key
      );
      assert.deepEqual(read, expected.map((offset) => [offset, offset]));
    }
  }));

Deno.test("a follower by key receives later matches, and fails if the log is deleted", () =>
  withClient(async (client) => {
    await client.logs.create("users");
    await client.produce([{ key: "bob", value: "1" }], { log: "users" });
    const records = client.records({ log: "users", key: "anna", follow: true });
    const first = records.next();
    await client.produce([
      { key: "bob", value: "2" },
      { key: "anna", value: "3" },
    ], { log: "users" });
    assert.equal((await first).value.offset, 2);
    const failure = assert.rejects(records.next(), { code: "not_found" });
    await client.logs.delete("users");
    await failure;
  }));

Deno.test("the agent sends only matching records, and rejects a key without batches", () =>
  withClient(async (client, address) => {
    await client.produce([
      { key: "a", value: "1" },
      { key: "b", value: "2" },
      { key: "c", value: "3" },
    ]);
    const post = async (method, request) => {
      const response = await fetch(`http://${address}/log.v1.Log/${method}`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({
          key: btoa("b"),
          atEnd: "AT_END_STOP",
          ...request,
        }),
      });
      return await response.text();
    };
    const { records, offsetDeltas, resumeOffset } = JSON.parse(
      await post("ConsumeStream", { batchBytesMax: 1_000 }),
    );
    assert.deepEqual(
      [records.map(({ value }) => atob(value)), offsetDeltas, resumeOffset],
      [["2"], [1], "3"],
    );
    assert.match(await post("ConsumeStream", {}), /Cannot filter by key/);
    assert.match(
      await post("Consume", { batchBytesMax: 1_000 }),
      /Cannot filter by key/,
    );
  }));
