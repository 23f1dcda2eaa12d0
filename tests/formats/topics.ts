/** The topics and consumer groups that an archive expects, and their check. */
import assert from "node:assert/strict";
import {
  DESCRIBE_GROUPS,
  HEARTBEAT,
  LIST_GROUPS,
} from "../../net/protocol/kafka/messages/groups.ts";
import { DESCRIBE_CONFIGS } from "../../net/protocol/kafka/messages/topics.ts";
import type { KafkaRecord } from "../net/protocol/kafka/records/reference.ts";
import { type ClusterContents, pickFields } from "./contents.ts";
import type { KafkaApi, KafkaBatch } from "./kafka_api.ts";

const TOPIC_RESOURCE = 2;

/** A topic as a Kafka client sees it. */
export interface ExpectedTopic {
  /** The settings that were set. Others are not checked. */
  readonly configs: Readonly<Record<string, string>>;
  /** The records of each partition, without those that may be compacted. */
  readonly partitions: readonly (readonly KafkaRecord[])[];
  /** The results of searches by time. */
  readonly searches?:
    readonly (readonly [partition: number, timeMs: number, offset: number])[];
}

/** An offset that a consumer group has committed. */
export type ExpectedOffset = readonly [
  topic: string,
  partition: number,
  offset: number,
  metadata: string,
];

/** The only member of a group. It must continue without a rebalance. */
export interface ExpectedMember {
  readonly groupId: string;
  readonly generationId: number;
  readonly memberId: string;
  /** The member's assignment in base64. */
  readonly assignment: string;
}

/** The state that Kafka clients must find. */
export interface ExpectedKafka {
  readonly topics: Readonly<Record<string, ExpectedTopic>>;
  /** Names that must not be topics. */
  readonly unlisted: readonly string[];
  /** The sorted offsets of all groups. */
  readonly groups: Readonly<Record<string, readonly ExpectedOffset[]>>;
  readonly members: readonly ExpectedMember[];
  /** The batches with which idempotent producers continue, and their results. */
  readonly batches: readonly (KafkaBatch & {
    readonly result: {
      readonly errorCode: number;
      readonly baseOffset?: number;
    };
  })[];
}

/** Checks the topics and groups, and then sends the producers' batches. */
export async function checkKafka(
  kafka: KafkaApi,
  expected: ExpectedKafka,
  { logs }: ClusterContents,
): Promise<void> {
  const listed = await kafka.listTopics();
  assert.deepEqual(expected.unlisted.filter((name) => listed.has(name)), []);
  for (const [name, topic] of Object.entries(expected.topics)) {
    assert.equal(listed.get(name), topic.partitions.length, name);
    await checkTopic(kafka, { name, ...topic }, logs);
  }
  await checkGroups(kafka, expected.groups);
  for (const member of expected.members) await checkMember(kafka, member);
  for (const { result, ...batch } of expected.batches) {
    assert.deepEqual(pickFields(await kafka.produce(batch), result), result);
  }
}

/** Returns the name of a partition's log. */
export function toLogName(topic: string, partition: number): string {
  return partition === 0 ? topic : `${topic}/${partition}`;
}

async function checkTopic(
  kafka: KafkaApi,
  { name: topic, configs, partitions, searches = [] }: ExpectedTopic & {
    readonly name: string;
  },
  logs: ClusterContents["logs"],
): Promise<void> {
  const { results } = await kafka.connection.request(DESCRIBE_CONFIGS, 1, {
    resources: [{
      resourceType: TOPIC_RESOURCE,
      resourceName: topic,
      configurationKeys: null,
    }],
  });
  const found = results[0]!.configs.map(({ name, value }) => [name, value]);
  assert.deepEqual(pickFields(Object.fromEntries(found), configs), configs);
  for (const [partition, records] of partitions.entries()) {
    const { supersededOffsets = [] } = logs[toLogName(topic, partition)]!;
    const fetched = (await kafka.fetchAll({ topic, partition }))
      .filter(({ offset }) => !supersededOffsets.includes(offset));
    assert.deepEqual(
      { topic, partition, records: fetched },
      { topic, partition, records },
    );
  }
  for (const [partition, timeMs, offset] of searches) {
    assert.equal(await kafka.findOffset({ topic, partition }, timeMs), offset);
  }
}

async function checkGroups(
  kafka: KafkaApi,
  expected: ExpectedKafka["groups"],
): Promise<void> {
  const found: Record<string, unknown> = {};
  const { groups } = await kafka.connection.request(LIST_GROUPS, 2, {});
  for (const { groupId } of groups) {
    found[groupId] = await kafka.fetchOffsets(groupId);
  }
  assert.deepEqual(found, expected);
}

async function checkMember(
  { connection }: KafkaApi,
  { assignment, ...claim }: ExpectedMember,
): Promise<void> {
  const request = { groupIds: [claim.groupId] };
  const { groups } = await connection.request(DESCRIBE_GROUPS, 2, request);
  const { groupState, members } = groups[0]!;
  assert.deepEqual(
    [
      groupState,
      ...members.map((
        member,
      ) => [member.memberId, member.assignment.toBase64()]),
    ],
    ["Stable", [claim.memberId, assignment]],
  );
  assert.equal((await connection.request(HEARTBEAT, 2, claim)).errorCode, 0);
}
