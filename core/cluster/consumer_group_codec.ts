/**
 * Encodes and decodes the commands and the state of the consumer groups section.
 * The layouts are permanent. A command is a one-byte operation and its fields:
 *
 *    1 commit          to the end: { group | count | count x commit }
 *    2 part            checksum u32 | position | bytes to the end
 *    3 save            checksum u32 | position | bytes to the end
 *    4 delete_offsets  group ID | to the end: { log ID }
 *    5 delete          group ID
 *    6 expire          idle before ms | to the end: { cursor name }
 *
 * The bytes of the "part" commands and of the "save" command that follows them
 * form `group | generation`, whose CRC-32 is the checksum. The section is:
 *
 *    count | count x { group | active ms | has generation u8 | [generation] |
 *                      count | count x commit }
 *    if a generation is incomplete: checksum u32 | bytes to the end
 *
 *    group       ID | cursor name | owner
 *    commit      log ID | is negative u8 | magnitude of the offset | metadata
 *    generation  ID u32 | protocol type | protocol | leader | count | count x member
 *    member      ID | is static u8 | [instance ID] | client ID | client host |
 *                session ms u32 | rebalance ms u32 | metadata | assignment
 *
 * Other numbers are varints. Strings and bytes are prefixed with their length as a
 * varint. In the section, a commit has the offset 0 unless it is negative.
 */
import { unreachable } from "../assert.ts";
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import type { LogId } from "../ids.ts";
import type {
  CommittedOffset,
  Generation,
  GroupIdentity,
  OffsetDetails,
  StoredGroup,
  StoredMember,
} from "./consumer_group_types.ts";

/** The offsets that one group commits. */
export interface GroupCommit {
  readonly group: GroupIdentity;
  readonly offsets: readonly CommittedOffset[];
}

/** A group and its new generation. */
export interface GroupGeneration {
  readonly group: GroupIdentity;
  readonly generation: Generation;
}

/** A slice of an encoded `GroupGeneration`. */
export interface GenerationPart {
  /** The checksum of the whole, which tells the parts of two generations apart. */
  readonly checksum: number;
  /** The total size of the preceding parts. */
  readonly position: number;
  readonly bytes: Uint8Array;
}

/** A command for the consumer groups section. */
export type ConsumerGroupCommand =
  | { readonly kind: "commit"; readonly commits: readonly GroupCommit[] }
  | GenerationPart & { readonly kind: "part" | "save" }
  | {
    readonly kind: "delete_offsets";
    readonly groupId: string;
    readonly logIds: readonly LogId[];
  }
  | { readonly kind: "delete"; readonly groupId: string }
  | {
    readonly kind: "expire";
    /** A group that was active at or after this time is kept. */
    readonly idleBeforeMs: number;
    readonly cursorNames: readonly string[];
  };

/** The contents of the section. */
export interface SectionContents {
  readonly groups: readonly StoredGroup[];
  /** The parts of a generation whose "save" command has not been applied. */
  readonly upload: Omit<GenerationPart, "position"> | undefined;
}

const KINDS = [
  "commit",
  "part",
  "save",
  "delete_offsets",
  "delete",
  "expire",
] as const;

const utf8Encoder = new TextEncoder();
const utf8Decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Encodes a command. */
export function encodeGroupCommand(command: ConsumerGroupCommand): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(KINDS.indexOf(command.kind) + 1);
  switch (command.kind) {
    case "commit":
      for (const { group, offsets } of command.commits) {
        writeIdentity(writer, group);
        writeOffsets(writer, offsets);
      }
      break;
    case "part":
    case "save":
      writer.u32(command.checksum);
      writer.varint(command.position);
      writer.raw(command.bytes);
      break;
    case "delete_offsets":
      writeString(writer, command.groupId);
      for (const logId of command.logIds) writer.varint(logId);
      break;
    case "delete":
      writeString(writer, command.groupId);
      break;
    case "expire":
      writer.varint(command.idleBeforeMs);
      for (const name of command.cursorNames) writeString(writer, name);
      break;
    default:
      return unreachable(command);
  }
  return writer.finish();
}

