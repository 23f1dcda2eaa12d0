/** Throttles the messages of a stream to its subject's byte rate limit. */
import type { Call, RequestStream, Sink } from "../types.ts";
import type { Direction } from "./accounts.ts";
import type { SubjectLimits } from "./subject_limits.ts";

/** A stream whose messages are charged. Its limits may change while it is open. */
export interface Throttle {
  readonly limits: SubjectLimits;
  readonly direction: Direction;
  readonly call: Pick<Call, "signal" | "peer">;
}

/**
 * Returns a stream that yields each request as soon as the byte rate limit allows.
 * While the caller has no limits, it passes requests through directly.
 */
export function throttleRequests<T>(
  requests: RequestStream<T>,
  { limits, call, direction }: Throttle,
  getSize: (request: T) => number = () => 0,
): RequestStream<T> {
  const isLimited = (): boolean =>
    limits.getAccount(call, direction) !== undefined;
  const charge = async (
    result: IteratorResult<T>,
  ): Promise<IteratorResult<T>> => {
    const account = limits.getAccount(call, direction);
    if (result.done || account === undefined) return result;
    await limits.throttle(account, getSize(result.value));
    return result;
  };
  return {
    takeReady: () => isLimited() ? undefined : requests.takeReady?.(),
    [Symbol.asyncIterator]() {
      const source = requests[Symbol.asyncIterator]();
      return {
        next: () => isLimited() ? source.next().then(charge) : source.next(),
        ...(source.return && { return: source.return.bind(source) }),
      };
    },
  };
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
    const { limits, direction, call } = this.#throttle;
    const account = limits.getAccount(call, direction);
    if (account === undefined) return this.#sink.send(response);
    const bytes = this.#getSize(response);
    const hasCapacity = this.#sink.send(response);
    this.#delay = limits.throttle(account, bytes, call.signal) ?? this.#delay;
    return hasCapacity && this.#delay === undefined;
  }

  hasCapacity(): boolean {
    return this.#delay === undefined && this.#sink.hasCapacity();
  }

  drained(): Promise<void> {
    return this.#delay === undefined
      ? this.#sink.drained()
      : this.#drainAfterDelay();
  }

  async #drainAfterDelay(): Promise<void> {
    await this.#delay;
    this.#delay = undefined;
    await this.#sink.drained();
  }
}
