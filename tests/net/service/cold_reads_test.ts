/** Tests requests whose reads are cold, and state changes during their waits. */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { ProglogError } from "../../../core/errors.ts";
import { encodeLetter } from "../../../core/log/record/dead_letter.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import { toGroupReplica } from "../../../net/agent/group_part.ts";
import { createConsumerMetrics } from "../../../net/agent/metrics/consumer_metrics.ts";
import { readOldestAppendTimeMs } from "../../../net/agent/node_status.ts";
import { Start } from "../../../net/rpc/gen/log/v1/log_pb.ts";
import { JobState } from "../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { SLICE_MS } from "../../../core/timing/time_slicer.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { withColdReads } from "../../support/cold_reads.ts";
import { makeLogService } from "../../support/log_service.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { MemoryPageCache } from "../../support/memory_page_cache.ts";
import { SEED } from "../../support/seed.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../support/test_service.ts";
import { settle } from "../../support/virtual_time.ts";
import { AclGuard } from "../../../net/service/access/guard.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";

const LOG = "events";
const DEAD_LETTER_LOG = `${LOG}.dead`;
const RECORD_COUNT = 10;
const FETCH = {
  log: LOG,
  start: "offset",
  offset: 0,
  batchBytesMax: 1_000,
  stopsAtEnd: true,
  consistency: "local",
};
const TAKE = {
  options: { log: LOG, queue: "q", start: Start.EARLIEST, offset: 0 },
  worker: "w",
  holding: [],
  leaseMs: 0,
  count: 1,
  waitMs: 0,
};
const CURSOR = { log: LOG, name: "c", start: Start.TIME, offset: 1 };

/** A service with one log of ten records, whose reads a test can make cold. */
async function createFixture(disk) {
  const { log: replica, time, policy } = await makeLogService(disk);
  const limits = { bytesMax: undefined, ageMaxMs: undefined };
  const f = {
    replica,
    time,
    policy,
    isLeader: true,
    /** The processor time that reads have used. */
    busyMs: 0,
    intercept: (): Promise<void> | undefined => undefined,
    /** Makes all reads cold until the returned function is called. */
    stall() {
      const device = Promise.withResolvers<void>();
      f.intercept = () => device.promise;
      return () => {
        f.intercept = () => undefined;
        device.resolve();
      };
    },
    findLog(name) {
      const log = replica.findLog(name);
      if (log === undefined) return undefined;
      const readBarrier = () =>
        f.isLeader
          ? Promise.resolve()
          : Promise.reject(new ProglogError("not_leader", "Replaced"));
      return new Proxy(withColdReads(log, () => f.intercept()), {
        get: (target, key) => key === "readBarrier" ? readBarrier : target[key],
      });
    },
    /** Starts an operation, as a request that is not retried. */
    start(operation, request, { sink = {}, ...overrides } = {}) {
      const peer = { ...createTestCall().peer, isForwarded: true as const };
      const call = createTestCall({ peer, ...overrides });
      const response = operation(call, request, sink);
      response.catch(() => undefined);
      return response;
    },
    run: (operation, request) =>
      time.settled<never>(f.start(operation, request)),
    /** Returns the offsets that a stream receives. */
    async stream(request = {}, overrides = {}) {
      const offsets: number[] = [];
      const send = ({ batch: { baseOffset, count } }) => {
        for (let n = 0; n < count; n++) offsets.push(baseOffset + n);
        return true;
      };
      const sink = { send, hasCapacity: () => true };
      const { fetchStream } = service.records;
      await f.start(
        fetchStream,
        { ...FETCH, ...request },
        { sink, ...overrides },
      );
      return offsets;
    },
    /** Opens a subscription, which stays open until `close` is called. */
    subscribe(overrides = {}) {
      const reader = { cursor: CURSOR.name, clientId: "reader", leaseMs: 0 };
      const open = { ...CURSOR, ...reader, ...overrides };
      const closed = Promise.withResolvers<void>();
      async function* requests() {
        yield { open };
        await closed.promise;
      }
      const offsets: number[] = [];
      const send = ({ batch }) => {
        if (batch === undefined) return true;
        offsets.push(
          ...range(batch.baseOffset, batch.baseOffset + batch.count),
        );
        return true;
      };
      const sink = { send, hasCapacity: () => true };
      const ended = f.start(service.cursors.subscribe, requests(), { sink });
      const close = () => {
        closed.resolve();
        return time.settled(ended);
      };
      return { offsets, ended, close };
    },
    trim: (before) => time.settled(replica.findLog(LOG)!.trim(before)),
    depose() {
      f.isLeader = false;
      group.leaderChanged();
    },
  };
  const clock = {
    wallMs: () => time.wallMs(),
    monotonicMs: () => time.monotonicMs() + f.busyMs,
  };
  const node = createTestNode("one", {
    clock,
    scheduler: time,
    replica: Object.create(toGroupReplica(replica, limits), {
      isLeader: { get: () => f.isLeader },
    }),
    log: f.findLog,
    guard: new AclGuard({
      get generation() {
        return policy.generation;
      },
      resources: { source: {}, grants: () => false, isReserved: () => false },
      hasAnyPermission: () => true,
      authorize: ({ action }) => ({
        ok: policy.permits(action),
        message: "Denied",
      }),
    }),
  });
  const group = node.raftGroup;
  const service = createTestService(node, { clock, scheduler: time });
  await f.run(service.logs.create, { name: LOG });
  for (let n = 0; n < RECORD_COUNT; n++) {
    const records = encodeRecords([{ value: new Uint8Array(500).fill(n) }]);
    await time.settled(replica.findLog(LOG)!.propose({ records, count: 1 }));
  }
  return Object.assign(f, { group, service });
}

