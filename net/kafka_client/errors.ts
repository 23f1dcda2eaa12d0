/** Converts the error codes in the responses of a Kafka cluster to errors. */
import { type ErrorCode, ProglogError } from "../../core/errors.ts";
import { KAFKA_ERROR } from "../protocol/kafka/error_codes.ts";

/** The error codes by name, including those that only other brokers send. */
const SOURCE_ERROR = {
  ...KAFKA_ERROR,
  BROKER_NOT_AVAILABLE: 8,
  REPLICA_NOT_AVAILABLE: 9,
  NETWORK_EXCEPTION: 13,
  LISTENER_NOT_FOUND: 72,
  UNKNOWN_LEADER_EPOCH: 75,
  OFFSET_NOT_AVAILABLE: 78,
  THROTTLING_QUOTA_EXCEEDED: 89,
  INCONSISTENT_TOPIC_ID: 103,
  REBOOTSTRAP_REQUIRED: 129,
} as const;

/** The category of an error, by the first pattern that its name matches. */
const CATEGORIES: readonly (readonly [RegExp, ErrorCode])[] = [
  [/AUTHORIZATION_FAILED/, "permission_denied"],
  [/OFFSET_OUT_OF_RANGE/, "offset_out_of_range"],
  [/CORRUPT/, "corrupt"],
  [/NOT_AVAILABLE|^NOT_|TIMED_OUT|LOAD_IN|NETWORK|STORAGE/, "unavailable"],
  [/LEADER_EPOCH|FETCH_SESSION|UNSTABLE|THROTTLING|REBOOTSTRAP/, "unavailable"],
  // A broker also sends these while its metadata is stale.
  [/UNKNOWN_TOPIC|INCONSISTENT_TOPIC_ID|LISTENER_NOT_FOUND/, "unavailable"],
];

/**
 * Returns the error for a Kafka error code. `action` follows "Cannot" in the message.
 * Codes that Kafka's clients retry become `unavailable`.
 */
export function toSourceError(errorCode: number, action: string): ProglogError {
  const name = Object.entries(SOURCE_ERROR)
    .find(([, code]) => code === errorCode)?.[0] ?? `error ${errorCode}`;
  const category = CATEGORIES.find(([pattern]) => pattern.test(name))?.[1];
  return new ProglogError(
    category ?? "invalid_argument",
    `Cannot ${action}: the source responded with ${name}`,
    { details: { errorCode, kind: "kafka_source" } },
  );
}

/** Like `toSourceError` for a read, which Kafka's clients also retry after an unknown error. */
export function toReadError(errorCode: number, action: string): ProglogError {
  const error = toSourceError(errorCode, action);
  return errorCode === KAFKA_ERROR.UNKNOWN_SERVER_ERROR
    ? new ProglogError("unavailable", error.message, { details: error.details })
    : error;
}
