/**
 * Decodes the metadata and assignments that Kafka consumers exchange through their
 * group. They are opaque to the coordinator, so they may be malformed.
 */
import { ByteReader } from "../../../core/bytes/byte_codec.ts";
import type { StoredMember } from "../../../core/cluster/consumer_group_types.ts";
import { isProglogError } from "../../../core/errors.ts";

/** The protocol type of the groups whose members use these formats. */
export const CONSUMER_PROTOCOL = "consumer";

/** The partitions of one topic that are assigned to a member. */
export interface Assignment {
  readonly topic: string;
  readonly partitions: readonly number[];
}

/**
 * Returns the topics to which consumers subscribe, or undefined if the metadata of
 * one is unreadable. Every version of Kafka's `ConsumerProtocolSubscription` starts
 * with `version i16 | count i32 | count x { length i16 | topic }`.
 */
export function findSubscribedTopics(
  members: readonly StoredMember[],
): ReadonlySet<string> | undefined {
  const topics = new Set<string>();
  const decoder = new TextDecoder();
  try {
    for (const { metadata } of members) {
      const reader = new ByteReader(metadata, "a subscription");
      reader.u16();
      for (let remaining = reader.u32(); remaining > 0; remaining--) {
        topics.add(decoder.decode(reader.raw(reader.u16())));
      }
    }
    return topics;
  } catch (error) {
    if (isProglogError(error, "corrupt")) return undefined;
    throw error;
  }
}

/**
 * Returns the partitions of a consumer, or none if its assignment is unreadable.
 * Every version of Kafka's `ConsumerProtocolAssignment` starts with
 * `version i16 | count i32 | count x { length i16 | topic | count i32 | count x i32 }`.
 */
export function decodeAssignment(bytes: Uint8Array): Assignment[] {
  if (bytes.length === 0) return [];
  const assignments: Assignment[] = [];
  const decoder = new TextDecoder();
  try {
    const reader = new ByteReader(bytes, "an assignment");
    reader.u16();
    for (let remaining = reader.u32(); remaining > 0; remaining--) {
      const topic = decoder.decode(reader.raw(reader.u16()));
      const partitions: number[] = [];
      for (let count = reader.u32(); count > 0; count--) {
        partitions.push(reader.u32());
      }
      if (partitions.length === 0) continue;
      assignments.push({ topic, partitions: partitions.sort((a, b) => a - b) });
    }
    return assignments;
  } catch (error) {
    if (isProglogError(error, "corrupt")) return [];
    throw error;
  }
}
