/** Members of a share group that send ShareFetch and ShareAcknowledge to a test broker. */
import assert from "node:assert/strict";
import { encodeSettingsChange } from "../../../../../core/cluster/named_settings.ts";
import { TopicIds } from "../../../../../net/gateway/kafka/topic_ids.ts";
import { SHARE_GROUP_HEARTBEAT } from "../../../../../net/protocol/kafka/messages/share_groups.ts";
import {
  SHARE_ACKNOWLEDGE,
  SHARE_FETCH,
} from "../../../../../net/protocol/kafka/messages/share_records.ts";
import { toSettingsRow } from "../../../../../net/service/kafka/consumer_groups/group_settings.ts";
import { batchOf } from "./partition_world.ts";

/** A member of the group "g" with a connection of its own. */
export class Member {
  epoch = 0;
  readonly connection;
  readonly topicIds;

  constructor(readonly broker, readonly memberId, topics = ["a"]) {
    this.connection = broker.connect();
    this.topicIds = topics.map((name) =>
      new TopicIds("test").fromLogId(broker.group.replica.logs.findId(name))
    );
  }

  /** Starts a request. Each of `acks` is `[first, last, ...types]` in the first topic. */
  start(api, { acks = [], version = 2, ...fields } = {}) {
    const batches = acks.map(([firstOffset, lastOffset, ...types]) => (
      { firstOffset, lastOffset, acknowledgeTypes: types }
    ));
    const topics = this.topicIds.map((topicId, index) => ({
      topicId,
      partitions: [{ acknowledgementBatches: index === 0 ? batches : [] }],
    }));
    return this.connection.request(api, {
      groupId: "g",
      memberId: this.memberId,
      shareSessionEpoch: fields.shareSessionEpoch ?? this.epoch++,
      maxBytes: 1_000_000,
      maxRecords: 100,
      topics,
      ...fields,
    }, version);
  }

  send(api, fields = {}) {
    return this.broker.settled(this.start(api, fields));
  }

  async fetch(fields = {}) {
    return format(await this.send(SHARE_FETCH, fields));
  }

  /** Resolves to the error code of the request or of its partition. */
  async acknowledge(acks, fields = {}) {
    const { errorCode, responses } = await this.send(SHARE_ACKNOWLEDGE, {
      acks,
      ...fields,
    });
    return errorCode || (responses[0]?.partitions[0].errorCode ?? 0);
  }
}

/** Returns the error codes of a response, and its ranges as "first-last/deliveries". */
export function format({ errorCode, responses }) {
  if (errorCode !== 0) return [errorCode];
  return responses.flatMap(({ partitions }) => partitions).flatMap((one) =>
    one.errorCode ||
    one.acquiredRecords.map((range) =>
      `${range.firstOffset}-${range.lastOffset}/${range.deliveryCount}`
    )
  );
}

/** Creates the group "g", which starts at the earliest offset, and fills topic "a". */
export async function setUp(broker, count, settings = {}) {
  const { errorCode } = await broker.settled(
    broker.connect().request(SHARE_GROUP_HEARTBEAT, {
      groupId: "g",
      memberId: "first",
      subscribedTopicNames: ["a"],
    }, 1),
  );
  assert.equal(errorCode, 0);
  await broker.settled(broker.group.replica.execute(encodeSettingsChange({
    ...toSettingsRow("g"),
    settings: new Map(
      Object.entries({ "share.auto.offset.reset": "earliest", ...settings }),
    ),
  })));
  const values = Array.from({ length: count }, (_, index) => `v${index}`);
  if (count > 0) await broker.produce("a", batchOf(values));
  return [new Member(broker, "x"), new Member(broker, "y")];
}