function testCold(name, test, createDisk = () => new MemoryDisk()) {
  Deno.test(name, async () => {
    const disk = createDisk();
    const f = await createFixture(disk);
    try {
      await test(f, f.service, disk);
    } finally {
      f.group.close();
      await f.time.settled(f.replica.stop());
    }
  });
}

const range = (from, end) =>
  Array.from({ length: end - from }, (_, n) => from + n);

const REQUESTS = {
  fetch: (f) => f.start(f.service.records.fetch, FETCH),
  fetchStream: (f) => f.stream(),
  "fetchStream by time": (f) => f.stream({ start: "time", offset: 1 }),
  putCursor: (f) => f.start(f.service.cursors.put, CURSOR),
  subscribe: (f) => f.subscribe({ start: Start.EARLIEST }).ended,
  "subscribe by time": (f) => f.subscribe().ended,
  getJob: (f) =>
    f.start(f.service.queues.getJob, {
      log: LOG,
      queue: "q",
      offset: 0,
      id: "",
      waitMs: 0,
    }),
  listJobs: (f) =>
    f.start(f.service.queues.listJobs, {
      log: LOG,
      queue: "q",
      state: 0,
      page: "",
    }),
  takeJobs: (f) => f.start(f.service.queues.takeJobs, TAKE),
};
const CHANGES = {
  "the log is deleted": {
    code: "not_found",
    apply: (f) => f.run(f.service.logs.delete, { name: LOG }),
  },
  "the log is renamed": {
    code: "not_found",
    apply: (f) => f.run(f.service.logs.rename, { name: LOG, newName: "other" }),
  },
  "the permission is revoked": {
    code: "permission_denied",
    apply: (f) => f.policy.forbid("consume"),
  },
  "the leader changes": { code: "not_leader", apply: (f) => f.depose() },
};

for (const [name, request] of Object.entries(REQUESTS)) {
  for (const [change, { code, apply }] of Object.entries(CHANGES)) {
    // Any node serves records.
    if (name.startsWith("fetch") && code === "not_leader") continue;
    testCold(
      `${name} fails if ${change} during a cold read`,
      async (f, { queues }) => {
        await f.run(queues.put, { ...TAKE, finished: [], failed: [] });
        const resume = f.stall();
        const rejected = assert.rejects(request(f), { code });
        await f.time.run(100);
        await apply(f);
        resume();
        await f.time.settled(rejected);
      },
    );
  }
}

