/** Runs the items of an administrative request, and maps their errors to Kafka's. */
import { isProglogError, outcomeOf } from "../../../core/errors.ts";
import type { ErrorKind } from "../../../core/error_kinds.ts";
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../protocol/kafka/error_codes.ts";
import { type ErrorFields, type ErrorTable, reportError } from "./errors.ts";
import type { KafkaCall } from "./route.ts";

/** The number of items of one request that are in flight at a time. */
const ITEMS_IN_FLIGHT_MAX = 16;

/** The codes of the errors that `details.kind` identifies. */
const CODES_BY_KIND: ReadonlyMap<unknown, KafkaErrorCode> = new Map<
  ErrorKind,
  KafkaErrorCode
>([
  ["topic_name", KAFKA_ERROR.INVALID_TOPIC],
  ["topic_config", KAFKA_ERROR.INVALID_CONFIG],
  ["partition_count", KAFKA_ERROR.INVALID_PARTITIONS],
]);

/** The codes of a request about the whole cluster. */
export const CLUSTER_ERROR_CODES: ErrorTable = {
  permission_denied: KAFKA_ERROR.CLUSTER_AUTHORIZATION_FAILED,
};

/** Like `reportError`, with the codes of requests about topics. */
export function reportAdminError(
  call: KafkaCall,
  error: unknown,
  overrides: ErrorTable = {},
): ErrorFields {
  if (!isProglogError(error)) throw error;
  const leaderlessCode = outcomeOf(error) === "unknown"
    ? KAFKA_ERROR.REQUEST_TIMED_OUT
    : KAFKA_ERROR.NOT_CONTROLLER;
  const kindCode = CODES_BY_KIND.get(error.details["kind"]);
  return reportError(call, error, {
    not_leader: leaderlessCode,
    unavailable: leaderlessCode,
    too_large: KAFKA_ERROR.POLICY_VIOLATION,
    ...overrides,
    ...(kindCode !== undefined && { [error.code]: kindCode }),
  });
}

/** Maps the items of a request to their results, a few at a time and in order. */
export async function mapItems<Item, Result>(
  items: readonly Item[],
  run: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let start = 0; start < items.length; start += ITEMS_IN_FLIGHT_MAX) {
    const batch = items.slice(start, start + ITEMS_IN_FLIGHT_MAX);
    results.push(...await Promise.all(batch.map(run)));
  }
  return results;
}

/**
 * Returns one result for each distinct item of a request. An item whose key occurs
 * more than once is not run, and fails with INVALID_REQUEST.
 */
export function runDistinct<Item, Identity, Result>(
  items: readonly Item[],
  { keyOf, identify, run }: {
    readonly keyOf: (item: Item) => string;
    /** Returns the fields by which a client matches the result to the item. */
    readonly identify: (item: Item) => Identity;
    readonly run: (item: Item) => Promise<Result | ErrorFields>;
  },
): Promise<(Identity & (Result | ErrorFields))[]> {
  return mapItems([...Map.groupBy(items, keyOf).values()], async (copies) => {
    const item = copies[0]!;
    const result = copies.length === 1
      ? await run(item)
      : invalidRequest("The request names this resource more than once");
    return { ...identify(item), ...result };
  });
}

/** Returns the fields of the error INVALID_REQUEST. */
export function invalidRequest(errorMessage: string): ErrorFields {
  return { errorCode: KAFKA_ERROR.INVALID_REQUEST, errorMessage };
}
