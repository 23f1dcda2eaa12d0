/** Tests retention by size and age, on a virtual clock. */
import assert from "node:assert/strict";
import { encodeCursorCommand } from "../../../../core/cluster/cursors/cursor_commands.ts";
import {
  encodeLogCommand,
  type LogChange,
} from "../../../../core/cluster/logs/log_commands.ts";
import { encodeTopicCommand } from "../../../../core/cluster/topics/topic_commands.ts";
import { DEFAULT_LOG_ID, type LogId, offset } from "../../../../core/ids.ts";
import { ENTRY_HEADER_BYTES } from "../../../../core/log/entry.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import type {
  ExpiredRecords,
  ReplicaOptions,
} from "../../../../core/replica/types.ts";
import { fc } from "../../../support/property.ts";
import {
  createLog,
  executeOnLogs,
  ReplicaWorld,
  type WorldOptions,
} from "../support/replica_world.ts";
import { CURSORS, LOGS } from "../../../../core/cluster/section_tags.ts";

const CHECK_INTERVAL_MS = 5_000;
const DAY = 86_400_000;

/**
 * Returns an encoded record with a value of `valueBytes`, and the size of an
 * entry that holds only it.
 */
function makeRecord(valueBytes: number) {
  const records = encodeRecords([{ value: new Uint8Array(valueBytes) }]);
  return { records, bytes: ENTRY_HEADER_BYTES + records.length };
}

const KILOBYTE = makeRecord(1_000);

/**
 * Creates a log with the given settings on a single node, and returns helpers
 * for it.
 */
async function makeLog(
  change: LogChange,
  { aheadMs = () => 0, isDefault = false, ...options }: WorldOptions & {
    readonly aheadMs?: () => number;
    readonly isDefault?: boolean;
  } = {},
) {
  const world = new ReplicaWorld(options);
  const { time } = world;
  const expired: ExpiredRecords[] = [];
  const notices: string[] = [];
  const replica = await world.open("a", {
    clock: {
      wallMs: () => time.wallMs() + aheadMs(),
      monotonicMs: () => time.monotonicMs(),
    },
    watcher: {
      event: () => undefined,
      failed: (cause) => assert.fail(cause),
      warn: (text) => notices.push(text),
      recordsExpired: (ranges) => expired.push(...ranges),
    },
  });
  await world.bootstrap("a", ["a"]);
  const alter = encodeLogCommand({ kind: "alter", id: DEFAULT_LOG_ID, change });
  const id = isDefault
    ? DEFAULT_LOG_ID
    : await time.settled(createLog(replica, "a", change));
  if (isDefault) {
    await time.settled(replica.execute({ section: LOGS, bytes: alter }));
  }
  const log = replica.log(id);
  const runRetention = async () => {
    await time.run(CHECK_INTERVAL_MS + 100);
    return Number(log.lowestOffset);
  };
  const append = async (count = 1, { records } = KILOBYTE) => {
    for (let n = 0; n < count; n++) {
      await time.settled(log.propose({ records, count: 1 }));
    }
  };
  const sizeBytes = () => replica.sections.logs.get(id)?.sizeBytes;
  const end = () => world.stopAll();
  return {
    id,
    replica,
    log,
    time,
    runRetention,
    append,
    sizeBytes,
    end,
    expired,
    notices,
  };
}

Deno.test("retention by size keeps at least the configured number of bytes", async () => {
  const limit = 4 * KILOBYTE.bytes + 1;
  const { runRetention, append, sizeBytes, end } = await makeLog({
    retentionBytes: limit,
  });
  await append(5);
  assert.equal(await runRetention(), 0, "four records are below the limit");
  await append(5);
  assert.equal(await runRetention(), 5);
  assert.equal(sizeBytes(), 5 * KILOBYTE.bytes);
  assert.equal(
    await runRetention(),
    5,
    "nothing more is trimmed without new records",
  );
  await append(3);
  assert.equal(await runRetention(), 8);
  await end();
});

