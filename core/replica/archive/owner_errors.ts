/** The errors with which a cluster stays out of a prefix until an operator decides. */
import { isProglogError, ProglogError } from "../../errors.ts";

/** The reasons why a cluster does not use its prefix, as in `details.kind`. */
const KINDS = ["archive_foreign", "archive_copy", "archive_missing"] as const;

/** A reason why a cluster does not use its prefix. */
export type OwnerErrorKind = typeof KINDS[number];

/** Returns the error for a prefix that holds an entry of another history. */
export function foreignError(prefix: string, index: number): ProglogError {
  return createError(
    "archive_foreign",
    `${prefix}/ holds an entry ${index} that this cluster never had, so a copy of the cluster has written there, or its disks were rolled back`,
  );
}

/** Returns the error for a cluster that may be the copy of a prefix's owner. */
export function copyError(prefix: string): ProglogError {
  return createError(
    "archive_copy",
    `${prefix}/ may belong to another cluster, because the data directory was copied or moved`,
  );
}

/** Returns the error for a cluster that has found another one in its prefix. */
export function conflictError(prefix: string): ProglogError {
  return createError(
    "archive_copy",
    `another cluster has been using ${prefix}/, so the disks of one were copied from the other`,
  );
}

/** Returns the error for an operator's claim of a prefix whose owner responds to probes. */
export function runningOwnerError(prefix: string): ProglogError {
  return new ProglogError(
    "conflict",
    `Cannot claim ${prefix}/: its owner is running; stop that cluster first`,
    { details: { kind: "archive_copy" }, outcome: "not_done" },
  );
}

/** Returns the error for a store that shows no trace of the cluster. */
export function missingError(prefix: string): ProglogError {
  return createError(
    "archive_missing",
    `it lacks the objects under ${prefix}/, so its share is not mounted, or they were deleted`,
  );
}

/** Returns the reason of one of these errors, or undefined for any other error. */
export function getOwnerErrorKind(error: unknown): OwnerErrorKind | undefined {
  if (!isProglogError(error)) return undefined;
  return KINDS.find((kind) => kind === error.details["kind"]);
}

function createError(kind: OwnerErrorKind, reason: string): ProglogError {
  return new ProglogError("conflict", `Cannot use the archive: ${reason}`, {
    details: { kind },
    outcome: "not_done",
  });
}
