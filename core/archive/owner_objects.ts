/**
 * Defines the objects with which clusters agree on the owner of a prefix. The
 * formats are permanent. core/replica/archive/claim.ts has the protocol.
 *
 *   PREFIX/owner/head-SEQUENCE[-RANDOM]   a head
 *   PREFIX/owner/hold-TENTATIVE-TIME-INDEX-TERM-CHECKSUM-BOUND-HOLDER   a hold; empty
 *   PREFIX/owner/source-SOURCE   the cluster may have a hold on SOURCE; empty
 *   PREFIX/owner/probe-RANDOM    a test of conditional writes, or for a running owner
 *
 *   head   magic "plo", version 1 | crc u32 of the rest | index | term |
 *          checksum u32 | floor index | time | manifest name
 *
 * The numbers in a key have 14 hexadecimal digits, TENTATIVE is 0 or 1, and BOUND is
 * a name or "none". The other numbers of a head are varints, and its name has a one-byte length.
 */
import { EMPTY_BYTES } from "../bytes/bytes.ts";
import { struct, text, u32, varint } from "../bytes/layout.ts";
import type { Random } from "../env.ts";
import { openEnvelope, sealEnvelope } from "../envelope.ts";
import { isProglogError } from "../errors.ts";
import { listObjects, type ObjectStore } from "../object_store.ts";
import type { ClusterArchive } from "./catalog.ts";
import {
  type EntryIdentity,
  getObjectName,
  joinNumbers,
  parseNumber,
} from "./objects.ts";

const MAGIC = 0x706c6f01;
const NO_BOUND = "none";
const HEAD_NAME = /^head-([0-9a-f]{14})(-[0-9a-f]{14})?$/;
const HOLD_NAME =
  /^hold-([01])-((?:[0-9a-f]{14}-){4})(none|[0-9a-f]{12}-[0-9a-f]{8}-[0-9a-f]{8})-(.+)$/;
const SOURCE_NAME = /^source-(.+)$/;
const PROBE_NAME = /^probe-[0-9a-f]{14}$/;

/** The statement that a prefix belongs to the history that contains an entry. */
export interface Head {
  /** The entry. No object of the prefix is from a later one. */
  readonly entry: EntryIdentity;
  /**
   * The last entry that must never be uploaded, or 0. The objects before it may be
   * from another history, and the hole keeps a restore from continuing them.
   */
  readonly floorIndex: number;
  /** The wall-clock time at which the head was written. */
  readonly timeMs: number;
  /** The name of the last published manifest, or "". */
  readonly manifestName: string;
}

const HEAD = struct({
  entry: struct({ index: varint, term: varint, checksum: u32 }),
  floorIndex: varint,
  timeMs: varint,
  manifestName: text,
});

/** The head of a new prefix, which every history matches. */
const EMPTY_HEAD: Head = {
  entry: { index: 0, term: 0, checksum: 0 },
  floorIndex: 0,
  timeMs: 0,
  manifestName: "",
};

/** The request of another cluster that the owner of a prefix keep its packs. */
export interface Hold {
  readonly key: string;
  /**
   * The prefix of the cluster that needs the packs. It is the held prefix itself
   * if that cluster is a copy of the owner, and has no prefix of its own yet.
   */
  readonly holder: string;
  /** The last name of the packs and manifests that must be kept, or "". */
  readonly bound: string;
  /** An entry of the holder, by which it recognizes the hold. */
  readonly entry: EntryIdentity;
  /**
   * Whether the holder only suspected that it is a copy. If the owner's history
   * contains `entry`, the holder was one of its own leaders, and it removes the hold.
   */
  readonly isTentative: boolean;
  /** The wall-clock time at which the hold was placed. */
  readonly timeMs: number;
}

/** The contents of the folder "owner" of a prefix. */
export interface OwnerObjects {
  /** The keys of the heads, oldest first. */
  readonly heads: readonly {
    readonly key: string;
    readonly sequence: number;
  }[];
  readonly holds: readonly Hold[];
  /** The prefixes on which the owner may have a hold. */
  readonly sources: readonly string[];
  readonly probeKeys: readonly string[];
}

/** Lists the folder "owner" of a prefix. It ignores unknown objects. */
export async function listOwnerObjects(
  { store, clusterId }: ClusterArchive,
): Promise<OwnerObjects> {
  const objects = await Array.fromAsync(
    listObjects(store, `${clusterId}/owner/`),
  );
  const find = <T>(
    pattern: RegExp,
    parse: (key: string, parts: string[]) => T,
  ) =>
    objects.flatMap(({ key }) => {
      const match = pattern.exec(getObjectName(key));
      return match === null ? [] : [parse(key, match.slice(1))];
    });
  return {
    heads: find(HEAD_NAME, (key, [digits = ""]) => ({
      key,
      sequence: parseNumber(digits),
    })),
    holds: find(HOLD_NAME, parseHold),
    sources: find(SOURCE_NAME, (_, [source = ""]) => source),
    probeKeys: find(PROBE_NAME, (key) => key),
  };
}

