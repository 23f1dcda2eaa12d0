import assert from "node:assert/strict";
import { checkLogCommand } from "../../../../core/cluster/topics/compaction_rules.ts";
import { isExpired } from "../../../../core/cluster/logs/log_lifetime.ts";
import {
  inheritLabels,
  inheritLimits,
  isProducerChange,
  validateLabels,
} from "../../../../core/cluster/logs/setting_rules.ts";
import type { Heir } from "../../../../core/cluster/logs/setting_table.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const COMPACTION = [
  "proglog.compact",
  "proglog.compact-lag-ms",
  "proglog.tombstone-age-ms",
];
const EXPIRY = ["stream.ends-ms", "stream.ttl", "stream.used-ms"];
const STREAM_STATE = [
  "stream.expires-at",
  "stream.first-append",
  "stream.generation",
  "stream.unknown",
  "stream.writer-timeout-ms",
];
const TRANSLATED = ["stream.closed", "stream.from", "stream.type"];
const OTHER_RESERVED = ["copy.c1.7", "dead.former-name"];
const FEATURE_LEVEL = ["proglog.feature-level", "proglog.feature-level-pin"];
const USER = ["a-team", "constructor", "proglog.unknown", "streams"];
const ALL_LABELS = [
  USER,
  COMPACTION,
  EXPIRY,
  STREAM_STATE,
  TRANSLATED,
  OTHER_RESERVED,
  FEATURE_LEVEL,
].flat();

function listInherited(heir: Heir): string[] {
  const labels = new Map(ALL_LABELS.map((key) => [key, "1"]));
  return inheritLabels(heir, labels).map(([key]) => key);
}

Deno.test("inheritLabels() selects the labels of each heir, with the reserved ones first", () => {
  const formerName = "dead.former-name";
  assert.deepEqual(listInherited("partition"), COMPACTION);
  assert.deepEqual(listInherited("copy"), [...COMPACTION, formerName, ...USER]);
  assert.deepEqual(
    listInherited("restore"),
    [...COMPACTION, ...EXPIRY, ...STREAM_STATE, formerName, ...USER],
  );
});

Deno.test("inheritLimits() passes the retention limits to a restore and a partition, but not to a copy", () => {
  const limits = { retentionBytes: 1, retentionMs: 2 };
  assert.deepEqual(inheritLimits("restore", limits), limits);
  assert.deepEqual(inheritLimits("partition", limits), limits);
  assert.deepEqual(inheritLimits("copy", limits), {});
});

Deno.test("isProducerChange() allows only the state of streams and copies", () => {
  assert.deepEqual(
    ALL_LABELS.filter((key) => isProducerChange({ labels: [[key, "1"]] })),
    [...STREAM_STATE, ...TRANSLATED, "copy.c1.7"],
  );
  const labels = new Map([["stream.type", "text/plain"]]);
  assert(!isProducerChange({ labels, retentionBytes: 0 }));
  assert(!isProducerChange({ labels, retentionMs: "default" }));
  assert(!isProducerChange({ labels: [...labels, ["stream.ttl", ""]] }));
});

Deno.test("validateLabels() rejects an invalid compaction setting", () => {
  const labels = { "proglog.compact": "yes", "proglog.compact-lag-ms": "1h" };
  const { errors, warnings } = validateLabels(Object.entries(labels));
  assertText("invalid compaction settings", errors);
  assert.deepEqual(warnings, []);
});

Deno.test("validateLabels() accepts the removal of any label, and any notation of a number of seconds", () => {
  const labels = [
    ...ALL_LABELS.map((key) => [key, ""] as const),
    ...["60", "1.5", "1e3"].map((value) => ["stream.ttl", value] as const),
  ];
  assert.deepEqual(validateLabels(labels), { errors: [], warnings: [] });
});

Deno.test("validateLabels() only warns about an invalid time to live, which replicas accept and never apply", () => {
  const labels = new Map([["stream.ttl", "7d"]]);
  const { errors, warnings } = validateLabels(labels);
  assert.deepEqual(errors, []);
  assertText("an invalid time to live", warnings);
  const state = {
    logs: { get: () => undefined },
    queues: { listByLog: () => [] },
  };
  const creation = { name: "a", createdBy: "", change: { labels } };
  assert.equal(
    checkLogCommand(state, { kind: "create", ...creation }),
    undefined,
  );
  assert(!isExpired({ labels, createdMs: 0, appendedMs: 0 }, 1e15));
});

Deno.test("isExpired() keeps a log whose expiry time or time of last use is invalid", () => {
  const isExpiredWith = (label: string) => {
    const labels = new Map([["stream.ttl", "1"], [label, "yesterday"]]);
    return isExpired({ labels, createdMs: 0, appendedMs: 0 }, 1e15);
  };
  assert(isExpiredWith("note"));
  assert(!isExpiredWith("stream.ends-ms"));
  assert(!isExpiredWith("stream.used-ms"));
});
