/**
 * Sends a request of every protocol to a log in every state. The expected results
 * are those of docs/concepts.md, docs/clients.md, docs/kafka.md and docs/reference/disaster_recovery.md.
 */
import assert from "node:assert/strict";
import { Sections } from "../../../../core/cluster/sections.ts";
import { OFFSET_COMMIT } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { METADATA } from "../../../../net/protocol/kafka/messages/cluster.ts";
import * as records from "../../../../net/protocol/kafka/messages/records.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Admin } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { Backups } from "../../../../net/rpc/gen/proglog/v1/backups_pb.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { TopicRecords } from "../../../../net/rpc/gen/proglog/v1/topic_records_pb.ts";
import { Transactions } from "../../../../net/rpc/gen/proglog/v1/transactions_pb.ts";
import { Topics } from "../../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import { admitAppend } from "../../../../net/service/records/admit_append.ts";
import { encodeValues } from "../../../core/replica/support/replica_world.ts";
import { batchOf } from "../../gateway/kafka/support/partition_world.ts";
import { AccessCluster } from "../access/cluster.ts";
import { run, TEXT } from "../access/operation.ts";
import { createPolicy } from "../access/permissions.ts";
import {
  type Form,
  http,
  kafka,
  type Request,
  rpc,
} from "../access/requests.ts";
import { scale } from "../../../support/scale.ts";

/** A log, and its name in the protocols that address topics. */
interface Target {
  readonly log: string;
  readonly topic: string;
  readonly partition: number;
}

const value = btoa("value");
const KEYED = { key: btoa("k"), value };
/** Without "create", an append cannot create a missing log. */
const POLICY = await createPolicy(["produce", "consume", "admin"], ["*"]);

function toTarget(name: string): Target {
  return { log: name, topic: name, partition: 0 };
}

async function createStream(
  cluster: AccessCluster,
  name: string,
  headers: Record<string, string> = {},
): Promise<Target> {
  const body = "value";
  await run(
    cluster,
    http("PUT", `/v1/stream/${name}`, { ...TEXT, ...headers, body }),
  );
  return toTarget(name);
}

async function createExpired(cluster: AccessCluster, name: string) {
  const target = await createStream(cluster, name);
  const settings = {
    labels: { "stream.ends-ms": `${cluster.world.time.wallMs() + 20}` },
  };
  await run(cluster, rpc(Logs.method.alter, { name, settings }));
  await cluster.world.time.run(25);
  return target;
}

/** Starts a cluster in which the restore of the log "restoring" has begun. */
async function startRestore(): Promise<AccessCluster> {
  const source = await AccessCluster.start();
  await createStream(source, "restoring");
  const sections = new Sections({});
  const captured = await source.leader.group.replica.capture.take(() => {});
  sections.reset(captured.state.sections);
  sections.logs.resetAllLogs(() => 0);
  const bytes = sections.encode().toBase64();
  await source.stop();
  const cluster = await AccessCluster.start();
  const backupId = "backup";
  await run(cluster, rpc(Backups.method.loadState, { backupId, bytes }));
  await run(cluster, rpc(Backups.method.beginRestore, { backupId }));
  return cluster;
}

/** The states. Each function returns a log in its state, with one record if it can. */
const STATES = {
  missing: (_, name) => Promise.resolve(toTarget(name)),
  expired: createExpired,
  stream: (cluster, name) => createStream(cluster, name),
  closed: (cluster, name) =>
    createStream(cluster, name, { "stream-closed": "true" }),
  async compacted(cluster, name) {
    const settings = { compaction: { enabled: true } };
    await run(cluster, rpc(Logs.method.create, { name, settings }));
    await run(cluster, rpc(Log.method.produce, { log: name, record: KEYED }));
    return toTarget(name);
  },
  async partition(cluster, name) {
    await run(cluster, rpc(Topics.method.create, { name, partitionCount: 2 }));
    const { log } = await createStream(cluster, `${name}/1`);
    return { log, topic: name, partition: 1 };
  },
  restoring: () => Promise.resolve(toTarget("restoring")),
} satisfies Record<
  string,
  (cluster: AccessCluster, name: string) => Promise<Target>
