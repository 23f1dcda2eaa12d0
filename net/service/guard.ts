/**
 * What a request may name, and who may do what with it: the one place that enforces
 * the ACL, with the name of a log as object.
 */
import type { Action } from "../../core/actions.ts";
import { isOverlongDeadLetterLogName } from "../../core/cluster/dead_letter_log.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import {
  DEFAULT_LOG,
  isLogName,
  isPlainName,
  LOG_NAME_BYTES_MAX,
  NAME_CHARS_MAX,
  quoteName,
} from "../../core/names.ts";
import type { Caller } from "./types.ts";

export interface Guard {
  /** Throws `permission_denied` or `unauthenticated`. */
  authorize(caller: Caller, object: string, action: Action): void;
  /** Grows when `authorize` may answer otherwise than before. */
  readonly generation: number;
}

/** net/auth has it. */
export interface AccessPolicy {
  /** Grows with each policy that is loaded. */
  readonly generation: number;
  authorize(
    request: { subject: string; object: string; action: Action },
  ): AccessDecision;
}

type AccessDecision =
  | { readonly ok: true }
  | { readonly ok: false; readonly message: string };

/** Names come from clients, so what is kept has bounds. */
const DECISIONS_MAX = 10_000;
const KEY_CHARS_MAX = 1_024;

/**
 * Asks the policy, once for each question until the policy changes. A caller without
 * a verified certificate or token has no permissions.
 */
export class AclGuard implements Guard {
  readonly #policy: AccessPolicy;
  /** Its generation grows when one may have ended. */
  readonly #tokens: { readonly generation: number } | undefined;
  readonly #decisions = new Map<string, AccessDecision>();
  /** Of the policy that has decided. */
  #generation = 0;

  constructor(policy: AccessPolicy, tokens?: { readonly generation: number }) {
    this.#policy = policy;
    this.#tokens = tokens;
  }

  get generation(): number {
    return this.#policy.generation + (this.#tokens?.generation ?? 0);
  }

  authorize(
    { subject, isTokenExpired }: Caller,
    object: string,
    action: Action,
  ): void {
    if (subject === undefined) {
      throw new ProglogError(
        "unauthenticated",
        "Cannot tell who is calling: no client certificate was presented",
      );
    }
    if (isTokenExpired?.()) {
      throw new ProglogError("unauthenticated", "The token has ended");
    }
    const policy = this.#policy;
    if (this.#generation !== policy.generation) {
      this.#generation = policy.generation;
      this.#decisions.clear();
    }
    const key = `${action}\0${object}\0${subject}`;
    let decision = this.#decisions.get(key);
    if (decision === undefined) {
      decision = policy.authorize({ subject, object, action });
      if (this.#decisions.size >= DECISIONS_MAX) this.#decisions.clear();
      if (key.length <= KEY_CHARS_MAX) this.#decisions.set(key, decision);
    }
    if (!decision.ok) {
      throw new ProglogError("permission_denied", decision.message);
    }
  }
}

/** Something that one subject has made in a log, such as a cursor. */
export interface OwnedResource {
  readonly log: string;
  /** 'cursor "billing"' */
  readonly what: string;
  /** Subject of its certificate or token; empty where nobody knows it. */
  readonly createdBy: string;
}

/**
 * What a subject has made is its own: others need "admin" on the log to move or to
 * delete it. What was made before subjects were written down is nobody's own.
 */
export function authorizeOwner(
  guard: Guard,
  caller: Caller,
  { log, what, createdBy }: OwnedResource,
): void {
  if (createdBy === "" || createdBy === caller.subject) return;
  try {
    guard.authorize(caller, log, "admin");
  } catch (cause) {
    if (!isProglogError(cause, "permission_denied")) throw cause;
    throw new ProglogError(
      "permission_denied",
      `${caller.subject} is not permitted to change ${what} of log "${log}": ${createdBy} made it, and others need the permission admin`,
      { cause },
    );
  }
}

/** With --insecure there are no identities: everything is permitted. */
export function openGuard(): Guard {
  return { generation: 0, authorize: () => undefined };
}

/** The log that a request names; an empty name is the default log. */
export function parseLogName(name: string): string {
  return isOverlongDeadLetterLogName(name) ? name : parseNewLogName(name);
}

/** Like `parseLogName`, for a name that a log is about to get. */
export function parseNewLogName(name: string): string {
  if (name === "") return DEFAULT_LOG;
  if (isLogName(name)) return name;
  throw new ProglogError(
    "invalid_argument",
    `Cannot name a log ${
      quoteName(name)
    }: it takes up to ${LOG_NAME_BYTES_MAX} letters, digits and ._-/`,
  );
}

/** The name of a node or a service; throws `invalid_argument`. */
export function parseName(name: string, options: { of: string }): string {
  if (isPlainName(name)) return name;
  throw new ProglogError(
    "invalid_argument",
    `Cannot name a ${options.of} ${
      quoteName(name)
    }: it takes up to ${NAME_CHARS_MAX} visible characters`,
  );
}
