/**
 * Encodes the position of a reader of a topic as the token that the reader sends
 * back. A server keeps no state between requests. The token is base64 of:
 * ```
 * version | flags | cluster | topic ID | partition count | last log ID | base time
 *   | count x { [skipped partitions] | offset | [unread offsets] | time
 *   | [offsets up to the clean offset] } | CRC-32
 * ```
 * The cluster and the checksum have 4 bytes, and all other fields are varints.
 */
import { ByteReader, ByteWriter } from "../../../core/bytes/byte_codec.ts";
import { crc32 } from "../../../core/bytes/crc32.ts";
import { ProglogError } from "../../../core/errors.ts";
import { PARTITION_COUNT_MAX } from "../../../core/limits.ts";

const VERSION = 1;
const SELECTIVE_FLAG = 1;
const STOPS_AT_END_FLAG = 2;
/** The clean offsets are known. Without the next flag, no reader is before its clean offset. */
const KNOWS_CLEAN_FLAG = 4;
const BEFORE_CLEAN_FLAG = 8;
const CHECKSUM_BYTES = 4;

/** The progress of a reader in one partition. */
export interface PartitionPosition {
  readonly partition: number;
  /** The next offset to read. */
  offset: number;
  /** The offset at which the reader stops, or Infinity. */
  readonly endOffset: number;
  /**
   * A lower bound on the append time of the next record, or 0 if none is known.
   * It lets a request skip the partitions whose turn has not come.
   */
  timeMs: number;
  /** The offset below which the reader needs no tombstone, once it is known. */
  cleanOffset?: number | undefined;
}

/** The progress of a reader in a topic. */
export interface TopicPosition {
  /** The checksum of the cluster's ID, or 0. A restored cluster reuses the IDs of logs. */
  readonly cluster: number;
  readonly topicId: number;
  /** The number of partitions of the topic, and the log of the last one. */
  readonly partitionCount: number;
  readonly lastLogId: number;
  /** Whether the reader selected its partitions, and so ignores new ones. */
  readonly isSelective: boolean;
  readonly stopsAtEnd: boolean;
  /** The partitions that are read, in ascending order. */
  readonly partitions: readonly PartitionPosition[];
}

/** Returns the token of a position. */
export function encodePosition(position: TopicPosition): string {
  const { isSelective, stopsAtEnd, partitions } = position;
  const baseMs = partitions.reduce(
    (max, { timeMs }) => Math.max(max, timeMs),
    0,
  );
  const knowsClean = partitions.every(({ offset, cleanOffset }) =>
    cleanOffset !== undefined || offset === 0
  );
  const isBeforeClean = partitions.some(({ offset, cleanOffset = 0 }) =>
    offset < cleanOffset
  );
  const writer = new ByteWriter();
  writer.varint(VERSION);
  writer.varint(
    (isSelective ? SELECTIVE_FLAG : 0) | (stopsAtEnd ? STOPS_AT_END_FLAG : 0) |
      (knowsClean ? KNOWS_CLEAN_FLAG : 0) |
      (isBeforeClean ? BEFORE_CLEAN_FLAG : 0),
  );
  writer.u32(position.cluster);
  writer.varint(position.topicId);
  writer.varint(position.partitionCount);
  writer.varint(position.lastLogId);
  writer.varint(baseMs);
  writer.varint(partitions.length);
  let nextPartition = 0;
  for (
    const { partition, offset, endOffset, timeMs, cleanOffset = 0 }
      of partitions
  ) {
    if (isSelective) writer.varint(partition - nextPartition);
    nextPartition = partition + 1;
    writer.varint(offset);
    if (stopsAtEnd) writer.varint(Math.max(0, endOffset - offset));
    writer.varint(timeMs === 0 ? 0 : baseMs - timeMs + 1);
    if (isBeforeClean) writer.varint(Math.max(0, cleanOffset - offset));
  }
  writer.u32(crc32(writer.finish()));
  return writer.finish().toBase64();
}

/** Returns the position of a token. Throws `invalid_argument`. */
export function decodePosition(token: string): TopicPosition {
  try {
    const bytes = Uint8Array.fromBase64(token);
    const reader = new ByteReader(bytes, "a position");
    const position = readPosition(reader);
    if (reader.u32() !== crc32(bytes.subarray(0, -CHECKSUM_BYTES))) {
      reader.fail("the checksum differs");
    }
    reader.end();
    return position;
  } catch (cause) {
    throw new ProglogError(
      "invalid_argument",
      "Invalid position: expected the unchanged position of an earlier response",
      { cause },
    );
  }
}

function readPosition(reader: ByteReader): TopicPosition {
  const readNumber = (max: number = Number.MAX_SAFE_INTEGER): number => {
    const value = reader.varint();
    return value <= max ? value : reader.fail(`${value} is out of range`);
  };
  if (reader.varint() !== VERSION) reader.fail("the version is unknown");
  const flags = reader.varint();
  const isSelective = (flags & SELECTIVE_FLAG) !== 0;
  const stopsAtEnd = (flags & STOPS_AT_END_FLAG) !== 0;
  const cluster = reader.u32();
  const topicId = readNumber();
  const partitionCount = readNumber(PARTITION_COUNT_MAX);
  const lastLogId = readNumber();
  const baseMs = readNumber();
  const partitions: PartitionPosition[] = [];
  let partition = -1;
  for (let count = readNumber(partitionCount); count > 0; count--) {
    partition += 1 + (isSelective ? readNumber() : 0);
    if (partition >= partitionCount) reader.fail("a partition is unknown");
    const offset = readNumber();
    const endOffset = stopsAtEnd
      ? offset + readNumber(Number.MAX_SAFE_INTEGER - offset)
      : Infinity;
    const age = readNumber(baseMs);
    const timeMs = age === 0 ? 0 : baseMs - age + 1;
    const cleanOffset = flags & BEFORE_CLEAN_FLAG
      ? offset + readNumber(Number.MAX_SAFE_INTEGER - offset)
      : offset;
    partitions.push({
      partition,
      offset,
      endOffset,
      timeMs,
      ...(flags & KNOWS_CLEAN_FLAG && { cleanOffset }),
    });
  }
  const topic = { cluster, topicId, partitionCount, lastLogId };
  return { ...topic, isSelective, stopsAtEnd, partitions };
}
