/** Tests that waiting calls end when their caller loses access, on every node. */
import assert from "node:assert/strict";
import { fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import { SUPPORTED_LEVEL } from "../../../../core/cluster/features/feature_levels.ts";
import { outcomeOf, type ProglogError } from "../../../../core/errors.ts";
import { Metadata } from "../../../../net/protocol/grpc/metadata.ts";
import { asProglogError } from "../../../../net/rpc/error_status.ts";
import { Consistency, Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { TopicRecords } from "../../../../net/rpc/gen/proglog/v1/topic_records_pb.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";
import {
  type AccessCluster,
  type AccessNode,
  TOKEN,
  toPeer,
} from "./cluster.ts";
import { run, SECRET, startCluster, withCursors } from "./operation.ts";
import { createPolicy } from "./permissions.ts";
import { rpc } from "./requests.ts";
import { encodeAccessCommand } from "../../../../core/cluster/access/access_state.ts";
import { Admin } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { AccessWatcher } from "../../../../net/service/access/access_watcher.ts";
import { executeCommand } from "../../../../net/service/replica.ts";
import { hashToken } from "../../../../net/token_hash.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { findUnconfirmedMembers } from "../../../../net/service/admin/access_confirmations.ts";

const log = "orders";
const record = { value: btoa(SECRET) };
const worker = {
  options: { log, queue: "queue", start: "START_LATEST" },
  worker: "w",
  leaseMs: 60_000,
};
const POLL = [Queues.method.takeJobs, { ...worker, waitMs: 30_000 }] as const;
const SUBSCRIBE = [Consumers.method.subscribe, {
  open: { log, cursor: "foreign", clientId: "c", leaseMs: 60_000 },
}] as const;
const WAITING_READS = [
  [Log.method.consumeStream, { log }],
  [Queues.method.work, { open: { ...worker, worker: "stream" } }],
  SUBSCRIBE,
  POLL,
  [TopicRecords.method.fetch, {
    topic: log,
    start: "START_LATEST",
    waitMs: 30_000,
  }],
] as const;
const NO_ACCESS = await createPolicy([], []);
/** The time within which an idle call must notice a change. */
const NOTICE_MS = 500;

/** The progress of a call. */
interface OpenCall {
  status: string;
  error?: ProglogError;
  readonly responses: unknown[];
}

/** Starts a call with the token of "alice", and leaves its request stream open. */
function open(node: AccessNode, [method, json], token = TOKEN): OpenCall {
  const metadata = Metadata.of({ authorization: `Bearer ${token}` });
  const { requests, responses } = node.grpcClient(undefined)
    .bidi(methodPath(method), { metadata });
  requests.send(toBinary(method.input, fromJson(method.input, json)));
  if (method.methodKind !== "bidi_streaming") requests.end();
  const call: OpenCall = { status: "open", responses: [] };
  Array.fromAsync(
    responses,
    (bytes) => call.responses.push(fromBinary(method.output, bytes)),
  )
    .then(() => call.status = "ok", (error) => {
      call.error = asProglogError(error);
      call.status = call.error.code;
    });
  return call;
}

/** Checks that idle calls stay open until `revoke` runs, and then end with `status`. */
async function assertEnded(
  cluster: AccessCluster,
  calls: readonly OpenCall[],
  { revoke, status }: { revoke: () => unknown; status: string },
): Promise<void> {
  const getStatuses = () => calls.map((call) => call.status);
  await cluster.world.time.run(2 * NOTICE_MS);
  assert.deepEqual(getStatuses(), calls.map(() => "open"));
  await revoke();
  await cluster.world.time.run(NOTICE_MS);
  assert.deepEqual(getStatuses(), calls.map(() => status));
}

for (const role of ["leader", "follower"] as const) {
  for (
    const request of [...WAITING_READS, [Log.method.produceStream, {
      log,
      record,
    }]]
  ) {
    Deno.test(`an idle ${request[0].name} at a ${role} ends when its token is revoked`, async () => {
      const cluster = await startCluster();
      await assertEnded(cluster, [open(cluster[role], request)], {
        revoke: () => cluster.revokeToken(),
        status: "unauthenticated",
      });
      await cluster.stop();
    });
  }

  for (const request of WAITING_READS) {
    Deno.test(`an idle ${request[0].name} at a ${role} ends when its permission is removed`, async () => {
      const cluster = await startCluster();
      await assertEnded(cluster, [open(cluster[role], request)], {
        revoke: () => cluster.setPolicy(NO_ACCESS),
        status: "permission_denied",
      });
      await cluster.stop();
    });
  }

  Deno.test(`Subscribe at a ${role} ends when the grant of its cursor is removed`, async () => {
    const cluster = await startCluster(withCursors);
    const reader = await createPolicy(["consume"], [log]);
    cluster.setPolicy(await createPolicy(["consume"], [log, "cursor:foreign"]));
    await assertEnded(cluster, [open(cluster[role], SUBSCRIBE)], {
      revoke: () => cluster.setPolicy(reader),
      status: "permission_denied",
    });
    await cluster.stop();
  });

  Deno.test(`TakeJobs at a ${role} waits for as long as it was asked to`, async () => {
    const cluster = await startCluster();
    const call = open(cluster[role], POLL);
    await cluster.world.time.run(29_000);
    assert.equal(call.status, "open");
    await cluster.world.time.run(2_000);
    assert.equal(call.status, "ok");
    await cluster.stop();
  });

  Deno.test(`TakeJobs at a ${role} withholds a job that arrives just after a revocation`, async () => {
    const cluster = await startCluster();
    const call = open(cluster[role], POLL);
    await cluster.world.time.run(200);
    cluster.revokeToken();
    await run(cluster, rpc(Log.method.produce, { log, record }));
    await cluster.world.time.until(() => call.status !== "open");
    assert.deepEqual([call.status, call.responses], ["unauthenticated", []]);
    await cluster.stop();
  });
}

Deno.test("a forwarded TakeJobs takes no job once it has been denied", async () => {
  const cluster = await startCluster();
  await assertEnded(cluster, [open(cluster.follower, POLL)], {
    revoke: () => cluster.revokeToken(),
    status: "unauthenticated",
  });
  await run(cluster, rpc(Log.method.produce, { log, record }));
  const poll = rpc(Queues.method.takeJobs, { ...worker, worker: "other" });
  assert.ok((await run(cluster, poll)).includes(SECRET));
  await cluster.stop();
});

Deno.test("a forwarded TakeJobs continues on the next leader after a long wait", async () => {
  const cluster = await startCluster();
  const call = open(cluster.follower, POLL);
  await cluster.world.time.run(15_000);
  await cluster.withDeposedLeader(() => Promise.resolve());
  await run(cluster, rpc(Log.method.produce, { log, record }));
  await cluster.world.time.until(() => call.status !== "open");
  assert.equal(call.status, "ok");
  await cluster.stop();
});

Deno.test("more idle streams than one turn checks all end after a revocation", async () => {
  const cluster = await startCluster();
  const calls = Array.from(
    { length: 150 },
    () => open(cluster.leader, WAITING_READS[0]),
  );
  await assertEnded(cluster, calls, {
    revoke: () => cluster.revokeToken(),
    status: "unauthenticated",
  });
  await cluster.stop();
});

/** Forwards a write, and revokes its token when the leader has proposed it. */
async function revokeDuringWrite(request): Promise<OpenCall> {
  const cluster = await startCluster();
  const { world: { time }, leader: { replica } } = cluster;
  const { lastIndex } = replica.status();
  const call = open(cluster.follower, request);
  await time.until(() => replica.status().lastIndex > lastIndex);
  assert.equal(call.status, "open");
  cluster.revokeToken();
  await time.until(() => call.status !== "open");
  await cluster.stop();
  return call;
}

Deno.test("a forwarded change that is denied in flight has an unknown outcome", async () => {
  const call = await revokeDuringWrite([Logs.method.create, { name: "new" }]);
  assert.equal(call.status, "unauthenticated");
  assert.equal(outcomeOf(call.error!), "unknown");
});

Deno.test("a forwarded append is acknowledged if its token is revoked in flight", async () => {
  const requests = [
    [Log.method.produce, { log, record }],
    [TopicRecords.method.produce, { topic: log, records: [record] }],
  ];
  for (const request of requests) {
    assert.equal((await revokeDuringWrite(request)).status, "ok");
  }
});

const PRODUCE = [Log.method.produce, { log, record }] as const;
const CONSUME = [Log.method.consume, {
  log,
  consistency: Consistency.LOCAL,
}] as const;
const SERVERS = [Log.method.getServers, {}] as const;
const AGE = { ageMaxMs: 5_000 };

function user(state: string, subject = "alice") {
  return {
    kind: "user",
    subject,
    state,
    isRecreated: false,
    createdBy: "",
    createdMs: 0,
  };
}

function token(text: string, fields = {}) {
  const untilMs = 2 ** 45;
  return {
    kind: "token",
    hash: hashToken(text),
    subject: "alice",
    untilMs,
    isRevoked: false,
    createdBy: "",
    ...fields,
  };
}

/** Changes the state, and resolves when the leader has applied the change. */
function change(cluster: AccessCluster, entries, operation = "put") {
  const { replica } = cluster.leader.group;
  const { revision } = replica.access;
  const changes = entries.map((entry) => ({ operation, entry }));
  const command = encodeAccessCommand({ revision, requestId: "", changes });
  return cluster.settled(executeCommand(replica, command));
}

async function getStatus(
  cluster: AccessCluster,
  call: OpenCall,
): Promise<string> {
  await cluster.world.time.until(() => call.status !== "open");
  return call.status;
}

for (const role of ["leader", "follower"] as const) {
  for (
    const [name, entry] of Object.entries({
      "a disabled user": user("disabled"),
      "a deleted user": user("deleted"),
      "a revoked token": token(TOKEN, { isRevoked: true }),
    })
  ) {
    Deno.test(`${name} overrides the file of a ${role}`, async () => {
      const cluster = await startCluster();
      const node = cluster[role];
      const calls = WAITING_READS.map((request) => open(node, request));
      // Unrelated changes end nothing, and a node's own name cuts no link.
      await change(cluster, [user("enabled"), user("disabled", "node")]);
      await assertEnded(cluster, calls, {
        revoke: () => change(cluster, [entry]),
        status: "unauthenticated",
      });
      assert.equal(
        await getStatus(cluster, open(node, SERVERS)),
        "unauthenticated",
      );
      await cluster.stop();
    });
  }

  Deno.test(`idle calls at a ${role} end when a stored token expires`, async () => {
    const cluster = await startCluster();
    const { time } = cluster.world;
    const untilMs = Math.ceil(time.wallMs()) + 3_000;
    await change(cluster, [user("enabled"), token("new", { untilMs })]);
    // The operation that changes access also waits for the members.
    await cluster.world.converge();
    const calls = WAITING_READS.map((request) =>
      open(cluster[role], request, "new")
    );
    await assertEnded(cluster, calls, {
      revoke: () => time.run(untilMs - time.wallMs()),
      status: "unauthenticated",
    });
    await cluster.stop();
  });
}

Deno.test("backup streams that the client does not read end after a revocation", async () => {
  const cluster = await startCluster();
  const { service: { backups, authenticator }, replica } = cluster.leader;
  const peer = authenticator.admitToken(toPeer(undefined), TOKEN, "current");
  const sink = {
    send: () => false,
    hasCapacity: () => false,
    drained: () => new Promise(() => undefined),
  };
  const ranges = [{
    logId: replica.sections.logs.findId(log),
    fromOffset: 0,
    endOffset: 3,
  }];
  const calls = [
    backups.readState(createTestCall({ peer }), {
      featureLevel: SUPPORTED_LEVEL,
    }, sink),
    backups.readRecords(createTestCall({ peer }), { ranges }, sink),
  ].map((stream) => {
    const call: OpenCall = { status: "open", responses: [] };
    stream.then(
      () => call.status = "ok",
      (error) => call.status = error.code ?? error.stack,
    );
    return call;
  });
  await assertEnded(cluster, calls, {
    revoke: () => change(cluster, [user("disabled")]),
    status: "unauthenticated",
  });
  await cluster.stop();
});

Deno.test("a new user with a deleted user's name inherits no token of a file", async () => {
  const cluster = await startCluster();
  await change(cluster, [user("deleted")]);
  await change(cluster, [user("enabled"), token("new")], "create");
  assert.equal(
    await getStatus(cluster, open(cluster.leader, SERVERS)),
    "unauthenticated",
  );
  assert.equal(
    await getStatus(cluster, open(cluster.leader, SERVERS, "new")),
    "ok",
  );
  await cluster.stop();
});

Deno.test("the leader checks the credential that a lagging follower forwards", async () => {
  const cluster = await startCluster();
  const { follower, leader, world } = cluster;
  leader.listsToken = false;
  await change(cluster, [user("enabled"), token("other")]);
  assert.equal(await getStatus(cluster, open(follower, PRODUCE)), "ok");
  world.isolate(follower.replica.nodeId);
  await change(cluster, [token(TOKEN, { isRevoked: true })]);
  // Requests that arrive together must not share the first one's credential.
  const [valid, revoked] = ["other", TOKEN].map((text) =>
    open(follower, PRODUCE, text)
  );
  assert.equal(await getStatus(cluster, valid), "ok");
  assert.equal(await getStatus(cluster, revoked), "unauthenticated");
  await cluster.stop();
});

Deno.test("a lagging follower waits for a token that has just been created", async () => {
  const cluster = await startCluster();
  const { follower, world } = cluster;
  await change(cluster, [user("enabled")]);
  await world.converge();
  world.isolate(follower.replica.nodeId);
  await change(cluster, [token("new")]);
  const unary = open(follower, CONSUME, "new");
  const [stream, unknown] = ["new", "unknown"].map((text) =>
    open(follower, [Log.method.produceStream, { log, record }], text)
  );
  await world.time.run(50);
  world.heal();
  assert.equal(await getStatus(cluster, unary), "ok");
  assert.equal(await getStatus(cluster, unknown), "unauthenticated");
  await world.time.until(() => stream.responses.length === 1);
  await cluster.stop();
});

Deno.test("a node that is cut off uses its rules only until they expire", async () => {
  const cluster = await startCluster(undefined, AGE);
  const { follower, world } = cluster;
  await change(cluster, [user("enabled")]);
  await world.converge();
  const stream = open(follower, [Log.method.produceStream, { log, record }]);
  await world.time.until(() => stream.responses.length === 1);
  world.isolate(follower.replica.nodeId);
  await world.time.run(AGE.ageMaxMs - NOTICE_MS);
  assert.equal(await getStatus(cluster, open(follower, CONSUME)), "ok");
  await world.time.run(2 * NOTICE_MS);
  assert.equal(stream.status, "unavailable");
  const read = open(follower, CONSUME);
  assert.equal(await getStatus(cluster, read), "unavailable");
  assert.equal(outcomeOf(read.error!), "not_done");
  assert.equal(
    await getStatus(cluster, open(follower, [Admin.method.members, {}])),
    "ok",
  );
  world.heal();
  await world.converge();
  assert.equal(await getStatus(cluster, open(follower, CONSUME)), "ok");
  await cluster.stop();
});

Deno.test("the rules of a cluster that stores no access never expire", async () => {
  const cluster = await startCluster(undefined, AGE);
  const { follower, world } = cluster;
  world.isolate(follower.replica.nodeId);
  await world.time.run(2 * AGE.ageMaxMs);
  assert.equal(await getStatus(cluster, open(follower, CONSUME)), "ok");
  assert.equal(
    await getStatus(cluster, open(follower, CONSUME, "unknown")),
    "unauthenticated",
  );
  await cluster.stop();
});

Deno.test("a node that skips commands cannot confirm its rules", async () => {
  const cluster = await startCluster(undefined, AGE);
  const { leader } = cluster;
  await change(cluster, [user("enabled")]);
  leader.replica.sections.suspend();
  await cluster.settled(leader.service.authenticator.age.probe());
  const read = open(leader, CONSUME);
  assert.equal(await getStatus(cluster, read), "unavailable");
  assert.match(read.error!.message, /damaged entries/);
  await cluster.stop();
});

Deno.test("AccessWatcher checks 20,000 calls in time while the rules keep changing", async () => {
  const time = new VirtualTime();
  let generation = 0;
  const watcher = new AccessWatcher({
    get generation() {
      return generation++;
    },
  }, time);
  const checked = new Set<number>();
  for (let n = 0; n < 20_000; n++) {
    watcher.add({ authorize: () => checked.add(n), onDenied: assert.fail });
  }
  await time.run(NOTICE_MS);
  assert.equal(checked.size, 20_000);
  watcher.close();
});

Deno.test("findUnconfirmedMembers() names silent, damaged and replaced members", async () => {
  const time = new VirtualTime();
  const responses = {
    current: { nodeId: "current", isCurrent: true },
    damaged: { nodeId: "damaged", isCurrent: false },
    replaced: { nodeId: "another", isCurrent: true },
    silent: new Promise(() => undefined),
  };
  const members = ["self", ...Object.keys(responses)].map((id) => ({
    id,
    name: id,
    address: id,
  }));
  const forwarder = {
    callNode: (_method, _call, { address }) => responses[address],
  };
  const names = findUnconfirmedMembers({
    nodeId: "self",
    raftGroup: { clock: time, scheduler: time, forwarder },
    raftStatus: () => ({ configuration: { members } }),
    servers: () => [],
  });
  assert.deepEqual(await time.settled(names, 1_100), [
    "damaged",
    "replaced",
    "silent",
  ]);
});
