/** Tests the aliases of Transact, and the choice among them. */
import assert from "node:assert/strict";
import { Transactions } from "../../../../net/rpc/gen/proglog/v1/transactions_pb.ts";
import { selectTransactMethod } from "../../../../core/cluster/atomic_writes/method_name.ts";
import { COMPACTED } from "../topic_records/topic_fixture.ts";
import { read, sendJson, withClient } from "./fixture.ts";

const NAMES = [
  "transact",
  "transactIf",
  "transactJobs",
  "transactJobsWithOptions",
];

Deno.test("Transact and its aliases apply every field, and require none", () =>
  withClient(async (client, fixture) => {
    await client.topics.create("keys", {
      partitionCount: 1,
      configs: COMPACTED,
    });
    for (const [index, name] of NAMES.entries()) {
      const send = (request) =>
        sendJson(fixture, request, { method: Transactions.method[name] });
      const [key, value] = [btoa(name), btoa(name)];
      const appends = [
        {
          log: "keys",
          expectKeys: [{ key, absent: true }],
          records: [{ key, value }],
        },
        {
          topic: "jobs",
          newJobs: [{ id: name, dueMs: 0, token: 1, record: { value } }],
        },
      ];
      for (const duplicate of [false, true]) {
        assert.partialDeepStrictEqual(
          await send({ appends, idempotencyKey: name }),
          { offsets: [index, index], duplicate },
        );
      }
      await assert.rejects(send({ appends }), { code: "conflict" });
      await send({ appends: [{ log: "plain", records: [{ value }] }] });
    }
    for (const log of ["keys", "jobs", "plain"]) {
      assert.deepEqual(await read(client, log), NAMES);
    }
  }));

Deno.test("selectTransactMethod() returns the name that the previous release requires", () => {
  const select = ({ expectKeys = [], newJobs, jobs = [], idempotencyKey }) =>
    selectTransactMethod({
      appends: [{ expectKeys, newJobs }],
      jobs,
      idempotencyKey,
    });
  for (
    const [fields, name] of [
      [{ jobs: [{ offset: 0 }] }, "transact"],
      [{ idempotencyKey: "k" }, "transactIf"],
      [{ expectKeys: [{ absent: true }] }, "transactIf"],
      [{ jobs: [{ result: new Uint8Array(0) }] }, "transactJobs"],
      [
        { newJobs: [{ replace: false, token: 0n }], idempotencyKey: "k" },
        "transactJobs",
      ],
      [{ newJobs: [{}, { dueMs: 0 }] }, "transactJobsWithOptions"],
      [{ newJobs: [{ replace: true }] }, "transactJobsWithOptions"],
      [{ newJobs: [{ token: 1n }] }, "transactJobsWithOptions"],
    ]
  ) assert.equal(select(fields), name);
});
