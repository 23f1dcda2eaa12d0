/**
 * The SASL mechanisms: SCRAM, and PLAIN (RFC 4616) with a token or a password. They
 * reject with `unauthenticated` only if a retry with the same credential cannot help.
 */
import { randomUUID } from "node:crypto";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import {
  hmac,
  SCRAM_MECHANISMS,
  type ScramMechanism,
} from "../../passwords.ts";
import {
  createChallenge,
  formatServerFinal,
  parseClientFinal,
  parseClientFirst,
} from "../../protocol/kafka/scram.ts";
import {
  type Authenticator,
  explainLoginFailure,
} from "../../service/access/authenticator.ts";
import type { Caller } from "../../service/types.ts";
import type { PasswordVerifier } from "../../service/access/password_verifier.ts";

/** The names of the supported mechanisms. */
export const MECHANISMS: readonly string[] = ["PLAIN", ...SCRAM_MECHANISMS];

const UTF8 = new TextDecoder();

/** The connection that logs in, and the node's means of verifying it. */
export interface LoginContext {
  readonly peer: Caller;
  /** Whether SASL identifies the caller. It does not with a certificate or --insecure. */
  readonly requiresLogin: boolean;
  readonly authenticator: Authenticator | undefined;
  readonly passwords: PasswordVerifier;
}

/** The handler of a client's next message. */
export type Step = (
  message: Uint8Array,
  signal: AbortSignal,
) => Promise<StepResult>;

/** The server's message, with either the next step or the authenticated caller. */
export type StepResult =
  | { readonly reply: string; readonly next: Step }
  | { readonly reply: string; readonly caller: Caller };

/** Returns the first step of one of `MECHANISMS`. */
export function startMechanism(name: string, context: LoginContext): Step {
  const scram = SCRAM_MECHANISMS.find((mechanism) => mechanism === name);
  if (scram !== undefined) {
    return (message) => challengeClient(context, scram, message);
  }
  return async (message, signal) => ({
    reply: "",
    caller: await logInPlain(context, message, signal),
  });
}

async function logInPlain(
  context: LoginContext,
  message: Uint8Array,
  signal: AbortSignal,
): Promise<Caller> {
  const { peer, authenticator, passwords } = context;
  const fields = UTF8.decode(message).split("\0");
  const [authorizationId = "", user = "", secret = ""] = fields;
  if (fields.length !== 3) {
    throw new ProglogError(
      "unauthenticated",
      "The SASL PLAIN message is malformed",
    );
  }
  checkAuthorizationId({ authorizationId, user });
  if (!context.requiresLogin || authenticator === undefined) return peer;
  // A token cannot be guessed, so a valid one is never throttled.
  const known = tryToken(context, secret);
  if (known !== undefined) return known;
  const staleError = await authenticator.tryRefresh();
  const added = tryToken(context, secret);
  if (added !== undefined) return added;
  const attempt = { address: peer.address, user, signal };
  return await passwords.checkText(attempt, secret)
    .then(({ password }) => authenticator.admitPassword(peer, password))
    .catch((error) => Promise.reject(explainLoginFailure(error, staleError)));
}

async function challengeClient(
  context: LoginContext,
  mechanism: ScramMechanism,
  message: Uint8Array,
): Promise<StepResult> {
  const { peer, authenticator, passwords } = context;
  const first = parseClientFirst(message);
  checkAuthorizationId(first);
  // The challenge contains the salt, so a refresh after a failure would be too late.
  const staleError = await authenticator?.tryRefresh();
  const password = passwords.find(first.user, mechanism);
  const challenge = createChallenge(first, password, randomUUID());
  const next: Step = async (message, signal) => {
    const proof = parseClientFinal(message, challenge);
    const attempt = { address: peer.address, user: first.user, signal };
    const caller = await passwords.checkProof(attempt, password, proof)
      .then(() => authenticator?.admitPassword(peer, password) ?? peer)
      .catch((error) => Promise.reject(explainLoginFailure(error, staleError)));
    const signature = hmac(mechanism, password.serverKey, proof.authMessage);
    return { reply: formatServerFinal(signature), caller };
  };
  return { reply: challenge.text, next };
}

function checkAuthorizationId(
  { authorizationId, user }: {
    readonly authorizationId: string;
    readonly user: string;
  },
): void {
  if (authorizationId === "" || authorizationId === user) return;
  throw new ProglogError(
    "unauthenticated",
    "The SASL authorization ID must be empty or equal to the user name",
  );
}

/** Returns the caller of a token, or undefined if the node does not accept it now. */
function tryToken(
  { authenticator, peer }: LoginContext,
  token: string,
): Caller | undefined {
  try {
    return authenticator?.admitToken(peer, token, "current");
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}
