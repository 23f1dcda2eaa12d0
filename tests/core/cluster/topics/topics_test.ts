/** Tests the topics section together with the sections that its commands change. */
import assert from "node:assert/strict";
import { encodeCursorCommand } from "../../../../core/cluster/cursors/cursor_commands.ts";
import { findLogWithChangedLimits } from "../../../../core/cluster/retention/retention.ts";
import { encodeTopicCommand } from "../../../../core/cluster/topics/topic_commands.ts";
import { isReadable } from "../../../support/readable_state.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";
import { CURSORS, TOPICS } from "../../../../core/cluster/section_tags.ts";
import { COMPACT, Fixture, NO_CONFIGS } from "./fixture.ts";
import { createSections } from "../../../support/sections.ts";

Deno.test("Topics creates all logs of a topic or none", () => {
  const f = new Fixture();
  f.log({ kind: "create", name: "a/2", createdBy: "", change: {} });
  assert.equal(f.create("a", 3), "already_exists");
  assert.deepEqual(f.names(), ["a/2"]);
  assert.equal(f.create("a", 2), "ok");
  assert.equal(f.grow("a", 4), "already_exists");
  assert.deepEqual(f.names(), ["a", "a/1", "a/2"]);
  assert.deepEqual([...f.topics.names()].sort(), ["a", "a/2", "default"]);
  assert.equal(f.topics.find("a/1"), undefined);
  assert.equal(f.topics.findByLog(f.logs.findId("a/1")!)?.partition, 1);
});

Deno.test("Topics respects the capacity of the table of logs", () => {
  const f = new Fixture();
  for (let i = 0; i < 12; i++) assert.equal(f.create(`t${i}`, 10_000), "ok");
  assert.equal(f.create("last", 4_999), "ok");
  assert.equal(f.create("more", 2), "too_large");
  assert.equal(f.grow("last", 5_000), "ok");
  assert.equal(f.create("more", 1), "too_large");
  assert.equal(f.logs.size, 125_001);
});

Deno.test("Topics gives new partitions the settings of partition 0", () => {
  const f = new Fixture();
  const labels = new Map([...COMPACT.labels, ["copy.x", "1"]]);
  f.log({
    kind: "create",
    name: "a",
    createdBy: "",
    change: { retentionMs: 5, labels },
  });
  assert.equal(f.grow("a", 2), "ok");
  assert.equal(f.grow("a", 2), "conflict");
  const added = f.logs.get(f.ids("a")[1])!;
  assert.deepEqual([added.retentionMs, added.labels], [5, COMPACT.labels]);
});

Deno.test("Topics keeps expiry and renaming away from partitions", () => {
  const f = new Fixture();
  const change = { labels: new Map([["stream.ttl", "1"]]) };
  f.log({ kind: "create", name: "brief", createdBy: "", change });
  assert.equal(f.grow("brief", 2), "invalid_argument");
  f.create("a", 2);
  for (const id of f.ids("a")) {
    assert.equal(f.log({ kind: "alter", id, change }), "invalid_argument");
    assert.equal(f.log({ kind: "rename", id, name: "b" }), "invalid_argument");
  }
});

Deno.test("Topics configures no log if one breaks a compaction rule", () => {
  const f = new Fixture();
  f.create("a", 2);
  const [id, second] = f.ids("a");
  const labels = new Map([["stream.type", "text/plain"]]);
  f.log({ kind: "alter", id: second, change: { labels } });
  const command = {
    kind: "configure",
    id,
    change: COMPACT,
    previousConfigs: NO_CONFIGS,
    configs: NO_CONFIGS,
  } as const;
  assert.equal(f.topic(command), "invalid_argument");
  assert.equal(f.logs.mayHaveGaps(id), false);
  const stale = new Map([["segment.ms", "1"]]);
  assert.equal(
    f.topic({ ...command, change: {}, previousConfigs: stale }),
    "conflict",
  );
  assert.equal(findLogWithChangedLimits(encodeTopicCommand(command)), id);
});

