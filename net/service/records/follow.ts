/**
 * Streams a log through its `LogTail`, which all its readers share. Readers at
 * the same position receive the same batch object, so an adapter can encode it
 * once. A reader that is behind or slow reads at its own pace, and nothing is
 * queued for it.
 */
import { isCold } from "../../../core/cold_read.ts";
import { ProglogError } from "../../../core/errors.ts";
import { type Offset, offset } from "../../../core/ids.ts";
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import { getLogId } from "../logs/live_logs.ts";
import type { Node } from "../node.ts";
import { checkLogId, ReadAccess } from "../read_access.ts";
import type { Call, FetchResponse, RecordBatch, Sink } from "../types.ts";
import { deferBacklog } from "./backlog.ts";
import {
  openForReading,
  type ReadableLog,
  readBatch,
  readWithReservation,
  resolveStart,
} from "./fetch.ts";
import { waitForCapacity } from "./fetch_stream.ts";
import { isCompactedLog } from "./key_search.ts";
import type { LogTail, LogTails, TailWaiter } from "./log_tails.ts";
import { emptyBatch } from "./record_batch.ts";

/** The target size of a batch. */
const BATCH_BYTES_MAX = 256 * 1024;

/** A request to follow a log. */
export interface FollowRequest {
  readonly log: string;
  /** The ID that the log must have. Undefined accepts any log. */
  readonly logId?: number | undefined;
  readonly offset: number;
  /**
   * Whether to only wait until there is a record at `offset`, without reading
   * or sending it.
   */
  readonly onlyWaits?: boolean;
}

/**
 * The arguments of `follow`: the request, the destination of the responses, and
 * the node's tails.
 */
export interface FollowOptions {
  readonly request: FollowRequest;
  readonly sink: Sink<FetchResponse>;
  readonly tails: LogTails;
}

/**
 * Sends records until the call ends. The first batch is empty if there are none yet.
 * Throws like `fetchStream`.
 */
export async function follow(
  node: Node,
  call: Call,
  { request, sink, tails }: FollowOptions,
): Promise<void> {
  const opened = await openForReading(node, call, {
    request: {
      ...request,
      start: "offset",
      batchBytesMax: BATCH_BYTES_MAX,
      stopsAtEnd: false,
      consistency: "linearizable",
    },
    requiredEndOffset: request.offset,
  });
  // The policy may have changed during the barrier.
  node.guard.authorize(call.peer, opened.name, "consume");
  const expected = { name: opened.name, id: opened.log.id };
  checkLogId(opened.raftGroup, expected, call.peer);
  const tail = tails.join(opened);
  const from = offset(request.offset);
  const reader = new TailReader({ node, call, opened, tail }, from);
  call.signal.addEventListener("abort", reader.cancelWait);
  try {
    await (request.onlyWaits ? reader.waitForRecord() : reader.send(sink));
  } finally {
    call.signal.removeEventListener("abort", reader.cancelWait);
    tails.leave(tail);
  }
}

/** The log that a `TailReader` reads, and the call that it serves. */
interface ReaderContext {
  readonly node: Node;
  readonly call: Call;
  readonly opened: ReadableLog;
  readonly tail: LogTail;
}

/**
 * One reader of a tail. It tracks its own position and checks its own access.
 */
class TailReader implements TailWaiter {
  from: Offset;
  readonly #context: ReaderContext;
  readonly #access: ReadAccess;
  /** The end of the log at the barrier, which the tail may not have reached yet. */
  readonly #initialEnd: Offset;
  #wait: PromiseWithResolvers<void> | undefined;

  constructor(context: ReaderContext, from: Offset) {
    const { raftGroup, name, log } = context.opened;
    this.from = from;
    this.#context = context;
    this.#access = new ReadAccess(raftGroup, name, context.call);
    this.#initialEnd = log.stableOffset;
  }

