/** The errors with which the coordinator rejects the requests of transactional producers. */
import { TABLE_LIMIT_KIND } from "../../../../core/cluster/tables.ts";
import type { TransactionStatus } from "../../../../core/cluster/transactions/commands.ts";
import { isSameEpoch } from "../../../../core/cluster/transactions/transactions.ts";
import type {
  ProducerEpoch,
  Transaction,
} from "../../../../core/cluster/transactions/types.ts";
import { type ErrorCode, ProglogError } from "../../../../core/errors.ts";
import { TRANSACTIONAL_ID_BYTES_MAX } from "../../../../core/limits.ts";
import { quoteName } from "../../../../core/names.ts";

/** The reason for a rejection: the status of a command, or a check of the leader. */
export type Rejection =
  | Exclude<TransactionStatus, "done">
  | "expired"
  | "history_lost"
  | "invalid_timeout"
  | "not_attempted"
  | "stale_connection"
  | "throttled"
  | "unknown_id";

/** The error code and the default explanation of each rejection. */
const REJECTIONS: Readonly<Record<Rejection, readonly [ErrorCode, string]>> = {
  fenced: ["fenced", "another producer has initialized it"],
  expired: ["fenced", "the cluster has aborted its transaction"],
  history_lost: [
    "fenced",
    "the cluster may have lost acknowledged writes since the producer started; restart the producer",
  ],
  unknown_id: ["not_found", "it does not exist"],
  unknown_producer: ["not_found", "the producer ID does not belong to it"],
  invalid_state: ["conflict", "it has no open transaction"],
  not_owner: [
    "permission_denied",
    'it belongs to another user or the policy reserves it, and others need the permission admin on "*" or a grant on "transaction:ID"',
  ],
  invalid_id: [
    "invalid_argument",
    `it must have 1 to ${TRANSACTIONAL_ID_BYTES_MAX} bytes`,
  ],
  invalid_timeout: [
    "invalid_argument",
    "the transaction timeout is out of range",
  ],
  producer_id_taken: ["overloaded", "the generated producer ID is in use"],
  log_deleted: ["not_found", "the topic was deleted"],
  label_limit: [
    "too_large",
    "the partition has no room for the label proglog.compact",
  ],
  not_attempted: ["cancelled", "another partition of the request was rejected"],
  overloaded: [
    "overloaded",
    "the limit on open transactions, their partitions or their offsets has been reached. End some with `proglog cluster transactions abort`",
  ],
  throttled: ["overloaded", "too many aborted ranges are waiting to be packed"],
  cursor_taken: [
    "conflict",
    "the position of the consumer group belongs to another reader or to a queue",
  ],
  group_taken: ["conflict", "the consumer group belongs to another user"],
  limit_reached: [
    "too_large",
    "the limit on the size of all consumer groups or on the cursors of a partition has been reached",
  ],
  stale_connection: [
    "unavailable",
    "the connection is older than the leader's term or than another connection of the producer",
  ],
};

/** Returns the error for a rejected request. The ID is undefined if it is unknown. */
export function transactionError(
  rejection: Rejection,
  { id, explanation }: {
    readonly id: string | undefined;
    readonly explanation?: string;
  },
): ProglogError {
  const [code, defaultExplanation] = REJECTIONS[rejection];
  const name = id === undefined
    ? "the transactional ID"
    : `transactional ID ${quoteName(id)}`;
  const details = {
    transaction_rejection: rejection,
    ...(rejection === "overloaded" && { kind: TABLE_LIMIT_KIND } as const),
  };
  return new ProglogError(
    code,
    `Cannot use ${name}: ${explanation ?? defaultExplanation}`,
    { details, outcome: "not_done" },
  );
}

/**
 * Returns the error for an epoch that is not current. It is "expired" if the producer
 * may still obtain a new epoch, and "fenced" if it has been replaced.
 */
export function staleEpochError(
  { id, previous }: Pick<Transaction, "id" | "previous">,
  producer: ProducerEpoch,
): ProglogError {
  const mayContinue = previous !== undefined && isSameEpoch(previous, producer);
  return transactionError(mayContinue ? "expired" : "fenced", { id });
}

/** Returns the reason of a `transactionError`, or undefined for any other value. */
export function getRejection(error: unknown): Rejection | undefined {
  return error instanceof ProglogError
    ? error.details["transaction_rejection"] as Rejection | undefined
    : undefined;
}
