/**
 * Bounds the memory of the responses on one connection. A handler reserves
 * space before it loads the data for a response, and waits while the client is
 * not reading. A stream with a closed flow-control window therefore holds
 * little memory.
 */
import process from "node:process";
import type { ServerSession } from "../http2/mod.ts";
import type { MemoryBudget } from "../../transport/memory_budget.ts";
import { STATUS, StatusError } from "./status.ts";
import type { ResponseReservation } from "./types.ts";

/** Soft limit on the total size of reserved and queued responses. */
const RESPONSES_MAX_BYTES = 24 * 1024 * 1024;
/**
 * Hard limit on queued output. A response can exceed its reservation, because
 * it always holds at least one log record, however large.
 */
const BACKLOG_MAX_BYTES = 48 * 1024 * 1024;

/** The state of a call that the budget needs. */
interface Call {
  readonly streamId: number;
  readonly isClosed: boolean;
  readonly failure: StatusError | undefined;
}

/** A reservation that has not been granted yet. */
interface Waiter {
  readonly call: Call;
  readonly bytes: number;
  readonly resolve: (grant: ResponseReservation) => void;
  readonly reject: (error: StatusError) => void;
}

type Session = Pick<ServerSession, "queuedBytes" | "getSendableBytes">;

/**
 * Grants memory reservations for the responses of one connection, in order of
 * arrival.
 */
export class ResponseBudget {
  readonly #session: Session;
  readonly #serverBudget: MemoryBudget | undefined;
  #reservedBytes = 0;
  /** Calls that wait for a reservation, oldest first. */
  #waiters: Waiter[] = [];

  /**
   * Creates the budget of one connection. `serverBudget` limits the unread
   * output of all connections.
   */
  constructor(session: Session, serverBudget: MemoryBudget | undefined) {
    this.#session = session;
    this.#serverBudget = serverBudget;
  }

  /** Reserves up to `bytes` for one response. Rejects if the call ends first. */
  reserve(call: Call, bytes: number): Promise<ResponseReservation> {
    if (this.#waiters.length === 0 && this.#fits(bytes)) {
      return Promise.resolve(this.#grant(bytes));
    }
    const { promise, ...resolvers } = Promise.withResolvers<
      ResponseReservation
    >();
    const waiter = { call, bytes, ...resolvers };
    if (!this.#tryGrantOutOfOrder(waiter)) this.#waiters.push(waiter);
    return promise;
  }

  /**
   * Grants the pending reservations that now fit. Call it after output has been
   * written.
   */
  grantPending(): void {
    if (this.#waiters.length === 0) return;
    while (this.#waiters.length > 0) {
      const { call, bytes, resolve, reject } = this.#waiters[0]!;
      if (!call.isClosed && !this.#fits(bytes)) break;
      this.#waiters.shift();
      if (call.isClosed) reject(call.failure ?? callEndedError());
      else resolve(this.#grant(bytes));
    }
    const index = this.#waiters.findIndex((waiter) =>
      this.#tryGrantOutOfOrder(waiter)
    );
    if (index >= 0) this.#waiters.splice(index, 1);
  }

  /** Rejects the reservations of a call that has ended. */
  cancel(call: Call): void {
    if (this.#waiters.length === 0) return;
    const cancelled = this.#waiters.filter((waiter) => waiter.call === call);
    if (cancelled.length === 0) return;
    this.#waiters = this.#waiters.filter((waiter) => waiter.call !== call);
    for (const waiter of cancelled) {
      waiter.reject(call.failure ?? callEndedError());
    }
  }

  /**
   * Reports whether a reservation fits. It always does if nothing else is
   * reserved or queued, so that a client that keeps reading always makes
   * progress.
   */
  #fits(bytes: number): boolean {
    const usedBytes = this.#session.queuedBytes + this.#reservedBytes;
    if (usedBytes === 0) return true;
    return usedBytes + bytes <= RESPONSES_MAX_BYTES &&
      this.#serverBudget?.isUnderPressure !== true;
  }

  /**
   * Grants a reservation ahead of the queue, to avoid head-of-line blocking. If
   * only stalled streams occupy the budget, a call with an open flow-control
   * window is granted as much as it can send immediately, which adds no
   * backlog. Returns whether the reservation was granted.
   */
  #tryGrantOutOfOrder({ call, bytes, resolve }: Waiter): boolean {
    const session = this.#session;
    if (this.#reservedBytes > 0) return false;
    const sendableBytes = session.getSendableBytes?.(call.streamId) ?? 0;
    if (sendableBytes === 0 || session.queuedBytes > BACKLOG_MAX_BYTES) {
      return false;
    }
    resolve(this.#grant(Math.min(bytes, sendableBytes)));
    return true;
  }

  #grant(bytes: number): ResponseReservation {
    this.#reservedBytes += bytes;
    let isHeld = true;
    const release = () => {
      if (!isHeld) return;
      isHeld = false;
      this.#release(bytes);
    };
    return { bytes, release };
  }

  /**
   * Releases a reservation. The caller queues its response several microtasks
   * later, so while other calls are waiting, the bytes remain reserved until
   * the microtask queue is empty. Otherwise they would be granted again before
   * the response counts as queued.
   */
  #release(bytes: number): void {
    if (this.#waiters.length === 0) {
      this.#reservedBytes -= bytes;
      return;
    }
    process.nextTick(() => {
      this.#reservedBytes -= bytes;
      this.grantPending();
    });
  }
}

function callEndedError(): StatusError {
  return new StatusError(STATUS.CANCELLED, "The call has ended");
}
