/** Scenarios for the members, offsets and settings of share groups. */
import type { Message } from "../codec.ts";
import { HANG_TIMEOUT_MS as timeoutMs } from "../connection.ts";
import { onlyOwn, type Scenario, type Session } from "../session.ts";
import { join } from "./groups.ts";
import {
  commitRequest,
  describeFields,
  offsetFetchRequest,
} from "./requests.ts";
import {
  ACCEPT,
  acknowledgements,
  createShareGroup,
  hideGroupEpochs,
  produce,
  ShareMember,
} from "./share_member.ts";
import { Producer } from "./transactions.ts";

const MEMBER_APIS = ["ShareGroupHeartbeat", "ShareGroupDescribe"];
const OFFSET_APIS = [
  "DescribeShareGroupOffsets",
  "AlterShareGroupOffsets",
  "DeleteShareGroupOffsets",
];

/** The scenarios for the administration of share groups. */
export const SHARE_GROUP_SCENARIOS: readonly Scenario[] = [
  { name: "share heartbeat validation", apis: MEMBER_APIS, run: validation },
  { name: "share members", apis: MEMBER_APIS, run: members },
  { name: "group types", apis: MEMBER_APIS, run: groupTypes },
  { name: "share offsets", apis: OFFSET_APIS, run: offsets },
  { name: "invalid share offsets", apis: OFFSET_APIS, run: invalidOffsets },
  { name: "group settings", apis: ["IncrementalAlterConfigs"], run: settings },
];

const groupId = "$g";

async function describe(session: Session, name: string): Promise<void> {
  await session.check(
    "ShareGroupDescribe",
    name,
    { groupIds: groupId },
    { adjust: hideGroupEpochs },
  );
  await session.check("ListGroups", name, {}, onlyOwn("groups", "groupId"));
}

function describeOffsets(
  session: Session,
  name: string,
  group: Message = {},
): Promise<Message> {
  return session.check("DescribeShareGroupOffsets", name, {
    groups: { groupId, topics: { topicName: "$t", partitions: 0 }, ...group },
  }, {
    adjust({ groups: [{ topics }] }) {
      // The normalizer would take Kafka's unset epoch, 0, for that of the topic.
      for (const data of topics.flatMap((topic: Message) => topic.partitions)) {
        data.leaderEpoch = `epoch ${data.leaderEpoch}`;
      }
    },
  });
}

function alterOffset(
  session: Session,
  name: string,
  { topicName = "$t", groupId = "$g", ...partitions }: Message = {},
): Promise<Message> {
  return session.check("AlterShareGroupOffsets", name, {
    groupId,
    topics: { topicName, partitions },
  });
}

function deleteOffsets(
  session: Session,
  name: string,
  { topicName = "$t", groupId = "$g" }: Message = {},
): Promise<Message> {
  return session.check("DeleteShareGroupOffsets", name, {
    groupId,
    topics: { topicName },
  });
}

async function validation(session: Session): Promise<void> {
  await session.createTopic("$t");
  using member = new ShareMember(session, "a");
  const cases = [
    { groupId: "" },
    { memberId: "" },
    { memberEpoch: 5 },
    { memberEpoch: -1 },
    { memberEpoch: -2 },
    { rackId: "" },
    { subscribedTopicNames: null },
    { subscribedTopicNames: [] },
  ];
  for (const fields of cases) {
    await member.heartbeat(describeFields(fields), fields);
  }
  await describe(session, "unknown share group");
  await session.check("ShareGroupDescribe", "empty group ID", { groupIds: "" });
  await member.heartbeat("first join");
}