/** Decodes a command. Throws `corrupt` if it is malformed. */
export function decodeGroupCommand(bytes: Uint8Array): ConsumerGroupCommand {
  const reader = new ByteReader(bytes, "a consumer group command");
  const kind = KINDS[reader.u8() - 1] ?? reader.fail("its kind is unknown");
  switch (kind) {
    case "commit":
      return { kind, commits: readToEnd(reader, readGroupCommit) };
    case "part":
    case "save": {
      const checksum = reader.u32();
      const position = reader.varint();
      return { kind, checksum, position, bytes: copy(reader.rest()) };
    }
    case "delete_offsets": {
      const groupId = readString(reader);
      return { kind, groupId, logIds: readToEnd(reader, readLogId) };
    }
    case "delete": {
      const groupId = readString(reader);
      reader.end();
      return { kind, groupId };
    }
    case "expire": {
      const idleBeforeMs = reader.varint();
      return { kind, idleBeforeMs, cursorNames: readToEnd(reader, readString) };
    }
  }
}

/** Encodes the payload of the "part" and "save" commands. */
export function encodeGeneration(
  { group, generation }: GroupGeneration,
): Uint8Array {
  const writer = new ByteWriter();
  writeIdentity(writer, group);
  writeGeneration(writer, generation);
  return writer.finish();
}

/** Decodes the output of `encodeGeneration`. Throws `corrupt` if it is malformed. */
export function decodeGeneration(bytes: Uint8Array): GroupGeneration {
  const reader = new ByteReader(bytes, "a generation of a consumer group");
  const group = readIdentity(reader);
  const generation = readGeneration(reader);
  reader.end();
  return { group, generation };
}

/** Encodes the section. */
export function encodeSection({ groups, upload }: SectionContents): Uint8Array {
  const writer = new ByteWriter();
  writer.varint(groups.length);
  for (const group of groups) writeGroup(writer, group);
  if (upload !== undefined) {
    writer.u32(upload.checksum);
    writer.raw(upload.bytes);
  }
  return writer.finish();
}

/** Decodes the section. Throws `corrupt` if it is malformed. */
export function decodeSection(bytes: Uint8Array): SectionContents {
  const reader = new ByteReader(bytes, "the consumer groups");
  const groups = readList(reader, readGroup);
  const upload = reader.isAtEnd
    ? undefined
    : { checksum: reader.u32(), bytes: copy(reader.rest()) };
  return { groups, upload };
}

/** Returns the size of a string in UTF-8. */
export function utf8Bytes(text: string): number {
  return text === "" ? 0 : utf8Encoder.encode(text).length;
}

function writeGroup(writer: ByteWriter, group: StoredGroup): void {
  writeIdentity(writer, group);
  writer.varint(group.activeMs);
  writer.u8(group.generation === undefined ? 0 : 1);
  if (group.generation !== undefined) writeGeneration(writer, group.generation);
  const offsets = [...group.offsets].map((
    [logId, { negativeOffset, metadata }],
  ) => ({ logId, offset: negativeOffset, metadata }));
  writeOffsets(writer, offsets);
}

function readGroup(reader: ByteReader): StoredGroup {
  const identity = readIdentity(reader);
  const activeMs = reader.varint();
  const generation = reader.u8() === 0 ? undefined : readGeneration(reader);
  const offsets = new Map<LogId, OffsetDetails>();
  for (const { logId, offset, metadata } of readList(reader, readOffset)) {
    offsets.set(logId, { negativeOffset: offset, metadata });
  }
  return { ...identity, activeMs, generation, offsets };
}

function writeIdentity(writer: ByteWriter, group: GroupIdentity): void {
  writeString(writer, group.id);
  writeString(writer, group.cursorName);
  writeString(writer, group.owner);
}

