/**
 * Implements `ProglogClient.produce`, and defines the options with which a client
 * appends. An append with an idempotency key is a transaction, for logs and topics.
 */
import { DEFAULT_LOG } from "../../core/names.ts";
import type { Accepted } from "../../core/cluster/proposal.ts";
import type { Clock } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import {
  type CheckedOptions,
  type Checks,
  invalidArgumentError,
  limit,
  listOf,
  omittable,
  optional,
  readOptions,
  text,
  whenPresent,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import type { AppendCombiner } from "./append_combiner.ts";
import type { IncompleteReads } from "./incomplete_reads.ts";
import { checkIdentity, type ProducerIdentity } from "./producer.ts";
import {
  createRecordTransform,
  RECORD_OPTION_CHECKS,
  type RecordOptions,
} from "./record_options.ts";
import {
  type BatchInput,
  checkDefaultTarget,
  encodeBatchToKeep,
} from "./records.ts";
import type { Transact, TransactionAppend } from "./transact.ts";
import { type LeaderCall } from "./unary.ts";
import { type TopicAccepted } from "./topic_writer.ts";
import { type LogSelector, resolveLog, SELECTOR_CHECKS } from "./selectors.ts";

/** The default of `inFlightBytesMax` for producers. */
export const IN_FLIGHT_BYTES_DEFAULT = 8 * 1024 * 1024;

/** The options that make an append safe to repeat, from any process. */
export interface IdempotencyOptions {
  /**
   * An ID of 1 to 255 bytes, such as that of a job. Once an append to the same log or
   * topic has used it, later ones store nothing and resolve with `duplicate`. The batch
   * is then one transaction of up to 4 MiB.
   */
  readonly idempotencyKey?: string;
  /** The minimum time for which the key is stored, up to 30 days. Defaults to 24 hours. */
  readonly idempotencyTtlMs?: WholeNumber;
}

/** Validators for the fields of {@link IdempotencyOptions}. */
export const IDEMPOTENCY_CHECKS = {
  idempotencyKey: omittable(text),
  idempotencyTtlMs: optional(wholeNumber),
} satisfies Checks<IdempotencyOptions>;

/** The result of `ProglogClient.produce`. */
export interface ProduceResult extends Accepted {
  /**
   * The partition of the first record. It is undefined only with an idempotency key
   * whose partition the cluster has not stored. See `TransactionResult.partitions`.
   */
  readonly partition: number | undefined;
  /**
   * The positions of the records, as `TopicClient.produce` returns them. It is present
   * only if the keys have chosen the partitions, so that offsets need not be consecutive.
   */
  readonly offsets?: TopicAccepted["offsets"];
  /**
   * Whether an earlier append had the same idempotency key. If so, nothing was stored,
   * `offset` is that of the earlier append, and `count` is that of this batch. It is
   * present only with such a key.
   */
  readonly duplicate?: boolean;
}

/** The result of `TopicClient.produce`. */
export interface TopicProduceResult extends TopicAccepted {
  /**
   * The partition and the offset of each record. With an idempotency key it has only
   * those of the first record, which the cluster stores with the key, or none if it has
   * not stored the partition. See `TransactionResult.partitions`.
   */
  readonly offsets: TopicAccepted["offsets"];
  /** The offset of the first record in its partition. Set only with an idempotency key. */
  readonly firstOffset?: number;
  /**
   * Whether an earlier append had the same idempotency key, so that nothing was stored.
   * Set only with such a key.
   */
  readonly duplicate?: boolean;
}

/** The options of `ProglogClient.produce`. */
export interface ProduceSettings
  extends RecordOptions, IdempotencyOptions, LogSelector {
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
const PRODUCE_CHECKS = {
  ...SELECTOR_CHECKS,
  expectNextOffset: whenPresent("expectNextOffset", wholeNumber),
  offsetDeltas: optional(listOf(wholeNumber)),
  ...RECORD_OPTION_CHECKS,
  ...IDEMPOTENCY_CHECKS,
} satisfies Checks<ProduceSettings>;

/** The options of `ProglogClient.producer`. */
export interface ProducerSettings extends LogSelector {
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
  ...SELECTOR_CHECKS,
  identity: optional(checkIdentity),
  inFlightBytesMax: optional(limit),
} satisfies Checks<ProducerSettings>;

/** The dependencies of {@link produce}. */
interface ProduceDependencies {
  readonly clock: Clock;
  readonly incompleteReads: IncompleteReads;
  readonly transact: Transact;
  readonly combiner: AppendCombiner;
  readonly callLeader: LeaderCall;
  readonly getTopic: (name: string) => {
    produce(
      batch: BatchInput,
      settings: IdempotencyOptions,
    ): Promise<TopicProduceResult>;
  };
}

/** Appends a batch to a log. See `ProglogClient.produce`. */
export async function produce(
  { clock, incompleteReads, transact, combiner, callLeader, getTopic }:
    ProduceDependencies,
  batch: BatchInput,
  settings: ProduceSettings,
): Promise<ProduceResult> {
  const options = readOptions(settings, PRODUCE_CHECKS, {
    call: "produce()",
    name: "settings",
  });
  const { topic, expectNextOffset, offsetDeltas, idempotencyKey } = options;
  checkIdempotencyTtl(options);
  const encoded = encodeBatchToKeep(
    batch,
    createRecordTransform(options, clock),
  );
  if ((topic ?? options.log) === undefined) checkDefaultTarget(batch);
  if (topic !== undefined && (expectNextOffset ?? offsetDeltas) === undefined) {
    if (encoded.count === 0) {
      throw invalidArgumentError("batch", {
        actual: "none",
        expected: "records",
      });
    }
    const { idempotencyTtlMs } = options;
    const { firstOffset, ...result } = await getTopic(topic).produce(encoded, {
      ...(idempotencyKey !== undefined && { idempotencyKey }),
      ...(idempotencyTtlMs !== undefined && { idempotencyTtlMs }),
    });
    const { partition, offset = firstOffset! } = { ...result.offsets[0] };
    return { partition, offset, count: encoded.count, ...result };
  }
  // An append to a log must reach the combiner before any later call does.
  const log = topic === undefined
    ? options.log ?? ""
    : await resolveLog(callLeader, options, {
      call: "produce() with an expected offset",
    });
  incompleteReads.checkCondition(log, expectNextOffset);
  if (idempotencyKey !== undefined) {
    if (offsetDeltas !== undefined) throw keyConflictError("offsetDeltas");
    const append = {
      log: log || DEFAULT_LOG,
      ...(expectNextOffset !== undefined && { expectNextOffset }),
      records: encoded,
    };
    const result = await combiner.appendAlone(
      log,
      (startedMs) =>
        appendOnce(transact, append, { ...options, idempotencyKey, startedMs }),
    );
    return { ...result, count: encoded.count };
  }
  return await combiner.append(log, encoded, options);
}

/**
 * Appends records unless their idempotency key has been used. It resolves to the
 * position of the first record.
 */
export async function appendOnce(
  transact: Transact,
  append: TransactionAppend,
  { idempotencyKey, idempotencyTtlMs, startedMs }: {
    readonly idempotencyKey: string;
    readonly idempotencyTtlMs: number | undefined;
    /** The monotonic time from which the timeout counts. */
    readonly startedMs: number;
  },
): Promise<
  {
    readonly partition: number | undefined;
    readonly offset: number;
    readonly duplicate: boolean;
  }
> {
  const transaction = {
    appends: [append],
    idempotencyKey,
    ...(idempotencyTtlMs !== undefined && { idempotencyTtlMs }),
  };
  const { offsets, partitions, duplicate = false } = await transact(
    transaction,
    undefined,
    startedMs,
  );
  return { partition: partitions[0], offset: offsets[0]!, duplicate };
}

/** Throws `invalid_argument` for a TTL without an idempotency key. */
export function checkIdempotencyTtl(
  { idempotencyKey, idempotencyTtlMs }: CheckedOptions<
    typeof IDEMPOTENCY_CHECKS
  >,
): void {
  if (idempotencyKey !== undefined || idempotencyTtlMs === undefined) return;
  throw invalidArgumentError("idempotencyKey", {
    actual: "undefined",
    expected: "a key, because idempotencyTtlMs is set",
  });
}

/** Returns the error for an option that a transaction, and so a key, does not support. */
export function keyConflictError(option: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot use the option "${option}" together with "idempotencyKey"`,
    { details: { argument: option } },
  );
}
