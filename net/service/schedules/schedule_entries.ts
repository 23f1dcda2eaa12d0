/**
 * Stores the schedules of a topic in the ledger of its first log. The layouts are
 * permanent. Times are varints, in milliseconds since the epoch.
 *
 *   key "s"       the catalog: a count, and the sorted IDs
 *   key "s" + ID  handled | rewound from | last | cron | time zone | interval |
 *                 missed u8 | overlap u8 | record; empty if the schedule was deleted
 */
import { createHash } from "node:crypto";
import {
  decode,
  encode,
  enumeration,
  list,
  remainingBytes,
  struct,
  text,
  type ValueOf,
  varint,
} from "../../../core/bytes/layout.ts";
import type { LogId } from "../../../core/ids.ts";
import type { Ledgers } from "../ledger/ledgers.ts";
import { ENTRY_KINDS, type LedgerKey, type NewEntry } from "../ledger/types.ts";

/** The ID under which the catalog is stored. No schedule can have it. */
export const CATALOG_ID = "";

/** The identity of a schedule, or of the catalog of a topic. */
export interface ScheduleRef {
  readonly ownerId: LogId;
  readonly id: string;
}

/** The part of a schedule that its user declares. */
export type Definition = ValueOf<typeof DEFINITION>;
/** The part of a schedule that the leader advances. */
export type Progress = ValueOf<typeof PROGRESS>;
/** A stored schedule. */
export type StoredSchedule = ValueOf<typeof SCHEDULE>;

const CATALOG = list(text);

const DEFINITION = struct({
  cron: text,
  timeZone: text,
  intervalMs: varint,
  missed: enumeration(["once", "skip", "all"]),
  overlap: enumeration(["allow", "skip"]),
  /** The record of each job, in its stored encoding. */
  record: remainingBytes,
});

const PROGRESS = struct({
  /** The time up to which every occurrence has been run or skipped. */
  handledMs: varint,
  /** The value of `handledMs` before the clock last went back, or 0. */
  rewoundFromMs: varint,
  /** The time of the last occurrence or requested run that added a job, or 0. */
  lastMs: varint,
});

/** The layout of the value of a schedule's entry. */
export const SCHEDULE = struct({ progress: PROGRESS, definition: DEFINITION });

/** Returns the ledger key of a schedule or a catalog. */
export function toLedgerKey({ ownerId, id }: ScheduleRef): LedgerKey {
  return { ownerId, key: ENTRY_KINDS.schedule + id };
}

/** Returns the ID of the job that an occurrence adds. */
export function toJobId(id: string, timeMs: number): string {
  return `${id}@${new Date(timeMs).toISOString()}`;
}

/** Returns the first 16 hexadecimal digits of the SHA-256 hash of a stored definition. */
export function toFingerprint(definition: Definition): string {
  return createHash("sha256").update(encode(DEFINITION, definition)).digest(
    "hex",
  ).slice(0, 16);
}

/** Returns the sorted IDs of a topic's schedules. */
export async function readCatalog(
  ledgers: Ledgers,
  ownerId: LogId,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const key = toLedgerKey({ ownerId, id: CATALOG_ID });
  const entry = await ledgers.get(key, signal);
  return entry ? decode(CATALOG, entry.value, "a catalog of schedules") : [];
}

/** Returns a schedule and the offset of its entry, or undefined if it does not exist. */
export async function readSchedule(
  ledgers: Ledgers,
  ref: ScheduleRef,
  signal: AbortSignal,
): Promise<StoredSchedule & { readonly offset: number } | undefined> {
  const entry = await ledgers.get(toLedgerKey(ref), signal);
  if (entry === undefined || entry.value.length === 0) return undefined;
  return {
    ...decode(SCHEDULE, entry.value, "a schedule"),
    offset: entry.offset,
  };
}

/** Yields the schedules of a topic, ordered by ID. */
export async function* scanSchedules(
  ledgers: Ledgers,
  ownerId: LogId,
  signal: AbortSignal,
): AsyncGenerator<ScheduleRef & StoredSchedule> {
  for (const id of await readCatalog(ledgers, ownerId, signal)) {
    const stored = await readSchedule(ledgers, { ownerId, id }, signal);
    if (stored !== undefined) yield { ownerId, id, ...stored };
  }
}

/** Returns the entry that replaces the catalog of a topic. */
export function toCatalogEntry(
  ownerId: LogId,
  ids: readonly string[],
): NewEntry {
  const key = toLedgerKey({ ownerId, id: CATALOG_ID });
  return { ...key, value: encode(CATALOG, ids.toSorted()), ttlMs: Infinity };
}

/** Returns the entry that stores a schedule, or deletes it if `schedule` is undefined. */
export function toScheduleEntry(
  ref: ScheduleRef,
  schedule: StoredSchedule | undefined,
): NewEntry {
  const value = schedule ? encode(SCHEDULE, schedule) : new Uint8Array(0);
  return { ...toLedgerKey(ref), value, ttlMs: schedule ? Infinity : 0 };
}
