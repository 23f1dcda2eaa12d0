/**
 * The model of one cell: the values that its activity must deliver, in order. It is
 * computed from what the test sent and did, never from what the system reports.
 */
import type { Activity } from "./types.ts";

/**
 * Tracks the values sent to an activity and the values that it must deliver.
 */
export class Model {
  readonly #activity: Activity;
  /** Every value that was sent, in order. */
  readonly #sent: string[] = [];
  #expected: string[] = [];
  /** The number of values that were processed before the event. */
  #processed = 0;

  constructor(activity: Activity) {
    this.#activity = activity;
  }

  /** The values that the activity must deliver, in order. */
  get expected(): readonly string[] {
    return this.#expected;
  }

  /** The number of values that were sent. */
  get sentCount(): number {
    return this.#sent.length;
  }

  /** The number of values that were processed before the event. */
  get processedCount(): number {
    return this.#processed;
  }

  /** Returns new, distinct values, which the caller must send. */
  next(label: string, count: number): string[] {
    const first = this.#sent.length;
    const values = Array.from(
      { length: count },
      (_, index) => `${label}-${first + index}`,
    );
    this.#sent.push(...values);
    this.#expected.push(...values);
    return values;
  }

  /** Records that the activity has processed everything sent so far. */
  caughtUp(): void {
    this.#processed = this.#sent.length;
  }

  /** Records that all records of the log were deleted. */
  recordsDeleted(): void {
    if (this.#activity.role === "writer") return;
    this.#expected = this.#sent.slice(0, this.#processed);
  }

  /** Records that compaction deleted a value before it was processed. */
  recordCompacted(value: string): void {
    this.#expected = this.#expected.filter((other) => other !== value);
  }

  /** Records that the cursor was reset to the start of the log. */
  cursorRewound(): void {
    if (!this.#activity.usesCursor) return;
    this.#expected = [...this.#sent.slice(0, this.#processed), ...this.#sent];
  }
}

/** Splits concatenated values, for transports without message boundaries. */
export function splitValues(text: string): string[] {
  return text.match(/\D+\d+|.+/gs) ?? [];
}
