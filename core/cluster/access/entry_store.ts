/**
 * Stores the entries of the access section with their secondary indexes. The rules
 * for changing them are in changes.ts.
 */
import { ByteReader } from "../../bytes/byte_codec.ts";
import { encode } from "../../bytes/layout.ts";
import type { Steps } from "../../timing/steps.ts";
import { ENTRY, ENTRY_KINDS, getEntryKey, joinKey } from "./codec.ts";
import { BLOCK_ENTRIES_MAX, SortedTable } from "./sorted_table.ts";
import type {
  AccessEntry,
  Certificate,
  EntryOf,
  Membership,
  Token,
} from "./types.ts";
import { GrantIndex } from "./grant_index.ts";

/** The least that an entry counts toward the limit, which thereby bounds their number. */
const ENTRY_BYTES_MIN = 64;
/** The number of hexadecimal digits in a position: those of the token's ID. */
const POSITION_DIGITS = 12;

type Kind = AccessEntry["kind"];

/** One version of the entries. It must not be modified once it has been copied. */
export class EntryStore {
  readonly #tables: ReadonlyMap<Kind, SortedTable<AccessEntry>>;
  readonly #membersByRole: SortedTable<Membership>;
  readonly #tokensBySubject: SortedTable<Token>;
  readonly #tokensByExpiry: SortedTable<Token>;
  readonly #revokedKeys: SortedTable<Certificate>;
  readonly grantIndex: GrantIndex;
  #usedBytes: number;

  /** Creates an empty store, or a copy of `source`. */
  constructor(source?: EntryStore) {
    this.#tables = new Map(ENTRY_KINDS.map((kind) => [
      kind,
      source?.getTable(kind).fork() ?? new SortedTable(getEntryKey),
    ]));
    this.#membersByRole = source
      ? source.#membersByRole.fork()
      : new SortedTable(({ role, subject }) => joinKey(role, subject));
    this.#tokensBySubject = source
      ? source.#tokensBySubject.fork()
      : new SortedTable(({ subject, hash }) =>
        joinKey(subject, hash.slice(0, POSITION_DIGITS), hash)
      );
    this.#tokensByExpiry = source
      ? source.#tokensByExpiry.fork()
      : new SortedTable(({ isRevoked, untilMs, hash }) =>
        joinKey(Number(isRevoked), String(untilMs).padStart(17, "0"), hash)
      );
    this.#revokedKeys = source
      ? source.#revokedKeys.fork()
      : new SortedTable(({ keyId, subject }) => joinKey(keyId, subject));
    this.grantIndex = new GrantIndex(
      this.getTable("grant"),
      source?.grantIndex,
    );
    this.#usedBytes = source?.usedBytes ?? 0;
  }

  /** Decodes the output of `encode`. Throws `corrupt` if it is malformed. */
  static *decode(bytes: Uint8Array): Steps<EntryStore> {
    const store = new EntryStore();
    const reader = new ByteReader(bytes, "the access entries");
    for (const [index, kind] of ENTRY_KINDS.entries()) {
      const hasNext = () => bytes[reader.position] === index + 1;
      let lastKey = "";
      while (hasNext()) {
        const blockStart = reader.position;
        let count = 0;
        for (; count < BLOCK_ENTRIES_MAX && hasNext(); count++) {
          const start = reader.position;
          const entry = ENTRY.read(reader);
          const key = getEntryKey(entry);
          if (key <= lastKey) reader.fail("the keys are out of order");
          lastKey = key;
          store.#index("put", entry, reader.position - start);
          yield;
        }
        const block = new Uint8Array(
          bytes.subarray(blockStart, reader.position),
        );
        store.getTable(kind).appendBlock(block, count, lastKey);
      }
    }
    reader.end();
    return store;
  }

  /** Yields the encoded entries in blocks, which the caller must not modify. */
  *encode(): Generator<Uint8Array> {
    for (const table of this.#tables.values()) yield* table.encode();
  }

  /** The size that counts toward `ACCESS_BYTES_MAX`. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Returns the table of one kind, for reading. */
  getTable<K extends Kind>(kind: K): SortedTable<EntryOf<K>> {
    return this.#tables.get(kind) as unknown as SortedTable<EntryOf<K>>;
  }

  /** Returns the stored entry that has the key of `entry`. */
  find<Entry extends AccessEntry>(entry: Entry): Entry | undefined {
    return this.getTable(entry.kind).get(getEntryKey(entry)) as
      | Entry
      | undefined;
  }

  /** Returns the entries of a kind whose field `subject` matches. */
  listOf<K extends Kind>(kind: K, subject: string): EntryOf<K>[] {
    if (kind === "grant" || kind === "role" || kind === "setting") return [];
    if (kind === "user") {
      const user = this.getTable(kind).get(subject);
      return user === undefined ? [] : [user];
    }
    const table = kind === "token"
      ? this.#tokensBySubject
      : this.getTable(kind);
    return table.list(joinKey(subject)) as EntryOf<K>[];
  }

  /** Reports whether a certificate with this public key is revoked. */
  isKeyRevoked(keyId: string): boolean {
    return this.#revokedKeys.list(joinKey(keyId)).length > 0;
  }

  /** Returns the memberships of a role. */
  listMembers(role: string): Membership[] {
    return this.#membersByRole.list(joinKey(role));
  }

  /** Yields the tokens by subject. Clients see the positions, which contain no whole hash. */
  *scanTokens(position: string): Generator<readonly [Token, string]> {
    const after = position === "" ? "" : `${position}\uffff`;
    for (const [token] of this.#tokensBySubject.scan(after)) {
      yield [
        token,
        joinKey(token.subject, token.hash.slice(0, POSITION_DIGITS)),
      ];
    }
  }

  /** Yields the revoked or the other tokens that expired before a time, oldest first. */
  *scanExpired(
    { isRevoked, beforeMs }: { isRevoked: boolean; beforeMs: number },
  ): Generator<Token> {
    for (
      const [token] of this.#tokensByExpiry.scan(joinKey(Number(isRevoked)))
    ) {
      if (token.isRevoked !== isRevoked || token.untilMs >= beforeMs) return;
      yield token;
    }
  }

  /** Adds an entry whose key is unused. */
  add(entry: AccessEntry): void {
    this.getTable(entry.kind).put(entry);
    this.#index("put", entry, encode(ENTRY, entry).length);
  }

  /** Removes a stored entry. */
  remove(entry: AccessEntry): void {
    this.getTable(entry.kind).remove(entry);
    this.#index("remove", entry, encode(ENTRY, entry).length);
  }

  #index(
    method: "put" | "remove",
    entry: AccessEntry,
    sizeBytes: number,
  ): void {
    const sign = method === "put" ? 1 : -1;
    this.#usedBytes += sign * Math.max(sizeBytes, ENTRY_BYTES_MIN);
    if (entry.kind === "grant") this.grantIndex.update(method, entry);
    if (entry.kind === "membership") this.#membersByRole[method](entry);
    if (entry.kind === "certificate" && entry.isRevoked) {
      this.#revokedKeys[method](entry);
    }
    if (entry.kind !== "token") return;
    this.#tokensBySubject[method](entry);
    this.#tokensByExpiry[method](entry);
  }
}
