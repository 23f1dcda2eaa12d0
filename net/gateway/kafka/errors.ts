/** Maps the errors of the service to Kafka's error codes. */
import {
  type ErrorCode,
  isProglogError,
  outcomeOf,
  type ProglogError,
} from "../../../core/errors.ts";
import { findLostRange } from "../../../core/pack/lost_records.ts";
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../protocol/kafka/error_codes.ts";
import {
  getRejection,
  type Rejection,
} from "../../service/kafka/transactions/errors.ts";
import type { KafkaCall } from "./route.ts";
import { isTableLimitError } from "../../../core/cluster/tables.ts";

/** The Kafka codes of errors. An API overrides those that it reports differently. */
export type ErrorTable = Readonly<Partial<Record<ErrorCode, KafkaErrorCode>>>;

/** The error fields that most responses have. */
export interface ErrorFields {
  readonly errorCode: KafkaErrorCode;
  readonly errorMessage: string;
}

/** The codes for a request about a partition. */
const DEFAULT_CODES: Required<ErrorTable> = {
  already_exists: KAFKA_ERROR.TOPIC_ALREADY_EXISTS,
  cancelled: KAFKA_ERROR.REQUEST_TIMED_OUT,
  conflict: KAFKA_ERROR.POLICY_VIOLATION,
  corrupt: KAFKA_ERROR.KAFKA_STORAGE_ERROR,
  deadline_exceeded: KAFKA_ERROR.REQUEST_TIMED_OUT,
  disk_failed: KAFKA_ERROR.KAFKA_STORAGE_ERROR,
  disk_full: KAFKA_ERROR.KAFKA_STORAGE_ERROR,
  fenced: KAFKA_ERROR.INVALID_PRODUCER_EPOCH,
  invalid_argument: KAFKA_ERROR.INVALID_REQUEST,
  locked: KAFKA_ERROR.UNKNOWN_SERVER_ERROR,
  not_found: KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  not_leader: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  offset_out_of_range: KAFKA_ERROR.OFFSET_OUT_OF_RANGE,
  out_of_order: KAFKA_ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER,
  outcome_unknown: KAFKA_ERROR.REQUEST_TIMED_OUT,
  overloaded: KAFKA_ERROR.NOT_ENOUGH_REPLICAS,
  permission_denied: KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED,
  too_large: KAFKA_ERROR.MESSAGE_TOO_LARGE,
  // Never sent: the session closes the connection instead.
  unauthenticated: KAFKA_ERROR.SASL_AUTHENTICATION_FAILED,
  unavailable: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  wrong_cluster: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
};

/** The codes of the transaction coordinator's rejections that are the same in every API. */
const TRANSACTION_CODES: Readonly<Partial<Record<Rejection, KafkaErrorCode>>> =
  {
    cursor_taken: KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
    group_taken: KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
    invalid_id: KAFKA_ERROR.INVALID_REQUEST,
    invalid_state: KAFKA_ERROR.INVALID_TXN_STATE,
    invalid_timeout: KAFKA_ERROR.INVALID_TRANSACTION_TIMEOUT,
    label_limit: KAFKA_ERROR.POLICY_VIOLATION,
    limit_reached: KAFKA_ERROR.POLICY_VIOLATION,
    not_attempted: KAFKA_ERROR.OPERATION_NOT_ATTEMPTED,
    not_owner: KAFKA_ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    unknown_id: KAFKA_ERROR.TRANSACTIONAL_ID_NOT_FOUND,
    unknown_producer: KAFKA_ERROR.INVALID_PRODUCER_ID_MAPPING,
  };

/**
 * Reports an error of a call, and returns it as fields of the response. Rethrows
 * anything but a `ProglogError`.
 */
export function reportError(
  call: Pick<KafkaCall, "reject">,
  error: unknown,
  overrides: ErrorTable = {},
): ErrorFields {
  if (!isProglogError(error)) throw error;
  call.reject(error);
  const errorCode = toKafkaCode(error, overrides);
  return { errorCode, errorMessage: error.message };
}

/** Returns the Kafka code of an error. */
export function toKafkaCode(
  error: ProglogError,
  overrides: ErrorTable,
): KafkaErrorCode {
  if (isTableLimitError(error)) return KAFKA_ERROR.POLICY_VIOLATION;
  const rejection = getRejection(error);
  const transactionCode = rejection && TRANSACTION_CODES[rejection];
  if (transactionCode !== undefined) return transactionCode;
  // A consumer retries a storage error silently, and lost records never return.
  const errorCode = findLostRange(error) !== undefined
    ? KAFKA_ERROR.CORRUPT_MESSAGE
    : overrides[error.code] ?? DEFAULT_CODES[error.code];
  // NOT_LEADER_OR_FOLLOWER tells a producer that nothing was written.
  const isUncertain = errorCode === KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER &&
    outcomeOf(error) === "unknown" && overrides[error.code] === undefined;
  return isUncertain ? KAFKA_ERROR.REQUEST_TIMED_OUT : errorCode;
}
