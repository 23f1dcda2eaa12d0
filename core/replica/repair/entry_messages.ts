/**
 * Messages by which a replica asks another one for entries that are damaged on
 * its own disk. They travel beside Raft's, on the same links, and Raft knows
 * nothing of them. Permanent; numbers are big-endian.
 *
 *   +-------------+---------+----------+-----------+---------+--------+------+
 *   | 0xe1, once  | kind u8 | group text | from text | to text | id u64 | body |
 *   +-------------+---------+----------+-----------+---------+--------+------+
 *
 *   0xe1  "entries, version 1"; Raft's messages begin with small numbers
 *   text  length u8, UTF-8
 *
 *   1 entry_request   first u64 | last u64 | anchor index u64 | anchor term u64
 *   2 entry_response  outcome u8 | raw entries, which begin with the first
 *
 *   outcome  0 entries, 1 damaged here too, 2 another history, 3 not here
 *
 * In the place of entries that are not here because no log needs them any more,
 * there is the state with which the log begins (core/cluster/applied_state.ts).
 */
import { logIndex, term } from "../../ids.ts";
import type { LogIndex } from "../../ids.ts";
import type { DamageAnchor } from "../../log/damage.ts";
import { ByteReader, ByteWriter } from "../../byte_codec.ts";
import type { NodeId } from "../../raft/configuration.ts";

const VERSION_BYTE = 0xe1;
const KINDS = [undefined, "entry_request", "entry_response"] as const;
const OUTCOMES = ["entries", "damaged", "another_history", "not_here"] as const;

interface Envelope {
  readonly group: string;
  readonly from: NodeId;
  readonly to: NodeId;
  /** Of the request; the answer has the same. */
  readonly id: number;
}

export interface EntryRequest extends Envelope {
  readonly kind: "entry_request";
  readonly first: LogIndex;
  readonly last: LogIndex;
  /** Only who has this entry has the same entries before it. */
  readonly anchor: Pick<DamageAnchor, "index" | "term">;
}

export interface EntryResponse extends Envelope {
  readonly kind: "entry_response";
  readonly outcome: typeof OUTCOMES[number];
  /** Not checked. With "not_here", a state or nothing. */
  readonly raw: Uint8Array;
}

export type EntryMessage = EntryRequest | EntryResponse;

/** Whether bytes of a peer are one of these messages; any other is Raft's. */
export function isEntryMessage(bytes: Uint8Array): boolean {
  return bytes[0] === VERSION_BYTE;
}

export function encodeEntryMessage(message: EntryMessage): Uint8Array[] {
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
  writer.u8(OUTCOMES.indexOf(message.outcome));
  return [writer.finish(), message.raw];
}

/** Throws `corrupt` on anything that `encodeEntryMessage` cannot have made. */
export function decodeEntryMessage(bytes: Uint8Array): EntryMessage {
  const reader = new ByteReader(bytes, "a message about entries");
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
  const outcome = OUTCOMES[reader.u8()] ??
    reader.fail("the outcome is unknown");
  return { ...envelope, kind, outcome, raw: reader.rest() };
}
