/**
 * Enforces the per-subject limits on connections, requests per second and bytes
 * per second. A request over the limit is delayed by up to a second, or else
 * rejected with a retry delay. Streams and prepaid requests are throttled instead.
 * Forwarded calls are exempt, because the forwarding node has counted them.
 */
import type { Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { sleep } from "../../../core/timing/time.ts";
import type { Call, Caller } from "../types.ts";
import {
  type Account,
  Accounts,
  type AccountsOptions,
  type Direction,
  type LimitCounts,
} from "./accounts.ts";
import type { LimitRule } from "./limit_rules.ts";

/**
 * Maximum time that a request is delayed. A request that would wait longer is
 * rejected, so that it holds no memory on this node.
 */
const REQUEST_WAIT_MAX_MS = 1_000;
/** The retry delay that is suggested to a subject with too many connections. */
const CONNECTION_RETRY_MS = 1_000;
/** The interval at which a long delay checks whether its limit has changed. */
const LIMIT_CHECK_INTERVAL_MS = 1_000;

/**
 * The rate limits of requests that are charged before they are read. Such a request
 * holds no memory while it waits, so it is never rejected for its rate.
 */
export interface PrepaidQuota {
  /** The rules of `--limit`. */
  readonly rules: readonly LimitRule[];
  /**
   * Charges a request that writes `bytes`, or no records if that is undefined.
   * Returns the delay before it may be read, if any.
   */
  prepay(peer: Caller, bytes: number | undefined): QuotaDelay | undefined;
  /**
   * Charges the bytes by which the records of a prepaid request have grown in
   * decompression. It also extends the delays of the writes that already wait.
   */
  chargeExpansion(peer: Caller, bytes: number): void;
  /**
   * Returns the delay before a caller may read records, if any. Later requests do
   * not extend it, so they cannot starve the read.
   */
  scheduleRead(peer: Caller): QuotaDelay | undefined;
  /** Returns a caller's limit in bytes per second, which may be Infinity. */
  getByteRate(peer: Caller, direction: Direction): number;
  /** Returns the time until a caller may send a request or write bytes again. */
  getThrottleMs(peer: Caller, resource: "requests" | "bytes"): number;
}

/** The wait of a request for its subject's quota. It ends when the rules change. */
export interface QuotaDelay {
  /** Returns the remaining time, or 0 if the request may run. */
  getRemainingMs(): number;
}

/** The dependencies and initial rules of `SubjectLimits`. */
export interface SubjectLimitsOptions extends AccountsOptions {
  readonly scheduler: Scheduler;
}

/**
 * Keeps an account for each subject, and admits, delays or rejects its
 * requests.
 */
export class SubjectLimits implements PrepaidQuota {
  readonly #options: SubjectLimitsOptions;
  /** The open connections of each subject, oldest first. */
  readonly #connections = new Map<string, Set<Caller>>();
  /** The subjects for which each open connection counts. */
  readonly #connectionSubjects = new Map<Caller, Set<string>>();
  readonly #accounts: Accounts;
  /** The requests that have been admitted, and may run further operations. */
  readonly #admittedCalls = new WeakSet<Call>();

  constructor(options: SubjectLimitsOptions) {
    this.#options = options;
    this.#accounts = new Accounts(options);
  }

  /**
   * The metrics by subject. Only subjects named in rules are keys, so callers
   * cannot create new metric labels.
   */
  get counts(): ReadonlyMap<string, LimitCounts> {
    return this.#accounts.counts;
  }

  get nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Replaces the rules, and resets all accounts. */
  set rules(rules: readonly LimitRule[]) {
    this.#accounts.rules = rules;
  }

  get rules(): readonly LimitRule[] {
    return this.#accounts.rules;
  }

  /** Registers a connection. Returns the function to call when it closes. */
  registerConnection(peer: Caller): () => void {
    const subjects = new Set<string>();
    this.#connectionSubjects.set(peer, subjects);
    this.#countConnection(peer, peer.subject ?? "");
    return () => {
      this.#connectionSubjects.delete(peer);
      for (const subject of subjects) {
        const connections = this.#connections.get(subject);
        connections?.delete(peer);
        if (connections?.size === 0) this.#connections.delete(subject);
      }
    };
  }

  /** Counts a connection for a subject, unless it has closed or is counted already. */
  #countConnection(peer: Caller, subject: string): void {
    const subjects = this.#connectionSubjects.get(peer);
    if (subjects === undefined || subjects.has(subject)) return;
    subjects.add(subject);
    const connections = this.#connections.get(subject) ?? new Set();
    this.#connections.set(subject, connections.add(peer));
  }

  /**
   * Returns the account of a caller. Returns undefined if it has no limits,
   * or if the call comes from another node.
   */
  getAccount(
    { peer }: Pick<Call, "peer">,
    direction: Direction = "produce",
  ): Account | undefined {
    if (peer.role === "peer") return undefined;
    return this.#accounts.get(peer.subject ?? "", direction);
  }

  /**
   * Admits and charges an operation. Returns the delay to await, if any. Only the
   * first operation of a request counts as a request, and may throw `overloaded`.
   * Later ones are only throttled by their bytes, because the request may already
   * have had an effect. `bytes` is undefined if the operation transfers no records,
   * which exempts it from the byte rate.
   */
  admit(
    account: Account,
    call: Call,
    bytes: number | undefined,
  ): Promise<void> | undefined {
    const { nowMs } = this;
    const bytesWaitMs = bytes === undefined
      ? 0
      : account.unaryBytes.waitMs(nowMs);
    const request = call.parent ?? call;
    if (this.#admittedCalls.has(request)) {
      this.charge(account, bytes ?? 0);
      return this.#delay(account, bytesWaitMs, call.signal);
    }
    this.#checkConnection(account, call.peer);
    if (request.isPrepaid) return undefined;
    const { requests } = account;
    const waitMs = Math.max(requests.waitMs(nowMs), bytesWaitMs);
    if (waitMs > REQUEST_WAIT_MAX_MS) {
      const resource = requests.waitMs(nowMs) === waitMs ? "requests" : "bytes";
      throw overloadError(account, {
        limit: `${resource} per second`,
        delayMs: waitMs,
      });
    }
    this.#admittedCalls.add(request);
    requests.take(1, nowMs);
    this.charge(account, bytes ?? 0);
    return this.#delay(account, waitMs);
  }

  /** Throws `overloaded` if a connection is beyond its subject's limit. */
  #checkConnection(account: Account, peer: Caller): void {
    if (!this.#exceedsConnectionLimit(account, peer)) return;
    throw overloadError(account, {
      limit: `${account.connectionsMax} connections`,
      delayMs: CONNECTION_RETRY_MS,
    });
  }

  prepay(peer: Caller, bytes: number | undefined): QuotaDelay | undefined {
    const account = this.getAccount({ peer });
    if (account === undefined) return undefined;
    // The request will be rejected, so it must not delay the other connections.
    if (this.#exceedsConnectionLimit(account, peer)) return undefined;
    const { nowMs } = this;
    const requestDueMs = nowMs + account.requests.take(1, nowMs);
    if (bytes === undefined) {
      return this.#delayUntil(account, () => requestDueMs);
    }
    const bytesDueMs = nowMs + account.unaryBytes.waitMs(nowMs);
    const { expansionDelayMs } = account;
    this.charge(account, bytes);
    return this.#delayUntil(account, () => {
      const addedMs = account.expansionDelayMs - expansionDelayMs;
      return Math.max(requestDueMs, bytesDueMs + addedMs);
    });
  }

  chargeExpansion(peer: Caller, bytes: number): void {
    const account = this.getAccount({ peer });
    if (account === undefined || bytes <= 0) return;
    const { nowMs } = this;
    const waitMs = account.unaryBytes.waitMs(nowMs);
    this.charge(account, bytes);
    account.expansionDelayMs += account.unaryBytes.waitMs(nowMs) - waitMs;
  }

  scheduleRead(peer: Caller): QuotaDelay | undefined {
    const account = this.getAccount({ peer }, "consume");
    if (account === undefined) return undefined;
    const { nowMs } = this;
    const dueMs = nowMs + account.unaryBytes.waitMs(nowMs);
    return this.#delayUntil(account, () => dueMs);
  }

  getByteRate(peer: Caller, direction: Direction): number {
    return this.getAccount({ peer }, direction)?.bytesPerSecondMax ?? Infinity;
  }

  getThrottleMs(peer: Caller, resource: "requests" | "bytes"): number {
    const account = this.getAccount({ peer });
    const limiter = resource === "bytes"
      ? account?.unaryBytes
      : account?.requests;
    return limiter?.waitMs(this.nowMs) ?? 0;
  }

  /** Returns a delay that ends at a time which may move, or undefined if it has passed. */
  #delayUntil(
    account: Account,
    getDueMs: () => number,
  ): QuotaDelay | undefined {
    let countedUntilMs = this.nowMs;
    const getRemainingMs = (): number => {
      if (!this.#accounts.isCurrent(account)) return 0;
      const dueMs = Math.max(getDueMs(), countedUntilMs);
      account.counts.waitedMs += dueMs - countedUntilMs;
      countedUntilMs = dueMs;
      return Math.max(0, Math.ceil(dueMs - this.nowMs));
    };
    return getRemainingMs() > 0 ? { getRemainingMs } : undefined;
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

  /**
   * Reports whether a connection is beyond the subject's limit. The oldest
   * connections keep working. A connection without a certificate counts for a
   * subject from its first request with one of that subject's tokens.
   */
  #exceedsConnectionLimit(
    { subject, connectionsMax }: Account,
    caller: Caller,
  ): boolean {
    const peer = caller.connectionPeer ?? caller;
    if (peer !== caller) this.#countConnection(peer, subject);
    const connections = this.#connections.get(subject);
    if (connections === undefined || connections.size <= connectionsMax) {
      return false;
    }
    let index = 0;
    for (const connection of connections) {
      if (connection === peer) return index >= connectionsMax;
      index += 1;
    }
    // The connection has closed.
    return false;
  }

  /**
   * Waits for `waitMs`, or until `signal` aborts or the limits change. Returns
   * undefined if no wait is needed.
   */
  #delay(
    account: Account,
    waitMs: number,
    signal?: AbortSignal,
  ): Promise<void> | undefined {
    if (waitMs === 0 || signal?.aborted) return undefined;
    account.counts.waitedMs += waitMs;
    return waitMs <= LIMIT_CHECK_INTERVAL_MS
      ? sleep(this.#options.scheduler, waitMs, signal)
      : this.#sleepWhileCurrent(account, waitMs, signal);
  }

  async #sleepWhileCurrent(
    account: Account,
    waitMs: number,
    signal?: AbortSignal,
  ): Promise<void> {
    for (let leftMs = waitMs; leftMs > 0; leftMs -= LIMIT_CHECK_INTERVAL_MS) {
      if (signal?.aborted || !this.#accounts.isCurrent(account)) return;
      const stepMs = Math.min(leftMs, LIMIT_CHECK_INTERVAL_MS);
      await sleep(this.#options.scheduler, stepMs, signal);
    }
  }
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
