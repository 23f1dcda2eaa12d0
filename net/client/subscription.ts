/**
 * Reads a log from a cursor on, and says how far it is done. One reader has the
 * lease at a time; others wait in line. A broken connection is replaced behind the
 * iterator: the lease is taken again, and what was handed out is not repeated.
 *
 * 1. `#done` is what the program said; `#committed` what a leader has of it.
 * 2. Nothing below `#next` is handed out, unless the cursor was moved back.
 */
import {
  abortSignal,
  callback,
  type Checks,
  limit,
  oneOf,
  optional,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";
import { ProglogError } from "../../core/errors.ts";
import { RecordCursor } from "../../core/log/record_walk.ts";
import type { BidiCall, GrpcClient } from "../protocol/grpc/grpc_client.ts";
import {
  Consumers,
  SubscribeRequestSchema,
  type SubscribeResponse_Lease,
  SubscribeResponseSchema,
} from "../rpc/gen/proglog/v1/consumers_pb.ts";
import {
  APPEND_TIMES,
  type AppendTimes,
  type ConsumeBatch,
  decodeConsumeBatch,
  type Start,
  STARTS,
} from "../rpc/log_messages.ts";
import {
  create,
  decodeResponse,
  type MessageInitShape,
  methodPath,
  toBinary,
} from "../rpc/protobuf.ts";
import { answersOf, type ConnectionPool } from "./routing.ts";
import { OF_CURSORS } from "./cursors.ts";
import { type LogRecord, recordsOf } from "./records.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { explainLoss, Reconnect } from "./reconnect.ts";
import type { RetryEnvironment } from "./retry.ts";

/** The cursor to read from, and the name of the reader. */
export interface SubscribeOptions {
  /** Log name; default the log "default". */
  readonly log?: string;
  /** Name of the cursor; made where it is not there. */
  readonly cursor: string;
  /**
   * Names this reader: a reader that returns under its name has its lease at once.
   * Default: a random name.
   */
  readonly clientId?: string;
  /**
   * How long others wait for a silent reader; default 10 s. They replace a reader
   * whose connection ends at once.
   */
  readonly leaseMs?: number;
  /**
   * How long a running reader reconnects during an outage before it throws. Default:
   * the client's `timeoutMs` if that was set, else Infinity.
   */
  readonly reconnectTimeoutMs?: number;
  /** Where a new cursor begins; default at the lowest offset. */
  readonly start?: Start;
  /** What `start` counts. */
  readonly offset?: WholeNumber;
  /** As in ConsumeRange. */
  readonly appendTimes?: AppendTimes;
  /** Called when another reader has the lease, and this one waits in line. */
  readonly onWaiting?: (holder: string) => void;
  /** Called with each lease; `lostRecords` went before anybody had done them. */
  readonly onLease?: (
    lease: { readonly nextOffset: number; readonly lostRecords: number },
  ) => void;
  /** Ends the iteration, without an error, when it is aborted. */
  readonly signal?: AbortSignal;
}

const SUBSCRIBING = {
  log: optional(text),
  cursor: text,
  clientId: optional(text),
  leaseMs: optional(wholeNumber),
  reconnectTimeoutMs: optional(limit),
  start: optional(oneOf(STARTS)),
  offset: optional(wholeNumber),
  appendTimes: optional(oneOf(APPEND_TIMES)),
  onWaiting: optional(callback<(holder: string) => void>()),
  onLease: optional(callback<NonNullable<SubscribeOptions["onLease"]>>()),
  signal: optional(abortSignal),
} satisfies Checks<SubscribeOptions>;

/** @internal The same once they are checked. */
export type CheckedOptions =
  & {
    readonly [Name in Exclude<keyof SubscribeOptions, "offset">]-?:
      | SubscribeOptions[Name]
      | undefined;
  }
  & { readonly cursor: string; readonly offset: number | undefined };

/** @internal Throws `invalid_argument`. */
export function subscribingOf(options: SubscribeOptions): CheckedOptions {
  return readOptions(options, SUBSCRIBING, {
    call: "subscribe()",
    extras: OF_CURSORS,
  });
}

/** A record that is to be done. */
export interface SubscribedRecord extends LogRecord {
  /** This one is done, and all before it: no reader gets them again. */
  ack(): void;
}

/** @internal */
export interface SubscriptionParts extends RetryEnvironment {
  readonly pool: ConnectionPool;
  readonly timeoutMs: number;
  readonly reconnectTimeoutMs: number;
  readonly options: CheckedOptions;
  /** Commits durably, wherever the leader is. */
  readonly commit: (
    place: { readonly epoch: number; readonly offset: number },
  ) => Promise<void>;
}

const LEASE_DEFAULT_MS = 10_000;
/** Acks within so long are one message. */
const ACK_INTERVAL_MS = 20;
const PATH = methodPath(Consumers.method.subscribe);

/**
 * Iterate over it once. Leaving the loop, or `await using`, commits what is done
 * and gives the lease back.
 */
export class Subscription
  implements AsyncIterable<SubscribedRecord>, AsyncDisposable {
  readonly #parts: SubscriptionParts;
  readonly #clientId: string;
  readonly #leaseMs: number;
  readonly #reconnect: Reconnect;
  /** The ID of the log, so that a reconnect cannot reach another log of its name. */
  #logId: number | undefined;
  #hasResponse = false;
  #call: BidiCall | undefined;
  /** Whether the call has its lease: before, no commit is taken on it. */
  #isLeased = false;
  #epoch = 0;
  #next = 0;
  #done = 0;
  #committed = 0;
  #cancelAck: (() => void) | undefined;
  #cancelSign: (() => void) | undefined;

  /** @internal Use `ProglogClient.subscribe`. */
  constructor(parts: SubscriptionParts) {
    this.#parts = parts;
    const { clientId, leaseMs, signal } = parts.options;
    this.#reconnect = new Reconnect({ ...parts, signal });
    this.#clientId = clientId ?? `client-${parts.random.nextU32()}`;
    this.#leaseMs = leaseMs ?? LEASE_DEFAULT_MS;
  }

  /** @internal Returns a subscription that continues this one after `fenced`. */
  successor(): Subscription {
    const next = new Subscription(this.#parts);
    if (this.#hasResponse) next.#noteResponse(this.#logId);
    return next;
  }

  /** Of the lease; grows with each one. 0 before the first. */
  get epoch(): number {
    return this.#epoch;
  }

  /** Everything below is done. */
  ack(nextOffset: WholeNumber): void {
    const next = wholeNumber(nextOffset, "nextOffset");
    if (next <= this.#done) return;
    this.#done = next;
    this.#cancelAck ??= this.#parts.scheduler.after(
      ACK_INTERVAL_MS,
      () => this.#sendAck(),
    );
  }

  /** Resolves when a majority has all acks. Throws `fenced` where another reads. */
  async flush(): Promise<void> {
    const offset = this.#done;
    if (offset <= this.#committed) return;
    await this.#parts.commit({ epoch: this.#epoch, offset });
    this.#committed = Math.max(this.#committed, offset);
  }

  /**
   * Records in order. Throws `fenced` when another reader has the lease or the
   * cursor was reset: subscribe again to go on from where it is.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<SubscribedRecord> {
    for await (const record of recordsOf(this.batches())) {
      yield { ...record, ack: () => this.ack(record.offset + 1) };
    }
  }

  /** The same as they came: `ack` says up to where they are done. */
  async *batches(): AsyncGenerator<ConsumeBatch> {
    const { log = "" } = this.#parts.options;
    const retry = this.#reconnect;
    while (!retry.isCancelled) {
      try {
        for await (const batch of this.#stream()) {
          const fresh = batchFrom(batch, this.#next);
          if (fresh === undefined) continue;
          this.#next = fresh.baseOffset + fresh.count;
          yield fresh;
        }
        await retry.pause(endedEarly());
      } catch (error) {
        if (retry.isCancelled) return;
        await retry.pause(explainLoss(asProglogError(error), log));
      }
    }
  }

  /** Commits what is done, and gives the lease back. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#reconnect.cancel();
    if (this.#call !== undefined) await this.#end(this.#call);
  }

  /** What is done is committed first: the next reader begins at once. */
  async #end(call: BidiCall): Promise<void> {
    this.#cancelAck?.();
    this.#cancelAck = undefined;
    this.#cancelSign?.();
    this.#call = undefined;
    try {
      if (this.#epoch > 0) await this.flush();
    } finally {
      call.responses.return?.();
    }
  }

  /** One call, from the line for the lease to its end. */
  async *#stream(): AsyncGenerator<ConsumeBatch> {
    const retry = this.#reconnect;
    const answers = answersOf({ ...this.#parts, retry }, {
      kind: "write",
      mayBeSilent: true,
      open: (client) => this.#open(client),
      beforeEnd: async () => {
        if (this.#call !== undefined) await this.#end(this.#call);
      },
    });
    try {
      for await (const answer of answers) {
        // Any answer counts: a reader may wait in line for hours.
        const batch = decodeConsumeBatch(answer);
        this.#noteResponse(batch.logId);
        if (batch.count > 0) yield batch;
        else this.#take(answer);
      }
    } catch (error) {
      this.#call = undefined;
      this.#cancelSign?.();
      throw error;
    }
  }

  #noteResponse(logId: number | undefined): void {
    this.#reconnect.succeeded();
    this.#hasResponse = true;
    this.#logId ??= logId;
  }

  #take(bytes: Uint8Array): void {
    const { onWaiting } = this.#parts.options;
    const answer = decodeResponse(SubscribeResponseSchema, bytes);
    const { waiting, lease, committedOffset } = answer;
    if (waiting !== undefined) onWaiting?.(waiting.holder);
    if (lease !== undefined) this.#begin(lease);
    if (committedOffset !== undefined) {
      this.#committed = Math.max(this.#committed, Number(committedOffset));
    }
  }

  #begin(lease: SubscribeResponse_Lease): void {
    const nextOffset = Number(lease.nextOffset);
    const lostRecords = Number(lease.lostRecords);
    this.#epoch = Number(lease.epoch);
    this.#isLeased = true;
    // Moved back, or the first lease: what was done before says nothing.
    if (nextOffset < this.#committed || this.#next === 0) {
      this.#next = nextOffset;
      this.#done = nextOffset;
    }
    this.#committed = nextOffset;
    this.#parts.options.onLease?.({ nextOffset, lostRecords });
    if (this.#done > nextOffset) this.#sendAck();
  }

  #open(client: GrpcClient): BidiCall["responses"] {
    const { options } = this.#parts;
    const { log = "", cursor, start = "offset", offset = 0 } = options;
    const { signal, appendTimes } = options;
    const call = client.bidi(PATH, signal === undefined ? {} : { signal });
    this.#call = call;
    this.#isLeased = false;
    this.#send({
      open: {
        log,
        cursor,
        clientId: this.#clientId,
        leaseMs: this.#leaseMs,
        start: STARTS.indexOf(start),
        offset: BigInt(offset),
        allAppendTimes: appendTimes === "all",
        logId: this.#logId ?? 0,
        mustExist: this.#hasResponse,
      },
    });
    this.#signOfLife();
    return call.responses;
  }

  /** A program may take long over one record. */
  #signOfLife(): void {
    this.#cancelSign = this.#parts.scheduler.after(this.#leaseMs / 3, () => {
      this.#send({});
      this.#signOfLife();
    });
  }

  #sendAck(): void {
    this.#cancelAck?.();
    this.#cancelAck = undefined;
    if (!this.#isLeased || this.#done <= this.#committed) return;
    this.#send({ commit: { nextOffset: BigInt(this.#done) } });
  }

  /** A call that is over says so where its answers are read. */
  #send(message: MessageInitShape<typeof SubscribeRequestSchema>): void {
    const request = create(SubscribeRequestSchema, message);
    try {
      this.#call?.requests.send(toBinary(SubscribeRequestSchema, request));
    } catch (error) {
      asProglogError(error);
    }
  }
}

function endedEarly(): ProglogError {
  return new ProglogError("unavailable", "The agent ended the subscription");
}

/** Without the records below `next`; undefined where none is left. */
function batchFrom(
  batch: ConsumeBatch,
  next: number,
): ConsumeBatch | undefined {
  const { baseOffset, count, records } = batch;
  const known = next - baseOffset;
  if (known <= 0) return batch;
  if (known >= count) return undefined;
  const cursor = new RecordCursor(records);
  for (let n = 0; n < known; n++) cursor.next();
  const left = records.subarray(cursor.end);
  return { ...batch, baseOffset: next, count: count - known, records: left };
}
