/** A member of a share group (KIP-932), which continues the deliveries of an archive. */
import assert from "node:assert/strict";
import { SHARE_GROUP_HEARTBEAT } from "../../net/protocol/kafka/messages/share_groups.ts";
import {
  SHARE_ACKNOWLEDGE,
  SHARE_FETCH,
} from "../../net/protocol/kafka/messages/share_records.ts";
import { until } from "../e2e/support/process.ts";
import { parseRecords } from "../net/protocol/kafka/records/reference.ts";
import {
  decompressBatches,
  splitBatches,
} from "../support/kafka_compression.ts";
import type { KafkaApi } from "./kafka_api.ts";

const ACCEPT = 1;
/** The epoch that ends a share session or a membership. */
const FINAL_EPOCH = -1;

/**
 * Joins a group, acquires all available records of a topic's first partition, accepts
 * them, and leaves. It waits for `count` records. Returns the records in the order of
 * their offsets, and the duration of their locks.
 */
export async function consumeShared(
  { connection }: KafkaApi,
  { groupId, topic, count }: { groupId: string; topic: string; count: number },
) {
  const send = async (api, fields) => {
    const request = { groupId, memberId: "formats", ...fields };
    const response = await connection.request(api, 1, request);
    assert.equal(response.errorCode, 0, `${api.name} of ${groupId}`);
    return response;
  };
  const topicId = await join(send, topic);
  const toTopics = (acknowledgementBatches) => [{
    topicId,
    partitions: [{ partitionIndex: 0, acknowledgementBatches }],
  }];
  const records = [];
  let shareSessionEpoch = 0;
  const acquire = async () => {
    const { acquisitionLockTimeoutMs, responses } = await send(SHARE_FETCH, {
      shareSessionEpoch: shareSessionEpoch++,
      maxWaitMs: 100,
      maxBytes: 1024 * 1024,
      maxRecords: 100,
      topics: toTopics([]),
    });
    const partitions = responses.flatMap(({ partitions }) => partitions);
    records.push(...partitions.flatMap(listAcquired));
    return acquisitionLockTimeoutMs;
  };
  await until(`${groupId} delivers ${count} records`, async () => {
    await acquire();
    return records.length >= count;
  });
  // One more fetch finds the records that should not be delivered.
  const lockMs = await acquire();
  records.sort((a, b) => a.offset - b.offset);
  const { responses } = await send(SHARE_ACKNOWLEDGE, {
    shareSessionEpoch: FINAL_EPOCH,
    topics: toTopics(records.map(({ offset }) => (
      { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [ACCEPT] }
    ))),
  });
  assert.equal(responses[0].partitions[0].errorCode, 0);
  await send(SHARE_GROUP_HEARTBEAT, { memberEpoch: FINAL_EPOCH });
  return { records, lockMs };
}

/** Sends heartbeats until the member has an assignment, and returns the topic's ID. */
async function join(send, topic: string): Promise<Uint8Array> {
  let memberEpoch = 0;
  let topicId;
  await until(`a partition of ${topic} is assigned`, async () => {
    const response = await send(SHARE_GROUP_HEARTBEAT, {
      memberEpoch,
      subscribedTopicNames: memberEpoch === 0 ? [topic] : null,
    });
    memberEpoch = response.memberEpoch;
    topicId = response.assignment?.topicPartitions[0]?.topicId;
    return topicId !== undefined;
  });
  return topicId;
}

/** Returns the records that a partition of a ShareFetch response has acquired. */
function listAcquired({ errorCode, records, acquiredRecords }) {
  assert.equal(errorCode, 0);
  const fetched = splitBatches(decompressBatches(records))
    .flatMap(({ batch }) => parseRecords(batch));
  return acquiredRecords.flatMap(({ firstOffset, lastOffset, deliveryCount }) =>
    fetched.filter(({ offset }) =>
      firstOffset <= offset && offset <= lastOffset
    )
      .map(({ offset, value }) => ({ offset, deliveryCount, value }))
  );
}
