/**
 * Bytes of a replica's state file: the slot with term, vote and identity, and
 * the hint. Checks what it reads; knows no file.
 *
 *   slot, 1024 bytes                      hint, 16 bytes
 *    0  4  magic "plv", version 2          0  4  magic "plh", version 1
 *    4  4  crc: CRC-32 of bytes 8..1024    4  4  crc: CRC-32 of bytes 8..16
 *    8  8  generation, grows by 1          8  8  commit index
 *   16  8  term
 *   24  1  length of the own id, then the id in UTF-8 (to 255 bytes)
 *  280  1  1: it may have forgotten what it acknowledged; 2: it acknowledges what
 *          is not synced; 3: both
 *  512  1  length of the id voted for, 0 for none, then the id in UTF-8
 *
 * Numbers are big-endian. Permanent.
 */
import {
  allocateWindow,
  type ByteWindow,
  readText,
  readU64,
  writeText,
  writeU64,
} from "../bytes.ts";
import { crc32 } from "../crc32.ts";
import { detectOtherVersion } from "../format_version.ts";
import { term } from "../ids.ts";
import type { NodeId } from "../raft/configuration.ts";
import type { HardState } from "../raft/ready.ts";

export const SLOT_BYTES = 1024;
export const HINT_BYTES = 16;
export const SLOT_MAGIC = 0x706c7602;
/** Version 1 knew no doubts: it has zeros there. */
const SLOT_MAGIC_1 = 0x706c7601;
const HINT_MAGIC = 0x706c6801;
const ID_AT = 24;
const DOUBT_AT = 280;
const VOTE_AT = 512;

/** Why entries that were acknowledged may be missing. */
const DOUBTFUL = 1;
const UNSYNCED = 2;

export interface Slot extends HardState {
  readonly generation: number;
  readonly nodeId: NodeId;
  /**
   * What is acknowledged is not synced: without an orderly end after it the
   * memory is in doubt.
   */
  readonly isUnsynced: boolean;
}

export function encodeSlot(slot: Slot): Uint8Array {
  const window = allocateWindow(SLOT_BYTES);
  const { bytes, view } = window;
  view.setUint32(0, SLOT_MAGIC);
  writeU64(view, 8, slot.generation);
  writeU64(view, 16, slot.term);
  writeText(window, ID_AT, slot.nodeId);
  const doubt = (slot.memory === "doubtful" ? DOUBTFUL : 0) +
    (slot.isUnsynced ? UNSYNCED : 0);
  view.setUint8(DOUBT_AT, doubt);
  writeText(window, VOTE_AT, slot.votedFor ?? "");
  view.setUint32(4, crc32(bytes.subarray(8)));
  return bytes;
}

export function decodeSlot(window: ByteWindow): Slot | undefined {
  const { bytes, view } = window;
  const magic = view.getUint32(0);
  if (magic !== SLOT_MAGIC && magic !== SLOT_MAGIC_1) return undefined;
  if (view.getUint32(4) !== crc32(bytes.subarray(8))) return undefined;
  const votedFor = readText(window, VOTE_AT);
  return {
    generation: readU64(view, 8),
    term: term(readU64(view, 16)),
    nodeId: readText(window, ID_AT),
    votedFor: votedFor === "" ? undefined : votedFor,
    memory: (view.getUint8(DOUBT_AT) & DOUBTFUL) === 0 ? "whole" : "doubtful",
    isUnsynced: (view.getUint8(DOUBT_AT) & UNSYNCED) !== 0,
  };
}

/** The version of a slot of another one, which is whole. */
export function otherSlotVersion({ bytes, view }: ByteWindow) {
  return view.getUint32(4) === crc32(bytes.subarray(8))
    ? detectOtherVersion(bytes, SLOT_MAGIC)
    : undefined;
}

/** 0 when it cannot be believed. */
export function decodeHint({ bytes, view }: ByteWindow): number {
  if (view.getUint32(0) !== HINT_MAGIC) return 0;
  if (view.getUint32(4) !== crc32(bytes.subarray(8))) return 0;
  return readU64(view, 8);
}

export function encodeHint(commitIndex: number): Uint8Array {
  const { bytes, view } = allocateWindow(HINT_BYTES);
  view.setUint32(0, HINT_MAGIC);
  writeU64(view, 8, commitIndex);
  view.setUint32(4, crc32(bytes.subarray(8)));
  return bytes;
}
