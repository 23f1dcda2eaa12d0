/**
 * The commands and the stored state of the consumer groups section. The layouts
 * are permanent.
 */
import type { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import { readList, writeList } from "../../bytes/byte_steps.ts";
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
} from "../../bytes/layout.ts";
import type { LogId } from "../../ids.ts";
import type { Steps } from "../../timing/steps.ts";
import type {
  CommittedOffset,
  Generation,
  GroupIdentity,
  OffsetDetails,
  StoredGroup,
  StoredMember,
} from "./consumer_group_types.ts";
import type { GenerationChange } from "./generation_changes.ts";
import { LOG_ID } from "../logs/log_commands.ts";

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
    // A length below 128 is one byte in both encodings, and `text` does not allocate.
    if (3 * text.length < 128) writer.text(text);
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

const OFFSET: Layout<CommittedOffset> = struct({
  logId: LOG_ID,
  offset: SIGNED_OFFSET,
  metadata: STRING,
});

/** The layout of a `GroupCommit`. */
export const GROUP_COMMIT: Layout<GroupCommit> = struct({
  group: struct(IDENTITY_FIELDS),
  offsets: list(OFFSET),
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

const GENERATION_FIELDS = {
  id: INT32,
  protocolType: STRING,
  protocolName: STRING,
  leaderId: STRING,
} as const;

const GENERATION: Layout<Generation> = struct({
  ...GENERATION_FIELDS,
  members: list(MEMBER),
});

/** The concatenated bytes of the "part" commands and of the "save" command after them. */
const GROUP_GENERATION: Layout<GroupGeneration> = struct({
  group: struct(IDENTITY_FIELDS),
  generation: GENERATION,
  /** Present in a patch. */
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
  /** Like "commit", but only for groups that are unused. */
  import: variant(7, { commits: listToEnd(GROUP_COMMIT) }),
});

/** The start of a stored group. The members of its generation and its offsets follow. */
const GROUP_HEADER = struct({
  ...IDENTITY_FIELDS,
  activeMs: varint,
  generation: optional(struct(GENERATION_FIELDS)),
});

/** The end of the section, after the list of groups: an incomplete generation, if any. */
export const UPLOAD: Layout<Omit<GenerationPart, "position"> | undefined> =
  trailing(struct({ checksum: u32, bytes: REMAINING_BYTES }));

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

/** Writes a group of the section. */
export function* writeGroup(writer: ByteWriter, group: StoredGroup): Steps {
  const { generation, offsets } = group;
  GROUP_HEADER.write(writer, group);
  if (generation) yield* writeList(writer, MEMBER, generation.members);
  writer.varint(offsets.size);
  for (const [logId, { negativeOffset, metadata }] of offsets) {
    OFFSET.write(writer, { logId, offset: negativeOffset, metadata });
    yield;
  }
}

/** Reads the output of `writeGroup`. Throws `corrupt` if it is malformed. */
export function* readGroup(reader: ByteReader): Steps<StoredGroup> {
  const { id, cursorName, owner, activeMs, generation } = GROUP_HEADER.read(
    reader,
  );
  const members: StoredMember[] = [];
  if (generation) yield* readList(reader, MEMBER, (row) => members.push(row));
  const offsets = new Map<LogId, OffsetDetails>();
  yield* readList(reader, OFFSET, ({ logId, offset, metadata }) => {
    offsets.set(logId, { negativeOffset: offset, metadata });
  });
  return {
    id,
    cursorName,
    owner,
    activeMs,
    generation: generation && { ...generation, members },
    offsets,
  };
}
