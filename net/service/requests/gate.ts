/**
 * Admits calls: it identifies the caller, and rejects calls that are meant for
 * another cluster or arrive after their deadline.
 */
import {
  ANONYMOUS_ORIGIN,
  CLUSTER_ID,
  CREDENTIAL,
  FORWARDED,
  ON_BEHALF_OF,
} from "../../../core/call_headers.ts";
import type { Clock } from "../../../core/env.ts";
import {
  isProglogError,
  ProglogError,
  throwNotDone,
} from "../../../core/errors.ts";
import type { Authenticator, RequiredRules } from "../access/authenticator.ts";
import { type Credential, parseCredential } from "../access/credentials.ts";
import { LateCallDetector } from "./late_calls.ts";
import type { Caller, IncomingCall } from "../types.ts";

/** The requests that only inspect or repair the node that receives them. */
const DIAGNOSTIC_PATHS: readonly string[] = [
  "/grpc.health.v1.Health/Check",
  "/grpc.health.v1.Health/Watch",
  "/log.v1.Log/GetServers",
  "/proglog.v1.Admin/GetStatus",
  "/proglog.v1.Admin/Members",
  "/proglog.v1.Admin/GetEvents",
  "/proglog.v1.Admin/GetRates",
  "/proglog.v1.Admin/ForceElection",
  "/proglog.v1.Admin/Drain",
  "/proglog.v1.Storage/Verify",
];
/**
 * The requests that a node without a cluster accepts for any cluster. Others would
 * wait for a leader, and could then be served by a different cluster.
 */
const NODE_PATHS: ReadonlySet<string> = new Set([
  ...DIAGNOSTIC_PATHS,
  "/proglog.v1.Admin/GossipKey",
  "/proglog.v1.Admin/Leave",
  "/proglog.v1.Admin/SetLogLevel",
  "/proglog.v1.Storage/ProbeArchive",
]);
/**
 * The requests that use a node's last rules, however old. They diagnose or repair the
 * cluster, and return no records. Those that change its state need a leader, which
 * checks them again.
 */
const REPAIR_PATHS: ReadonlySet<string> = new Set([
  ...DIAGNOSTIC_PATHS,
  "/proglog.v1.Logs/List",
  "/proglog.v1.Logs/Describe",
  "/proglog.v1.Topics/List",
  "/proglog.v1.Topics/Describe",
  "/proglog.v1.Queues/ListQueues",
  "/proglog.v1.Admin/TransferLeader",
  "/proglog.v1.Admin/RemoveNode",
  "/proglog.v1.Admin/Trim",
  "/proglog.v1.TopicRecords/Trim",
]);
/** The request that has its credential in its body, and therefore needs no other. */
const LOGIN_PATH = "/proglog.v1.Access/LogIn";
const NODE_CREDENTIAL: Credential = { kind: "node", id: "" };

/** The parts of a call that identify its client. */
export type ClientRequest = Pick<IncomingCall, "peer" | "path" | "header">;

/** The dependencies of a `Gate`. */
export interface GateOptions {
  /** The local node. Its `clusterId` is empty until it joins a cluster. */
  readonly node: { readonly clusterId: string };
  readonly clock: Pick<Clock, "monotonicMs">;
  /** The authenticator, or undefined if the node has no access control. */
  readonly authenticator?: Authenticator | undefined;
  /**
   * Called when the node's cluster ID has changed, before the next call is
   * admitted.
   */
  readonly onClusterId?: ((clusterId: string) => void) | undefined;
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
   * `unauthenticated`, `unavailable`, `wrong_cluster`, or `deadline_exceeded` for a late call.
   */
  admit(call: IncomingCall): Caller | undefined {
    const { clusterId } = this.#options.node;
    const caller = this.#identify(call);
    if (clusterId !== this.#lastClusterId) {
      this.#lastClusterId = clusterId;
      this.#options.onClusterId?.(clusterId);
    }
    checkCluster(call, clusterId);
    return caller;
  }

  /**
   * Like `admit`, but before it rejects a caller, it waits briefly until the node's
   * rules are current. They may lack a credential that has just been created.
   */
  admitOrWait(
    call: IncomingCall,
  ): Caller | undefined | Promise<Caller | undefined> {
    return this.#retryWhenCurrent(call, () => this.admit(call));
  }

