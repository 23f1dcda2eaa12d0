/** Scenarios for groups of the consumer protocol (KIP-848). */
import { Buffer } from "node:buffer";
import { int } from "../bytes.ts";
import { Codec, type Message } from "../codec.ts";
import { onlyOwn, type Scenario, type Session } from "../session.ts";
import { join } from "./groups.ts";
import {
  commitRequest,
  describeFields,
  offsetFetchRequest,
} from "./requests.ts";
import { Producer } from "./transactions.ts";

const APIS = ["ConsumerGroupHeartbeat", "ConsumerGroupDescribe"];

/** The scenarios for the consumer protocol. */
export const CONSUMER_SCENARIOS: readonly Scenario[] = [
  { name: "heartbeat validation", apis: APIS, run: validation },
  { name: "reconciliation", apis: APIS, run: reconciliation },
  { name: "static consumers", apis: APIS, run: staticConsumers },
  { name: "migration", apis: APIS, run: migration },
  { name: "repeated joins", apis: APIS, run: repeatedJoins },
  { name: "consecutive revocations", apis: APIS, run: consecutiveRevocations },
  { name: "random consumers", apis: APIS, run: randomConsumers },
];

const groupId = "$g";
/** The range assignor has only one correct result, unlike the uniform assignor. */
const JOIN = {
  memberEpoch: 0,
  rebalanceTimeoutMs: 300_000,
  subscribedTopicNames: "$t",
  serverAssignor: "range",
  topicPartitions: [],
};

/** A member that acknowledges each assignment with its next heartbeat. */
class Consumer {
  readonly memberId: string;
  memberEpoch = 0;
  #topicPartitions: Message = [];
  readonly #session: Session;

  constructor(session: Session, memberId: string) {
    this.#session = session;
    this.memberId = memberId;
    session.labelMember(memberId, memberId);
  }

  async heartbeat(name: string, fields = {}): Promise<void> {
    const { memberId, memberEpoch } = this;
    const state = memberEpoch > 0
      ? { memberEpoch, topicPartitions: this.#topicPartitions }
      : JOIN;
    const response = await this.#session.check("ConsumerGroupHeartbeat", name, {
      groupId,
      memberId,
      ...state,
      ...fields,
    });
    if (response.errorCode !== 0) return;
    this.memberEpoch = response.memberEpoch;
    this.#topicPartitions = response.assignment?.topicPartitions ??
      this.#topicPartitions;
  }
}

async function setUp(session: Session): Promise<[Consumer, Consumer]> {
  await session.createTopic("$t", 3);
  await session.assignSynchronously(groupId);
  return [new Consumer(session, "a"), new Consumer(session, "b")];
}

async function describe(session: Session, name: string): Promise<void> {
  await session.check("ConsumerGroupDescribe", name, { groupIds: groupId });
  await session.check("ListGroups", name, {}, onlyOwn("groups", "groupId"));
}

async function validation(session: Session): Promise<void> {
  const [consumer] = await setUp(session);
  const cases = [
    { groupId: "" },
    { memberEpoch: 5 },
    { memberEpoch: -1 },
    { memberEpoch: -2 },
    { memberEpoch: -3 },
    { instanceId: "" },
    { rackId: "" },
    { rebalanceTimeoutMs: -1 },
    { topicPartitions: null },
    { subscribedTopicNames: null },
    { serverAssignor: "unknown" },
    { subscribedTopicNames: null, subscribedTopicRegex: "(" },
    { memberId: "" },
  ];
  for (const fields of cases) {
    await consumer.heartbeat(describeFields(fields), fields);
  }
  await session.check("ConsumerGroupDescribe", "unknown group", {
    groupIds: "$no",
  });
}

async function reconciliation(session: Session): Promise<void> {
  const [first, second] = await setUp(session);
  await first.heartbeat("join", { rackId: "r" });
  await first.heartbeat("acknowledgement");
  await session.check("ConsumerGroupDescribe", "authorized operations", {
    groupIds: groupId,
    includeAuthorizedOperations: true,
  });
  await second.heartbeat("second join");
  await describe(session, "after a join");
  await first.heartbeat("revocation");
  await second.heartbeat("before the release");
  await describe(session, "during a revocation");
  await first.heartbeat("release");
  await second.heartbeat("after the release");
  await describe(session, "reconciled");
  await first.heartbeat("previous epoch", {
    memberEpoch: first.memberEpoch - 1,
  });
  await first.heartbeat("future epoch", { memberEpoch: 99 });
  await first.heartbeat("unknown member", { memberId: "unknown" });
  await useOffsets(session, first);
  await session.check("DescribeGroups", "consumer group", { groups: groupId });
  await session.check("DeleteGroups", "consumer group", {
    groupsNames: groupId,
  });
  await session.check("Heartbeat", "consumer group", {
    groupId,
    memberId: "a",
    generationId: first.memberEpoch,
  });
  await second.heartbeat("leave", { memberEpoch: -1 });
  await describe(session, "just after a leave");
  await first.heartbeat("after a leave");
  await first.heartbeat("unknown topic", { subscribedTopicNames: "$no" });
  await first.heartbeat("last leave", { memberEpoch: -1 });
  await describe(session, "empty consumer group");
  await session.check("DeleteGroups", "empty consumer group", {
    groupsNames: groupId,
  });
}

