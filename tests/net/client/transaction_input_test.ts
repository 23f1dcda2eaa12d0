/** Tests that no input drops or misdirects a part of a transaction. */
import assert from "node:assert/strict";
import { parseTransaction } from "../../../cli/commands/transactions/transaction_json.ts";
import { captureWarnings } from "../../support/warnings.ts";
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
];
const INVALID_APPENDS = [
  ...INVALID_JSON_APPENDS,
  undefined,
  Promise.resolve(CREDIT),
  { ...CREDIT, records: undefined },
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

Deno.test("transact() warns about an undefined condition and an append without effect", () =>
  withAccounts(async (client) => {
    const debit = { ...DEBIT, topic: null, expectNextOffset: undefined };
    assert.deepEqual(
      await captureWarnings(() =>
        client.transact({ appends: [debit, { log: "ben" }] })
      ),
      [
        'transact() ignores "expectNextOffset", which is undefined',
        "an append without records or a condition only checks that its topic exists",
      ],
    );
  }, ["-10"]));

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
          ...INVALID_APPENDS.map((append) => [DEBIT, append]),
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

Deno.test("Job.done() stores an append or an array of appends", () =>
  withAccounts(async (client) => {
    for (const [n, output] of [DEBIT, [DEBIT]].entries()) {
      for await (const job of client.work({ log: "in", queue: `q${n}` })) {
        await job.done(output);
        break;
      }
    }
  }, ["-10", "-10"]));

Deno.test("transform() and Job.done() take their input from the default log", () =>
  withClient(async (client) => {
    await client.produce("order");
    const stop = new AbortController();
    await client.transform(
      { cursor: "c", signal: stop.signal, onCommit: () => stop.abort() },
      () => [DEBIT],
    );
    for await (const job of client.work({ log: "", queue: "q" })) {
      await job.done({ appends: [DEBIT] });
      break;
    }
    assert.deepEqual(await read(client, "anna"), ["-10", "-10"]);
  }));

Deno.test("transact() warns about an undefined log and an unrelated field without a value", () =>
  withClient(async (client) => {
    const appends = [{ log: undefined, records: ["x"], note: null }];
    assert.deepEqual(
      await captureWarnings(() => client.transact({ appends })),
      [
        'transact() ignores the unknown option "note"',
        'transact() uses the topic "default", because "log" is undefined',
      ],
    );
    assert.deepEqual(await read(client, "default"), ["x"]);
  }));

Deno.test("Job.done() warns about fields that are not part of a transaction", () =>
  withAccounts(async (client) => {
    const outputs = [{ appends: [DEBIT], elapsedMs: 5 }, { records: 3 }];
    for (const [n, output] of outputs.entries()) {
      for await (const job of client.work({ log: "in", queue: `q${n}` })) {
        const warnings = await captureWarnings(() => job.done(output));
        assert.match(warnings.join(), /ignores the unknown option/);
        break;
      }
    }
  }, ["-10"]));
