/**
 * Bounds the memory of the responses on one connection. A handler reserves space
 * before it reads what it will send, and waits while the client is not reading, so a
 * closed flow-control window holds little memory.
 */
import type { ServerMachine } from "../http2/mod.ts";
import type { MemoryBudget } from "../../transport/memory_budget.ts";
import { STATUS, StatusError } from "./status.ts";
import type { ResponseReservation } from "./types.ts";

/** Responses that are reserved or queued at a time. */
const ANSWERS_MAX_BYTES = 24 * 1024 * 1024;
/** The hard limit. A response has at least one record, so it can exceed its grant. */
const BACKLOG_MAX_BYTES = 48 * 1024 * 1024;

interface Call {
  readonly streamId: number;
  readonly isClosed: boolean;
  readonly failure: StatusError | undefined;
}

interface Waiting {
  readonly call: Call;
  readonly bytes: number;
  readonly resolve: (grant: ResponseReservation) => void;
  readonly reject: (error: StatusError) => void;
}

type Machine = Pick<ServerMachine, "queuedBytes" | "sendableNow">;

export class AnswerRoom {
  readonly #machine: Machine;
  readonly #budget: MemoryBudget | undefined;
  #reservedBytes = 0;
  /** Calls that wait for a grant, oldest first. */
  #waiting: Waiting[] = [];

  /** `budget` covers the unread output of all connections. */
  constructor(machine: Machine, budget: MemoryBudget | undefined) {
    this.#machine = machine;
    this.#budget = budget;
  }

  /** Reserves up to `bytes` for one response. Rejects if the call ends first. */
  reserve(call: Call, bytes: number): Promise<ResponseReservation> {
    if (this.#waiting.length === 0 && this.#fits(bytes)) {
      return Promise.resolve(this.#grant(bytes));
    }
    const { promise, ...resolvers } = Promise.withResolvers<
      ResponseReservation
    >();
    const waiting = { call, bytes, ...resolvers };
    if (!this.#bypass(waiting)) this.#waiting.push(waiting);
    return promise;
  }

  /** Serves waiting calls. To be called after output has left. */
  check(): void {
    if (this.#waiting.length === 0) return;
    while (this.#waiting.length > 0) {
      const { call, bytes, resolve, reject } = this.#waiting[0]!;
      if (!call.isClosed && !this.#fits(bytes)) break;
      this.#waiting.shift();
      if (call.isClosed) reject(call.failure ?? callEnded());
      else resolve(this.#grant(bytes));
    }
    const index = this.#waiting.findIndex((waiting) => this.#bypass(waiting));
    if (index >= 0) this.#waiting.splice(index, 1);
  }

  /** Rejects the reservations of a call that has ended. */
  forget(call: Call): void {
    if (this.#waiting.length === 0) return;
    const gone = this.#waiting.filter((one) => one.call === call);
    if (gone.length === 0) return;
    this.#waiting = this.#waiting.filter((one) => one.call !== call);
    for (const one of gone) one.reject(call.failure ?? callEnded());
  }

  /** One response always fits, so a client that reads makes progress. */
  #fits(bytes: number): boolean {
    const usedBytes = this.#machine.queuedBytes + this.#reservedBytes;
    if (usedBytes === 0) return true;
    return usedBytes + bytes <= ANSWERS_MAX_BYTES &&
      this.#budget?.isTight !== true;
  }

  /**
   * Avoids head-of-line blocking. If only stalled streams occupy the space, a call
   * with an open window is granted what it can send at once, which adds no backlog.
   * Returns whether the call got its grant.
   */
  #bypass({ call, bytes, resolve }: Waiting): boolean {
    const machine = this.#machine;
    if (this.#reservedBytes > 0) return false;
    const sendableBytes = machine.sendableNow?.(call.streamId) ?? 0;
    if (sendableBytes === 0 || machine.queuedBytes > BACKLOG_MAX_BYTES) {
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
      this.#reservedBytes -= bytes;
      // The response itself is queued a moment later.
      queueMicrotask(() => this.check());
    };
    return { bytes, release };
  }
}

function callEnded(): StatusError {
  return new StatusError(STATUS.CANCELLED, "The call is over");
}