testCold(
  "fetchStream reports a trim during a cold read, unless its start is relative",
  async (f) => {
    const resume = f.stall();
    const rejected = assert.rejects(f.stream(), {
      code: "offset_out_of_range",
    });
    const earliest = f.stream({ start: "earliest" });
    await f.trim(4);
    resume();
    await f.time.settled(rejected);
    assert.deepEqual(await f.time.settled(earliest), range(4, RECORD_COUNT));
  },
);

testCold(
  "fetchStream holds no reservation during a cold read, and can be cancelled",
  async (f) => {
    f.stall();
    const counts = { reserved: 0, released: 0 };
    const reserveResponse = (bytes) => {
      counts.reserved += 1;
      return Promise.resolve({ bytes, release: () => counts.released += 1 });
    };
    const abort = new AbortController();
    const stream = f.stream({}, { reserveResponse, signal: abort.signal });
    await settle();
    assert.deepEqual(counts, { reserved: 1, released: 1 });
    abort.abort(new Error("Cancelled"));
    await assert.rejects(stream, { message: "Cancelled" });
  },
);

testCold(
  "fetchStream shares one time budget per turn with other warm streams",
  async (f) => {
    f.intercept = () => void (f.busyMs += 1);
    const streams = Promise.all(
      range(0, 100).map(() => f.stream({}, { recordsMax: 1 })),
    );
    await settle();
    assert.equal(f.busyMs, SLICE_MS);
    let [previousMs, turnMaxMs] = [f.busyMs, 0];
    await f.time.until(() => {
      turnMaxMs = Math.max(turnMaxMs, f.busyMs - previousMs);
      previousMs = f.busyMs;
      return f.busyMs === 100 * RECORD_COUNT;
    });
    assert.equal(turnMaxMs, SLICE_MS);
    for (const offsets of await streams) {
      assert.deepEqual(offsets, range(0, RECORD_COUNT));
    }
  },
);

testCold(
  "takeJobs returns all jobs in order without a wait time if reads are cold at random",
  async (f, { queues }) => {
    const random = new SeededRandom(SEED);
    f.intercept = () =>
      random.chance(0.6)
        ? new Promise<void>((resolve) => f.time.after(5, resolve))
        : undefined;
    for (let n = 0; n < RECORD_COUNT; n++) {
      const { jobs } = await f.run(queues.takeJobs, TAKE);
      assert.deepEqual(jobs.map((job) => [job.offset, job.attempt]), [[n, 1]]);
    }
    const firstPage = { page: "", limit: 0 };
    const { queues: [queue] } = await f.run(queues.list, firstPage);
    assert.deepEqual([queue.running, queue.oldestOffset], [RECORD_COUNT, 0]);
  },
);

testCold(
  "takeJobs skips the jobs that are trimmed during a cold read",
  async (f, { queues }) => {
    await f.run(queues.takeJobs, TAKE);
    const resume = f.stall();
    const taking = f.start(queues.takeJobs, TAKE);
    await f.trim(4);
    resume();
    const { jobs } = await f.time.settled(taking);
    assert.deepEqual(jobs.map(({ offset }) => offset), [4]);
  },
);

testCold(
  "a dead letter keeps its job's record after a cold read",
  async (f, { queues }) => {
    const { jobs: [job] } = await f.run(queues.takeJobs, TAKE);
    const resume = f.stall();
    const results = [{ ...job, outcome: "dead" }];
    await f.run(queues.settleJobs, {
      log: LOG,
      queue: "q",
      worker: "w",
      results,
    });
    await f.time.run(100);
    resume();
    await f.time.run(100);
    const dead = await f.run(queues.getJob, {
      id: "",
      waitMs: 0,
      log: LOG,
      queue: "q",
      offset: 0,
    });
    assert.deepEqual(
      [dead.state, dead.letter, dead.valueBytes],
      [JobState.DEAD, 0, 500],
    );
  },
);

