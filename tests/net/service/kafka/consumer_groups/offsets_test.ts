/**
 * Tests the batching, expiry and failure handling of committed offsets, and the
 * consumer groups section, on a replica that applies commands in memory.
 */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { encodeGroupCommand } from "../../../../../core/cluster/groups/consumer_group_codec.ts";
import type { Generation } from "../../../../../core/cluster/groups/consumer_group_types.ts";
import { encodeLogCommand } from "../../../../../core/cluster/logs/log_commands.ts";
import type {
  Command,
  CommandResult,
} from "../../../../../core/cluster/replicated_state.ts";
import { encodeRestoreCommand } from "../../../../../core/cluster/restore_state.ts";
import {
  loadSection,
  toSectionBytes,
} from "../../../../../core/cluster/section_codec.ts";
import { Sections } from "../../../../../core/cluster/sections.ts";
import { encodeStorageCommand } from "../../../../../core/cluster/storage/storage_state.ts";
import { DEFAULT_LOG_ID } from "../../../../../core/ids.ts";
import {
  COMMAND_BYTES_MAX,
  CONSUMER_GROUP_BYTES_MAX,
} from "../../../../../core/limits.ts";
import { isLogName } from "../../../../../core/names.ts";
import { DAY_MS, HOUR_MS } from "../../../../../core/timing/time.ts";
import { expireGroups } from "../../../../../net/service/kafka/consumer_groups/deletions.ts";
import { toCursorName } from "../../../../../net/group_cursor_names.ts";
import { saveGeneration } from "../../../../../net/service/kafka/consumer_groups/group_store.ts";
import { committedEntry } from "../../../../support/committed_entry.ts";
import {
  createCurrentSections,
  fakeGroup,
} from "../../../../support/fake_cluster.ts";
import { ManualScheduler } from "../../../../support/manual_scheduler.ts";
import { isReadable } from "../../../../support/readable_state.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../../../support/test_service.ts";
import {
  CONSUMER_GROUPS,
  LOGS,
  RESTORE,
} from "../../../../../core/cluster/section_tags.ts";

const NO_MEMBER = { generationId: -1, memberId: "", instanceId: undefined };

/** A leader whose replica records each command and applies it at once. */
class Leader {
  readonly sections = createCurrentSections();
  readonly commands: Command[] = [];
  nowMs = 100 * DAY_MS;
  /** A jump of the wall clock, which the expiry clock ignores. */
  jumpMs = 0;
  readonly replica = {
    ...fakeGroup(),
    ...this.sections,
    execute: (command: Command) => Promise.resolve(this.apply(command)),
    expiryClock: { nowMs: () => this.nowMs },
  };
  readonly #time = {
    clock: { wallMs: () => this.nowMs + this.jumpMs, monotonicMs: () => 0 },
    scheduler: new ManualScheduler(),
  };
  readonly #node = createTestNode("a", {
    ...this.#time,
    replica: this.replica,
  });
  readonly group = this.#node.raftGroup;
  readonly operations =
    createTestService(this.#node, this.#time).consumerGroups;

  apply(command: Command): CommandResult {
    assert.ok(command.bytes.length <= COMMAND_BYTES_MAX);
    const index = this.commands.push(command);
    const entry = committedEntry(index, { command, appendTimeMs: this.nowMs });
    return this.sections.apply(entry) ?? assert.fail("The command was skipped");
  }

  async commit(groupId: string, offset: number, topic = "default") {
    const offsets = [{ topic, partition: 0, offset, metadata: "note" }];
    const request = { groupId, claim: NO_MEMBER, offsets };
    assert.deepEqual(
      await this.operations.commitOffsets(createTestCall(), request),
      [undefined],
    );
  }

  fetch(groupId: string) {
    return this.operations.fetchOffsets(createTestCall(), [{
      groupId,
      partitions: undefined,
    }]);
  }

  offsetOf(groupId: string): number | undefined {
    return this.sections.consumerGroups.getOffset(groupId, DEFAULT_LOG_ID)
      ?.offset;
  }

  save(groupId: string, generation: Generation, owner = "root"): Promise<void> {
    return saveGeneration(this.group, { groupId, owner, generation });
  }
}

