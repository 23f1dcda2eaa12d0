/**
 * The layouts of the access section and of its command, and the keys by which its
 * entries are sorted. All three are permanent.
 * ```
 * command = revision varint | request ID, optional | { operation u8 | entry } to the end
 * section = the fields in Header | entries by kind and then by key
 * entry   = kind u8 | the fields in ENTRY
 * ```
 */
import type { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import { readList, writeList } from "../../bytes/byte_steps.ts";
import {
  convert,
  enumeration,
  type Layout,
  listToEnd,
  optional,
  struct,
  text,
  union,
  variant,
  varint,
} from "../../bytes/layout.ts";
import type { Steps } from "../../timing/steps.ts";
import {
  type AccessCommand,
  type AccessEntry,
  GRANT_ACTIONS,
  RESOURCE_KINDS,
  type ResourceSelector,
} from "./types.ts";

/** The kinds of entries, in their stored order. An entry refers only to earlier kinds. */
export const ENTRY_KINDS = [
  "user",
  "role",
  "membership",
  "grant",
  "token",
  "password",
  "certificate",
  "quota",
  "setting",
] as const satisfies readonly AccessEntry["kind"][];

const SHA_256_BYTES = 32;
const utf8Decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const utf8Encoder = new TextEncoder();

const flag: Layout<boolean> = convert(enumeration(["false", "true"]), {
  toStored: (value) => value ? "true" : "false",
  fromStored: (stored) => stored === "true",
});

/** A varint length, followed by that many bytes. Reading returns a copy. */
const bytes: Layout<Uint8Array> = {
  read: (reader) => new Uint8Array(reader.raw(reader.varint())),
  write(writer, value) {
    writer.varint(value.length);
    writer.raw(value);
  },
};

/** A varint length, followed by UTF-8. A name of 255 characters can exceed 255 bytes. */
const name: Layout<string> = {
  read(reader) {
    const encoded = reader.raw(reader.varint());
    try {
      return utf8Decoder.decode(encoded);
    } catch (cause) {
      return reader.fail("a name is not valid UTF-8", cause);
    }
  },
  write(writer, value) {
    // Below 128 bytes, the faster `text` produces the same encoding.
    if (3 * value.length < 128) writer.text(value);
    else bytes.write(writer, utf8Encoder.encode(value));
  },
};

/** A SHA-256 hash, whose value is in hex. */
export const sha256: Layout<string> = {
  read: (reader) => reader.raw(SHA_256_BYTES).toHex(),
  write: (writer, value) => writer.raw(Uint8Array.fromHex(value)),
};

/** A number as decimal text, because a limit may exceed 2^53. */
const decimal: Layout<number> = convert(name, {
  toStored: String,
  fromStored: Number,
});

const PATTERN = { name, isPrefix: flag } as const;

const SELECTOR: Layout<ResourceSelector> = convert(
  struct({
    kind: enumeration(RESOURCE_KINDS),
    ...PATTERN,
    log: optional(struct(PATTERN)),
  }),
  {
    toStored: (selector) => selector,
    fromStored: ({ kind, name, isPrefix, log }): ResourceSelector =>
      log ? { kind, name, isPrefix, log } : { kind, name, isPrefix },
  },
);

/** The layout of an entry. */
export const ENTRY: Layout<AccessEntry> = union({
  user: variant(1, {
    subject: name,
    state: enumeration(["enabled", "disabled", "deleted"]),
    isRecreated: flag,
    createdBy: name,
    createdMs: varint,
  }),
  role: variant(2, { name }),
  membership: variant(3, { subject: name, role: name }),
  grant: variant(4, {
    principal: struct({
      kind: enumeration(["user", "role", "everyone"]),
      name,
    }),
    resource: SELECTOR,
    action: enumeration(GRANT_ACTIONS),
    effect: enumeration(["allow", "deny"]),
  }),
  token: variant(5, {
    hash: sha256,
    subject: name,
    untilMs: varint,
    isRevoked: flag,
    createdBy: name,
  }),
  password: variant(6, {
    subject: name,
    mechanism: enumeration(["SCRAM-SHA-256", "SCRAM-SHA-512"]),
    iterations: varint,
    salt: bytes,
    storedKey: bytes,
    serverKey: bytes,
    createdBy: name,
  }),
  certificate: variant(7, { keyId: sha256, subject: name, isRevoked: flag }),
  quota: variant(8, { subject: name, resource: name, max: decimal }),
  setting: variant(9, { name: enumeration(["grants-only"]) }),
});

/** The layout of a command. */
export const COMMAND: Layout<AccessCommand> = struct({
  revision: varint,
  requestId: optional(text),
  changes: listToEnd(struct({
    operation: enumeration(["create", "put", "remove"]),
    entry: ENTRY,
  })),
});

/** The fields that precede the entries of the section. */
export interface Header {
  readonly revision: number;
  /** The request ID of each recent revision, oldest first, or "". */
  readonly requestIds: readonly string[];
  /** Whether a command has shown that earlier ones were lost. */
  readonly hasLostChanges: boolean;
}

/** Writes the header of the section. */
export function* writeHeader(writer: ByteWriter, header: Header): Steps {
  writer.varint(header.revision);
  yield* writeList(writer, text, header.requestIds);
  flag.write(writer, header.hasLostChanges);
}

/** Reads the output of `writeHeader`. Throws `corrupt` if it is malformed. */
export function* readHeader(reader: ByteReader): Steps<Header> {
  const revision = reader.varint();
  const requestIds: string[] = [];
  yield* readList(reader, text, (id) => requestIds.push(id));
  return { revision, requestIds, hasLostChanges: flag.read(reader) };
}

/** Returns the key that consists of `fields`. It is a prefix of the keys with more fields. */
export function joinKey(...fields: (string | number)[]): string {
  fields.push("");
  return fields.join("\0");
}

/** Returns the key of an entry, which is unique within its kind. A token's key is its hash. */
export function getEntryKey(entry: AccessEntry): string {
  switch (entry.kind) {
    case "user":
      return entry.subject;
    case "role":
    case "setting":
      return entry.name;
    case "membership":
      return joinKey(entry.subject, entry.role);
    case "grant": {
      const { principal, resource, resource: { log } } = entry;
      return joinKey(
        principal.kind,
        principal.name,
        resource.kind,
        resource.name,
        Number(resource.isPrefix),
        log === undefined ? "" : `${Number(log.isPrefix)}${log.name}`,
        entry.action,
        entry.effect,
      );
    }
    case "token":
      return entry.hash;
    case "password":
      return joinKey(entry.subject, entry.mechanism);
    case "certificate":
      return joinKey(entry.subject, entry.keyId);
    case "quota":
      return joinKey(entry.subject, entry.resource);
  }
}
