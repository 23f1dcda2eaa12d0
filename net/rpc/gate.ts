/**
 * Checks each call once, before its handler: its caller, the cluster that it is meant
 * for, its deadline, and whether the node may serve. Also here: the metadata that a node
 * adds to a forwarded call, which the gate of the leader reads.
 */
import { EMPTY_BYTES } from "../../core/bytes.ts";
import {
  CALLER_DEADLINE,
  CLUSTER_ID,
  FORWARDED,
  ON_BEHALF_OF,
} from "../../core/call_headers.ts";
import { clusterMetadata } from "./cluster_metadata.ts";
import type { Clock } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import type {
  Dial,
  PooledConnection,
} from "../protocol/grpc/connection_pool.ts";
import { Metadata } from "../protocol/grpc/metadata.ts";
import { StatusError } from "../protocol/grpc/status.ts";
import type {
  InterceptedCall,
  Peer,
  ServerCall,
} from "../protocol/grpc/types.ts";
import { asProglogError } from "./error_status.ts";

/** Streams of HTTP are under it. */
export const STREAMS_PATH = "/v1/stream/";
/**
 * Calls that read or write records, or tell a reader where to continue. Operators
 * may ask a fenced node for the rest of its state.
 */
const RECORDS = new Set([
  ...["Produce", "ProduceStream", "Consume", "ConsumeStream"]
    .map((method) => `/log.v1.Log/${method}`),
  "/proglog.v1.Consumers/GetCursor",
]);

/** What a gate asks of the node behind it. */
export interface GateOptions {
  /** `clusterId` is empty while the node has no cluster: then it takes calls for any. */
  readonly identity: { readonly clusterId: string };
  /** `fenced`: why this node must not act; undefined while it serves. */
  readonly replica: { readonly fenced: ProglogError | undefined };
  readonly clock: Pick<Clock, "monotonicMs">;
  /** Of callers without a certificate; undefined where they need none. */
  readonly tokens?: Tokens | undefined;
  /** Sets the metadata in the head of every answer from now on. */
  readonly announce?: ((metadata: Metadata) => void) | undefined;
}

/** net/auth has them. */
interface Tokens {
  subjectOf(token: string): string | undefined;
}

export class Gate {
  readonly #options: GateOptions;
  readonly #late = new LateCalls();
  #announced = "";

  constructor(options: GateOptions) {
    this.#options = options;
  }

  /**
   * Runs before every call. Returns the caller, unless the connection identifies it.
   * Throws `unauthenticated`, `wrong_cluster`, `deadline_exceeded` for a late call, or
   * the reason why the node serves nothing.
   */
  readonly admit = (call: InterceptedCall): Peer | undefined => {
    const { identity: { clusterId }, replica: { fenced } } = this.#options;
    const { role, subject } = call.peer;
    const isClient = role === "client" && subject !== undefined;
    const caller = isClient ? undefined : this.#callerOf(call);
    if (clusterId !== this.#announced) {
      this.#announced = clusterId;
      this.#options.announce?.(clusterMetadata(clusterId));
    }
    const named = call.header(CLUSTER_ID);
    if (named !== undefined && named !== clusterId && clusterId !== "") {
      throw wrongCluster({ named, ours: clusterId });
    }
    if (fenced !== undefined && concernsRecords(call.path)) throw fenced;
    return caller;
  };

  /** The caller of a forwarded call, or of a client without a certificate. */
  #callerOf(call: InterceptedCall): Peer | undefined {
    const { tokens, clock } = this.#options;
    if (call.peer.role === "client" && tokens !== undefined) {
      return peerByToken(call, tokens);
    }
    this.#late.refuse(call, clock.monotonicMs());
    return call.header(FORWARDED) === undefined
      ? undefined
      : forwardedCaller(call);
  }
}

function concernsRecords(path: string): boolean {
  return RECORDS.has(path) || path.startsWith(STREAMS_PATH);
}

function wrongCluster(
  { named, ours }: { readonly named: string; readonly ours: string },
): ProglogError {
  return new ProglogError(
    "wrong_cluster",
    `Cannot serve cluster ${named} here: this is a node of cluster ${ours}`,
    { details: { named, ours } },
  );
}

/**
 * A caller without a certificate is the subject of the token that comes with each
 * call, by HTTP or gRPC. Undefined: the certificate names the caller. Throws
 * `unauthenticated`.
 */
export function peerByToken(
  call: Pick<InterceptedCall, "peer" | "header">,
  tokens: Tokens,
): Peer | undefined {
  if (call.peer.subject !== undefined) return undefined;
  const header = call.header("authorization");
  const token = /^Bearer +(\S+)$/i.exec(header ?? "")?.[1];
  if (token === undefined) {
    throw new ProglogError(
      "unauthenticated",
      "Cannot tell who is calling: show a client certificate, or a token as `authorization: Bearer TOKEN`",
    );
  }
  const subject = tokens.subjectOf(token);
  const isTokenExpired = () => tokens.subjectOf(token) !== subject;
  if (subject !== undefined) {
    return { ...call.peer, subject, isTokenExpired };
  }
  throw new ProglogError(
    "unauthenticated",
    "The token is not known, or its time is over",
  );
}

