/**
 * The section of the replicated state that stores users, credentials, roles, grants
 * and quotas. It encodes to nothing until its first change. A command replaces the
 * entries with a changed copy, so it is atomic and never disturbs a running scan.
 */
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { writeBytes } from "../../bytes/byte_steps.ts";
import { equalBytes } from "../../bytes/bytes.ts";
import { decode, encode, varint } from "../../bytes/layout.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { ACCESS_BYTES_MAX } from "../../limits.ts";
import type { Steps } from "../../timing/steps.ts";
import type {
  Command,
  CommandResult,
  CommittedEntry,
  TableSection,
} from "../replicated_state.ts";
import { Draft } from "./changes.ts";
import { COMMAND, joinKey, readHeader, writeHeader } from "./codec.ts";
import { EntryStore } from "./entry_store.ts";
import { Logouts } from "./logouts.ts";
import {
  type AccessChange,
  type AccessCommand,
  type AccessEffect,
  type AccessEntry,
  type AccessPreview,
  type AccessView,
  type EntryOf,
  type Grant,
  GRANTS_ONLY,
  type Membership,
  type Principal,
  type Token,
  type User,
} from "./types.ts";
import { normalizeChange } from "./validation.ts";
import type { GrantIndex } from "./grant_index.ts";
import { ACCESS } from "../section_tags.ts";

/** The number of revisions whose request IDs are kept. */
const REQUEST_IDS_MAX = 4_096;

/** Normalizes and encodes a command. Throws `invalid_argument` if a change is invalid. */
export function encodeAccessCommand(
  { revision, requestId, changes }: AccessCommand,
): Command {
  const command = {
    revision,
    requestId,
    changes: mapChanges(changes, normalizeChange),
  };
  return { section: ACCESS, bytes: encode(COMMAND, command) };
}

/** Returns the revision in the response to a command. */
export function decodeAccessResponse(response: Uint8Array): number {
  return decode(varint, response, "the response to an access command");
}

/** Options for `AccessState`. They must be the same on every replica. */
export interface AccessStateOptions {
  /** Overrides `ACCESS_BYTES_MAX`, for tests. */
  readonly bytesMax?: number;
  /** Returns a replicated time that excludes recent jumps of the clock. */
  readonly getTrustedMs?: () => number;
}

/** The access of a cluster. `AccessView` documents the methods that read it. */
export class AccessState implements TableSection, AccessView {
  /** The ended sessions, which are a section of their own. */
  readonly logouts: Logouts;
  readonly #options: AccessStateOptions;
  #store = new EntryStore();
  #cache = new StoreCache();
  /** Whether this is a temporary state of a replay, whose result may become the base. */
  #isTemporary = false;
  #revision = 0;
  #generation = 0;
  #hasLostChanges = false;
  #requestIds: readonly string[] = [];

  constructor(options: AccessStateOptions = {}) {
    this.#options = options;
    this.logouts = new Logouts(options.getTrustedMs);
  }

  /** Makes this a temporary state that reuses the entries that `owner` has decoded. */
  shareCacheOf(owner: AccessState): void {
    this.#cache = owner.#cache;
    this.#isTemporary = true;
  }

  get revision(): number {
    return this.#revision;
  }

  get generation(): number {
    return this.#generation + this.logouts.generation;
  }

  get usedBytes(): number {
    return this.#store.usedBytes;
  }

  get isGrantsOnly(): boolean {
    return this.#store.find(GRANTS_ONLY) !== undefined;
  }

  get grantIndex(): GrantIndex {
    return this.#store.grantIndex;
  }

  findUser(subject: string): User | undefined {
    return this.#store.getTable("user").get(subject);
  }

  findToken(hash: string): Token | undefined {
    return this.#store.getTable("token").get(hash);
  }

  isKeyRevoked(keyId: string): boolean {
    return this.#store.isKeyRevoked(keyId);
  }

  findRequest(requestId: string): number | undefined {
    const index = requestId === ""
      ? -1
      : this.#requestIds.lastIndexOf(requestId);
    if (index < 0) return undefined;
    return this.#revision - (this.#requestIds.length - 1 - index);
  }

