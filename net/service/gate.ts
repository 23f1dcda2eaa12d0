/**
 * Admits calls: it identifies the caller, and rejects calls that are meant for
 * another cluster or arrive after their deadline.
 */
import {
  CLUSTER_ID,
  FORWARDED,
  ON_BEHALF_OF,
} from "../../core/call_headers.ts";
import type { Clock } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { LateCallDetector } from "./late_calls.ts";
import type { Caller, IncomingCall } from "./types.ts";

/** The dependencies of a `Gate`. */
export interface GateOptions {
  /**
   * The local node. While its `clusterId` is empty, calls for any cluster are
   * accepted, but the dispatcher rejects those that serve records.
   */
  readonly node: { readonly clusterId: string };
  readonly clock: Pick<Clock, "monotonicMs">;
  /**
   * Authenticates clients without a certificate. Undefined if token
   * authentication is disabled.
   */
  readonly tokens?: TokenStore | undefined;
  /**
   * Called when the node's cluster ID has changed, before the next call is
   * admitted.
   */
  readonly onClusterId?: ((clusterId: string) => void) | undefined;
}

/** The bearer tokens that a node accepts. */
interface TokenStore {
  /** Returns the subject of a token, or undefined if it is unknown or has expired. */
  findSubject(token: string): string | undefined;
}

/** Checks each call once, before its operation runs. */
export class Gate {
  readonly #options: GateOptions;
  readonly #lateCalls = new LateCallDetector();
  #lastClusterId = "";

  constructor(options: GateOptions) {
    this.#options = options;
  }

  /**
   * Returns the caller if it differs from the peer of the connection. Throws
   * `unauthenticated`, `wrong_cluster`, or `deadline_exceeded` for a late call.
   */
  admit(call: IncomingCall): Caller | undefined {
    const { clusterId } = this.#options.node;
    const { role, subject } = call.peer;
    const hasClientCertificate = role === "client" && subject !== undefined;
    const caller = hasClientCertificate ? undefined : this.#identify(call);
    if (clusterId !== this.#lastClusterId) {
      this.#lastClusterId = clusterId;
      this.#options.onClusterId?.(clusterId);
    }
    const requestedClusterId = call.header(CLUSTER_ID);
    if (
      requestedClusterId !== undefined && requestedClusterId !== clusterId &&
      clusterId !== ""
    ) {
      throw new ProglogError(
        "wrong_cluster",
        `Cannot serve cluster ${requestedClusterId} here: this is a node of cluster ${clusterId}`,
        { details: { named: requestedClusterId, ours: clusterId } },
      );
    }
    return caller;
  }

  /** Identifies the caller of a forwarded call, or a client without a certificate. */
  #identify(call: IncomingCall): Caller | undefined {
    const { tokens, clock } = this.#options;
    if (call.peer.role === "client" && tokens !== undefined) {
      return authenticateToken(call, tokens);
    }
    this.#lateCalls.check(call, clock.monotonicMs());
    return call.header(FORWARDED) === undefined
      ? undefined
      : forwardedCaller(call);
  }
}

/**
 * Returns the caller that a bearer token identifies, or undefined if the connection
 * has a client certificate. Throws `unauthenticated`.
 */
export function authenticateToken(
  call: Pick<IncomingCall, "peer" | "header">,
  tokens: TokenStore,
): Caller | undefined {
  if (call.peer.subject !== undefined) return undefined;
  const header = call.header("authorization");
  const token = /^Bearer +(\S+)$/i.exec(header ?? "")?.[1];
  if (token === undefined) {
    throw new ProglogError(
      "unauthenticated",
      "Authentication required: present a client certificate, or a token as `authorization: Bearer TOKEN`",
    );
  }
  const subject = tokens.findSubject(token);
  if (subject === undefined) {
    throw new ProglogError(
      "unauthenticated",
      "The token is unknown or has expired",
    );
  }
  const isTokenExpired = () => tokens.findSubject(token) !== subject;
  return { ...call.peer, subject, isTokenExpired, connectionPeer: call.peer };
}

/**
 * Returns the caller of a forwarded call. Only a peer with a node certificate
 * may act on behalf of another subject.
 */
function forwardedCaller(call: IncomingCall): Caller {
  const { peer } = call;
  const encodedSubject = peer.role === "peer"
    ? call.header(ON_BEHALF_OF)
    : undefined;
  const subject = encodedSubject === undefined
    ? peer.subject
    : decodeSubject(encodedSubject);
  return { ...peer, subject, isForwarded: true };
}

function decodeSubject(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch (cause) {
    throw new ProglogError(
      "unauthenticated",
      `Cannot read the subject in ${ON_BEHALF_OF}`,
      { cause },
    );
  }
}
