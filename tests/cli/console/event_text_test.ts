/** Tests how the console describes and merges the log lines of nodes. */
import assert from "node:assert/strict";
import {
  describeEvent,
  toEventLines,
} from "../../../cli/console/ui/event_text.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const NODE = { node: "node-1", time: "2026-01-01T00:00:00.000Z" };

function describe(message: string, fields: Record<string, unknown>): string {
  return describeEvent({ ...NODE, message, fields });
}

Deno.test("describeEvent() describes the subject and action of an administrative call", () => {
  const call = (act: string, fields: Record<string, unknown>) =>
    describe("an operator's call", {
      ...{ act, subject: "root", address: "127.0.0.1:1", outcome: "done" },
      ...fields,
    });
  const texts = [
    call("Logs.Create", { name: "payments", settings: {} }),
    call("Logs.Rename", { name: "a", newName: "b" }),
    call("Logs.Delete", { name: "a", outcome: "There is no log a" }),
    call("Trim", { beforeOffset: "4" }),
    call("Drain", {}),
    call("Drain", { end: true }),
    call("Consumers.Reset", { name: "billing", log: "payments" }),
    call("Consumers.Reset", { name: "kafka/billing", log: "orders/1" }),
    call("Later.Call", {}),
  ];
  assert.deepEqual(texts, [
    "root created the topic payments",
    "root renamed the topic a to b",
    "root tried to delete the topic a: There is no log a",
    "root trimmed topic default",
    "root drained node-1",
    "root took node-1 back into service",
    "root reset cursor billing of topic payments",
    "root reset group billing of partition 1 of topic orders",
    "root called Later.Call: done",
  ]);
});

Deno.test("describeEvent() describes node events and falls back to the raw message", () => {
  const problem = "leader_known: nobody leads; caught_up: no read was fresh";
  assertText("a node that is not ready", describe("not ready", { problem }));
  assert.equal(
    describe("stepped down", { reason: "quorum_lost", term: 2 }),
    "node-1 stepped down: it lost its quorum",
  );
  assert.equal(
    describe("something new", { took_ms: 3, of: "x" }),
    "node-1: something new (took ms 3, of x)",
  );
  assert.equal(describe("toString", {}), "node-1: toString");
});

Deno.test("toEventLines() merges an event that several nodes logged at about the same time", () => {
  const seen = (node: string, second: number, term: number) => ({
    node,
    time: new Date(second * 1_000).toISOString(),
    message: "leader changed",
    fields: { leader: "node-3", leader_id: "ab", term },
  });
  const lines = toEventLines([
    seen("node-3", 0, 2),
    seen("node-1", 1, 2),
    seen("node-1", 2, 3),
    { ...seen("node-2", 3, 3), message: "member update" },
    seen("node-2", 60, 2),
  ]);
  assert.deepEqual(lines.map(({ text, nodes }) => `${text}: ${nodes}`), [
    "node-3 is the leader (term 2): node-3,node-1",
    "node-3 is the leader (term 3): node-1",
    "node-3 is the leader (term 2): node-2",
  ]);
  assert.equal(
    lines[0]?.raw,
    "leader changed leader=node-3 leader_id=ab term=2",
  );
});

Deno.test("describeEvent() names the topic or the groups of a change", () => {
  const cases = [
    [
      { act: "Topics.Grow", name: "orders", partitionCount: 4 },
      "root grew the topic orders to 4 partitions",
    ],
    [
      { act: "Logs.Delete", name: "orders", wholeTopic: true },
      "root deleted the topic orders",
    ],
    [
      { act: "Groups.Delete", filter: { names: ["billing"] } },
      "root deleted the group billing",
    ],
    [
      { act: "Groups.Delete", filter: { prefix: "test-" } },
      "root deleted groups (prefix test-)",
    ],
  ] as const;
  for (const [request, expected] of cases) {
    const fields = { ...request, subject: "root", outcome: "done" };
    assert.equal(describe(LOG_MESSAGES.adminCall, fields), expected);
  }
});

Deno.test("toEventLines() says which nodes have lost contact, because they may be the isolated ones", () => {
  const report = (node: string, member: string) => (
    { ...NODE, node, message: "member failed", fields: { member } }
  );
  const lines = toEventLines([
    report("a", "c"),
    report("c", "a"),
    report("b", "c"),
  ]);
  assert.deepEqual(lines.map(({ text }) => text), [
    "a and b lost contact with c",
    "c lost contact with a",
  ]);
  assert.equal(describeEvent(report("c", "a")), "c lost contact with a");
});

Deno.test("describeEvent() does not take a later term for a completed election", () => {
  assertText(
    "a leader that learned of a later term",
    describe("stepped down", { reason: "higher_term" }),
  );
});