/** Returns a generation whose only member has an assignment of this size. */
function createGeneration(id: number, assignmentBytes: number): Generation {
  const member = {
    id: "m",
    instanceId: "static",
    clientId: "c".repeat(300),
    clientHost: "/127.0.0.1",
    sessionTimeoutMs: 10_000,
    rebalanceTimeoutMs: 2 ** 31 - 1,
    metadata: new Uint8Array([1]),
    assignment: new Uint8Array(assignmentBytes).fill(id),
  };
  return {
    id,
    protocolType: "consumer",
    protocolName: "range",
    leaderId: "m",
    members: [member],
  };
}

Deno.test("commitOffsets() merges concurrent commits in order, and skips unchanged ones", async () => {
  const leader = new Leader();
  await Promise.all(
    Array.from({ length: 100 }, (_, n) => leader.commit(`g${n % 10}`, 100 - n)),
  );
  assert.equal(leader.commands.length, 2);
  assert.equal(leader.offsetOf("g9"), 1);
  await leader.commit("g9", 1);
  assert.equal(leader.commands.length, 2);
  await Promise.all([leader.commit("g9", 7), leader.commit("g9", 1)]);
  assert.equal(leader.offsetOf("g9"), 1);
});

Deno.test("fetchOffsets() fails on a follower and on a node that skips commands", async () => {
  const leader = new Leader();
  leader.replica.isSkippingCommands = true;
  await assert.rejects(leader.fetch("g"), { code: "unavailable" });
  leader.replica.isLeader = false;
  await assert.rejects(leader.fetch("g"), { code: "not_leader" });
  await assert.rejects(leader.commit("g", 1), { code: "not_leader" });
  assert.deepEqual(
    await leader.operations.list(createTestCall(), undefined),
    [],
  );
});

Deno.test("commitOffsets() does not propose a commit of an earlier term", async () => {
  const leader = new Leader();
  const proposing = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  leader.replica.execute = async (command) => {
    proposing.resolve();
    await released.promise;
    return leader.apply(command);
  };
  const first = leader.commit("g", 1);
  await proposing.promise;
  const queued = leader.commit("g", 2);
  await setImmediate();
  leader.group.leaderTerm.close();
  released.resolve();
  await assert.rejects(queued, { code: "not_leader" });
  await first;
  assert.deepEqual([leader.commands.length, leader.offsetOf("g")], [1, 1]);
});

Deno.test("expireGroups() by default keeps a group until retention has passed all its offsets, or their topics are gone", async () => {
  const leader = new Leader();
  const create = {
    kind: "create",
    name: "other",
    createdBy: "",
    change: {},
  } as const;
  leader.apply({ section: LOGS, bytes: encodeLogCommand(create) });
  const { logs } = leader.sections;
  const id = logs.findId("other")!;
  await leader.commit("at the start", 5);
  await leader.commit("passed", 4);
  await leader.commit("partly passed", 4);
  await leader.commit("partly passed", 0, "other");
  await leader.commit("without an offset", -1);
  const get = logs.get.bind(logs);
  logs.get = (logId) =>
    logId === DEFAULT_LOG_ID ? { ...get(logId), startOffset: 5 } : get(logId);
  assert.deepEqual(await expireGroups(leader.group), []);
  leader.nowMs += 1_000 * DAY_MS;
  assert.deepEqual(await expireGroups(leader.group), [
    "passed",
    "without an offset",
  ]);
  leader.apply({
    section: LOGS,
    bytes: encodeLogCommand({ kind: "delete", id }),
  });
  assert.deepEqual(await expireGroups(leader.group), ["partly passed"]);
  assert.equal(leader.offsetOf("at the start"), 5);
});

