/** Tests the topics section together with the sections that its commands change. */
import assert from "node:assert/strict";
import { encodeCursorCommand } from "../../../../core/cluster/cursors/cursor_commands.ts";
import { FEATURES } from "../../../../core/cluster/features/feature_levels.ts";
import { createRaiseLevelCommand } from "../../../../core/cluster/features/feature_state.ts";
import {
  encodeLogCommand,
  type LogCommand,
} from "../../../../core/cluster/logs/log_commands.ts";
import type { Command } from "../../../../core/cluster/replicated_state.ts";
import { findLogWithChangedLimits } from "../../../../core/cluster/retention/retention.ts";
import { toSectionBytes } from "../../../../core/cluster/section_codec.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import {
  encodeTopicCommand,
  type TopicCommand,
} from "../../../../core/cluster/topics/topic_commands.ts";
import type { LogId } from "../../../../core/ids.ts";
import { commandEntry } from "../../../support/committed_entry.ts";
import { isReadable } from "../../../support/readable_state.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";
import {
  CURSORS,
  LOGS,
  TOPICS,
} from "../../../../core/cluster/section_tags.ts";

const NO_CONFIGS = new Map<string, string>();
const COMPACT = { labels: new Map([["proglog.compact", "on"]]) };

class Fixture {
  readonly sections = new Sections({});
  readonly topics = this.sections.topics;
  readonly logs = this.sections.logs;
  index = 0;

  /** Applies a command, and returns "ok" or the reason for its rejection. */
  apply(command: Command): string {
    const result = this.sections.apply(commandEntry(++this.index, command));
    return result?.ok === false ? result.reason : "ok";
  }

  topic(command: TopicCommand): string {
    return this.apply(encodeTopicCommand(command));
  }

  log(command: LogCommand): string {
    return this.apply({ section: LOGS, bytes: encodeLogCommand(command) });
  }

  create(name: string, partitionCount: number, fields = {}): string {
    const defaults = { createdBy: "ann", change: {}, configs: NO_CONFIGS };
    return this.topic({
      kind: "create",
      name,
      partitionCount,
      ...defaults,
      ...fields,
    });
  }

  grow(name: string, partitionCount: number): string {
    const { length: previousCount, 0: id } = this.ids(name);
    return this.topic({
      kind: "grow",
      id,
      createdBy: "",
      previousCount,
      partitionCount,
    });
  }

  ids(name: string): readonly LogId[] {
    return this.topics.find(name)!.logIds;
  }

  names(): string[] {
    return [...this.logs.names()].filter((name) => name !== "default").sort();
  }
}

function setUp(): Fixture {
  const fixture = new Fixture();
  fixture.apply(createRaiseLevelCommand(FEATURES.topics));
  return fixture;
}

Deno.test("Topics stays empty below its feature level", () => {
  const f = new Fixture();
  f.log({ kind: "create", name: "a", createdBy: "", change: {} });
  assert.equal(f.log({ kind: "delete", id: f.ids("a")[0] }), "ok");
  assert.equal(toSectionBytes(f.topics).length, 0);
});