>;

type State = keyof typeof STATES;

/** A request, and its result in each state in which that is not "OK". */
interface Row {
  /** Creates what the request needs, in the states in which it must succeed. */
  readonly prepare?: (
    cluster: AccessCluster,
    target: Target,
  ) => Promise<unknown>;
  readonly request: (target: Target) => Request;
  /** The result for a missing log, and therefore for an expired one. */
  readonly absent: string;
  readonly results?: Partial<Record<State, string>>;
  /** Whether the request is a listing, whose result is "OK" if it names the log. */
  readonly isListing?: boolean;
}

function toKafkaTopics({ topic, partition }: Target, fields: object) {
  const partitions = [{ partition, partitionIndex: partition, ...fields }];
  return { topics: [{ name: topic, partitions }] };
}

/** Marks a change that the manual tells operators not to make during a restore. */
const UNSPECIFIED = "unspecified";
const INVALID = "INVALID_ARGUMENT";
const UNKNOWN_TOPIC = "UNKNOWN_TOPIC_OR_PARTITION";
const NOT_COMPACTED = {
  stream: INVALID,
  closed: INVALID,
  partition: INVALID,
  restoring: INVALID,
};

const ROWS: Record<string, Row> = {
  "Log.Produce with a key": {
    request: ({ log }) => rpc(Log.method.produce, { log, record: KEYED }),
    absent: "NOT_FOUND",
    results: { restoring: "UNAVAILABLE" },
  },
  "Log.Produce without a key": {
    request: ({ log }) => rpc(Log.method.produce, { log, record: { value } }),
    absent: "NOT_FOUND",
    results: { compacted: INVALID, restoring: "UNAVAILABLE" },
  },
  "Log.ProduceStream without a key": {
    request: ({ log }) =>
      rpc(Log.method.produceStream, { log, record: { value } }),
    absent: "NOT_FOUND",
    results: { compacted: INVALID, restoring: "UNAVAILABLE" },
  },
  "Log.Consume": {
    request: ({ log }) => rpc(Log.method.consume, { log }),
    absent: "NOT_FOUND",
    results: { restoring: "OUT_OF_RANGE" },
  },
  "Log.Get": {
    request: ({ log }) => rpc(Log.method.get, { log, key: KEYED.key }),
    absent: "NOT_FOUND",
    results: NOT_COMPACTED,
  },
  "Logs.Describe": {
    request: ({ log }) => rpc(Logs.method.describe, { name: log }),
    absent: "NOT_FOUND",
  },
  "Logs.List": {
    request: ({ log }) => rpc(Logs.method.list, { prefix: log }),
    absent: "unlisted",
    isListing: true,
  },
  "Logs.Delete": {
    request: ({ log }) => rpc(Logs.method.delete, { name: log }),
    absent: "NOT_FOUND",
    results: { partition: INVALID, restoring: UNSPECIFIED },
  },
  "Admin.Trim": {
    request: ({ log }) => rpc(Admin.method.trim, { log, dryRun: true }),
    absent: "NOT_FOUND",
  },
  "Consumers.PutCursor": {
    request: ({ log }) => rpc(Consumers.method.putCursor, { log, name: "c" }),
    absent: "NOT_FOUND",
    results: { restoring: UNSPECIFIED },
  },
  "Queues.PutQueue": {
    request: ({ log }) =>
      rpc(Queues.method.putQueue, { options: { log, queue: "q" } }),
    absent: "NOT_FOUND",
    results: { compacted: INVALID, restoring: UNSPECIFIED },
  },
  "Queues.PutSchedule without a key": {
    request: ({ topic }) =>
      rpc(Queues.method.putSchedule, {
        topic,
        id: "report",
        schedule: { cron: "0 0 1 1 *" },
      }),
    absent: "NOT_FOUND",
    results: { compacted: INVALID, restoring: "UNAVAILABLE" },
  },
  "Queues.ListSchedules": {
    request: ({ topic }) => rpc(Queues.method.listSchedules, { topic }),
    absent: "NOT_FOUND",
    results: { restoring: "UNAVAILABLE" },
  },
  "Queues.PauseQueue": {
    prepare: (cluster, { log }) =>
      run(
        cluster,
        rpc(Queues.method.putQueue, { options: { log, queue: "q" } }),
      ),
    request: ({ log }) => rpc(Queues.method.pauseQueue, { log, queue: "q" }),
    absent: "NOT_FOUND",
    results: { compacted: "NOT_FOUND", restoring: UNSPECIFIED },
  },
  "TopicRecords.Produce without a key": {
    request: ({ topic, partition }) =>
      rpc(TopicRecords.method.produce, {
        topic,
        partition,
        records: [{ value }],
      }),
    absent: "NOT_FOUND",
    results: { compacted: INVALID, restoring: "UNAVAILABLE" },
  },
  "Transactions.Transact to a log without a key": {
    request: ({ log }) =>
      rpc(Transactions.method.transact, {
        appends: [{ log, records: [{ value }] }],
      }),
    absent: "NOT_FOUND",
    results: { compacted: INVALID, restoring: "UNAVAILABLE" },
  },
  "Transactions.Transact to a topic without a key": {
    request: ({ topic }) =>
      rpc(Transactions.method.transact, {
        appends: [{ topic, records: [{ value }] }],
      }),
    absent: "NOT_FOUND",
    results: { compacted: INVALID, restoring: "UNAVAILABLE" },
  },
  "Transactions.TransactJobs without a key": {
    request: ({ topic }) =>
      rpc(Transactions.method.transactJobs, {
        appends: [{ topic, newJobs: [{ id: "a", record: { value } }] }],
      }),
    absent: "NOT_FOUND",
    results: { compacted: INVALID, restoring: "UNAVAILABLE" },
  },
  "Transactions.TransactJobsWithOptions without a key": {
    request: ({ topic }) =>
      rpc(Transactions.method.transactJobsWithOptions, {
        appends: [{
          topic,
          newJobs: [{ id: "b", dueMs: 0, record: { value } }],
        }],
      }),
    absent: "NOT_FOUND",
    results: { compacted: INVALID, restoring: "UNAVAILABLE" },
  },
  "TopicRecords.Fetch": {
    request: ({ topic }) => rpc(TopicRecords.method.fetch, { topic }),
    absent: "NOT_FOUND",
  },
  "the POST of a stream": {
    request: ({ log }) =>
      http("POST", `/v1/stream/${log}`, { ...TEXT, body: "new" }),
    absent: "HTTP 404",
    results: {
      closed: "HTTP 409",
      compacted: "HTTP 400",
      restoring: "HTTP 503",
    },
  },
  "the GET of a stream": {
    request: ({ log }) => http("GET", `/v1/stream/${log}?offset=-1`),
    absent: "HTTP 404",
    results: { compacted: "HTTP 400" },
  },
  "the GET of a key": {
    request: ({ log }) => http("GET", `/v1/key/${log}?key=k`),
    absent: "HTTP 404",
    results: {
      stream: "HTTP 400",
      closed: "HTTP 400",
      partition: "HTTP 400",
      restoring: "HTTP 400",
    },
  },
  "Kafka's Metadata": {
    request: ({ topic }) =>
      kafka(
        METADATA,
        { topics: [{ name: topic }], allowAutoTopicCreation: false },
        { versionMin: 4 },
      ),
    absent: UNKNOWN_TOPIC,
  },
  "Kafka's Produce without a key": {
    request: (target) =>
      kafka(
        records.PRODUCE,
        { acks: -1, ...toKafkaTopics(target, { records: batchOf(["new"]) }) },
        { versionMin: 8 },
      ),
    absent: UNKNOWN_TOPIC,
    results: {
      compacted: "INVALID_RECORD",
      restoring: "NOT_LEADER_OR_FOLLOWER",
    },
  },
  "Kafka's Fetch": {
    request: (target) =>
      kafka(records.FETCH, {
        maxBytes: 1_000,
        ...toKafkaTopics(target, { partitionMaxBytes: 1_000 }),
      }),
    absent: UNKNOWN_TOPIC,
  },
  "Kafka's ListOffsets": {
    request: (target) =>
      kafka(records.LIST_OFFSETS, toKafkaTopics(target, { timestamp: -1 }), {
        versionMin: 1,
      }),
    absent: UNKNOWN_TOPIC,
  },
  "Kafka's OffsetCommit": {
    request: (target) =>
      kafka(OFFSET_COMMIT, {
        groupId: "g",
        ...toKafkaTopics(target, { committedOffset: 0 }),
      }),
    absent: UNKNOWN_TOPIC,
    results: { restoring: "COORDINATOR_NOT_AVAILABLE" },
  },
};

