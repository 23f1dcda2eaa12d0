/**
 * Tracks the tokens and client certificates that a node sees, and finds those that
 * expire without a successor. The table is bounded and in memory only;
 * credential_exchange.ts completes it with what other nodes have seen.
 */
import type { AccessView } from "../../../core/cluster/access/types.ts";
import type { Steps } from "../../../core/timing/steps.ts";
import { DAY_MS } from "../../../core/timing/time.ts";
import type { CredentialUse as CredentialUseMessage } from "../../rpc/gen/proglog/v1/admin_pb.ts";
import type { Plain } from "../../rpc/types.ts";
import {
  type FileTokens,
  findRejection,
  TOKEN_LIFETIME_DEFAULT_MS,
} from "./credentials.ts";

/**
 * How long before its expiry a credential is reported. Certificate managers commonly
 * renew 30 days early, which must not be reported.
 */
const NOTICE_MS = {
  "token": 7 * DAY_MS,
  "file-token": 7 * DAY_MS,
  "certificate": 14 * DAY_MS,
} as const;
/** The time after its last use during which a credential is in use. It spans a weekend. */
const IN_USE_MS = 3 * DAY_MS;
/** The time within which clients are expected to switch to a successor. */
const HANDOVER_MS = DAY_MS;
/** The lifetime up to which an expiry is never urgent. Such credentials are meant to end. */
const SHORT_LIFETIME_MS = 2 * DAY_MS;
/** Maximum number of tracked credentials, in total and of one subject. */
const CREDENTIALS_MAX = 20_000;
const SUBJECT_CREDENTIALS_MAX = 16;

/** A credential and its use. Times are in milliseconds since the epoch. */
export interface CredentialUse extends Plain<CredentialUseMessage> {
  readonly kind: keyof typeof NOTICE_MS;
}

/** A credential that is in use, expires soon or has expired, and has no successor. */
export interface ExpiringCredential extends CredentialUse {
  /** Whether it is long-lived, and in the last quarter of its lifetime. */
  readonly isUrgent: boolean;
}

/** The sources of the current state of credentials. */
export interface CredentialSources {
  readonly replica: { readonly access: AccessView };
  readonly tokens?: FileTokens | undefined;
}

/** Reports whether a kind of credential has an expiry. */
export function isExpiringKind(kind: string): kind is CredentialUse["kind"] {
  return Object.hasOwn(NOTICE_MS, kind);
}

/** The credentials that a node has seen. */
export class CredentialUsage {
  readonly #sources: CredentialSources;
  /** The credentials of each subject. The least recently updated subject is first. */
  readonly #bySubject = new Map<string, readonly CredentialUse[]>();
  #count = 0;

  constructor(sources: CredentialSources) {
    this.#sources = sources;
  }

  /** Adds an observation to what is known about its credential. */
  record(seen: CredentialUse, nowMs: number): void {
    const known = this.listOf(seen.subject);
    const previous = known.find((use) => isSameCredential(use, seen));
    const uses = known.filter((use) => use !== previous);
    if (uses.length === SUBJECT_CREDENTIALS_MAX) {
      const rank = ({ untilMs, lastUsedMs }: CredentialUse): number =>
        untilMs <= nowMs ? untilMs - nowMs : lastUsedMs;
      uses.sort((a, b) => rank(b) - rank(a)).pop();
    }
    uses.push(previous ? mergeUses(previous, seen) : seen);
    this.#count += uses.length - known.length;
    this.#bySubject.delete(seen.subject);
    this.#bySubject.set(seen.subject, uses);
    while (this.#count > CREDENTIALS_MAX) {
      const [subject, evicted] = this.#bySubject.entries().next().value!;
      this.#bySubject.delete(subject);
      this.#count -= evicted.length;
    }
  }

  /** Returns the known credentials of a subject. */
  listOf(subject: string): readonly CredentialUse[] {
    return this.#bySubject.get(subject) ?? [];
  }

