import assert from "node:assert/strict";
import { quoteName } from "../../../core/names.ts";
import {
  describeCursor,
  describePartition,
  describeQueue,
  formatQueueTitle,
  parsePartition,
} from "../../../core/text/vocabulary.ts";

Deno.test("parsePartition() splits only the names that a partition can have", () => {
  assert.deepEqual(parsePartition("a/b/12"), { topic: "a/b", partition: 12 });
  for (const log of ["orders", "orders/0", "orders/01", "orders/10000", "7"]) {
    assert.deepEqual(parsePartition(log), { topic: log, partition: 0 });
  }
});

Deno.test("parsePartition() keeps the name of a known topic whole", () => {
  assert.deepEqual(
    parsePartition("sessions/42", (name) => name === "sessions/42"),
    { topic: "sessions/42", partition: 0 },
  );
});

Deno.test("describePartition() omits the only partition of a topic", () => {
  const first = { topic: "orders", partition: 0 };
  assert.equal(describePartition(first), "topic orders");
  assert.equal(
    describePartition({ ...first, partitionCount: 2 }),
    "partition 0 of topic orders",
  );
  assert.equal(
    describePartition({ ...first, partition: 1 }, quoteName),
    'partition 1 of topic "orders"',
  );
});

Deno.test("describeCursor() names a Kafka group by its ID", () => {
  assert.equal(describeCursor("mailer"), "cursor mailer");
  assert.equal(describeCursor("kafka/billing"), "group billing");
  assert.equal(describeCursor("kafka/escaped/_a_20b"), "group a b");
});

Deno.test("describeQueue() and formatQueueTitle() name a queue by its topic", () => {
  const mail = { topic: "mail", partition: 0 };
  const rows = [
    ["workers", "queue mail", "mail"],
    ["audit", "queue audit of topic mail", "mail (audit)"],
    [
      "kafka/packers",
      "share group packers of topic mail",
      "mail (share group packers)",
    ],
  ];
  for (const [queue, description, title] of rows) {
    assert.equal(describeQueue(mail, queue), description);
    assert.equal(formatQueueTitle("mail", queue), title);
  }
  assert.equal(
    describeQueue({ ...mail, partition: 2 }, "workers"),
    "queue mail (partition 2)",
  );
});

Deno.test("describePartition() does not take the IDs of a hidden log for a partition", () => {
  for (const log of [":ledger/2", ":store/2/7"]) {
    assert.deepEqual(parsePartition(log), { topic: log, partition: 0 });
    assert.equal(
      describePartition(parsePartition(log)),
      "the job data of a topic",
    );
  }
});
