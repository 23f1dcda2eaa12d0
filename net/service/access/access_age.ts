/**
 * Limits how long a node uses access rules that it cannot confirm to be current. A
 * linearizable read barrier confirms them as of its start, unless damage makes the
 * node skip commands. A cluster that stores no access has no such limit.
 */
import type { AccessView } from "../../../core/cluster/access/types.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import {
  isProglogError,
  outcomeOf,
  ProglogError,
  withOutcome,
} from "../../../core/errors.ts";

/** The default of --access-max-age. */
export const ACCESS_AGE_MAX_DEFAULT_MS = 60_000;
/** How long a request waits for a confirmation. It covers an election. */
const CONFIRM_TIMEOUT_MS = 1_500;
/** Maximum number of requests that wait for a confirmation. */
const WAITERS_MAX = 4_096;

/** The dependencies and settings of an `AccessAge`. */
export interface AccessAgeOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
  readonly replica: {
    readonly access: Pick<AccessView, "revision">;
    readonly isSkippingCommands: boolean;
  };
  /** Performs a linearizable read barrier. */
  readonly readBarrier: (signal?: AbortSignal) => Promise<void>;
  /** Reports whether the cluster may store access that this node has not applied. */
  readonly expectsAccess: () => boolean;
  /** Reports whether this node is not yet a member of a cluster, and so knows no grants. */
  readonly isJoining?: () => boolean;
  /** The limit, or Infinity to use the last rules without a confirmation. */
  readonly ageMaxMs: number;
}

/** The time since a node last confirmed its access rules. */
export class AccessAge {
  readonly #options: AccessAgeOptions;
  #confirmedAtMs = -Infinity;
  /** The result of `expectsAccess` at the last probe. */
  #isExpected = false;
  #waiterCount = 0;

  constructor(options: AccessAgeOptions) {
    this.#options = options;
  }

  /** Whether this node has applied a change of access. */
  get hasRules(): boolean {
    return this.#options.replica.access.revision > 0;
  }

  /** Whether the cluster stores access, as far as this node can tell. */
  get isInUse(): boolean {
    if (this.hasRules) return true;
    return this.#confirmedAtMs === -Infinity
      ? this.#options.expectsAccess()
      : this.#isExpected;
  }

  /** Whether the rules are too old to be used. */
  get isExpired(): boolean {
    return this.isInUse && this.#ageMs > this.#options.ageMaxMs;
  }

  /** Whether the rules may lack a credential or a grant: they are expired, or the node is joining. */
  get isIncomplete(): boolean {
    return this.isExpired || (this.#options.isJoining?.() ?? false);
  }

  /** The reason why the rules must not be used, or undefined if they may be. */
  get problem(): string | undefined {
    return this.isExpired ? this.#describe() : undefined;
  }

  /** Throws `unavailable` if the rules are too old to be used. */
  check(): void {
    if (this.isExpired) throw this.#unconfirmedError();
  }

  /** Throws `unavailable` if the absence of a credential proves nothing. */
  checkComplete(): void {
    if (this.isIncomplete) throw this.#unconfirmedError();
  }

  /**
   * Returns the error to send to a client. A denial by expired rules becomes
   * `unavailable`, because they may lack the client's grant. So does one by a node that
   * has not joined its cluster.
   */
  toClientError(error: ProglogError): ProglogError {
    if (error.code !== "permission_denied") return error;
    if (!this.isIncomplete) return error;
    return withOutcome(this.#unconfirmedError(), outcomeOf(error));
  }

  /** Performs a read barrier, and records its success. The agent calls it periodically. */
  async probe(signal?: AbortSignal): Promise<void> {
    const { clock, replica, readBarrier, expectsAccess } = this.#options;
    this.#isExpected = this.hasRules || expectsAccess();
    const startedMs = clock.monotonicMs();
    await readBarrier(signal);
    if (replica.isSkippingCommands) return;
    this.#confirmedAtMs = Math.max(this.#confirmedAtMs, startedMs);
  }

  /**
   * Resolves when this node has applied every change of access that was acknowledged
   * before the call. Rejects with `unavailable` after a short wait.
   */
  async confirm(): Promise<void> {
    const { scheduler, replica } = this.#options;
    if (this.#waiterCount >= WAITERS_MAX) throw this.#unconfirmedError();
    const timeout = new AbortController();
    const cancel = scheduler.after(CONFIRM_TIMEOUT_MS, () => timeout.abort());
    this.#waiterCount += 1;
    try {
      await this.probe(timeout.signal);
    } catch (cause) {
      const isExpected = isProglogError(cause) || timeout.signal.aborted;
      throw isExpected ? this.#unconfirmedError() : cause;
    } finally {
      this.#waiterCount -= 1;
      cancel();
    }
    if (replica.isSkippingCommands) throw this.#unconfirmedError();
  }

  get #ageMs(): number {
    return this.#options.clock.monotonicMs() - this.#confirmedAtMs;
  }

  #describe(): string {
    if (this.#options.isJoining?.()) {
      return "this node has not joined its cluster yet";
    }
    if (this.#options.replica.isSkippingCommands) {
      return "damaged entries on this node may hide changes of access";
    }
    const period = this.#confirmedAtMs === -Infinity
      ? "since it started"
      : `for ${Math.round(this.#ageMs / 1_000)} s`;
    return `no leader has confirmed this node's access rules ${period}`;
  }

  /** The error has no outcome, because it may also end a request that has started. */
  #unconfirmedError(): ProglogError {
    return new ProglogError(
      "unavailable",
      `Cannot check access: ${this.#describe()}`,
      { details: { kind: "access_unconfirmed" } },
    );
  }
}