Deno.test("a large old record does not cause newer small records to be deleted", async () => {
  const [small, large] = [makeRecord(100), makeRecord(2_000_000)];
  const { runRetention, append, sizeBytes, end } = await makeLog({
    retentionBytes: large.bytes,
  });
  await append(1, large);
  await append(200, small);
  assert.equal(
    await runRetention(),
    0,
    "the small records are below the limit",
  );
  await append(1, large);
  assert.equal(await runRetention(), 201);
  assert.equal(sizeBytes(), large.bytes);
  await append(200, small);
  assert.equal(await runRetention(), 201);
  await end();
});

Deno.test("a log's size is exact after a trim, even with uneven record sizes", async () => {
  const { replica, log, time, append, sizeBytes, end } = await makeLog({});
  await append(1, makeRecord(50_000));
  await append(9, makeRecord(10));
  await time.settled(log.trim(offset(1)));
  assert.equal(sizeBytes(), 9 * makeRecord(10).bytes);
  assert.equal(replica.sections.logs.get(DEFAULT_LOG_ID)?.sizeBytes, 0);
  await end();
});

Deno.test("the default log's own limits override the agent's", async () => {
  const { runRetention, append, end } = await makeLog(
    { retentionBytes: 5 * KILOBYTE.bytes },
    { isDefault: true, retention: { bytesMax: 1_500, ageMaxMs: undefined } },
  );
  await append(10);
  assert.equal(await runRetention(), 5);
  await end();
});

Deno.test("a log without limits uses the agent's limits", async () => {
  const agents = { bytesMax: 5 * KILOBYTE.bytes, ageMaxMs: 20_000 };
  const { runRetention, append, end, expired } = await makeLog(
    {},
    { retention: agents },
  );
  await append(10);
  assert.equal(await runRetention(), 5);
  assert.deepEqual(expired, [
    { log: "a", fromOffset: 0, toOffset: 5, nextOffset: 10, by: "agent" },
  ]);
  await append(1);
  for (let n = 0; n < 4; n++) await runRetention();
  assert.equal(
    await runRetention(),
    11,
    "even the newest records have expired",
  );
  await end();
});

Deno.test("retention by age deletes older records", async () => {
  const { runRetention, append, end, expired } = await makeLog({
    retentionMs: 12_000,
  });
  await append();
  assert.equal(await runRetention(), 0);
  await append();
  assert.equal(await runRetention(), 0);
  assert.equal(await runRetention(), 1);
  assert.equal(await runRetention(), 2);
  assert.ok(expired.every(({ by }) => by === "log"));
  await end();
});

Deno.test("a log that sets one limit inherits the other from the agent", async () => {
  const { runRetention, append, end } = await makeLog({
    retentionMs: 3_600_000,
  }, {
    retention: { bytesMax: 5 * KILOBYTE.bytes, ageMaxMs: 1 },
  });
  await append(10);
  assert.equal(await runRetention(), 5);
  await end();
});

Deno.test("a cursor holds back retention, up to its byte limit", async () => {
  const { id, replica, time, runRetention, append, end } = await makeLog({
    retentionBytes: 2 * KILOBYTE.bytes,
  });
  const put = { logId: id, name: "slow", offset: 1 };
  const holdBytesMax = 5 * KILOBYTE.bytes;
  const bytes = encodeCursorCommand({ kind: "put", ...put, holdBytesMax });
  await time.settled(replica.execute({ section: CURSORS, bytes }));
  await append(5);
  assert.equal(await runRetention(), 1);
  await append(5);
  assert.equal(await runRetention(), 5);
  await end();
});

Deno.test("retention follows a holding cursor that advances in an idle log", async () => {
  const { id, replica, time, runRetention, append, end } = await makeLog({
    retentionBytes: 2 * KILOBYTE.bytes,
  });
  const execute = (command) => {
    const bytes = encodeCursorCommand({ logId: id, name: "slow", ...command });
    return time.settled(replica.execute({ section: CURSORS, bytes }));
  };
  await execute({ kind: "put", offset: 0, holdBytesMax: 5 * KILOBYTE.bytes });
  await append(5);
  assert.equal(await runRetention(), 0);
  await execute({ kind: "reset", offset: 5 });
  assert.equal(await runRetention(), 3);
  await end();
});

