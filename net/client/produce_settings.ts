/** The options with which a client appends to a log, and their validators. */
import {
  type Checks,
  limit,
  listOf,
  optional,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { checkIdentity, type ProducerIdentity } from "./producer.ts";
import { RECORD_OPTION_CHECKS, type RecordOptions } from "./record_options.ts";

/** The default of `inFlightBytesMax` for producers. */
export const IN_FLIGHT_BYTES_DEFAULT = 8 * 1024 * 1024;

/** The options of `ProglogClient.produce`. */
export interface ProduceSettings extends RecordOptions {
  /** The name of the log. Defaults to "default". */
  readonly log?: string;
  /**
   * Makes the append conditional: it succeeds only if the first record gets
   * this offset, and otherwise fails with `conflict`. If several writers expect
   * the same offset, at most one succeeds. By default the append is
   * unconditional.
   *
   * It also fails while an open Kafka transaction withholds records of the log, or if
   * this client's last read of the log omitted them.
   */
  readonly expectNextOffset?: WholeNumber;
  /**
   * The offset of each record minus `expectNextOffset`, in ascending order. It
   * lets a copy of a compacted log keep its gaps, and allows up to 1,024 runs
   * of consecutive offsets. Such an append is not atomic: after an unknown
   * outcome, the log may have any prefix of the records.
   */
  readonly offsetDeltas?: readonly WholeNumber[];
}

/** Validators for the fields of {@link ProduceSettings}. */
export const PRODUCE_CHECKS = {
  log: optional(text),
  expectNextOffset: optional(wholeNumber),
  offsetDeltas: optional(listOf(wholeNumber)),
  ...RECORD_OPTION_CHECKS,
} satisfies Checks<ProduceSettings>;

/** The options of `ProglogClient.producer`. */
export interface ProducerSettings {
  /** The name of the log. Defaults to "default". */
  readonly log?: string;
  /**
   * A stable identity, which lets a newer instance of the producer fence this
   * one. By default the producer gets a random ID.
   */
  readonly identity?: ProducerIdentity;
  /**
   * Number of unacknowledged bytes above which `Producer.waitForCapacity`
   * waits. Defaults to 8 MiB.
   */
  readonly inFlightBytesMax?: number;
}

/** Validators for the fields of {@link ProducerSettings}. */
export const PRODUCER_CHECKS = {
  log: optional(text),
  identity: optional(checkIdentity),
  inFlightBytesMax: optional(limit),
} satisfies Checks<ProducerSettings>;
