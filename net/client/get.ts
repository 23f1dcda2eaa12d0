/** The options and the result of a lookup by key. */
import {
  callback,
  type Checks,
  oneOf,
  optional,
} from "../../core/text/arguments.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { normalizeHeader } from "../../core/log/record/record.ts";
import { timeAndFlagProperties } from "../../core/log/record/record_walk.ts";
import type { GetResponse } from "../rpc/gen/log/v1/log_pb.ts";
import { CONSISTENCIES } from "../rpc/log_messages.ts";
import type { Consistency, Withheld } from "../service/types.ts";
import type { LogRecord } from "./records.ts";
import { type LogSelector, SELECTOR_CHECKS } from "./selectors.ts";

/** The options of {@link ProglogClient.get}. A topic's name selects all its partitions. */
export interface GetOptions extends LogSelector {
  /**
   * The consistency level. Defaults to "linearizable", which observes every
   * acknowledged record that no open Kafka transaction withholds. With "local",
   * the result may be out of date.
   */
  readonly consistency?: Consistency;
  /**
   * Called if the lookup stopped at an open Kafka transaction, with the number of
   * offsets that were withheld. The key may have a newer record among them.
   */
  readonly onWithheld?: (count: number) => void;
}

/** The result of {@link ProglogClient.get}. */
export interface FoundRecord extends LogRecord {
  /** The partition that holds the record, if its topic has several. */
  readonly partition?: number;
}

/** Validators for the fields of {@link GetOptions}. */
export const GET_CHECKS = {
  ...SELECTOR_CHECKS,
  consistency: optional(oneOf(CONSISTENCIES)),
  onWithheld: optional(callback<(count: number) => void>()),
} satisfies Checks<GetOptions>;

/**
 * Resolves to the record of a response. Whether or not the key exists, it first passes
 * the withheld records to `onSearched`.
 */
export async function awaitFoundRecord(
  pendingResponse: Promise<GetResponse>,
  onSearched: (withheld: Withheld) => void,
): Promise<FoundRecord> {
  const response = await pendingResponse.catch((error) => {
    if (isProglogError(error) && error.details.kind === "unknown_key") {
      onSearched({
        count: Number(error.details["withheld_count"] ?? 0),
        endOffset: Number(error.details["withheld_end_offset"] ?? 0),
      });
    }
    throw error;
  });
  const { count = 0, endOffset = 0 } = response.withheld ?? {};
  onSearched({ count: Number(count), endOffset: Number(endOffset) });
  return toFoundRecord(response);
}

function toFoundRecord(
  { record, appendTimeMs, location }: GetResponse,
): FoundRecord {
  if (record === undefined) {
    throw new ProglogError("corrupt", "The node's response has no record");
  }
  return {
    value: record.value,
    key: record.key,
    headers: record.headers.map(normalizeHeader),
    ...timeAndFlagProperties(record),
    type: record.type,
    offset: Number(record.offset),
    appendTimeMs: Number(appendTimeMs),
    ...(location.case === "partition" && { partition: location.value }),
  };
}
