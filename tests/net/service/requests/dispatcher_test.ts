/** Tests the steps that all operations share, by calling them without any protocol. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { Start } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Admin } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { apiMethods } from "../../../../net/gateway/grpc/methods.ts";
import { DEFAULT_SUBJECT } from "../../../../net/service/limits/limit_rules.ts";
import { SubjectLimits } from "../../../../net/service/limits/subject_limits.ts";
import { MemoryCluster } from "../../../support/memory_cluster.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../../support/test_service.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const LOG = "orders";
const PRODUCE = {
  log: LOG,
  records: encodeRecords([{ value: new Uint8Array(100) }]),
  producerId: 0n,
  sequence: 0,
};
const FETCH = {
  log: LOG,
  start: "earliest",
  offset: 0,
  batchBytesMax: 1_000,
  stopsAtEnd: true,
  consistency: "local",
} as const;
const CURSOR = { log: LOG, name: "reader", start: Start.EARLIEST, offset: 0 };
const QUEUE = { log: LOG, queue: "mail" };
const SINK = {
  send: () => true,
  hasCapacity: () => true,
  drained: () => Promise.resolve(),
};

async function* streamOf(request) {
  yield request;
}

/** A call of each operation that concerns one log. */
const OPERATIONS = {
  "records.produce": [PRODUCE],
  "records.fetch": [FETCH],
  "records.get": [{ log: LOG, key: Uint8Array.of(1), consistency: "local" }],
  "records.fetchStream": [FETCH, SINK],
  "records.follow": [FETCH, SINK],
  get "records.produceStream"() {
    return [streamOf(PRODUCE), SINK];
  },
  "logs.create": [{ name: LOG }],
  "logs.describe": [{ name: LOG }],
  "logs.alter": [{ name: LOG }],
  "logs.delete": [{ name: LOG }],
  "logs.rename": [{ name: LOG, newName: "sales" }],
  "cursors.put": [CURSOR],
  "cursors.get": [CURSOR],
  "cursors.list": [{ log: LOG }],
  "cursors.commit": [CURSOR],
  "cursors.reset": [CURSOR],
  "cursors.shift": [CURSOR],
  "cursors.delete": [CURSOR],
  get "cursors.subscribe"() {
    return [streamOf({ open: { log: LOG } }), SINK];
  },
  get "queues.work"() {
    return [streamOf({ open: { options: QUEUE } }), SINK];
  },
  "queues.takeJobs": [{ options: QUEUE, worker: "w" }],
  "queues.settleJobs": [QUEUE],
  "queues.put": [{ options: QUEUE }],
  "queues.list": [{ log: LOG }],
  "queues.listJobs": [{ ...QUEUE, page: "" }],
  "queues.getJob": [QUEUE],
  "queues.pause": [QUEUE],
  "queues.resume": [QUEUE],
  "queues.retryJobs": [QUEUE],
  "queues.discardJobs": [QUEUE],
  "queues.requeueLetters": [{ log: LOG, page: "" }],
  "schedules.put": [{ topic: LOG }],
  "schedules.list": [{ topic: LOG }],
  "admin.trim": [{ log: LOG }],
  "cluster.transferLeader": [{ log: LOG, to: "" }],
};

function run(service, name: string, call = createTestCall()): Promise<unknown> {
  const [area = "", operation = ""] = name.split(".");
  return service[area][operation](call, ...OPERATIONS[name]);
}

function createTimers() {
  const time = new VirtualTime();
  return { clock: time, scheduler: time };
}

const DENY_ALL = {
  generation: 0,
  authorize: () => {
    throw new ProglogError("permission_denied", "Denied");
  },
};

/** Returns an audit log that appends a line to `lines` for each change. */
function recordChanges(lines: string[]) {
  return {
    succeeded: ({ method, call }) =>
      void lines.push(`${method.name} by ${call.peer.subject}`),
    failed: ({ method }, error) =>
      void lines.push(`${method.name}: ${error.code}`),
  };
}

Deno.test("every operation on a log checks the caller's permission", async () => {
  const timers = createTimers();
  const node = createTestNode("a", { ...timers, guard: DENY_ALL });
  const service = createTestService(node, timers);
  for (const name of Object.keys(OPERATIONS)) {
    await assert.rejects(
      run(service, name),
      { code: "permission_denied" },
      name,
    );
  }
});

