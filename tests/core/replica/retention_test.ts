/** What each log of a group keeps, on a clock of the test. */
import assert from "node:assert/strict";
import { encodeCursorCommand } from "../../../core/cluster/cursor_commands.ts";
import { CURSORS } from "../../../core/cluster/cursors.ts";
import {
  encodeLogCommand,
  type LogChange,
} from "../../../core/cluster/log_commands.ts";
import { LOGS } from "../../../core/cluster/logs.ts";
import { DEFAULT_LOG_ID, type LogId, offset } from "../../../core/ids.ts";
import { ENTRY_HEADER_BYTES } from "../../../core/log/entry.ts";
import { encodeRecords } from "../../../core/log/record.ts";
import type {
  ExpiredRecords,
  ReplicaOptions,
} from "../../../core/replica/types.ts";
import { fc } from "../../support/property.ts";
import {
  createLog,
  executeOnLogs,
  ReplicaWorld,
  type WorldOptions,
} from "./support/replica_world.ts";

const LOOK_MS = 5_000;
const DAY = 86_400_000;

/** A record of `valueBytes`, and the bytes of an entry that has it alone. */
function recordOf(valueBytes: number) {
  const records = encodeRecords([{ value: new Uint8Array(valueBytes) }]);
  return { records, bytes: ENTRY_HEADER_BYTES + records.length };
}

const KILOBYTE = recordOf(1_000);

/** A log of a node that leads alone, with limits of its own and of the agent. */
async function makeLog(
  change: LogChange,
  { aheadMs = () => 0, isDefault = false, ...options }: WorldOptions & {
    readonly aheadMs?: () => number;
    readonly isDefault?: boolean;
  } = {},
) {
  const world = new ReplicaWorld(options);
  const { time } = world;
  const told: ExpiredRecords[] = [];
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
      recordsExpired: (forgotten) => told.push(...forgotten),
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
  const look = async () => {
    await time.run(LOOK_MS + 100);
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
    look,
    append,
    sizeBytes,
    end,
    told,
    notices,
  };
}

Deno.test("a log keeps at least its newest bytes, and again after more", async () => {
  const limit = 4 * KILOBYTE.bytes + 1;
  const { look, append, sizeBytes, end } = await makeLog({
    retentionBytes: limit,
  });
  await append(5);
  assert.equal(await look(), 0, "four of five have less than the limit");
  await append(5);
  assert.equal(await look(), 5);
  assert.equal(sizeBytes(), 5 * KILOBYTE.bytes);
  assert.equal(await look(), 5, "it is not trimmed for nothing");
  await append(3);
  assert.equal(await look(), 8);
  await end();
});

Deno.test("a large old record takes nothing from small ones within the limit", async () => {
  const [small, large] = [recordOf(100), recordOf(2_000_000)];
  const { look, append, sizeBytes, end } = await makeLog({
    retentionBytes: large.bytes,
  });
  await append(1, large);
  await append(200, small);
  assert.equal(await look(), 0, "the small ones have less than the limit");
  await append(1, large);
  assert.equal(await look(), 201);
  assert.equal(sizeBytes(), large.bytes);
  await append(200, small);
  assert.equal(await look(), 201);
  await end();
});

Deno.test("the size of a log is true after a trim, however its records differ", async () => {
  const { replica, log, time, append, sizeBytes, end } = await makeLog({});
  await append(1, recordOf(50_000));
  await append(9, recordOf(10));
  await time.settled(log.trim(offset(1)));
  assert.equal(sizeBytes(), 9 * recordOf(10).bytes);
  assert.equal(replica.sections.logs.get(DEFAULT_LOG_ID)?.sizeBytes, 0);
  await end();
});

Deno.test("the log default has limits of its own as any other, before those of the agents", async () => {
  const { look, append, end } = await makeLog(
    { retentionBytes: 5 * KILOBYTE.bytes },
    { isDefault: true, retention: { bytesMax: 1_500, ageMaxMs: undefined } },
  );
  await append(10);
  assert.equal(await look(), 5);
  await end();
});

