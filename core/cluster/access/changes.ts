/**
 * The rules by which every replica applies changes of access: cascades, tombstones,
 * the removal of expired tokens, and the size limit. The leader has already validated
 * the entries (validation.ts) and authorized the caller.
 */
import { equalBytes } from "../../bytes/bytes.ts";
import { encode } from "../../bytes/layout.ts";
import { type ErrorCode, ProglogError } from "../../errors.ts";
import { quoteName } from "../../names.ts";
import { DAY_MS } from "../../timing/time.ts";
import { ACCESS_TABLE, getHeadroom, TABLE_LIMIT_KIND } from "../tables.ts";
import { ENTRY, getEntryKey, joinKey } from "./codec.ts";
import { EntryStore } from "./entry_store.ts";
import type {
  AccessChange,
  AccessEffect,
  AccessEntry,
  Certificate,
  Password,
  Principal,
  Token,
  User,
} from "./types.ts";
import { describeEntry } from "./validation.ts";

/** How long an expired token is still listed. */
export const EXPIRED_TOKEN_KEPT_MS = 7 * DAY_MS;
/** The number of expired tokens that a command may remove beyond one per change. */
const PRUNED_TOKENS_MAX = 256;
/** The number of entries that a recovery adds: a user, a credential and six grants. */
const RECOVERY_ENTRIES_MAX = 8;

const OWNED_KINDS = [
  "membership",
  "token",
  "password",
  "certificate",
  "quota",
] as const;

/** Applies the changes of one command to a copy of the entries. */
export class Draft {
  readonly store: EntryStore;
  /** The entries that the changes have added, replaced or removed, in order. */
  readonly effects: AccessEffect[] = [];
  readonly #initialBytes: number;
  readonly #nowMs: number;
  /** Whether a change grants everything on the cluster, as a recovery does. */
  #grantsCluster = false;

  constructor(source: EntryStore, nowMs: number) {
    this.store = new EntryStore(source);
    this.#initialBytes = source.usedBytes;
    this.#nowMs = nowMs;
  }

  /** Applies a change. If it throws, the change has no effect. */
  apply({ operation, entry }: AccessChange): void {
    if (getEntryKey(entry) === "") {
      throw changeError("invalid_argument", entry, "the name is empty");
    }
    const stored = this.store.find(entry);
    if (operation === "remove") {
      if (stored !== undefined) return this.#remove(stored);
      if (entry.kind !== "user") return;
      throw changeError(
        "not_found",
        entry,
        "it does not exist in the cluster's state",
      );
    }
    if (operation === "put" || stored === undefined) return this.#put(entry);
    if (entry.kind === "user" && this.#isDeleted(entry.subject)) {
      return this.#write({ ...entry, isRecreated: true });
    }
    throw new ProglogError(
      "already_exists",
      `Cannot create ${describeEntry(entry)}: it already exists`,
    );
  }

  /**
   * Removes a bounded number of expired tokens. A revoked one stays until its space
   * is needed, because a file may list it with a later expiry.
   */
  pruneTokens(
    { trustedMs, bytesMax }: { trustedMs: number; bytesMax: number },
  ): void {
    const beforeMs = trustedMs - EXPIRED_TOKEN_KEPT_MS;
    const countMax = this.effects.length + PRUNED_TOKENS_MAX;
    for (const isRevoked of [false, true]) {
      if (isRevoked && this.store.usedBytes <= bytesMax) return;
      const expired = this.store.scanExpired({ isRevoked, beforeMs });
      for (const token of [...expired.take(countMax)]) this.store.remove(token);
    }
  }