  find<Entry extends AccessEntry>(entry: Entry): Entry | undefined {
    return this.#store.find(entry);
  }

  listOf<Kind extends AccessEntry["kind"]>(
    kind: Kind,
    subject: string,
  ): EntryOf<Kind>[] {
    return this.#store.listOf(kind, subject);
  }

  listGrants({ kind, name }: Principal): Grant[] {
    return this.#store.getTable("grant").list(joinKey(kind, name));
  }

  listMembers(role: string): Membership[] {
    return this.#store.listMembers(role);
  }

  scan<Kind extends AccessEntry["kind"]>(
    kind: Kind,
    position = "",
  ): Iterable<readonly [EntryOf<Kind>, string]> {
    const rows = kind === "token"
      ? this.#store.scanTokens(position)
      : this.#store.getTable(kind).scan(position);
    return rows as Iterable<readonly [EntryOf<Kind>, string]>;
  }

  count(kind: AccessEntry["kind"]): number {
    return this.#store.getTable(kind).size;
  }

  preview(changes: readonly AccessChange[], nowMs = 0): AccessPreview {
    const view = new AccessState(this.#options);
    view.#store = this.#store;
    view.#revision = this.#revision;
    view.#generation = this.generation;
    return {
      view,
      effects: view.change(mapChanges(changes, normalizeChange), nowMs),
    };
  }

  /** Applies all changes and returns their effects, or throws and applies none. */
  change(changes: readonly AccessChange[], nowMs = 0): readonly AccessEffect[] {
    const draft = new Draft(this.#store, nowMs);
    mapChanges(changes, (change) => draft.apply(change));
    return this.#commit(draft, nowMs);
  }

  #changeAfterLoss(
    changes: readonly AccessChange[],
    nowMs = 0,
  ): readonly AccessEffect[] {
    const draft = new Draft(this.#store, nowMs);
    for (const change of changes) applyAfterLoss(draft, change);
    return this.#commit(draft, nowMs);
  }

  #commit(draft: Draft, nowMs: number): readonly AccessEffect[] {
    const { bytesMax = ACCESS_BYTES_MAX, getTrustedMs } = this.#options;
    if (draft.effects.length === 0) return [];
    const trustedMs = Math.min(nowMs, getTrustedMs?.() ?? nowMs);
    draft.pruneTokens({ trustedMs, bytesMax });
    draft.checkSize(bytesMax);
    this.#install(draft.store, this.#revision + 1);
    return draft.effects;
  }

  /**
   * Executes a command. It fails with `conflict` if its revision is outdated. A revision
   * that this state has not reached shows that damaged commands were dropped.
   */
  execute(
    bytes: Uint8Array,
    entry?: Pick<CommittedEntry, "appendTimeMs">,
  ): CommandResult {
    try {
      const { revision, requestId = "", changes } = decode(
        COMMAND,
        bytes,
        "an access command",
      );
      if (revision < this.#revision) {
        throw new ProglogError(
          "conflict",
          `Cannot change access: the change was checked against revision ${revision}, and the current revision is ${this.#revision}`,
        );
      }
      if (revision > this.#revision) {
        this.#hasLostChanges = true;
        this.#requestIds = [];
        this.#revision = revision;
      }
      const effects = this.#hasLostChanges
        ? this.#changeAfterLoss(changes, entry?.appendTimeMs)
        : this.change(changes, entry?.appendTimeMs);
      if (effects.length > 0) {
        this.#requestIds = [
          ...this.#requestIds.slice(1 - REQUEST_IDS_MAX),
          requestId,
        ];
      }
      return { ok: true, response: encode(varint, this.#revision) };
    } catch (error) {
      if (!isProglogError(error)) throw error;
      const { code: reason, message, details } = error;
      return { ok: false, reason, message, details };
    }
  }

  /** Encodes the section. */
  *write(writer: ByteWriter): Steps {
    if (this.#revision === 0) return;
    if (this.#isTemporary) this.#cache.add(this.#store);
    yield* writeHeader(writer, {
      revision: this.#revision,
      requestIds: this.#requestIds,
      hasLostChanges: this.#hasLostChanges,
    });
    yield* writeBytes(writer, this.#store.encode());
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the access section");
    const { revision, requestIds, hasLostChanges } = yield* readHeader(reader);
    if (revision === 0) reader.fail("the revision is 0");
    this.#install(yield* this.#cache.decode(reader.rest()), revision);
    this.#requestIds = requestIds;
    this.#hasLostChanges = hasLostChanges;
  }

  /** Replaces the state. The entries are immutable, so `source` remains usable. */
  adopt(source: AccessState): void {
    this.#requestIds = source.#requestIds;
    this.#hasLostChanges = source.#hasLostChanges;
    this.#install(source.#store, source.#revision);
  }

  #install(store: EntryStore, revision: number): void {
    this.#store = store;
    this.#revision = revision;
    this.#generation += 1;
  }
}

/** Maps changes, and adds the position of one that fails to its error as `details.change`. */
function mapChanges<T>(
  changes: readonly AccessChange[],
  map: (change: AccessChange) => T,
): T[] {
  return changes.map((change, position) => {
    try {
      return map(change);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      const details = { ...error.details, change: position };
      throw new ProglogError(error.code, error.message, { details });
    }
  });
}

/**
 * Applies a change after the lost changes that it implies, or skips it if it still
 * fails.
 *
 * Damage has removed earlier changes from the state. The leader had checked this
 * one against the complete state, so it had succeeded. Rejecting its command now
 * would also undo the revocations in it.
 */
function applyAfterLoss(draft: Draft, change: AccessChange): void {
  for (const step of [...inferLostChanges(draft, change), change]) {
    try {
      draft.apply(step);
    } catch (error) {
      if (!isProglogError(error)) throw error;
    }
  }
}

function* inferLostChanges(
  { store }: Draft,
  { operation, entry }: AccessChange,
): Generator<AccessChange> {
  const exists = store.find(entry) !== undefined;
  if (operation === "remove") {
    if (exists) return;
    // A file may also list the user or the token.
    if (entry.kind === "user") yield { operation: "put", entry };
    if (entry.kind === "token") {
      yield { operation: "put", entry: { ...entry, isRevoked: true } };
    }
    return;
  }
  if (operation === "create" && exists) yield { operation: "remove", entry };
  if (entry.kind === "membership") yield putRole(entry.role);
  if (entry.kind === "grant" && entry.principal.kind === "role") {
    yield putRole(entry.principal.name);
  }
}

function putRole(name: string): AccessChange {
  return { operation: "put", entry: { kind: "role", name } };
}

/** Maximum number of cached versions. They share their unchanged blocks. */
const VERSIONS_MAX = 4;

/**
 * A cache of the decoded versions of the entries that a replica has used most
 * recently. A replica decodes its base whenever it drops a segment, and decoding
 * 100,000 grants takes several hundred milliseconds.
 */
class StoreCache {
  #stores: readonly EntryStore[] = [];

  /** Adds a version whose encoding is likely to be decoded again. */
  add(store: EntryStore): void {
    const others = this.#stores.filter((other) => other !== store);
    this.#stores = [store, ...others].slice(0, VERSIONS_MAX);
  }

  /** Returns the version with this encoding. Throws `corrupt` if it is malformed. */
  *decode(bytes: Uint8Array): Steps<EntryStore> {
    const store = (yield* this.#find(bytes)) ??
      (yield* EntryStore.decode(bytes));
    this.add(store);
    return store;
  }

  *#find(bytes: Uint8Array): Steps<EntryStore | undefined> {
    for (const store of this.#stores) {
      if (yield* hasEncoding(store, bytes)) return store;
    }
    return undefined;
  }
}

function* hasEncoding(store: EntryStore, bytes: Uint8Array): Steps<boolean> {
  let position = 0;
  for (const block of store.encode()) {
    if (!equalBytes(block, bytes.subarray(position, position + block.length))) {
      return false;
    }
    position += block.length;
    yield;
  }
  return position === bytes.length;
}
