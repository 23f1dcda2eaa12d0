/** Tests the APIs for committed offsets and for administering groups on an agent. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";
import { issueToken } from "../../../../net/auth/tokens.ts";
import type { ProglogClient } from "../../../../net/client/mod.ts";
import {
  DESCRIBE_GROUPS,
  JOIN_GROUP,
  LIST_GROUPS,
} from "../../../../net/protocol/kafka/messages/groups.ts";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../../../net/protocol/kafka/messages/offsets.ts";
import {
  CREATE_TOPICS,
  DELETE_TOPICS,
} from "../../../../net/protocol/kafka/messages/topics.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { GroupClient } from "./support/group_client.ts";
import { METADATA } from "../../../../net/protocol/kafka/messages/cluster.ts";

const POLICY = `p, root, *, *
p, alice, orders, consume
p, nobody, orders, consume
`;
const SUBJECTS = ["root", "alice", "nobody", "stranger"] as const;
const CURSOR = { log: "orders", cursor: "kafka/billing" } as const;

/** An agent with the logs "orders", which has three records, and "other". */
interface Fixture {
  readonly kafka: Record<typeof SUBJECTS[number], KafkaClient>;
  /** The group "billing" on the connection of root. */
  readonly billing: GroupClient;
  /** The native clients of two subjects. */
  readonly root: ProglogClient;
  readonly nobody: ProglogClient;
  readonly lines: readonly string[];
}

