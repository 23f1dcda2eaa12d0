/** Constructors for the errors of the log engine. */
import { getErrorMessage, ProglogError } from "../errors.ts";
import type { DamagedRange } from "./damage.ts";
import type { EntryFault } from "./entry.ts";
import type { ScanStep } from "./segment/entry_scanner.ts";

const FAULT_DESCRIPTIONS: Record<EntryFault, string> = {
  short: "the entry is truncated",
  magic: "the entry has an invalid magic number",
  length: "the entry has an invalid length",
  checksum: "its checksum does not match",
  place: "its location check does not match",
  field: "one of its fields is out of range",
  unreadable: "the device cannot read it",
  order: "it does not follow the entry before it",
};

/** Returns a description of `fault` for error messages. */
export function describeFault(fault: EntryFault): string {
  return FAULT_DESCRIPTIONS[fault];
}

/** Returns a `corrupt` error with `file` and `position` in its details. */
export function corruptFileError(
  path: string,
  position: number,
  reason: string,
): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot read position ${position} of ${path}: ${reason}`,
    { details: { file: path, position } },
  );
}

/**
 * Returns the `corrupt` error for a scan that stopped before an expected entry.
 */
export function corruptEntryError(
  path: string,
  step: Exclude<ScanStep, { kind: "entry" }>,
): ProglogError {
  const reason = step.kind === "end"
    ? "the file ends before the requested entry"
    : FAULT_DESCRIPTIONS[step.reason];
  return corruptFileError(path, step.position, reason);
}

/** Returns the `corrupt` error for a read that falls in a damaged range. */
export function damagedRangeError(range: DamagedRange): ProglogError {
  return corruptFileError(range.file, range.position, range.reason);
}

/**
 * Returns the error for an operation on a poisoned log, one that rejects all
 * writes after an earlier disk failure.
 */
export function poisonedError(action: string, cause: unknown): ProglogError {
  const reason = getErrorMessage(cause);
  return new ProglogError(
    "disk_failed",
    `Cannot ${action}: the log must be reopened after an earlier failure: ${reason}`,
    { cause },
  );
}
