/** Tests that a node without current access rules fails valid clients only temporarily. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { encodeAccessCommand } from "../../../../core/cluster/access/access_state.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { startMechanism } from "../../../../net/gateway/kafka/mechanisms.ts";
import { PasswordVerifier } from "../../../../net/service/access/password_verifier.ts";
import { derivePassword } from "../../../../net/passwords.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Admin } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { TopicRecords } from "../../../../net/rpc/gen/proglog/v1/topic_records_pb.ts";
import { Topics } from "../../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import { executeCommand } from "../../../../net/service/replica.ts";
import { type AccessCluster, TOKEN, toPeer } from "./cluster.ts";
import { parseRule, setGrants, toPuts } from "./grants.ts";
import { KAFKA_OPERATIONS } from "./kafka_operations.ts";
import { run, startCluster, withTopic } from "./operation.ts";
import { createPolicy } from "./permissions.ts";
import { rpc } from "./requests.ts";

const AGE = { ageMaxMs: 5_000 };
/** The statuses after which a Kafka client retries. UNAVAILABLE is a closed connection. */
const RETRIABLE =
  /^(UNAVAILABLE|NOT_(LEADER_OR_FOLLOWER|COORDINATOR)|(LEADER|COORDINATOR)_NOT_AVAILABLE|COORDINATOR_LOAD_IN_PROGRESS|REQUEST_TIMED_OUT|KAFKA_STORAGE_ERROR)$/;

/** Stores entries, and resolves when the leader has applied them. */
function put(cluster: AccessCluster, entries): Promise<unknown> {
  const { replica } = cluster.leader.group;
  const { revision } = replica.access;
  const command = encodeAccessCommand({ revision, changes: toPuts(entries) });
  return cluster.settled(executeCommand(replica, command));
}

Deno.test("a Kafka request is retriable if the rules expire after its admission", async () => {
  const failures = new Set<string>();
  for (
    const [setup, operations] of Map.groupBy(
      KAFKA_OPERATIONS,
      ({ setup }) => setup,
    )
  ) {
    const cluster = await startCluster(setup);
    const { leader } = cluster;
    let remainingChecks = 0;
    leader.service.authenticator.age.check = () => {
      if (--remainingChecks < 0) {
        throw new ProglogError("unavailable", "expired");
      }
    };
    for (const { request: { route, forms: [form] } } of operations) {
      // The rules expire before each check in turn, until the request passes all.
      for (let checkCount = 1;; checkCount++) {
        remainingChecks = checkCount;
        const { status } = await cluster.settled(form.send(leader, "alice"));
        if (remainingChecks >= 0) break;
        if (!RETRIABLE.test(status)) failures.add(`${route}: ${status}`);
      }
    }
    await cluster.stop();
  }
  assert.deepEqual([...failures], []);
});

Deno.test("a denial by expired rules is retriable", async () => {
  const cluster = await startCluster(undefined, AGE);
  const { follower, world } = cluster;
  cluster.setPolicy(await createPolicy([], []));
  await setGrants(cluster, "allow carol all:*");
  world.isolate(follower.replica.nodeId);
  await put(cluster, parseRule("allow alice all:*"));
  const requests = [
    rpc(Logs.method.describe, { name: "orders" }),
    rpc(Admin.method.members),
  ];
  const getStatuses = () =>
    cluster.settled(
      Promise.all(
        requests.map(async ({ forms: [form] }) =>
          (await form.send(follower, "alice")).status
        ),
      ),
    );
  assert.deepEqual(await getStatuses(), ["UNAVAILABLE", "UNAVAILABLE"]);
  world.heal();
  await world.converge();
  await cluster.settled(follower.service.authenticator.age.probe());
  assert.deepEqual(await getStatuses(), ["OK", "PERMISSION_DENIED"]);
  await cluster.stop();
});

