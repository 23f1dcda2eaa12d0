/**
 * Enforces the per-subject limits on connections, requests per second and bytes
 * per second. A request over the limit is delayed by up to a second, or else
 * rejected with a retry delay. Streams and prepaid requests are throttled instead.
 * Forwarded calls are exempt, because the forwarding node has counted them.
 */
import { RateLimiter } from "../../../core/timing/rate_limiter.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { sleep } from "../../../core/timing/time.ts";
import type { Call, Caller } from "../types.ts";
import { DEFAULT_SUBJECT, findLimit, type LimitRule } from "./limit_rules.ts";

/**
 * Maximum time that a request is delayed. A request that would wait longer is
 * rejected, so that it holds no memory on this node.
 */
const REQUEST_WAIT_MAX_MS = 1_000;
/** The retry delay that is suggested to a subject with too many connections. */
const CONNECTION_RETRY_MS = 1_000;
/** Number of accounts at which the idle ones are evicted. */
const SUBJECTS_MAX = 10_000;

/** The limits and the current usage of one subject. */
export interface Account {
  readonly subject: string;
  readonly connectionsMax: number;
  readonly requests: RateLimiter;
  /**
   * The bytes of unary calls only. They are limited separately so that streams
   * cannot starve them.
   */
  readonly unaryBytes: RateLimiter;
  /**
   * The bytes of unary calls and streams together. Streams may use the part of
   * the limit that unary calls do not.
   */
  readonly totalBytes: RateLimiter;
  /**
   * The metrics of the account, shared by all subjects that have no rule of
   * their own.
   */
  readonly counts: LimitCounts;
}

/** The number of rejected requests and the total delay, for metrics. */
export interface LimitCounts {
  rejectedCount: number;
  waitedMs: number;
}

/**
 * The rate limits of requests that are charged before they are read. Such a request
 * holds no memory while it waits, so it is never rejected for its rate.
 */
export interface PrepaidQuota {
  /** Charges a request of `bytes`, and returns the delay before it may be read. */
  prepay(peer: Caller, bytes: number): number;
  /** Returns the time until a caller is within its rate limits again. */
  getThrottleMs(peer: Caller): number;
}

/** The dependencies and initial rules of `SubjectLimits`. */
export interface SubjectLimitsOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
  readonly rules: readonly LimitRule[];
}

/**
 * Keeps an account for each subject, and admits, delays or rejects its
 * requests.
 */
export class SubjectLimits implements PrepaidQuota {
  readonly #options: SubjectLimitsOptions;
  /** The open connections of each subject, oldest first. */
  readonly #connections = new Map<string, Set<Caller>>();
  readonly #accounts = new Map<string, Account>();
  readonly #counts = new Map<string, LimitCounts>();
  /** The requests that have been admitted, and may run further operations. */
  readonly #admittedCalls = new WeakSet<Call>();
  #rules: readonly LimitRule[] = [];

  constructor(options: SubjectLimitsOptions) {
    this.#options = options;
    this.rules = options.rules;
  }

  /**
   * The metrics by subject. Only subjects named in rules are keys, so callers
   * cannot create new metric labels.
   */
  get counts(): ReadonlyMap<string, LimitCounts> {
    return this.#counts;
  }

  get nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Replaces the rules, and resets all accounts. */
  set rules(rules: readonly LimitRule[]) {
    this.#rules = rules;
    this.#accounts.clear();
  }

  /** Registers a connection. Returns the function to call when it closes. */
  registerConnection(peer: Caller): () => void {
    const { subject = "" } = peer;
    const connections = this.#connections.get(subject) ?? new Set();
    this.#connections.set(subject, connections.add(peer));
    return () => {
      connections.delete(peer);
      if (connections.size === 0) this.#connections.delete(subject);
    };
  }