  /** Returns the credentials to report: the urgent ones first, and then by expiry. */
  *listExpiring(nowMs: number): Steps<ExpiringCredential[]> {
    const expiring: ExpiringCredential[] = [];
    for (const [subject, uses] of [...this.#bySubject]) {
      yield;
      if (!uses.some((use) => isNearExpiry(use, nowMs))) continue;
      this.#recordLatestToken(subject, nowMs);
      const known = this.listOf(subject);
      const accepted = known.flatMap((use) => this.#refresh(use) ?? []);
      for (const use of accepted) {
        const lifetimeMs = use.untilMs - use.fromMs;
        const remainingMs = use.untilMs - nowMs;
        const isUrgent = lifetimeMs > SHORT_LIFETIME_MS &&
          remainingMs < lifetimeMs / 4;
        if (
          isNearExpiry(use, nowMs) && (isUrgent || remainingMs > 0) &&
          remainingMs < findRenewalMarginMs(use, known) &&
          !accepted.some((next) => isSuccessor(next, use, nowMs))
        ) expiring.push({ ...use, isUrgent });
      }
    }
    return expiring.sort((a, b) =>
      Number(b.isUrgent) - Number(a.isUrgent) || a.untilMs - b.untilMs
    );
  }

  /** Records the token of a subject that expires last, which may not have been used yet. */
  #recordLatestToken(subject: string, nowMs: number): void {
    const { replica: { access }, tokens } = this.#sources;
    const unused = { subject, fromMs: nowMs, firstUsedMs: 0, lastUsedMs: 0 };
    const candidates = [
      ["token", access.listOf("token", subject)],
      ["file-token", tokens?.list() ?? []],
    ] as const;
    let latest: CredentialUse | undefined;
    for (const [kind, entries] of candidates) {
      for (const { hash: id, subject: owner, untilMs } of entries) {
        if (owner !== subject || untilMs <= (latest?.untilMs ?? nowMs)) {
          continue;
        }
        latest = this.#refresh({ ...unused, kind, id, untilMs }) ?? latest;
      }
    }
    if (latest !== undefined) this.record(latest, nowMs);
  }

  /** Returns a credential with its current expiry, or undefined if it was withdrawn. */
  #refresh(use: CredentialUse): CredentialUse | undefined {
    const { replica: { access }, tokens } = this.#sources;
    const { kind, id, subject } = use;
    if (findRejection(access, subject, use) !== undefined) return undefined;
    if (kind === "certificate") return use;
    const untilMs = access.findToken(id)?.untilMs ?? tokens?.findExpiryMs(id);
    if (untilMs === undefined) return undefined;
    // The state has no creation times of tokens, but a user's first one shares the user's.
    const createdMs = access.findUser(subject)?.createdMs;
    const isFirst = createdMs === untilMs - TOKEN_LIFETIME_DEFAULT_MS;
    return { ...use, untilMs, fromMs: isFirst ? createdMs : use.fromMs };
  }
}

function isSameFamily(a: CredentialUse, b: CredentialUse): boolean {
  return (a.kind === "certificate") === (b.kind === "certificate");
}

/** A token's expiry can change, whereas a renewed certificate can keep its key. */
function isSameCredential(a: CredentialUse, b: CredentialUse): boolean {
  return a.id === b.id && isSameFamily(a, b) &&
    (a.kind !== "certificate" || a.untilMs === b.untilMs);
}

function mergeUses(a: CredentialUse, b: CredentialUse): CredentialUse {
  return {
    ...b,
    fromMs: Math.min(a.fromMs, b.fromMs),
    firstUsedMs: Math.min(
      a.firstUsedMs || b.firstUsedMs,
      b.firstUsedMs || a.firstUsedMs,
    ),
    lastUsedMs: Math.max(a.lastUsedMs, b.lastUsedMs),
  };
}

/** Reports whether a credential is in use, and within the notice period or expired. */
function isNearExpiry(use: CredentialUse, nowMs: number): boolean {
  return use.lastUsedMs > 0 && nowMs - use.lastUsedMs < IN_USE_MS &&
    use.untilMs - nowMs < NOTICE_MS[use.kind];
}

/**
 * Reports whether `next` replaces `use`. It does not if `use` is still needed long after
 * `next` appeared: a client was not updated, or two clients share the subject.
 */
function isSuccessor(
  next: CredentialUse,
  use: CredentialUse,
  nowMs: number,
): boolean {
  if (!isSameFamily(next, use) || next.untilMs <= use.untilMs) return false;
  // An unused credential is never reported, so it must not expire soon itself.
  if (next.firstUsedMs === 0 && next.untilMs - nowMs < NOTICE_MS[next.kind]) {
    return false;
  }
  const handoverEndMs = (next.firstUsedMs || next.fromMs) + HANDOVER_MS;
  return use.lastUsedMs <= handoverEndMs ||
    (use.untilMs <= nowMs && next.lastUsedMs >= use.untilMs);
}

/**
 * Returns the remaining time below which the renewal of a credential is late. One whose
 * whole life is within the notice period would always be reported. If it has replaced
 * another, it is therefore late only at half the time that its predecessor had left.
 */
function findRenewalMarginMs(
  use: CredentialUse,
  known: readonly CredentialUse[],
): number {
  const lifetimeMs = use.untilMs - use.fromMs;
  const earlier = known.filter((other) =>
    isSameFamily(other, use) && other.untilMs < use.untilMs &&
    other.firstUsedMs > 0 && other.firstUsedMs < use.firstUsedMs
  );
  if (earlier.length === 0 || lifetimeMs > NOTICE_MS[use.kind]) return Infinity;
  const previousUntilMs = Math.max(...earlier.map(({ untilMs }) => untilMs));
  return Math.max((previousUntilMs - use.firstUsedMs) / 2, lifetimeMs / 20);
}
