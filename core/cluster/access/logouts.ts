/**
 * The section of the replicated state that records which sessions have ended with a
 * logout. It is separate from the rules, so a logout does not change their revision.
 * The layouts are permanent.
 *
 * Invariants:
 *
 * 1. A logout never fails. If the table is full, the credential's oldest logout is
 *    replaced with a bound that also ends every session that began no later.
 * 2. A logout ends only sessions of its own credential.
 * 3. The row of a credential stays until a day after its sessions have expired.
 */
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import {
  decode,
  encode,
  list,
  struct,
  type ValueOf,
  varint,
} from "../../bytes/layout.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import { isProglogError } from "../../errors.ts";
import type { Steps } from "../../timing/steps.ts";
import { DAY_MS, HOUR_MS } from "../../timing/time.ts";
import type {
  Command,
  CommandResult,
  CommittedEntry,
  TableSection,
} from "../replicated_state.ts";
import { LOGOUTS } from "../section_tags.ts";
import { sha256 } from "./codec.ts";
import type { SessionRef } from "./types.ts";

/** How long after the login a session can last. */
export const SESSION_LIFETIME_MS = 12 * HOUR_MS;
/** Maximum number of single logouts of one credential. Replicas enforce it, so it is permanent. */
export const CREDENTIAL_LOGOUTS_MAX = 200;
/** Maximum number of single logouts of all credentials. It is also permanent. */
export const LOGOUTS_MAX = 20_000;
/** Maximum number of expired rows that one command removes. */
const PRUNED_ROWS_MAX = 256;

const COMMAND = struct({
  credentialHash: sha256,
  logoutHash: sha256,
  endMs: varint,
});

/** The ended sessions of one credential. */
const ROW = struct({
  credentialHash: sha256,
  /** Every session whose `endMs` is at most this time has ended. */
  endedUpToMs: varint,
  /** The time after which the row is removed. */
  keptUntilMs: varint,
  /** The other ended sessions, ordered by `endMs`. */
  sessions: list(struct({ logoutHash: sha256, endMs: varint })),
});

type Row = ValueOf<typeof ROW>;

/** Encodes the command that ends a session. */
export function encodeLogoutCommand(session: SessionRef): Command {
  return { section: LOGOUTS, bytes: encode(COMMAND, session) };
}

/** The recent logouts of a cluster. */
export class Logouts implements TableSection {
  readonly #getTrustedMs: (() => number) | undefined;
  /** The rows by `credentialHash`, in the order of their last logouts. */
  #rows = new Map<string, Row>();
  #sessionCount = 0;
  #generation = 0;

  /** `getTrustedMs` returns a replicated time that excludes recent jumps of the clock. */
  constructor(getTrustedMs?: () => number) {
    this.#getTrustedMs = getTrustedMs;
  }

  /** A local counter that increases with every change. */
  get generation(): number {
    return this.#generation;
  }

  /** Whether no logout is stored. */
  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  /** Reports whether a logout has ended a session. */
  hasEnded({ credentialHash, logoutHash, endMs }: SessionRef): boolean {
    const row = this.#rows.get(credentialHash);
    if (row === undefined) return false;
    return endMs <= row.endedUpToMs ||
      row.sessions.some((session) => session.logoutHash === logoutHash);
  }

  /** Executes a command. The response is empty. */
  execute(
    bytes: Uint8Array,
    entry?: Pick<CommittedEntry, "appendTimeMs">,
  ): CommandResult {
    try {
      const session = decode(COMMAND, bytes, "a logout");
      const nowMs = entry?.appendTimeMs ?? 0;
      this.#prune(Math.min(nowMs, this.#getTrustedMs?.() ?? nowMs));
      if (!this.hasEnded(session)) this.#end(session, nowMs);
      this.#generation += 1;
      return { ok: true, response: EMPTY_BYTES };
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return { ok: false, reason: error.code, message: error.message };
    }
  }

  #end({ credentialHash, logoutHash, endMs }: SessionRef, nowMs: number): void {
    const old = this.#rows.get(credentialHash);
    if (old !== undefined) this.#remove(old);
    const sessions = [...old?.sessions ?? [], { logoutHash, endMs }]
      .sort((a, b) => a.endMs - b.endMs);
    const isFull = sessions.length > CREDENTIAL_LOGOUTS_MAX ||
      this.#sessionCount + sessions.length > LOGOUTS_MAX;
    const oldest = isFull ? sessions.shift() : undefined;
    this.#add({
      credentialHash,
      endedUpToMs: Math.max(old?.endedUpToMs ?? 0, oldest?.endMs ?? 0),
      keptUntilMs: Math.max(
        old?.keptUntilMs ?? 0,
        nowMs + SESSION_LIFETIME_MS + DAY_MS,
      ),
      sessions,
    });
  }

  #prune(trustedMs: number): void {
    for (const row of this.#rows.values().take(PRUNED_ROWS_MAX)) {
      if (row.keptUntilMs >= trustedMs) return;
      this.#remove(row);
    }
  }

  #add(row: Row): void {
    this.#rows.set(row.credentialHash, row);
    this.#sessionCount += row.sessions.length;
  }

  #remove(row: Row): void {
    this.#rows.delete(row.credentialHash);
    this.#sessionCount -= row.sessions.length;
  }

  /** Encodes the section, which is empty while there is no logout. */
  *write(writer: ByteWriter): Steps {
    for (const row of this.#rows.values()) {
      ROW.write(writer, row);
      yield;
    }
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the logouts");
    while (!reader.isAtEnd) {
      this.#add(ROW.read(reader));
      yield;
    }
  }

  /** Replaces the state. The rows are immutable, so `source` remains usable. */
  adopt(source: Logouts): void {
    this.#rows = new Map(source.#rows);
    this.#sessionCount = source.#sessionCount;
    this.#generation += 1;
  }
}
