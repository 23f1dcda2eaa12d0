/** Tests that a `RequestPlan` is reused, is bounded, and notices every change. */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { createRaiseLevelCommand } from "../../../core/cluster/features/feature_state.ts";
import { encodeRestoreCommand } from "../../../core/cluster/restore_state.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { LOGS, RESTORE } from "../../../core/cluster/section_tags.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  FETCH,
  PRODUCE,
} from "../../../net/protocol/kafka/messages/records.ts";
import { Log } from "../../../net/rpc/gen/log/v1/log_pb.ts";
import { Consumers } from "../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Topics } from "../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import { executeCommand } from "../../../net/service/replica.ts";
import { ENTRIES_MAX, RequestPlan } from "../../../net/service/request_plan.ts";
import { fakeGroup } from "../../support/fake_cluster.ts";
import { batchOf } from "../gateway/kafka/support/partition_world.ts";
import {
  callAs,
  create,
  grant,
  member,
  put,
  remove,
  role,
  token,
  user,
} from "./access/changes.ts";
import { type AccessCluster, toPeer } from "./access/cluster.ts";
import { run, startCluster } from "./access/operation.ts";
import { createPolicy } from "./access/permissions.ts";
import { kafka, rpc } from "./access/requests.ts";

const name = "a";
const VALUE = "x".repeat(100);
const toTopics = (partition) => [{ name, partitions: [partition] }];
/** The requests of "alice" for the topic "a". */
const REQUESTS = [
  kafka(PRODUCE, { acks: -1, topics: toTopics({ records: batchOf([VALUE]) }) }),
  kafka(FETCH, { maxBytes: 999, topics: toTopics({ partitionMaxBytes: 999 }) }),
  rpc(Log.method.produce, { log: name, record: { value: btoa(VALUE) } }),
];
const DENIED = [
  "TOPIC_AUTHORIZATION_FAILED",
  "TOPIC_AUTHORIZATION_FAILED",
  "PERMISSION_DENIED",
];
const UNKNOWN = [
  "UNKNOWN_TOPIC_OR_PARTITION",
  "UNKNOWN_TOPIC_OR_PARTITION",
  "NOT_FOUND",
];

/** Runs a test on a cluster whose leader has planned the requests. */
async function withPlan(test: (cluster: AccessCluster) => unknown, options?) {
  const cluster = await startCluster(undefined, options);
  cluster.setPolicy(await createPolicy(["produce", "consume"], [name]));
  await run(cluster, rpc(Topics.method.create, { name, partitionCount: 1 }));
  assert.deepEqual(await sendAll(cluster), ["OK", "OK", "OK"]);
  await test(cluster);
  await cluster.stop();
}

/** Returns the status of each request. Those of gRPC and JSON must agree. */
async function sendAll(cluster: AccessCluster, node = cluster.leader) {
  const statuses: string[] = [];
  const send = async (form) =>
    (await cluster.settled(form.send(node, "alice"))).status;
  for (const { forms: [form] } of REQUESTS) statuses.push(await send(form));
  const json = REQUESTS[2].forms.find(({ name }) =>
    name === "application/json"
  );
  assert.equal(await send(json), statuses[2]);
  return statuses;
}

function changeAccess(cluster: AccessCluster, ...changes) {
  return cluster.settled(
    cluster.leader.service.access.change(callAs("bob"), {
      changes,
      force: true,
    }),
  );
}

function alter(cluster: AccessCluster, labels: Record<string, string>) {
  const { replica } = cluster.leader.group;
  const bytes = encodeLogCommand({
    kind: "alter",
    id: replica.logs.findId(name),
    change: { labels: new Map(Object.entries(labels)) },
  });
  return cluster.settled(executeCommand(replica, { section: LOGS, bytes }));
}

/** Runs `change` between two rounds of requests, so that only it can discard the plan. */
async function afterPlanning(cluster: AccessCluster, change: () => unknown) {
  assert.deepEqual(await sendAll(cluster), ["OK", "OK", "OK"]);
  await change();
}

