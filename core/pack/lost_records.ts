/** Defines the error for a read of records whose loss an operator has accepted. */
import { isProglogError, ProglogError } from "../errors.ts";
import type { OffsetRange } from "./run.ts";

const KIND = "records_lost";

/**
 * Returns the error for a read that starts in a lost range of a log. `description` names
 * the log in the message.
 */
export function lostRecordsError(
  log: string,
  { fromOffset, endOffset }: OffsetRange,
  description = `topic "${log}"`,
): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot read offsets ${fromOffset} to ${
      endOffset - 1
    } of ${description}: the records are lost; continue at offset ${endOffset}`,
    {
      outcome: "not_done",
      details: { kind: KIND, log, offset: fromOffset, next_offset: endOffset },
    },
  );
}

/** Returns the lost range that an error reports, or undefined for any other error. */
export function findLostRange(error: unknown): OffsetRange | undefined {
  if (!isProglogError(error) || error.details["kind"] !== KIND) {
    return undefined;
  }
  const { offset, next_offset: nextOffset } = error.details;
  return { fromOffset: Number(offset), endOffset: Number(nextOffset) };
}

/** Returns the result of a read, or the lost range in which the read starts. */
export function readUnlessLost<T>(read: () => T): T | OffsetRange {
  try {
    return read();
  } catch (error) {
    const range = findLostRange(error);
    if (range === undefined) throw error;
    return range;
  }
}
