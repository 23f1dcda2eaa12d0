/** Converts the error codes in the responses of a Kafka cluster to errors. */
import { type ErrorCode, ProglogError } from "../../core/errors.ts";
import { KAFKA_ERROR } from "../protocol/kafka/error_codes.ts";

/** The codes that Kafka's clients retry, including those for an unknown topic. */
const RETRIABLE = [3, 5, 6, 7, 8, 9, 13, 14, 15, 16, 41, 56, 70, 71, 72, 74, 75]
  .concat(78, 88, 89, 100, 103, 106, 129);
const PERMANENT: Record<string, ErrorCode> = {
  OFFSET_OUT_OF_RANGE: "offset_out_of_range",
  CORRUPT_MESSAGE: "corrupt",
  AUTHORIZATION_FAILED: "permission_denied",
};

/** Returns the error for a Kafka error code. `action` follows "Cannot" in its message. */
export function toSourceError(errorCode: number, action: string): ProglogError {
  const name = Object.entries(KAFKA_ERROR)
    .find(([, code]) => code === errorCode)?.[0] ?? `error ${errorCode}`;
  const known = PERMANENT[name.replace(/^(TOPIC|GROUP|CLUSTER)_/, "")];
  const code = RETRIABLE.includes(errorCode) ? "unavailable" : known;
  const text = `Cannot ${action}: the source responded with ${name}`;
  const details = { errorCode };
  return new ProglogError(code ?? "invalid_argument", text, { details });
}