async function useOffsets(
  session: Session,
  { memberEpoch: epoch }: Consumer,
): Promise<void> {
  const producer = new Producer(session);
  await producer.init("for a consumer");
  await producer.addOffsets("for a consumer");
  const senders = {
    "consumer": ["a", epoch],
    "previous member epoch": ["a", epoch - 1],
    "future member epoch": ["a", 99],
    "unknown consumer": ["unknown", epoch],
    "no consumer": ["", -1],
  };
  for (const [name, [memberId, memberEpoch]] of Object.entries(senders)) {
    const sender = {
      groupId,
      memberId,
      generationIdOrMemberEpoch: memberEpoch,
    };
    for (const partitionIndex of [0, 2]) {
      await session.check(
        "OffsetCommit",
        `${name}, partition ${partitionIndex}`,
        commitRequest(sender, { partitionIndex }),
      );
      await producer.commitOffset(
        `${name}, partition ${partitionIndex}`,
        sender,
        { partitionIndex },
      );
    }
    await session.check(
      "OffsetCommit",
      `${name}, old version`,
      commitRequest(sender),
      { version: 8 },
    );
    await session.check(
      "OffsetFetch",
      name,
      offsetFetchRequest(groupId, ["$t"], {
        memberId: memberId || null,
        memberEpoch,
      }),
    );
  }
  await producer.end("for a consumer", "commit");
  await session.check("OffsetDelete", "subscribed topic", {
    groupId,
    topics: { name: "$t", partitions: {} },
  });
}

async function staticConsumers(session: Session): Promise<void> {
  const [first, second] = await setUp(session);
  const instance = { instanceId: "i" };
  await first.heartbeat("static join", instance);
  const { memberEpoch } = first;
  await second.heartbeat("instance in use", instance);
  await first.heartbeat("unknown instance", { instanceId: "unknown" });
  await first.heartbeat("temporary leave", { ...instance, memberEpoch: -2 });
  await describe(session, "after a temporary leave");
  await second.heartbeat("replacement", instance);
  await first.heartbeat("replaced member", { ...instance, memberEpoch });
  await describe(session, "after a replacement");
  await session.check("LeaveGroup", "static consumer", {
    groupId,
    members: { groupInstanceId: "i" },
  });
}

async function migration(session: Session): Promise<void> {
  const [consumer] = await setUp(session);
  const encode = (name: string, message: Message) =>
    Buffer.concat([
      int(2, 0),
      new Codec(session.schemas, `ConsumerProtocol${name}`, 0).encode(message),
    ]);
  // The classic member subscribes to nothing, because its random ID would affect the assignment.
  const fields = {
    protocolType: "consumer",
    protocols: { name: "range", metadata: encode("Subscription", {}) },
  };
  const sync = (name: string, member: Message) =>
    session.check("SyncGroup", name, {
      ...member,
      protocolType: "consumer",
      protocolName: "range",
      assignments: {
        memberId: member.memberId,
        assignment: encode("Assignment", {}),
      },
    });
  let classic = await join(session, "before an upgrade", fields);
  await sync("before an upgrade", classic);
  await describe(session, "before an upgrade");
  await consumer.heartbeat("upgrade");
  await describe(session, "after an upgrade");
  await session.check("Heartbeat", "after an upgrade", classic);
  classic = await join(session, "after an upgrade", {
    ...fields,
    memberId: classic.memberId,
  });
  await sync("after an upgrade", classic);
  await session.check("Heartbeat", "mixed group", classic);
  await consumer.heartbeat("downgrade", { memberEpoch: -1 });
  await describe(session, "after a downgrade");
  await session.check("Heartbeat", "after a downgrade", classic);
  await join(session, "not a consumer", { groupId: "$other" });
  await consumer.heartbeat("group of another protocol type", {
    groupId: "$other",
  });
}

async function repeatedJoins(session: Session): Promise<void> {
  const [consumer] = await setUp(session);
  const fields = { ...JOIN, instanceId: "i" };
  await consumer.heartbeat("static join", fields);
  await consumer.heartbeat("repeated static join", fields);
  await consumer.heartbeat("final leave of a static member", {
    memberEpoch: -1,
  });
  await consumer.heartbeat("empty group", { memberEpoch: 2 });
  await join(session, "after the consumer protocol", {});
  await consumer.heartbeat("classic group", { memberEpoch: 2 });
}

async function consecutiveRevocations(session: Session): Promise<void> {
  const [first, second] = await setUp(session);
  await first.heartbeat("join");
  await second.heartbeat("second join");
  await first.heartbeat("revocation");
  await new Consumer(session, "c").heartbeat("third join");
  await first.heartbeat("second revocation");
}

/**
 * Sends random heartbeats. It avoids two intended differences: a heartbeat follows
 * every leave, and each revocation is acknowledged before the target changes again.
 */
async function randomConsumers(session: Session): Promise<void> {
  const consumers = [...await setUp(session), new Consumer(session, "c")];
  for (let step = 0; step < 60; step++) {
    const name = `random step ${step}`;
    let consumer = session.pick(...consumers);
    await consumer.heartbeat(
      name,
      session.pick({}, {}, {}, { memberEpoch: -1 }, { memberEpoch: 99 }, JOIN),
    );
    if (consumer.memberEpoch <= 0) consumer = session.pick(...consumers);
    await consumer.heartbeat(`${name}, next heartbeat`);
    if (step % 10 === 9) await describe(session, name);
    await consumer.heartbeat(`${name}, acknowledgement`);
  }
}
