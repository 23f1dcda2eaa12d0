/**
 * The two ends of a log. Appends go to the end offset, and reads stop at the stable
 * offset. An open Kafka transaction withholds the records in between: its own, and
 * the later ones of every producer.
 */
import { ProglogError } from "../../errors.ts";

/** The two ends of a log at one moment. */
export interface LogEnds {
  /** The offset at which reads stop. */
  readonly stableOffset: number;
  /** The offset that the next record gets. */
  readonly endOffset: number;
}

/** The ends of a log or a partition, as the API describes them. */
export interface DescribedEnds {
  /** The end offset. */
  readonly nextOffset: number;
  /** The stable offset, if it is below the end offset. */
  readonly stableOffset?: number | undefined;
}

/** Returns the ends in the description of a log or a partition. */
export function toLogEnds(
  { nextOffset, stableOffset }: DescribedEnds,
): LogEnds {
  return { stableOffset: stableOffset ?? nextOffset, endOffset: nextOffset };
}

/** Returns the number of withheld offsets at or after `from`, including aborted ones. */
export function countWithheld(
  { stableOffset, endOffset }: LogEnds,
  from = 0,
): number {
  return Math.max(endOffset - Math.max(stableOffset, from), 0);
}

/** Describes a number of withheld records, for use in a message. */
export function formatWithheld(count: number): string {
  return `an open transaction withholds ${count} ${
    count === 1 ? "record" : "records"
  }`;
}

/**
 * Returns `conflict` if a conditional append would follow records that its caller
 * could not read. Waiting for them would not help: the caller has already decided
 * without them. `stableOffset` may be Infinity if no transaction is open.
 */
export function checkConditionReadable(
  { stableOffset, endOffset }: LogEnds,
  expectedOffset: number,
): ProglogError | undefined {
  if (expectedOffset <= stableOffset) return undefined;
  return new ProglogError(
    "conflict",
    `Cannot append at offset ${expectedOffset}: an open transaction withholds the records from offset ${stableOffset} on`,
    {
      details: {
        kind: "withheld",
        next_offset: endOffset,
        stable_offset: stableOffset,
      },
      outcome: "not_done",
    },
  );
}