/** The events, with the status of each request after them. */
const EVENTS = {
  "a reload of the policy": [
    DENIED,
    async (cluster) => cluster.setPolicy(await createPolicy([], [])),
  ],
  "a denial": [
    DENIED,
    (cluster) =>
      changeAccess(
        cluster,
        put(user("alice")),
        put(grant("deny alice all:a")),
      ),
  ],
  "the loss of a role": [DENIED, async (cluster) => {
    const membership = member("alice", "shop");
    await changeAccess(
      cluster,
      put(user("alice")),
      create(role("shop")),
      put(grant("allow role:shop all:a")),
      put(membership),
    );
    cluster.setPolicy(await createPolicy([], []));
    await afterPlanning(
      cluster,
      () => changeAccess(cluster, remove(membership)),
    );
  }],
  "a user is disabled": [
    Array(3).fill("UNAUTHENTICATED"),
    (cluster) => changeAccess(cluster, put(user("alice", "disabled"))),
  ],
  "a deletion": [
    UNKNOWN,
    (cluster) => run(cluster, rpc(Topics.method.delete, { name })),
  ],
  "a rename": [
    UNKNOWN,
    (cluster) => run(cluster, rpc(Logs.method.rename, { name, newName: "b" })),
  ],
  "the topic is created again": [["OK", "OK", "OK"], async (cluster) => {
    await run(cluster, rpc(Topics.method.delete, { name }));
    await run(cluster, rpc(Topics.method.create, { name, partitionCount: 1 }));
  }],
  "the topic grows into a denied partition": [DENIED, async (cluster) => {
    const denial = put(grant("deny alice all:a/1"));
    await changeAccess(cluster, put(user("alice")), denial);
    const grow = rpc(Topics.method.grow, { name, partitionCount: 2 });
    await afterPlanning(cluster, () => run(cluster, grow));
  }],
  "the topic expires": [UNKNOWN, async (cluster) => {
    const { time } = cluster.world;
    await alter(cluster, {
      "stream.ends-ms": `${Math.ceil(time.wallMs()) + 1_000}`,
    });
    await afterPlanning(cluster, () => time.run(1_000));
  }],
  "compaction is enabled": [
    ["INVALID_RECORD", "OK", "INVALID_ARGUMENT"],
    (cluster) => {
      const settings = { compaction: { enabled: true } };
      return run(cluster, rpc(Logs.method.alter, { name, settings }));
    },
  ],
  "the size limit is lowered": [
    ["MESSAGE_TOO_LARGE", "OK", "OK"],
    (cluster) => {
      const changes = [{ key: "max.message.bytes", value: "100" }];
      return run(cluster, rpc(Topics.method.configure, { name, changes }));
    },
  ],
};

for (const [event, [statuses, cause]] of Object.entries(EVENTS)) {
  Deno.test(`RequestPlan serves no stale result after ${event}`, () =>
    withPlan(async (cluster) => {
      await cause(cluster);
      assert.deepEqual(await sendAll(cluster), statuses);
    }));
}

Deno.test("RequestPlan does not make a former leader serve Kafka clients", () =>
  withPlan(async (cluster) => {
    const former = cluster.leader;
    await cluster.withDeposedLeader(() => Promise.resolve());
    const error = "NOT_LEADER_OR_FOLLOWER";
    assert.deepEqual(await sendAll(cluster, former), [error, error, "OK"]);
  }));

Deno.test("RequestPlan does not make a fenced node serve records", () =>
  withPlan(async (cluster) => {
    cluster.leader.node.fencedError = new ProglogError("unavailable", "Fenced");
    assert.ok(!(await sendAll(cluster)).includes("OK"));
  }));

Deno.test("RequestPlan checks the credential of each caller of a subject", () =>
  withPlan(({ leader: { group: { plan } } }) => {
    const verify = () => {
      throw new ProglogError("unauthenticated", "The token has expired");
    };
    assert.ok(plan.findTopic(toPeer("alice"), name, "produce"));
    assert.throws(
      () => plan.findTopic({ ...toPeer("alice"), verify }, name, "produce"),
      { code: "unauthenticated" },
    );
  }));