  /**
   * Returns the account of a caller. Returns undefined if there are no rules,
   * or if the call comes from another node.
   */
  getAccount({ peer }: Pick<Call, "peer">): Account | undefined {
    if (this.#rules.length === 0 || peer.role === "peer") return undefined;
    const { subject = "" } = peer;
    return this.#accounts.get(subject) ?? this.#openAccount(subject);
  }

  /**
   * Admits and charges an operation. Returns the delay to await, if any. Only the
   * first operation of a request counts as a request, and may throw `overloaded`.
   * Later ones are only throttled by their bytes, because the request may already
   * have had an effect.
   */
  admit(
    account: Account,
    call: Call,
    bytes: number,
  ): Promise<void> | undefined {
    const { nowMs } = this;
    const request = call.parent ?? call;
    if (this.#admittedCalls.has(request)) {
      const waitMs = account.unaryBytes.waitMs(nowMs);
      this.charge(account, bytes);
      return this.#delay(account, waitMs, call.signal);
    }
    this.checkConnection(account, call.peer);
    const { requests } = account;
    const waitMs = getUnaryWaitMs(account, nowMs);
    if (waitMs > REQUEST_WAIT_MAX_MS) {
      const resource = requests.waitMs(nowMs) === waitMs ? "requests" : "bytes";
      throw overloadError(account, {
        limit: `${resource} per second`,
        delayMs: waitMs,
      });
    }
    this.#admittedCalls.add(request);
    requests.take(1, nowMs);
    this.charge(account, bytes);
    return this.#delay(account, waitMs);
  }

  /** Throws `overloaded` if a connection is beyond its subject's limit. */
  checkConnection(account: Account, peer: Caller): void {
    if (!this.#exceedsConnectionLimit(account, peer)) return;
    throw overloadError(account, {
      limit: `${account.connectionsMax} connections`,
      delayMs: CONNECTION_RETRY_MS,
    });
  }

  prepay(peer: Caller, bytes: number): number {
    const account = this.getAccount({ peer });
    if (account === undefined) return 0;
    // The request will be rejected, so it must not delay the other connections.
    if (this.#exceedsConnectionLimit(account, peer)) return 0;
    const { nowMs } = this;
    const waitMs = getUnaryWaitMs(account, nowMs);
    account.requests.take(1, nowMs);
    this.charge(account, bytes);
    account.counts.waitedMs += waitMs;
    return waitMs;
  }

  getThrottleMs(peer: Caller): number {
    const account = this.getAccount({ peer });
    return account === undefined ? 0 : getUnaryWaitMs(account, this.nowMs);
  }

  /** Charges the bytes of a unary request or response to an account. */
  charge({ unaryBytes, totalBytes }: Account, count: number): void {
    unaryBytes.take(count, this.nowMs);
    totalBytes.take(count, this.nowMs);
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
    return this.#delay(
      account,
      account.totalBytes.take(bytes, this.nowMs),
      signal,
    );
  }

  /**
   * Waits until the subject is within its byte rate again, or the call ends. A
   * stream sends its first message at once, so without this wait a client could
   * evade the limit by opening new streams.
   */
  async waitForByteQuota(account: Account, { signal }: Call): Promise<void> {
    await this.#delay(account, account.totalBytes.waitMs(this.nowMs), signal);
  }

  #openAccount(subject: string): Account {
    const rules = this.#rules;
    const name = rules.some((rule) => rule.subject === subject)
      ? subject
      : DEFAULT_SUBJECT;
    const counts = this.#counts.get(name) ?? { rejectedCount: 0, waitedMs: 0 };
    this.#counts.set(name, counts);
    const account = {
      subject,
      connectionsMax: findLimit(rules, subject, "connections"),
      requests: new RateLimiter(findLimit(rules, subject, "requests")),
      unaryBytes: new RateLimiter(findLimit(rules, subject, "bytes")),
      totalBytes: new RateLimiter(findLimit(rules, subject, "bytes")),
      counts,
    };
    if (this.#accounts.size >= SUBJECTS_MAX) this.#evictIdle();
    this.#accounts.set(subject, account);
    return account;
  }

  #evictIdle(): void {
    const { nowMs } = this;
    for (const [subject, { requests, totalBytes }] of this.#accounts) {
      const isIdle = requests.waitMs(nowMs) === 0 &&
        totalBytes.waitMs(nowMs) === 0;
      if (isIdle) this.#accounts.delete(subject);
    }
  }

  /**
   * Reports whether a connection is beyond the subject's limit. The oldest
   * connections keep working.
   */
  #exceedsConnectionLimit(
    { subject, connectionsMax }: Account,
    peer: Caller,
  ): boolean {
    const connections = this.#connections.get(subject);
    if (connections === undefined || connections.size <= connectionsMax) {
      return false;
    }
    let index = 0;
    for (const connection of connections) {
      if (connection === peer) return index >= connectionsMax;
      index += 1;
    }
    // The caller was identified by a token, so its connection is not counted
    // for its subject.
    return false;
  }

  /**
   * Waits for `waitMs`, or until `signal` aborts. Returns undefined if no wait
   * is needed.
   */
  #delay(
    { counts }: Account,
    waitMs: number,
    signal?: AbortSignal,
  ): Promise<void> | undefined {
    if (waitMs === 0 || signal?.aborted) return undefined;
    counts.waitedMs += waitMs;
    return sleep(this.#options.scheduler, waitMs, signal);
  }
}

/** Returns how long the next unary request of an account would have to wait. */
function getUnaryWaitMs(account: Account, nowMs: number): number {
  const { requests, unaryBytes } = account;
  return Math.max(requests.waitMs(nowMs), unaryBytes.waitMs(nowMs));
}

function overloadError(
  { subject, counts }: Account,
  { limit, delayMs }: { readonly limit: string; readonly delayMs: number },
): ProglogError {
  counts.rejectedCount += 1;
  const retryAfterMs = Math.ceil(delayMs);
  const caller = subject === "" ? "An anonymous caller" : subject;
  return new ProglogError(
    "overloaded",
    `${caller} is over its limit of ${limit}: try again in ${retryAfterMs} ms`,
    { outcome: "not_done", details: { retry_after_ms: retryAfterMs } },
  );
}
