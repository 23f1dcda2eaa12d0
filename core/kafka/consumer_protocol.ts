/**
 * The metadata and assignments that consumers exchange in the classic protocol. A
 * classic group does not validate them, so they may be malformed.
 * ```
 * subscription  version i16 | count i32 x topic | user data | partitions (version 1)
 * assignment    version i16 | partitions | user data
 * partitions    count i32 x { topic | count i32 x i32 }
 * topic         length i16 | UTF-8
 * user data     length i32, or -1 for none | bytes
 * ```
 * Later versions append fields.
 */
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { EMPTY_BYTES } from "../bytes/bytes.ts";
import type { StoredMember } from "../cluster/groups/consumer_group_types.ts";
import { isProglogError } from "../errors.ts";

/** The protocol type of the groups whose members use these formats. */
export const CONSUMER_PROTOCOL = "consumer";

/** The partitions of one topic that are assigned to a member. */
export interface Assignment {
  readonly topic: string;
  readonly partitions: readonly number[];
}

/** The contents of Kafka's `ConsumerProtocolSubscription`. */
export interface ClassicSubscription {
  readonly topics: readonly string[];
  /** The partitions that a cooperative member keeps while it joins. */
  readonly owned: readonly Assignment[];
  readonly userData: Uint8Array;
}

const VERSION_BYTES = 2;
const COUNT_BYTES = 4;
const NULL_LENGTH = 0xffff_ffff;
const utf8Encoder = new TextEncoder();
const utf8Decoder = new TextDecoder();

/**
 * Returns the topics to which consumers subscribe, or undefined if the metadata of
 * one is unreadable.
 */
export function findSubscribedTopics(
  members: readonly StoredMember[],
): ReadonlySet<string> | undefined {
  const topics = new Set<string>();
  for (const { metadata } of members) {
    const names = tryRead(metadata, (reader) => readList(reader, readTopic));
    if (names === undefined) return undefined;
    for (const name of names) topics.add(name);
  }
  return topics;
}

/** Decodes a subscription. Returns undefined if it is unreadable. */
export function decodeSubscription(
  bytes: Uint8Array,
): ClassicSubscription | undefined {
  return tryRead(bytes, (reader, version) => ({
    topics: readList(reader, readTopic),
    userData: readUserData(reader),
    owned: version === 0 ? [] : readPartitions(reader),
  }));
}

/** Returns the size of the topic names in a subscription, or 0 if they are unreadable. */
export function measureTopicList(bytes: Uint8Array): number {
  return tryRead(bytes, (reader) => {
    let sizeBytes = 0;
    for (let count = reader.u32(); count > 0; count--) {
      sizeBytes += 2 + reader.raw(reader.u16()).length;
    }
    return sizeBytes;
  }) ?? 0;
}

/**
 * Returns a member whose subscription lists only the topics of its assignment. The
 * other fields, and an unreadable subscription, are unchanged.
 */
export function keepAssignedTopics(member: StoredMember): StoredMember {
  const { metadata, assignment } = member;
  const listBytes = measureTopicList(metadata);
  if (listBytes === 0) return member;
  const topics = decodeAssignment(assignment).map(({ topic }) => topic);
  const writer = new ByteWriter();
  writer.raw(metadata.subarray(0, VERSION_BYTES));
  writer.u32(topics.length);
  for (const topic of topics) writeTopic(writer, topic);
  writer.raw(metadata.subarray(VERSION_BYTES + COUNT_BYTES + listBytes));
  return { ...member, metadata: writer.finish() };
}

/** Encodes a subscription in version 1. */
export function encodeSubscription(
  { topics = [], owned = [], userData }: Partial<ClassicSubscription>,
): Uint8Array {
  const writer = new ByteWriter();
  writer.u16(1);
  writer.u32(topics.length);
  for (const topic of topics) writeTopic(writer, topic);
  writeUserData(writer, userData);
  writePartitions(writer, owned);
  return writer.finish();
}

/** Returns the partitions of a consumer, or none if its assignment is unreadable. */
export function decodeAssignment(bytes: Uint8Array): Assignment[] {
  return bytes.length === 0 ? [] : tryRead(bytes, readPartitions) ?? [];
}

/** Returns the user data of an assignment, or undefined if that is unreadable. */
export function decodeAssignmentUserData(
  bytes: Uint8Array,
): Uint8Array | undefined {
  if (bytes.length === 0) return EMPTY_BYTES;
  return tryRead(bytes, (reader) => {
    readPartitions(reader);
    return readUserData(reader);
  });
}

/** Encodes an assignment in version 0, which every consumer can read. */
export function encodeAssignment(
  assignments: readonly Assignment[],
  userData?: Uint8Array,
): Uint8Array {
  const writer = new ByteWriter();
  writer.u16(0);
  writePartitions(writer, assignments);
  writeUserData(writer, userData);
  return writer.finish();
}

/** Reads the fields after the version. Returns undefined if they are malformed. */
function tryRead<T>(
  bytes: Uint8Array,
  read: (reader: ByteReader, version: number) => T,
): T | undefined {
  try {
    const reader = new ByteReader(bytes, "the data of a consumer");
    return read(reader, reader.u16());
  } catch (error) {
    if (isProglogError(error, "corrupt")) return undefined;
    throw error;
  }
}

function readList<T>(
  reader: ByteReader,
  readItem: (reader: ByteReader) => T,
): T[] {
  const items: T[] = [];
  for (let count = reader.u32(); count > 0; count--) {
    items.push(readItem(reader));
  }
  return items;
}

function readTopic(reader: ByteReader): string {
  return utf8Decoder.decode(reader.raw(reader.u16()));
}

function readPartitions(reader: ByteReader): Assignment[] {
  return readList(reader, () => ({
    topic: readTopic(reader),
    partitions: readList(reader, () => reader.u32()).sort((a, b) => a - b),
  })).filter(({ partitions }) => partitions.length > 0);
}

function readUserData(reader: ByteReader): Uint8Array {
  const length = reader.u32();
  return length === NULL_LENGTH ? EMPTY_BYTES : reader.raw(length);
}

function writeTopic(writer: ByteWriter, topic: string): void {
  const bytes = utf8Encoder.encode(topic);
  writer.u16(bytes.length);
  writer.raw(bytes);
}

function writePartitions(
  writer: ByteWriter,
  assignments: readonly Assignment[],
): void {
  writer.u32(assignments.length);
  for (const { topic, partitions } of assignments) {
    writeTopic(writer, topic);
    writer.u32(partitions.length);
    for (const partition of partitions) writer.u32(partition);
  }
}

function writeUserData(
  writer: ByteWriter,
  bytes: Uint8Array | undefined,
): void {
  writer.u32(bytes?.length ?? NULL_LENGTH);
  if (bytes !== undefined) writer.raw(bytes);
}