testCold(
  "a scrape reports current counts and the last known age during a cold read",
  async (f, { cursors }) => {
    await f.run(cursors.put, CURSOR);
    const replica = { isLeader: true, log: () => f.findLog(LOG) };
    const groups = { replica, serviceReplica: f.group.replica };
    const metrics = createConsumerMetrics(
      { clock: f.time, scheduler: f.time, groups } as never,
    );
    const scrape = async () => {
      await settle();
      await metrics[0]!.prepare!(f.group.timeSlicer);
      return ["records", "seconds"].map((unit) => {
        const metric = metrics.find(({ name }) =>
          name.endsWith(`lag_${unit}`)
        )!;
        return [...metric.read()].map(({ value }) => Math.floor(Number(value)));
      });
    };
    await f.time.run(2_000);
    const resume = f.stall();
    assert.deepEqual(await scrape(), [[10], []]);
    resume();
    await f.trim(4);
    f.stall();
    assert.deepEqual(await scrape(), [[6], [2]]);
    await f.trim(RECORD_COUNT);
    assert.deepEqual(await scrape(), [[0], [0]]);
  },
);

testCold(
  "readOldestAppendTimeMs() waits for a cold read, but not for a stalled device",
  async (f) => {
    const read = () => readOldestAppendTimeMs(f.findLog(LOG), f.time);
    const resume = f.stall();
    assert.equal(await f.time.settled(read()), 0);
    const reading = read();
    resume();
    assert.ok(await reading > 0);
  },
);

function createColdDisk() {
  const disk = new MemoryDisk();
  disk.pageCache = new MemoryPageCache({
    pageBytes: 512,
    isOpaque: false,
    waitForDevice: settle,
    onBlockingRead: (path) => assert.doesNotMatch(path, /\.(segment|index)$/),
  });
  return disk;
}

testCold(
  "ReplicaReader finds the newest bytes of several segments without blocking",
  async (f, _, disk) => {
    const log = f.replica.findLog(LOG);
    const records = encodeRecords([{ value: new Uint8Array(100_000) }]);
    for (let n = 0; n < 30; n++) {
      await f.time.settled(log.propose({ records, count: 1 }));
    }
    disk.pageCache.evict();
    const { offset } = await f.time.settled(log.newest(2_450_000), 1_000_000);
    assert.equal(offset, RECORD_COUNT + 30 - 25);
  },
  createColdDisk,
);

testCold(
  "fetch fails if the replica stops during a cold read",
  async (f, { records }) => {
    const resume = f.stall();
    const fetching = f.start(records.fetch, FETCH);
    await f.time.settled(f.replica.stop());
    resume();
    await assert.rejects(fetching, { code: "unavailable" });
  },
);

testCold(
  "a stream that waited for a cold scan does not replace the worker's later stream",
  async (f, { queues }) => {
    const resume = f.stall();
    await f.run(queues.put, { ...TAKE, finished: [], failed: [] });
    const [state] = f.group.replica.queues.values();
    const queue = f.group.consumers.queues.open(state);
    const ended: string[] = [];
    const join = (name, holding) => {
      const link = { kind: "stream", end: () => ended.push(name) };
      return queue.join("w", { holding, call: { link, capacity: 0 } });
    };
    const earlier = join("earlier", [{ offset: 0, attempt: 1, epoch: 0 }]);
    await f.time.settled(join("later", []));
    resume();
    await assert.rejects(f.time.settled(earlier), { code: "unavailable" });
    assert.deepEqual(ended, []);
  },
);

