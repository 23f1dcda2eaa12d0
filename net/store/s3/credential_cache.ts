/** Caches credentials, and refreshes temporary ones before they expire. */
import { isProglogError } from "../../../core/errors.ts";
import type { StoreContext } from "../types.ts";
import type { Credentials } from "./credentials.ts";

/** A refresh starts this long before expiry, or at half of a shorter lifetime. */
const REFRESH_MARGIN_MS = 600_000;
/** Credentials are not used this close to expiry, to allow for transit time. */
const EXPIRY_MARGIN_MS = 10_000;
/** Minimum time between refreshes while there are credentials to use. */
const REFRESH_INTERVAL_MIN_MS = 10_000;

/**
 * Provides the current credentials. Requests trigger the refreshes, so an idle
 * store has no timer. At most one refresh is in flight.
 */
export class CredentialCache {
  readonly #context: StoreContext;
  readonly #fetch: () => Promise<Credentials>;
  #current: Credentials | undefined;
  #refreshAtMs = 0;
  #usableUntilMs = 0;
  #refresh: Promise<Credentials> | undefined;
  #hasWarned = false;

  constructor(context: StoreContext, fetch: () => Promise<Credentials>) {
    this.#context = context;
    this.#fetch = fetch;
  }

  /** Returns credentials. It waits for a refresh only if none are usable. */
  async get(): Promise<Credentials> {
    const nowMs = this.#context.clock.wallMs();
    const current = this.#current;
    if (current === undefined || nowMs >= this.#usableUntilMs) {
      return await this.#startRefresh();
    }
    if (nowMs >= this.#refreshAtMs) {
      this.#refreshAtMs = nowMs + REFRESH_INTERVAL_MIN_MS;
      this.#startRefresh().catch((error) => this.#warn(error));
    }
    return current;
  }

  /** Discards credentials that the server has rejected as expired. */
  invalidate(credentials: Credentials): void {
    if (this.#current === credentials) this.#current = undefined;
  }

  #startRefresh(): Promise<Credentials> {
    this.#refresh ??= this.#fetch()
      .then((credentials) => this.#store(credentials))
      .finally(() => this.#refresh = undefined);
    return this.#refresh;
  }

  #store(credentials: Credentials): Credentials {
    const nowMs = this.#context.clock.wallMs();
    const { expiresAtMs } = credentials;
    const marginMs = Math.min(REFRESH_MARGIN_MS, (expiresAtMs - nowMs) / 2);
    // If the local clock is ahead, new credentials appear to have expired. The
    // lower bound keeps that from causing a refresh for every request.
    const earliestMs = nowMs + REFRESH_INTERVAL_MIN_MS;
    this.#refreshAtMs = Math.max(earliestMs, expiresAtMs - marginMs);
    this.#usableUntilMs = Math.max(earliestMs, expiresAtMs - EXPIRY_MARGIN_MS);
    this.#current = credentials;
    this.#hasWarned = false;
    return credentials;
  }

  #warn(error: unknown): void {
    if (!isProglogError(error)) throw error;
    if (this.#hasWarned || this.#context.signal.aborted) return;
    this.#hasWarned = true;
    this.#context.onWarning(
      `Cannot refresh the archive's credentials, which expire soon: ${error.message}`,
    );
  }
}
