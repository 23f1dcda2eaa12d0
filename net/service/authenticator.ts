/**
 * Authenticates callers against the cluster's state and the node's tokens file. Each
 * caller that it returns can be verified again for as long as its call lasts.
 */
import type {
  AccessView,
  Password,
  Token,
} from "../../core/cluster/access/types.ts";
import type { Clock } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { hashToken } from "../token_hash.ts";
import type { AccessAge } from "./access_age.ts";
import {
  type Credential,
  findRejection,
  TOKEN_ENDED,
  toPasswordCredential,
} from "./credentials.ts";
import type { Caller } from "./types.ts";

/** The tokens of a node's file. */
export interface FileTokens {
  /** Returns the subject of a token's hash, unless it is unknown or has expired. */
  findSubjectByHash(hash: string): string | undefined;
  /** Returns all entries, including expired ones. */
  list(): Iterable<Pick<Token, "hash" | "subject" | "untilMs">>;
}

/** The dependencies of an `Authenticator`. */
export interface AuthenticatorOptions {
  readonly clock: Pick<Clock, "wallMs">;
  readonly replica: { readonly access: AccessView };
  readonly age: AccessAge;
  readonly tokens?: FileTokens | undefined;
}

/** The rules that a request needs: "current" ones, or the "last" ones of any age. */
export type RequiredRules = "current" | "last";

/** A caller that has presented a credential, before the state has been consulted. */
type Claim = Caller & { readonly subject: string };

/** The authenticator of a node. Its methods throw `unauthenticated` or `unavailable`. */
export class Authenticator {
  readonly age: AccessAge;
  readonly fileTokens: FileTokens | undefined;
  readonly #options: AuthenticatorOptions;
  /** The callers of the connections that have a client certificate. */
  readonly #callersByPeer = new WeakMap<Caller, Caller>();
  /** The number of times that a token or the rules have expired, or the rules were renewed. */
  #expiryCount = 0;
  /** The earliest expiry of the tokens that were verified in this generation. */
  #nextExpiryMs = Infinity;
  #wasExpired = false;

  constructor(options: AuthenticatorOptions) {
    this.#options = options;
    this.age = options.age;
    this.fileTokens = options.tokens;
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
   * Whether clients may connect without a certificate. A node with old rules admits
   * them, so that they get a retriable error instead of a failed handshake.
   */
  get admitsAnonymous(): boolean {
    const { tokens, age, replica: { access } } = this.#options;
    return tokens !== undefined || age.isExpired ||
      access.count("token") + access.count("password") > 0;
  }

  /** Waits until this node knows every credential that was created before the call. */
  async refresh(): Promise<void> {
    if (this.age.isInUse) await this.age.confirm();
  }

  /** Returns the caller of a connection that has a client certificate. */
  admitCertificate(peer: Claim, rules: RequiredRules): Caller {
    const known = rules === "current" && this.#callersByPeer.get(peer);
    if (known) {
      known.verify?.();
      return known;
    }
    const credential = { kind: "certificate", id: peer.keyId ?? "" } as const;
    const claim = { ...peer, credential, connectionPeer: peer };
    const caller = this.admit(claim, rules);
    if (rules === "current") this.#callersByPeer.set(peer, caller);
    return caller;
  }

  /** Returns the caller that a token identifies. The state overrides the file. */
  admitToken(peer: Caller, token: string, rules: RequiredRules): Caller {
    const { replica, tokens, age } = this.#options;
    const id = hashToken(token);
    const stored = replica.access.findToken(id);
    const subject = stored?.subject ?? tokens?.findSubjectByHash(id);
    if (subject === undefined) {
      age.check();
      throw rejectionError("The token is unknown or has expired");
    }
    const credential: Credential = {
      kind: stored === undefined ? "file-token" : "token",
      id,
    };
    const claim = { ...peer, subject, credential, connectionPeer: peer };
    return this.admit(claim, rules);
  }

  /** Returns the stored password of a subject, if it has one for the mechanism. */
  findPassword(
    subject: string,
    mechanism: Password["mechanism"],
  ): Password | undefined {
    return [...this.#options.replica.access.listOf("password", subject)]
      .find((password) => password.mechanism === mechanism);
  }

  /** Returns the caller of a connection that has proved its knowledge of a password. */
  admitPassword(peer: Caller, password: Password): Caller {
    const { subject } = password;
    const credential = toPasswordCredential(password);
    const claim = { ...peer, subject, credential, connectionPeer: peer };
    return this.admit(claim, "current");
  }

  /** Verifies a subject and its credential, and returns them as a caller. */
  admit(claim: Claim, rules: RequiredRules): Caller {
    const { age, replica } = this.#options;
    const { subject, credential } = claim;
    const hasToken = credential?.kind === "token" ||
      credential?.kind === "file-token";
    let verifiedGeneration: number | undefined;
    const verify = (): void => {
      if (rules === "current") age.check();
      const { access } = replica;
      if (access.generation !== verifiedGeneration) {
        const reason = findRejection(access, subject, credential);
        if (reason !== undefined) throw rejectionError(reason);
        verifiedGeneration = access.generation;
      }
      if (hasToken && !this.#isTokenLive(claim, credential.id)) {
        throw rejectionError(TOKEN_ENDED);
      }
    };
    verify();
    return { ...claim, verify };
  }

  #isTokenLive({ subject, isForwarded }: Claim, hash: string): boolean {
    const { replica, tokens, clock } = this.#options;
    const stored = replica.access.findToken(hash);
    if (stored === undefined) {
      // The node that forwards a request checks its own file.
      return isForwarded ?? tokens?.findSubjectByHash(hash) === subject;
    }
    if (stored.untilMs <= clock.wallMs()) return false;
    this.#nextExpiryMs = Math.min(this.#nextExpiryMs, stored.untilMs);
    return true;
  }
}

function rejectionError(reason: string): ProglogError {
  return new ProglogError("unauthenticated", reason);
}
