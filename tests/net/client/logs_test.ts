/** Tests the log management API against a real agent. */
import assert from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { ProglogClient } from "../../../net/client/mod.ts";
import {
  ListLogsRequestSchema,
  ListLogsResponseSchema,
  LogOrder,
} from "../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

/**
 * Runs `test` against a new agent. If `after` is given, it then restarts the
 * agent and runs `after`.
 */
async function withClient(
  test: (client: ProglogClient) => Promise<void>,
  after?: (client: ProglogClient) => Promise<void>,
  segmentBytesMax = 1_000_000,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_logs_" });
  try {
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      segmentBytesMax,
    };
    await withAgent(options, ({ client }) => test(client()));
    if (after === undefined) return;
    await withAgent(options, ({ client }) => after(client()));
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

function readValues(client: ProglogClient, log: string): Promise<string[]> {
  return Array.fromAsync(
    client.records({ log, start: "earliest" }),
    ({ value }) => new TextDecoder().decode(value),
  );
}

Deno.test("each log has its own offsets and records, also after a restart", async () => {
  const names = ["orders/eu", "orders/us", "sensors/7"];
  const check = async (client: ProglogClient) => {
    for (const log of names) {
      const values = await readValues(client, log);
      assert.equal(values.length, 10);
      assert.ok(values.every((value) => value.startsWith(log)));
      const info = await client.logs.describe(log);
      assert.equal(info.nextOffset, 10);
      assert.ok(info.sizeBytes > 0 && info.createdMs !== undefined);
    }
    assert.deepEqual(await readValues(client, "default"), ["plain"]);
    const orders = client.logs.list({ prefix: "orders/" });
    assert.deepEqual(
      await Array.fromAsync(orders, ({ name }) => name),
      ["orders/eu", "orders/us"],
    );
  };
  await withClient(async (client) => {
    for (const name of names) await client.logs.create(name);
    const numbers = Array.from({ length: 5 }, (_, n) => n);
    await Promise.all(
      names.flatMap((log) =>
        numbers.map((n) => client.produce([`${log} ${n}`, `${log} b`], { log }))
      ),
    );
    await client.produce("plain");
    await check(client);
  }, check);
});

Deno.test("ListLogs orders logs by size, last append or name", async () => {
  await withClient(async (client) => {
    const names = ["a", "b", "c"];
    for (const name of names) await client.logs.create(name);
    await client.produce("x".repeat(5_000), { log: "b" });
    await client.produce("x".repeat(500), { log: "a" });
    const listNames = async (order: LogOrder, limit = 0) => {
      const request = create(ListLogsRequestSchema, { order, limit });
      const bytes = await client.proxyUnary(
        "/proglog.v1.Logs/List",
        toBinary(ListLogsRequestSchema, request),
        { isRepeatable: "yes" },
      );
      return fromBinary(ListLogsResponseSchema, bytes).logs
        .map(({ name }) => name);
    };
    assert.deepEqual(await listNames(LogOrder.SIZE, 2), ["b", "a"]);
    assert.deepEqual(await listNames(LogOrder.APPENDED, 1), ["a"]);
    assert.deepEqual(await listNames(LogOrder.NAME), [...names, "default"]);
    assert.equal((await listNames(LogOrder.SIZE)).length, 4);
  });
});

Deno.test("ListLogs by size counts the logs whose labels do not fit", async () => {
  await withClient(async (client) => {
    const labels = Object.fromEntries(
      Array.from({ length: 32 }, (_, n) => [`label${n}`, "x"]),
    );
    await Promise.all(Array.from({ length: 130 }, async (_, n) => {
      await client.logs.create(`log${n}`, { labels });
      await client.produce("x", { log: `log${n}` });
    }));
    const request = { order: LogOrder.SIZE, limit: 130 };
    const { logs, omittedCount } = fromBinary(
      ListLogsResponseSchema,
      await client.proxyUnary(
        "/proglog.v1.Logs/List",
        toBinary(ListLogsRequestSchema, create(ListLogsRequestSchema, request)),
        { isRepeatable: "yes" },
      ),
    );
    assert.deepEqual([logs.length, omittedCount], [125, 5]);
  });
});

Deno.test("describe() reports the lowest offset and size after a trim, also after a restart", async () => {
  const assertTrimmed = async (client: ProglogClient) => {
    const { lowestOffset, nextOffset, sizeBytes } = await client.logs.describe(
      "default",
    );
    assert.ok(lowestOffset > 0 && lowestOffset <= 8, `${lowestOffset}`);
    assert.equal(nextOffset, 10);
    assert.ok(sizeBytes < 5_000, `${sizeBytes} bytes`);
  };
  await withClient(
    async (client) => {
      for (let n = 0; n < 10; n++) await client.produce("x".repeat(1_000));
      await client.trim({ log: "default", before: 8 });
      await assertTrimmed(client);
    },
    assertTrimmed,
    1_500,
  );
});

Deno.test("trim() with a date deletes the records appended before it", async () => {
  await withClient(async (client) => {
    for (const value of ["old", "older", "new"]) {
      await client.produce(value);
      // Give each record a different append time.
      await new Promise((resolve) => setTimeout(resolve, 2));
    }
    const records = await Array.fromAsync(
      client.records({ start: "earliest", appendTimes: "all" }),
    );
    const before = new Date(records[2]?.appendTimeMs ?? 0);
    const request = { log: "default", before };
    const { plan } = await client.trim({ ...request, mode: "dry_run" });
    assertText("the plan of a trim by date", plan.change);
    assert.equal((await readValues(client, "default")).length, 3);
    await client.trim(request);
    assert.deepEqual(await readValues(client, "default"), ["new"]);
  });
});

Deno.test("trim() rejects an offset beyond the end of the log, and a future date", async () => {
  await withClient(async (client) => {
    await client.produce(["a", "b", "c"]);
    const trim = (before: number | Date, mode: "do" | "dry_run" = "do") =>
      client.trim({ log: "default", before, mode });
    for (const before of [4, 1_767_225_600, Date.now()]) {
      for (const mode of ["do", "dry_run"] as const) {
        await assert.rejects(trim(before, mode), {
          code: "offset_out_of_range",
          message: new RegExp(`"default" before offset ${before}: .* is 3$`),
        });
      }
    }
    await assert.rejects(trim(new Date(Date.now() + 3_600_000)), {
      code: "invalid_argument",
      message: /that time is in the future/,
    });
    assert.deepEqual(await readValues(client, "default"), ["a", "b", "c"]);
    assert.equal((await trim(3)).lowestOffset, 3);
    assert.deepEqual(await readValues(client, "default"), []);
  });
});

Deno.test("the error for a missing log suggests the most similar name", async () => {
  await withClient(async (client) => {
    await client.logs.create("orders/eu");
    const suggestion = {
      code: "not_found",
      message: /did you mean "orders\/eu"/,
    };
    await assert.rejects(client.produce("x", { log: "order/eu" }), suggestion);
    await assert.rejects(readValues(client, "order/eu"), suggestion);
    await assert.rejects(client.logs.describe("order/eu"), suggestion);
    await assert.rejects(client.logs.create("orders/eu"), {
      code: "already_exists",
    });
  });
});

Deno.test("delete() previews its effect, and deletes the records and cursors", async () => {
  await withClient(async (client) => {
    const log = "orders/eu";
    await client.logs.create(log, { labels: { site: "north" } });
    await client.produce(["a", "b"], { log });
    await client.cursors.put({ log, cursor: "billing" });
    await client.cursors.put({ cursor: "billing" });
    const plan = await client.logs.delete(log, "dry_run");
    assert.deepEqual([plan.records, plan.done], [2, false]);
    assert.deepEqual(plan.cursors.map(({ skipped }) => skipped), [2]);
    assert.equal((await readValues(client, log)).length, 2);
    await client.logs.delete(log);
    await assert.rejects(client.produce("x", { log }), { code: "not_found" });
    const left = await Array.fromAsync(client.cursors.list());
    assert.deepEqual(left.map((cursor) => cursor.log), ["default"]);
    // A new log with the same name starts empty.
    await client.logs.create(log);
    assert.deepEqual(await readValues(client, log), []);
    assert.equal((await client.produce("new", { log })).offset, 0);
  });
});

Deno.test("alter() rejects an expiry time in the past, which would delete the log", async () => {
  await withClient(async (client) => {
    await client.logs.create("session");
    await client.produce(["a", "b"], { log: "session" });
    // The value is in seconds, but the label takes milliseconds.
    const labels = { "stream.ends-ms": "1767225600" };
    await assert.rejects(client.logs.alter("session", { labels }), {
      code: "invalid_argument",
      message: /already have expired/,
    });
    const { plan } = await client.logs.alter("session", { labels }, "dry_run");
    assert.equal(plan.records, 2);
    const { labels: kept } = await client.logs.describe("session");
    assert.deepEqual(kept, {});
  });
});

Deno.test('retention limits treat 0 and Infinity as unlimited, and can be reset to "default"', async () => {
  await withClient(async (client) => {
    for (const none of [0, Infinity]) {
      const limits = { retentionBytes: none, retentionMs: none };
      const { name } = await client.logs.create(`none/${none}`, limits);
      const { retentionBytes, retentionMs } = await client.logs.describe(name);
      assert.deepEqual([retentionBytes, retentionMs], [Infinity, Infinity]);
    }
    const { log } = await client.logs.alter("none/0", {
      retentionBytes: "default",
    });
    assert.equal(log.retentionBytes, "default");
  });
});

Deno.test("delete() lists the 100 cursors that lose the most records, and counts all of them", async () => {
  await withClient(async (client) => {
    await client.logs.create("a");
    await client.produce(["1", "2"], { log: "a" });
    const names = Array.from({ length: 120 }, (_, n) => `c${1_000 + n}`);
    await Promise.all(
      names.map((cursor, n) =>
        client.cursors.put({ log: "a", cursor, offset: n < 20 ? 1 : 0 })
      ),
    );
    const { cursors, cursorCount } = await client.logs.delete("a", "dry_run");
    assert.deepEqual(cursors.map(({ cursor }) => cursor), names.slice(20));
    assert.equal(cursorCount, 120);
  });
});

Deno.test("rename() keeps the log's records and cursors", async () => {
  await withClient(async (client) => {
    await client.logs.create("a");
    await client.produce("one", { log: "a" });
    await client.cursors.put({ log: "a", cursor: "billing" });
    await client.logs.rename("a", "b");
    assert.deepEqual(await readValues(client, "b"), ["one"]);
    const { lagRecords } = await client.cursors.get({
      log: "b",
      cursor: "billing",
    });
    assert.equal(lagRecords, 1);
    await assert.rejects(client.logs.describe("a"), { code: "not_found" });
  });
});

Deno.test("a following consumer fails with not_found when its log is renamed", async () => {
  await withClient(async (client) => {
    await client.logs.create("a");
    await client.produce("one", { log: "a" });
    const reader = client.records({
      log: "a",
      start: "earliest",
      follow: true,
    });
    assert.equal((await reader.next()).done, false);
    await client.logs.rename("a", "secret/a");
    await client.logs.create("a");
    await client.produce("two", { log: "secret/a" });
    await assert.rejects(reader.next(), { code: "not_found" });
  });
});

Deno.test("a following consumer fails with not_found when its log is deleted", () =>
  withClient(async (client) => {
    await client.logs.create("orders");
    await client.produce("one", { log: "orders" });
    const records = client.records({ log: "orders", follow: true });
    await records.next();
    const next = records.next();
    await client.logs.delete("orders");
    const deadline = AbortSignal.timeout(5_000);
    const timeout = new Promise((_, reject) =>
      deadline.addEventListener(
        "abort",
        () => reject(new Error("the consumer is still waiting")),
      )
    );
    await assert.rejects(Promise.race([next, timeout]), { code: "not_found" });
  }));