function getExpectedResult(row: Row, state: State): string {
  const isAbsent = state === "missing" || state === "expired";
  return isAbsent ? row.absent : row.results?.[state] ?? "OK";
}

/**
 * Sends one form of a request to a new log, and returns its result. If the sweep
 * has deleted an expired log meanwhile, a failure would prove nothing, so the
 * function returns undefined. The next sweep is then seconds away.
 */
async function sendToNewLog(
  cluster: AccessCluster,
  { state, row, name, formIndex }: {
    state: State;
    row: Row;
    name: string;
    formIndex: number;
  },
): Promise<string | undefined> {
  const target = await STATES[state](cluster, name);
  if (getExpectedResult(row, state) === "OK") {
    await row.prepare?.(cluster, target);
  }
  // A read with the consistency "local" may be stale on a follower.
  await cluster.world.converge();
  const form: Form = row.request(target).forms[formIndex];
  const node = form.isForFollower ? cluster.follower : cluster.leader;
  const { status, body } = await cluster.settled(form.send(node, "alice"));
  const { logs } = cluster.leader.group.replica;
  if (
    state === "expired" && status !== "OK" && logs.findId(name) === undefined
  ) return undefined;
  const isUnlisted = row.isListing && status === "OK" &&
    !body.includes(target.log);
  return isUnlisted ? "unlisted" : status;
}