  /** Resolves when there is a record at `from`, or the call has ended. */
  async waitForRecord(): Promise<void> {
    const { call, opened: { log } } = this.#context;
    this.#checkReadable();
    while (!call.isClosed && this.from >= log.stableOffset) {
      await this.#waitAtTail();
      this.#checkReadable();
    }
  }

  /** Sends batches until the call ends. */
  async send(sink: Sink<FetchResponse>): Promise<void> {
    const { call, tail, opened: { log } } = this.#context;
    this.#checkReadable();
    if (this.from >= this.#end) {
      sink.send(this.#toResponse(emptyBatch(this.from)));
    }
    let isDeliveryCharged = false;
    while (!call.isClosed) {
      if (this.from >= this.#end) {
        this.#checkReadable();
        await this.#waitAtTail();
        isDeliveryCharged = true;
      } else if (!sink.hasCapacity()) {
        await waitForCapacity(sink);
        isDeliveryCharged = false;
      } else if (!isDeliveryCharged) {
        await tail.chargeDelivery(this.from);
        isDeliveryCharged = true;
      } else {
        const cached = tail.findBatch(this.from);
        const bytesMax = cached?.buffer.length ?? BATCH_BYTES_MAX;
        this.#deliver(
          await readWithReservation({ log, bytesMax, call }, this.#read),
          sink,
        );
        isDeliveryCharged = false;
      }
    }
  }

  wake(failure?: unknown): void {
    if (failure === undefined) this.#wait?.resolve();
    else this.#wait?.reject(failure);
  }

  /** Cancels the current wait. Called when the call ends. */
  readonly cancelWait = (): void => {
    if (this.#context.tail.removeWaiter(this)) this.wake();
  };

  get #end(): Offset {
    return offset(Math.max(this.#context.tail.end, this.#initialEnd));
  }

  #waitAtTail(): Promise<void> {
    this.#wait = Promise.withResolvers();
    this.#context.tail.addWaiter(this);
    return this.#wait.promise;
  }

  /** Returns the next batch, from the tail's cache if it fits. */
  readonly #read = (bytesMax: number) => {
    const { call, tail, opened: { log, raftGroup } } = this.#context;
    const { from } = this;
    this.#checkReadable();
    const cached = tail.findBatch(from);
    if (cached !== undefined && cached.buffer.length <= bytesMax) return cached;
    // A full batch, with its headroom, is slightly larger than the target.
    if (cached !== undefined && bytesMax >= BATCH_BYTES_MAX) return cached;
    const turn = deferBacklog(raftGroup.timeSlicer, this.#end - from);
    const batch = turn ?? readBatch(log, {
      from,
      end: this.#end,
      bytesMax,
      call,
      acceptsGaps: true,
    });
    if (batch === undefined) {
      // A repair of damaged entries has revealed an open transaction.
      throw new ProglogError(
        "unavailable",
        `Cannot read offset ${from}: this node does not have the record now`,
        { outcome: "not_done" },
      );
    }
    if (!isCold(batch)) tail.shareBatch(from, batch);
    return batch;
  };

  #deliver(batch: RecordBatch, sink: Sink<FetchResponse>): void {
    if (this.#context.call.isClosed) return;
    this.from = offset(offsetAfter(batch));
    sink.send(this.#toResponse(batch));
  }

  #toResponse(batch: RecordBatch): FetchResponse {
    return {
      batch,
      stableOffset: this.#end,
      logId: this.#context.opened.log.id,
    };
  }

  /**
   * Throws if the node is fenced, access is lost, the log is compacted, or the
   * next record was deleted.
   */
  #checkReadable(): void {
    const { node: { fencedError }, opened: { raftGroup, log } } = this.#context;
    if (fencedError !== undefined) throw fencedError;
    this.#access.check();
    if (log.mayHaveGaps && isCompactedLog(raftGroup, getLogId(log))) {
      throw new ProglogError(
        "invalid_argument",
        "Cannot follow a compacted topic as a Durable Stream, which needs every record",
        { details: { kind: "gaps_not_accepted" } },
      );
    }
    resolveStart(log, { start: "offset", offset: this.from });
  }
}
