/** Tests that waiting calls end when their caller loses access, on every node. */
import assert from "node:assert/strict";
import { fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import { outcomeOf, type ProglogError } from "../../../../core/errors.ts";
import { Metadata } from "../../../../net/protocol/grpc/metadata.ts";
import { asProglogError } from "../../../../net/rpc/error_status.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { TopicRecords } from "../../../../net/rpc/gen/proglog/v1/topic_records_pb.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";
import { type AccessCluster, type AccessNode, TOKEN } from "./cluster.ts";
import { run, SECRET, startCluster, withCursors } from "./operation.ts";
import { createPolicy } from "./permissions.ts";
import { rpc } from "./requests.ts";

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
  [Queues.method.work, { open: worker }],
  SUBSCRIBE,
  POLL,
] as const;
const NO_ACCESS = await createPolicy([], []);
/** The time within which an idle call must notice a change. */
const NOTICE_MS = 1_100;

/** The progress of a call. */
interface OpenCall {
  status: string;
  error?: ProglogError;
  readonly responses: unknown[];
}

/** Starts a call with the token of "alice", and leaves its request stream open. */
function open(node: AccessNode, [method, json]): OpenCall {
  const metadata = Metadata.of({ authorization: `Bearer ${TOKEN}` });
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
  { revoke, status }: { revoke: () => void; status: string },
): Promise<void> {
  const getStatuses = () => calls.map((call) => call.status);
  await cluster.world.time.run(2 * NOTICE_MS);
  assert.deepEqual(getStatuses(), calls.map(() => "open"));
  revoke();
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