Deno.test("RequestPlan rejects a caller whose token has expired", () =>
  withPlan(async (cluster) => {
    const { time } = cluster.world;
    const { plan, authenticator } = cluster.leader.group;
    const untilMs = Math.ceil(time.wallMs()) + 3_000;
    const entry = { ...token("alice", "new"), untilMs };
    await changeAccess(cluster, put(user("alice")), create(entry));
    const caller = authenticator.admitToken(
      toPeer(undefined),
      "new",
      "current",
    );
    assert.ok(plan.findLog(caller, name, "produce"));
    await time.run(3_000);
    assert.throws(() => plan.findLog(caller, name, "produce"), {
      code: "unauthenticated",
    });
  }));

Deno.test("RequestPlan rejects a caller when the node's rules are too old", () =>
  withPlan(async (cluster) => {
    const { plan, authenticator } = cluster.leader.group;
    await cluster.settled(authenticator.age.probe());
    await changeAccess(cluster, put(user("alice")));
    const caller = authenticator.admitCertificate(toPeer("alice"), "current");
    assert.ok(plan.findLog(caller, name, "produce"));
    await cluster.world.time.run(6_000);
    assert.throws(() => plan.findLog(caller, name, "produce"), {
      code: "unavailable",
    });
  }, { ageMaxMs: 5_000 }));

function execute(sections: Sections, command): void {
  const entry = { index: 1, logId: 0, recordCount: 0, marks: [], command };
  assert.ok(sections.apply(entry).ok);
}

const CATALOG_EVENTS = {
  "a new feature level": (sections) =>
    execute(sections, createRaiseLevelCommand(sections.features.supported)),
  "a snapshot": (sections) => sections.adopt(sections.createEmpty()),
  "a restore": (sections) => {
    const bytes = encodeRestoreCommand({
      kind: "begin",
      backup: "b",
      epochsBefore: 0,
    });
    execute(sections, { section: RESTORE, bytes });
  },
};

for (const [event, cause] of Object.entries(CATALOG_EVENTS)) {
  Deno.test(`Sections.catalogGeneration increases with ${event}`, () => {
    const sections = new Sections({});
    const bytes = encodeRestoreCommand({
      kind: "part",
      backup: "b",
      position: 0,
      bytes: sections.encode(),
    });
    execute(sections, { section: RESTORE, bytes });
    const before = sections.catalogGeneration;
    cause(sections);
    assert.ok(sections.catalogGeneration > before);
  });
}

Deno.test("RequestPlan keeps subjects and actions apart", () =>
  withPlan(async (cluster) => {
    cluster.setPolicy(await createPolicy(["consume"], [name]));
    const { plan } = cluster.leader.group;
    assert.ok(plan.findLog(toPeer("bob"), name, "produce"));
    assert.ok(plan.findLog(toPeer("alice"), name, "consume"));
    assert.throws(() => plan.findLog(toPeer("alice"), name, "produce"), {
      code: "permission_denied",
    });
  }));

Deno.test("RequestPlan is kept across appends, trims, commits and new logs, but not a snapshot or damage", () =>
  withPlan(async (cluster) => {
    const { group: { plan }, replica: { sections } } = cluster.leader;
    const find = () => plan.findLog(toPeer("alice"), name, "produce");
    const first = find();
    await sendAll(cluster);
    await run(cluster, rpc(Consumers.method.putCursor, { log: name, name }));
    await run(cluster, rpc(Logs.method.create, { name: "new" }));
    await cluster.settled(first.log.trim(1));
    assert.equal(find(), first);
    sections.reset(sections.encode());
    const second = find();
    assert.notEqual(second, first);
    sections.suspend();
    assert.notEqual(find(), second);
  }));

Deno.test("RequestPlan authorizes every request beyond its limit", () => {
  let checkCount = 0;
  const plan = new RequestPlan({
    replica: fakeGroup(),
    log: () => ({}),
    getRecordBytesMax: () => 1,
    guard: { generation: 0, authorize: () => checkCount++ },
  });
  for (let round = 0; round < 2; round++) {
    for (let n = 0; n < ENTRIES_MAX + 9; n++) {
      assert.ok(plan.findTopic({ subject: `s${n}` }, "default", "consume"));
    }
  }
  // The topic itself is one of the entries.
  assert.equal(checkCount, ENTRIES_MAX + 9 + 10);
});
