/** Tests that a transform adapts its batches to each limit. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { BatchLimit } from "../../../net/client/transform.ts";
import { read, text, withClient } from "../service/atomic_writes/fixture.ts";

const CURSOR = { log: "in", cursor: "c" };
const VALUES = Array.from({ length: 8 }, (_, n) => `${n}`);
const OVERSIZED = { log: "out", records: new Uint8Array(5 * 1024 * 1024) };

function copy(records) {
  return records.map((record) => ({ log: "out", records: text(record) }));
}

/** Handlers that fail for large batches, and the code of the resulting warning. */
const CASES = {
  "one append for each record": { handler: copy },
  "a handler that empties its argument": {
    handler: (records) => copy(records.splice(0)),
  },
  "too many bytes": {
    code: "too_large",
    handler: (records) => records.length > 2 ? [OVERSIZED] : copy(records),
  },
  "too many appends": {
    code: "too_large",
    handler: (records) =>
      records.length > 2
        ? Array.from(
          { length: 101 },
          (_, n) => ({ log: `log${n}`, records: "x" }),
        )
        : copy(records),
  },
  "one condition for each record": {
    code: "invalid_argument",
    handler: (records) =>
      copy(records).map((append) => ({
        ...append,
        expectNextOffset: Number(append.records),
      })),
  },
  "a limit of the handler": {
    code: "too_large",
    handler: (records) =>
      records.length > 2
        ? Promise.reject(new ProglogError("too_large", "limit"))
        : copy(records),
  },
  "a handler that outlasts the lease": {
    code: "fenced",
    async handler(records, fixture) {
      if (records.length > 2) {
        await fixture.sleep(1_000);
        await fixture.client.cursors.reset({
          ...CURSOR,
          offset: records[0].offset,
        });
      }
      return copy(records);
    },
  },
};

for (const [name, { handler, code }] of Object.entries(CASES)) {
  Deno.test(`transform() processes a backlog despite ${name}`, () =>
    withClient(async (client, fixture) => {
      await client.produce(VALUES, { log: "in" });
      const stop = new AbortController();
      const codes: string[] = [];
      let remainingCount = VALUES.length;
      await client.transform({
        ...CURSOR,
        leaseMs: 1_000,
        signal: stop.signal,
        onWarning: (warning) => codes.push(warning.code),
        onCommit: (count) => (remainingCount -= count) === 0 && stop.abort(),
      }, (records) => handler(records, fixture));
      assert.deepEqual(await read(client, "out"), VALUES);
      assert.deepEqual(codes, code ? [code] : []);
    }));
}

Deno.test("transform() fails at a single record whose output is too large", () =>
  withClient(async (client) => {
    await client.produce(VALUES, { log: "in" });
    const running = client.transform(
      { ...CURSOR, onWarning: () => undefined },
      (records) =>
        records.some(({ offset }) => offset === 5)
          ? [OVERSIZED]
          : copy(records),
    );
    await assert.rejects(running, { code: "too_large" });
    assert.deepEqual(await read(client, "out"), VALUES.slice(0, 5));
  }));

Deno.test("BatchLimit rarely exceeds a lasting limit, and recovers once it is gone", () => {
  const limit = new BatchLimit(1_000);
  let failureCount = 0;
  for (let batch = 0; batch < 10_000; batch++) {
    if (limit.recordsMax <= 100) limit.recordCommit(limit.recordsMax);
    else {
      failureCount += 1;
      limit.shrinkTo(limit.recordsMax / 2);
    }
  }
  assert.ok(failureCount < 25, `${failureCount} batches failed`);
  for (let batch = 0; batch < 2_500; batch++) {
    limit.recordCommit(limit.recordsMax);
  }
  assert.equal(limit.recordsMax, 1_000);
});
