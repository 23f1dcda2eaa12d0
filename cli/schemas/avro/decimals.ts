/** Converts between Avro's decimals and their unscaled, big-endian two's complement. */
import { formatScaledInteger, parseScaledInteger } from "../exact_numbers.ts";
import { DECIMAL_DIGITS_MAX } from "../limits.ts";
import type { DecimalType } from "./types.ts";

/** The most bytes that a `number` holds exactly. */
const NUMBER_BYTES_MAX = 6;

/** Returns the text of a decimal, or undefined if it exceeds its precision. */
export function formatDecimal(
  bytes: Uint8Array,
  { precision, scale }: DecimalType,
): string | undefined {
  if (bytes.length > DECIMAL_DIGITS_MAX) return undefined;
  const unscaled = readTwosComplement(bytes);
  if (countDigits(unscaled) > precision) return undefined;
  return formatScaledInteger(unscaled, scale);
}

/**
 * Returns the bytes of a decimal, or undefined if it does not fit without rounding. They
 * are as few as possible unless the type has a size.
 */
export function parseDecimal(
  text: string,
  { precision, scale }: DecimalType,
  sizeBytes: number | undefined,
): Uint8Array | undefined {
  const unscaled = parseScaledInteger(text, scale);
  if (unscaled === undefined || countDigits(unscaled) > precision) {
    return undefined;
  }
  const magnitude = unscaled < 0n ? -unscaled - 1n : unscaled;
  const neededBytes = Math.floor(magnitude.toString(2).length / 8) + 1;
  const length = sizeBytes ?? neededBytes;
  if (length < neededBytes || length > DECIMAL_DIGITS_MAX) return undefined;
  const hex = BigInt.asUintN(length * 8, unscaled).toString(16);
  return Uint8Array.fromHex(hex.padStart(length * 2, "0"));
}

/** Describes a decimal type for an error message. */
export function describeDecimal({ precision, scale }: DecimalType): string {
  return `a decimal with at most ${precision - scale} digits before the ` +
    `point and ${scale} after it`;
}

function readTwosComplement(bytes: Uint8Array): number | bigint {
  if (bytes.length > NUMBER_BYTES_MAX) {
    return BigInt.asIntN(bytes.length * 8, BigInt(`0x${bytes.toHex()}`));
  }
  let value = (bytes[0] ?? 0) >= 0x80 ? -1 : 0;
  for (const byte of bytes) value = value * 256 + byte;
  return value;
}

function countDigits(value: number | bigint): number {
  return String(value).length - (value < 0 ? 1 : 0);
}
