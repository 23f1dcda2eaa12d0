/** The requests of a Kafka consumer group, for tests of offsets and administration. */
import assert from "node:assert/strict";
import { MessageWriter } from "../../../../../net/protocol/kafka/message_writer.ts";
import { concatBytes } from "../../../../../core/bytes/bytes.ts";
import {
  DELETE_GROUPS,
  JOIN_GROUP,
  LEAVE_GROUP,
  SYNC_GROUP,
} from "../../../../../net/protocol/kafka/messages/groups.ts";
import {
  OFFSET_COMMIT,
  OFFSET_DELETE,
  OFFSET_FETCH,
} from "../../../../../net/protocol/kafka/messages/offsets.ts";
import type { KafkaClient } from "../../../../support/kafka_client.ts";

/** The fields by which a member identifies itself in a commit. */
export interface Claim {
  readonly generationId: number;
  readonly memberId: string;
}

/** One group on one connection. Offsets refer to partition 0 of a topic. */
export class GroupClient {
  readonly #kafka: KafkaClient;
  readonly #groupId: string;

  constructor(kafka: KafkaClient, groupId: string) {
    this.#kafka = kafka;
    this.#groupId = groupId;
  }

  /** Commits an offset, and returns the error code. */
  async commit(
    name: string,
    committedOffset: number,
    { metadata, ...claim }: Partial<Claim> & { metadata?: string } = {},
  ): Promise<number | undefined> {
    const { topics } = await this.#kafka.request(OFFSET_COMMIT, 8, {
      groupId: this.#groupId,
      ...claim,
      topics: [{ name, partitions: [{ committedOffset, metadata }] }],
    });
    return topics[0]?.partitions[0]?.errorCode;
  }

  /** Returns the committed offset, or the error code as "error N". */
  async fetch(name: string): Promise<number | string | undefined> {
    const { topics, errorCode } = await this.#kafka.request(OFFSET_FETCH, 7, {
      groupId: this.#groupId,
      topics: [{ name, partitionIndexes: [0] }],
    });
    const partition = topics[0]?.partitions[0];
    const code = errorCode || partition?.errorCode;
    return code ? `error ${code}` : partition?.committedOffset;
  }

  /** Deletes an offset, and returns the error code. */
  async deleteOffset(name: string): Promise<number | undefined> {
    const { topics, errorCode } = await this.#kafka.request(OFFSET_DELETE, 0, {
      groupId: this.#groupId,
      topics: [{ name, partitions: [{ partitionIndex: 0 }] }],
    });
    return errorCode || topics[0]?.partitions[0]?.errorCode;
  }

  /** Deletes the group, and returns the error code. */
  async delete(): Promise<number | undefined> {
    const request = { groupIds: [this.#groupId] };
    const { results } = await this.#kafka.request(DELETE_GROUPS, 2, request);
    return results[0]?.errorCode;
  }

  /** Joins as the only member, which subscribes to `topic`. */
  async join(topic: string, assignment = new Uint8Array(1)): Promise<Claim> {
    const groupId = this.#groupId;
    const joined = await this.#kafka.request(JOIN_GROUP, 3, {
      groupId,
      sessionTimeoutMs: 60_000,
      rebalanceTimeoutMs: 60_000,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata: encodeSubscription(topic) }],
    });
    assert.equal(joined.errorCode, 0);
    const { generationId, memberId } = joined;
    const synced = await this.#kafka.request(SYNC_GROUP, 3, {
      ...{ groupId, generationId, memberId },
      assignments: [{ memberId, assignment }],
    });
    assert.equal(synced.errorCode, 0);
    return { generationId, memberId };
  }

  /** Removes a member. */
  async leave({ memberId }: Claim): Promise<void> {
    const request = { groupId: this.#groupId, memberId };
    const { errorCode } = await this.#kafka.request(LEAVE_GROUP, 1, request);
    assert.equal(errorCode, 0);
  }
}

function encodeSubscription(topic: string): Uint8Array {
  const writer = new MessageWriter({ version: 0, isFlexible: false });
  writer.int16(0);
  writer.length(1);
  writer.string(topic);
  writer.length(-1);
  return concatBytes(writer.finish());
}
