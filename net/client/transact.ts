/** Validates and sends transactions. Each is one idempotent request. */
import { EMPTY_BYTES } from "../../core/bytes/bytes.ts";
import type { Clock, Random } from "../../core/env.ts";
import {
  type Bytes,
  bytes,
  type Check,
  type CheckedOptions,
  type Checks,
  describeType,
  flag,
  invalidArgumentError,
  listOf,
  omittable,
  optional,
  type OptionChecks,
  readOptions,
  text,
  whenPresent,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { encodeRecords } from "../../core/log/record/record.ts";
import { methodPath } from "../rpc/protobuf.ts";
import { selectTransactMethod } from "../../core/cluster/atomic_writes/method_name.ts";
import { Transactions } from "../rpc/gen/proglog/v1/transactions_pb.ts";
import { TRANSACT_CODEC } from "../rpc/transact_messages.ts";
import type {
  TransactAppend,
  TransactNewJob,
  TransactResponse,
} from "../rpc/types.ts";
import type { IncompleteReads } from "./incomplete_reads.ts";
import {
  ADD_CHECKS,
  JOB_CONTENT_CHECKS,
  type NewJob,
  randomJobId,
  toJobRecord,
} from "./new_jobs.ts";
import {
  createRecordTransform,
  RECORD_OPTION_CHECKS,
  type RecordOptions,
} from "./record_options.ts";
import {
  type BatchInput,
  encodeBatch,
  type EncodedRecords,
} from "./records.ts";
import { sendIdempotent, type WriterDependencies } from "./topic_writer.ts";
import { type LeaderCall } from "./unary.ts";
import {
  type CheckedSelector,
  type LogSelector,
  resolveLog,
  SELECTOR_CHECKS,
} from "./selectors.ts";

/**
 * The changes that `ProglogClient.transact` applies, all or none. A list must not be
 * null. A condition, a target or `records` may be omitted, but must otherwise have a value.
 */
export interface Transaction {
  /** Up to 100 appends, each to a different log, with 4 MiB of records in total. */
  readonly appends?: readonly TransactionAppend[];
  /** The cursors to advance. */
  readonly commits?: readonly TransactionCommit[];
  /** The jobs to complete. A worker uses `job.done({ appends })` instead. */
  readonly jobs?: readonly TransactionJob[];
  /**
   * An ID of 1 to 255 bytes, such as that of a job. Once a transaction with this key is
   * applied, later ones change nothing and resolve with `duplicate`, whatever their
   * client, records and conditions. One that names other logs, commits or jobs fails
   * with `invalid_argument`. The key belongs to the first log or topic that gets records.
   */
  readonly idempotencyKey?: string;
  /** The minimum time for which the key is stored, up to 30 days. Defaults to 24 hours. */
  readonly idempotencyTtlMs?: WholeNumber;
}

/**
 * A condition on the record that `ProglogClient.get` returns for a key. It has either
 * `offset` or `absent`.
 */
export interface KeyCondition {
  /** The key, which must not be empty. */
  readonly key: Bytes;
  /** The offset that the newest record of the key must have. */
  readonly offset?: WholeNumber | undefined;
  /** The partition of that record, as `get` returns it. */
  readonly partition?: WholeNumber | undefined;
  /** Whether the key must have no value: it was never written, or was deleted. */
  readonly absent?: boolean;
}

/** Records for one log or topic, conditions on it, or both. */
export interface TransactionAppend extends RecordOptions {
  /** The name of the log. An append needs `log` or `topic`. */
  readonly log?: string;
  /**
   * The name of a topic, instead of `log`. Each record goes to the partition of its
   * key. Of the conditions, such an append allows only `expectKeys`.
   */
  readonly topic?: string;
  /** The records to append. Defaults to none. */
  readonly records?: BatchInput;
  /**
   * Jobs for `topic`, instead of `records`; up to 1,000 in a transaction. A job whose ID
   * is known is skipped unless it has `replace`, and the rest of the transaction is applied.
   */
  readonly newJobs?: readonly NewJob[];
  /**
   * The offset at which the log must end. Otherwise the error is `conflict`, as it is
   * for the withheld records of a Kafka transaction. See `ProduceSettings`.
   */
  readonly expectNextOffset?: WholeNumber;
  /** The ID that the log must have. Otherwise the error is `not_found`. */
  readonly expectLogId?: WholeNumber;
  /**
   * Conditions on keys of a compacted log or topic, up to 100 in a transaction. If one
   * does not hold, the error is `conflict`. Writes to other keys do not affect them.
   */
  readonly expectKeys?: readonly KeyCondition[];
}

/** The commit of an existing cursor in a transaction. */
export interface TransactionCommit extends LogSelector {
  /** The name of the cursor. */
  readonly cursor: string;
  /**
   * The offset at which the cursor must be. By default it may be at any offset below
   * `nextOffset`. Otherwise the error is `conflict`.
   */
  readonly from?: WholeNumber;
  /** The offset after the last record that was processed. */
  readonly nextOffset: WholeNumber;
  /** The epoch of the caller's lease. Without it, the cursor must not be leased. */
  readonly epoch?: WholeNumber;
}

/** A job that a transaction completes. */
export interface TransactionJob extends LogSelector {
  /** The name of the queue. */
  readonly queue: string;
  /** The name of the worker that holds the job. */
  readonly worker: string;
  /** The offset of the job. */
  readonly offset: WholeNumber;
  /** The epoch of the queue. It lets any leader accept a job whose lease has expired. */
  readonly epoch?: WholeNumber;
  /** The job's `appendTimeMs`. With it, a run from before a dead job's retry is rejected. */
  readonly appendTimeMs?: WholeNumber;
  /** The result to store for the job, of up to 256 KiB. */
  readonly result?: Bytes | undefined;
}

/** The result of a transaction. */
export interface TransactionResult {
  /**
   * For each append, the offset of its first record in that record's log or
   * partition. For an append without records, the offset at which the log ended.
   */
  readonly offsets: readonly number[];
  /**
   * The partition of each of `offsets`. It is empty for a duplicate whose stored result
   * lacks the partitions.
   */
  readonly partitions: readonly number[];
  /**
   * Whether an earlier transaction had the same idempotency key. If so, nothing has
   * changed, and `offsets` is the earlier result. It is present only with such a key.
   */
  readonly duplicate?: boolean;
  /** The given or random IDs of all `newJobs`, in order. It is present only with such jobs. */
  readonly jobIds?: readonly string[];
  /** The IDs in `jobIds` that an earlier call has added. */
  readonly existingIds?: readonly string[];
  /**
   * For each of `jobIds`, whether this call has added the job. It is false for those in
   * `existingIds`, for a repeated ID without `replace`, and after `duplicate`.
   */
  readonly added?: readonly boolean[];
}

/**
 * A function that runs a transaction.
 * @internal
 */
export type Transact = (
  transaction: Transaction,
  retry?: Retry,
  /** The monotonic time from which the timeout counts. Defaults to now. */
  startedMs?: number,
) => Promise<TransactionResult>;

/**
 * A function that retries a request beyond the client's timeout. All attempts have the
 * same sequence number, so the request is applied at most once.
 * @internal
 */
export type Retry = <T>(send: () => Promise<T>) => Promise<T>;

const KEY_CONDITION_CHECKS = {
  key: bytes,
  offset: omittable(wholeNumber),
  partition: optional(partitionNumber),
  absent: (value, name) => omittable(flag)(value, name) ?? false,
} satisfies Checks<KeyCondition>;

/**
 * Validators for the fields of {@link NewJob}.
 * @internal
 */
export const NEW_JOB_CHECKS = {
  ...JOB_CONTENT_CHECKS,
  ...ADD_CHECKS,
} satisfies Checks<NewJob>;

const APPEND_CHECKS = {
  ...SELECTOR_CHECKS,
  // `encodeBatch` validates the records.
  records: optional((value) => value as BatchInput),
  newJobs: omittable(listOf(objectOf(NEW_JOB_CHECKS))),
  expectNextOffset: whenPresent("expectNextOffset", wholeNumber),
  expectLogId: whenPresent("expectLogId", wholeNumber),
  expectKeys: whenPresent("expectKeys", listOf(objectOf(KEY_CONDITION_CHECKS))),
  ...RECORD_OPTION_CHECKS,
} satisfies Checks<TransactionAppend>;

const COMMIT_CHECKS = {
  ...SELECTOR_CHECKS,
  cursor: text,
  from: whenPresent("from", wholeNumber),
  nextOffset: wholeNumber,
  epoch: omittable(wholeNumber),
} satisfies Checks<TransactionCommit>;

const JOB_CHECKS = {
  ...SELECTOR_CHECKS,
  queue: text,
  worker: text,
  offset: wholeNumber,
  epoch: omittable(wholeNumber),
  appendTimeMs: omittable(wholeNumber),
  result: omittable(bytes),
} satisfies Checks<TransactionJob>;

/**
 * The names of the conditions of an append.
 * @internal
 */
export const CONDITIONS = Object.keys(APPEND_CHECKS).filter((name) =>
  name.startsWith("expect")
);

const checkTransaction = objectOf({
  appends: omittable(listOf(checkAppend)),
  commits: omittable(listOf(objectOf(COMMIT_CHECKS))),
  jobs: omittable(listOf(checkJob)),
  idempotencyKey: omittable(text),
  idempotencyTtlMs: omittable(wholeNumber),
});

/**
 * Runs a transaction. The outcome of an error covers all attempts.
 * @internal
 */
export async function transact(
  deps: Omit<WriterDependencies, "topic"> & {
    readonly random: Random;
    readonly callLeader: LeaderCall;
  },
  incompleteReads: IncompleteReads,
  transaction: Transaction,
  retry: Retry = (send) => send(),
  startedMs?: number,
): Promise<TransactionResult> {
  const checked = checkTransaction(transaction, "transaction");
  const appends = (checked.appends ?? []).map((append, position) => {
    const { log = "", topic = "" } = append;
    const { expectNextOffset, expectLogId = 0, expectKeys = [] } = append;
    incompleteReads.checkCondition(
      log,
      expectNextOffset,
      `appends[${position}]`,
    );
    const { records } = encodeAppend(append, deps.clock);
    const newJobs = (append.newJobs ?? []).map((job) =>
      encodeNewJob(job, deps.random)
    );
    return {
      log,
      topic,
      records,
      newJobs,
      expectNextOffset,
      expectLogId,
      expectKeys,
    };
  });
  const parts = [...checked.commits ?? [], ...checked.jobs ?? []];
  for (const topic of new Set(parts.flatMap(({ topic }) => topic ?? []))) {
    const call = "a commit or a job of transact()";
    await resolveLog(deps.callLeader, { topic }, { call });
  }
  const commits = (checked.commits ?? []).map(withDefaults);
  const jobs = (checked.jobs ?? []).map(withDefaults);
  const { idempotencyKey, idempotencyTtlMs } = checked;
  const request = { appends, commits, jobs, idempotencyKey, idempotencyTtlMs };
  const response = await deps.producerIds.use((sequencer) =>
    sendIdempotent(
      {
        sendRepeatable: (...args) => retry(() => deps.sendRepeatable(...args)),
      },
      methodPath(Transactions.method[selectTransactMethod(request)]),
      TRANSACT_CODEC.encodeRequest({ ...request, ...sequencer }),
      startedMs,
    )
  );
  const decoded = TRANSACT_CODEC.decodeResponse(response);
  const { offsets, partitions = [], duplicate = false, existingIds = [] } =
    decoded;
  const jobIds = appends.flatMap(({ newJobs }) => newJobs.map(({ id }) => id));
  return {
    offsets,
    partitions,
    ...(idempotencyKey !== undefined && { duplicate }),
    ...(jobIds.length > 0 &&
      { jobIds, existingIds, added: listAdded(appends, decoded) }),
  };
}

/**
 * Returns for each new job of a request whether the request has added it.
 * @internal
 */
export function listAdded(
  appends: readonly Pick<TransactAppend, "newJobs">[],
  { skippedJobs }: TransactResponse,
): boolean[] {
  const skipped = new Set(skippedJobs);
  return appends.flatMap(({ newJobs = [] }) => newJobs)
    .map((_, position) => !skipped.has(position));
}

/**
 * Encodes a checked job. It has its ID from now on, so a retry does not add it again.
 * @internal
 */
export function encodeNewJob(
  job: CheckedOptions<typeof NEW_JOB_CHECKS>,
  random: Random,
): TransactNewJob {
  const { id = randomJobId(random), delayMs = 0, dueMs, replace } = job;
  if (dueMs !== undefined && job.delayMs !== undefined) {
    throw invalidArgumentError("job", {
      actual: "both",
      expected: "delayMs or dueMs",
    });
  }
  if (replace && job.id === undefined) {
    throw invalidArgumentError("id", {
      actual: "undefined",
      expected: "the ID of the job to replace",
    });
  }
  const records = encodeRecords([toJobRecord(job)]);
  return { id, delayMs, dueMs, replace, records };
}

/** Checks that `value` is a whole number that the protocol can carry as a partition. */
function partitionNumber(value: unknown, name: string): number {
  const number = wholeNumber(value, name);
  if (number < 2 ** 32) return number;
  throw invalidArgumentError(name, {
    actual: `${number}`,
    expected: "the number of a partition",
  });
}

/**
 * Encodes the records of an append, with its record options applied.
 * @internal
 */
export function encodeAppend(
  append: ReturnType<typeof checkAppend>,
  clock: Clock,
): EncodedRecords {
  const { records = [] } = append;
  return Array.isArray(records) && records.length === 0
    ? { records: EMPTY_BYTES, count: 0 }
    : encodeBatch(records, createRecordTransform(append, clock));
}

function withDefaults<
  Part extends CheckedSelector & { epoch: number | undefined },
>(
  { topic, ...part }: Part,
): Omit<Part, "topic"> & { log: string; epoch: number } {
  return { ...part, log: part.log ?? topic ?? "", epoch: part.epoch ?? 0 };
}

/** Returns a check for the transaction or one of its parts. */
function objectOf<C extends OptionChecks>(checks: C): Check<CheckedOptions<C>> {
  return (value, name) =>
    readOptions(value, checks, {
      call: "transact()",
      name,
      prefix: name === "transaction" ? "" : `${name}.`,
    });
}

/** Checks a job to complete, which is easily confused with a job to add. */
function checkJob(
  value: unknown,
  name: string,
): CheckedOptions<typeof JOB_CHECKS> {
  if (Object.keys(NEW_JOB_CHECKS).some((field) => field in Object(value))) {
    throw invalidArgumentError(name, {
      actual: "a new job; add it with appends: [{ topic, newJobs }]",
      expected: "a running job to complete",
    });
  }
  return objectOf(JOB_CHECKS)(value, name);
}

/**
 * Checks an append. Throws `invalid_argument` for one that has lost its target or records.
 * @internal
 */
export function checkAppend(
  value: unknown,
  name: string,
): CheckedOptions<typeof APPEND_CHECKS> {
  const append = objectOf(APPEND_CHECKS)(value, name);
  if ((append.log ?? append.topic) === undefined) {
    throw invalidArgumentError(name, {
      actual: "neither",
      expected: 'an append with "topic" or "log"',
    });
  }
  if (append.newJobs !== undefined) {
    const option = Object.keys(RECORD_OPTION_CHECKS).find((option) =>
      Object(append)[option] !== undefined
    );
    if (option === undefined) return append;
    throw invalidArgumentError(`${name}.${option}`, {
      actual: "it beside newJobs",
      expected: "the option in each job",
    });
  }
  if (append.records !== undefined) return append;
  const fields = Object(value);
  if ("records" in fields) {
    throw invalidArgumentError(`${name}.records`, {
      actual: describeType(fields.records),
      expected: "records, or [] for none",
    });
  }
  if (CONDITIONS.some((field) => fields[field] !== undefined)) return append;
  throw invalidArgumentError(name, {
    actual: "neither",
    expected: "an append with records or a condition",
  });
}
