/** Tests how commands and records change the logs section, and its limits. */
import assert from "node:assert/strict";
import { ByteReader } from "../../../core/byte_codec.ts";
import {
  encodeLogCommand,
  type LogChange,
  type LogCommand,
} from "../../../core/cluster/log_commands.ts";
import { Logs } from "../../../core/cluster/logs.ts";
import type { CommandResult } from "../../../core/cluster/replicated_state.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../../core/ids.ts";
import { LABEL_CHARS_MAX, LOG_LABELS_MAX } from "../../../core/limits.ts";
import { committedEntry, recordsEntry } from "../../support/committed_entry.ts";

/** Feeds consecutive entries to a logs section, as a replica does. */
class World {
  readonly logs = new Logs();
  #index = 0;

  do(command: LogCommand): CommandResult {
    const entry = committedEntry(++this.#index);
    this.logs.apply(entry);
    return this.logs.execute(encodeLogCommand(command), entry);
  }

  create(name: string, change: LogChange = {}): LogId {
    const result = this.do({ kind: "create", name, createdBy: "ann", change });
    assert.ok(result.ok, JSON.stringify(result));
    const id = this.logs.idOf(name);
    assert.ok(id !== undefined);
    assert.equal(new ByteReader(result.answer, "an id").varint(), id);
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
  reasonOf(command: LogCommand): string {
    const before = this.logs.encode();
    const result = this.do(command);
    assert.deepEqual(
      this.logs.encode(),
      before,
      "a rejected command changed the state",
    );
    return result.ok ? "done" : result.reason;
  }
}

Deno.test("Logs starts with the default log, which cannot be deleted or renamed", () => {
  const { logs } = new World();
  assert.equal(logs.idOf("default"), DEFAULT_LOG_ID);
  assert.equal(logs.nextOffset(DEFAULT_LOG_ID), 0);
  const world = new World();
  const id = DEFAULT_LOG_ID;
  assert.equal(world.reasonOf({ kind: "delete", id }), "invalid_argument");
  assert.equal(
    world.reasonOf({ kind: "rename", id, name: "x" }),
    "invalid_argument",
  );
});

Deno.test("apply() tracks the records of each log separately", () => {
  const world = new World();
  const a = world.create("orders/eu");
  const b = world.create("orders/us");
  world.append(a, 3);
  world.append(b, 2);
  world.append(a, 1);
  assert.deepEqual(world.logs.get(a), {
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
  assert.equal(world.logs.nextOffset(b), 2);
  assert.equal(world.logs.nextOffset(DEFAULT_LOG_ID), 0);
  assert.throws(() =>
    world.logs.apply(
      recordsEntry(9, { logId: a, baseOffset: 3, recordCount: 1 }),
    )
  );
});

Deno.test("execute() never reuses a log ID, even after a delete", () => {
  const world = new World();
  const first = world.create("a");
  world.append(first, 5);
  assert.equal(world.do({ kind: "delete", id: first }).ok, true);
  assert.equal(world.reasonOf({ kind: "delete", id: first }), "not_found");
  // Records that were in flight to the deleted log are discarded.
  world.append(first, 1);
  const second = world.create("a");
  assert.notEqual(second, first);
  assert.equal(world.logs.nextOffset(second), 0);
  assert.equal(world.logs.get(first), undefined);
  const command: LogCommand = {
    kind: "create",
    name: "a",
    createdBy: "",
    change: {},
  };
  assert.equal(world.reasonOf(command), "already_exists");
});

Deno.test("execute() renames a log only to an unused name, and keeps its records", () => {
  const world = new World();
  const a = world.create("a");
  world.create("b");
  world.append(a, 2);
  assert.equal(
    world.reasonOf({ kind: "rename", id: a, name: "b" }),
    "already_exists",
  );
  assert.equal(world.do({ kind: "rename", id: a, name: "c" }).ok, true);
  assert.equal(world.logs.idOf("a"), undefined);
  assert.equal(world.logs.idOf("c"), a);
  assert.equal(world.logs.nextOffset(a), 2);
});

Deno.test("execute() changes only the specified settings", () => {
  const world = new World();
  const labels = new Map([["team", "blue"], ["a", "1"]]);
  const id = world.create("a", { retentionBytes: 1_000, labels });
  const alter = (change: LogChange) =>
    assert.equal(world.do({ kind: "alter", id, change }).ok, true);
  const settings = () => {
    const log = world.logs.get(id);
    return [log?.retentionBytes, log?.retentionMs, [...log?.labels ?? []]];
  };
  assert.deepEqual(settings(), [1_000, undefined, [["a", "1"], [
    "team",
    "blue",
  ]]]);
  alter({ retentionMs: Infinity, labels: new Map([["a", ""]]) });
  assert.deepEqual(settings(), [1_000, Infinity, [["team", "blue"]]]);
  alter({ retentionBytes: "default", retentionMs: 0 });
  assert.deepEqual(settings(), [undefined, 0, [["team", "blue"]]]);
});

Deno.test("execute() trims only forward, and not past the end of the log", () => {
  const world = new World();
  const id = world.create("a");
  for (let n = 0; n < 4; n++) world.append(id, 10);
  const trim = (startOffset: number, firstIndex: number) => {
    world.do({ kind: "trim", id, startOffset, firstIndex });
    const log = world.logs.get(id);
    return [log?.startOffset, log?.firstIndex, log?.sizeBytes];
  };
  assert.deepEqual(trim(10, 3), [10, 3, 300]);
  assert.deepEqual(trim(5, 2), [10, 3, 300]);
  assert.deepEqual(trim(99, 99), [40, 5, 0]);
});

Deno.test("reset() restores the encoded state after logs were deleted", () => {
  const world = new World();
  const ids = Array.from({ length: 100 }, (_, n) => world.create(`log-${n}`));
  for (const id of ids) world.append(id, id);
  for (const id of ids) {
    if (id % 3 !== 0) world.do({ kind: "delete", id });
  }
  const copy = new Logs();
  copy.reset(world.logs.encode());
  assert.deepEqual(copy.encode(), world.logs.encode());
  assert.deepEqual([...copy.ids()], [1, ...ids.filter((id) => id % 3 === 0)]);
  for (const id of ids) assert.deepEqual(copy.get(id), world.logs.get(id));
  copy.reset(new Uint8Array(0));
  assert.deepEqual(copy.encode(), new Logs().encode());
});

Deno.test("reset() and execute() reject truncated input", () => {
  const world = new World();
  world.create("orders/eu", { labels: new Map([["team", "blue"]]) });
  const state = world.logs.encode();
  for (let end = 1; end < state.length; end++) {
    assert.throws(() => new Logs().reset(state.subarray(0, end)), {
      code: "corrupt",
    });
  }
  const command = encodeLogCommand({
    kind: "rename",
    id: 2 as LogId,
    name: "b",
  });
  for (let end = 0; end < command.length; end++) {
    const result = world.logs.execute(
      command.subarray(0, end),
      committedEntry(9),
    );
    assert.equal(result.ok, false);
  }
  assert.deepEqual(world.logs.encode(), state);
});

Deno.test("the ID of a log whose create command was lost is not reused", () => {
  const world = new World();
  world.append(7 as LogId, 2);
  assert.equal(world.logs.nextOffset(7 as LogId), undefined);
  assert.equal(world.create("next"), 8);
});

Deno.test("the total size of labels is limited, and deleting labels frees capacity", () => {
  const world = new World();
  const value = "x".repeat(250);
  const labels = new Map(
    Array.from({ length: LOG_LABELS_MAX }, (_, n) => [`key-${n}`, value]),
  );
  const chars = [...labels].flat().join("").length;
  const count = Math.floor(LABEL_CHARS_MAX / chars);
  for (let n = 0; n < count; n++) world.create(`a${n}`, { labels });
  const create = { kind: "create", createdBy: "", change: { labels } } as const;
  assert.equal(world.reasonOf({ ...create, name: "b" }), "too_large");
  const id = world.create("c");
  const change = { labels };
  assert.equal(world.reasonOf({ kind: "alter", id, change }), "too_large");
  const first = world.logs.idOf("a0")!;
  const fewer = { labels: new Map([["key-0", ""]]) };
  assert.ok(world.do({ kind: "alter", id: first, change: fewer }).ok);
  assert.ok(world.do({ kind: "delete", id: first }).ok);
  world.logs.reset(world.logs.encode());
  assert.ok(world.do({ ...create, name: "b" }).ok);
  assert.equal(world.reasonOf({ ...create, name: "d" }), "too_large");
});
