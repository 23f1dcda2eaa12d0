import assert from "node:assert/strict";
import { lookUpDescriptions } from "../../../cli/shared/partitions.ts";
import { ProglogError } from "../../../core/errors.ts";

Deno.test("lookUpDescriptions() names the topic of each log, and the owner of a hidden log", async () => {
  const list = () => [
    { id: 2, name: "mail/1", topic: "mail", partition: 1, partitionCount: 2 },
    { id: 3, name: "devices/7" },
  ];
  const expected = {
    "mail/1": "partition 1 of topic mail",
    "devices/7": "topic devices/7",
    ":ledger/3": "the job IDs, results and schedules of topic devices/7",
    ":store/2/5": "the waiting jobs of partition 1 of topic mail",
    ":ledger/9": "the job data of a topic",
  };
  const logs = Object.keys(expected);
  const describe = await lookUpDescriptions({ logs: { list } }, logs);
  assert.deepEqual(logs.map(describe), Object.values(expected));
});

Deno.test("lookUpDescriptions() falls back to the names if the listing fails", async () => {
  const list = () => {
    throw new ProglogError("unavailable", "No leader");
  };
  const describe = await lookUpDescriptions({ logs: { list } }, ["mail/1"]);
  assert.equal(describe("mail/1"), "partition 1 of topic mail");
});
