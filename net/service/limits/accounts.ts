/**
 * Keeps the usage of each subject that has limits. An account is replaced only when
 * its own limits change, so other changes of access do not reset its usage.
 */
import type { Clock } from "../../../core/env.ts";
import { RateLimiter } from "../../../core/timing/rate_limiter.ts";
import {
  type ClusterQuotas,
  DEFAULT_SUBJECT,
  findLimit,
  findOwnLimit,
  type LimitRule,
  type LimitSources,
} from "./limit_rules.ts";

/** Minimum number of subjects at which the idle ones are evicted. */
const EVICTION_SIZE_MIN = 10_000;
/** Number of metric labels beyond which subjects with quotas share the default's. */
const LABELS_MAX = 100;
const RESOURCES = [
  "connections",
  "requests",
  "bytes",
  "produce-bytes",
  "consume-bytes",
] as const;

/** The direction in which an operation transfers records. */
export type Direction = "produce" | "consume";

type Limiter = Pick<RateLimiter, "waitMs" | "take">;
type Limits = Readonly<Record<typeof RESOURCES[number], number>>;

/** The limits and the current usage of one subject in one direction. */
export interface Account {
  readonly subject: string;
  readonly direction: Direction;
  readonly connectionsMax: number;
  readonly bytesPerSecondMax: number;
  readonly requests: Limiter;
  /**
   * The bytes of unary calls only. They are limited separately so that streams
   * cannot starve them.
   */
  readonly unaryBytes: Limiter;
  /**
   * The bytes of unary calls and streams together. Streams may use the part of
   * the limit that unary calls do not.
   */
  readonly totalBytes: Limiter;
  /** The total delay that `chargeExpansion` has added to `unaryBytes`. */
  expansionDelayMs: number;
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

/** The dependencies and initial rules of `Accounts`. */
export interface AccountsOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly rules: readonly LimitRule[];
  /** Returns the cluster's quotas, or undefined until the replica is open. */
  readonly getQuotas?: () => ClusterQuotas | undefined;
}

interface SubjectEntry {
  readonly limits: Limits;
  /** The accounts by direction. There are none if the subject is unlimited. */
  readonly accounts: Readonly<Partial<Record<Direction, Account>>>;
  /** The version of the sources against which the limits were last checked. */
  version: number;
}

/** The accounts of all subjects. */
export class Accounts {
  /** The metrics by subject. */
  readonly counts = new Map<string, LimitCounts>();
  readonly #options: AccountsOptions;
  readonly #entries = new Map<string, SubjectEntry>();
  #sources: LimitSources = { rules: [] };
  #generation: number | undefined;
  #version = 0;
  #hasLimits = false;
  #evictionSize = EVICTION_SIZE_MIN;

  constructor(options: AccountsOptions) {
    this.#options = options;
    this.rules = options.rules;
  }

  /** Replaces the rules of `--limit`, and resets all accounts. */
  set rules(rules: readonly LimitRule[]) {
    this.#entries.clear();
    this.#setSources({ ...this.#sources, rules });
  }

  get rules(): readonly LimitRule[] {
    return this.#sources.rules;
  }

  /** Returns a subject's account, or undefined if it has no limits. */
  get(subject: string, direction: Direction): Account | undefined {
    const quotas = this.#options.getQuotas?.();
    if (
      quotas !== this.#sources.quotas || quotas?.generation !== this.#generation
    ) {
      this.#setSources({ rules: this.rules, quotas });
    }
    if (!this.#hasLimits) return undefined;
    let entry = this.#entries.get(subject);
    if (entry?.version !== this.#version) entry = this.#refresh(subject);
    return entry.accounts[direction];
  }

  /** Reports whether the limits of an account are still in effect. */
  isCurrent(account: Account): boolean {
    return this.get(account.subject, account.direction) === account;
  }

  #setSources({ rules, quotas }: LimitSources): void {
    this.#sources = { rules, quotas };
    this.#generation = quotas?.generation;
    this.#version += 1;
    this.#hasLimits = rules.length + (quotas?.count("quota") ?? 0) > 0;
    if (!this.#hasLimits) this.#entries.clear();
  }

  #refresh(subject: string): SubjectEntry {
    const limits = Object.fromEntries(
      RESOURCES.map((name) => [name, findLimit(this.#sources, subject, name)]),
    ) as Limits;
    const previous = this.#entries.get(subject);
    if (
      previous &&
      RESOURCES.every((name) => previous.limits[name] === limits[name])
    ) {
      previous.version = this.#version;
      return previous;
    }
    if (this.#entries.size >= this.#evictionSize) this.#evictIdle();
    const accounts = openAccounts(subject, limits, this.#getCounts(subject));
    const entry = { limits, accounts, version: this.#version };
    this.#entries.set(subject, entry);
    return entry;
  }

  #getCounts(subject: string): LimitCounts {
    const hasLabel = this.rules.some((rule) => rule.subject === subject) ||
      ((this.counts.size < LABELS_MAX || this.counts.has(subject)) &&
        RESOURCES.some((name) => findOwnLimit(this.#sources, subject, name)));
    const label = hasLabel ? subject : DEFAULT_SUBJECT;
    const counts = this.counts.get(label) ?? { rejectedCount: 0, waitedMs: 0 };
    this.counts.set(label, counts);
    return counts;
  }

  #evictIdle(): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [subject, { accounts }] of this.#entries) {
      const isIdle = Object.values(accounts).every(({ requests, totalBytes }) =>
        requests.waitMs(nowMs) === 0 && totalBytes.waitMs(nowMs) === 0
      );
      if (isIdle) this.#entries.delete(subject);
    }
    // Doubling amortizes the scan if few subjects are idle.
    this.#evictionSize = Math.max(EVICTION_SIZE_MIN, 2 * this.#entries.size);
  }
}

/** Returns a subject's accounts. They share the limits that have no direction. */
function openAccounts(
  subject: string,
  limits: Limits,
  counts: LimitCounts,
): SubjectEntry["accounts"] {
  if (RESOURCES.every((name) => limits[name] === Infinity)) return {};
  const requests = new RateLimiter(limits.requests);
  const unaryBytes = new RateLimiter(limits.bytes);
  const totalBytes = new RateLimiter(limits.bytes);
  const open = (direction: Direction): Account => {
    const perSecond = limits[`${direction}-bytes`];
    return {
      subject,
      direction,
      connectionsMax: limits.connections,
      requests,
      bytesPerSecondMax: Math.min(limits.bytes, perSecond),
      unaryBytes: addLimit(unaryBytes, perSecond),
      totalBytes: addLimit(totalBytes, perSecond),
      expansionDelayMs: 0,
      counts,
    };
  };
  return { produce: open("produce"), consume: open("consume") };
}

/** Returns a limiter that enforces a rate in addition to a shared limiter. */
function addLimit(shared: Limiter, perSecond: number): Limiter {
  if (perSecond === Infinity) return shared;
  const own = new RateLimiter(perSecond);
  return {
    waitMs: (nowMs) => Math.max(shared.waitMs(nowMs), own.waitMs(nowMs)),
    take: (amount, nowMs) =>
      Math.max(shared.take(amount, nowMs), own.take(amount, nowMs)),
  };
}
