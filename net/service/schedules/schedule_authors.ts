/**
 * Stores the author of each schedule, the user that last declared it, and decides
 * whether the schedule may run with that user's current access. The layouts are permanent.
 *
 *   key "a" + ID  fingerprint | author; empty if the schedule was deleted
 *   key "c" + ID  the time at which the author was created, if it reuses the name of a
 *                 deleted user; otherwise missing or empty
 *
 * A stored schedule may have no author's entry, or that of a definition which it has replaced.
 * The entry therefore counts only while its fingerprint matches the schedule's definition.
 */
import {
  decode,
  encode,
  remainingBytes,
  struct,
  text,
  varint,
} from "../../../core/bytes/layout.ts";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import type { Ledgers } from "../ledger/ledgers.ts";
import { ENTRY_KINDS, type LedgerKey, type NewEntry } from "../ledger/types.ts";
import type { RaftGroup } from "../raft_group.ts";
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

/** Returns the ledger keys of the entries about a schedule's author. */
export function listAuthorKeys(ref: ScheduleRef): LedgerKey[] {
  return [toAuthorKey(ref), toCreationKey(ref)];
}

/**
 * Returns the error that keeps a schedule from adding jobs, or undefined if its author
 * may write to its topic. A schedule that was stored without an author keeps running,
 * because no user exists whose loss of access could stop it.
 */
export async function findRefusal(
  raftGroup: RaftGroup,
  schedule: ScheduleRef & Pick<Declaration, "definition">,
  signal: AbortSignal,
): Promise<ProglogError | undefined> {
  const { guard: { rules }, ledgers, replica } = raftGroup;
  if (rules === undefined) return undefined;
  const refuse = (reason: string): ProglogError =>
    new ProglogError(
      "permission_denied",
      `${reason}. To run the schedule as another user, declare it again`,
    );
  const author = await readAuthor(ledgers, schedule, signal);
  if (author === "") return undefined;
  const start = `Its author ${quoteName(author)}`;
  if (!await isSameUser(raftGroup, { ...schedule, author }, signal)) {
    return refuse(`${start} was deleted, and a new user has that name`);
  }
  const topic = replica.logs.name(schedule.ownerId) ?? "";
  const { isAllowed, source } = rules.decide(author, topic, "produce");
  if (isAllowed) return undefined;
  return refuse(
    source === "user"
      ? `${start} was ${rules.view.findUser(author)?.state}`
      : `${start} may not write to the topic`,
  );
}

/** Reports whether the user that has an author's name now is the one that has declared a schedule. */
export async function isSameUser(
  { ledgers, replica }: RaftGroup,
  schedule: ScheduleRef & Pick<Declaration, "author">,
  signal: AbortSignal,
): Promise<boolean> {
  const user = replica.access.findUser(schedule.author);
  if (!user?.isRecreated) return true;
  const entry = await ledgers.get(toCreationKey(schedule), signal);
  return entry !== undefined && entry.value.length > 0 &&
    decode(varint, entry.value, "the creation of an author") === user.createdMs;
}

/** Returns the entries that store the author of a schedule, or delete it if `author` is empty. */
export async function toAuthorEntries(
  { ledgers, replica }: RaftGroup,
  schedule: ScheduleRef & Declaration,
  signal: AbortSignal,
): Promise<NewEntry[]> {
  const { definition, author } = schedule;
  const value = author === "" ? undefined : encode(AUTHOR, {
    fingerprint: toFingerprint(definition),
    author: new TextEncoder().encode(author),
  });
  const entries = [toEntry(toAuthorKey(schedule), value)];
  const user = replica.access.findUser(author);
  const key = toCreationKey(schedule);
  if (user?.isRecreated) {
    entries.push(toEntry(key, encode(varint, user.createdMs)));
  } else if ((await ledgers.get(key, signal))?.value.length) {
    entries.push(toEntry(key, undefined));
  }
  return entries;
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

function toAuthorKey({ ownerId, id }: ScheduleRef): LedgerKey {
  return { ownerId, key: ENTRY_KINDS.scheduleAuthor + id };
}

function toCreationKey({ ownerId, id }: ScheduleRef): LedgerKey {
  return { ownerId, key: ENTRY_KINDS.scheduleAuthorCreation + id };
}

/** Returns the entry that stores a value, or deletes the key if there is none. */
function toEntry(key: LedgerKey, value: Uint8Array | undefined): NewEntry {
  return value === undefined
    ? { ...key, value: new Uint8Array(0), ttlMs: 0 }
    : { ...key, value, ttlMs: Infinity };
}