testCold(
  "retention deletes nothing if its limit is removed during a cold read",
  async (f, _, disk) => {
    const log = f.replica.findLog(LOG);
    const setAgeLimit = (retentionMs) => {
      const change = { retentionMs };
      const bytes = encodeLogCommand({ kind: "alter", id: log.id, change });
      return f.time.settled(f.replica.execute({ section: LOGS, bytes }));
    };
    // A recent record makes the search by time read the segment, and a large one
    // empties the cache of the newest bytes.
    await f.time.run(3_000);
    const records = encodeRecords([{ value: new Uint8Array(200_000) }]);
    await f.time.settled(log.propose({ records, count: 1 }));
    await setAgeLimit(3_000);
    const device = Promise.withResolvers<void>();
    let isWaiting = false;
    disk.pageCache.options.waitForDevice = () => {
      isWaiting = true;
      return device.promise;
    };
    disk.pageCache.evict();
    await f.time.until(() => isWaiting);
    await setAgeLimit(Infinity);
    device.resolve();
    await f.time.run(10_000);
    assert.equal(log.lowestOffset, 0);
    await setAgeLimit(3_000);
    await f.time.until(() => log.lowestOffset === log.stableOffset);
  },
  createColdDisk,
);

testCold(
  "a backup skips a log that is deleted during a cold read",
  async (f, { backups, logs }) => {
    const resume = f.stall();
    const logId = f.replica.findLog(LOG).id;
    const ranges = [{ logId, fromOffset: 0, endOffset: RECORD_COUNT }];
    const sent: unknown[] = [];
    const sink = { send: (part) => sent.push(part), hasCapacity: () => true };
    const reading = f.start(backups.readRecords, { ranges }, { sink });
    await f.time.run(100);
    await f.run(logs.delete, { name: LOG });
    resume();
    await f.time.settled(reading);
    assert.deepEqual(sent, []);
  },
);

testCold(
  "subscribe delivers each record once and in order if reads are cold at random",
  async (f) => {
    const random = new SeededRandom(SEED);
    f.intercept = () =>
      random.chance(0.6)
        ? new Promise<void>((resolve) => f.time.after(5, resolve))
        : undefined;
    const { offsets, close } = f.subscribe({ batchBytesMax: 1_000 });
    await f.time.until(() => offsets.length >= RECORD_COUNT);
    await close();
    assert.deepEqual(offsets, range(0, RECORD_COUNT));
  },
);

testCold(
  "subscribe passes the lease to the next reader during a cold read",
  async (f) => {
    const resume = f.stall();
    const first = f.subscribe({ start: Start.EARLIEST });
    await f.time.run(100);
    const second = f.subscribe({ clientId: "standby" });
    await first.close();
    resume();
    await f.time.until(() => second.offsets.length >= RECORD_COUNT);
    await second.close();
    assert.deepEqual(first.offsets, []);
    assert.deepEqual(second.offsets, range(0, RECORD_COUNT));
  },
);

testCold(
  "subscribe fails if its next record is trimmed during a cold read",
  async (f) => {
    const resume = f.stall();
    const { offsets, ended } = f.subscribe({ start: Start.EARLIEST });
    await f.time.run(100);
    await f.trim(4);
    resume();
    await assert.rejects(f.time.settled(ended), {
      code: "offset_out_of_range",
    });
    assert.deepEqual(offsets, []);
  },
);

testCold(
  "subscribe by time keeps a cursor that is created during its cold read",
  async (f, { cursors }) => {
    const resume = f.stall();
    const { offsets, close } = f.subscribe();
    await f.time.run(100);
    f.intercept = () => undefined;
    await f.run(cursors.put, { ...CURSOR, start: Start.OFFSET, offset: 7 });
    resume();
    await f.time.until(() => offsets.length > 0);
    await close();
    assert.deepEqual(offsets, range(7, RECORD_COUNT));
  },
);

/** The jobs of `appendDeadLetters`. The second is split into several records. */
const DEAD_JOBS = [100, 5_000, 100].map((size, n) =>
  new Uint8Array(size).fill(n + 1)
);
const REQUEUE = { log: LOG, page: "" };

async function appendDeadLetters(f) {
  await f.run(f.service.queues.put, { ...TAKE, finished: [], failed: [] });
  await f.run(f.service.logs.create, { name: DEAD_LETTER_LOG });
  for (const [offset, value] of DEAD_JOBS.entries()) {
    const failure = { log: LOG, queue: "q", offset, attempts: 1, reason: "" };
    const letter = encodeLetter({ value }, failure, 2_000);
    await f.time.settled(f.replica.findLog(DEAD_LETTER_LOG).propose(letter));
  }
}

