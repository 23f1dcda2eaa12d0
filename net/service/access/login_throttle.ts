/**
 * Limits the rate of failed logins. The attempts of one source address are verified
 * one at a time, and a failure delays the next. Neither parallel connections nor
 * early disconnects speed up guessing. Nothing is counted per user, so failures
 * cannot lock a user out.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { FairQueue } from "../../../core/collections/fair_queue.ts";
import { sleep } from "../../../core/timing/time.ts";
import { toNetworkKey } from "../../../core/address.ts";

/** The minimum duration of a failed attempt. It also hides the time of hashing. */
const FAILURE_DURATION_MS = 100;
/** Maximum number of waiting attempts from one source. */
const SOURCE_WAITERS_MAX = 1_024;
/** Maximum number of sources with an attempt in progress. */
const SOURCES_MAX = 10_000;

/** An attempt to log in. */
export interface LoginAttempt {
  /** The remote "host:port". */
  readonly address: string;
  readonly user: string;
  /** Aborts when the connection closes. */
  readonly signal: AbortSignal;
}

/** The dependencies of a `LoginThrottle`. */
export interface LoginThrottleOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
}

/** The waiting attempts of a source. User names take turns. */
interface Source {
  readonly waiters: FairQueue<() => void>;
  waiterCount: number;
}

/** Schedules the verification of passwords. */
export class LoginThrottle {
  readonly #options: LoginThrottleOptions;
  readonly #sources = new Map<string, Source>();

  constructor(options: LoginThrottleOptions) {
    this.#options = options;
  }

  /**
   * Runs `verify` in the attempt's turn, and returns its result. Rejects with
   * `overloaded` if too many attempts wait, and with `cancelled` on a disconnect.
   */
  async run(
    attempt: LoginAttempt,
    verify: () => boolean | Promise<boolean>,
  ): Promise<boolean> {
    const { clock, scheduler } = this.#options;
    const key = toNetworkKey(attempt.address.replace(/:\d+$|[[\]]/g, ""));
    let source = this.#sources.get(key);
    if (source === undefined) {
      if (this.#sources.size >= SOURCES_MAX) throw tooManyLoginsError();
      source = { waiters: new FairQueue(), waiterCount: 0 };
      this.#sources.set(key, source);
    } else await waitForTurn(source, attempt);
    try {
      const dueMs = clock.monotonicMs() + FAILURE_DURATION_MS;
      if (await verify()) return true;
      await sleep(scheduler, Math.max(0, dueMs - clock.monotonicMs()));
      return false;
    } finally {
      const startNext = source.waiters.shift();
      if (startNext === undefined) this.#sources.delete(key);
      else startNext();
    }
  }
}

/** Returns the error of a login that finds a queue full. */
export function tooManyLoginsError(): ProglogError {
  return new ProglogError(
    "overloaded",
    "Cannot verify the password: too many logins are in progress",
  );
}

async function waitForTurn(
  source: Source,
  { user, signal }: LoginAttempt,
): Promise<void> {
  if (source.waiterCount >= SOURCE_WAITERS_MAX) throw tooManyLoginsError();
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const cancel = (): void => {
    source.waiters.delete(user, resolve);
    reject(
      new ProglogError("cancelled", "The client disconnected during its login"),
    );
  };
  source.waiters.push(user, resolve);
  source.waiterCount += 1;
  signal.addEventListener("abort", cancel);
  try {
    await promise;
  } finally {
    source.waiterCount -= 1;
    signal.removeEventListener("abort", cancel);
  }
}