Deno.test("a clock jump of years deletes no recent records, and is logged", async () => {
  let aheadMs = 0;
  const { replica, runRetention, append, end, notices } = await makeLog(
    { retentionMs: 7 * DAY },
    { aheadMs: () => aheadMs },
  );
  await append(3);
  aheadMs = 3_650 * DAY;
  assert.equal(await runRetention(), 0);
  await append(3);
  assert.equal(await runRetention(), 0);
  assert.match(notices.join(), /the clock jumped ahead/);
  assert.equal(replica.isLeader, true);
  await end();
});

Deno.test("a clock jump of two hours does not expire records with a one-hour limit", async () => {
  let aheadMs = 0;
  const { runRetention, append, end } = await makeLog({
    retentionMs: 3_600_000,
  }, {
    aheadMs: () => aheadMs,
  });
  await append();
  aheadMs = 2 * 3_600_000;
  assert.equal(await runRetention(), 0);
  await end();
});

Deno.test("a log is deleted when it is unused for its time to live, but not by a clock jump", async () => {
  let aheadMs = 0;
  const labels = new Map([["stream.ttl", "60"]]);
  const { replica, time, append, end } = await makeLog(
    { labels },
    { aheadMs: () => aheadMs },
  );
  await append();
  aheadMs = 2 * 3_600_000;
  await time.run(50_000);
  assert.notEqual(replica.sections.logs.findId("a"), undefined);
  aheadMs = 0;
  await time.run(10_000 + CHECK_INTERVAL_MS);
  assert.equal(replica.sections.logs.findId("a"), undefined);
  await end();
});

Deno.test("a new leader does not expire a log whose last use it has not applied yet", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const first = await world.leader();
  const labels = new Map([["stream.ttl", "60"]]);
  const id = await world.time.settled(
    createLog(first.replica, "a", { labels }),
  );
  await world.converge();
  const useMs = world.time.wallMs() + 59_000;
  const change = { labels: new Map([["stream.used-ms", `${useMs}`]]) };
  const use = encodeLogCommand({ kind: "alter", id, change });
  await world.time.settled(
    first.replica.execute({ section: LOGS, bytes: use }),
  );
  const { replica } = await world.electSuccessor(first);
  await world.time.run(61_000);
  assert.ok(replica.isLeader);
  world.filter = () => true;
  await world.time.run(CHECK_INTERVAL_MS);
  assert.equal(replica.sections.logs.findId("a"), id);
  await world.stopAll();
});

/** Random steps, each of which appends to one of two logs and then waits. */
const anySteps = fc.array(
  fc.record({
    isOther: fc.boolean(),
    valueBytes: fc.constantFrom(1, 50, 400, 3_000),
    count: fc.integer({ min: 1, max: 4 }),
    waitMs: fc.constantFrom(0, 0, 0, 1_000, 30_000),
    /**
     * Whether to trim the other log, which causes live records to be carried
     * forward.
     */
    isTrimmed: fc.boolean(),
  }),
  { minLength: 1, maxLength: 40 },
);

Deno.test("retention keeps exactly the records within both limits, for any sizes and ages", async () => {
  await fc.assert(
    fc.property(
      anySteps,
      fc.constantFrom(Infinity, 1, 900, 5_000),
      fc.constantFrom(Infinity, 10_000, 60_000),
      fc.constantFrom<"own" | "agents">("own", "agents"),
      checkKept,
    ),
    { numRuns: 60 },
  );
});