Deno.test("expireGroups() deletes only groups that were empty and idle for the configured time", async () => {
  const leader = new Leader();
  leader.group.groupExpiryMs = 7 * DAY_MS;
  await leader.commit("idle", 1);
  await leader.commit("repeating", 1);
  await leader.save("joined", createGeneration(1, 1));
  leader.nowMs += 7 * DAY_MS - HOUR_MS;
  await leader.commit("repeating", 1);
  leader.jumpMs = 30 * DAY_MS;
  assert.deepEqual(await expireGroups(leader.group), []);
  leader.nowMs += 2 * HOUR_MS;
  assert.deepEqual(await expireGroups(leader.group), ["idle"]);
  const names = [...leader.sections.cursors.values()].map(({ name }) => name);
  assert.deepEqual(names, ["kafka/repeating"]);
});

Deno.test("expireGroups() corrects the time of a commit under a clock that was behind", async () => {
  const leader = new Leader();
  leader.group.groupExpiryMs = 7 * DAY_MS;
  leader.nowMs -= 3 * DAY_MS;
  const backward = [{ sizeMs: 3 * DAY_MS, elapsedMs: 0 }];
  const state = { wallMs: leader.nowMs, forward: [], backward };
  leader.apply(encodeStorageCommand({ kind: "clock", state }));
  await leader.commit("g", 1);
  leader.nowMs += (3 + 6) * DAY_MS;
  assert.deepEqual(await expireGroups(leader.group), []);
  leader.nowMs += 2 * DAY_MS;
  assert.deepEqual(await expireGroups(leader.group), ["g"]);
});

/** Applies the command that imports an offset. */
function applyImport(leader: Leader, id: string, offset: number): void {
  const commits = [{
    group: { id, cursorName: toCursorName(id), owner: "" },
    offsets: [{ logId: DEFAULT_LOG_ID, offset, metadata: "note" }],
  }];
  const bytes = encodeGroupCommand({ kind: "import", commits });
  assert.ok(leader.apply({ section: CONSUMER_GROUPS, bytes }).ok);
}

Deno.test("An import changes only uncommitted offsets, and an unused group does not expire, across snapshots", async () => {
  const leader = new Leader();
  leader.group.groupExpiryMs = 7 * DAY_MS;
  const ids = ["unused", "committed", "joined"];
  for (const id of ids) applyImport(leader, id, 5);
  await leader.commit("committed", 5);
  await leader.save("joined", { ...createGeneration(1, 1), members: [] });
  leader.sections.reset(leader.sections.encode());
  for (const id of ids) applyImport(leader, id, 2);
  assert.deepEqual(ids.map((id) => leader.offsetOf(id)), [2, 5, 2]);
  leader.nowMs += 30 * DAY_MS;
  assert.deepEqual(await expireGroups(leader.group), ["committed", "joined"]);
});

Deno.test("expireGroups() follows the configured expiry", async () => {
  const leader = new Leader();
  await leader.commit("monthly", 1);
  leader.nowMs += 59 * DAY_MS;
  for (const [days, expired] of [[Infinity, []], [60, []], [58, ["monthly"]]]) {
    leader.group.groupExpiryMs = days * DAY_MS;
    assert.deepEqual(await expireGroups(leader.group), expired);
  }
});

Deno.test("A restored backup has the groups and offsets of its logs, without members", async () => {
  const source = new Leader();
  const create = {
    kind: "create",
    name: "other",
    createdBy: "",
    change: {},
  } as const;
  source.apply({ section: LOGS, bytes: encodeLogCommand(create) });
  await source.commit("kept", -2);
  await source.commit("kept", 1, "other");
  await source.commit("dropped", 1, "other");
  await source.save("kept", createGeneration(3, 10));
  source.sections.retainLogs((id) => id === DEFAULT_LOG_ID);

  const target = new Leader();
  target.nowMs += 30 * DAY_MS;
  const restore = (command: Parameters<typeof encodeRestoreCommand>[0]) =>
    assert.ok(
      target.apply({ section: RESTORE, bytes: encodeRestoreCommand(command) })
        .ok,
    );
  restore({
    kind: "part",
    backup: "b",
    position: 0,
    bytes: source.sections.encode(),
  });
  restore({ kind: "begin", backup: "b", epochsBefore: 10 });
  await assert.rejects(target.fetch("kept"), { code: "unavailable" });
  restore({ kind: "end", backup: "b" });
  assert.deepEqual(await expireGroups(target.group), []);
  const [group, ...others] = target.sections.consumerGroups.values();
  assert.deepEqual(
    [group?.id, group?.owner, group?.offsets.size, others],
    ["kept", "root", 1, []],
  );
  assert.deepEqual(
    [group?.generation?.id, group?.generation?.members],
    [3, []],
  );
  assert.equal(target.offsetOf("kept"), -2);
  target.nowMs += 8 * DAY_MS;
  assert.deepEqual(await expireGroups(target.group), ["kept"]);
  assert.equal(toSectionBytes(target.sections.consumerGroups).length, 0);
});

