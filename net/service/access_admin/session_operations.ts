/** The operations that start, renew and end a session. See access/sessions.ts. */
import { encodeLogoutCommand } from "../../../core/cluster/access/logouts.ts";
import { ProglogError } from "../../../core/errors.ts";
import { normalizeName, quoteName } from "../../../core/names.ts";
import { createRequestId } from "../../access_fields.ts";
import {
  Access,
  type LogInRequest,
  type LogInResponse,
  type LogOutRequest,
  type LogOutResponse,
} from "../../rpc/gen/proglog/v1/access_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { hashToken } from "../../token_hash.ts";
import {
  type Authenticator,
  explainLoginFailure,
} from "../access/authenticator.ts";
import { ANY_LOG, checkCredential } from "../access/guard.ts";
import type { PasswordVerifier } from "../access/password_verifier.ts";
import {
  formatSession,
  isLoggedOut,
  isSessionToken,
  type Login,
  renewSession,
  type Session,
  startSession,
} from "../access/sessions.ts";
import { findUnconfirmedMembers } from "../admin/access_confirmations.ts";
import type { Node } from "../node.ts";
import {
  always,
  type ApiOperation,
  type Dispatcher,
} from "../requests/dispatcher.ts";
import type { Call } from "../types.ts";
import { executeCommand } from "../replica.ts";

/** The operations on sessions. See access.proto. */
export interface SessionOperations {
  readonly logIn: ApiOperation<LogInRequest, LogInResponse>;
  readonly logOut: ApiOperation<LogOutRequest, LogOutResponse>;
}

/** The parts of a node that verify a login. */
interface Verifiers {
  readonly authenticator: Authenticator;
  readonly passwords: PasswordVerifier;
}

/** A node with access control, and a call to it. */
interface Context extends Verifiers {
  readonly node: Node;
  readonly call: Call;
}

/** Returns the operations on sessions. They fail on a node without both verifiers. */
export function sessionOperations(
  dispatcher: Dispatcher,
  { authenticator, passwords }: {
    readonly [Name in keyof Verifiers]?: Verifiers[Name] | undefined;
  },
): SessionOperations {
  const createContext = (call: Call): Context => {
    if (authenticator && passwords) {
      return { node: dispatcher.node, call, authenticator, passwords };
    }
    throw new ProglogError(
      "invalid_argument",
      "Cannot use a session: the agent runs with --insecure, which has no access control",
    );
  };
  return {
    logIn: dispatcher.unary<Plain<LogInRequest>, Fields<LogInResponse>>({
      method: Access.method.logIn,
      isUnlimited: true,
      isAudited: ({ secret }) => !isSessionToken(secret),
      toAuditLines: (_, response) => [{ user: response?.subject }],
    }, (call, request) => logIn(createContext(call), request)),
    logOut: dispatcher.onLeader<Plain<LogOutRequest>, Fields<LogOutResponse>>({
      method: Access.method.logOut,
      authorize: ({ peer }) => {
        checkCredential(peer);
        return ANY_LOG;
      },
      isRepeatable: "yes",
      isUnlimited: true,
      // The caller gets the response although its session has ended.
      isAppend: true,
      isAudited: always,
      toAuditLines: () => [{}],
      execute: (_, call, { session }) => logOut(createContext(call), session),
    }),
  };
}

/**
 * Logs in by the latest rules. Without a leader it uses the node's last ones, so that an
 * operator can diagnose an outage. Each later call requires rules of the usual age.
 */
async function logIn(
  context: Context,
  request: Plain<LogInRequest>,
): Promise<Fields<LogInResponse>> {
  const { authenticator, call } = context;
  const staleError = await authenticator.tryRefresh();
  try {
    const session = await findSession(context, request);
    authenticator.admitSession(call.peer, session, "last");
    const { subject, untilMs } = session;
    if (request.subject !== "" && normalizeName(request.subject) !== subject) {
      throw new ProglogError(
        "unauthenticated",
        `Cannot log in with this name: the token belongs to ${
          quoteName(subject)
        }`,
      );
    }
    return { subject, session: formatSession(session), untilMs };
  } catch (error) {
    throw explainLoginFailure(error, staleError);
  }
}

async function findSession(
  context: Context,
  request: Plain<LogInRequest>,
): Promise<Session> {
  const { authenticator, call, node: { raftGroup: { clock, random } } } =
    context;
  if (!isSessionToken(request.secret)) {
    const login = await findLogin(context, request);
    return startSession(login, {
      id: createRequestId(random),
      nowMs: Math.floor(clock.wallMs()),
    });
  }
  const session = authenticator.openSession(request.secret);
  authenticator.admitSession(call.peer, session, "last");
  return renewSession(session, Math.floor(clock.wallMs()));
}

async function findLogin(
  { node, call, authenticator, passwords }: Context,
  { subject: user, secret }: Plain<LogInRequest>,
): Promise<Login> {
  // A token cannot be guessed, so a known one is never throttled. A pasted one may have spaces.
  const token = secret.trim();
  const hash = hashToken(token);
  const stored = node.raftGroup.replica.access.findToken(hash);
  if (stored) return { stored, secret: new TextEncoder().encode(token) };
  if (authenticator.fileTokens?.findSubjectByHash(hash) !== undefined) {
    throw new ProglogError(
      "unauthenticated",
      "Cannot log in with a token from a node's file: create one with `proglog users token create`",
    );
  }
  const attempt = { address: call.peer.address, user, signal: call.signal };
  const { password, clientKey } = await passwords.checkText(attempt, secret);
  const [gossipKey] = authenticator.gossipKeys;
  if (gossipKey !== undefined) {
    return { stored: password, secret: clientKey, gossipKey };
  }
  throw new ProglogError(
    "invalid_argument",
    "Cannot log in with a password: the node runs without a gossip key, which protects such sessions. Log in with a token",
  );
}

async function logOut(
  { node, call, authenticator }: Context,
  token: string,
): Promise<Fields<LogOutResponse>> {
  const { replica } = node.raftGroup;
  const session = authenticator.openSession(token);
  if (session.subject !== call.peer.subject) {
    throw new ProglogError(
      "permission_denied",
      "Cannot log out: the session belongs to another user",
    );
  }
  if (!isLoggedOut(replica.access, session)) {
    await executeCommand(replica, encodeLogoutCommand(session));
  }
  return { unconfirmed: await findUnconfirmedMembers(node) };
}