async function checkKept(
  steps: typeof anySteps extends fc.Arbitrary<infer Steps> ? Steps : never,
  bytesMax: number,
  ageMaxMs: number,
  limitSource: "own" | "agents",
): Promise<void> {
  const retention: ReplicaOptions["retention"] = limitSource === "agents"
    ? { bytesMax, ageMaxMs }
    : { bytesMax: undefined, ageMaxMs: undefined };
  const own = limitSource === "own"
    ? { retentionBytes: bytesMax, retentionMs: ageMaxMs }
    : {};
  const segmentBytesMax = 4_000;
  const made = await makeLog(own, { retention, segmentBytesMax });
  const { replica, time, log, runRetention } = made;
  const change = { retentionBytes: Infinity, retentionMs: Infinity };
  const other = await time.settled(createLog(replica, "other", change));
  const entries: { offset: number; bytes: number; timeMs: number }[] = [];
  const check = (isAfterCheck: boolean) => {
    const nowMs = time.wallMs();
    let newerBytes = 0;
    for (const entry of entries.toReversed()) {
      const isExpired = newerBytes >= bytesMax ||
        nowMs - entry.timeMs > ageMaxMs;
      const isKept = entry.offset >= log.lowestOffset;
      if (!isExpired) {
        assert.ok(isKept, `${entry.offset} was deleted too early`);
      } else if (isAfterCheck) {
        assert.ok(!isKept, `${entry.offset} was not deleted`);
      }
      newerBytes += entry.bytes;
    }
  };
  for (const { isOther, valueBytes, count, waitMs, isTrimmed } of steps) {
    const { records, bytes } = makeRecord(valueBytes);
    const to: LogId = isOther ? other : made.id;
    for (let n = 0; n < count; n++) {
      const proposal = { records, count: 1 };
      const accepted = await time.settled(replica.log(to).propose(proposal));
      const timeMs = time.wallMs();
      if (!isOther) entries.push({ offset: accepted.offset, bytes, timeMs });
    }
    const { stableOffset } = replica.log(other);
    if (isTrimmed) await time.settled(replica.log(other).trim(stableOffset));
    await time.run(waitMs);
    check(false);
  }
  await runRetention();
  check(true);
  await made.end();
}

Deno.test("retention proposes no trim after a change that removes the limit", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const leader = await world.leader();
  const { replica } = leader;
  const id = await world.time.settled(
    createLog(replica, "x", { retentionMs: 1 }),
  );
  const { records } = KILOBYTE;
  await world.time.settled(replica.log(id).propose({ records, count: 1 }));
  // The change is in the log but not committed while retention checks the limit.
  world.filter = ({ kind }) => kind !== "append_accepted";
  const change = { retentionMs: Infinity };
  const changed = executeOnLogs(replica, { kind: "alter", id, change });
  await world.time.run(2 * CHECK_INTERVAL_MS);
  world.filter = () => true;
  await world.time.settled(changed);
  await world.time.run(2 * CHECK_INTERVAL_MS);
  assert.equal(replica.log(id).lowestOffset, 0);
  await world.stopAll();
});

Deno.test("retention proposes no trim for any partition after a change of its topic", async () => {
  const world = await ReplicaWorld.create(["a", "b", "c"]);
  const { replica } = await world.leader();
  const configs = new Map();
  await world.time.settled(replica.execute(encodeTopicCommand({
    kind: "create",
    name: "x",
    createdBy: "",
    partitionCount: 2,
    change: { retentionMs: 1 },
    configs,
  })));
  const [id, second] = replica.sections.topics.find("x")!.logIds;
  const { records } = KILOBYTE;
  await world.time.settled(replica.log(second).propose({ records, count: 1 }));
  world.filter = ({ kind }) => kind !== "append_accepted";
  const changed = replica.execute(encodeTopicCommand({
    kind: "configure",
    id,
    change: { retentionMs: Infinity },
    previousConfigs: configs,
    configs,
  }));
  await world.time.run(2 * CHECK_INTERVAL_MS);
  world.filter = () => true;
  await world.time.settled(changed);
  await world.time.run(2 * CHECK_INTERVAL_MS);
  assert.equal(replica.log(second).lowestOffset, 0);
  await world.stopAll();
});
