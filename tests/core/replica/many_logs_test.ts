/** Tests several logs in one Raft group. */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { encodeCursorCommand } from "../../../core/cluster/cursors/cursor_commands.ts";
import { DEFAULT_LOG_ID, type LogId, offset } from "../../../core/ids.ts";
import { BATCH_BYTES_TARGET } from "../../../core/limits.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { EntryQueue } from "../../../core/replica/proposals/entry_queue.ts";
import { Batch } from "../../../core/replica/proposals/local_entry.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import {
  createLog,
  encodeValues,
  NEVER_ABORTED,
  readValues,
  ReplicaWorld,
} from "./support/replica_world.ts";
import { CURSORS, LOGS } from "../../../core/cluster/section_tags.ts";

function produce(replica: Replica, id: LogId, values: readonly string[]) {
  const records = encodeValues(values);
  return replica.log(id).propose({ records, count: values.length });
}

Deno.test("concurrent proposals to different logs share one write", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  const ids: LogId[] = [];
  for (const name of ["x", "y", "z"]) {
    ids.push(await world.time.settled(createLog(leader.replica, name)));
  }
  const writes = leader.disk.writeCount;
  const results = [0, 1].flatMap((round) =>
    ids.map((id, n) => produce(leader.replica, id, [`${n}/${round}`, `${n}+`]))
  );
  const accepted = await world.time.settled(Promise.all(results));
  assert.deepEqual(accepted.map((it) => it.offset), [0, 0, 0, 2, 2, 2]);
  assert.equal(leader.disk.writeCount - writes, 1);
  await world.converge();
  for (const { replica } of world.nodes.values()) {
    for (const [n, id] of ids.entries()) {
      const expected = [`${n}/0`, `${n}+`, `${n}/1`, `${n}+`];
      assert.deepEqual(readValues(replica.log(id)), expected);
    }
    assert.deepEqual(readValues(replica), []);
  }
  await world.stopAll();
});

Deno.test("records that follow the deletion of their log are rejected", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const { replica } = await world.leader();
  const id = await world.time.settled(createLog(replica, "x"));
  const bytes = encodeLogCommand({ kind: "delete", id });
  // The records are admitted because the deletion is not applied yet.
  const deleted = replica.execute({ section: LOGS, bytes });
  const records = encodeValues(["late"]);
  const producer = { id: 7n, sequence: 1 };
  const late = () => replica.log(id).propose({ records, count: 1, producer });
  const results = Promise.allSettled([late(), late()]);
  assert.ok((await world.time.settled(deleted)).ok);
  for (const result of await world.time.settled(results)) {
    assert.ok(result.status === "rejected");
    assert.equal(result.reason.code, "not_found");
  }
  await world.stopAll();
});

Deno.test("a reader is woken only by its own log", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const { replica } = await world.leader();
  const id = await world.time.settled(createLog(replica, "x"));
  let isWoken = false;
  const woken = replica.log(id).whenReadable(offset(0), NEVER_ABORTED)
    .then(() => isWoken = true);
  await world.produce(await world.leader(), ["other"]);
  assert.equal(isWoken, false);
  await world.time.settled(produce(replica, id, ["own"]));
  await woken;
  await world.stopAll();
});

Deno.test("a log's offsets continue after a failover and a restart", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  const id = await world.time.settled(createLog(leader.replica, "x"));
  await world.time.settled(produce(leader.replica, id, ["1", "2"]));
  await world.converge();
  world.crash(leader.id);
  const next = await world.leader();
  const accepted = await world.time.settled(produce(next.replica, id, ["3"]));
  assert.deepEqual(accepted, { offset: 2, count: 1 });
  await world.restart(leader.id);
  await world.converge();
  assert.deepEqual(readValues(leader.replica.log(id)), ["1", "2", "3"]);
  await world.stopAll();
});

Deno.test("trim() of one log keeps another log's records in the same segments", async () => {
  const world = await ReplicaWorld.create(["a"], {
    segmentBytesMax: 400,
    packs: false,
  });
  const leader = await world.leader();
  const { replica } = leader;
  const id = await world.time.settled(createLog(replica, "x"));
  await world.time.settled(produce(replica, id, ["old"]));
  for (let n = 0; n < 12; n++) await world.produce(leader, [`v${n}`]);
  await world.time.settled(replica.trim(offset(12)));
  assert.deepEqual(readValues(replica.log(id)), ["old"]);
  const segments = replica.stats.segmentCount;
  await world.time.settled(replica.log(id).trim(offset(1)));
  assert.deepEqual(readValues(replica.log(id)), []);
  await world.time.settled(replica.trim(offset(12)));
  assert.ok(replica.stats.segmentCount < segments);
  await world.stopAll();
});

