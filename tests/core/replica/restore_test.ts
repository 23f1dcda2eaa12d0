/**
 * Tests restoring a backup into a group: first its replicated state, then its
 * records.
 */
import assert from "node:assert/strict";
import { ByteReader } from "../../../core/bytes/byte_codec.ts";
import { encodeCursorCommand } from "../../../core/cluster/cursors/cursor_commands.ts";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import {
  encodeRestoreCommand,
  type RestoreCommand,
} from "../../../core/cluster/restore_state.ts";
import {
  joinSections,
  splitSections,
} from "../../../core/cluster/section_codec.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { isProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, type LogId, offset } from "../../../core/ids.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { assertWarm } from "../../support/cold_reads.ts";
import {
  encodeValues,
  readValues,
  ReplicaWorld,
} from "./support/replica_world.ts";
import { CURSORS, LOGS, RESTORE } from "../../../core/cluster/section_tags.ts";

const PRODUCER = 77n;
const CURSOR = { logId: DEFAULT_LOG_ID, name: "reader" };
const backup = "b1";

function restore(
  world: ReplicaWorld,
  replica: Replica,
  command: RestoreCommand,
) {
  const bytes = encodeRestoreCommand(command);
  return world.time.settled(replica.execute({ section: RESTORE, bytes }));
}

async function acquire(world: ReplicaWorld, replica: Replica): Promise<number> {
  const expectedEpoch = replica.sections.cursors.get(CURSOR)?.epoch ?? 0;
  const lease = { holder: "r", leaseMs: 1_000, expectedEpoch };
  const bytes = encodeCursorCommand({ kind: "acquire", ...CURSOR, ...lease });
  const result = await world.time.settled(
    replica.execute({ section: CURSORS, bytes }),
  );
  assert.ok(result.ok);
  return new ByteReader(result.response, "an epoch").varint();
}

/**
 * Returns the backup state, cursor epoch and commit index of a group that has
 * been in use.
 */
async function createBackup() {
  const world = await ReplicaWorld.create(["old"]);
  const { replica } = await world.leader();
  const execute = (section: number, bytes: Uint8Array) =>
    world.time.settled(replica.execute({ section, bytes }));
  const create = { kind: "create", name: "x", createdBy: "eve" } as const;
  await execute(LOGS, encodeLogCommand({ ...create, change: {} }));
  for (let n = 1; n <= 6; n++) {
    const producer = { id: PRODUCER, sequence: n };
    await world.produce(await world.leader(), [`v${n}`], producer);
  }
  const put = { ...CURSOR, offset: 4, holdBytesMax: undefined };
  // An epoch is a log index. Make the old cluster's epoch higher than any index
  // in the new cluster.
  for (let n = 0; n < 40; n++) {
    await execute(CURSORS, encodeCursorCommand({ kind: "put", ...put }));
  }
  const epoch = await acquire(world, replica);
  const index = replica.status().commitIndex;
  const sections = new Sections({});
  sections.reset(replica.sections.encode());
  await world.stopAll();
  sections.retainLogs(() => true);
  sections.logs.resetAllLogs(({ id }) => id === DEFAULT_LOG_ID ? 2 : 0);
  return { state: sections.encode(), epoch, index };
}

function append(
  replica: Replica,
  at: number,
  values: readonly string[],
  ms = 5,
) {
  return replica.propose({
    records: encodeValues(values),
    count: values.length,
    expectedOffset: at,
    appendTimeMs: ms,
  });
}

async function beginRestore(world: ReplicaWorld, replica: Replica) {
  const from = await createBackup();
  const { state } = from;
  const half = Math.floor(state.length / 2);
  const parts = [[0, half], [half, state.length]] as const;
  for (const [position, end] of parts) {
    const bytes = state.subarray(position, end);
    const part = { kind: "part", backup, position, bytes } as const;
    assert.ok((await restore(world, replica, part)).ok);
    // Repeat the command, as if its response had been lost.
    assert.ok((await restore(world, replica, part)).ok);
  }
  const epochsBefore = from.index;
  const command = { kind: "begin", backup, epochsBefore } as const;
  assert.ok((await restore(world, replica, command)).ok);
  return from;
}

