/**
 * The interfaces of the transport layer: the protocols that a `SocketPump`
 * drives, and the handlers to which the listener passes new connections.
 */
import type { Socket } from "node:net";
import type { ProglogError } from "../../core/errors.ts";
import type { Identity } from "../../certs/subject.ts";
import { formatEndpoint } from "../../core/address.ts";
import type { Clock, Scheduler } from "../../core/env.ts";
import type { AdmissionLimits } from "./admission.ts";

/** The state of a protocol's output. */
export interface OutputState {
  /**
   * The number of bytes of queued output, including output that the peer's
   * flow-control windows hold back.
   */
  readonly queuedBytes: number;
  /**
   * Whether the protocol has finished, so that the socket closes once the
   * output is written.
   */
  readonly isDone: boolean;
}

/**
 * One connection's protocol as a state machine without I/O. gRPC and the peer
 * links implement it.
 */
export interface WireProtocol {
  /**
   * The output state of the underlying HTTP session, or of the protocol itself.
   */
  readonly session: OutputState;
  /** Processes bytes from the peer. Never throws on invalid input. */
  receive(chunk: Uint8Array, nowMs: number): void;
  /**
   * True if the protocol keeps no view of a chunk after `receive` has returned, so
   * that its memory can be reused. It may keep the result of `retainInput`. Otherwise
   * the protocol owns each chunk.
   */
  readonly borrowsInput?: boolean;
  /**
   * Returns the memory in which the next input belongs, if the protocol borrows its
   * input and has allocated some. The next chunk may be a view of its start. It must
   * not be empty, and must not be released before the next call of `receive`.
   */
  getReadBuffer?(): Uint8Array | undefined;
  /** Removes and returns the next buffers to write. The result may be empty. */
  takeOutput(): readonly Uint8Array[];
  /** Reports that the socket no longer reads a large buffer of the output. */
  markWritten?(bytes: Uint8Array): void;
  /** The memory that the queued output holds, if that exceeds `queuedBytes`. */
  readonly heldBytes?: number;
  /** Sends a keepalive ping. */
  ping(): void;
  /**
   * False if the peer is not expected to respond to pings. Defaults to true.
   */
  readonly supportsPings?: boolean;
  /**
   * Stops accepting new work, and finishes once the work in flight has ended.
   */
  drain(): void;
  /** Called once, when the socket has closed. */
  close(reason: ProglogError): void;
}

/** The identity of a client that was admitted without a certificate. */
export const NO_CERTIFICATE: Identity = {
  ok: false,
  message: "no certificate",
};

/** An incoming connection whose protocol is known. */
export interface AcceptedConnection {
  readonly socket: Socket;
  /** The identity from the client's certificate; undefined without access control. */
  readonly identity: Identity | undefined;
  /** The remote address for log lines, such as "127.0.0.1:50412". */
  readonly address: string;
  /**
   * The bytes that were read to detect the protocol. The handler must process
   * them first.
   */
  readonly firstBytes: Uint8Array;
}

/** A connection that a protocol handler owns, such as a `SocketPump`. */
export interface ServedConnection {
  /** Closes the connection once the work in flight has ended. */
  drain(): void;
  /** Closes the connection immediately. */
  destroy(reason: ProglogError): void;
}

/**
 * Takes ownership of a connection. It must listen for data synchronously, or
 * input is lost.
 */
export type ConnectionHandler = (
  connection: AcceptedConnection,
) => ServedConnection;

/** Connection handlers by ALPN protocol ID. */
export type ProtocolTable = ReadonlyMap<string, ConnectionHandler>;

/** The ALPN ID of HTTP/2, which carries gRPC. */
export const PROTOCOL_GRPC = "h2";
/** The ALPN ID of HTTP/1.1. */
export const PROTOCOL_HTTP1 = "http/1.1";
/** The ALPN ID that HTTP/1.0 clients offer. The HTTP/1.1 handler serves it. */
export const PROTOCOL_HTTP10 = "http/1.0";
/** The ALPN ID of the protocol between cluster nodes. */
export const PROTOCOL_RAFT = "proglog-raft/1";
/**
 * The byte that a Raft peer without TLS sends before its first frame. The value
 * is permanent.
 */
export const FIRST_BYTE_RAFT = 0x01;

/** A PEM-encoded certificate, its private key and the trusted CAs. */
export interface TlsMaterial {
  readonly cert: string;
  readonly key: string;
  /** The CAs that the remote certificate is verified against. */
  readonly ca: string;
}

/**
 * Formats the remote address of a socket for log lines, such as
 * "127.0.0.1:50412". IPv6 hosts get brackets.
 */
export function formatRemoteAddress(socket: Socket | undefined): string {
  const { remoteAddress: host, remotePort: port } = socket ?? {};
  if (host === undefined || port === undefined) return "unknown address";
  return formatEndpoint({ host, port });
}

/** The connection limits and timeouts of a listener. */
export interface ListenerLimits extends AdmissionLimits {
  /**
   * Timeout for the first byte of a connection, and again for the first byte
   * after the TLS handshake.
   */
  readonly firstByteTimeoutMs: number;
  /**
   * Timeout for a TLS handshake that has started. It must allow for an
   * overloaded client or server.
   */
  readonly handshakeTimeoutMs: number;
}

/**
 * A connection that ended before its protocol started, or whose certificate is
 * no longer trusted.
 */
export interface Rejection {
  /** The remote address, such as "127.0.0.1:50412". */
  readonly address: string;
  readonly reason: string;
  /**
   * Whether the client closed the connection itself, as TCP health checks do.
   */
  readonly isClosedByClient: boolean;
}

/**
 * An incoming connection that has not yet sent the first byte of its protocol.
 */
export interface PendingConnection {
  readonly socket: Socket;
  /** The remote address for log lines, such as "127.0.0.1:50412". */
  readonly address: string;
  /**
   * Starts the timeout for the next step. `reason` is reported if it expires.
   */
  startTimeout(reason: string, step: "first_byte" | "handshake"): void;
  /**
   * Closes the connection and reports `reason`. Only the first call has an
   * effect.
   */
  reject(reason: string): void;
  /** Reports that the client has closed the connection. */
  onDisconnect(): void;
  /** Ends the pending state and cancels the timeout. */
  complete(): void;
}

/** The settings and callbacks that the listener gives to a `ConnectionAcceptor`. */
export interface AcceptorOptions {
  /**
   * Reports whether clients without a certificate are admitted. They then authenticate
   * with a token or a password.
   */
  readonly admitsAnonymous: () => boolean;
  /** Whether the handshake asks for a client certificate. */
  readonly requestsCertificate: boolean;
  readonly protocols: ProtocolTable;
  /** The protocol of every connection, or undefined if it is negotiated. */
  readonly fixedProtocol?: string | undefined;
  readonly clock: Pick<Clock, "wallMs">;
  readonly scheduler: Scheduler;
  readonly identify: (certificate: { raw?: Uint8Array }) => Identity;
  /**
   * Called when the protocol of a connection is known, to hand it to its
   * handler.
   */
  readonly onAccepted: (
    pending: PendingConnection,
    accepted: { protocol: string; connection: AcceptedConnection },
  ) => void;
  /**
   * Called when the certificate of an accepted connection is no longer trusted.
   */
  readonly onDistrusted: (socket: Socket, reason: string) => void;
}

/**
 * Determines the protocol and identity of new connections, with or without TLS.
 */
export interface ConnectionAcceptor {
  /**
   * Takes a new connection, and either passes it to `onAccepted` or rejects it.
   */
  accept(pending: PendingConnection): void;
}
