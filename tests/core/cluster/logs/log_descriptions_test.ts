import assert from "node:assert/strict";
import {
  ledgerName,
  storeName,
} from "../../../../core/cluster/logs/ledger_names.ts";
import {
  describeLog,
  describeLogQueue,
  describeReader,
  type TopicCatalog,
} from "../../../../core/cluster/logs/log_descriptions.ts";
import type { LogId } from "../../../../core/ids.ts";

/** The names of the logs by ID. Only the first two form a topic together. */
const NAMES = ["orders", "orders/1", "sessions/42", "mail"];
const [ORDERS, ORDERS_1, SESSIONS, MAIL, DELETED] = [0, 1, 2, 3, 4] as [
  LogId,
  LogId,
  LogId,
  LogId,
  LogId,
];

const CATALOG: TopicCatalog = {
  logs: {
    name: (id) => NAMES[id],
    findId: (name) =>
      NAMES.includes(name) ? NAMES.indexOf(name) as LogId : undefined,
  },
  topics: {
    findByLog(id) {
      const name = NAMES[id];
      if (name === undefined) return undefined;
      if (id > ORDERS_1) return { topic: { name, logIds: [id] }, partition: 0 };
      const topic = { name: "orders", logIds: [ORDERS, ORDERS_1] };
      return { topic, partition: id };
    },
  },
};

Deno.test("describeLog() names the topic that the state has for a log", () => {
  const cases: [LogId | string, string][] = [
    [ORDERS, 'partition 0 of topic "orders"'],
    ["orders/1", 'partition 1 of topic "orders"'],
    [SESSIONS, 'topic "sessions/42"'],
    ["unknown/7", 'topic "unknown/7"'],
    [DELETED, "a deleted topic"],
    [ledgerName(MAIL), 'the job IDs, results and schedules of topic "mail"'],
    [storeName(MAIL, 5), 'the waiting jobs of topic "mail"'],
  ];
  for (const [log, expected] of cases) {
    assert.equal(describeLog(CATALOG, log), expected);
  }
});

Deno.test("describeLogQueue() titles a queue by its topic", () => {
  const cases: [LogId, string, string][] = [
    [MAIL, "workers", 'queue "mail"'],
    [ORDERS_1, "workers", 'queue "orders" (partition 1)'],
    [MAIL, "kafka/packers", 'share group "packers" of topic "mail"'],
    [DELETED, "workers", "the queue"],
    [DELETED, "audit", 'queue "audit"'],
  ];
  for (const [logId, name, expected] of cases) {
    assert.equal(describeLogQueue(CATALOG, { logId, name }), expected);
  }
});

Deno.test("describeReader() escapes the invisible characters of a group ID", () => {
  assert.equal(describeReader("kafka/escaped/_a_1b"), 'group "a\\u{1b}"');
});
