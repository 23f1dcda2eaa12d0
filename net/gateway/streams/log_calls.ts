/** Binds the service operations that HTTP streams use to one caller. */
import type { Action } from "../../../core/actions.ts";
import type { Clock, Random } from "../../../core/env.ts";
import { isProglogError } from "../../../core/errors.ts";
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import type {
  AlterLogRequest,
  CreateLogRequest,
  DeleteLogRequest,
  DescribeLogRequest,
} from "../../service/logs/log_changes.ts";
import type { LogInfo } from "../../service/logs/log_info.ts";
import type { FollowRequest } from "../../service/records/follow.ts";
import { batchRecords } from "../../service/records/record_batch.ts";
import { checkNotCompacted } from "../../service/streams/stream_labels.ts";
import type {
  RecordReader,
  StoredRecords,
} from "../../../core/cluster/streams/state_headers.ts";
import type {
  LogPosition,
  StreamAppendRequest,
  StreamAppendResponse,
} from "../../service/streams/types.ts";
import type { Service } from "../../service/service.ts";
import type {
  Call,
  FetchRequest,
  FetchResponse,
  Sink,
} from "../../service/types.ts";

/** The timeout of one operation. An HTTP request has no deadline of its own. */
const OPERATION_TIMEOUT_MS = 30_000;

/**
 * The log and record operations, bound to one caller. They throw
 * `ProglogError`.
 */
export interface LogCalls {
  /** Throws unless the caller has a permission on a log. */
  authorize(log: string, action: Action): void;
  create(request: CreateLogRequest): Promise<LogInfo>;
  describe(request: DescribeLogRequest): Promise<LogInfo>;
  alter(request: AlterLogRequest): Promise<unknown>;
  delete(request: DeleteLogRequest): Promise<unknown>;
  /** Returns a new idempotency token for `append`. */
  createToken(): string;
  append(request: StreamAppendRequest): Promise<StreamAppendResponse>;
  /**
   * Returns the end of a log in this node's replica, which may lag behind the
   * leader. Returns undefined if the replica does not have the log.
   */
  localEnd(log: string): LogPosition | undefined;
  fetch(request: FetchRequest): Promise<FetchResponse>;
  /** Sends records until `signal` aborts. */
  follow(
    request: FollowRequest,
    sink: Sink<FetchResponse>,
    signal: AbortSignal,
  ): Promise<void>;
  /**
   * Resolves when the log has a record at `offset`. It also resolves if `signal` aborts,
   * the log is deleted, or this node loses its leader and may be falling behind.
   */
  waitForRecord(
    log: string,
    offset: number,
    signal: AbortSignal,
  ): Promise<void>;
}

/** Returns the operations for an authenticated call. */
export function bindLogCalls(
  { logs, records, streams }: Pick<Service, "logs" | "records" | "streams">,
  call: Call,
  { clock, random }: {
    readonly clock: Pick<Clock, "monotonicMs">;
    readonly random: Random;
  },
): LogCalls {
  const createTimedCall = () =>
    new Subcall(
      call,
      call.signal,
      clock.monotonicMs() + OPERATION_TIMEOUT_MS,
    );
  return {
    authorize: (log, action) => streams.authorize(call, log, action),
    create: (request) => logs.create(createTimedCall(), request),
    describe: (request) => logs.describe(createTimedCall(), request),
    alter: (request) => logs.alter(createTimedCall(), request),
    delete: (request) => logs.delete(createTimedCall(), request),
    createToken: () => createToken(random),
    append: (request) => streams.append(createTimedCall(), request),
    localEnd: streams.localEnd,
    fetch: (request) => records.fetch(createTimedCall(), request),
    follow: (request, sink, signal) =>
      records.follow(new Subcall(call, signal, undefined), request, sink),
    waitForRecord: (log, offset, signal) =>
      waitForRecord(records, call, { log, offset, signal }),
  };
}

