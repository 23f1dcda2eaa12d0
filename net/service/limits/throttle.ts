/** Throttles the messages of a stream to its subject's byte rate limit. */
import type { Call, RequestStream, Sink } from "../types.ts";
import type { Account, SubjectLimits } from "./subject_limits.ts";

/** The account that is charged for the messages of a stream. */
export interface Throttle {
  readonly limits: SubjectLimits;
  readonly account: Account;
  readonly call: Pick<Call, "signal">;
}

/** Yields each request as soon as the account's byte rate limit allows. */
export async function* throttleRequests<T>(
  requests: RequestStream<T>,
  { limits, account }: Throttle,
  getSize: (request: T) => number = () => 0,
): AsyncGenerator<T, void, undefined> {
  for await (const request of requests) {
    const delay = limits.throttle(account, getSize(request));
    if (delay !== undefined) await delay;
    yield request;
  }
}

/**
 * A sink that sends each response at once, and delays the next one as the byte
 * rate limit requires.
 */
export class ThrottledSink<T> implements Sink<T> {
  readonly #sink: Sink<T>;
  readonly #throttle: Throttle;
  readonly #getSize: (response: T) => number;
  #delay: Promise<void> | undefined;

  constructor(
    sink: Sink<T>,
    throttle: Throttle,
    getSize: (response: T) => number = () => 0,
  ) {
    this.#sink = sink;
    this.#throttle = throttle;
    this.#getSize = getSize;
  }

  send(response: T): boolean {
    const { limits, account, call } = this.#throttle;
    const bytes = this.#getSize(response);
    const hasCapacity = this.#sink.send(response);
    this.#delay = limits.throttle(account, bytes, call.signal) ?? this.#delay;
    return hasCapacity && this.#delay === undefined;
  }

  hasCapacity(): boolean {
    return this.#delay === undefined && this.#sink.hasCapacity();
  }

  async drained(): Promise<void> {
    await this.#delay;
    this.#delay = undefined;
    await this.#sink.drained();
  }
}