async function members(session: Session): Promise<void> {
  await createShareGroup(session, {
    "share.heartbeat.interval.ms": "7000",
  }, 2);
  using first = new ShareMember(session, "a");
  using second = new ShareMember(session, "b");
  await first.heartbeat("join", { rackId: "r" });
  await first.heartbeat("no change");
  await first.heartbeat("same subscription", { subscribedTopicNames: "$t" });
  await describe(session, "one share member");
  await session.check(
    "ShareGroupDescribe",
    "authorized operations",
    { groupIds: groupId, includeAuthorizedOperations: true },
    { adjust: hideGroupEpochs },
  );
  await first.heartbeat("future epoch", { memberEpoch: 99 });
  await first.heartbeat("unknown member", { memberId: "unknown" });
  await first.heartbeat("repeated join", {
    memberEpoch: 0,
    subscribedTopicNames: "$t",
  });
  await second.heartbeat("leave of an unknown member", { memberEpoch: -1 });
  await session.send("CreatePartitions", {
    topics: { name: "$t", count: 3, assignments: null },
    timeoutMs,
  });
  await session.awaitMetadata();
  await first.awaitAssignment(3);
  await describe(session, "after added partitions");
  const { memberEpoch } = first;
  await first.heartbeat("unknown topic", { subscribedTopicNames: "$no" });
  await first.heartbeat("previous epoch", { memberEpoch });
  await first.heartbeat("no topics", { subscribedTopicNames: [] });
  await first.heartbeat("new subscription", { subscribedTopicNames: "$t" });
  await session.check("ShareGroupHeartbeat", "second member", {
    groupId,
    memberId: second.memberId,
    subscribedTopicNames: "$t",
  }, {
    adjust(response) {
      hideGroupEpochs(response);
      // Kafka's choice of the partitions depends on the topic's random ID.
      const [topic] = response.assignment?.topicPartitions ?? [];
      if (topic) topic.partitions = topic.partitions.length;
    },
  });
  await second.leave();
  const deletion = { groupsNames: groupId };
  await session.check("DeleteGroups", "share group", deletion);
  await first.heartbeat("leave", { memberEpoch: -1 });
  await describe(session, "empty share group");
  await session.check("DeleteGroups", "empty share group", deletion);
  await describe(session, "deleted share group");
  await describeOffsets(session, "deleted share group", { topics: null });
  await describeSettings(session, "deleted share group", [
    "share.heartbeat.interval.ms",
  ]);
}

async function groupTypes(session: Session): Promise<void> {
  await createShareGroup(session);
  const name = "empty share group";
  await join(session, name);
  await session.check("ConsumerGroupHeartbeat", name, {
    groupId,
    memberId: "m",
    rebalanceTimeoutMs: timeoutMs,
    subscribedTopicNames: "$t",
    topicPartitions: [],
  });
  const sender = { groupId, memberId: "m", generationId: 1 };
  await session.check("Heartbeat", name, sender);
  await session.check("SyncGroup", name, {
    ...sender,
    protocolType: "x",
    protocolName: "p",
  });
  await session.check("LeaveGroup", name, {
    groupId,
    members: { memberId: "m" },
  });
  await session.check("OffsetCommit", name, commitRequest({ groupId }));
  await session.check("OffsetFetch", name, offsetFetchRequest(groupId));
  await session.check("OffsetDelete", name, {
    groupId,
    topics: { name: "$t", partitions: {} },
  });
  await session.check("DescribeGroups", name, { groups: groupId });
  await session.check("ConsumerGroupDescribe", name, { groupIds: groupId });
  const producer = new Producer(session);
  await producer.init(name);
  await producer.addOffsets(name);
  await producer.commitOffset(name);
  await producer.end(name, "abort");

  const other = { groupId: "$other" };
  await session.send("OffsetCommit", commitRequest(other));
  for (const typesFilter of ["share", "Share", "classic"]) {
    await session.check(
      "ListGroups",
      `type ${typesFilter}`,
      { typesFilter },
      onlyOwn("groups", "groupId"),
    );
  }
  using member = new ShareMember(session, "a");
  await member.heartbeat("classic group", other);
  await session.check("ShareGroupDescribe", "classic group", {
    groupIds: other.groupId,
  });
  await describeOffsets(session, "classic group", other);
  await describeOffsets(session, "all of a classic group", {
    ...other,
    topics: null,
  });
  await alterOffset(session, "classic group", other);
  await deleteOffsets(session, "classic group", other);
}

async function offsets(session: Session): Promise<void> {
  await createShareGroup(session);
  using member = new ShareMember(session, "a");
  await produce(session, 5);
  await describeOffsets(session, "before the first fetch");
  await describeOffsets(session, "all before the first fetch", {
    topics: null,
  });
  await member.awaitAssignment();
  await member.fetch("before a reset");
  await member.acknowledge(
    "before a reset",
    acknowledgements([0, 1, ACCEPT], [3, 3, ACCEPT]),
  );
  await describeOffsets(session, "after acknowledgements");
  await describeOffsets(session, "all topics", { topics: null });
  await alterOffset(session, "group with a member");
  await deleteOffsets(session, "group with a member");
  await member.acknowledge(
    "rest before a reset",
    acknowledgements([2, 2, ACCEPT], [4, 4, ACCEPT]),
  );
  // Kafka drops its cached state of the group when the last session disconnects.
  member[Symbol.dispose]();
  await member.leave();
  await alterOffset(session, "rewind", { startOffset: 3 });
  await describeOffsets(session, "after a reset");
  await member.awaitAssignment();
  await member.poll("after a reset");
  await member.acknowledge("after a reset", acknowledgements([3, 4, ACCEPT]));
  member[Symbol.dispose]();
  await member.leave();
  await deleteOffsets(session, "empty group");
  await describeOffsets(session, "after a deletion");
  await describeOffsets(session, "all after a deletion", { topics: null });
  await deleteOffsets(session, "repeated deletion");
  await member.awaitAssignment();
  await member.poll("after a deletion of offsets");
}

