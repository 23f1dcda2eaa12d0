/**
 * Wire format of the repair messages, with which a replica fetches intact
 * copies of damaged entries, and packs and manifests, from a peer. They share Raft's connections but
 * bypass Raft. The format is permanent. Numbers are big-endian.
 *
 *   +---------+---------+------------+-----------+---------+--------+------+
 *   | 0xe1 u8 | kind u8 | group text | from text | to text | id u64 | body |
 *   +---------+---------+------------+-----------+---------+--------+------+
 *
 *   0xe1  "entries, version 1"; Raft messages start with a small version number
 *   text  length u8, UTF-8
 *
 *   1 entry_request   first u64 | last u64 | anchor index u64 | anchor term u64
 *   2 entry_response  outcome u8 | raw entries, starting with `first`
 *   3 file_request    name text | position u64 | length u32
 *   4 file_response   state u8 (0 not found, 1 found, 2 dead) | bytes
 *
 *   outcome  0 entries, 1 also damaged, 2 logs diverge, 3 not available,
 *            4 packed
 *
 * If the entries were dropped because they hold no live records, the response
 * carries the snapshot from which the peer's log starts (its base snapshot)
 * instead (core/cluster/applied_state.ts). With the outcome "packed", some live
 * records are in packs, and the index of the peer's manifest, as a u64, precedes
 * the snapshot. Kinds 3 and 4 and outcome 4 are sent only from feature level 4.
 */
import { logIndex, term } from "../../ids.ts";
import type { LogIndex } from "../../ids.ts";
import type { DamageAnchor } from "../../log/damage.ts";
import { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import type { NodeId } from "../../raft/configuration.ts";

const VERSION_BYTE = 0xe1;
/** The message kinds, indexed by their wire value. */
const KINDS = [
  undefined,
  "entry_request",
  "entry_response",
  "file_request",
  "file_response",
] as const;
/** The response outcomes, indexed by their wire value. */
const OUTCOMES = [
  "entries",
  "damaged",
  "diverged",
  "not_available",
  "packed",
] as const;

/** The states of a requested file, indexed by their wire value. */
const FILE_STATES = ["not_found", "found", "dead"] as const;

/** The fields common to requests and responses. */
interface Envelope {
  readonly group: string;
  readonly from: NodeId;
  readonly to: NodeId;
  /** The request ID, which the response echoes. */
  readonly id: number;
}

/** A request for the entries from `first` to `last`, inclusive. */
export interface RepairRequest extends Envelope {
  readonly kind: "entry_request";
  readonly first: LogIndex;
  readonly last: LogIndex;
  /**
   * An entry that the peer must have. By the Log Matching property, its earlier
   * entries are then identical to the requester's.
   */
  readonly anchor: Pick<DamageAnchor, "index" | "term">;
}

/** The response to a `RepairRequest`. */
export interface RepairResponse extends Envelope {
  readonly kind: "entry_response";
  readonly outcome: typeof OUTCOMES[number];
  /**
   * The encoded entries, which have not been validated. If the outcome is
   * "not_available", it holds the peer's encoded base snapshot or is empty.
   */
  readonly raw: Uint8Array;
  /** The last entry that the peer's packs cover, if the outcome is "packed". */
  readonly packedIndex?: LogIndex;
}

/** A request for a range of a pack or manifest. */
export interface FileRequest extends Envelope {
  readonly kind: "file_request";
  readonly name: string;
  readonly position: number;
  readonly length: number;
}

/** The response to a `FileRequest`. */
export interface FileResponse extends Envelope {
  readonly kind: "file_response";
  /** "dead" means that the peer removed the pack, whose records were all deleted. */
  readonly state: typeof FILE_STATES[number];
  /** The range, which is shorter than requested only at the end of a manifest. */
  readonly bytes: Uint8Array;
}

/** A repair request or response. */
export type RepairMessage =
  | RepairRequest
  | RepairResponse
  | FileRequest
  | FileResponse;

/** Reports whether `bytes` is a repair message rather than a Raft message. */
export function isRepairMessage(bytes: Uint8Array): boolean {
  return bytes[0] === VERSION_BYTE;
}

/** Encodes a message as a list of buffers to be sent in order. */
export function encodeRepairMessage(message: RepairMessage): Uint8Array[] {
  const writer = new ByteWriter();
  writer.u8(VERSION_BYTE);
  writer.u8(KINDS.indexOf(message.kind));
  writer.text(message.group);
  writer.text(message.from);
  writer.text(message.to);
  writer.u64(message.id);
  if (message.kind === "entry_request") {
    writer.u64(message.first);
    writer.u64(message.last);
    writer.u64(message.anchor.index);
    writer.u64(message.anchor.term);
    return [writer.finish()];
  }
  if (message.kind === "file_request") {
    writer.text(message.name);
    writer.u64(message.position);
    writer.u32(message.length);
    return [writer.finish()];
  }
  if (message.kind === "file_response") {
    writer.u8(FILE_STATES.indexOf(message.state));
    return [writer.finish(), message.bytes];
  }
  writer.u8(OUTCOMES.indexOf(message.outcome));
  if (message.outcome === "packed") writer.u64(message.packedIndex ?? 0);
  return [writer.finish(), message.raw];
}

/** Decodes a repair message. Throws `corrupt` if it is malformed. */
export function decodeRepairMessage(bytes: Uint8Array): RepairMessage {
  const reader = new ByteReader(bytes, "a repair message");
  const version = reader.u8();
  if (version !== VERSION_BYTE) reader.fail(`version ${version} is unknown`);
  const kind = KINDS[reader.u8()] ?? reader.fail("the kind is unknown");
  const envelope = {
    group: reader.text(),
    from: reader.text(),
    to: reader.text(),
    id: reader.u64(),
  };
  if (kind === "entry_request") {
    const first = logIndex(reader.u64());
    const last = logIndex(reader.u64());
    const anchor = { index: logIndex(reader.u64()), term: term(reader.u64()) };
    reader.end();
    return { ...envelope, kind, first, last, anchor };
  }
  if (kind === "file_request") {
    const name = reader.text();
    const range = { position: reader.u64(), length: reader.u32() };
    reader.end();
    return { ...envelope, kind, name, ...range };
  }
  if (kind === "file_response") {
    const state = FILE_STATES[reader.u8()] ??
      reader.fail("the state is unknown");
    return { ...envelope, kind, state, bytes: reader.rest() };
  }
  const outcome = OUTCOMES[reader.u8()] ??
    reader.fail("the outcome is unknown");
  const packed = outcome === "packed" &&
    { packedIndex: logIndex(reader.u64()) };
  return { ...envelope, kind, outcome, ...packed, raw: reader.rest() };
}
