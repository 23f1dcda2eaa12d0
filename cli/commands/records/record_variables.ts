/** The environment variables that describe a record to the command of `--exec`. */
import { isUtf8 } from "node:buffer";
import { warnOnce } from "../../../net/os/options.ts";

/**
 * Maximum key length. Linux limits a variable to 128 KiB, and each invalid byte
 * expands to three.
 */
const KEY_BYTES_MAX = 32 * 1024;

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** The record, or the first of the records, that a command gets. */
export interface CommandRecord {
  readonly offset: number;
  readonly count: number;
  readonly key: Uint8Array;
}

/** Returns the variables for a record. */
export function recordVariables(record: CommandRecord): Record<string, string> {
  return {
    // PROGLOG_OFFSET would set an option of a proglog that the command runs.
    PROGLOG_RECORD_OFFSET: `${record.offset}`,
    PROGLOG_RECORD_COUNT: `${record.count}`,
    PROGLOG_RECORD_KEY: keyVariable(record),
  };
}

/**
 * Returns the key as text. A key that a variable cannot hold causes a warning and no
 * error, because it would block all later records.
 */
function keyVariable({ offset, key }: CommandRecord): string {
  const warn = (problem: string, effect: string) =>
    warnOnce(
      `the key at offset ${offset} ${problem}; PROGLOG_RECORD_KEY ${effect} for such keys`,
      { key: problem },
    );
  if (key.length > KEY_BYTES_MAX) {
    warn(`is longer than ${KEY_BYTES_MAX} bytes`, "is empty");
    return "";
  }
  if (key.includes(0)) {
    warn("contains a NUL byte", "is empty");
    return "";
  }
  if (!isUtf8(key)) {
    warn("is not UTF-8", "has U+FFFD in place of invalid bytes");
  }
  return decoder.decode(key);
}
