/**
 * Stores the author of each schedule: the user that last declared it. The layout is
 * permanent.
 *
 *   key "a" + ID  fingerprint | author; empty if the schedule was deleted
 *
 * The author has its own entry, which versions before 0.9.0 ignore, so it needs no feature
 * level. Such a version can replace a schedule and leave that entry behind. The entry
 * therefore counts only while its fingerprint matches the schedule's definition.
 */
import {
  decode,
  encode,
  remainingBytes,
  struct,
  text,
} from "../../../core/bytes/layout.ts";
import type { Ledgers } from "../ledger/ledgers.ts";
import { ENTRY_KINDS, type LedgerKey, type NewEntry } from "../ledger/types.ts";
import {
  type Definition,
  type ScheduleRef,
  toFingerprint,
} from "./schedule_entries.ts";

const AUTHOR = struct({ fingerprint: text, author: remainingBytes });

/** A schedule's definition, and the user that has declared it. */
export interface Declaration {
  readonly definition: Definition;
  readonly author: string;
}

/** Returns the ledger key of a schedule's author. */
export function toAuthorKey({ ownerId, id }: ScheduleRef): LedgerKey {
  return { ownerId, key: ENTRY_KINDS.scheduleAuthor + id };
}

/** Returns the author of a schedule's definition, or "" if it is unknown. */
export async function readAuthor(
  ledgers: Ledgers,
  schedule: ScheduleRef & Pick<Declaration, "definition">,
  signal: AbortSignal,
): Promise<string> {
  const entry = await ledgers.get(toAuthorKey(schedule), signal);
  return decodeAuthor(entry?.value, schedule.definition);
}

/** Returns the author in the value of an entry, or "" if it is not that of `definition`. */
export function decodeAuthor(
  value: Uint8Array | undefined,
  definition: Definition,
): string {
  if (value === undefined || value.length === 0) return "";
  const { fingerprint, author } = decode(
    AUTHOR,
    value,
    "the author of a schedule",
  );
  return fingerprint === toFingerprint(definition)
    ? new TextDecoder().decode(author)
    : "";
}

/** Returns the entry that stores an author, or deletes it if `declaration` is undefined. */
export function toAuthorEntry(
  ref: ScheduleRef,
  declaration: Declaration | undefined,
): NewEntry {
  const key = toAuthorKey(ref);
  if (declaration === undefined) {
    return { ...key, value: new Uint8Array(0), ttlMs: 0 };
  }
  const value = encode(AUTHOR, {
    fingerprint: toFingerprint(declaration.definition),
    author: new TextEncoder().encode(declaration.author),
  });
  return { ...key, value, ttlMs: Infinity };
}