/** Returns the values that were appended after the fixture's records. */
function readRequeuedJobs(log) {
  const batch = log.read({
    offset: RECORD_COUNT,
    endOffset: log.stableOffset,
    bytesMax: 100_000,
    headroomBytes: 0,
  });
  if (batch === undefined) return [];
  return decodeRecords(batch.buffer.subarray(batch.recordsStart))
    .map(({ value }) => new Uint8Array(value));
}

/**
 * Starts a requeue, and stalls it while it reads the parts of the second job.
 * The first job is then in a batch that has not been appended.
 */
async function startStalledRequeue(f) {
  await appendDeadLetters(f);
  const device = Promise.withResolvers<void>();
  let readCount = 0;
  f.intercept = () => ++readCount === 3 ? device.promise : undefined;
  const response = f.start(f.service.queues.requeueLetters, REQUEUE);
  await f.time.run(100);
  assert.equal(readCount, 3);
  return {
    resume() {
      device.resolve();
      return f.time.settled(response);
    },
  };
}

testCold(
  "concurrent requeueLetters requests append each job once if reads are cold",
  async (f, { queues }) => {
    await appendDeadLetters(f);
    let readCount = 0;
    f.intercept = () =>
      readCount++ % 3 < 2
        ? new Promise<void>((resolve) => f.time.after(5, resolve))
        : undefined;
    await f.time.settled(
      Promise.all([1, 2].map(() => f.start(queues.requeueLetters, REQUEUE))),
    );
    assert.deepEqual(readRequeuedJobs(f.replica.findLog(LOG)), DEAD_JOBS);
  },
);

const REQUEUE_CHANGES = {
  ...CHANGES,
  "the permission to produce is revoked": {
    code: "permission_denied",
    apply: (f) => f.policy.forbid("produce"),
  },
};

for (const [change, { code, apply }] of Object.entries(REQUEUE_CHANGES)) {
  testCold(
    `requeueLetters appends nothing if ${change} during a cold read`,
    async (f) => {
      const log = f.replica.findLog(LOG);
      const { resume } = await startStalledRequeue(f);
      await apply(f);
      await assert.rejects(resume(), { code });
      assert.deepEqual(readRequeuedJobs(log), []);
    },
  );
}

testCold(
  "requeueLetters skips a job whose first part is trimmed during a cold read",
  async (f) => {
    const { resume } = await startStalledRequeue(f);
    await f.time.settled(f.replica.findLog(DEAD_LETTER_LOG).trim(3));
    const { requeued, skipped } = await resume();
    assert.deepEqual([requeued, skipped], [{ [LOG]: 2 }, 1]);
    assert.deepEqual(readRequeuedJobs(f.replica.findLog(LOG)), [
      DEAD_JOBS[0],
      DEAD_JOBS[2],
    ]);
  },
);

const JOB_CHANGES = [
  { operation: "discardJobs", isLetter: false, permission: "admin" },
  { operation: "discardJobs", isLetter: true, permission: "admin" },
  { operation: "retryJobs", isLetter: false, permission: "admin" },
  { operation: "retryJobs", isLetter: true, permission: "produce" },
];

for (const { operation, isLetter, permission } of JOB_CHANGES) {
  const job = isLetter ? "a dead job" : "an open job";
  testCold(
    `${operation} of ${job} fails if "${permission}" is revoked during a cold read`,
    async (f, { queues }) => {
      await appendDeadLetters(f);
      const resume = f.stall();
      // The caller did not create the queue.
      const { peer: root } = createTestCall();
      const peer = { ...root, subject: "operator", isForwarded: true };
      const response = f.start(
        queues[operation],
        {
          log: LOG,
          queue: "q",
          offsets: [0],
          ids: [],
          isLetter,
          state: JobState.UNSPECIFIED,
        },
        { peer },
      );
      await f.time.run(100);
      f.policy.forbid(permission);
      resume();
      await assert.rejects(f.time.settled(response), {
        code: "permission_denied",
      });
    },
  );
}
