/**
 * The intended differences between the responses of Apache Kafka and proglog. The
 * differential test fails on any other difference, and on a row that no longer
 * matches. The reference page on Kafka is generated from this table.
 */

type Value = string | number | boolean | null;

/**
 * A row of the table. In cases, paths and values, "*" matches any text, and "(a|b)"
 * either alternative.
 */
export interface IntendedDifference {
  readonly apis: readonly string[];
  /** The versions that differ, such as "3-5" or "3+". The default is all. */
  readonly versions?: string;
  /** The names of the cases that differ. */
  readonly cases: readonly string[];
  /** Kafka's value and proglog's, by the last components of the field's path. */
  readonly fields: Readonly<Record<string, readonly [Value, Value]>>;
  /** Whether `--kafka-defaults` removes the difference. */
  readonly unlessKafkaDefaults?: boolean;
  /** What differs and why, in Markdown. */
  readonly reason: string;
}

/** The table of intended differences. */
export const DIFFERENCES: readonly IntendedDifference[] = [];