Deno.test("the test table covers every operation on records, logs, cursors and queues", () => {
  const timers = createTimers();
  const service = createTestService(createTestNode("a", timers), timers);
  const names = ["records", "logs", "cursors", "queues"].flatMap((area) =>
    Object.keys(service[area]).map((name) => `${area}.${name}`)
  );
  // Listing logs concerns no single log.
  assert.deepEqual(names.filter((name) => !(name in OPERATIONS)), [
    "logs.list",
  ]);
});

Deno.test("a fenced node rejects only the operations that serve records or positions", async () => {
  const timers = createTimers();
  const fencedError = new ProglogError("unavailable", "The node is fenced");
  const node = {
    ...createTestNode("a", { ...timers, guard: DENY_ALL }),
    fencedError,
  };
  const service = createTestService(node, timers);
  for (const name of Object.keys(OPERATIONS)) {
    const isFenced = name.startsWith("records.") || name === "cursors.get";
    await assert.rejects(
      run(service, name),
      isFenced ? /fenced/ : /Denied/,
      name,
    );
  }
});

Deno.test("a subject over its byte limit is rejected, except for operators' requests", async () => {
  const timers = createTimers();
  const rules = [{
    subject: DEFAULT_SUBJECT,
    resource: "bytes",
    max: 10,
  }] as const;
  const limits = new SubjectLimits({ ...timers, rules });
  const cluster = new MemoryCluster();
  const service = createTestService(cluster.node("a").backend, {
    ...timers,
    limits,
  });
  const call = createTestCall();
  await service.records.produce(call, PRODUCE);
  await assert.rejects(service.records.produce(createTestCall(), PRODUCE), {
    code: "overloaded",
    outcome: "not_done",
  });
  assert.equal(cluster.appended.length, 1);
  assert.deepEqual(await service.admin.rates(call, {}), { samples: [] });
});

Deno.test("changes are audited, but not reads, dry runs or denied requests", async () => {
  const timers = createTimers();
  const lines: string[] = [];
  const options = { ...timers, auditLog: recordChanges(lines) };
  const node = {
    ...createTestNode("a", timers),
    transferLeader: () => Promise.resolve({ id: "id-b", name: "b" }),
  };
  const { cluster, logs } = createTestService(node, options);
  const call = createTestCall();
  await cluster.transferLeader(call, { log: "", to: "b" });
  await logs.describe(call, { name: "default" });
  await assert.rejects(
    timers.scheduler.settled(logs.delete(call, { name: LOG, dryRun: true })),
  );
  await assert.rejects(
    timers.scheduler.settled(logs.delete(call, { name: LOG })),
  );
  const strict = createTestNode("b", { ...timers, guard: DENY_ALL });
  await assert.rejects(run(createTestService(strict, options), "logs.delete"));
  assert.deepEqual(lines, ["TransferLeader by root", "Delete: not_found"]);
});

Deno.test("a malformed request is audited and rate-limited like any other of its method", async () => {
  const timers = createTimers();
  const lines: string[] = [];
  const rules = [{
    subject: DEFAULT_SUBJECT,
    resource: "bytes",
    max: 10,
  }] as const;
  const methods = apiMethods(createTestService(createTestNode("a", timers), {
    ...timers,
    auditLog: recordChanges(lines),
    limits: new SubjectLimits({ ...timers, rules }),
  }));
  const send = ({ parent, name }) => {
    const method = methods.get(`/${parent.typeName}/${name}`);
    assert.ok(method?.kind === "unary");
    const malformed = new Uint8Array(100).fill(0xff);
    return Promise.resolve(method.handle(malformed, createTestCall() as never));
  };
  await assert.rejects(send(Logs.method.delete), { code: "invalid_argument" });
  await assert.rejects(send(Logs.method.describe), { code: "overloaded" });
  await assert.rejects(send(Admin.method.trim), { code: "invalid_argument" });
  assert.deepEqual(lines, [
    "Delete: invalid_argument",
    "Trim: invalid_argument",
  ]);
});

Deno.test("a follower forwards operations to the leader as the caller's subject", async () => {
  const cluster = new MemoryCluster();
  const { records, logs } = cluster.node("b").service;
  const call = createTestCall();
  const { offset, count } = await records.produce(call, PRODUCE);
  assert.deepEqual([offset, count], [0, 1]);
  assert.equal(cluster.appended[0]?.by, "root");
  assert.equal(
    (await logs.describe(call, { name: "default" })).name,
    "default",
  );
  assert.deepEqual(cluster.node("a").calls, [
    "/log.v1.Log/Produce",
    "/proglog.v1.Logs/Describe",
  ]);
});
