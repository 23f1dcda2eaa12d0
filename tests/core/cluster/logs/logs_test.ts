/** Tests how commands and records change the logs section, and its limits. */
import assert from "node:assert/strict";
import { ByteReader } from "../../../../core/bytes/byte_codec.ts";
import {
  encodeLogCommand,
  type LogChange,
  type LogCommand,
} from "../../../../core/cluster/logs/log_commands.ts";
import { Logs } from "../../../../core/cluster/logs/logs.ts";
import type { CommandResult } from "../../../../core/cluster/replicated_state.ts";
import {
  loadSection,
  toSectionBytes,
} from "../../../../core/cluster/section_codec.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../../../core/ids.ts";
import { LABEL_CHARS_MAX, LOG_LABELS_MAX } from "../../../../core/limits.ts";
import {
  committedEntry,
  recordsEntry,
} from "../../../support/committed_entry.ts";

/** Feeds consecutive entries to a logs section, as a replica does. */
class Fixture {
  readonly logs = new Logs();
  #index = 0;

  execute(command: LogCommand): CommandResult {
    const entry = committedEntry(++this.#index);
    this.logs.apply(entry);
    return this.logs.execute(encodeLogCommand(command), entry);
  }

  create(name: string, change: LogChange = {}): LogId {
    const result = this.execute({
      kind: "create",
      name,
      createdBy: "ann",
      change,
    });
    assert.ok(result.ok, JSON.stringify(result));
    const id = this.logs.findId(name);
    assert.ok(id !== undefined);
    assert.equal(new ByteReader(result.response, "an id").varint(), id);
    return id;
  }

  append(logId: LogId, recordCount: number): void {
    const baseOffset = this.logs.nextOffset(logId) ?? 0;
    this.logs.apply(
      recordsEntry(++this.#index, { logId, baseOffset, recordCount }),
    );
  }

  /**
   * Executes a command that must not change the state, and returns its error
   * code.
   */
  rejectionCode(command: LogCommand): string {
    const before = toSectionBytes(this.logs);
    const result = this.execute(command);
    assert.deepEqual(
      toSectionBytes(this.logs),
      before,
      "a rejected command changed the state",
    );
    return result.ok ? "done" : result.reason;
  }
}

Deno.test("Logs starts with the default log, which cannot be deleted or renamed", () => {
  const { logs } = new Fixture();
  assert.equal(logs.findId("default"), DEFAULT_LOG_ID);
  assert.equal(logs.nextOffset(DEFAULT_LOG_ID), 0);
  const fixture = new Fixture();
  const id = DEFAULT_LOG_ID;
  assert.equal(
    fixture.rejectionCode({ kind: "delete", id }),
    "invalid_argument",
  );
  assert.equal(
    fixture.rejectionCode({ kind: "rename", id, name: "x" }),
    "invalid_argument",
  );
});

Deno.test("apply() tracks the records of each log separately", () => {
  const fixture = new Fixture();
  const a = fixture.create("orders/eu");
  const b = fixture.create("orders/us");
  fixture.append(a, 3);
  fixture.append(b, 2);
  fixture.append(a, 1);
  assert.deepEqual(fixture.logs.get(a), {
    id: a,
    name: "orders/eu",
    startOffset: 0,
    nextOffset: 4,
    firstIndex: 3,
    lastIndex: 5,
    sizeBytes: 200,
    appendedMs: 5_000,
    createdMs: 1_000,
    createdBy: "ann",
    retentionBytes: undefined,
    retentionMs: undefined,
    labels: new Map(),
  });
  assert.equal(fixture.logs.nextOffset(b), 2);
  assert.equal(fixture.logs.nextOffset(DEFAULT_LOG_ID), 0);
  assert.throws(() =>
    fixture.logs.apply(
      recordsEntry(9, { logId: a, baseOffset: 3, recordCount: 1 }),
    )
  );
});

Deno.test("execute() never reuses a log ID, even after a delete", () => {
  const fixture = new Fixture();
  const first = fixture.create("a");
  fixture.append(first, 5);
  assert.equal(fixture.execute({ kind: "delete", id: first }).ok, true);
  assert.equal(
    fixture.rejectionCode({ kind: "delete", id: first }),
    "not_found",
  );
  // Records that were in flight to the deleted log are discarded.
  fixture.append(first, 1);
  const second = fixture.create("a");
  assert.notEqual(second, first);
  assert.equal(fixture.logs.nextOffset(second), 0);
  assert.equal(fixture.logs.get(first), undefined);
  const command: LogCommand = {
    kind: "create",
    name: "a",
    createdBy: "",
    change: {},
  };
  assert.equal(fixture.rejectionCode(command), "already_exists");
});

Deno.test("execute() renames a log only to an unused name, and keeps its records", () => {
  const fixture = new Fixture();
  const a = fixture.create("a");
  fixture.create("b");
  fixture.append(a, 2);
  assert.equal(
    fixture.rejectionCode({ kind: "rename", id: a, name: "b" }),
    "already_exists",
  );
  assert.equal(fixture.execute({ kind: "rename", id: a, name: "c" }).ok, true);
  assert.equal(fixture.logs.findId("a"), undefined);
  assert.equal(fixture.logs.findId("c"), a);
  assert.equal(fixture.logs.nextOffset(a), 2);
});

Deno.test("execute() changes only the specified settings", () => {
  const fixture = new Fixture();
  const labels = new Map([["team", "blue"], ["a", "1"]]);
  const id = fixture.create("a", { retentionBytes: 1_000, labels });
  const alter = (change: LogChange) =>
    assert.equal(fixture.execute({ kind: "alter", id, change }).ok, true);
  const settings = () => {
    const log = fixture.logs.get(id);
    return [log?.retentionBytes, log?.retentionMs, [...log?.labels ?? []]];
  };
  assert.deepEqual(settings(), [1_000, undefined, [
    ["a", "1"],
    ["team", "blue"],
  ]]);
  alter({ retentionMs: Infinity, labels: new Map([["a", ""]]) });
  assert.deepEqual(settings(), [1_000, Infinity, [["team", "blue"]]]);
  alter({ retentionBytes: "default", retentionMs: 0 });
  assert.deepEqual(settings(), [undefined, 0, [["team", "blue"]]]);
});

Deno.test("execute() trims only forward, and not past the end of the log", () => {
  const fixture = new Fixture();
  const id = fixture.create("a");
  for (let n = 0; n < 4; n++) fixture.append(id, 10);
  const trim = (startOffset: number, firstIndex: number) => {
    fixture.execute({ kind: "trim", id, startOffset, firstIndex });
    const log = fixture.logs.get(id);
    return [log?.startOffset, log?.firstIndex, log?.sizeBytes];
  };
  assert.deepEqual(trim(10, 3), [10, 3, 300]);
  assert.deepEqual(trim(5, 2), [10, 3, 300]);
  assert.deepEqual(trim(99, 99), [40, 5, 0]);
});

Deno.test("reset() restores the encoded state after logs were deleted", () => {
  const fixture = new Fixture();
  const ids = Array.from({ length: 100 }, (_, n) => fixture.create(`log-${n}`));
  for (const id of ids) fixture.append(id, id);
  for (const id of ids) {
    if (id % 3 !== 0) fixture.execute({ kind: "delete", id });
  }
  const copy = new Logs();
  loadSection(copy, toSectionBytes(fixture.logs));
  assert.deepEqual(toSectionBytes(copy), toSectionBytes(fixture.logs));
  assert.deepEqual([...copy.ids()], [1, ...ids.filter((id) => id % 3 === 0)]);
  for (const id of ids) assert.deepEqual(copy.get(id), fixture.logs.get(id));
  copy.adopt(new Logs());
  assert.deepEqual(toSectionBytes(copy), toSectionBytes(new Logs()));
});

Deno.test("reset() and execute() reject truncated input", () => {
  const fixture = new Fixture();
  fixture.create("orders/eu", { labels: new Map([["team", "blue"]]) });
  const state = toSectionBytes(fixture.logs);
  for (let end = 1; end < state.length; end++) {
    assert.throws(() => loadSection(new Logs(), state.subarray(0, end)), {
      code: "corrupt",
    });
  }
  const command = encodeLogCommand({
    kind: "rename",
    id: 2 as LogId,
    name: "b",
  });
  for (let end = 0; end < command.length; end++) {
    const result = fixture.logs.execute(
      command.subarray(0, end),
      committedEntry(9),
    );
    assert.equal(result.ok, false);
  }
  assert.deepEqual(toSectionBytes(fixture.logs), state);
});

Deno.test("the ID of a log whose create command was lost is not reused", () => {
  const fixture = new Fixture();
  fixture.append(7 as LogId, 2);
  assert.equal(fixture.logs.nextOffset(7 as LogId), undefined);
  assert.equal(fixture.create("next"), 8);
});

Deno.test("the total size of labels is limited, and deleting labels frees capacity", () => {
  const fixture = new Fixture();
  const value = "x".repeat(250);
  const labels = new Map(
    Array.from({ length: LOG_LABELS_MAX }, (_, n) => [`key-${n}`, value]),
  );
  const chars = [...labels].flat().join("").length;
  const count = Math.floor(LABEL_CHARS_MAX / chars);
  for (let n = 0; n < count; n++) fixture.create(`a${n}`, { labels });
  const create = { kind: "create", createdBy: "", change: { labels } } as const;
  assert.equal(fixture.rejectionCode({ ...create, name: "b" }), "too_large");
  const id = fixture.create("c");
  const change = { labels };
  assert.equal(
    fixture.rejectionCode({ kind: "alter", id, change }),
    "too_large",
  );
  const first = fixture.logs.findId("a0")!;
  const fewer = { labels: new Map([["key-0", ""]]) };
  assert.ok(fixture.execute({ kind: "alter", id: first, change: fewer }).ok);
  assert.ok(fixture.execute({ kind: "delete", id: first }).ok);
  loadSection(fixture.logs, toSectionBytes(fixture.logs));
  assert.ok(fixture.execute({ ...create, name: "b" }).ok);
  assert.equal(fixture.rejectionCode({ ...create, name: "d" }), "too_large");
});

Deno.test("Logs.nameChangeCount increases with a rename, a deletion and a snapshot", () => {
  const fixture = new Fixture();
  const { logs } = fixture;
  const id = fixture.create("a");
  const events = {
    rename: () => fixture.execute({ kind: "rename", id, name: "b" }),
    deletion: () => fixture.execute({ kind: "delete", id }),
    snapshot: () => logs.adopt(new Logs()),
  };
  for (const [event, cause] of Object.entries(events)) {
    const before = logs.nameChangeCount;
    cause();
    assert.ok(logs.nameChangeCount > before, event);
  }
});
