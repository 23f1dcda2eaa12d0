/** Tests how the client treats unknown properties and null options. */
import assert from "node:assert/strict";
import { createClient, type ProglogClient } from "../../../net/client/mod.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";
import { captureWarnings } from "../../support/warnings.ts";

/** Bypasses the type checker, as a JavaScript program does. */
const js = (value: unknown) => value as never;
const log = "orders";
const cursor = "billing";

/**
 * Runs `test` against a log "orders" that has three records and a cursor at
 * offset 1.
 */
async function withOrders(test: (client: ProglogClient) => Promise<void>) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_options_" });
  try {
    await withAgent(
      agentOptions(directory, { kind: "insecure" }),
      async (agent) => {
        const client = agent.client();
        await client.logs.create(log);
        await client.produce(["a", "b", "c"], { log });
        await client.cursors.put({ log, cursor, offset: 1 });
        await test(client);
      },
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

Deno.test("the client ignores an unknown option and warns once", () =>
  withOrders(async (client) => {
    const warnings = await captureWarnings(async () => {
      for (const offset of [0, 1]) {
        const accepted = await client.produce("x", js({ topic: "mail" }));
        assert.equal(accepted.offset, offset);
      }
      await Array.fromAsync(client.records(js({ log, folow: false })));
      await client.logs.create("a", js({ log: "a", retentionMs: 1e9 }));
      const trim = await client.trim(js({ log, before: 1, reason: "old" }));
      assert.equal(trim.lowestOffset, 1);
      await createClient(js({ addrs: ["127.0.0.1:1"], cluster: "eu" })).close();
    });
    assert.deepEqual(warnings, [
      'produce() ignores the unknown option "topic"; use client.topic(name), because "log" defaults to "default"',
      'consume() ignores the unknown option "folow"; did you mean "follow"?',
      'logs.create() ignores the unknown option "log"',
      'trim() ignores the unknown option "reason"',
      'createClient() ignores the unknown option "cluster"; did you mean "clusterId"?',
    ]);
  }));

Deno.test("the client does not warn about extra fields of data objects", () =>
  withOrders(async (client) => {
    const warnings = await captureWarnings(async () => {
      const row = { id: 7, value: "d", records: 12 };
      assert.equal((await client.produce(row, { log })).offset, 3);
      const reader = { log, cursor, start: "earliest", team: "shop" } as const;
      const found = await client.cursors.get(reader);
      assert.equal(found.nextOffset, 1);
      await client.cursors.commit({ ...found, nextOffset: 2 });
      await client.cursors.reset({ ...found, offset: 0 });
      await client.cursors.put(found);
      assert.equal(
        (await Array.fromAsync(client.cursors.list(found))).length,
        1,
      );
      await client.logs.create("copy", await client.logs.describe(log));
      const identity = { id: 1n, epoch: 1, host: "web1" };
      await client.producer({ identity }).close();
      assert.equal((await client.cursors.delete(reader)).done, true);
    });
    assert.deepEqual(warnings, []);
  }));

Deno.test("the client treats a null option as an absent one", () =>
  withOrders(async (client) => {
    const warnings = await captureWarnings(async () => {
      const range = js({ log, offset: null, signal: null, other: null });
      assert.equal((await Array.fromAsync(client.records(range))).length, 3);
      const record = {
        value: "x",
        key: null,
        headers: null,
        timestampMs: null,
      };
      assert.equal((await client.produce(js(record), js(null))).offset, 0);
      await using producer = client.producer(js({ log: null, identity: null }));
      assert.equal((await producer.send("y")).offset, 1);
      const created = await client.logs.create("a", js({ labels: null }));
      assert.equal(created.retentionMs, "default");
      assert.equal((await client.logs.delete("a", js(null))).done, true);
      const tls = null;
      await createClient(js({ addrs: ["127.0.0.1:1"], tls })).close();
    });
    assert.deepEqual(warnings, [
      'producer() uses the default for the option "log", which is null',
    ]);
    await assert.rejects(client.trim(js({ log, before: null })), {
      code: "invalid_argument",
    });
  }));

Deno.test("a destructive call rejects a dry-run flag that it would otherwise ignore", () =>
  withOrders(async (client) => {
    const job = { log, queue: "mail", offset: 0 };
    const calls: ((extra: object) => Promise<unknown>)[] = [
      (extra) => client.trim({ log, before: 3, ...extra }),
      (extra) => client.logs.alter(log, { retentionBytes: 1, ...extra }),
      (extra) => client.cursors.delete({ log, cursor, ...extra }),
      (extra) => client.cursors.reset({ log, cursor, offset: 3, ...extra }),
      (extra) =>
        client.cursors.commit({ log, cursor, nextOffset: 3, ...extra }),
      (extra) => client.queues.discard({ ...job, ...extra }, "no"),
      (extra) => client.removeNode({ node: "other", ...extra }),
      (extra) => client.drain(extra),
    ];
    const extras = [
      { dryRun: true },
      { dry_run: 1 },
      { dryrnu: true },
      { isDryRun: true },
      { dry: "yes" },
      { preview: true },
      { validateOnly: true },
      { mdoe: "dry_run" },
    ];
    const expected = { code: "invalid_argument", message: /dry run/ };
    for (const call of calls) {
      for (const extra of extras) await assert.rejects(call(extra), expected);
    }
    // In these calls the mode is an argument, not an option.
    const mode = "dry_run";
    for (const call of calls.slice(1, 6)) {
      await assert.rejects(call({ mode }), expected);
    }
    const { lowestOffset, retentionBytes } = await client.logs.describe(log);
    assert.deepEqual([lowestOffset, retentionBytes], [0, "default"]);
    assert.equal((await client.cursors.get({ log, cursor })).nextOffset, 1);
  }));

Deno.test("a dry-run flag that agrees with the mode is accepted", () =>
  withOrders(async (client) => {
    await captureWarnings(async () => {
      const dry = { log, cursor, before: 2, dryRun: true };
      const { plan } = await client.trim({ ...dry, mode: "dry_run" });
      assert.deepEqual([plan.done, plan.records], [false, 2]);
      assert.equal((await client.cursors.delete(dry, "dry_run")).done, false);
      const real = { ...dry, dryRun: false, laundry: true };
      assert.equal((await client.trim(real)).lowestOffset, 2);
    });
  }));

Deno.test("the client rejects a misspelt option whose default could lose data", () =>
  withOrders(async (client) => {
    const addrs = ["127.0.0.1:1"];
    const rows: [option: string, call: () => unknown][] = [
      ["log", () => client.cursors.delete(js({ lgo: log, cursor }))],
      ["offset", () => client.cursors.reset(js({ log, cursor, ofset: 2 }))],
      [
        "start",
        () => client.cursors.reset(js({ log, cursor, Start: "latest" })),
      ],
      [
        "holdBytesMax",
        () => client.cursors.put(js({ cursor, hold_bytes_max: 9 })),
      ],
      [
        "retentionMs",
        () => client.logs.create("a", js({ retentionMS: Infinity })),
      ],
      [
        "retentionBytes",
        () => client.logs.alter(log, js({ retentionByte: Infinity })),
      ],
      [
        "expectNextOffset",
        () => client.produce("x", js({ log, expectNextOfset: 0 })),
      ],
      [
        "identity",
        () => client.producer(js({ idenity: { id: 1n, epoch: 1 } })),
      ],
      ["tls", () => createClient(js({ addrs, TLS: {} }))],
      ["clusterId", () => createClient(js({ addrs, clusterID: "a" }))],
    ];
    for (const [option, call] of rows) {
      await assert.rejects(async () => await call(), {
        code: "invalid_argument",
        message: new RegExp(`^Unknown option .*; did you mean "${option}"\\?$`),
      });
    }
  }));
