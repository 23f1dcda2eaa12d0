/**
 * Authenticates callers against the cluster's state and the node's tokens file. Each
 * caller that it returns can be verified again for as long as its call lasts.
 */
import { quoteName } from "../../../core/names.ts";
import { formatIsoTime } from "../../../core/text/iso_time.ts";
import {
  type AccessView,
  ANONYMOUS,
  type Password,
  type Token,
} from "../../../core/cluster/access/types.ts";
import type { Clock } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { hashToken } from "../../token_hash.ts";
import type { AccessAge } from "./access_age.ts";
import { CredentialUsage, isExpiringKind } from "./credential_usage.ts";
import {
  type Credential,
  type FileTokens,
  findRejection,
  TOKEN_ENDED,
  toPasswordCredential,
} from "./credentials.ts";
import {
  checkSession,
  isSessionToken,
  openSession,
  type Session,
} from "./sessions.ts";
import type { Caller } from "../types.ts";

/** The number of usage rounds after which idle calls and connections are verified again. */
const IDLE_SAMPLE_ROUNDS = 60;

/** The dependencies of an `Authenticator`. */
export interface AuthenticatorOptions {
  readonly clock: Pick<Clock, "wallMs">;
  readonly replica: { readonly access: AccessView };
  readonly age: AccessAge;
  readonly tokens?: FileTokens | undefined;
  /** Returns the node's gossip keys, with the primary one first. */
  readonly listGossipKeys?: () => readonly string[];
}

/** The rules that a request needs: "current" ones, or the "last" ones of any age. */
export type RequiredRules = "current" | "last";

/** A caller that has presented a credential, before the state has been consulted. */
type Claim = Caller & { readonly subject: string };

/** The authenticator of a node. Its methods throw `unauthenticated` or `unavailable`. */
export class Authenticator {
  readonly age: AccessAge;
  readonly fileTokens: FileTokens | undefined;
  /** The tokens and certificates that clients have presented. */
  readonly usage: CredentialUsage;
  readonly #options: AuthenticatorOptions;
  /** The latest caller of each connection that uses a certificate or a stored token. */
  readonly #callersByPeer = new WeakMap<
    Caller,
    { readonly caller: Caller; readonly generation: number }
  >();
  /** The number of times that all callers had to be verified again, without a change of state. */
  #expiryCount = 0;
  #usageRound = 0;
  /** The earliest expiry of the tokens that were verified in this generation. */
  #nextExpiryMs = Infinity;
  #wasExpired = false;

  constructor(options: AuthenticatorOptions) {
    this.#options = options;
    this.age = options.age;
    this.fileTokens = options.tokens;
    this.usage = new CredentialUsage(options);
  }

  /** A counter that increases whenever the state or time may have invalidated a caller. */
  get generation(): number {
    const { clock, replica, age: { isExpired } } = this.#options;
    const hasTokenExpired = this.#nextExpiryMs !== Infinity &&
      clock.wallMs() >= this.#nextExpiryMs;
    if (hasTokenExpired || isExpired !== this.#wasExpired) {
      this.#expiryCount += 1;
      this.#nextExpiryMs = Infinity;
      this.#wasExpired = isExpired;
    }
    return this.#expiryCount + replica.access.generation;
  }

  /**
   * Whether clients may connect without a certificate. A node with old rules or none
   * admits them, so that they get a retriable error instead of a failed handshake.
   */
  get admitsAnonymous(): boolean {
    const { tokens, age, replica: { access } } = this.#options;
    return tokens !== undefined ||
      access.count("token") + access.count("password") > 0 || age.isIncomplete;
  }

  /** The keys that mask the sessions of passwords. New sessions use the first. */
  get gossipKeys(): readonly string[] {
    return this.#options.listGossipKeys?.() ?? [];
  }

