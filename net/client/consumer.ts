/**
 * Reads a log in batches. A broken connection is replaced behind the iterator: it
 * goes on at the next offset, on whatever agent answers. The first message of a
 * stream says where it begins, also at the end of the log, so that a consumer of
 * what is new knows its place before there is anything.
 */
import {
  abortSignal,
  callback,
  type Checks,
  flag,
  limit,
  oneOf,
  optional,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";
import { ProglogError } from "../../core/errors.ts";
import {
  APPEND_TIMES,
  type AppendTimes,
  CONSISTENCIES,
  type Consistency,
  type ConsumeBatch,
  decodeConsumeBatch,
  encodeConsumeRequest,
  type Start,
  STARTS,
} from "../rpc/log_messages.ts";
import { answersOf, type CallKind, type ConnectionPool } from "./routing.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { explainLoss, Reconnect } from "./reconnect.ts";
import type { RetryEnvironment } from "./retry.ts";

/** What of a log is read, and how. */
export interface ConsumeRange {
  /** Log name; default the log "default". */
  readonly log?: string;
  /**
   * What `offset` counts; default "offset" where one is given, else "earliest": the
   * oldest record that is kept.
   */
  readonly start?: Start;
  /** An offset, a number of records, or milliseconds since the epoch; default 0. */
  readonly offset?: WholeNumber;
  /** Waits for more at the end of the log instead of ending there; default false. */
  readonly follow?: boolean;
  /**
   * With `follow`: how long the reader reconnects during an outage before it throws.
   * Default: the client's `timeoutMs` if that was set, else Infinity.
   */
  readonly reconnectTimeoutMs?: number;
  /** How fresh the first batch is; default "local". */
  readonly consistency?: Consistency;
  /** About how many bytes of records a batch has; default 512 KiB. */
  readonly batchBytesMax?: number;
  /**
   * "all": a batch ends where the append time changes, so that `appendTimeMs` is
   * that of each record; default "first", of the first one.
   */
  readonly appendTimes?: AppendTimes;
  /**
   * Told once, before there is any record: the offset where it begins. Whatever is
   * produced from then on is read.
   */
  readonly onStart?: (offset: number) => void;
  /** Ends the iteration, without an error, when it is aborted. */
  readonly signal?: AbortSignal;
}

const RANGE = {
  log: optional(text),
  start: optional(oneOf(STARTS)),
  offset: optional(wholeNumber),
  follow: optional(flag),
  reconnectTimeoutMs: optional(limit),
  consistency: optional(oneOf(CONSISTENCIES)),
  batchBytesMax: optional(wholeNumber),
  appendTimes: optional(oneOf(APPEND_TIMES)),
  onStart: optional(callback<(offset: number) => void>()),
  signal: optional(abortSignal),
} satisfies Checks<ConsumeRange>;

/** Throws `invalid_argument`. */
export function rangeOf(range: ConsumeRange) {
  return readOptions(range, RANGE, { call: "consume()", name: "range" });
}

export interface ConsumeOptions extends RetryEnvironment {
  readonly pool: ConnectionPool;
  /** Log name; empty for the default log. */
  readonly log: string;
  readonly start: Start;
  /** What `start` counts: an offset, records, or milliseconds since the epoch. */
  readonly offset: number;
  readonly consistency: Consistency;
  /** Waits for more at the end of the log instead of ending there. */
  readonly follow: boolean;
  /** About how many bytes of records a batch has. */
  readonly batchBytesMax: number;
  readonly appendTimes: AppendTimes;
  /** How long the log may be out of reach: until a stream begins, or a scan goes on. */
  readonly timeoutMs: number;
  /** Replaces `timeoutMs` after the first response. */
  readonly reconnectTimeoutMs: number;
  readonly onStart?: (offset: number) => void;
  readonly signal?: AbortSignal;
}

/** How far a consumer is, over all the servers that it has read from. */
interface Progress {
  start: Start;
  offset: number;
  /** Where the log ended when the first batch was read; 0 before it. */
  endOffset: number;
  isTold: boolean;
  /** The ID of the log, so that a reconnect cannot reach another log of its name. */
  logId: number | undefined;
}

const PATH = "/log.v1.Log/ConsumeStream";

/** Batches in order, without gaps. Throws ProglogError. */
export async function* consumeBatches(
  options: ConsumeOptions,
): AsyncGenerator<ConsumeBatch, void, undefined> {
  const progress: Progress = {
    start: options.start,
    offset: options.offset,
    endOffset: 0,
    isTold: false,
    logId: undefined,
  };
  const calling = options.signal === undefined
    ? {}
    : { signal: options.signal };
  const retry = new Reconnect(options);
  const firstGoal = options.consistency === "leader" ? "write" : "read";
  let goal: CallKind = firstGoal;
  for (let attempt = 0; !retry.isCancelled; attempt++) {
    const offsetBefore = progress.offset;
    const request = requestFrom(progress, options);
    const answers = answersOf({ ...options, retry }, {
      kind: goal,
      mayBeSilent: options.follow,
      open: (client) => client.serverStream(PATH, request, calling),
    });
    try {
      for await (const answer of answers) {
        const batch = decodeConsumeBatch(answer);
        checkOrder(batch, progress);
        retry.succeeded();
        if (!progress.isTold) options.onStart?.(batch.baseOffset);
        progress.isTold = true;
        if (batch.count > 0) yield batch;
        advance(progress, batch);
      }
      // The first server knows best where the log ended; others may lag.
      if (attempt === 0 || progress.offset >= progress.endOffset) return;
      await retry.pause(lagging(progress));
    } catch (error) {
      if (options.signal?.aborted) return;
      // The leader may not reach a follower that gave nothing.
      goal = progress.offset > offsetBefore ? firstGoal : "write";
      const failure = withReason(asProglogError(error), options);
      const known = progress.isTold
        ? explainLoss(failure, options.log)
        : failure;
      await retry.pause(asRetriable(known, progress));
    }
  }
}

function advance(progress: Progress, batch: ConsumeBatch): void {
  if (progress.endOffset === 0) progress.endOffset = batch.nextOffset;
  progress.logId ??= batch.logId;
  progress.start = "offset";
  progress.offset = batch.baseOffset + batch.count;
}

function requestFrom(
  { start, offset, logId }: Readonly<Progress>,
  options: ConsumeOptions,
): Uint8Array {
  return encodeConsumeRequest({
    start,
    offset,
    log: options.log,
    logId,
    batchBytesMax: options.batchBytesMax,
    appendTimes: options.appendTimes,
    stopsAtEnd: !options.follow,
    consistency: options.consistency,
  });
}

/** A gap would be a lost record: better an error than a silent hole. */
function checkOrder(batch: ConsumeBatch, progress: Progress): void {
  if (progress.start !== "offset" || batch.baseOffset === progress.offset) {
    return;
  }
  throw new ProglogError(
    "corrupt",
    `The agent sent offset ${batch.baseOffset} where ${progress.offset} comes next`,
  );
}

/** What was read up to here is committed: a server that ends earlier lags. */
function asRetriable(error: ProglogError, progress: Progress): ProglogError {
  const hasRead = progress.endOffset > 0;
  const isBeyondEnd = error.code === "offset_out_of_range" &&
    Number(error.details["highest_offset"]) < progress.offset;
  return hasRead && isBeyondEnd ? lagging(progress) : error;
}

/** An agent waits longer for a leader than a caller may, and then says nothing. */
function withReason(
  error: ProglogError,
  { pool, consistency }: ConsumeOptions,
): ProglogError {
  const { followers, leader } = pool.endpoints;
  const isKnown = error.code === "deadline_exceeded" &&
    consistency !== "local" && followers.length > 0 && leader === undefined;
  return isKnown
    ? new ProglogError(
      error.code,
      `${error.message}: no agent knows a leader`,
      {
        details: { kind: "no_leader" },
        cause: error,
      },
    )
    : error;
}

function lagging({ offset }: Progress): ProglogError {
  return new ProglogError(
    "unavailable",
    `The agent does not have offset ${offset} yet, which another one has`,
  );
}