/**
 * Reads the intact heads with the highest sequence number. There are several if
 * writers have raced on a store without conditional writes. Rejects with
 * `not_found` if a writer has replaced them since the listing.
 */
export async function readLatestHeads(
  store: Pick<ObjectStore, "get">,
  { heads }: OwnerObjects,
): Promise<Head[]> {
  const bySequence = Map.groupBy(heads, ({ sequence }) => sequence);
  for (const sequence of [...bySequence.keys()].sort((a, b) => b - a)) {
    const intact: Head[] = [];
    for (const { key } of bySequence.get(sequence)!) {
      const head = decodeHead(key, await store.get(key));
      if (head !== undefined) intact.push(head);
    }
    if (intact.length > 0) return intact;
  }
  return [];
}

/**
 * Marks a prefix as part of the archive. Without the mark, a leader cannot tell
 * a new prefix from a share that is not mounted. It replaces no head of a leader.
 */
export function createPrefix(
  store: Pick<ObjectStore, "put">,
  prefix: string,
): Promise<void> {
  return store.put(
    `${prefix}/owner/head-${joinNumbers([0])}`,
    encodeHead(EMPTY_HEAD),
  );
}

/**
 * Writes the head with a sequence number. With `isConditional`, it does nothing if
 * another writer has taken the number. Otherwise it writes to a unique key, so that
 * it cannot replace that writer's head. The caller must then read the latest heads.
 */
export async function writeHead(
  store: Pick<ObjectStore, "put">,
  head: Head,
  { prefix, sequence, isConditional, random }: {
    readonly prefix: string;
    readonly sequence: number;
    readonly isConditional: boolean;
    readonly random: Random;
  },
): Promise<void> {
  const numbers = isConditional ? [sequence] : [sequence, drawNumber(random)];
  const key = `${prefix}/owner/head-${joinNumbers(numbers)}`;
  try {
    await store.put(key, encodeHead(head), { ifAbsent: isConditional });
  } catch (error) {
    if (!isProglogError(error, "already_exists")) throw error;
  }
}

/**
 * Reports whether a store lets a conditional write create an object, but not
 * replace it. Any failure counts as no, because no writer depends on a yes.
 */
export async function probeConditionalWrites(
  store: Pick<ObjectStore, "put" | "delete">,
  { prefix, random }: { readonly prefix: string; readonly random: Random },
): Promise<boolean> {
  const key = createProbeKey(prefix, random);
  const put = (): Promise<string> =>
    store.put(key, EMPTY_BYTES, { ifAbsent: true }).then(() => "ok", getCode);
  const isHonoured = await put() === "ok" && await put() === "already_exists";
  // The owner removes a probe that remains.
  await store.delete(key).catch(getCode);
  return isHonoured;
}

/** Returns a new key for a probe. The owner deletes every probe that it finds. */
export function createProbeKey(prefix: string, random: Random): string {
  return `${prefix}/owner/probe-${joinNumbers([drawNumber(random)])}`;
}

/** Returns the key of a hold on a prefix. */
export function holdKey(
  prefix: string,
  { holder, bound, entry, isTentative, timeMs }: Omit<Hold, "key">,
): string {
  const numbers = joinNumbers([
    timeMs,
    entry.index,
    entry.term,
    entry.checksum,
  ]);
  return `${prefix}/owner/hold-${Number(isTentative)}-${numbers}-${
    bound || NO_BOUND
  }-${holder}`;
}

/** Returns the key of the note that a cluster may have a hold on `source`. */
export function sourceKey(
  { prefix, source }: { readonly prefix: string; readonly source: string },
): string {
  return `${prefix}/owner/source-${source}`;
}

function parseHold(
  key: string,
  [tentative, numbers = "", bound = "", holder = ""]: string[],
): Hold {
  const [timeMs = 0, index = 0, term = 0, checksum = 0] = numbers.split("-")
    .map(parseNumber);
  return {
    key,
    holder,
    bound: bound === NO_BOUND ? "" : bound,
    entry: { index, term, checksum },
    isTentative: tentative === "1",
    timeMs,
  };
}

function encodeHead(head: Head): Uint8Array {
  return sealEnvelope(MAGIC, (writer) => HEAD.write(writer, head));
}

/** Returns undefined for a damaged head, and throws for one of another version. */
function decodeHead(key: string, bytes: Uint8Array): Head | undefined {
  const reader = openEnvelope(bytes, { magic: MAGIC, source: key });
  if (reader === undefined) return undefined;
  const head = HEAD.read(reader);
  reader.end();
  return head;
}

/** Returns a random number of 52 bits. */
function drawNumber(random: Random): number {
  return (random.nextU32() >>> 12) * 2 ** 32 + random.nextU32();
}

function getCode(error: unknown): string {
  if (!isProglogError(error)) throw error;
  return error.code;
}