Deno.test("Topics creates all logs of a topic or none", () => {
  const f = setUp();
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

Deno.test("Topics respects the limit on logs", () => {
  const f = setUp();
  for (let i = 0; i < 9; i++) assert.equal(f.create(`t${i}`, 10_000), "ok");
  assert.equal(f.create("last", 9_999), "ok");
  assert.equal(f.create("more", 2), "too_large");
  assert.equal(f.grow("last", 10_000), "ok");
  assert.equal(f.create("more", 1), "too_large");
  assert.equal(f.logs.size, 100_001);
});

Deno.test("Topics gives new partitions the settings of partition 0", () => {
  const f = setUp();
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
  const f = setUp();
  const change = { labels: new Map([["stream.ttl", "1"]]) };
  f.log({ kind: "create", name: "brief", createdBy: "", change });
  assert.equal(f.grow("brief", 2), "invalid_argument");
  assert.equal(f.grow("default", 2), "invalid_argument");
  f.create("a", 2);
  for (const id of f.ids("a")) {
    assert.equal(f.log({ kind: "alter", id, change }), "invalid_argument");
    assert.equal(f.log({ kind: "rename", id, name: "b" }), "invalid_argument");
  }
});

Deno.test("Topics configures no log if one breaks a compaction rule", () => {
  const f = setUp();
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
  const f = setUp();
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
  const f = setUp();
  f.create("a", 1, { configs: new Map([["max.message.bytes", "7"]]) });
  const [id] = f.ids("a");
  assert.equal(f.log({ kind: "rename", id, name: "b" }), "ok");
  assert.equal(f.topics.find("b")?.name, "b");
  assert.equal(f.topics.find("b")?.settings.messageBytesMax, 7);
  f.log({ kind: "delete", id });
  assert.deepEqual([f.topics.findByLog(id), f.topics.configChars], [
    undefined,
    0,
  ]);
});

Deno.test("Topics executes only deletions after damage", () => {
  const f = setUp();
  f.create("a", 3);
  f.sections.suspend();
  f.create("b", 2);
  f.topic({ kind: "delete", logIds: f.ids("a") });
  assert.deepEqual(f.names(), []);
  assert.equal(isReadable(f.sections, f.sections.encode()), true);
});

Deno.test("Topics survives encoding, and a backup keeps only whole topics", () => {
  const f = setUp();
  f.create("a", 2, { configs: new Map([["segment.ms", "1"]]) });
  f.create("b", 2);
  f.grow("a", 3);
  const copy = new Sections({});
  copy.reset(f.sections.encode());
  assert.deepEqual(copy.encode(), f.sections.encode());
  const dropped = f.ids("b")[1];
  copy.retainLogs((id) => id !== dropped);
  copy.reset(copy.encode());
  assert.deepEqual(copy.topics.find("a"), f.topics.find("a"));
  assert.equal(copy.topics.find("b")?.logIds.length, 1);
});

Deno.test("Topics adopts existing logs, and can do so again", () => {
  const f = setUp();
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
  assert.deepEqual([adopt("a", "a/1"), adopt("a", "a/1"), adopt("a")], [
    "ok",
    "ok",
    "conflict",
  ]);
  assert.equal(f.ids("a").length, 2);
});

Deno.test("Topics rejects every truncation of a command", () => {
  const f = setUp();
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
  const f = setUp();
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

Deno.test("Sections.apply() accepts long and reserved names only from level 7 on", () => {
  const createLog = (f: Fixture, name: string, change = {}) => {
    assert.equal(f.log({ kind: "create", name, createdBy: "", change }), "ok");
    return f.logs.findId(name)!;
  };
  const configure = (f: Fixture, change) =>
    f.topic({
      kind: "configure",
      id: createLog(f, "a.dead"),
      change,
      previousConfigs: NO_CONFIGS,
      configs: NO_CONFIGS,
    });
  const long = "a".repeat(199);
  const uses: Record<string, (f: Fixture) => string> = {
    "a long topic": (f) => f.create("a".repeat(249), 2),
    "a long partition": (f) => f.create(long, 1) && f.grow(long, 2),
    "a grown default topic": (f) => f.grow("default", 2),
    "new partitions": (f) => f.create("a.dead", 2),
    "added partitions": (f) => f.create("a.dead", 1) && f.grow("a.dead", 2),
    "adopted partitions": (f) =>
      f.topic({
        kind: "adopt",
        logIds: [createLog(f, "a.dead"), createLog(f, "a.dead/1")],
        configs: NO_CONFIGS,
      }),
    "a compacted topic": (f) => f.create("a.dead", 1, { change: COMPACT }),
    "a configured topic": (f) => configure(f, COMPACT),
    "a compacted log": (f) =>
      f.log({ kind: "create", name: "a.dead", createdBy: "", change: COMPACT }),
    "an altered log": (f) =>
      f.log({ kind: "alter", id: createLog(f, "a.dead"), change: COMPACT }),
    "a renamed log": (f) =>
      f.log({ kind: "rename", id: createLog(f, "a", COMPACT), name: "a.dead" }),
  };
  for (const [name, use] of Object.entries(uses)) {
    assert.equal(use(setUp()), "invalid_argument", name);
    const f = setUp();
    f.apply(createRaiseLevelCommand(FEATURES.longNames));
    assert.equal(use(f), "ok", name);
    assert.ok(isReadable(f.sections, f.sections.encode()), name);
  }
  // Earlier versions apply these commands.
  createLog(setUp(), `${long}.dead`);
  assert.equal(
    configure(setUp(), { labels: new Map([["proglog.compact", "off"]]) }),
    "ok",
  );
});
