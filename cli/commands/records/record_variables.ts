/** The environment variables that describe a record to the command of `--exec`. */
import { isUtf8 } from "node:buffer";
import { decodeUtf8 } from "../../../core/bytes/bytes.ts";
import { warnOnce } from "../../../net/os/options.ts";

/**
 * Maximum length of a key in PROGLOG_RECORD_KEY. Linux limits a variable to 128
 * KiB, and decoding replaces each invalid UTF-8 byte with a three-byte
 * character.
 */
const KEY_BYTES_MAX = 32 * 1024;

/** The record that is passed to a command, or the first record of a batch. */
export interface CommandRecord {
  /** The topic of the record, if several topics are read. */
  readonly topic?: string | undefined;
  /** The partition of the record, if it was read from a topic. */
  readonly partition?: number | undefined;
  readonly offset: number;
  readonly count: number;
  readonly key: Uint8Array;
  readonly isTombstone?: boolean;
}

/** Returns the environment variables that describe `record`. */
export function recordVariables(record: CommandRecord): Record<string, string> {
  return {
    // The names contain RECORD because PROGLOG_OFFSET would set --offset for
    // any proglog command that the child process runs.
    PROGLOG_RECORD_OFFSET: `${record.offset}`,
    PROGLOG_RECORD_COUNT: `${record.count}`,
    PROGLOG_RECORD_KEY: formatKey(record),
    ...(record.topic !== undefined && { PROGLOG_RECORD_TOPIC: record.topic }),
    ...(record.partition !== undefined &&
      { PROGLOG_RECORD_PARTITION: `${record.partition}` }),
    ...(record.isTombstone && { PROGLOG_RECORD_TOMBSTONE: "1" }),
  };
}

/**
 * Returns the key as text. If an environment variable cannot hold the key,
 * prints a warning instead of throwing, because an error would block all later
 * records.
 */
function formatKey({ offset, key }: CommandRecord): string {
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
  return decodeUtf8(key);
}
