/**
 * The interface of authorization, the cache of the policy file's decisions, and name
 * validation. topic_guard.ts combines the file with the replicated grants.
 */
import type {
  AccessDecision,
  AccessPolicy,
  AccessRequest,
  Action,
  PolicyAction,
  ResourcePolicy,
} from "../../../core/actions.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import {
  DEFAULT_LOG,
  isLogName,
  isPlainName,
  LOG_NAME_BYTES_MAX,
  NAME_CHARS_MAX,
  quoteName,
} from "../../../core/names.ts";
import type { Caller } from "../types.ts";
import type { AccessRules } from "./rules/access_rules.ts";

export { ANY_LOG } from "../../../core/actions.ts";

/** Decides whether a caller may perform an action. */
export interface Guard {
  /**
   * Throws `permission_denied` or `unauthenticated` unless the action is
   * permitted.
   */
  authorize(caller: Caller, object: string, action: Action): void;
  /**
   * Throws like `authorize` unless the caller has some permission. A guard
   * without this method admits every caller.
   */
  authorizeSubject?(caller: Caller): void;
  /** The rules from which the guard decides. Undefined if there is no policy. */
  readonly rules?: AccessRules | undefined;
  /** The node whose policy file the guard evaluates. */
  readonly nodeName?: string | undefined;
  /**
   * A counter that increases whenever the results of `authorize` may have
   * changed.
   */
  readonly generation: number;
}

/** The decisions for one subject and object that have been made so far. */
type Decisions = Map<PolicyAction, AccessDecision>;

/** Bounds on the decision cache, whose keys contain names chosen by clients. */
const DECISIONS_MAX = 10_000;
const KEY_CHARS_MAX = 1_024;

/** The access control that a node's configuration selects: a policy, or a fixed guard. */
export type GuardSource = AclGuard | Guard;

/** An `AccessPolicy` that caches the decisions of another until that one changes. */
export class AclGuard implements AccessPolicy {
  readonly #policy: AccessPolicy;
  /**
   * The token store. Its generation increases when a token may have become
   * invalid.
   */
  readonly #tokens: { readonly generation: number } | undefined;
  /**
   * The cached decisions by subject and object. The maps are nested because
   * building a combined key would cost more than the lookups.
   */
  readonly #decisions = new Map<string, Map<string, Decisions>>();
  /** The number of decisions in the cache. */
  #cachedCount = 0;
  /** The generation of the policy that made the cached decisions. */
  #generation = 0;

  constructor(policy: AccessPolicy, tokens?: { readonly generation: number }) {
    this.#policy = policy;
    this.#tokens = tokens;
  }

  get generation(): number {
    return this.#policy.generation + (this.#tokens?.generation ?? 0);
  }

  get resources(): ResourcePolicy {
    return this.#policy.resources;
  }

  hasAnyPermission(subject: string): boolean {
    return this.#policy.hasAnyPermission(subject);
  }

  authorize(request: AccessRequest): AccessDecision {
    const { subject, object, action } = request;
    if (this.#generation !== this.#policy.generation) this.#clearCache();
    return this.#decisions.get(subject)?.get(object)?.get(action) ??
      this.#decide(request);
  }

  /** Evaluates a request with the policy, and caches the decision. */
  #decide(request: AccessRequest): AccessDecision {
    const { subject, object, action } = request;
    const decision = this.#policy.authorize(request);
    if (subject.length + object.length > KEY_CHARS_MAX) return decision;
    // A subject without lines is cheap to deny, and must not evict the other subjects.
    const hasNoLines = !decision.ok && this.resources.source.hasDefaultModel &&
      !this.hasAnyPermission(subject);
    if (hasNoLines) return decision;
    if (this.#cachedCount >= DECISIONS_MAX) this.#clearCache();
    const objects = this.#decisions.get(subject) ??
      new Map<string, Decisions>();
    const decisions: Decisions = objects.get(object) ?? new Map();
    objects.set(copyText(object), decisions);
    this.#decisions.set(copyText(subject), objects);
    decisions.set(action, decision);
    this.#cachedCount += 1;
    return decision;
  }

  #clearCache(): void {
    this.#generation = this.#policy.generation;
    this.#decisions.clear();
    this.#cachedCount = 0;
  }
}

/** Returns a copy of a string, which does not retain the text that it was cut from. */
function copyText(text: string): string {
  return [...text].join("");
}

/** Returns the subject of a caller. Throws `unauthenticated`. */
export function requireSubject(caller: Caller): string {
  const { subject } = caller;
  if (subject === undefined) {
    throw new ProglogError(
      "unauthenticated",
      "Authentication required: no client certificate was presented",
    );
  }
  checkCredential(caller);
  return subject;
}

/** Throws like `Caller.verify` if the caller's credential is no longer accepted. */
export function checkCredential(caller: Caller): void {
  caller.verify?.();
}

/**
 * Returns a guard that permits everything. It is used with --insecure, where
 * callers have no identity.
 */
export function createAllowAllGuard(): Guard {
  return { generation: 0, authorize: () => undefined };
}

/**
 * Validates the name of a log, and returns the default log for an empty one.
 * Throws `invalid_argument`.
 */
export function parseLogName(name: string): string {
  if (name === "") return DEFAULT_LOG;
  if (isLogName(name)) return name;
  throw new ProglogError(
    "invalid_argument",
    `Invalid topic name ${
      quoteName(name)
    }: expected up to ${LOG_NAME_BYTES_MAX} letters, digits and ._-/`,
  );
}

/**
 * Validates the name of a node, service, client or worker. Throws
 * `invalid_argument`.
 */
export function parseName(name: string, options: { kind: string }): string {
  if (isPlainName(name)) return name;
  throw new ProglogError(
    "invalid_argument",
    `Invalid ${options.kind} name ${
      quoteName(name)
    }: expected up to ${NAME_CHARS_MAX} visible characters`,
  );
}

/**
 * Reports whether an error means that the caller lacks a permission. An ended
 * credential is not a denial: it fails the whole request, and hides no resource.
 */
export function isDenial(error: unknown): error is ProglogError {
  return isProglogError(error, "permission_denied");
}

/** Reports whether an error means that the caller is unknown or lacks a permission. */
export function isAccessError(error: unknown): boolean {
  return isDenial(error) || isProglogError(error, "unauthenticated");
}
