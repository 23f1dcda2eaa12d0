/**
 * Converts between Kafka's topic IDs and log IDs. A topic ID is the first 12 bytes
 * of the SHA-256 of the cluster ID with the top bit cleared, followed by the ID of
 * the first log as a big-endian number. Clients store it, so the layout is permanent.
 */
import { createHash } from "node:crypto";

const PREFIX_BYTES = 12;
const TOPIC_ID_BYTES = 16;

/** The topic IDs of one cluster. */
export class TopicIds {
  readonly clusterId: string;
  readonly #prefix: Uint8Array;

  constructor(clusterId: string) {
    this.clusterId = clusterId;
    const hash = createHash("sha256").update(clusterId).digest();
    this.#prefix = Uint8Array.from(hash.subarray(0, PREFIX_BYTES));
    // Kafka's tools would read an ID whose Base64 form starts with "-" as an option.
    this.#prefix[0]! &= 0x7f;
  }

  /** Returns the ID of the topic whose first log has this ID. */
  fromLogId(logId: number): Uint8Array {
    const topicId = new Uint8Array(TOPIC_ID_BYTES);
    topicId.set(this.#prefix);
    // A `DataView` would move the array off the heap, which is slow.
    for (let n = TOPIC_ID_BYTES - 1; n >= PREFIX_BYTES; n--, logId >>>= 8) {
      topicId[n] = logId;
    }
    return topicId;
  }

  /** Returns the log ID in a topic ID, or 0 if it belongs to another cluster. */
  toLogId(topicId: Uint8Array): number {
    for (let n = 0; n < PREFIX_BYTES; n++) {
      if (topicId[n] !== this.#prefix[n]) return 0;
    }
    let logId = 0;
    for (let n = PREFIX_BYTES; n < TOPIC_ID_BYTES; n++) {
      logId = 256 * logId + topicId[n]!;
    }
    return logId;
  }
}

/** Reports whether a field holds a topic ID. All zeros mean that there is none. */
export function isTopicId(field: Uint8Array): boolean {
  return field.some((byte) => byte !== 0);
}