/** The number of forms to send. The first three are gRPC, gRPC to a follower, and JSON. */
const FORM_COUNT = scale({ small: 1, full: 3 });

for (const state of Object.keys(STATES) as State[]) {
  Deno.test(`every protocol treats a log in the state "${state}" as documented`, async () => {
    const cluster = state === "restoring"
      ? await startRestore()
      : await AccessCluster.start();
    cluster.setPolicy(POLICY);
    const mismatches: string[] = [];
    let logCount = 0;
    for (const [title, row] of Object.entries(ROWS)) {
      const expected = getExpectedResult(row, state);
      if (expected === UNSPECIFIED) continue;
      const forms = row.request(toTarget("")).forms.slice(0, FORM_COUNT);
      for (const [formIndex, form] of forms.entries()) {
        const send = () =>
          sendToNewLog(cluster, {
            state,
            row,
            formIndex,
            name: `log-${logCount++}-x`,
          });
        const result = await send() ?? await send();
        if (result === expected) continue;
        mismatches.push(`${title} as ${form.name}: ${result}, not ${expected}`);
      }
    }
    await cluster.stop();
    assert.deepEqual(mismatches, []);
  });
}

Deno.test("noSuchLogError() does not suggest an expired log", async () => {
  const cluster = await AccessCluster.start();
  await createExpired(cluster, "chat");
  const [, , json] = rpc(Logs.method.describe, { name: "chat" }).forms;
  const { body } = await cluster.settled(json.send(cluster.leader, "bob"));
  assert.equal(JSON.parse(body).message, 'There is no topic "chat"');
  await cluster.stop();
});

