/**
 * The commands and the stored state of the consumer groups section. The layouts
 * are permanent.
 */
import {
  convert,
  decode,
  encode,
  type Layout,
  list,
  listToEnd,
  optional,
  remainingBytes,
  struct,
  trailing,
  u32,
  union,
  type ValueOf,
  variant,
  varint,
} from "../bytes/layout.ts";
import type {
  CommittedOffset,
  Generation,
  GroupIdentity,
  StoredGroup,
  StoredMember,
} from "./consumer_group_types.ts";
import type { GenerationChange } from "./generation_changes.ts";
import { LOG_ID } from "./log_commands.ts";

/** The offsets that one group commits. */
export interface GroupCommit {
  readonly group: GroupIdentity;
  readonly offsets: readonly CommittedOffset[];
}

/** A group and its new generation. */
export interface GroupGeneration extends GenerationChange {
  readonly group: GroupIdentity;
}

/** A slice of an encoded `GroupGeneration`. */
export interface GenerationPart {
  /** The CRC-32 of the whole, which tells the parts of two generations apart. */
  readonly checksum: number;
  /** The total size of the preceding parts. */
  readonly position: number;
  readonly bytes: Uint8Array;
}

/** A command for the consumer groups section. */
export type ConsumerGroupCommand = ValueOf<typeof COMMAND>;

/** The contents of the section. */
export interface SectionContents {
  readonly groups: readonly StoredGroup[];
  /** The parts of a generation whose "save" command has not been applied. */
  readonly upload?: Omit<GenerationPart, "position"> | undefined;
}

const utf8Encoder = new TextEncoder();
const utf8Decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** A signed big-endian 32-bit integer. */
export const INT32: Layout<number> = convert(u32, {
  toStored: (value) => value,
  fromStored: (stored) => stored | 0,
});

/**
 * A varint length, followed by that many bytes. Reading copies them, so that the
 * state does not retain the buffer of an entry.
 */
const BYTES: Layout<Uint8Array> = {
  read: (reader) => new Uint8Array(reader.raw(reader.varint())),
  write(writer, bytes) {
    writer.varint(bytes.length);
    writer.raw(bytes);
  },
};

/** The bytes up to the end of the input. Reading copies them, as `BYTES` does. */
const REMAINING_BYTES: Layout<Uint8Array> = {
  read: (reader) => new Uint8Array(reader.rest()),
  write: remainingBytes.write,
};

/** A varint length, followed by that many bytes of UTF-8. */
export const STRING: Layout<string> = {
  read(reader) {
    const length = reader.varint();
    return length === 0 ? "" : utf8Decoder.decode(reader.raw(length));
  },
  write(writer, text) {
    if (text === "") writer.varint(0);
    else BYTES.write(writer, utf8Encoder.encode(text));
  },
};

/** A byte that is 1 for a negative offset, followed by the magnitude as a varint. */
const SIGNED_OFFSET: Layout<number> = {
  read(reader) {
    const sign = reader.u8() === 0 ? 1 : -1;
    const offset = sign * reader.varint();
    if (!Number.isSafeInteger(offset)) {
      reader.fail("an offset exceeds 2^53 - 1");
    }
    return offset;
  },
  write(writer, offset) {
    writer.u8(offset < 0 ? 1 : 0);
    writer.varint(Math.abs(offset));
  },
};

const IDENTITY_FIELDS = {
  id: STRING,
  cursorName: STRING,
  owner: STRING,
} as const;

const OFFSETS: Layout<readonly CommittedOffset[]> = list(
  struct({ logId: LOG_ID, offset: SIGNED_OFFSET, metadata: STRING }),
);

/** The layout of a `GroupCommit`. */
export const GROUP_COMMIT: Layout<GroupCommit> = struct({
  group: struct(IDENTITY_FIELDS),
  offsets: OFFSETS,
});

const MEMBER: Layout<StoredMember> = struct({
  id: STRING,
  instanceId: optional(STRING),
  clientId: STRING,
  clientHost: STRING,
  sessionTimeoutMs: INT32,
  rebalanceTimeoutMs: INT32,
  metadata: BYTES,
  assignment: BYTES,
});

const GENERATION: Layout<Generation> = struct({
  id: INT32,
  protocolType: STRING,
  protocolName: STRING,
  leaderId: STRING,
  members: list(MEMBER),
});

/** The concatenated bytes of the "part" commands and of the "save" command after them. */
const GROUP_GENERATION: Layout<GroupGeneration> = struct({
  group: struct(IDENTITY_FIELDS),
  generation: GENERATION,
  /** Present in a patch, which needs feature level 11. */
  removedIds: trailing(list(STRING)),
});

/** The fields of a `GenerationPart`. */
const PART_FIELDS = {
  checksum: u32,
  position: varint,
  bytes: REMAINING_BYTES,
} as const;

const COMMAND = union({
  commit: variant(1, { commits: listToEnd(GROUP_COMMIT) }),
  part: variant(2, PART_FIELDS),
  save: variant(3, PART_FIELDS),
  delete_offsets: variant(4, { groupId: STRING, logIds: listToEnd(LOG_ID) }),
  delete: variant(5, { groupId: STRING }),
  expire: variant(6, {
    /** A group that was active at or after this time is kept. */
    idleBeforeMs: varint,
    cursorNames: listToEnd(STRING),
  }),
});

/** The offsets of a stored group. Each is 0 unless it is negative, as cursors hold the others. */
const OFFSET_DETAILS: Layout<StoredGroup["offsets"]> = convert(OFFSETS, {
  toStored: (details: StoredGroup["offsets"]) =>
    Array.from(details, ([logId, { negativeOffset, metadata }]) => (
      { logId, offset: negativeOffset, metadata }
    )),
  fromStored: (offsets) =>
    new Map(
      offsets.map((
        { logId, offset, metadata },
      ) => [logId, { negativeOffset: offset, metadata }]),
    ),
});

const SECTION: Layout<SectionContents> = struct({
  groups: list(struct({
    ...IDENTITY_FIELDS,
    activeMs: varint,
    generation: optional(GENERATION),
    offsets: OFFSET_DETAILS,
  })),
  upload: trailing(struct({ checksum: u32, bytes: REMAINING_BYTES })),
});

/** Encodes a command. */
export function encodeGroupCommand(command: ConsumerGroupCommand): Uint8Array {
  return encode(COMMAND, command);
}

/** Decodes a command. Throws `corrupt` if it is malformed. */
export function decodeGroupCommand(bytes: Uint8Array): ConsumerGroupCommand {
  return decode(COMMAND, bytes, "a consumer group command");
}

/** Encodes the payload of the "part" and "save" commands. */
export function encodeGeneration(generation: GroupGeneration): Uint8Array {
  return encode(GROUP_GENERATION, generation);
}

/** Decodes the output of `encodeGeneration`. Throws `corrupt` if it is malformed. */
export function decodeGeneration(bytes: Uint8Array): GroupGeneration {
  return decode(GROUP_GENERATION, bytes, "a generation of a consumer group");
}

/** Encodes the section. */
export function encodeSection(contents: SectionContents): Uint8Array {
  return encode(SECTION, contents);
}

/** Decodes the section. Throws `corrupt` if it is malformed. */
export function decodeSection(bytes: Uint8Array): SectionContents {
  return decode(SECTION, bytes, "the consumer groups");
}

/** Returns the size of a string in UTF-8. */
export function utf8Bytes(text: string): number {
  return text === "" ? 0 : utf8Encoder.encode(text).length;
}
