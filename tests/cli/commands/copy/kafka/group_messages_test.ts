/** Tests the remedies for the groups of a copy from Kafka. */
import assert from "node:assert/strict";
import {
  describeExceeded,
  describePassed,
  describeShareGroup,
} from "../../../../../cli/commands/copy/kafka/group_messages.ts";

Deno.test("describePassed() also resets the partitions without a source offset", () => {
  const group = { name: "g", unplaced: [{ topic: "t", partition: 0 }] };
  const message = describePassed(group, [{
    topic: "t",
    partition: 1,
    stored: 30,
  }]);
  assert.match(
    message,
    /--partition 1 --to 30` and .* --partition 0 --to earliest`/,
  );
  assert.match(message, /`proglog groups reset g --by 0`$/);
  assert.equal(describePassed(group, []), undefined);
});

Deno.test("describeShareGroup() names the compacted topics that the group reads", () => {
  const selected = new Map([
    ["jobs", { isCompacted: false }],
    ["table", { isCompacted: true }],
    ["unread", { isCompacted: true }],
  ]);
  const describe = (...subscribedTopics) =>
    describeShareGroup({ name: "g", subscribedTopics }, selected);
  assert.match(describe("jobs", "table"), /it will fail in table\. /);
  assert.doesNotMatch(describe("jobs"), /compacted/);
});

Deno.test("describeExceeded() leaves a truncated offset to its own remedy", () => {
  const item = { topic: "t", partition: 0, offset: 40, isBeyondEnd: true };
  const describe = (validOffset) =>
    describeExceeded({ planned: [{ ...item, validOffset }] });
  assert.match(describe(40), /Reset it on the source/);
  assert.equal(describe(20), undefined);
});
