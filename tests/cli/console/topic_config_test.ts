/** Tests the conversion between a topic's configuration and its form. */
import assert from "node:assert/strict";
import {
  diffConfigForms,
  parseConfigForm,
  toConfigForm,
} from "../../../cli/console/ui/topic_dialogs.ts";

Deno.test("toConfigForm() shows Kafka's limits in the units of the command line", () => {
  const cases = [
    ["604800000", "7d"],
    ["-1", "none"],
    ["9223372036854775807", "none"],
    ["0", "1ms"],
  ] as const;
  for (const [value, text] of cases) {
    assert.equal(toConfigForm({ "retention.ms": value }).retention.age, text);
  }
});

Deno.test("parseConfigForm() returns Kafka's keys, or undefined for invalid input", () => {
  const form = {
    policy: "compact,delete",
    retention: { size: "none", age: "2h" },
    other: " segment.ms = 5\n\n",
  };
  assert.deepEqual(parseConfigForm(form), {
    "cleanup.policy": "compact,delete",
    "retention.bytes": "-1",
    "retention.ms": "7200000",
    "segment.ms": "5",
  });
  assert.deepEqual(parseConfigForm(toConfigForm({})), {});
  assert.equal(parseConfigForm({ ...form, other: "segment.ms" }), undefined);
  const retention = { size: "", age: "6M" };
  assert.equal(parseConfigForm({ ...form, retention }), undefined);
});

Deno.test("diffConfigForms() changes only the keys that the user edited", () => {
  const initial = toConfigForm({
    "cleanup.policy": "delete,compact",
    "retention.bytes": "1073741824",
    "retention.ms": "0",
    "flush.ms": "1",
    "segment.ms": "5",
  });
  assert.deepEqual(diffConfigForms({ initial, edited: initial }), []);
  const retention = { ...initial.retention, age: "1d" };
  const edited = { ...initial, retention, other: "segment.ms=5" };
  assert.deepEqual(diffConfigForms({ initial, edited }), [
    { key: "retention.ms", value: "86400000" },
    { key: "flush.ms", operation: "CONFIG_OPERATION_DELETE" },
  ]);
});