  /** Starts a round, in which each caller records the use of its credential once. */
  startUsageRound(): void {
    // An idle stream also depends on its credential, but only a watcher verifies it.
    if (++this.#usageRound % IDLE_SAMPLE_ROUNDS === 0) this.#expiryCount += 1;
  }

  /** Waits until this node knows every credential that was created before the call. */
  async refresh(): Promise<void> {
    if (this.age.isInUse) await this.age.confirm();
  }

  /** Like `refresh`, but returns the error if this node may still lack a credential. */
  async tryRefresh(): Promise<ProglogError | undefined> {
    try {
      await this.refresh();
      this.age.checkComplete();
      return undefined;
    } catch (error) {
      if (!isProglogError(error, "unavailable")) throw error;
      return error;
    }
  }

  /** Returns the caller of a connection that has a client certificate. */
  admitCertificate(peer: Claim, rules: RequiredRules): Caller {
    const credential = { kind: "certificate", id: peer.keyId ?? "" } as const;
    return this.#findVerified(peer, credential.id, rules) ??
      this.#admitClient(peer, { subject: peer.subject, credential }, rules);
  }

  /** Returns the caller that a token or a session identifies. The state overrides the file. */
  admitToken(peer: Caller, token: string, rules: RequiredRules): Caller {
    const { replica, tokens, age } = this.#options;
    if (isSessionToken(token)) {
      return this.admitSession(peer, this.openSession(token), rules);
    }
    const id = hashToken(token);
    const known = this.#findVerified(peer, id, rules);
    if (known !== undefined) return known;
    const stored = replica.access.findToken(id);
    const subject = stored?.subject ?? tokens?.findSubjectByHash(id);
    if (subject === undefined) {
      age.checkComplete();
      throw rejectionError("The token is unknown or has expired");
    }
    const credential: Credential = {
      kind: stored === undefined ? "file-token" : "token",
      id,
    };
    return this.#admitClient(peer, { subject, credential }, rules);
  }

  /** Returns the session of a token that proves a stored credential. It may have ended. */
  openSession(token: string): Session {
    const { access } = this.#options.replica;
    const session = openSession(token, { access, gossipKeys: this.gossipKeys });
    if (session !== undefined) return session;
    this.age.checkComplete();
    throw rejectionError(
      "The session is invalid, or its password or token was changed or removed",
    );
  }

  /**
   * Returns the caller of a session. It has the credential of the login, so the leader
   * and the audit log treat it like any other use of that credential.
   */
  admitSession(peer: Caller, session: Session, rules: RequiredRules): Caller {
    const { clock, replica } = this.#options;
    const { subject, credential } = session;
    const claim = { ...peer, subject, credential, connectionPeer: peer };
    const verifyCredential = this.#createVerifier(claim, rules);
    const verify = (): void => {
      verifyCredential();
      checkSession(session, { access: replica.access, nowMs: clock.wallMs() });
      this.#nextExpiryMs = Math.min(this.#nextExpiryMs, session.untilMs);
    };
    verify();
    return { ...claim, verify };
  }

  /**
   * Returns the caller of a connection that has proved its knowledge of a password.
   * If the password was set again during the login, only `Caller.verify` fails: the
   * new one may be the same, and clients do not retry a rejected login.
   */
  admitPassword(peer: Caller, password: Password): Caller {
    const { subject } = password;
    const credential = toPasswordCredential(password);
    const claim = { ...peer, subject, credential, connectionPeer: peer };
    this.admit({ ...claim, credential: undefined }, "current");
    return { ...claim, verify: this.#createVerifier(claim, "current") };
  }

  /** Returns the anonymous subject, as the caller of a plaintext Kafka listener or console. */
  createAnonymous(address: string): Claim {
    const credential = { kind: "anonymous", id: "" } as const;
    const claim: Claim = {
      subject: ANONYMOUS,
      role: "client",
      address,
      credential,
    };
    return { ...claim, verify: this.#createVerifier(claim, "current") };
  }

  /** Verifies a subject and its credential, and returns them as a caller. */
  admit(claim: Claim, rules: RequiredRules): Caller {
    const verify = this.#createVerifier(claim, rules);
    verify();
    return { ...claim, verify };
  }

  /** Returns the function `Caller.verify` of a claim. */
  #createVerifier(claim: Claim, rules: RequiredRules): () => void {
    const { age, replica } = this.#options;
    const { subject, credential } = claim;
    const hasToken = credential?.kind === "token" ||
      credential?.kind === "file-token";
    let verifiedGeneration: number | undefined;
    let recordedRound: number | undefined;
    let stored: Token | undefined;
    return () => {
      if (rules === "current") age.check();
      const { access } = replica;
      if (access.generation !== verifiedGeneration) {
        const reason = findRejection(access, subject, credential);
        if (reason !== undefined) throw rejectionError(reason);
        if (hasToken) stored = access.findToken(credential.id);
        verifiedGeneration = access.generation;
      }
      if (hasToken && !this.#isTokenLive(claim, stored)) {
        throw rejectionError(this.#explainEnd(stored));
      }
      if (recordedRound === this.#usageRound) return;
      recordedRound = this.#usageRound;
      this.#recordUse(claim, stored);
    };
  }

  /** Explains why a token is not live. The node's time reveals a wrong clock. */
  #explainEnd(stored: Token | undefined): string {
    if (stored === undefined) return TOKEN_ENDED;
    const [until, now] = [stored.untilMs, this.#options.clock.wallMs()].map((
      ms,
    ) => formatIsoTime(ms));
    return `The token has expired: that of ${
      quoteName(stored.subject)
    } was valid until ${until}, and this node's time is ${now}`;
  }

  /** Records the use of a credential that expires, if its client is connected to this node. */
  #recordUse(claim: Claim, stored: Token | undefined): void {
    const { subject, credential, validity, isForwarded } = claim;
    if (isForwarded || credential === undefined) return;
    const { kind, id } = credential;
    if (!isExpiringKind(kind)) return;
    const { clock, tokens } = this.#options;
    const untilMs = kind === "certificate"
      ? validity?.untilMs
      : stored?.untilMs ?? tokens?.findExpiryMs(id);
    if (untilMs === undefined) return;
    const nowMs = clock.wallMs();
    this.usage.record({
      kind,
      id,
      subject,
      fromMs: validity?.fromMs ?? nowMs,
      untilMs,
      firstUsedMs: nowMs,
      lastUsedMs: nowMs,
    }, nowMs);
  }

  /** Returns the connection's previous caller, if its credential and the state are the same. */
  #findVerified(
    peer: Caller,
    id: string,
    rules: RequiredRules,
  ): Caller | undefined {
    const known = this.#callersByPeer.get(peer);
    if (
      rules !== "current" || known?.caller.credential?.id !== id ||
      known.generation !== this.#options.replica.access.generation
    ) return undefined;
    known.caller.verify?.();
    return known.caller;
  }

