/**
 * Orders the appends of a client to each log, and combines concurrent ones into one
 * request, which costs the client and the agent far less than a request for each.
 */
import { DEFAULT_LOG } from "../../core/names.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
  joinRecords,
} from "../rpc/log_messages.ts";
import type { ProduceRequest } from "../rpc/types.ts";
import {
  type CallInput,
  CallQueue,
  type CallSize,
  type CallTiming,
} from "./call_queue.ts";
import type { Appended, KeptRecords } from "./records.ts";

/** The limits of a combined request. */
export const REQUEST_SIZE_MAX: CallSize = {
  count: 20_000,
  sizeBytes: 1024 * 1024,
};

/** The fields of a request that make an append conditional. */
type Conditions = Pick<ProduceRequest, "expectNextOffset" | "offsetDeltas">;

/** An append that waits for its request. */
interface Append extends CallInput, Conditions {
  readonly records: Uint8Array;
}

/** The dependencies and settings of an {@link AppendCombiner}. */
export interface AppendCombinerOptions extends CallTiming {
  /** Sends an encoded Produce request, and retries it only if it was not applied. */
  readonly call: (
    request: Uint8Array,
    startedMs: number,
  ) => Promise<Uint8Array>;
}

/** Sends the appends of a client, to each log in the order of the calls. */
export class AppendCombiner {
  readonly #options: AppendCombinerOptions;
  /** The queue of each log that has unfinished appends. */
  readonly #queues = new Map<string, CallQueue<Append, Appended>>();

  constructor(options: AppendCombinerOptions) {
    this.#options = options;
  }

  /**
   * Appends records atomically. They have a request of their own if they are
   * conditional, large or malformed.
   */
  append(
    log: string,
    { records, count, isCombinable }: KeptRecords,
    { expectNextOffset, offsetDeltas }: Conditions,
  ): Promise<Appended> {
    const isConditional = expectNextOffset !== undefined ||
      offsetDeltas !== undefined;
    return this.#getQueue(log).add({
      records,
      count,
      isCombinable: isCombinable && !isConditional,
      sizeBytes: records.length,
      expectNextOffset,
      offsetDeltas,
    });
  }

  /** Runs a write that needs its own request, in order with the other appends. */
  appendAlone<Result>(
    log: string,
    send: (startedMs: number) => Promise<Result>,
  ): Promise<Result> {
    return this.#getQueue(log).addAlone(send);
  }

  #getQueue(log: string): CallQueue<Append, Appended> {
    return this.#queues.get(toQueueKey(log)) ?? this.#openQueue(log);
  }

  #openQueue(log: string): CallQueue<Append, Appended> {
    const { clock, timeoutMs } = this.#options;
    const key = toQueueKey(log);
    const queue = new CallQueue<Append, Appended>({
      clock,
      timeoutMs,
      requestSizeMax: REQUEST_SIZE_MAX,
      isRepeatable: "no",
      send: (appends, startedMs) => this.#send(log, appends, startedMs),
      onIdle: () => this.#queues.delete(key),
    });
    this.#queues.set(key, queue);
    return queue;
  }

  async #send(
    log: string,
    appends: readonly Append[],
    startedMs: number,
  ): Promise<Appended[]> {
    const { expectNextOffset, offsetDeltas } = appends[0]!;
    const records = joinRecords(appends.map(({ records }) => records));
    const fields = { log, records, expectNextOffset, offsetDeltas };
    const request = encodeProduceRequest(fields);
    const response = await this.#options.call(request, startedMs);
    const accepted = decodeProduceResponse(response);
    if (appends.length === 1) return [accepted];
    let nextOffset = accepted.offset;
    return appends.map(({ count }) => {
      const offset = nextOffset;
      nextOffset += count;
      return { partition: accepted.partition, offset, count };
    });
  }
}

/** Returns the same key for both names of the default log. */
function toQueueKey(log: string): string {
  return log === "" ? DEFAULT_LOG : log;
}
