/** Tests that no input drops or misdirects a part of a transaction. */
import assert from "node:assert/strict";
import { parseTransaction } from "../../../cli/commands/transactions/transaction_json.ts";
import { read, withClient } from "../service/atomic_writes/fixture.ts";

const DEBIT = { log: "anna", records: ["-10"] };
const CREDIT = { log: "ben", records: ["+10"] };
const COMMIT = { log: "in", cursor: "c", nextOffset: 1 };
const REFUSED = { code: "invalid_argument" };

const INVALID_JSON_APPENDS = [
  null,
  {},
  [CREDIT],
  { ...CREDIT, records: null },
  { ...CREDIT, records: null, expectNextOffset: 0 },
  { ...CREDIT, records: [null] },
  { ...CREDIT, log: null },
  { ...CREDIT, log: "" },
  { ...CREDIT, expectNextOffset: null },
  { ...CREDIT, expectLogId: null },
  { topic: null, records: ["+10"] },
  { topic: "", records: ["+10"] },
  { lgo: null, records: ["+10"] },
  { log: "ben", record: null },
  { log: "ben" },
  { ...CREDIT, note: null },
  { ...CREDIT, topic: "ben" },
  { ...CREDIT, records: [{ value: "+10", partition: 0 }] },
];
const INVALID_APPENDS = [
  ...INVALID_JSON_APPENDS,
  undefined,
  Promise.resolve(CREDIT),
  { ...CREDIT, records: undefined },
  { ...CREDIT, log: undefined },
  { topic: undefined, records: ["+10"] },
  { ...CREDIT, expectNextOffset: undefined },
];

/** Runs a test with one input record, and checks the logs afterwards. */
function withAccounts(test, debits: string[] = []): Promise<void> {
  return withClient(async (client) => {
    for (const log of ["anna", "ben"]) await client.logs.create(log);
    await client.produce("order", { log: "in" });
    await client.cursors.put({ log: "in", cursor: "c" });
    await test(client);
    assert.deepEqual(await read(client, "anna"), debits);
    assert.deepEqual(await read(client, "default"), []);
  });
}

Deno.test("transact() and its command refuse a transaction with an incomplete part", () =>
  withAccounts(async (client) => {
    const appends = [DEBIT];
    for (
      const transaction of [
        ...INVALID_JSON_APPENDS.map((part) => ({ appends: [DEBIT, part] })),
        { appends: null, commits: [COMMIT] },
        { appends, commits: null },
        { appends, jobs: null },
        { appends, commits: [{ ...COMMIT, log: "" }] },
        { appends, commits: [{ ...COMMIT, from: null }] },
        { appends, jobs: [{ log: null, queue: "q", worker: "w", offset: 0 }] },
      ]
    ) {
      const json = JSON.stringify(transaction);
      const parse = () =>
        parseTransaction(new TextEncoder().encode(json), { warn: assert.fail });
      await assert.rejects(client.transact(transaction), REFUSED, json);
      await assert.rejects(
        async () => await client.transact(parse()),
        REFUSED,
        json,
      );
    }
  }));

Deno.test("transform() refuses a result with an incomplete append", () =>
  withAccounts(async (client) => {
    for (const append of INVALID_APPENDS) {
      await assert.rejects(
        client.transform({ log: "in", cursor: "c" }, () => [DEBIT, append]),
        REFUSED,
      );
    }
  }));

Deno.test("Job.done() refuses output that it cannot store completely", () =>
  withAccounts(async (client) => {
    for await (const job of client.work({ log: "in", queue: "q" })) {
      for (
        const output of [
          ...INVALID_APPENDS.map((append) => ({ appends: [DEBIT, append] })),
          DEBIT,
          [DEBIT],
          { appends: [DEBIT], elapsedMs: 5 },
          "a result",
          { appends: null },
          { appends: DEBIT },
          { output: [DEBIT] },
          { appends: [DEBIT], commits: [COMMIT] },
          { appends: [DEBIT], expectNextOffset: 5 },
          { commits: [COMMIT] },
          { log: "anna", record: "-10" },
          new Set([DEBIT]),
          Promise.resolve({ appends: [DEBIT] }),
        ]
      ) await assert.rejects(async () => await job.done(output), REFUSED);
      await job.done({ appends: [CREDIT] });
      break;
    }
  }));

Deno.test("transform() and Job.done() take their input from the default log", () =>
  withClient(async (client) => {
    await client.produce("order");
    const stop = new AbortController();
    await client.transform(
      { cursor: "c", signal: stop.signal, onCommit: () => stop.abort() },
      () => [DEBIT],
    );
    for await (const job of client.work({ queue: "q" })) {
      await job.done({ appends: [DEBIT] });
      break;
    }
    assert.deepEqual(await read(client, "anna"), ["-10", "-10"]);
  }));
