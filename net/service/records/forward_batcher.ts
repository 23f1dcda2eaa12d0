/**
 * Batches unary produce requests on a follower. Small concurrent requests from
 * the same caller to the same log are forwarded to the leader as a single
 * request.
 */
import { isInvalidRequest } from "../../../core/outcomes.ts";
import { Log } from "../../rpc/gen/log/v1/log_pb.ts";
import type { ForwardedCall } from "../requests/leader_transport.ts";
import { callerTraceContext } from "../requests/trace_context.ts";
import { readStamp } from "../requests/write_fences.ts";
import type { Call, ProduceResponse } from "../types.ts";
import {
  cancelledError,
  type ProduceTask,
  type ValidatedRecords,
} from "./produce.ts";
import {
  batchableRecords,
  PRODUCE_BATCH_BYTES_MAX,
  ProduceBatch,
} from "./produce_batch.ts";

/**
 * Maximum number of batches in flight per caller and log before further
 * requests are held back.
 */
const BATCHES_IN_FLIGHT_MAX = 2;
/** Maximum difference between deadlines in a batch. The earliest one applies to all. */
const DEADLINE_SPREAD_MAX_MS = 10;

/** A request that waits to be forwarded. */
interface QueuedRequest {
  readonly call: Call;
  readonly task: ProduceTask;
  readonly records: ValidatedRecords;
  readonly resolve: (
    response: ProduceResponse | Promise<ProduceResponse>,
  ) => void;
  readonly reject: (error: unknown) => void;
}

/** Forwards produce requests in batches, with one queue per caller and log. */
export class ForwardBatcher {
  readonly #queues = new Map<string, BatchQueue>();

  /**
   * Queues a request and returns its response, or undefined if it cannot be
   * batched.
   */
  add(call: Call, task: ProduceTask): Promise<ProduceResponse> | undefined {
    const { subject = "", credential, isForwarded } = call.peer;
    if (call.trace !== undefined || isForwarded) return undefined;
    if (callerTraceContext(call)?.isSampled) return undefined;
    // A request carries the stamp of only one client.
    if (readStamp(call) !== undefined) return undefined;
    const records = batchableRecords(task);
    if (records === undefined) return undefined;
    // The leader checks one credential for the whole batch.
    const key = `${task.log} ${subject} ${credential?.id}`;
    const queue = this.#queues.get(key) ??
      new BatchQueue(() => this.#queues.delete(key));
    this.#queues.set(key, queue);
    return new Promise((resolve, reject) =>
      queue.add({ call, task, records, resolve, reject })
    );
  }
}

/**
 * The requests of one caller to one log. A lone request is sent without delay. While
 * `BATCHES_IN_FLIGHT_MAX` batches are in flight, requests accumulate until a response arrives
 * or the batch is full.
 */
class BatchQueue {
  readonly #onIdle: () => void;
  /**
   * A signal that never aborts, because one cancelled request must not cancel
   * the rest of its batch.
   */
  readonly #signal = new AbortController().signal;
  #queued: QueuedRequest[] = [];
  #queuedBytes = 0;
  #inFlightCount = 0;
  #isScheduled = false;

  constructor(onIdle: () => void) {
    this.#onIdle = onIdle;
  }

  /** Queues a request, after sending the queued ones if it does not fit with them. */
  add(request: QueuedRequest): void {
    const [first = request] = this.#queued;
    const bytes = request.records.records.length;
    const spreadMs = Math.abs(deadlineMs(request) - deadlineMs(first));
    const needsNewBatch = spreadMs > DEADLINE_SPREAD_MAX_MS ||
      this.#queuedBytes + bytes > PRODUCE_BATCH_BYTES_MAX;
    if (needsNewBatch) this.#flush();
    this.#queued.push(request);
    this.#queuedBytes += bytes;
    this.#scheduleFlush();
  }

  /** Flushes in a microtask, to include all requests that arrived together. */
  #scheduleFlush(): void {
    if (this.#isScheduled || this.#inFlightCount >= BATCHES_IN_FLIGHT_MAX) {
      return;
    }
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      if (this.#queued.length > 0) this.#flush();
      else if (this.#inFlightCount === 0) this.#onIdle();
    });
  }

  /** Sends the queued requests. It never rejects: errors go to their callers. */
  async #flush(): Promise<void> {
    const requests = this.#queued.filter(({ call, reject }) => {
      if (call.isClosed) reject(cancelledError());
      return !call.isClosed;
    });
    this.#queued = [];
    this.#queuedBytes = 0;
    this.#inFlightCount += 1;
    try {
      if (requests.length > 0) await this.#sendBatch(requests);
    } catch (error) {
      const retryIndividually = requests.length > 1 && isInvalidRequest(error);
      for (const { call, task, resolve, reject } of requests) {
        if (retryIndividually) resolve(forwardProduce(call, task));
        else reject(error);
      }
    }
    this.#inFlightCount -= 1;
    this.#scheduleFlush();
  }

  async #sendBatch(requests: readonly QueuedRequest[]): Promise<void> {
    const { call: { peer, metadata }, task } = requests[0]!;
    const batch = new ProduceBatch(task);
    for (const { records } of requests) batch.add(records);
    const earliestMs = Math.min(...requests.map(deadlineMs));
    const call = {
      peer,
      metadata,
      deadlineMs: earliestMs === Infinity ? undefined : earliestMs,
      signal: this.#signal,
      isClosed: false,
    };
    batch.splitResponse(await forwardProduce(call, batch.seal(call)))
      .forEach((response, index) => requests[index]?.resolve(response));
  }
}

/** Runs one produce task on the leader of its log. */
export function forwardProduce(
  call: ForwardedCall,
  task: ProduceTask,
): Promise<ProduceResponse> {
  return task.raftGroup.forwarder.unary(Log.method.produce, call, task);
}

function deadlineMs({ call }: QueuedRequest): number {
  return call.deadlineMs ?? Infinity;
}