Deno.test("listings omit the cursors and queues of an expired log", async () => {
  const cluster = await AccessCluster.start();
  const { log } = await createStream(cluster, "chat", { "stream-ttl": "1" });
  await run(cluster, rpc(Consumers.method.putCursor, { log, name: "c" }));
  await run(
    cluster,
    rpc(Queues.method.putQueue, { options: { log, queue: "q" } }),
  );
  const list = async () => [
    (await run(cluster, rpc(Consumers.method.listCursors))).includes(log),
    (await run(cluster, rpc(Queues.method.listQueues))).includes(log),
  ];
  assert.deepEqual(await list(), [true, true]);
  await cluster.world.time.run(1_000);
  assert.deepEqual(await list(), [false, false]);
  assert.ok(cluster.leader.group.replica.logs.findId(log));
  await cluster.stop();
});

Deno.test("AutoCreator replaces an expired log instead of renewing it", async () => {
  const cluster = await AccessCluster.start();
  const { log } = await createExpired(cluster, "chat");
  const { logs } = cluster.leader.group.replica;
  const expiredId = logs.findId(log);
  await run(cluster, rpc(Log.method.produce, { log, record: { value } }));
  assert.notEqual(logs.findId(log), expiredId);
  assert.equal(logs.nextOffset(logs.findId(log)!), 1);
  await cluster.stop();
});

Deno.test("admitAppend() rejects a log that has expired or was deleted since it was found", async () => {
  const cluster = await AccessCluster.start();
  const { log } = await createStream(cluster, "chat", { "stream-ttl": "1" });
  const { replica } = cluster.leader.group;
  const append = {
    logId: replica.logs.findId(log)!,
    records: encodeValues(["a"]),
  };
  assert.equal(admitAppend(replica, append), undefined);
  await cluster.world.time.run(1_000);
  assert.ok(replica.logs.findId(log));
  assert.equal(admitAppend(replica, append)?.code, "not_found");
  await cluster.world.time.until(() => !replica.logs.findId(log));
  assert.equal(admitAppend(replica, append)?.code, "not_found");
  await cluster.stop();
});

Deno.test("a request for the ID of an expired log does not reach its successor", async () => {
  const cluster = await AccessCluster.start();
  const { replica, group } = cluster.leader;
  const readBarrier = replica.readBarrier.bind(replica);
  const requests = {
    appended: (log, expectLogId) =>
      rpc(Log.method.produce, { log, expectLogId, record: { value } }),
    read: (log, logId) => rpc(Log.method.consume, { log, logId }),
  };
  for (const [log, createRequest] of Object.entries(requests)) {
    await createExpired(cluster, log);
    const [form] = createRequest(log, group.replica.logs.findId(log)).forms;
    // The log is replaced while the request confirms that it has expired.
    const replaced = Promise.withResolvers<void>();
    let hasWaited = false;
    replica.readBarrier = () => {
      replica.readBarrier = readBarrier;
      hasWaited = true;
      return replaced.promise;
    };
    const result = form.send(cluster.leader, "bob");
    await cluster.world.time.until(() => hasWaited);
    await createStream(cluster, log);
    replaced.resolve();
    assert.equal((await cluster.settled(result)).status, "NOT_FOUND", log);
  }
  await cluster.stop();
});

Deno.test("findLog() ignores an expiry on the default log, which cannot be deleted", async () => {
  const cluster = await AccessCluster.start();
  const { log } = await createExpired(cluster, "default");
  await run(cluster, rpc(Log.method.produce, { log, record: { value } }));
  await run(cluster, rpc(Logs.method.describe, { name: log }));
  await cluster.stop();
});
