/**
 * Encodes and decodes the two structures in a replica's state file: the slot, a
 * fixed-size record of the Raft term, vote and node ID, and the hint, the last
 * known commit index. The caller does the file I/O.
 *
 *   slot, 1024 bytes                      hint, 16 bytes
 *    0  4  magic "plv", version 2          0  4  magic "plh", version 1
 *    4  4  crc: CRC-32 of bytes 8..1024    4  4  crc: CRC-32 of bytes 8..16
 *    8  8  generation, increases by 1      8  8  commit index
 *   16  8  term
 *   24  1  length of the node ID, then the ID in UTF-8 (up to 255 bytes)
 *  280  1  flags: 1 = acknowledged entries may have been lost,
 *                 2 = entries are acknowledged before they are synced
 *  288  8  saved commit index, 0 for none
 *  296     forced elections (core/raft/forced_elections_codec.ts)
 *  512  1  length of the ID voted for, 0 for none, then the ID in UTF-8
 *
 * Numbers are big-endian. The layout is permanent. A stored slot may have zeros in
 * place of the saved commit index and the forced elections, which mean none.
 */
import {
  allocateWindow,
  type ByteWindow,
  readText,
  readU64,
  writeText,
  writeU64,
} from "../bytes/bytes.ts";
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { crc32 } from "../bytes/crc32.ts";
import { detectOtherVersion } from "../bytes/format_version.ts";
import { term } from "../ids.ts";
import type { NodeId } from "../raft/configuration.ts";
import {
  readForcedElections,
  writeForcedElections,
} from "../raft/forced_elections_codec.ts";
import type { HardState } from "../raft/ready.ts";

/** Size of a slot. */
export const SLOT_BYTES = 1024;
/** Size of the commit index hint. */
export const HINT_BYTES = 16;
/** The magic number and current format version of a slot. */
export const SLOT_MAGIC = 0x706c7602;
/** The magic number of version 1, in which the flags byte is always zero. */
const SLOT_MAGIC_V1 = 0x706c7601;
const HINT_MAGIC = 0x706c6801;
const NODE_ID_OFFSET = 24;
const FLAGS_OFFSET = 280;
const COMMIT_INDEX_OFFSET = 288;
const FORCED_ELECTIONS_OFFSET = 296;
const VOTE_OFFSET = 512;

/**
 * The flag for a node that may have lost acknowledged entries. The public
 * `HardState` type represents it as `memory: "doubtful"`, and its absence as
 * `memory: "whole"`.
 */
const FLAG_MAY_HAVE_LOST_ENTRIES = 1;
/** The flag for a node that acknowledges entries before it syncs them. */
const FLAG_UNSYNCED = 2;

/** The contents of a slot: Raft's hard state and the ID of the local node. */
export interface Slot extends HardState {
  /**
   * A counter that increases with each write. The state file has two slots, and
   * the one with the higher generation is current.
   */
  readonly generation: number;
  readonly nodeId: NodeId;
  /**
   * Whether the node acknowledges entries before syncing them. If so, it may
   * have lost entries after an unclean shutdown.
   */
  readonly isUnsynced: boolean;
  /**
   * A lower bound on the commit index that survives a torn write of the hint,
   * or 0 if none has been saved.
   */
  readonly commitIndex: number;
}

/** Encodes a slot. */
export function encodeSlot(slot: Slot): Uint8Array {
  const window = allocateWindow(SLOT_BYTES);
  const { bytes, view } = window;
  view.setUint32(0, SLOT_MAGIC);
  writeU64(view, 8, slot.generation);
  writeU64(view, 16, slot.term);
  writeText(window, NODE_ID_OFFSET, slot.nodeId);
  const flags = (slot.memory === "doubtful" ? FLAG_MAY_HAVE_LOST_ENTRIES : 0) +
    (slot.isUnsynced ? FLAG_UNSYNCED : 0);
  view.setUint8(FLAGS_OFFSET, flags);
  writeU64(view, COMMIT_INDEX_OFFSET, slot.commitIndex);
  const elections = new ByteWriter();
  writeForcedElections(elections, slot.forcedElections);
  bytes.set(elections.finish(), FORCED_ELECTIONS_OFFSET);
  writeText(window, VOTE_OFFSET, slot.votedFor ?? "");
  view.setUint32(4, crc32(bytes.subarray(8)));
  return bytes;
}

/**
 * Decodes a slot. Returns undefined if its magic number or checksum is invalid.
 */
export function decodeSlot(window: ByteWindow): Slot | undefined {
  const { bytes, view } = window;
  const magic = view.getUint32(0);
  if (magic !== SLOT_MAGIC && magic !== SLOT_MAGIC_V1) return undefined;
  if (view.getUint32(4) !== crc32(bytes.subarray(8))) return undefined;
  const votedFor = readText(window, VOTE_OFFSET);
  const elections = bytes.subarray(FORCED_ELECTIONS_OFFSET, VOTE_OFFSET);
  return {
    generation: readU64(view, 8),
    term: term(readU64(view, 16)),
    nodeId: readText(window, NODE_ID_OFFSET),
    votedFor: votedFor === "" ? undefined : votedFor,
    memory: (view.getUint8(FLAGS_OFFSET) & FLAG_MAY_HAVE_LOST_ENTRIES) === 0
      ? "whole"
      : "doubtful",
    isUnsynced: (view.getUint8(FLAGS_OFFSET) & FLAG_UNSYNCED) !== 0,
    commitIndex: readU64(view, COMMIT_INDEX_OFFSET),
    ...readForcedElections(new ByteReader(elections, "a state slot"), Infinity),
  };
}

/**
 * Returns the format version of a slot if its checksum is valid and the version
 * is not the current one, or undefined otherwise.
 */
export function detectOtherSlotVersion({ bytes, view }: ByteWindow) {
  return view.getUint32(4) === crc32(bytes.subarray(8))
    ? detectOtherVersion(bytes, SLOT_MAGIC)
    : undefined;
}

/** Returns the commit index in a hint, or 0 if the hint is invalid. */
export function decodeHint({ bytes, view }: ByteWindow): number {
  if (view.getUint32(0) !== HINT_MAGIC) return 0;
  if (view.getUint32(4) !== crc32(bytes.subarray(8))) return 0;
  return readU64(view, 8);
}

/** Encodes a commit index as a hint. */
export function encodeHint(commitIndex: number): Uint8Array {
  const { bytes, view } = allocateWindow(HINT_BYTES);
  view.setUint32(0, HINT_MAGIC);
  writeU64(view, 8, commitIndex);
  view.setUint32(4, crc32(bytes.subarray(8)));
  return bytes;
}
