/**
 * Reads a log in batches over ConsumeStream. After a lost connection it resumes
 * at the next offset on any available agent. The first message of every stream
 * carries the start offset, even if it has no records, so a consumer that
 * starts at the end of the log can also resume without a gap.
 */
import {
  abortSignal,
  type Bytes,
  bytes,
  callback,
  type Checks,
  flag,
  invalidArgumentError,
  limit,
  oneOf,
  optional,
  readOptions,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { ProglogError } from "../../core/errors.ts";
import { offsetAfter } from "../../core/log/record/batch_offsets.ts";
import { explainReadTimeout } from "../local_read.ts";
import type { AppendTimes, Consistency, Start } from "../service/types.ts";
import {
  APPEND_TIMES,
  CONSISTENCIES,
  type ConsumeBatch,
  decodeConsumeBatch,
  encodeConsumeRequest,
  STARTS,
} from "../rpc/log_messages.ts";
import type { CallKind } from "./endpoints.ts";
import type { IncompleteReads } from "./incomplete_reads.ts";
import { type ConnectionPool, streamResponses } from "./routing.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { OutagePolicy, type WarningListener } from "./outages.ts";
import type { RetryEnvironment } from "./retry.ts";
import { type LogSelector, SELECTOR_CHECKS } from "./selectors.ts";

/** The options of `ProglogClient.consume` and `ProglogClient.records`. */
export interface ConsumeRange extends LogSelector {
  /**
   * Where to start reading. Defaults to "offset" if `offset` is set, and
   * otherwise to "earliest", the oldest retained record.
   */
  readonly start?: Start;
  /**
   * The argument of `start`: an offset for "offset", a number of records before
   * the end for "tail", or milliseconds since the Unix epoch for "time".
   * Defaults to 0.
   */
  readonly offset?: WholeNumber;
  /**
   * Whether to start at `offset` even if compaction has removed later tombstones. By
   * default that fails, because a reader that resumes there would keep deleted keys.
   */
  readonly allowMissedDeletions?: boolean;
  /**
   * The `cleanOffset` of the last batch before `offset`. With it, a reader that was
   * interrupted fails only for a tombstone whose value it may have read.
   */
  readonly cleanOffset?: WholeNumber | undefined;
  /**
   * Whether to wait for new records at the end of the log. Defaults to false.
   */
  readonly follow?: boolean;
  /**
   * The time in milliseconds to keep reconnecting during an outage before
   * throwing. It applies only with `follow`. Defaults to the client's
   * `timeoutMs` if that was set, and otherwise to Infinity.
   */
  readonly reconnectTimeoutMs?: number;
  /**
   * How up to date the read must be when it starts. Defaults to "linearizable", which
   * sees every record that was acknowledged before. "local" may miss the newest ones,
   * but works without a majority of the nodes.
   */
  readonly consistency?: Consistency;
  /**
   * Approximate maximum size of the records in a batch, in bytes. Defaults to
   * 512 KiB.
   */
  readonly batchBytesMax?: number;
  /**
   * The records that get an exact append time. With "all", batches are split
   * where the append time changes, so that `appendTimeMs` is exact for every
   * record. With "first", the default, it is the time of the batch's first
   * record.
   */
  readonly appendTimes?: AppendTimes;
  /**
   * The key to filter by. Only records with exactly this key are read; an empty
   * key selects the records without one. The agent does the filtering. Filtered
   * batches carry the offsets of their records in `offsetDeltas`.
   */
  readonly key?: Bytes;
  /**
   * Called once with the start offset, before any record is yielded. Records
   * appended after this call are not missed.
   */
  readonly onStart?: (offset: number) => void;
  /**
   * Called at the end of a read without `follow` if it stopped at an open Kafka
   * transaction, with the number of offsets that were withheld.
   */
  readonly onWithheld?: (count: number) => void;
  /**
   * Called with the cause of an outage that has lasted for three seconds, and then
   * once a minute.
   */
  readonly onWarning?: (warning: ProglogError) => void;
  /** Ends the iteration without an error when aborted. */
  readonly signal?: AbortSignal;
}

/** Checks the argument of `start`, which two of its values need and two would ignore. */
function checkStartOffset(
  value: unknown,
  name: string,
  { start }: Readonly<Record<string, unknown>> = {},
): number | undefined {
  const offset = optional(wholeNumber)(value, name);
  if (offset === undefined && (start === "time" || start === "tail")) {
    const unit = start === "time"
      ? "milliseconds since 1970"
      : "a number of records";
    throw invalidArgumentError(name, {
      actual: "none",
      expected: `${unit} with start: "${start}"`,
    });
  }
  if (!offset || (start !== "earliest" && start !== "latest")) return offset;
  throw invalidArgumentError(name, {
    actual: `${offset}; omit start to begin at that offset`,
    expected: `no offset with start: "${start}"`,
  });
}

/** Validators for the fields of {@link ConsumeRange}. */
export const RANGE_CHECKS = {
  ...SELECTOR_CHECKS,
  start: optional(oneOf(STARTS)),
  offset: checkStartOffset,
  allowMissedDeletions: optional(flag),
  cleanOffset: optional(wholeNumber),
  follow: optional(flag),
  reconnectTimeoutMs: optional(limit),
  consistency: optional(oneOf(CONSISTENCIES)),
  batchBytesMax: optional(wholeNumber),
  appendTimes: optional(oneOf(APPEND_TIMES)),
  key: optional(bytes),
  onStart: optional(callback<(offset: number) => void>()),
  onWithheld: optional(callback<(count: number) => void>()),
  onWarning: optional(callback<(warning: ProglogError) => void>()),
  signal: optional(abortSignal),
} satisfies Checks<ConsumeRange>;

/** Validates the options of `consume` or `records`. Throws `invalid_argument`. */
export function checkConsumeRange(range: ConsumeRange, call: string) {
  return readOptions(range, RANGE_CHECKS, { call, name: "range" });
}

/**
 * The dependencies of `consumeBatches`, and a {@link ConsumeRange} with
 * defaults applied.
 */
export interface ConsumeOptions extends RetryEnvironment {
  readonly pool: ConnectionPool;
  readonly incompleteReads: IncompleteReads;
  /** The name of the log; empty for the default log. */
  readonly log: string;
  readonly start: Start;
  readonly offset: number;
  readonly allowMissedDeletions?: boolean | undefined;
  readonly cleanOffset?: number | undefined;
  readonly consistency: Consistency;
  readonly follow: boolean;
  readonly batchBytesMax: number;
  readonly appendTimes: AppendTimes;
  readonly key?: Uint8Array | undefined;
  /** Time limit for the first response, including retries. */
  readonly timeoutMs: number;
  /** Time limit for each outage after the first response. */
  readonly reconnectTimeoutMs: number;
  readonly onStart?: (offset: number) => void;
  readonly onWithheld?: ((count: number) => void) | undefined;
  readonly onWarning?: WarningListener | undefined;
  readonly signal?: AbortSignal;
}

/** The position of a consumer, which is kept across reconnects. */
interface ConsumerProgress {
  start: Start;
  offset: number;
  /** The log's stable offset when the first batch was read; 0 until then. */
  stableOffset: number;
  /** Whether the first response has arrived and `onStart` has been called. */
  hasStarted: boolean;
  /**
   * The log's ID, which keeps a reconnect from reading a new log of the same
   * name.
   */
  logId: number | undefined;
  /** Whether the next request must fail if a tombstone after `offset` is gone. */
  needsDeletions: boolean;
  /** The offset below which the consumer needs no tombstone, if it is known. */
  cleanOffset: number | undefined;
}

const CONSUME_STREAM_PATH = "/log.v1.Log/ConsumeStream";

/**
 * Yields the batches of a log in order, and omits none. Throws `ProglogError`.
 */
export async function* consumeBatches(
  options: ConsumeOptions,
): AsyncGenerator<ConsumeBatch, void, undefined> {
  const progress: ConsumerProgress = {
    start: options.start,
    offset: options.offset,
    stableOffset: 0,
    hasStarted: false,
    logId: undefined,
    needsDeletions: !options.allowMissedDeletions,
    cleanOffset: options.cleanOffset,
  };
  const callOptions = options.signal === undefined
    ? {}
    : { signal: options.signal };
  const retry = new OutagePolicy(options);
  const preferredKind = options.consistency === "leader" ? "write" : "read";
  let kind: CallKind = preferredKind;
  for (let attempt = 0; !retry.isCancelled; attempt++) {
    const attemptStartOffset = progress.offset;
    const request = encodeRequest(progress, options);
    const responses = streamResponses(
      { ...options, retry },
      {
        kind,
        mayBeIdle: options.follow,
        open: (client) =>
          client.serverStream(CONSUME_STREAM_PATH, request, callOptions),
      },
    );
    let withheldCount: number | undefined;
    try {
      for await (const response of responses) {
        const batch = decodeConsumeBatch(response);
        checkOrder(batch, progress);
        if (options.follow && batch.count === 0) retry.recordEmptyResponse();
        else retry.recordSuccess();
        noteCleanOffset(progress, batch);
        if (!progress.hasStarted) options.onStart?.(batch.baseOffset);
        progress.hasStarted = true;
        if (options.follow) {
          options.incompleteReads.advance(options.log, offsetAfter(batch));
        } else withheldCount ??= recordRead(batch, options);
        const { cleanOffset } = progress;
        if (batch.count > 0) {
          yield cleanOffset === undefined ? batch : { ...batch, cleanOffset };
        }
        advance(progress, batch);
      }
      // The first server determines the end offset. If a later stream ends
      // before that offset, its server is lagging.
      if (attempt === 0 || progress.offset >= progress.stableOffset) {
        if (withheldCount) options.onWithheld?.(withheldCount);
        else if (!progress.hasStarted) {
          options.incompleteReads.record(options.log, 0);
        }
        return;
      }
      await retry.backOff(laggingError(progress));
    } catch (error) {
      if (options.signal?.aborted) return;
      // A follower that sent nothing may be cut off from the leader, so try the
      // leader next.
      kind = progress.offset > attemptStartOffset ? preferredKind : "write";
      const failure = explainTimeout(
        retry.errorToReport(asProglogError(error)),
        options,
      );
      const { log } = options;
      const explainedFailure = progress.hasStarted
        ? explainLostRecords(explainDeletedRecords(failure, log), log)
        : failure;
      await retry.backOff(explainedFailure);
    }
  }
}

/** Records a read that starts with `batch`, and returns the number of withheld offsets. */
function recordRead(
  { nextOffset: stableOffset, withheldCount = 0 }: ConsumeBatch,
  { incompleteReads, log }: ConsumeOptions,
): number {
  incompleteReads.record(
    log,
    withheldCount > 0 ? stableOffset + withheldCount : 0,
  );
  return withheldCount;
}

/** Keeps the clean offset that the first response of each stream has, if the log can have gaps. */
function noteCleanOffset(
  progress: ConsumerProgress,
  { cleanOffset }: ConsumeBatch,
): void {
  if (progress.hasStarted && cleanOffset === undefined) return;
  progress.cleanOffset = cleanOffset;
  progress.needsDeletions = cleanOffset !== undefined;
}

function advance(progress: ConsumerProgress, batch: ConsumeBatch): void {
  if (progress.stableOffset === 0) progress.stableOffset = batch.nextOffset;
  progress.logId ??= batch.logId;
  progress.start = "offset";
  progress.offset = offsetAfter(batch);
}

function encodeRequest(
  { start, offset, logId, needsDeletions, cleanOffset }: Readonly<
    ConsumerProgress
  >,
  options: ConsumeOptions,
): Uint8Array {
  return encodeConsumeRequest({
    start,
    offset,
    log: options.log,
    logId,
    batchBytesMax: options.batchBytesMax,
    appendTimes: options.appendTimes,
    key: options.key,
    acceptsGaps: true,
    needsDeletions,
    cleanOffset,
    stopsAtEnd: !options.follow,
    consistency: options.consistency,
  });
}

/**
 * Throws `corrupt` unless the batch starts at the expected offset, so that a
 * lost batch cannot go unnoticed. A batch of a compacted log covers the gap
 * before its first record.
 */
function checkOrder(batch: ConsumeBatch, progress: ConsumerProgress): void {
  if (progress.start !== "offset" || batch.baseOffset === progress.offset) {
    return;
  }
  throw new ProglogError(
    "corrupt",
    `Unexpected offset from the node: got ${batch.baseOffset}, expected ${progress.offset}`,
  );
}

/**
 * Returns a more descriptive error if the log ends before the position of a consumer
 * that has started. Otherwise it returns `error` unchanged.
 *
 * A node passes a read barrier before it rejects such an offset, so the cause is not
 * lag. A retry would wait until new records have reused the offsets, and skip them.
 */
function explainLostRecords(error: ProglogError, log: string): ProglogError {
  const { code, details } = error;
  const isBeyondEnd = code === "offset_out_of_range" &&
    Number(details["offset"]) > Number(details["highest_offset"]) + 1;
  if (!isBeyondEnd) return error;
  return new ProglogError(
    code,
    `Cannot continue reading topic "${
      log || "default"
    }": the cluster has lost records that were already read, as after a forced election; ${error.message}`,
    { details, cause: error },
  );
}

/**
 * Adds the likely cause to a timeout: a consistent read needs a leader, and
 * none is known. The agent cannot report this, because it waits longer for a
 * leader than the client does.
 */
function explainTimeout(
  error: ProglogError,
  { pool, consistency }: ConsumeOptions,
): ProglogError {
  const { followers, leader } = pool.endpoints;
  const isLeaderless = error.code === "deadline_exceeded" &&
    consistency !== "local" && followers.length > 0 && leader === undefined;
  const explained = isLeaderless
    ? new ProglogError(
      error.code,
      `${error.message}: no node knows of a leader`,
      {
        details: { kind: "no_leader" },
        cause: error,
      },
    )
    : error;
  return explainReadTimeout(explained, consistency, pool);
}

function laggingError({ offset }: ConsumerProgress): ProglogError {
  return new ProglogError(
    "unavailable",
    `The node is lagging: it does not have offset ${offset} yet`,
  );
}

/**
 * Returns a more descriptive error if `error` means that unread records were
 * deleted. Otherwise it returns `error` unchanged.
 */
export function explainDeletedRecords(
  error: ProglogError,
  log: string,
): ProglogError {
  const { code, details } = error;
  const deletedCount = Number(details["lowest_offset"]) -
    Number(details["offset"]);
  if (code !== "offset_out_of_range" || !(deletedCount > 0)) return error;
  const noun = deletedCount === 1 ? "record" : "records";
  return new ProglogError(
    code,
    `Cannot continue reading topic "${
      log || "default"
    }": trim or retention deleted ${deletedCount} unread ${noun}; ${error.message}`,
    { details, cause: error },
  );
}
