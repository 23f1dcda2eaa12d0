/** Maps the errors of the operations on consumer groups to Kafka's error codes. */
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
import type { ErrorKind } from "../../../core/error_kinds.ts";
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../protocol/kafka/error_codes.ts";
import { type ErrorFields, type ErrorTable, reportError } from "./errors.ts";
import type { KafkaCall } from "./route.ts";

/** The codes of the errors that concern a whole group. */
const GROUP_CODES: ErrorTable = {
  conflict: KAFKA_ERROR.NON_EMPTY_GROUP,
  corrupt: KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE,
  disk_failed: KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE,
  disk_full: KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE,
  invalid_argument: KAFKA_ERROR.INVALID_GROUP_ID,
  not_found: KAFKA_ERROR.GROUP_ID_NOT_FOUND,
  not_leader: KAFKA_ERROR.NOT_COORDINATOR,
  outcome_unknown: KAFKA_ERROR.NOT_COORDINATOR,
  overloaded: KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
  permission_denied: KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
  unavailable: KAFKA_ERROR.NOT_COORDINATOR,
  wrong_cluster: KAFKA_ERROR.NOT_COORDINATOR,
};

/** The codes of the errors that concern one offset of a group. */
const OFFSET_CODES: ErrorTable = {
  conflict: KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
  overloaded: KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
  too_large: KAFKA_ERROR.INVALID_COMMIT_OFFSET_SIZE,
};

/** The kinds of `unavailable` for which this node remains the coordinator. */
const NOT_READY_KINDS: readonly unknown[] = [
  "groups_incomplete",
  "upgrade_pending",
] satisfies ErrorKind[];

/** Reports an error that concerns a whole group, and returns its code. */
export function reportGroupError(
  call: KafkaCall,
  error: unknown,
): KafkaErrorCode {
  const { errorCode } = reportError(call, error, GROUP_CODES);
  const isNotReady = isProglogError(error, "unavailable") &&
    NOT_READY_KINDS.includes(error.details["kind"]);
  return isNotReady ? KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE : errorCode;
}

/** Like `reportGroupError`, for a response that also has a message. */
export function reportGroupFailure(
  call: KafkaCall,
  error: ProglogError,
): ErrorFields {
  const errorCode = reportGroupError(call, error);
  return { errorCode, errorMessage: error.message };
}

/**
 * Like `reportGroupError`, for a commit. On a full disk it asks the client to retry
 * on the same connection. COORDINATOR_NOT_AVAILABLE would make it reconnect, which
 * interrupts its heartbeats and can end its session.
 */
export function reportCommitError(
  call: KafkaCall,
  error: unknown,
): KafkaErrorCode {
  const errorCode = reportGroupError(call, error);
  return isProglogError(error, "disk_full")
    ? KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS
    : errorCode;
}

/**
 * Returns a function that maps the error of one offset to its code. It reports an
 * error once, however many offsets share it.
 */
export function createOffsetErrorReporter(
  call: KafkaCall,
): (error: ProglogError) => KafkaErrorCode {
  const codes = new Map<ProglogError, KafkaErrorCode>();
  return (error) => {
    const code = codes.get(error) ??
      reportError(call, error, OFFSET_CODES).errorCode;
    codes.set(error, code);
    return code;
  };
}