  /** Throws if the entries have outgrown the limit. Revocations, settings and recoveries are exempt. */
  checkSize(bytesMax: number): void {
    const { usedBytes } = this.store;
    if (usedBytes <= Math.max(bytesMax, this.#initialBytes)) return;
    const added = this.effects.filter(({ before }) => before === undefined);
    if (this.#grantsCluster && added.length <= RECOVERY_ENTRIES_MAX) return;
    const hasHeadroom = usedBytes <= bytesMax + getHeadroom(bytesMax);
    for (const effect of this.effects) {
      // A later change of the command may have replaced the new entry.
      const after = effect.after && this.store.find(effect.after);
      if (effect.before !== undefined || after === undefined) continue;
      if (after.kind === "setting") continue;
      if (isRevocation(after) || (hasHeadroom && mayUseHeadroom(after))) {
        continue;
      }
      throw new ProglogError(
        "too_large",
        `Cannot add ${
          describeEntry(after)
        }: the cluster's access has reached its limit of ${bytesMax} bytes. ${ACCESS_TABLE.remedy}`,
        { details: { kind: TABLE_LIMIT_KIND, table: ACCESS_TABLE.name } },
      );
    }
  }

  #put(entry: AccessEntry): void {
    switch (entry.kind) {
      case "user":
        return this.#putUser(entry);
      case "token":
      case "certificate":
        return this.#putRevocable(entry);
      case "password":
        this.#ensureUser(entry);
        break;
      case "grant":
        this.#checkPrincipal(entry, entry.principal);
        this.#grantsCluster ||= entry.resource.kind === "cluster" &&
          entry.action === "all" && entry.effect === "allow";
        break;
      case "membership":
        this.#checkPrincipal(entry, { kind: "role", name: entry.role });
        this.#checkNotDeleted(entry, entry.subject);
        break;
      case "quota":
        this.#checkNotDeleted(entry, entry.subject);
    }
    this.#write(entry);
  }

  #putUser(user: User): void {
    const stored = this.store.find(user) ?? { ...user, isRecreated: false };
    if (user.state === "deleted") return this.#remove(stored);
    this.#checkNotDeleted(user, user.subject);
    this.#write({ ...stored, state: user.state });
  }

  #putRevocable(entry: Token | Certificate): void {
    const stored = this.store.find(entry);
    // Importing a file that still lists the credential succeeds without effect.
    if (stored?.isRevoked) return;
    if (entry.isRevoked) {
      return this.#write({ ...stored ?? entry, isRevoked: true });
    }
    if (stored !== undefined && stored.subject !== entry.subject) {
      throw changeError("already_exists", entry, "it belongs to another user");
    }
    if (entry.kind === "certificate") {
      this.#checkNotDeleted(entry, entry.subject);
      return this.#write(entry);
    }
    this.#ensureUser(entry);
    this.#write({ ...this.store.find(entry) ?? entry, untilMs: entry.untilMs });
  }

  /** Creates the user of a credential if it is missing. */
  #ensureUser(credential: Token | Password): void {
    const { subject, createdBy } = credential;
    this.#checkNotDeleted(credential, subject);
    if (this.store.getTable("user").get(subject) !== undefined) return;
    this.apply({
      operation: "create",
      entry: {
        kind: "user",
        subject,
        state: "enabled",
        isRecreated: false,
        createdBy,
        createdMs: this.#nowMs,
      },
    });
  }

  #checkPrincipal(entry: AccessEntry, { kind, name }: Principal): void {
    if (kind === "user") this.#checkNotDeleted(entry, name);
    if (kind === "role" && this.store.find({ kind, name }) === undefined) {
      throw changeError(
        "not_found",
        entry,
        `the role ${quoteName(name)} does not exist`,
      );
    }
  }

  /** Rejects an entry for a deleted user, which the next user of that name would inherit. */
  #checkNotDeleted(entry: AccessEntry, subject: string): void {
    if (!this.#isDeleted(subject)) return;
    throw changeError(
      "not_found",
      entry,
      "the user was deleted; create it again first",
    );
  }

  #isDeleted(subject: string): boolean {
    return this.store.getTable("user").get(subject)?.state === "deleted";
  }

  #remove(stored: AccessEntry): void {
    for (const dependent of this.#listDependents(stored)) {
      this.#remove(dependent);
    }
    if (stored.kind === "user") this.#write({ ...stored, state: "deleted" });
    else if (stored.kind === "token") {
      this.#write({ ...stored, isRevoked: true });
    } else if (!isRevocation(stored)) {
      this.store.remove(stored);
      this.effects.push({ before: stored, after: undefined });
    }
  }

  #listDependents(owner: AccessEntry): AccessEntry[] {
    if (owner.kind !== "user" && owner.kind !== "role") return [];
    const name = getEntryKey(owner);
    const grants = this.store.getTable("grant").list(joinKey(owner.kind, name));
    const others = owner.kind === "role"
      ? this.store.listMembers(name)
      : OWNED_KINDS.flatMap((kind) => this.store.listOf(kind, name));
    return [...grants, ...others];
  }

  #write(after: AccessEntry): void {
    const before = this.store.find(after);
    if (before !== undefined) {
      if (equalBytes(encode(ENTRY, before), encode(ENTRY, after))) return;
      this.store.remove(before);
    }
    this.store.add(after);
    this.effects.push({ before, after });
  }
}

/** Reports whether an entry rejects a user or a credential. */
export function isRevocation(entry: AccessEntry): boolean {
  if (entry.kind === "user") return entry.state !== "enabled";
  return "isRevoked" in entry && entry.isRevoked;
}

/** Reports whether an entry is a denial, or may be needed to recover an administrator. */
function mayUseHeadroom(entry: AccessEntry): boolean {
  if (entry.kind !== "grant") return entry.kind === "certificate";
  return entry.effect === "deny" || entry.resource.kind === "cluster";
}

function changeError(
  code: ErrorCode,
  entry: AccessEntry,
  reason: string,
): ProglogError {
  return new ProglogError(
    code,
    `Cannot change ${describeEntry(entry)}: ${reason}`,
  );
}