Deno.test("a log without limits has those of the agents, by record as all others", async () => {
  const agents = { bytesMax: 5 * KILOBYTE.bytes, ageMaxMs: 20_000 };
  const { look, append, end, told } = await makeLog({}, { retention: agents });
  await append(10);
  assert.equal(await look(), 5);
  assert.deepEqual(told, [
    { log: "a", fromOffset: 0, toOffset: 5, nextOffset: 10, by: "agent" },
  ]);
  await append(1);
  for (let n = 0; n < 4; n++) await look();
  assert.equal(await look(), 11, "also the newest are too old");
  await end();
});

Deno.test("a log with a limit of age forgets what is older", async () => {
  const { look, append, end, told } = await makeLog({ retentionMs: 12_000 });
  await append();
  assert.equal(await look(), 0);
  await append();
  assert.equal(await look(), 0);
  assert.equal(await look(), 1);
  assert.equal(await look(), 2);
  assert.ok(told.every(({ by }) => by === "log"));
  await end();
});

Deno.test("a log with one limit of its own has the other of the agents", async () => {
  const { look, append, end } = await makeLog({ retentionMs: 3_600_000 }, {
    retention: { bytesMax: 5 * KILOBYTE.bytes, ageMaxMs: 1 },
  });
  await append(10);
  assert.equal(await look(), 5);
  await end();
});

Deno.test("a cursor holds retention back, up to its bytes", async () => {
  const { id, replica, time, look, append, end } = await makeLog({
    retentionBytes: 2 * KILOBYTE.bytes,
  });
  const put = { logId: id, name: "slow", offset: 1 };
  const holdBytesMax = 5 * KILOBYTE.bytes;
  const bytes = encodeCursorCommand({ kind: "put", ...put, holdBytesMax });
  await time.settled(replica.execute({ section: CURSORS, bytes }));
  await append(5);
  assert.equal(await look(), 1);
  await append(5);
  assert.equal(await look(), 5);
  await end();
});

Deno.test("a node whose clock was wrong from the start deletes nothing young, and says so", async () => {
  let aheadMs = 0;
  const { replica, look, append, end, notices } = await makeLog(
    { retentionMs: 7 * DAY },
    { aheadMs: () => aheadMs },
  );
  await append(3);
  aheadMs = 3_650 * DAY;
  assert.equal(await look(), 0);
  await append(3);
  assert.equal(await look(), 0);
  assert.match(notices.join(), /the clock jumped ahead/);
  assert.equal(replica.isLeader, true);
  await end();
});

Deno.test("a jump of hours makes nothing old that may get an hour old", async () => {
  let aheadMs = 0;
  const { look, append, end } = await makeLog({ retentionMs: 3_600_000 }, {
    aheadMs: () => aheadMs,
  });
  await append();
  aheadMs = 2 * 3_600_000;
  assert.equal(await look(), 0);
  await end();
});

Deno.test("a log that nobody uses for its time to live goes", async () => {
  let aheadMs = 0;
  const labels = new Map([["stream.ttl", "60"]]);
  const { replica, look, append, end } = await makeLog({ labels }, {
    aheadMs: () => aheadMs,
  });
  await append();
  aheadMs = 50_000;
  await look();
  assert.notEqual(replica.sections.logs.findId("a"), undefined);
  aheadMs = 60_001;
  await look();
  assert.equal(replica.sections.logs.findId("a"), undefined);
  await end();
});

Deno.test("a new leader keeps a log that was used, before it has applied that", async () => {
  const world = await ReplicaWorld.found(["a", "b", "c"]);
  const first = await world.leader();
  const labels = new Map([["stream.ttl", "60"]]);
  const id = await world.time.settled(createLog(first.up, "a", { labels }));
  await world.converge();
  const useMs = world.time.wallMs() + 59_000;
  const change = { labels: new Map([["stream.used-ms", `${useMs}`]]) };
  const use = encodeLogCommand({ kind: "alter", id, change });
  await world.time.settled(first.up.execute({ section: LOGS, bytes: use }));
  const { up } = await world.successorOf(first);
  await world.time.run(61_000);
  assert.ok(up.isLeader);
  world.filter = () => true;
  await world.time.run(LOOK_MS);
  assert.equal(up.sections.logs.findId("a"), id);
  await world.stopAll();
});