Deno.test("a restored group has the backup's offsets, times, producers, cursors and logs", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const { replica } = await world.leader();
  const { epoch } = await beginRestore(world, replica);
  const all = Promise.all([
    append(replica, 2, ["v3", "v4"], 1_000),
    append(replica, 4, ["v5"], 9_000),
    append(replica, 5, ["v6"], 9_000),
  ]);
  await world.time.settled(all);
  assert.ok((await restore(world, replica, { kind: "end", backup })).ok);
  await world.converge();
  for (const { replica } of world.nodes.values()) {
    assert.equal(replica.lowestOffset, 2);
    assert.deepEqual(readValues(replica), ["v3", "v4", "v5", "v6"]);
    assert.equal(replica.offsetAtTime(1_001), 4);
    assert.equal(replica.sections.logs.findId("x"), 2 as LogId);
    assert.equal(replica.sections.cursors.get(CURSOR)?.offset, 4);
  }
  assert.deepEqual(
    await world.produce(await world.leader(), ["v6"], {
      id: PRODUCER,
      sequence: 6,
    }),
    { offset: 5, count: 1 },
  );
  const next = { id: PRODUCER, sequence: 7 };
  const accepted = await world.produce(await world.leader(), ["v7"], next);
  assert.equal(accepted.offset, 6);
  assert.ok(await acquire(world, replica) > epoch);
  await world.stopAll();
});

Deno.test("restoring records that span many days does not expire the backup's producers", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const { replica } = await world.leader();
  await beginRestore(world, replica);
  // The producer table's clock advances by at most an hour per entry.
  const results = Array.from(
    { length: 200 },
    (_, n) => append(replica, 2 + n, ["v"], (1 + n) * 3_600_000),
  );
  await world.time.settled(Promise.all(results));
  await restore(world, replica, { kind: "end", backup });
  const repeated = { id: PRODUCER, sequence: 6 };
  const accepted = await world.produce(world.node("a"), ["v6"], repeated);
  assert.equal(accepted.offset, 5);
  await world.stopAll();
});

Deno.test("read() returns the append time of every entry on request", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const { replica } = await world.leader();
  await beginRestore(world, replica);
  const all = [append(replica, 2, ["a", "b"], 7), append(replica, 4, ["c"], 7)];
  all.push(append(replica, 5, ["d"], 8), append(replica, 6, ["e", "f"], 6));
  await world.time.settled(Promise.all(all));
  const range = { offset: offset(3), endOffset: offset(99), bytesMax: 9_999 };
  const request = { ...range, headroomBytes: 0 };
  const run = assertWarm(replica.read({ ...request, appendTimes: "all" }));
  assert.equal(run?.count, 5);
  assert.equal(run.appendTimeMs, 7);
  assert.deepEqual(run.laterTimes, [
    { first: 2, appendTimeMs: 8 },
    { first: 3, appendTimeMs: 6 },
  ]);
  assert.deepEqual(assertWarm(replica.read(request))?.laterTimes, []);
  await world.stopAll();
});

Deno.test("ordinary writes are rejected during a restore, even after a restart", async () => {
  const world = await ReplicaWorld.create(["a"]);
  await beginRestore(world, (await world.leader()).replica);
  const replica = await world.restart("a");
  await assert.rejects(
    world.produce(await world.leader(), ["new"]),
    (error) => isProglogError(error, "unavailable"),
  );
  await world.time.settled(append(replica, 2, ["v3"]));
  // Begin again, as a client would that does not know the progress so far.
  await beginRestore(world, replica);
  await assert.rejects(
    world.time.settled(append(replica, 2, ["v3"])),
    (error) => isProglogError(error, "conflict"),
  );
  const other = { kind: "begin", backup: "b2", epochsBefore: 0 } as const;
  assert.equal((await restore(world, replica, other)).ok, false);
  assert.ok((await restore(world, replica, { kind: "end", backup })).ok);
  await assert.rejects(
    world.time.settled(append(replica, 3, ["late"])),
    (error) => isProglogError(error, "invalid_argument"),
  );
  await world.produce(await world.leader(), ["new"]);
  assert.deepEqual(readValues(replica), ["v3", "new"]);
  await world.stopAll();
});

