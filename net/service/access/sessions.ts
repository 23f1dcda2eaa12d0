/**
 * Sessions: short-lived bearer tokens that stand for a stored password or token. The
 * cluster stores nothing at a login, so a login needs no leader, and consoles share no
 * key.
 *
 *     proglog_session. base64url(claims) . base64url(secret XOR mask)
 *
 * The secret is the token, or the ClientKey of the password (RFC 5802). The mask is
 * derived from the secret's stored hash and the claims, like that of a SCRAM proof. For
 * a password, it also depends on a gossip key, the only secret that all nodes share.
 *
 * Invariants:
 *
 * 1. A session does not reveal its secret to anyone who lacks the stored hash.
 * 2. The stored hash, which backups contain, is not sufficient to create a session.
 * 3. A change of the claims changes the mask, so the secret no longer matches its hash.
 * 4. The owner of a token can create any session for it. No claim may therefore grant
 *    more than the token does, or select another user's state.
 * 5. Only a node can create the session of a password. Otherwise each request could test
 *    a guess, without the throttle on logins.
 * 6. A session ends with its credential, at `untilMs`, or at a logout. All renewals have
 *    the same ID, so one logout ends them all.
 */
import { Buffer } from "node:buffer";
import { createHash, hkdfSync, timingSafeEqual } from "node:crypto";
import { SESSION_LIFETIME_MS } from "../../../core/cluster/access/logouts.ts";
import type {
  AccessEntry,
  AccessView,
  Password,
  SessionRef,
  Token,
} from "../../../core/cluster/access/types.ts";
import { ProglogError } from "../../../core/errors.ts";
import { formatIsoTime } from "../../../core/text/iso_time.ts";
import { HOUR_MS } from "../../../core/timing/time.ts";
import { SCRAM_HASHES } from "../../passwords.ts";
import { SESSION_PREFIX } from "../../token_hash.ts";
import {
  type Credential,
  toPasswordCredential,
  toTokenId,
} from "./credentials.ts";

/** How long a session lasts without a renewal. */
const SESSION_IDLE_MS = HOUR_MS;

/** Maximum size of a secret. HKDF cannot derive a mask of any length. */
const SECRET_BYTES_MAX = 4_096;
/** The creator of the entries that record logouts. No user can have this name. It is permanent. */
const LOGOUT_CREATOR = "*logout";

/** A stored credential, and the secret whose hash it has. */
export interface Login {
  readonly stored: Password | Token;
  readonly secret: Uint8Array;
  /** The gossip key that masks a password's secret. A token cannot be guessed, and needs none. */
  readonly gossipKey?: string | undefined;
}

/** The public part of a session. */
interface Claims {
  readonly subject: string;
  /** The ID of the token, or the mechanism of the password. */
  readonly source: string;
  /** A random value that identifies the login. */
  readonly id: string;
  readonly untilMs: number;
  /** The time beyond which no renewal lasts. */
  readonly endMs: number;
}

/** A session whose secret matches a stored credential. */
export interface Session extends Claims, Login, SessionRef {
  readonly credential: Credential;
}

/** Reports whether a bearer token has the form of a session. */
export function isSessionToken(token: string): boolean {
  return token.startsWith(SESSION_PREFIX);
}

/** Returns a new session for a login. `id` must be unique, but need not be secret. */
export function startSession(
  login: Login,
  { id, nowMs }: { readonly id: string; readonly nowMs: number },
): Session {
  return toSession(login, {
    subject: login.stored.subject,
    source: toSource(login.stored),
    id,
    untilMs: nowMs + SESSION_IDLE_MS,
    endMs: nowMs + SESSION_LIFETIME_MS,
  });
}

/** Returns a session with a later expiry, up to the end of its lifetime. */
export function renewSession(session: Session, nowMs: number): Session {
  const untilMs = Math.min(nowMs + SESSION_IDLE_MS, session.endMs);
  return { ...session, untilMs };
}

/** Returns the bearer token of a session. */
export function formatSession(session: Session): string {
  const { subject, source, id, untilMs, endMs } = session;
  const claims = Buffer.from(
    JSON.stringify({ subject, source, id, untilMs, endMs }),
  );
  const proof = applyMask(session, claims);
  return `${SESSION_PREFIX}${claims.toString("base64url")}.${
    proof.toString("base64url")
  }`;
}