/**
 * A node that forwards a call names the caller that it has authenticated: the gate
 * believes that of other nodes only. Without TLS nobody has a name.
 */
function forwardedCaller(call: InterceptedCall): Peer {
  const { peer } = call;
  const named = peer.role === "peer" ? call.header(ON_BEHALF_OF) : undefined;
  const subject = named === undefined ? peer.subject : decodeSubject(named);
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

/** The metadata of a call that this node forwards, for the gate of the leader. */
export function onBehalfOf(
  { peer: { subject }, deadlineMs }: Pick<ServerCall, "peer" | "deadlineMs">,
): Metadata {
  const metadata = Metadata.of({ [FORWARDED]: "1" });
  if (deadlineMs !== undefined) metadata.set(CALLER_DEADLINE, `${deadlineMs}`);
  if (subject !== undefined) {
    metadata.set(ON_BEHALF_OF, encodeURIComponent(subject));
  }
  return metadata;
}

/** Two clocks drift apart by less, in milliseconds each millisecond. */
const DRIFT_MAX = 2e-4;
/**
 * Calls that a broken link held back arrive together. If calls are late for longer than
 * this, the machine of one of the two nodes was suspended, and its clock stood still.
 */
const LATE_MAX_MS = 2_000;

/** The clocks of the two ends of a connection. */
interface Link {
  /** The smallest lead of our clock over the caller's, with the time of travel. */
  aheadMs: number;
  /** When it was measured. */
  atMs: number;
  /** Every call since then was late. */
  lateSinceMs: number | undefined;
}

/**
 * Refuses calls that a broken link delivers after their deadline: their callers already
 * got "unknown" as the answer. A node sends the deadline of the caller with each
 * forwarded call, by its own clock. The fastest call on a connection shows how far the
 * two clocks are apart. Pure.
 */
export class LateCalls {
  /** By connection, as each has a peer of its own. */
  readonly #links = new WeakMap<Peer, Link>();

  /** Throws `deadline_exceeded`, with the word that nothing was done. */
  refuse(call: InterceptedCall, nowMs: number): void {
    const { peer, deadlineMs } = call;
    if (peer.role !== "peer" || deadlineMs === undefined) return;
    const theirsMs = Number(call.header(CALLER_DEADLINE) ?? NaN);
    if (!Number.isFinite(theirsMs)) return;
    // `deadlineMs` counts the time that was left at the sender from the arrival.
    const aheadMs = deadlineMs - theirsMs;
    const link = this.#links.get(peer);
    const drift = link === undefined ? 0 : DRIFT_MAX * (nowMs - link.atMs);
    if (link === undefined || aheadMs <= link.aheadMs + drift) {
      this.#links.set(peer, { aheadMs, atMs: nowMs, lateSinceMs: undefined });
      return;
    }
    if (theirsMs + link.aheadMs + drift > nowMs) link.lateSinceMs = undefined;
    else this.#late(peer, link, { aheadMs, nowMs });
  }

  #late(
    peer: Peer,
    link: Link,
    { aheadMs, nowMs }: { readonly aheadMs: number; readonly nowMs: number },
  ): void {
    link.lateSinceMs ??= nowMs;
    if (nowMs - link.lateSinceMs > LATE_MAX_MS) {
      this.#links.set(peer, { aheadMs, atMs: nowMs, lateSinceMs: undefined });
      return;
    }
    throw new ProglogError(
      "deadline_exceeded",
      "The call came after its deadline, over a link that had been cut",
      { outcome: "not_done" },
    );
  }
}

const GET_SERVERS = "/log.v1.Log/GetServers";

interface ComparingOptions {
  readonly clock: Clock;
  /** How long the leader may take to answer. */
  readonly timeoutMs: number;
}

/**
 * Begins each connection to the leader with a call that changes nothing. It shows the
 * leader how far the two clocks are apart, so that it can judge the next call.
 */
export function comparingClocks(dial: Dial, options: ComparingOptions): Dial {
  return async (address) => {
    const connection = await dial(address);
    await compare(connection, options);
    return connection;
  };
}

async function compare(
  connection: PooledConnection,
  { clock, timeoutMs }: ComparingOptions,
): Promise<void> {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const metadata = Metadata.of({ [CALLER_DEADLINE]: `${deadlineMs}` });
  try {
    await connection.client.unary(GET_SERVERS, EMPTY_BYTES, {
      metadata,
      deadlineMs,
    });
  } catch (error) {
    const isAnswer = error instanceof StatusError &&
      error.outcome === "answered";
    if (isAnswer) return;
    connection.close();
    throw asProglogError(error);
  }
}