  #admitClient(
    peer: Caller,
    identity: { readonly subject: string; readonly credential: Credential },
    rules: RequiredRules,
  ): Caller {
    const caller = this.admit(
      { ...peer, ...identity, connectionPeer: peer },
      rules,
    );
    if (rules === "current" && identity.credential.kind !== "file-token") {
      const { generation } = this.#options.replica.access;
      this.#callersByPeer.set(peer, { caller, generation });
    }
    return caller;
  }

  #isTokenLive(
    { subject, credential, isForwarded }: Claim,
    stored: Token | undefined,
  ): boolean {
    const { tokens, clock } = this.#options;
    if (stored === undefined) {
      // The node that forwards a request checks its own file.
      return isForwarded ??
        tokens?.findSubjectByHash(credential!.id) === subject;
    }
    if (stored.untilMs <= clock.wallMs()) return false;
    this.#nextExpiryMs = Math.min(this.#nextExpiryMs, stored.untilMs);
    return true;
  }
}

/**
 * Makes a failed login retriable if the node may have missed a change to the user.
 * `staleError` is the result of `Authenticator.tryRefresh`.
 */
export function explainLoginFailure(
  error: unknown,
  staleError: ProglogError | undefined,
): unknown {
  if (staleError === undefined || !isProglogError(error, "unauthenticated")) {
    return error;
  }
  const { message, details } = staleError;
  return new ProglogError("unavailable", message, { details, cause: error });
}

function rejectionError(reason: string): ProglogError {
  return new ProglogError("unauthenticated", reason);
}
