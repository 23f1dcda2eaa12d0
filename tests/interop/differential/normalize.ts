/**
 * Replaces the values in which two Kafka clusters would also differ: identifiers,
 * clocks, sizes on disk and prose. An identifier becomes the name of what it
 * identifies, so a wrong or missing identifier is still a difference.
 */
import { Buffer } from "node:buffer";
import { type Message, ZERO_UUID } from "./codec.ts";

/** The fields that contain each kind of identifier. */
const IDENTIFIERS = {
  broker: [
    "nodeId",
    "brokerId",
    "controllerId",
    "leaderId",
    "replicaId",
    "replicaNodes",
    "isrNodes",
    "replicas",
    "resourceName",
  ],
  port: ["port"],
  cluster: ["clusterId"],
  topic: ["topicId"],
  epoch: ["leaderEpoch", "committedLeaderEpoch"],
  member: ["memberId", "leader"],
  producer: ["producerId"],
};

/** Fields of which only the presence of a value is compared. */
const VOLATILE = new Set([
  "logAppendTimeMs",
  "transactionStartTimeMs",
  "lastFetchTimestamp",
  "lastCaughtUpTimestamp",
  "finalizedFeaturesEpoch",
  "logDir",
  "totalBytes",
  "usableBytes",
  "partitionSize",
  "documentation",
  "topicId",
  "sessionId",
]);

/** Fields that are not compared. */
const PROSE = new Set([
  "errorMessage",
  "acknowledgeErrorMessage",
  "batchIndexErrorMessage",
]);

const UNSET: readonly unknown[] = [undefined, null, -1, "", ZERO_UUID];

/** The normalizer of one broker's responses in one run of a scenario. */
export class Normalizer {
  readonly #labels = new Map<string, string>();

  /** Labels an identifier that the broker has assigned. Its first label is final. */
  label(kind: keyof typeof IDENTIFIERS, value: unknown, label = ""): void {
    if (UNSET.includes(value)) return;
    for (const field of IDENTIFIERS[kind]) {
      const key = `${field}=${value}`;
      if (!this.#labels.has(key)) {
        this.#labels.set(key, `<${`${kind} ${label}`.trim()}>`);
      }
    }
  }

  /** Returns the form of a response that is compared. */
  normalize(response: Message): Message {
    return mapLeaves(response, (value, field) => {
      if (PROSE.has(field)) return undefined;
      if (value instanceof Buffer) return value.toString("latin1");
      const isVolatile = VOLATILE.has(field) && value !== 0 &&
        !UNSET.includes(value);
      return this.#labels.get(`${field}=${value}`) ??
        (isVolatile ? "<set>" : value);
    });
  }
}

/** Returns a copy of a message in which `map` has replaced each scalar and byte string. */
export function mapLeaves(
  value: Message,
  map: (value: Message, field: string) => Message,
  field = "",
): Message {
  if (Array.isArray(value)) {
    return value.map((item) => mapLeaves(item, map, field));
  }
  if (value?.constructor !== Object) return map(value, field);
  return Object.fromEntries(
    Object.entries(value).map((
      [key, child],
    ) => [key, mapLeaves(child, map, key)]),
  );
}
