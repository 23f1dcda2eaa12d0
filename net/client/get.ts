/** The options and the result of a lookup by key. */
import {
  type Checks,
  oneOf,
  optional,
  text,
} from "../../core/text/arguments.ts";
import { ProglogError } from "../../core/errors.ts";
import { normalizeHeader } from "../../core/log/record.ts";
import { flagProperties } from "../../core/log/record_walk.ts";
import type { GetResponse } from "../rpc/gen/log/v1/log_pb.ts";
import { CONSISTENCIES } from "../rpc/log_messages.ts";
import type { Consistency } from "../service/types.ts";
import type { LogRecord } from "./records.ts";

/** The options of {@link ProglogClient.get}. */
export interface GetOptions {
  /**
   * The name of a compacted log. Defaults to "default". The name of a topic
   * selects all its partitions.
   */
  readonly log?: string;
  /**
   * The consistency level. Defaults to "linearizable", which observes every
   * acknowledged record. With "local", the result may be out of date.
   */
  readonly consistency?: Consistency;
}

/** The result of {@link ProglogClient.get}. */
export interface FoundRecord extends LogRecord {
  /** The partition that holds the record, if its topic has several. */
  readonly partition?: number;
}

/** Validators for the fields of {@link GetOptions}. */
export const GET_CHECKS = {
  log: optional(text),
  consistency: optional(oneOf(CONSISTENCIES)),
} satisfies Checks<GetOptions>;

/** Returns the record of a response. */
export function toFoundRecord(
  { record, appendTimeMs, location }: GetResponse,
): FoundRecord {
  if (record === undefined) {
    throw new ProglogError("corrupt", "The agent's response has no record");
  }
  return {
    value: record.value,
    key: record.key,
    headers: record.headers.map(normalizeHeader),
    timestampMs: Number(record.timestampMs),
    type: record.type,
    ...flagProperties(record.flags),
    offset: Number(record.offset),
    appendTimeMs: Number(appendTimeMs),
    ...(location.case === "partition" && { partition: location.value }),
  };
}
