/** Tests the remarks of a change to a cursor in several partitions. */
import assert from "node:assert/strict";
import { changeTopicCursor } from "../../../../cli/commands/topics/topic_cursors.ts";
import { executeDirectly } from "../../../../cli/shared/execution.ts";

Deno.test("changeTopicCursor() keeps the count of each partition", async () => {
  const partitions = [
    { partition: 0, log: "pay" },
    { partition: 1, log: "pay/1" },
  ];
  const client = {
    topics: { describe: () => Promise.resolve({ partitions }) },
  };
  const plan = { cursors: [], remarks: ["this deletes 1 dead job", "beware"] };
  const change = { topic: "pay", apply: () => Promise.resolve(plan) };
  const { remarks } = await changeTopicCursor(
    client as never,
    change as never,
    executeDirectly("dry_run"),
  );
  assert.deepEqual(remarks, [
    "partition 0: this deletes 1 dead job",
    "beware",
    "partition 1: this deletes 1 dead job",
  ]);
});