Deno.test("the default size limit applies to each log separately, unless the log overrides it", async () => {
  const world = await ReplicaWorld.create(["a"], {
    segmentBytesMax: 400,
    retention: { bytesMax: 1_000, ageMaxMs: undefined },
  });
  const leader = await world.leader();
  const { replica } = leader;
  const fill = async (id = DEFAULT_LOG_ID) => {
    const values = Array.from({ length: 20 }, (_, n) => `v${n}`);
    for (const value of values) {
      await world.time.settled(produce(replica, id, [value]));
    }
    await world.time.run(20_000);
    return values;
  };
  const plain = await world.time.settled(createLog(replica, "plain"));
  await world.time.settled(produce(replica, plain, ["old"]));
  const values = await fill();
  assert.deepEqual(
    readValues(replica.log(plain)),
    ["old"],
    "other logs do not count against its limit",
  );
  const kept = readValues(replica).length;
  assert.ok(kept > 5 && kept < 15, `${kept} of default`);
  await fill(plain);
  assert.deepEqual(readValues(replica.log(plain)), values.slice(-kept));
  const change = { retentionBytes: Infinity };
  const own = await world.time.settled(createLog(replica, "own", change));
  assert.deepEqual(await fill(own), readValues(replica.log(own)));
  await world.stopAll();
});

Deno.test("a cursor holds back the default retention, up to its byte limit", async () => {
  const world = await ReplicaWorld.create(["a"], {
    segmentBytesMax: 400,
    retention: { bytesMax: 1_000, ageMaxMs: undefined },
  });
  const leader = await world.leader();
  const { replica } = leader;
  const put = { logId: DEFAULT_LOG_ID, name: "slow", offset: 2 };
  const bytes = encodeCursorCommand({
    kind: "put",
    ...put,
    holdBytesMax: 3_000,
  });
  await world.time.settled(replica.execute({ section: CURSORS, bytes }));
  const lowestAfter = async (count: number) => {
    for (let n = 0; n < count; n++) await world.produce(leader, [`v${n}`]);
    await world.time.run(20_000);
    return replica.lowestOffset;
  };
  assert.ok(await lowestAfter(20) <= 2);
  const lowest = await lowestAfter(100);
  assert.ok(lowest > 70 && lowest < 110, `the log starts at ${lowest}`);
  await world.stopAll();
});

Deno.test("EntryQueue serves logs round-robin", () => {
  const waiting = new EntryQueue();
  const add = (logId: number) => {
    const batch = new Batch();
    batch.open({ owner: { onSettled() {} }, logId: logId as LogId });
    const records = new Uint8Array(BATCH_BYTES_TARGET);
    batch.add({ records, count: 1 }).catch(() => undefined);
    waiting.add(batch);
  };
  for (const logId of [1, 1, 1, 1, 2, 3, 3]) add(logId);
  const order: number[] = [];
  for (let next = waiting.shift(); next; next = waiting.shift()) {
    order.push(next.queueKey);
  }
  assert.deepEqual(order, [1, 2, 3, 1, 3, 1, 1]);
});

Deno.test("a write to a quiet log waits for only part of a busy log's backlog", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const { replica } = await world.leader();
  const quiet = await world.time.settled(createLog(replica, "quiet"));
  const records = encodeRecords([{
    value: new Uint8Array(BATCH_BYTES_TARGET),
  }]);
  let busyCount = 0;
  const busy = Array.from(
    { length: 32 },
    () => replica.propose({ records, count: 1 }).then(() => busyCount += 1),
  );
  let before = -1;
  const completed = produce(replica, quiet, ["a"]).then(async () => {
    // Let the requests that shared its sync complete.
    for (let turn = 0; turn < 10; turn++) await Promise.resolve();
    before = busyCount;
  });
  await world.time.settled(completed);
  assert.ok(before < 10, `${before} of 32 were synced with it`);
  await world.time.settled(Promise.all(busy));
  await world.stopAll();
});

Deno.test("a new leader rejects writes to named logs until it has applied earlier terms", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const first = await world.leader();
  const id = await world.time.settled(createLog(first.replica, "x"));
  await world.converge();
  const others = world.getFollowers(first);
  world.kill(first.id);
  await world.time.until(() => others.some(({ replica }) => replica.isLeader));
  const next = others.find(({ replica }) => replica.isLeader)!;
  await assert.rejects(produce(next.replica, id, ["early"]), {
    code: "not_leader",
    outcome: "not_done",
  });
  await world.time.run(200);
  const late = await world.time.settled(produce(next.replica, id, ["late"]));
  assert.equal(late.offset, 0);
});
