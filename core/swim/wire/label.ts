/**
 * Encodes and checks the optional label that separates the traffic of different
 * clusters. Its header precedes all other data and consists of type byte 244, a
 * one-byte length and the label.
 */
import { assert } from "../../assert.ts";
import { EMPTY_BYTES, equalBytes } from "../../bytes/bytes.ts";
import { MESSAGE_TYPE } from "./swim_messages.ts";

const LABEL_BYTES_MAX = 255;

/** Returns the header for a label, which is empty if the label is empty. */
export function encodeLabel(label: Uint8Array): Uint8Array {
  if (label.length === 0) return EMPTY_BYTES;
  assert(
    label.length <= LABEL_BYTES_MAX,
    `A label of ${label.length} bytes is too long`,
  );
  return Uint8Array.from([MESSAGE_TYPE.hasLabel, label.length, ...label]);
}

/**
 * The result of checking a label. `headerBytes` is the size of the header to
 * skip.
 */
export type LabelCheck =
  | { readonly kind: "match"; readonly headerBytes: number }
  | { readonly kind: "incomplete" }
  | { readonly kind: "mismatch" };

/**
 * Compares the label at the start of `bytes`, or its absence, with the expected
 * `label`.
 */
export function checkLabel(bytes: Uint8Array, label: Uint8Array): LabelCheck {
  if (bytes.length === 0) return { kind: "incomplete" };
  if (bytes[0] !== MESSAGE_TYPE.hasLabel) {
    if (label.length > 0) return { kind: "mismatch" };
    return { kind: "match", headerBytes: 0 };
  }
  if (bytes.length < 2 || bytes.length < 2 + bytes[1]!) {
    return { kind: "incomplete" };
  }
  const received = bytes.subarray(2, 2 + bytes[1]!);
  if (label.length === 0 || !equalBytes(received, label)) {
    return { kind: "mismatch" };
  }
  return { kind: "match", headerBytes: 2 + received.length };
}