Deno.test("saveGeneration() replaces a large generation in one step, across snapshots", async () => {
  const leader = new Leader();
  const generation = createGeneration(2, 150_000);
  await leader.save("g", createGeneration(1, 1));
  await leader.save("g", generation);
  const replica = new Leader();
  const storedIds = leader.commands.map((command) => {
    assert.ok(replica.apply(command).ok);
    replica.sections.reset(replica.sections.encode());
    return replica.sections.consumerGroups.get("g")?.generation?.id;
  });
  assert.deepEqual(storedIds, [1, 1, 1, 2]);
  assert.deepEqual(
    replica.sections.consumerGroups.get("g")?.generation,
    generation,
  );
  assert.deepEqual(replica.sections.encode(), leader.sections.encode());
});

Deno.test("ConsumerGroups rejects a generation made of the parts of two", async () => {
  const leader = new Leader();
  await leader.save("g", createGeneration(1, 100_000));
  await leader.save("g", createGeneration(2, 100_000));
  const [first, , , last] = leader.commands;
  assert.ok(first && last);
  const replica = new Leader();
  assert.deepEqual(
    [replica.apply(first).ok, replica.apply(last).ok],
    [true, false],
  );
  assert.equal(replica.sections.consumerGroups.size, 0);
});

Deno.test("ConsumerGroups limits the bytes of each owner, and frees them", async () => {
  const leader = new Leader();
  const count = 5;
  const large = createGeneration(1, CONSUMER_GROUP_BYTES_MAX / 2 / count);
  for (let n = 1; n < count; n++) await leader.save(`g${n}`, large);
  await assert.rejects(leader.save("last", large), {
    code: "too_large",
    message: /per user/,
  });
  await leader.save("other", large, "alice");
  await leader.save("g1", { ...large, members: [] });
  await leader.save("last", large);
});

Deno.test("ConsumerGroups survives any damaged byte of a command or of its state", async () => {
  const leader = new Leader();
  await leader.commit("g", -2);
  await leader.save("g", createGeneration(1, 3));
  const state = toSectionBytes(leader.sections.consumerGroups);
  const deletion = encodeGroupCommand({
    kind: "delete_offsets",
    groupId: "g",
    logIds: [DEFAULT_LOG_ID],
  });
  for (
    const original of [...leader.commands.map(({ bytes }) => bytes), deletion]
  ) {
    for (let at = 0; at < original.length; at++) {
      leader.apply({
        section: CONSUMER_GROUPS,
        bytes: original.with(at, 0xff),
      });
    }
  }
  assert.ok(isReadable(leader.sections, leader.sections.encode()));
  for (let length = 1; length < state.length; length++) {
    const reset = () =>
      loadSection(new Sections({}).consumerGroups, state.subarray(0, length));
    assert.throws(reset, { code: "corrupt" });
  }
});

Deno.test("toCursorName() gives each group ID a valid name of its own", () => {
  const long = "x".repeat(300);
  const ids = [
    "",
    ".",
    "..",
    "_",
    "a b",
    "a_20b",
    "a/b",
    "escaped",
    "escaped/_a_20b",
    "é",
    "x".repeat(194),
    "x".repeat(195),
    `${long}1`,
    `${long}2`,
    " ".repeat(100),
  ];
  const names = ids.map(toCursorName);
  assert.deepEqual(names.filter((name) => !isLogName(name)), []);
  assert.equal(new Set(names).size, ids.length);
  assert.equal(toCursorName("my_group-1.0"), "kafka/my_group-1.0");
  assert.equal(toCursorName("a b_c"), "kafka/escaped/_a_20b_5fc");
});