Deno.test("a restore is rejected if the group has a record, a log or a cursor", async () => {
  const make = {
    record: (world: ReplicaWorld, replica: Replica) =>
      world.produce(world.node("a"), ["one"]).then(() => replica),
    log: (world: ReplicaWorld, replica: Replica) => {
      const create = { kind: "create", name: "y", createdBy: "" } as const;
      const bytes = encodeLogCommand({ ...create, change: {} });
      return world.time.settled(replica.execute({ section: LOGS, bytes }));
    },
    cursor: (world: ReplicaWorld, replica: Replica) => {
      const put = { kind: "put", ...CURSOR, offset: 0 } as const;
      const bytes = encodeCursorCommand({ ...put, holdBytesMax: undefined });
      return world.time.settled(replica.execute({ section: CURSORS, bytes }));
    },
  };
  for (const [name, use] of Object.entries(make)) {
    const world = await ReplicaWorld.create(["a"]);
    const { replica } = await world.leader();
    await use(world, replica);
    const bytes = new Uint8Array(1);
    const part = { kind: "part", backup, position: 0, bytes } as const;
    const result = await restore(world, replica, part);
    assert.equal(!result.ok && result.reason, "already_exists", name);
    await world.stopAll();
  }
});

Deno.test("a restore sets the next offset of a log whose only entry was truncated", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const old = await world.leader();
  await world.converge();
  world.isolate(old.id);
  old.replica.propose({ records: encodeValues(["lost"]), count: 1 })
    .catch(() => undefined);
  const next = await world.leader(world.getFollowers(old).map(({ id }) => id));
  world.heal();
  await beginRestore(world, next.replica);
  assert.ok((await restore(world, next.replica, { kind: "end", backup })).ok);
  await world.converge();
  await world.time.settled(next.replica.transferLeadership(old.id));
  await world.leader([old.id]);
  assert.deepEqual(await world.produce(old, ["new"]), { offset: 2, count: 1 });
  assert.deepEqual(readValues(old.replica), ["new"]);
  await world.stopAll();
});

/** Uploads a state in one part, and begins its restore. */
async function upload(
  world: ReplicaWorld,
  replica: Replica,
  bytes: Uint8Array,
) {
  await restore(world, replica, { kind: "part", backup, position: 0, bytes });
  return await restore(world, replica, {
    kind: "begin",
    backup,
    epochsBefore: 0,
  });
}

Deno.test("a restore keeps the level and the pin of its target", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const { replica } = await world.leader();
  const { features } = replica.sections;
  await world.time.settled(replica.levelPin.pin());
  const oldest = new Sections({});
  await assert.rejects(upload(world, replica, oldest.encode()), {
    code: "conflict",
  });
  oldest.features.resetLabels(features);
  assert.ok((await upload(world, replica, oldest.encode())).ok);
  assert.deepEqual(
    [features.isCurrent, features.pin],
    [true, features.supportedLevel],
  );
  await world.stopAll();
});

Deno.test("a restore rejects a state whose attachment the client has not read", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const { replica } = await world.leader();
  const sections = splitSections(new Sections({}).encode());
  // An ended restore, followed by the attachment for a client of level 1.
  sections.set(RESTORE, Uint8Array.of(3, 0, 0, 1));
  await assert.rejects(upload(world, replica, joinSections(sections)), {
    code: "invalid_argument",
    details: { kind: "client_too_old" },
  });
  assert.equal(replica.sections.restored.isInProgress, false);
  await world.stopAll();
});