/** What is appended to one of two logs, after a time. */
const anySteps = fc.array(
  fc.record({
    isOther: fc.boolean(),
    valueBytes: fc.constantFrom(1, 50, 400, 3_000),
    count: fc.integer({ min: 1, max: 4 }),
    waitMs: fc.constantFrom(0, 0, 0, 1_000, 30_000),
    /** Of the other log: then live records are carried forward. */
    isTrimmed: fc.boolean(),
  }),
  { minLength: 1, maxLength: 40 },
);

Deno.test("whatever the sizes and ages, what is within both limits stays and all else goes", async () => {
  await fc.assert(
    fc.asyncProperty(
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
  whose: "own" | "agents",
): Promise<void> {
  const retention: ReplicaOptions["retention"] = whose === "agents"
    ? { bytesMax, ageMaxMs }
    : { bytesMax: undefined, ageMaxMs: undefined };
  const own = whose === "own"
    ? { retentionBytes: bytesMax, retentionMs: ageMaxMs }
    : {};
  const segmentBytesMax = 4_000;
  const made = await makeLog(own, { retention, segmentBytesMax });
  const { replica, time, log, look } = made;
  const change = { retentionBytes: Infinity, retentionMs: Infinity };
  const other = await time.settled(createLog(replica, "other", change));
  const entries: { offset: number; bytes: number; timeMs: number }[] = [];
  const check = (isAfterLook: boolean) => {
    const nowMs = time.wallMs();
    let newerBytes = 0;
    for (const entry of entries.toReversed()) {
      const isOver = newerBytes >= bytesMax || nowMs - entry.timeMs > ageMaxMs;
      const isKept = entry.offset >= log.lowestOffset;
      if (!isOver) assert.ok(isKept, `${entry.offset} went too early`);
      else if (isAfterLook) assert.ok(!isKept, `${entry.offset} stays`);
      newerBytes += entry.bytes;
    }
  };
  for (const { isOther, valueBytes, count, waitMs, isTrimmed } of steps) {
    const { records, bytes } = recordOf(valueBytes);
    const to: LogId = isOther ? other : made.id;
    for (let n = 0; n < count; n++) {
      const proposal = { records, count: 1 };
      const accepted = await time.settled(replica.log(to).propose(proposal));
      const timeMs = time.wallMs();
      if (!isOther) entries.push({ offset: accepted.offset, bytes, timeMs });
    }
    const { nextOffset } = replica.log(other);
    if (isTrimmed) await time.settled(replica.log(other).trim(nextOffset));
    await time.run(waitMs);
    check(false);
  }
  await look();
  check(true);
  await made.end();
}

Deno.test("retention proposes no trim after a change that removes the limit", async () => {
  const world = await ReplicaWorld.found(["a", "b", "c"]);
  const leader = await world.leader();
  const { up } = leader;
  const id = await world.time.settled(createLog(up, "x", { retentionMs: 1 }));
  const { records } = KILOBYTE;
  await world.time.settled(up.log(id).propose({ records, count: 1 }));
  // The change is in the log but not committed while retention checks the limit.
  world.filter = ({ kind }) => kind !== "append_accepted";
  const change = { retentionMs: Infinity };
  const changed = executeOnLogs(up, { kind: "alter", id, change });
  await world.time.run(2 * LOOK_MS);
  world.filter = () => true;
  await world.time.settled(changed);
  await world.time.run(2 * LOOK_MS);
  assert.equal(up.log(id).lowestOffset, 0);
  await world.stopAll();
});
