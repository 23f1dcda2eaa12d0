/**
 * Keeps the rejection of one call from reaching the calls that share its request.
 *
 * A rejected request is normally split and sent again. That is unsafe if an earlier
 * attempt had an unknown outcome: the settings of the topic may have allowed that attempt,
 * and the parts would have new sequence numbers. So calls that a topic may judge
 * differently do not share a request, and any other such rejection becomes retryable.
 */
import {
  isProglogError,
  outcomeOf,
  ProglogError,
  withOutcome,
} from "../../core/errors.ts";
import { isCompactable } from "../../core/log/record/key_rules.ts";
import { RecordCursor } from "../../core/log/record/record_walk.ts";
import { isInvalidRequest } from "../../core/outcomes.ts";
import type { KeptRecords } from "./records.ts";

/** A batch, classified by the rules for keys. */
export interface ClassifiedBatch {
  /** Whether a compacted topic accepts all of its records. */
  readonly fitsCompactedTopic: boolean;
}

/** Reports whether a batch is well-formed, and a compacted topic accepts its records. */
export function fitsCompactedTopic(
  { records, isCombinable }: KeptRecords,
): boolean {
  if (!isCombinable) return false;
  for (const cursor = new RecordCursor(records); cursor.next();) {
    if (!isCompactable(cursor)) return false;
  }
  return true;
}

/**
 * Separates the batches that a compacted topic accepts from those that it rejects, until
 * the topic has shown that it is not compacted.
 */
export class KeySeparation {
  #isUncompacted = false;

  /** Reports whether two batches may share a request. */
  canCombine(first: ClassifiedBatch, next: ClassifiedBatch): boolean {
    return this.#isUncompacted ||
      first.fitsCompactedTopic === next.fitsCompactedTopic;
  }

  /** Records that the topic has accepted a request with these batches. */
  recordAccepted(batches: readonly (ClassifiedBatch & KeptRecords)[]): void {
    this.#isUncompacted ||= batches.some((batch) =>
      batch.isCombinable && !batch.fitsCompactedTopic
    );
  }
}

/**
 * Returns the error for each of the `callCount` calls of a failed request. A rejection
 * that may concern only another call becomes `unavailable`, with an unknown outcome.
 */
export function toSharedError(error: unknown, callCount: number): unknown {
  const isAmbiguous = callCount > 1 && isProglogError(error) &&
    outcomeOf(error) === "unknown" &&
    isInvalidRequest(withOutcome(error, "not_done"));
  if (!isAmbiguous) return error;
  return new ProglogError(
    "unavailable",
    `Cannot tell whether the records were appended: a request with ${callCount} calls was rejected after an attempt with an unknown outcome`,
    { outcome: "unknown", cause: error },
  );
}
