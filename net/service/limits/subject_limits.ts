/**
 * Holds each subject to what it may take of this node: connections, requests and
 * bytes in a second. What would have to wait for over a second is refused, with
 * the time after which it would not; streams go on slower. A call that another node passes
 * on was counted there.
 */
import { RateLimiter } from "../../../core/rate_limiter.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { Call, Caller } from "../types.ts";
import { EVERYBODY, limitOf, type LimitRule } from "./limit_rules.ts";

/** A request that waits for longer is refused: its caller waits with less. */
const REQUEST_WAIT_MAX_MS = 1_000;
/** A subject with too many connections may close one soon. */
const CONNECTION_RETRY_MS = 1_000;
/** Beyond that, those that take nothing now are forgotten. */
const SUBJECTS_MAX = 10_000;

/** What one subject takes. */
export interface Account {
  readonly subject: string;
  readonly connectionsMax: number;
  readonly requests: RateLimiter;
  /** Of requests alone, which wait for no stream: they would not get a turn. */
  readonly bytes: RateLimiter;
  /** Of all; streams have what requests leave. */
  readonly allBytes: RateLimiter;
  /** Whose calls are counted together in metrics. */
  readonly counts: LimitCounts;
}

export interface LimitCounts {
  refused: number;
  waitedMs: number;
}

export interface SubjectLimitsOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
  readonly rules: readonly LimitRule[];
}

export class SubjectLimits {
  readonly #options: SubjectLimitsOptions;
  /** In the order in which they came. */
  readonly #connections = new Map<string, Set<Caller>>();
  readonly #accounts = new Map<string, Account>();
  readonly #counts = new Map<string, LimitCounts>();
  #rules: readonly LimitRule[] = [];

  constructor(options: SubjectLimitsOptions) {
    this.#options = options;
    this.rules = options.rules;
  }

  /** By the subjects that rules name, which no caller can make up. */
  get counts(): ReadonlyMap<string, LimitCounts> {
    return this.#counts;
  }

  get nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** From now on. */
  set rules(rules: readonly LimitRule[]) {
    this.#rules = rules;
    this.#accounts.clear();
  }

  /** A connection is open; the result is called when it is not. */
  connected(peer: Caller): () => void {
    const { subject = "" } = peer;
    const open = this.#connections.get(subject) ?? new Set();
    this.#connections.set(subject, open.add(peer));
    return () => {
      open.delete(peer);
      if (open.size === 0) this.#connections.delete(subject);
    };
  }

  /** Undefined where nothing is counted: no rules, or another node has counted it. */
  accountFor({ peer }: Call): Account | undefined {
    if (this.#rules.length === 0 || peer.role === "peer") return undefined;
    const { subject = "" } = peer;
    return this.#accounts.get(subject) ?? this.#open(subject);
  }

  /** Before a request; undefined where it need not wait. Throws `overloaded`. */
  admit(
    account: Account,
    { peer }: Call,
    bytes: number,
  ): Promise<void> | undefined {
    if (this.#isOneTooMany(account, peer)) {
      throw refused(account, {
        what: `${account.connectionsMax} connections`,
        afterMs: CONNECTION_RETRY_MS,
      });
    }
    const { nowMs } = this;
    const { requests } = account;
    const waitMs = Math.max(
      requests.waitMs(nowMs),
      account.bytes.waitMs(nowMs),
    );
    if (waitMs > REQUEST_WAIT_MAX_MS) {
      const what = requests.waitMs(nowMs) === waitMs ? "requests" : "bytes";
      throw refused(account, { what: `${what} a second`, afterMs: waitMs });
    }
    requests.take(1, nowMs);
    this.charge(account, bytes);
    return this.#after(account, waitMs);
  }

  /** A request and its answer are so long. */
  charge({ bytes, allBytes }: Account, count: number): void {
    bytes.take(count, this.nowMs);
    allBytes.take(count, this.nowMs);
  }

  /**
   * Charges a stream message to the account and returns the wait before the next
   * message, if any. The wait ends early if `signal` aborts.
   */
  throttle(
    account: Account,
    bytes: number,
    signal?: AbortSignal,
  ): Promise<void> | undefined {
    return this.#after(
      account,
      account.allBytes.take(bytes, this.nowMs),
      signal,
    );
  }

  /**
   * Before a stream, whose first message goes at once: behind all that its subject
   * has booked, or else who begins anew had no limit. Ends with the call, too.
   */
  async waitForBacklog(account: Account, { signal }: Call): Promise<void> {
    await this.#after(account, account.allBytes.waitMs(this.nowMs), signal);
  }

  #open(subject: string): Account {
    const rules = this.#rules;
    const name = rules.some((rule) => rule.subject === subject)
      ? subject
      : EVERYBODY;
    const counts = this.#counts.get(name) ?? { refused: 0, waitedMs: 0 };
    this.#counts.set(name, counts);
    const account = {
      subject,
      connectionsMax: limitOf(rules, subject, "connections"),
      requests: new RateLimiter(limitOf(rules, subject, "requests")),
      bytes: new RateLimiter(limitOf(rules, subject, "bytes")),
      allBytes: new RateLimiter(limitOf(rules, subject, "bytes")),
      counts,
    };
    if (this.#accounts.size >= SUBJECTS_MAX) this.#forgetIdle();
    this.#accounts.set(subject, account);
    return account;
  }

  #forgetIdle(): void {
    const { nowMs } = this;
    for (const [subject, { requests, allBytes }] of this.#accounts) {
      const isIdle = requests.waitMs(nowMs) === 0 &&
        allBytes.waitMs(nowMs) === 0;
      if (isIdle) this.#accounts.delete(subject);
    }
  }

  /** The first ones stay good, whatever comes after them. */
  #isOneTooMany({ subject, connectionsMax }: Account, peer: Caller): boolean {
    const open = this.#connections.get(subject);
    if (open === undefined || open.size <= connectionsMax) return false;
    let place = 0;
    for (const one of open) {
      if (one === peer) return place >= connectionsMax;
      place += 1;
    }
    // A token names the caller: its connection is nobody's.
    return false;
  }

  /** Waits for `waitMs`, or until `signal` aborts. Undefined if there is no wait. */
  #after(
    { counts }: Account,
    waitMs: number,
    signal?: AbortSignal,
  ): Promise<void> | undefined {
    if (waitMs === 0 || signal?.aborted) return undefined;
    counts.waitedMs += waitMs;
    return new Promise((resolve) => {
      const finish = () => {
        cancel();
        signal?.removeEventListener("abort", finish);
        resolve();
      };
      const cancel = this.#options.scheduler.after(waitMs, finish);
      signal?.addEventListener("abort", finish);
    });
  }
}

function refused(
  { subject, counts }: Account,
  { what, afterMs }: { readonly what: string; readonly afterMs: number },
): ProglogError {
  counts.refused += 1;
  const retryAfterMs = Math.ceil(afterMs);
  const who = subject === "" ? "A caller without a name" : subject;
  return new ProglogError(
    "overloaded",
    `${who} is over its limit of ${what}: try again in ${retryAfterMs} ms`,
    { outcome: "not_done", details: { retry_after_ms: retryAfterMs } },
  );
}