/** Returns 48 random bits as hexadecimal digits. */
function createToken(random: Random): string {
  const bits = random.nextU32() * 2 ** 16 + (random.nextU32() >>> 16);
  return bits.toString(16).padStart(12, "0");
}

/** A sink for calls that only wait for a record and never receive one. */
const UNUSED_SINK: Sink<FetchResponse> = {
  send: () => true,
  hasCapacity: () => true,
  drained: () => Promise.resolve(),
};

async function waitForRecord(
  records: Service["records"],
  parent: Call,
  { log, offset, signal }: {
    readonly log: string;
    readonly offset: number;
    readonly signal: AbortSignal;
  },
): Promise<void> {
  const call = new Subcall(parent, signal, undefined);
  try {
    await records.follow(call, { log, offset, onlyWaits: true }, UNUSED_SINK);
  } catch (error) {
    // If the log was deleted or the leader was lost, return normally. The caller
    // then checks the stream again, and that check waits for a new leader.
    const needsCheck = isProglogError(error, "not_found") ||
      isProglogError(error, "unavailable");
    if (!call.isClosed && !needsCheck) throw error;
  }
}

/**
 * A view of a call with a different signal and deadline. It is a class because
 * V8 allocates the accessors of an object literal in the old generation, once
 * for each object.
 */
class Subcall implements Call {
  readonly peer: Call["peer"];
  readonly path: string;
  readonly signal: AbortSignal;
  readonly deadlineMs: number | undefined;
  readonly trace?: NonNullable<Call["trace"]>;
  readonly reserveResponse?: NonNullable<Call["reserveResponse"]>;
  readonly readAdmission: Call["readAdmission"];
  /**
   * A subcall does not count against the limit on open streams, because a
   * waiting request already counts against the limit on live readers.
   */
  readonly streamSlots = 0;
  readonly parent: Call;

  constructor(
    parent: Call,
    signal: AbortSignal,
    deadlineMs: number | undefined,
  ) {
    this.parent = parent;
    this.peer = parent.peer;
    this.path = parent.path;
    this.signal = signal;
    this.deadlineMs = deadlineMs;
    this.readAdmission = parent.readAdmission;
    if (parent.trace) this.trace = parent.trace;
    if (parent.reserveResponse) this.reserveResponse = parent.reserveResponse;
  }

  get metadata(): Call["metadata"] {
    return this.parent.metadata;
  }

  get isClosed(): boolean {
    return this.signal.aborted;
  }
}

/**
 * Describes a log, or returns undefined if it does not exist. Throws
 * `invalid_argument` if it cannot be a stream.
 */
export async function findLog(
  calls: LogCalls,
  request: DescribeLogRequest,
): Promise<LogInfo | undefined> {
  try {
    const log = await calls.describe(request);
    checkNotCompacted(log);
    return log;
  } catch (error) {
    if (isProglogError(error, "not_found")) return undefined;
    throw error;
  }
}

/** Reads encoded records. Returns undefined if the offset is not readable. */
export async function readRecords(
  calls: LogCalls,
  range: Pick<FetchRequest, "log" | "logId" | "offset" | "batchBytesMax">,
): Promise<StoredRecords | undefined> {
  try {
    const { batch, selection } = await calls.fetch({
      ...range,
      stopsAtEnd: true,
      acceptsGaps: true,
      start: "offset",
      consistency: "linearizable",
    });
    const { baseOffset, count } = batch;
    const stored = {
      baseOffset,
      count,
      ...selection,
      records: batchRecords(batch),
    };
    return offsetAfter(stored) > range.offset ? stored : undefined;
  } catch (error) {
    if (isProglogError(error, "offset_out_of_range")) return undefined;
    throw error;
  }
}

/** Returns a function that reads the records of the named log. */
export function createRecordReader(calls: LogCalls, log: string): RecordReader {
  return ({ from, bytesMax }) =>
    readRecords(calls, { log, offset: from, batchBytesMax: bytesMax });
}