function test(name: string, run: (fixture: Fixture) => Promise<void>): void {
  Deno.test(name, async () => {
    const directory = Deno.makeTempDirSync({ prefix: "proglog_offsets_" });
    try {
      await withFixture(directory, run);
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  });
}

async function withFixture(
  directory: string,
  run: (fixture: Fixture) => Promise<void>,
): Promise<void> {
  initSecurityFiles({ directory });
  const tokensFile = join(directory, "tokens");
  Deno.writeTextFileSync(tokensFile, "");
  Deno.writeTextFileSync(join(directory, "policy.csv"), POLICY);
  const untilMs = Date.now() + HOUR_MS;
  const tokens = SUBJECTS.map((subject) =>
    [subject, issueToken(tokensFile, { subject, untilMs })] as const
  );
  const options = agentOptions(directory, {
    ...tlsSecurity(directory),
    tokensFile,
  });
  await withAgent(
    { ...options, kafkaAddress: KAFKA_LOOPBACK },
    async (running) => {
      await using stack = new AsyncDisposableStack();
      const root = running.client(certificateFiles(directory, "root-client"));
      const nobody = running.client(
        certificateFiles(directory, "nobody-client"),
      );
      await root.logs.create("orders");
      await root.logs.create("other");
      await root.produce(["a", "b", "c"], { log: "orders" });
      const tls = { ca: Deno.readTextFileSync(join(directory, "ca.pem")) };
      const kafka = {} as Fixture["kafka"];
      for (const [subject, token] of tokens) {
        const client = await KafkaClient.connect(running.agent.kafkaPort, {
          tls,
        });
        kafka[subject] = stack.use(client);
        assert.equal(await client.logIn(token), 0);
      }
      const billing = new GroupClient(kafka.root, "billing");
      await run({ kafka, billing, root, nobody, lines: running.lines });
    },
  );
}

test("OffsetFetch returns what OffsetCommit stored, in every version", async ({ kafka: { root } }) => {
  for (let version = 0; version <= 8; version++) {
    const stored = { committedOffset: version, metadata: `é${version}` };
    const { topics } = await root.request(OFFSET_COMMIT, version, {
      groupId: "g",
      topics: [{ name: "orders", partitions: [stored, { partitionIndex: 1 }] }],
    });
    assert.deepEqual(topics[0]?.partitions.map((p) => p.errorCode), [0, 3]);
    const query = {
      groupId: "g",
      topics: [{ name: "orders", partitionIndexes: [0, 1, 0] }],
    };
    const response = await root.request(OFFSET_FETCH, version, {
      ...query,
      groups: [query, query],
    });
    assert.equal(response.groups.length, version < 8 ? 0 : 1);
    const common = { committedLeaderEpoch: -1, errorCode: 0 };
    assert.deepEqual((response.groups[0] ?? response).topics[0]?.partitions, [
      { ...common, partitionIndex: 0, ...stored },
      { ...common, partitionIndex: 1, committedOffset: -1, metadata: "" },
    ]);
  }
});

test("OffsetCommit stores any offset, and the cursor shows its lag", async ({ billing, root }) => {
  for (
    const [offset, lag] of [
      [2, 1],
      [1, 2],
      [-2, 3],
      [2 ** 53 - 1, 0],
      [50, 0],
    ] as const
  ) {
    assert.equal(await billing.commit("orders", offset), 0);
    assert.equal(await billing.fetch("orders"), offset);
    const [cursor] = await Array.fromAsync(root.cursors.list());
    assert.equal(cursor?.cursor, "kafka/billing");
    assert.deepEqual([cursor.lagRecords, cursor.lostRecords], [lag, 0]);
    assert.notEqual(cursor.committedMs, undefined);
  }
  assert.equal(await billing.commit("orders", 2 ** 60), 1);
  assert.equal(
    await billing.commit("orders", 1, { metadata: "é".repeat(4_097) }),
    12,
  );
  assert.equal(await billing.fetch("orders"), 50);
  await billing.commit("orders", -2);
  await root.cursors.reset({ ...CURSOR, start: "earliest" });
  assert.equal(await billing.fetch("orders"), 0);
  await root.cursors.delete(CURSOR);
  assert.equal(await billing.fetch("orders"), -1);
});

test("A native reader waits at a committed offset past the end", async ({ billing, root }) => {
  await billing.commit("orders", 4);
  await using subscription = root.subscribe(CURSOR);
  const first = subscription[Symbol.asyncIterator]().next();
  await root.produce(["d", "e"], { log: "orders" });
  assert.equal((await first).value?.offset, 4);
});

test("OffsetCommit splits a large request, and deleting the topic removes its offsets", async ({ kafka: { root } }) => {
  await root.request(CREATE_TOPICS, 7, {
    topics: [{ name: "wide", numPartitions: 50 }],
  });
  const groupId = "g".repeat(32_767);
  const partitions = Array.from({ length: 50 }, (_, partitionIndex) => ({
    partitionIndex,
    committedOffset: partitionIndex,
    metadata: `${partitionIndex}`.padEnd(4_096, "m"),
  }));
  await root.request(OFFSET_COMMIT, 8, {
    groupId,
    topics: [{ name: "wide", partitions }],
  });
  const fetchAll = async () =>
    (await root.request(OFFSET_FETCH, 7, { groupId, topics: null })).topics;
  const metadata = await root.request(METADATA, 9, {
    topics: [{ name: "wide" }],
  });
  const [{ leaderEpoch }] = metadata.topics[0].partitions;
  assert.deepEqual(await fetchAll(), [{
    topicId: new Uint8Array(16),
    name: "wide",
    partitions: partitions.map((p) => ({
      ...p,
      // An offset beyond the end of its partition has no epoch.
      committedLeaderEpoch: p.committedOffset === 0 ? leaderEpoch : -1,
      errorCode: 0,
    })),
  }]);
  await root.request(DELETE_TOPICS, 5, { topicNames: ["wide"] });
  await root.request(CREATE_TOPICS, 7, {
    topics: [{ name: "wide", numPartitions: 50 }],
  });
  assert.deepEqual(await fetchAll(), []);
});

test("A group with members protects its offsets", async ({ billing, root, lines }) => {
  assert.deepEqual(
    [await billing.delete(), await billing.deleteOffset("orders")],
    [69, 69],
  );
  const claim = await billing.join("orders");
  assert.equal(await billing.commit("orders", 1), 25);
  assert.equal(
    await billing.commit("orders", 1, { ...claim, generationId: 99 }),
    22,
  );
  assert.equal(await billing.commit("orders", 1, claim), 0);
  assert.equal(await billing.commit("other", 0, claim), 0);
  const conflict = { code: "conflict", message: /consumer group "billing"/ };
  await assert.rejects(
    root.cursors.reset({ ...CURSOR, start: "latest" }),
    conflict,
  );
  await assert.rejects(
    root.cursors.commit({ ...CURSOR, nextOffset: 3 }),
    conflict,
  );
  await assert.rejects(root.cursors.delete(CURSOR), conflict);
  await assert.rejects(Array.fromAsync(root.subscribe(CURSOR)), conflict);
  await assert.rejects(
    Array.fromAsync(root.work({ log: "orders", queue: CURSOR.cursor })),
    conflict,
  );
  assert.equal(await billing.deleteOffset("orders"), 86);
  assert.equal(await billing.deleteOffset("other"), 0);
  assert.equal(await billing.delete(), 68);
  assert.deepEqual(
    [await billing.fetch("orders"), await billing.fetch("other")],
    [1, -1],
  );
  await billing.leave(claim);
  assert.deepEqual([await billing.delete(), await billing.delete()], [0, 69]);
  assert.deepEqual(await Array.fromAsync(root.cursors.list()), []);
  assert.ok(
    lines.some((line) =>
      /ConsumerGroups\.Delete\b.*billing.*root.*done/.test(line)
    ),
  );
});

test("DescribeGroups and ListGroups report members, states and filters", async ({ billing, kafka: { root } }) => {
  const assignment = new Uint8Array(200_000).map((_, index) => index % 251);
  const { memberId } = await billing.join("orders", assignment);
  await new GroupClient(root, "manual").commit("orders", 1);
  const groupIds = ["billing", "manual", "unknown"];
  const { groups } = await root.request(DESCRIBE_GROUPS, 5, {
    groupIds,
    includeAuthorizedOperations: true,
  });
  assert.deepEqual(
    groups.map((
      group,
    ) => [
      group.errorCode,
      group.groupState,
      group.protocolName,
      group.authorizedOperations,
    ]),
    [
      [0, "Stable", "range", 3400],
      [0, "Empty", "", 3400],
      [0, "Dead", "", 3400],
    ],
  );
  assert.equal(groups[0]?.members[0]?.memberId, memberId);
  assert.deepEqual(groups[0].members[0].assignment, assignment);
  const list = async (filters: object) =>
    (await root.request(LIST_GROUPS, 5, filters)).groups.map((group) =>
      group.groupId
    );
  assert.deepEqual(await list({ typesFilter: ["Classic"] }), [
    "billing",
    "manual",
  ]);
  assert.deepEqual(await list({ statesFilter: ["EMPTY"] }), ["manual"]);
  assert.deepEqual(await list({ typesFilter: ["consumer"] }), []);
});

test("A group belongs to its creator, and its offsets need the permission consume", async ({ kafka, billing, nobody }) => {
  const owner = new GroupClient(kafka.alice, "billing");
  const other = new GroupClient(kafka.nobody, "billing");
  assert.equal(await owner.commit("orders", 1), 0);
  assert.deepEqual(
    [
      await other.commit("orders", 2),
      await other.fetch("orders"),
      await other.deleteOffset("orders"),
      await other.delete(),
    ],
    [30, "error 30", 30, 30],
  );
  const query = {
    groupId: "billing",
    topics: [{ name: "orders", partitionIndexes: [0] }],
  };
  const old = await kafka.nobody.request(OFFSET_FETCH, 1, query);
  assert.equal(old.topics[0]?.partitions[0]?.errorCode, 30);
  const described = await kafka.nobody.request(DESCRIBE_GROUPS, 0, {
    groupIds: ["billing"],
  });
  assert.equal(described.groups[0]?.errorCode, 30);
  assert.deepEqual((await kafka.nobody.request(LIST_GROUPS, 0, {})).groups, []);
  await assert.rejects(nobody.cursors.commit({ ...CURSOR, nextOffset: 3 }), {
    code: "permission_denied",
  });

  assert.equal(await billing.commit("other", 0), 0);
  assert.deepEqual(
    [await owner.commit("other", 1), await owner.fetch("other")],
    [29, "error 29"],
  );
  const all = await kafka.alice.request(OFFSET_FETCH, 7, {
    groupId: "billing",
    topics: null,
  });
  assert.deepEqual(all.topics.map(({ name }) => name), ["orders"]);
  assert.equal(await owner.fetch("orders"), 1);
  const joined = await kafka.stranger.request(JOIN_GROUP, 5, {
    groupId: "new",
  });
  assert.equal(joined.errorCode, 30);
});

test("A group adopts a native cursor of its owner, and no other", async ({ kafka, billing, nobody }) => {
  await nobody.cursors.put({ ...CURSOR, offset: 2 });
  assert.deepEqual(
    [await billing.fetch("orders"), await billing.commit("orders", 3)],
    [-1, 30],
  );
  const owner = new GroupClient(kafka.nobody, "billing");
  assert.deepEqual(
    [await owner.fetch("orders"), await owner.commit("orders", 1)],
    [2, 0],
  );
  assert.equal((await nobody.cursors.get(CURSOR)).nextOffset, 1);
});

test("Only the owner of a group or an admin creates its cursors", async ({ kafka, root, nobody }) => {
  const owner = new GroupClient(kafka.alice, "billing");
  const claim = await owner.join("orders");
  await assert.rejects(nobody.cursors.put({ ...CURSOR, offset: 1 }), {
    code: "permission_denied",
  });
  await root.cursors.put({ ...CURSOR, offset: 2 });
  assert.equal(await owner.fetch("orders"), 2);
  assert.equal(await owner.commit("orders", 3, claim), 0);
});