Deno.test("Topics deletes cursors, and partitions newer than the command", () => {
  const f = new Fixture();
  f.create("a", 2);
  const command = encodeTopicCommand({ kind: "delete", logIds: f.ids("a") });
  f.grow("a", 3);
  const put = {
    kind: "put",
    logId: f.ids("a")[2],
    name: "c",
    offset: 0,
    holdBytesMax: 0,
  } as const;
  assert.equal(
    f.apply({ section: CURSORS, bytes: encodeCursorCommand(put) }),
    "ok",
  );
  assert.deepEqual(f.topics.findReleasedLogs(command), f.ids("a"));
  assert.equal(f.apply(command), "ok");
  assert.deepEqual([f.names(), f.sections.cursors.size], [[], 0]);
  assert.equal(f.topics.lastDeletionMs, 1_000 * f.index);
  assert.equal(f.apply(command), "not_found");
});

Deno.test("Topics follows the renaming and deletion of a configured log", () => {
  const f = new Fixture();
  f.create("a", 1, { configs: new Map([["max.message.bytes", "7"]]) });
  const [id] = f.ids("a");
  assert.equal(f.log({ kind: "rename", id, name: "b" }), "ok");
  assert.equal(f.topics.find("b")?.name, "b");
  assert.equal(f.topics.find("b")?.settings.messageBytesMax, 7);
  f.log({ kind: "delete", id });
  assert.deepEqual(
    [f.topics.findByLog(id), f.topics.configChars],
    [undefined, 0],
  );
});

Deno.test("Topics executes only deletions after damage", () => {
  const f = new Fixture();
  f.create("a", 3);
  f.sections.suspend();
  f.create("b", 2);
  f.topic({ kind: "delete", logIds: f.ids("a") });
  assert.deepEqual(f.names(), []);
  assert.equal(isReadable(f.sections, f.sections.encode()), true);
});

Deno.test("Topics survives encoding, and a backup keeps only whole topics", () => {
  const f = new Fixture();
  f.create("a", 2, { configs: new Map([["segment.ms", "1"]]) });
  f.create("b", 2);
  f.grow("a", 3);
  const copy = createSections();
  copy.reset(f.sections.encode());
  assert.deepEqual(copy.encode(), f.sections.encode());
  const dropped = f.ids("b")[1];
  copy.retainLogs((id) => id !== dropped);
  copy.reset(copy.encode());
  assert.deepEqual(copy.topics.find("a"), f.topics.find("a"));
  assert.equal(copy.topics.find("b")?.logIds.length, 1);
});

Deno.test("Topics adopts existing logs, and can do so again", () => {
  const f = new Fixture();
  for (const name of ["a", "a/1", "b"]) {
    f.log({ kind: "create", name, createdBy: "", change: {} });
  }
  const adopt = (...names: string[]) =>
    f.topic({
      kind: "adopt",
      logIds: names.map((name) => f.logs.findId(name)!),
      configs: NO_CONFIGS,
    });
  assert.equal(adopt("a", "b"), "not_found");
  assert.deepEqual(
    [adopt("a", "a/1"), adopt("a", "a/1"), adopt("a")],
    ["ok", "ok", "conflict"],
  );
  assert.equal(f.ids("a").length, 2);
});

Deno.test("Topics rejects every truncation of a command", () => {
  const f = new Fixture();
  const { bytes } = encodeTopicCommand({
    kind: "create",
    name: "a",
    createdBy: "",
    partitionCount: 2,
    change: COMPACT,
    configs: NO_CONFIGS,
  });
  for (let length = 0; length < bytes.length; length++) {
    assert.equal(
      f.apply({ section: TOPICS, bytes: bytes.slice(0, length) }),
      "corrupt",
    );
  }
});

Deno.test("Topics does not update the sorted names once per partition of a large topic", () => {
  const f = new Fixture();
  const list = () =>
    [...f.logs.scanNames({ prefix: "a", after: "" })].filter(Boolean);
  for (const name of "bcdefghij") f.create(name, 10_000);
  const assertFast = (apply: () => string) => {
    const startMs = threadCpuMs();
    assert.equal(apply(), "ok");
    assert.ok(threadCpuMs() - startMs < 500);
  };
  assert.deepEqual(list(), []);
  assertFast(() => f.create("a", 10_000));
  const expected = Array.from({ length: 9_999 }, (_, n) => `a/${n + 1}`);
  assert.deepEqual(list(), ["a", ...expected.sort()]);
  assertFast(() => f.topic({ kind: "delete", logIds: f.ids("a") }));
  assert.deepEqual(list(), []);
});
