/**
 * Defines the tables that all subjects share, and how their capacity is divided.
 * Admission, quotas, metrics and findings all derive from this file. The console
 * imports it, so it must run in a browser.
 *
 *   up to the limit   any subject
 *   the headroom      subjects that hold little
 *   the reserve       internal entries, such as dead-letter logs
 *
 * The leader applies these rules before it proposes a command. Replicas enforce
 * only the sum of the three, `getCapacity`.
 */
import { isProglogError, type ProglogError } from "../errors.ts";
import {
  CONSUMER_GROUP_COUNT_MAX,
  CURSOR_COUNT_MAX,
  LOG_COUNT_MAX,
  PRODUCER_COUNT_MAX,
  QUEUE_COUNT_MAX,
} from "../limits.ts";

/** The tables whose entries are created by commands. */
export const COMMAND_TABLES = ["logs", "cursors", "queues", "groups"] as const;
/** The tables in the replicated state. */
export const REPLICATED_TABLES = [...COMMAND_TABLES, "producers"] as const;
/** All shared tables. Each client port of a node has its own table of connections. */
export const TABLE_NAMES = [...REPLICATED_TABLES, "connections"] as const;

/** The name of a table whose entries are created by commands. */
export type CommandTable = typeof COMMAND_TABLES[number];
/** The name of a table in the replicated state. */
export type ReplicatedTable = typeof REPLICATED_TABLES[number];
/** The name of a shared table. */
export type TableName = typeof TABLE_NAMES[number];
/** The limit of each replicated table. */
export type TableLimits = Readonly<Record<ReplicatedTable, number>>;

/** The number of entries that each table has for all subjects. */
export const TABLE_LIMITS: TableLimits = {
  logs: LOG_COUNT_MAX,
  cursors: CURSOR_COUNT_MAX,
  queues: QUEUE_COUNT_MAX,
  groups: CONSUMER_GROUP_COUNT_MAX,
  producers: PRODUCER_COUNT_MAX,
};

/** The usage of a limit that evicts old entries instead of rejecting new ones. */
export interface EvictionBound {
  readonly name: string;
  readonly used: number;
  readonly limit: number;
  /** The number of entries that this node has evicted early since it started. */
  readonly evictions: number;
}

/** The advice on how to free entries of each table. */
export const TABLE_REMEDIES: Readonly<Record<TableName, string>> = {
  logs: "Delete unused topics with `proglog topics delete`",
  cursors:
    "Delete unused cursors with `proglog groups delete NAME --kind cursor`, or abandoned groups with `proglog groups delete --idle 30d`",
  queues:
    "Delete unused queues with `proglog groups delete NAME --kind queue --topic TOPIC`",
  groups: "Delete abandoned groups with `proglog groups delete --idle 30d`",
  producers:
    "Raise the quota with `proglog access quotas set`, and reuse producers: each counts once per partition, for an hour after its last append",
  connections: "Reuse or close connections",
};

/** The table of the members and offsets of groups. It counts bytes, and `--limit` does not apply. */
export const GROUP_BYTES_TABLE = {
  name: "group_bytes",
  remedy: TABLE_REMEDIES.groups,
} as const;

/** The table of compacted transactional IDs. It counts bytes, and `--limit` does not apply. */
export const TRANSACTIONAL_ID_TABLE = {
  name: "transactional_id_bytes",
  remedy: "Reuse transactional IDs, or shorten --transactional-id-expiry",
} as const;

/** The table of users, credentials and rules. It counts bytes, and `--limit` does not apply. */
export const ACCESS_TABLE = {
  name: "access_bytes",
  remedy: "Remove unused grants, or replace them with roles and prefixes",
} as const;

/**
 * The fraction of a limit at which operators are warned. The Prometheus alerts use
 * the same threshold.
 */
export const USAGE_WARNING_RATIO = 0.8;

/** Returns the size of the headroom above a limit. The formula is permanent. */
export function getHeadroom(limit: number): number {
  return Math.ceil(limit / 5);
}

/** Returns the size of the reserve above the headroom. The formula is permanent. */
export function getReserve(limit: number): number {
  return Math.ceil(limit / 20);
}

/** Returns the maximum size of a table, including its headroom and its reserve. */
export function getCapacity(limit: number): number {
  return limit + getHeadroom(limit) + getReserve(limit);
}

/** Returns the number of entries up to which a subject may use the headroom. */
export function getHeadroomShare(limit: number): number {
  return Math.ceil(limit / 20);
}

/** The number of entries of a table, in total and of one subject. */
export interface Occupancy {
  readonly total: number;
  readonly held: number;
}

/** Reports whether a subject may grow a table to the given occupancy. */
export function fitsTable({ total, held }: Occupancy, limit: number): boolean {
  if (total <= limit) return true;
  return held <= getHeadroomShare(limit) && total <= limit + getHeadroom(limit);
}

/** The value of `details.kind` in the error for a full table or an exhausted quota. */
export const TABLE_LIMIT_KIND = "table_limit";

/**
 * The retry delay of a table limit that has the code `overloaded`. It exceeds the default
 * timeout of clients, so a client fails at once instead of retrying.
 */
export const TABLE_LIMIT_RETRY_MS = 15_000;

/** Reports whether an error means that a table is full or a quota is exhausted. */
export function isTableLimitError(
  error: unknown,
): error is ProglogError & { details: { kind: typeof TABLE_LIMIT_KIND } } {
  return isProglogError(error) && error.details["kind"] === TABLE_LIMIT_KIND;
}

/** Reports whether an error rejects new table entries, at a limit or for lack of memory. */
export function isTableGrowthError(error: unknown): error is ProglogError {
  return isTableLimitError(error) ||
    (isProglogError(error) && error.details["kind"] === "memory_budget");
}

/** Formats a number of entries of a table for a sentence: "1 cursor" or "20 partitions". */
export function formatEntryCount(table: string, count: number): string {
  const plural = table === "logs" ? "partitions" : table;
  return `${count} ${count === 1 ? plural.replace(/s$/, "") : plural}`;
}