Deno.test("a damaged node with expired rules lets an operator trim logs and topics", async () => {
  const cluster = await startCluster(withTopic, AGE);
  await setGrants(cluster, "allow carol all:*");
  cluster.leader.replica.sections.suspend();
  const topic = "orders-topic";
  await run(
    cluster,
    rpc(Admin.method.trim, { log: "orders", beforeOffset: 1 }),
  );
  await run(
    cluster,
    rpc(TopicRecords.method.trim, { topic, beforeLatest: true }),
  );
  await run(cluster, rpc(Topics.method.describe, { name: topic }));
  await run(cluster, rpc(Topics.method.list));
  assert.ok(cluster.leader.service.authenticator.age.isExpired);
  await cluster.stop();
});

Deno.test("nodes confirm their rules and serve reads while all disks are full", async () => {
  const cluster = await startCluster(undefined, {
    ...AGE,
    reserveBytes: 65_536,
  });
  const { world } = cluster;
  await setGrants(cluster, "allow carol all:*");
  for (const { disk } of world.nodes.values()) disk.setFreeBytes(0);
  const send = async (node, { forms: [form] }) =>
    (await cluster.settled(form.send(node, "alice"))).status;
  const record = { value: btoa("x".repeat(200_000)) };
  assert.notEqual(
    await send(
      cluster.leader,
      rpc(Log.method.produce, { log: "orders", record }),
    ),
    "OK",
  );
  await world.leader();
  // A new leader needs the reserve file to commit an entry before it confirms rules.
  await cluster.withDeposedLeader(() => Promise.resolve());
  await world.time.run(2 * AGE.ageMaxMs);
  for (const id of world.nodes.keys()) {
    assert.equal(
      await send(cluster.node(id), rpc(Log.method.consume, { log: "orders" })),
      "OK",
    );
  }
  await cluster.stop();
});

Deno.test("a login without a leader succeeds or is retriable", async () => {
  const cluster = await startCluster(undefined, { ageMaxMs: 60_000 });
  const { follower: { service: { authenticator }, replica }, world } = cluster;
  const hash = await derivePassword("long text", {
    mechanism: "SCRAM-SHA-256",
  });
  const toEntries = (subject: string, state = "enabled") => [
    {
      kind: "user",
      subject,
      state,
      isRecreated: false,
      createdBy: "",
      createdMs: 0,
    },
    { kind: "password", subject, ...hash, createdBy: "" },
  ];
  await put(cluster, [
    ...toEntries("old"),
    ...toEntries("enabled", "disabled"),
  ]);
  await cluster.settled(authenticator.age.probe());
  world.isolate(replica.nodeId);
  await put(cluster, [...toEntries("new"), ...toEntries("enabled")]);
  const passwords = new PasswordVerifier({
    clock: world.time,
    // Hashing takes real time, so the delay after a failure must not need virtual time.
    scheduler: {
      after: (_delayMs, run) => {
        queueMicrotask(run);
        return () => undefined;
      },
    },
    getAccess: () => replica.access,
    getDecoyKey: () => new Uint8Array(32),
  });
  const context = {
    peer: toPeer(undefined),
    requiresLogin: true,
    authenticator,
    passwords,
  };
  const logInAll = async () => {
    const results = [
      `\0${TOKEN}`,
      "old\0long text",
      "new\0long text",
      "enabled\0long text",
    ]
      .map((text) =>
        startMechanism("PLAIN", context)(
          Buffer.from(`\0${text}`),
          new AbortController().signal,
        )
          .then(({ caller }) => caller.subject, (error) => error.code)
      );
    await world.time.run(2_000);
    return await Promise.all(results);
  };
  assert.deepEqual(await logInAll(), [
    "alice",
    "old",
    "unavailable",
    "unavailable",
  ]);
  await world.time.run(cluster.ageMaxMs);
  assert.deepEqual(await logInAll(), Array(4).fill("unavailable"));
  world.heal();
  await world.converge();
  assert.deepEqual(await logInAll(), ["alice", "old", "new", "enabled"]);
  await cluster.stop();
});
