/**
 * Activity: reads a log as the only, static member of a Kafka consumer group.
 * It skips to the start of the log if its offset is out of range, and stops if
 * the topic's ID changes or the group loses the member.
 */
import assert from "node:assert/strict";
import { KAFKA_ERROR } from "../../../net/protocol/kafka/error_codes.ts";
import { METADATA } from "../../../net/protocol/kafka/messages/cluster.ts";
import {
  JOIN_GROUP,
  SYNC_GROUP,
} from "../../../net/protocol/kafka/messages/groups.ts";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../../net/protocol/kafka/messages/offsets.ts";
import {
  FETCH,
  LIST_OFFSETS,
} from "../../../net/protocol/kafka/messages/records.ts";
import { decodeTextBatches } from "../../interop/kafka/text_batch.ts";
import {
  firstPartition,
  KafkaError,
  type KafkaLink,
  repeatWithLink,
} from "../support/kafka_link.ts";
import type { Activity, Context } from "../support/types.ts";

const GROUP = { groupId: "readers", groupInstanceId: "only" };
/** Longer than any cell, so that the member needs no heartbeats. */
const SESSION_TIMEOUT_MS = 300_000;
const FETCH_BYTES_MAX = 1_000_000;
const EARLIEST_TIMESTAMP = -2;

interface Session {
  readonly member: { readonly memberId: string; readonly generationId: number };
  readonly topicId: string;
  offset: number;
}

export const activity: Activity = {
  role: "reader",
  group: GROUP.groupId,
  async setUp(context) {
    await context.admin().logs.create(context.log);
    return {
      run(signal) {
        let session: Session | undefined;
        const ports = context.kafkaPorts;
        return repeatWithLink({ ports, signal }, async (link) => {
          session ??= await join(link, context.log);
          await poll(link, session, context);
        });
      },
    };
  },
};

/** Joins the group, and reads its committed offset. */
async function join(link: KafkaLink, name: string): Promise<Session> {
  const { memberId, generationId } = await link.request([JOIN_GROUP, 5], {
    ...GROUP,
    sessionTimeoutMs: SESSION_TIMEOUT_MS,
    rebalanceTimeoutMs: SESSION_TIMEOUT_MS,
    protocolType: "test",
    protocols: [{ name: "all" }],
  });
  const member = { ...GROUP, memberId, generationId };
  await link.request([SYNC_GROUP, 3], {
    ...member,
    assignments: [{ memberId }],
  });
  const { committedOffset } = await link.request([OFFSET_FETCH, 7], {
    ...GROUP,
    topics: [{ name, partitionIndexes: [0] }],
  }, firstPartition);
  const topicId = await readTopicId(link, name);
  return { member, topicId, offset: Math.max(0, committedOffset) };
}

/** Fetches once. It commits before it delivers, so that a restart repeats nothing. */
async function poll(link: KafkaLink, session: Session, context: Context) {
  const { log: name } = context;
  const fetched = await fetchFrom(link, session.offset, context);
  // These versions of Fetch identify a topic only by its name.
  const topicId = await readTopicId(link, name);
  assert.ok(topicId === session.topicId, "The topic ID changed");
  if (fetched.nextOffset === session.offset) return;
  await link.request([OFFSET_COMMIT, 8], {
    ...session.member,
    topics: [{ name, partitions: [{ committedOffset: fetched.nextOffset }] }],
  }, firstPartition);
  session.offset = fetched.nextOffset;
  for (const value of fetched.values) context.deliver(value);
}

async function fetchFrom(
  link: KafkaLink,
  fetchOffset: number,
  { log: name, warn }: Context,
): Promise<{ values: string[]; nextOffset: number }> {
  try {
    const partition = { fetchOffset, partitionMaxBytes: FETCH_BYTES_MAX };
    const { records } = await link.request([FETCH, 12], {
      maxWaitMs: 500,
      minBytes: 1,
      maxBytes: FETCH_BYTES_MAX,
      topics: [{ name, partitions: [partition] }],
    }, firstPartition);
    return decodeTextBatches(records, fetchOffset);
  } catch (error) {
    const code = error instanceof KafkaError ? error.code : undefined;
    if (code !== KAFKA_ERROR.OFFSET_OUT_OF_RANGE) throw error;
  }
  const { offset } = await link.request([LIST_OFFSETS, 7], {
    topics: [{ name, partitions: [{ timestamp: EARLIEST_TIMESTAMP }] }],
  }, firstPartition);
  warn(`skipped ${offset - fetchOffset} offsets`);
  return { values: [], nextOffset: offset };
}

async function readTopicId(link: KafkaLink, name: string): Promise<string> {
  const { topicId } = await link.request(
    [METADATA, 12],
    { topics: [{ name }], allowAutoTopicCreation: false },
    (response) => response.topics[0],
  );
  return topicId.toHex();
}
