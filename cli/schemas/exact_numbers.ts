/** Converts between decimal text and binary numbers, and never rounds silently. */
import { DECIMAL_DIGITS_MAX } from "./limits.ts";

/** The size in bits of an IEEE 754 number. */
export type FloatBits = 32 | 64;

/** A number as `digits` times ten to the power of `exponent`. */
interface Decimal {
  readonly sign: "" | "-";
  /** The digits without leading and trailing zeros. They are empty for zero. */
  readonly digits: string;
  readonly exponent: number;
}

const DECIMAL_TEXT = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;
/** The most digits that `toPrecision` prints. */
const PRECISION_MAX = 100;
const FLOAT32_NORMAL_MIN = 2 ** -126;

/** Reports whether text is a decimal number, such as "-1.50" or "1e3". */
export function isDecimalText(text: string): boolean {
  return DECIMAL_TEXT.test(text);
}

/**
 * Returns a decimal number times ten to the power of `scale`, or undefined if that is
 * not an integer of at most `DECIMAL_DIGITS_MAX` digits.
 */
export function parseScaledInteger(
  text: string,
  scale = 0,
): bigint | undefined {
  const decimal = parseDecimal(text);
  if (decimal === undefined) return undefined;
  const { sign, digits, exponent } = decimal;
  if (digits === "") return 0n;
  const zeros = exponent + scale;
  if (zeros < 0 || digits.length + zeros > DECIMAL_DIGITS_MAX) return undefined;
  return BigInt(sign + digits + "0".repeat(zeros));
}

/** Prints `unscaled` with `scale` digits after the point. */
export function formatScaledInteger(
  unscaled: bigint | number,
  scale: number,
): string {
  if (scale === 0) return String(unscaled);
  const sign = unscaled < 0 ? "-" : "";
  const digits = String(unscaled).slice(sign.length).padStart(scale + 1, "0");
  return `${sign}${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
}

/**
 * Returns the floating-point number nearest to a decimal number, or undefined if it
 * differs in a digit that the text has. Thus 0.1 fits 32 bits, and 16777217 does not.
 */
export function parseExactFloat(
  text: string,
  bits: FloatBits,
): number | undefined {
  const decimal = parseDecimal(text);
  if (decimal === undefined) return undefined;
  const value = bits === 32 ? Math.fround(Number(text)) : Number(text);
  if (decimal.digits === "") return value;
  const matches = (printed: string): boolean => {
    const other = parseDecimal(printed);
    return other?.digits === decimal.digits &&
      other.exponent === decimal.exponent;
  };
  const precision = Math.min(decimal.digits.length, PRECISION_MAX);
  // At a tie, `toPrecision` rounds away from zero, whereas most printers round to even.
  const isExact = matches(formatFloat(value, bits)) ||
    matches(value.toPrecision(precision)) ||
    (bits === 32 && matches(formatFloat(value, 64))) ||
    isTie(value, decimal);
  return isExact ? value : undefined;
}

/**
 * Returns the shortest JSON that identifies a floating-point number. NaN and the
 * infinities become the strings "NaN", "Infinity" and "-Infinity".
 */
export function formatFloat(value: number, bits: FloatBits): string {
  if (!Number.isFinite(value)) return `"${value}"`;
  if (value === 0) return Object.is(value, -0) ? "-0.0" : "0";
  if (bits === 64) return String(value);
  // Six digits of a normal number are exact, so a shorter form is padded with zeros.
  let precision = Math.abs(value) < FLOAT32_NORMAL_MIN ? 1 : 6;
  for (; precision < 9; precision++) {
    const candidate = Number(value.toPrecision(precision));
    if (Math.fround(candidate) === value) return String(candidate);
  }
  return String(Number(value.toPrecision(precision)));
}

/** Reports whether `value` is `decimal` followed by the digit 5, in its fraction. */
function isTie(value: number, { digits, exponent }: Decimal): boolean {
  const exact = parseDecimal(value.toPrecision(PRECISION_MAX));
  return exponent < 0 && exact?.digits === `${digits}5` &&
    exact.exponent === exponent - 1;
}

function parseDecimal(text: string): Decimal | undefined {
  const match = DECIMAL_TEXT.exec(text);
  if (match === null) return undefined;
  const [, sign, whole = "", fraction = "", exponent = "0"] = match;
  const digits = whole + fraction;
  let start = 0;
  let end = digits.length;
  while (digits[start] === "0") start += 1;
  while (end > start && digits[end - 1] === "0") end -= 1;
  return {
    sign: sign === "-" ? "-" : "",
    digits: digits.slice(start, end),
    exponent: Number(exponent) - fraction.length + digits.length - end,
  };
}