function readIdentity(reader: ByteReader): GroupIdentity {
  return {
    id: readString(reader),
    cursorName: readString(reader),
    owner: readString(reader),
  };
}

function readGroupCommit(reader: ByteReader): GroupCommit {
  return { group: readIdentity(reader), offsets: readList(reader, readOffset) };
}

function writeOffsets(
  writer: ByteWriter,
  offsets: readonly CommittedOffset[],
): void {
  writer.varint(offsets.length);
  for (const { logId, offset, metadata } of offsets) {
    writer.varint(logId);
    writer.u8(offset < 0 ? 1 : 0);
    writer.varint(Math.abs(offset));
    writeString(writer, metadata);
  }
}

function readOffset(reader: ByteReader): CommittedOffset {
  const logId = readLogId(reader);
  const sign = reader.u8() === 0 ? 1 : -1;
  const offset = sign * reader.varint();
  if (!Number.isSafeInteger(offset)) reader.fail("an offset exceeds 2^53 - 1");
  return { logId, offset, metadata: readString(reader) };
}

function writeGeneration(writer: ByteWriter, generation: Generation): void {
  writer.u32(generation.id);
  writeString(writer, generation.protocolType);
  writeString(writer, generation.protocolName);
  writeString(writer, generation.leaderId);
  writer.varint(generation.members.length);
  for (const member of generation.members) writeMember(writer, member);
}

function readGeneration(reader: ByteReader): Generation {
  return {
    id: readInt32(reader),
    protocolType: readString(reader),
    protocolName: readString(reader),
    leaderId: readString(reader),
    members: readList(reader, readMember),
  };
}

function writeMember(writer: ByteWriter, member: StoredMember): void {
  writeString(writer, member.id);
  writer.u8(member.instanceId === undefined ? 0 : 1);
  if (member.instanceId !== undefined) writeString(writer, member.instanceId);
  writeString(writer, member.clientId);
  writeString(writer, member.clientHost);
  writer.u32(member.sessionTimeoutMs);
  writer.u32(member.rebalanceTimeoutMs);
  writeBytes(writer, member.metadata);
  writeBytes(writer, member.assignment);
}

function readMember(reader: ByteReader): StoredMember {
  return {
    id: readString(reader),
    instanceId: reader.u8() === 0 ? undefined : readString(reader),
    clientId: readString(reader),
    clientHost: readString(reader),
    sessionTimeoutMs: readInt32(reader),
    rebalanceTimeoutMs: readInt32(reader),
    metadata: copy(reader.raw(reader.varint())),
    assignment: copy(reader.raw(reader.varint())),
  };
}

function writeBytes(writer: ByteWriter, bytes: Uint8Array): void {
  writer.varint(bytes.length);
  writer.raw(bytes);
}

function writeString(writer: ByteWriter, text: string): void {
  if (text === "") writer.varint(0);
  else writeBytes(writer, utf8Encoder.encode(text));
}

function readString(reader: ByteReader): string {
  const length = reader.varint();
  return length === 0 ? "" : utf8Decoder.decode(reader.raw(length));
}

function readInt32(reader: ByteReader): number {
  return reader.u32() | 0;
}

function readLogId(reader: ByteReader): LogId {
  return reader.varint() as LogId;
}

function readList<T>(reader: ByteReader, read: (reader: ByteReader) => T): T[] {
  const items: T[] = [];
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    items.push(read(reader));
  }
  return items;
}

function readToEnd<T>(
  reader: ByteReader,
  read: (reader: ByteReader) => T,
): T[] {
  const items: T[] = [];
  while (!reader.isAtEnd) items.push(read(reader));
  return items;
}

/** Copies a view, so that the state does not retain the buffer of an entry. */
function copy(view: Uint8Array): Uint8Array {
  return new Uint8Array(view);
}