/** Returns the session of a token, or undefined if it proves no stored credential. */
export function openSession(
  token: string,
  { access, gossipKeys }: {
    readonly access: AccessView;
    readonly gossipKeys: readonly string[];
  },
): Session | undefined {
  const [claimBytes, proof] = token.slice(SESSION_PREFIX.length).split(".", 2)
    .map((part) => Buffer.from(part, "base64url"));
  if (!claimBytes || !proof?.length || proof.length > SECRET_BYTES_MAX) return;
  const claims = parseClaims(claimBytes);
  const stored = claims && findSource(access, claims);
  if (claims === undefined || stored === undefined) return undefined;
  const { algorithm, hash } = getStoredHash(stored);
  for (const gossipKey of stored.kind === "token" ? [undefined] : gossipKeys) {
    const secret = applyMask({ stored, secret: proof, gossipKey }, claimBytes);
    const actualHash = createHash(algorithm).update(secret).digest();
    if (!timingSafeEqual(actualHash, hash)) continue;
    return toSession({ stored, secret, gossipKey }, claims);
  }
  return undefined;
}

/** Throws `unauthenticated` if a session has expired, or has ended with a logout. */
export function checkSession(
  session: Session,
  { access, nowMs }: { readonly access: AccessView; readonly nowMs: number },
): void {
  const { untilMs } = session;
  if (isLoggedOut(access, session)) {
    throw new ProglogError(
      "unauthenticated",
      "The session has ended with a logout",
    );
  }
  if (nowMs < untilMs) return;
  const [until, now] = [untilMs, nowMs].map((ms) => formatIsoTime(ms));
  throw new ProglogError(
    "unauthenticated",
    `The session has expired: it was valid until ${until}, and this node's time is ${now}`,
  );
}

/** Reports whether a logout has ended a session. */
export function isLoggedOut(access: AccessView, session: Session): boolean {
  return access.logouts.hasEnded(session) ||
    access.findToken(session.logoutHash) !== undefined;
}

/**
 * Reports whether an entry records a logout. State from before the table of logouts
 * stores each one as an expired token with the hash `logoutHash`. Listings omit it.
 */
export function isLogout(entry: AccessEntry): boolean {
  return entry.kind === "token" && entry.createdBy === LOGOUT_CREATOR;
}

function toSession(login: Login, claims: Claims): Session {
  const { stored } = login;
  const credential: Credential = stored.kind === "token"
    ? { kind: "token", id: stored.hash }
    : toPasswordCredential(stored);
  // No UTF-8 text contains 0xff, so no token can have this hash.
  const logoutHash = createHash("sha256").update(Uint8Array.of(0xff))
    .update(JSON.stringify([credential.id, claims.id])).digest("hex");
  // The hash of a token masks its sessions, so the table of logouts must not contain it.
  const credentialHash = createHash("sha256").update(credential.id)
    .digest("hex");
  return { ...claims, ...login, credential, credentialHash, logoutHash };
}

function parseClaims(bytes: Buffer): Claims | undefined {
  let fields: Partial<Record<keyof Claims, unknown>> | null;
  try {
    fields = JSON.parse(bytes.toString());
  } catch (_) {
    return undefined;
  }
  const { subject, source, id, untilMs, endMs } = fields ?? {};
  const isValid = typeof subject === "string" && typeof source === "string" &&
    typeof id === "string" && isTime(untilMs) && isTime(endMs);
  return isValid ? { subject, source, id, untilMs, endMs } : undefined;
}

function isTime(value: unknown): value is number {
  return Number.isInteger(value) && new Date(value as number).getTime() >= 0;
}

function findSource(
  access: AccessView,
  { subject, source }: Claims,
): Login["stored"] | undefined {
  const kind = Object.hasOwn(SCRAM_HASHES, source) ? "password" : "token";
  for (const stored of access.listOf(kind, subject)) {
    if (toSource(stored) === source) return stored;
  }
  return undefined;
}

function toSource(stored: Login["stored"]): string {
  return stored.kind === "token" ? toTokenId(stored.hash) : stored.mechanism;
}

function getStoredHash(
  stored: Login["stored"],
): { algorithm: string; hash: Uint8Array } {
  return stored.kind === "token"
    ? { algorithm: "sha256", hash: Buffer.from(stored.hash, "hex") }
    : {
      algorithm: SCRAM_HASHES[stored.mechanism].name,
      hash: stored.storedKey,
    };
}

/** Masks a secret, or unmasks a masked one. */
function applyMask(
  { stored, secret, gossipKey = "" }: Login,
  claims: Uint8Array,
): Buffer {
  const key = Buffer.concat([
    getStoredHash(stored).hash,
    Buffer.from(gossipKey),
  ]);
  const mask = new Uint8Array(
    hkdfSync("sha256", key, claims, SESSION_PREFIX, secret.length),
  );
  return Buffer.from(mask.map((byte, index) => byte ^ secret[index]!));
}
