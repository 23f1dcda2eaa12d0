/**
 * The entries of ledgers (net/service/ledger), in commands and as records. The layouts
 * are permanent. A record has the entry's key, and this value:
 * ```
 * expiry + 1, or 0 for none | count x offset | the entry's value
 * ```
 */
import { ByteWriter } from "../../bytes/byte_codec.ts";
import {
  decode,
  list,
  optionalVarint,
  remainingBytes,
  struct,
  type ValueOf,
  varint,
} from "../../bytes/layout.ts";
import { encodeRecords } from "../../log/record/record.ts";
import type { EntryChange } from "./commands.ts";

/** The layout of the value of a ledger's record. */
export const STORED_VALUE = struct({
  /** The time of expiry on the clock of the producer table. */
  expiresAtMs: optionalVarint,
  offsets: list(varint),
  value: remainingBytes,
});

/** The facts of an applied write that are stamped on its entries. */
export interface Decision {
  readonly clockMs: number;
  /** The offsets of the write's result. */
  readonly offsets: readonly number[];
  /** The offset of the first record of each append. */
  readonly baseOffsets: readonly number[];
}

/** Returns the records of some entries of an applied write. */
export function stampEntries(
  entries: readonly EntryChange[],
  decision: Decision,
): Uint8Array {
  const writer = new ByteWriter();
  return encodeRecords(entries.map((entry) => ({
    key: entry.key,
    value: stampValue(writer, entry, decision),
  })));
}

function stampValue(
  writer: ByteWriter,
  { value, ttlMs, stamp }: EntryChange,
  { clockMs, offsets: result, baseOffsets }: Decision,
): Uint8Array {
  if (stamp.kind === "copy") return value;
  const expiresAtMs = ttlMs === undefined ? undefined : clockMs + ttlMs;
  let offsets = stamp.kind === "result" ? result : [];
  if (stamp.kind === "record") {
    offsets = [(baseOffsets[stamp.append] ?? 0) + stamp.record];
  }
  STORED_VALUE.write(writer, { expiresAtMs, offsets, value });
  return writer.drain();
}

/** Decodes the value of a ledger's record. Throws `corrupt` if it is malformed. */
export function decodeStoredValue(
  bytes: Uint8Array,
): ValueOf<typeof STORED_VALUE> {
  return decode(STORED_VALUE, bytes, "an entry of a ledger");
}