async function invalidOffsets(session: Session): Promise<void> {
  await session.createTopic("$t");
  await session.awaitMetadata();
  await produce(session, 2);
  await describeOffsets(session, "unknown group, one topic");
  await describeOffsets(session, "unknown group, all topics", { topics: null });
  await deleteOffsets(session, "unknown group");
  await alterOffset(session, "unknown group", { startOffset: 1 });
  await describe(session, "share group from a reset");
  await describeOffsets(session, "share group from a reset");
  const cases = [
    { topicName: "$no" },
    { startOffset: 99 },
    { startOffset: -1 },
  ];
  for (const fields of cases) {
    const name = describeFields(fields);
    await alterOffset(session, name, fields);
    await describeOffsets(session, name, {
      topics: { topicName: fields.topicName ?? "$t", partitions: 0 },
    });
  }
  // Kafka needs 30 s to describe a missing partition.
  await alterOffset(session, "partition 9", { partitionIndex: 9 });
  await alterOffset(session, "empty group ID", { groupId: "" });
  await deleteOffsets(session, "empty group ID", { groupId: "" });
  await deleteOffsets(session, "unknown topic", { topicName: "$no" });
}

const GROUP = { resourceType: 32, resourceName: groupId };

/** The values that are tried for each setting. The last one is valid. */
const SETTINGS = {
  "consumer.session.timeout.ms": ["1", "60001", "x", "50000"],
  "consumer.heartbeat.interval.ms": ["1", "15001", "6000"],
  "share.session.timeout.ms": ["1", "60001", "50000"],
  "share.heartbeat.interval.ms": ["1", "15001", "6000"],
  "share.record.lock.duration.ms": ["0", "1000", "60001", "15000"],
  "share.delivery.count.limit": ["0", "1", "11", "2"],
  "share.partition.max.record.locks": ["0", "99", "4001", "100"],
  "share.renew.acknowledge.enable": ["x", "false"],
  "share.auto.offset.reset": [
    "none",
    "by_duration",
    "by_duration:1h",
    "by_duration:-PT1H",
    "by_duration:P1DT2H",
    "earliest",
  ],
  "share.isolation.level": ["x", "read_uncommitted", "read_committed"],
};

function describeSettings(
  session: Session,
  name: string,
  configurationKeys: readonly string[] | null = Object.keys(SETTINGS),
): Promise<Message> {
  return session.check("DescribeConfigs", name, {
    resources: { ...GROUP, configurationKeys },
  });
}

async function settings(session: Session): Promise<void> {
  const alter = (name: string, configs: Message, rest = {}) =>
    session.check("IncrementalAlterConfigs", `group, ${name}`, {
      resources: { ...GROUP, configs },
      ...rest,
    });
  const list = (name: string) =>
    session.check(
      "ListConfigResources",
      name,
      { resourceTypes: 32 },
      { ...onlyOwn("configResources", "resourceName"), version: 1 },
    );
  const limit = { name: "share.delivery.count.limit", value: "4" };
  await alter("validation", limit, { validateOnly: true });
  await alter("unknown setting", { name: "unknown", value: "1" });
  await alter("null value", { ...limit, value: null });
  await alter("append", { ...limit, configOperation: 2 });
  await alter("duplicate", [limit, limit]);
  await alter("empty ID", limit, {
    resources: { ...GROUP, resourceName: "", configs: limit },
  });
  await alter(
    "dead-letter topic",
    { name: "errors.deadletterqueue.topic.name", value: "dlq.t" },
    { validateOnly: true },
  );
  await describeSettings(session, "group defaults", null);
  await list("group without settings");
  for (const [name, values] of Object.entries(SETTINGS)) {
    for (const value of values) {
      await alter(`${name}=${value}`, { name, value });
    }
  }
  await session.awaitMetadata();
  await describeSettings(session, "group with settings");
  await list("group with settings");
  await alter("deletion", { ...limit, configOperation: 1 });
  await session.awaitMetadata();
  await describeSettings(session, "group after a deletion", [limit.name]);
  await session.check("AlterConfigs", "group", {
    resources: { ...GROUP, configs: limit },
  });
  await session.awaitMetadata();
  await describeSettings(session, "group after a replacement");
}
