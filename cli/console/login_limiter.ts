/**
 * Limits failed logins by the visitor's address. The nodes throttle them too, but see
 * only the console's address. Nothing is counted for a user alone, so a stranger cannot
 * lock that user out.
 */
import { toNetworkKey } from "../../core/address.ts";
import type { Clock } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { normalizeName } from "../../core/names.ts";
import { MINUTE_MS, SECOND_MS } from "../../core/timing/time.ts";
import type { VisitorAddress } from "./proxy_headers.ts";

const WINDOW_MS = MINUTE_MS;
/** Maximum number of failures in a window for one name from one address. */
const NAME_FAILURES_MAX = 5;
/** Maximum number of failures in a window from one address, which an office may share. */
const ADDRESS_FAILURES_MAX = 30;
const WINDOWS_MAX = 20_000;

/** The failed and the running attempts since the first of them. */
interface Window {
  readonly endMs: number;
  count: number;
}

/** Counts the failed logins of one console. */
export class LoginLimiter {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** The windows by key, oldest first. */
  readonly #windows = new Map<string, Window>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /**
   * Runs a login, or rejects with `overloaded` after too many failures. An attempt counts
   * as failed while it runs, so parallel attempts have the same limit.
   */
  async run<T>(
    attempt: VisitorAddress & { readonly name: string },
    logIn: () => Promise<T>,
  ): Promise<T> {
    const network = toNetworkKey(attempt.host);
    const windows = [
      this.#open(network, ADDRESS_FAILURES_MAX, attempt),
      this.#open(
        `${network} ${normalizeName(attempt.name)}`,
        NAME_FAILURES_MAX,
        attempt,
      ),
    ];
    for (const window of windows) window.count += 1;
    let isFailure = false;
    try {
      return await logIn();
    } catch (error) {
      // Without a leader, a node reports a wrong password as `unavailable`.
      isFailure = isProglogError(error, "unauthenticated") ||
        isProglogError(error) && error.details["kind"] === "access_unconfirmed";
      throw error;
    } finally {
      if (!isFailure) windows.forEach((window) => window.count -= 1);
    }
  }

  /** Returns the current window of a key. Throws if it is full. */
  #open(
    key: string,
    countMax: number,
    { host, source }: VisitorAddress,
  ): Window {
    const nowMs = this.#clock.monotonicMs();
    for (const [oldKey, { endMs }] of this.#windows) {
      if (endMs > nowMs && this.#windows.size < WINDOWS_MAX) break;
      this.#windows.delete(oldKey);
    }
    const window = this.#windows.get(key) ??
      { endMs: nowMs + WINDOW_MS, count: 0 };
    this.#windows.set(key, window);
    if (window.count < countMax) return window;
    const seconds = Math.ceil((window.endMs - nowMs) / SECOND_MS);
    const address = source ? `${host} (${source})` : host;
    throw new ProglogError(
      "overloaded",
      `Cannot log in: too many attempts have failed from the address ${address}. Try again in ${seconds} s`,
    );
  }
}