  /** Checks only the token of a client without a certificate. Rejects like `admitOrWait`. */
  async checkToken(request: ClientRequest): Promise<void> {
    const { authenticator } = this.#options;
    if (authenticator === undefined || hasSubject(request.peer)) return;
    await this.#retryWhenCurrent(
      request,
      () => authenticateClient(request, authenticator),
    );
  }

  /** Throws like `Caller.verify` for the client of a connection, if it has a subject. */
  verify(peer: Caller): void {
    if (peer.verify !== undefined) peer.verify();
    else if (hasSubject(peer)) {
      this.#options.authenticator?.admitCertificate(peer, "current");
    }
  }

  #retryWhenCurrent<T>(
    request: ClientRequest,
    attempt: () => T,
  ): T | Promise<T> {
    try {
      return attempt();
    } catch (error) {
      const { authenticator } = this.#options;
      const mayChange = isProglogError(error, "unavailable") ||
        (isProglogError(error, "unauthenticated") && hasCredential(request));
      if (!mayChange || !authenticator?.age.isInUse) throw error;
      return authenticator.refresh().then(attempt).catch(throwNotDone);
    }
  }

  #identify(call: IncomingCall): Caller | undefined {
    const { authenticator, clock } = this.#options;
    const { peer } = call;
    if (peer.role === "client") {
      if (call.path === LOGIN_PATH) return undefined;
      if (authenticator) return authenticateClient(call, authenticator);
      if (peer.subject !== undefined) return undefined;
    }
    if (authenticator && call.header(FORWARDED) === ANONYMOUS_ORIGIN) {
      return authenticator.admit(
        authenticator.createAnonymous(peer.address),
        getRequiredRules(call),
      );
    }
    this.#lateCalls.check(call, clock.monotonicMs());
    if (call.header(FORWARDED) !== undefined) {
      return forwardedCaller(call, authenticator);
    }
    return authenticator && { ...peer, credential: NODE_CREDENTIAL };
  }
}

/** Throws if a call names a cluster that this node cannot serve. */
function checkCluster(call: ClientRequest, clusterId: string): void {
  const requestedId = call.header(CLUSTER_ID);
  if (requestedId === undefined || requestedId === clusterId) return;
  if (clusterId !== "") {
    throw new ProglogError(
      "wrong_cluster",
      `Cannot serve cluster ${requestedId} here: this is a node of cluster ${clusterId}`,
      { details: { named: requestedId, ours: clusterId } },
    );
  }
  if (NODE_PATHS.has(call.path) || call.header(FORWARDED) !== undefined) return;
  throw new ProglogError(
    "unavailable",
    `Cannot serve cluster ${requestedId} here: this node has not joined a cluster yet`,
    { outcome: "not_done" },
  );
}

/**
 * Returns the caller that a client's login, certificate or bearer token identifies.
 * Throws `unauthenticated` or `unavailable`.
 */
function authenticateClient(
  call: ClientRequest,
  authenticator: Authenticator,
): Caller {
  const { peer } = call;
  if (peer.verify !== undefined) {
    peer.verify();
    return peer;
  }
  const rules = getRequiredRules(call);
  if (hasSubject(peer)) return authenticator.admitCertificate(peer, rules);
  const header = call.header("authorization");
  const token = /^Bearer +(\S+)$/i.exec(header ?? "")?.[1];
  if (token !== undefined) return authenticator.admitToken(peer, token, rules);
  throw new ProglogError(
    "unauthenticated",
    "Authentication required: present a client certificate, or a token as `authorization: Bearer TOKEN`",
  );
}

/**
 * Returns the caller of a forwarded call. Only a peer with a node certificate
 * may act on behalf of another subject.
 */
function forwardedCaller(
  call: IncomingCall,
  authenticator: Authenticator | undefined,
): Caller {
  const peer = { ...call.peer, isForwarded: true } as const;
  if (peer.role !== "peer") return peer;
  const encodedSubject = call.header(ON_BEHALF_OF);
  if (encodedSubject === undefined) {
    return { ...peer, credential: NODE_CREDENTIAL };
  }
  const header = call.header(CREDENTIAL);
  const credential = header === undefined ? undefined : parseCredential(header);
  const caller = {
    ...peer,
    subject: decodeSubject(encodedSubject),
    credential,
  };
  return authenticator?.admit(caller, getRequiredRules(call)) ?? caller;
}

function getRequiredRules({ path }: ClientRequest): RequiredRules {
  return REPAIR_PATHS.has(path) ? "last" : "current";
}

function hasSubject(
  peer: Caller,
): peer is Caller & { readonly subject: string } {
  return peer.subject !== undefined;
}

function hasCredential(call: ClientRequest): boolean {
  return hasSubject(call.peer) || call.header("authorization") !== undefined;
}

function decodeSubject(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch (cause) {
    throw new ProglogError(
      "unauthenticated",
      `Cannot read the user in ${ON_BEHALF_OF}`,
      { cause },
    );
  }
}
