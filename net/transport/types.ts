/**
 * The seams of the transport: what a socket pump drives, and what the listener
 * hands a new connection to.
 */
import type { Socket } from "node:net";
import type { ProglogError } from "../../core/errors.ts";
import type { Identity } from "../../certs/subject.ts";
import { formatEndpoint } from "../../core/address.ts";
import type { Clock, Scheduler } from "../../core/env.ts";
import type { AdmissionLimits } from "./admission.ts";

/** What is still to come from a protocol. */
export interface Backlog {
  /** Bytes that wait for `takeOutput` or for the peer's windows. */
  readonly queuedBytes: number;
  /** Nothing follows: close the socket when the output is written. */
  readonly isDone: boolean;
}

/** A protocol as bytes in and bytes out; implemented by `net/protocol/grpc`, both roles. */
export interface Wire {
  /** That of the wire's HTTP machine, or its own. */
  readonly machine: Backlog;
  /** Bytes of the peer; never throws on what they are. */
  receive(chunk: Uint8Array, nowMs: number): void;
  /** What must be written now; empty when there is nothing. */
  takeOutput(): readonly Uint8Array[];
  /** Memory that the backlog takes, if it is more than its bytes. */
  readonly heldBytes?: number;
  /** Provokes a sign of life. */
  ping(): void;
  /** False: silence says nothing; default true. */
  readonly answersPings?: boolean;
  /** Takes nothing new and becomes done when what is open has ended. */
  drain(): void;
  /** The socket is gone. Called once. */
  close(reason: ProglogError): void;
}

/** A connection whose protocol is known. */
export interface AcceptedConnection {
  readonly socket: Socket;
  /** Undefined without TLS. */
  readonly identity: Identity | undefined;
  /** For log lines: "127.0.0.1:50412". */
  readonly address: string;
  /** What was read to tell the protocol, to be taken first. */
  readonly firstBytes: Uint8Array;
}

/** A connection in the hands of its protocol; SocketPump is one. */
export interface ServedConnection {
  /** Ends when what is open has ended. */
  drain(): void;
  destroy(reason: ProglogError): void;
}

/** Takes the socket over at once: its data events must not go unheard. */
export type ConnectionHandler = (
  connection: AcceptedConnection,
) => ServedConnection;

/** ALPN protocol to handler. */
export type ProtocolTable = ReadonlyMap<string, ConnectionHandler>;

export const PROTOCOL_GRPC = "h2";
export const PROTOCOL_HTTP1 = "http/1.1";
/** What old clients say; the same handler serves them. */
export const PROTOCOL_HTTP10 = "http/1.0";
export const PROTOCOL_RAFT = "proglog-raft/1";
/** A Raft peer without TLS sends this byte before its first frame. Permanent. */
export const FIRST_BYTE_RAFT = 0x01;

/** PEM texts; as `readCertificateFiles` of net/auth gives them. */
export interface TlsMaterial {
  readonly cert: string;
  readonly key: string;
  /** What the other side's certificate is checked against. */
  readonly ca: string;
}

/** The other side of a socket, for log lines: "127.0.0.1:50412", IPv6 in brackets. */
export function addressOf(socket: Socket | undefined): string {
  const { remoteAddress: host, remotePort: port } = socket ?? {};
  if (host === undefined || port === undefined) return "unknown address";
  return formatEndpoint({ host, port });
}

export interface ListenerLimits extends AdmissionLimits {
  /** For the first byte, and for the first one after a handshake. */
  readonly openingTimeoutMs: number;
  /** For the handshake, once it has begun: either side may be short of time. */
  readonly handshakeTimeoutMs: number;
}

export interface Refusal {
  /** "127.0.0.1:50412" */
  readonly address: string;
  readonly reason: string;
  /** The client hung up by itself: a health check of TCP, most often. */
  readonly isSilent: boolean;
}

/** A connection on its way from the connect to the first byte of its protocol. */
export interface Opening {
  readonly socket: Socket;
  /** For log lines: "127.0.0.1:50412". */
  readonly address: string;
  /** The next step has its own time; `what` says so when that is over. */
  awaits(what: string, step: "byte" | "handshake"): void;
  /** Ends the connection; only the first call counts. */
  refuse(reason: string): void;
  /** The client has ended the connection. */
  hungUp(): void;
  /** The protocol has begun; the time is not measured any more. */
  done(): void;
}

export interface PortOptions {
  /** Clients without a certificate; if admitted, a token names them in each call. */
  readonly strangers: "refused" | "admitted";
  readonly protocols: ProtocolTable;
  readonly clock: Pick<Clock, "wallMs">;
  readonly scheduler: Scheduler;
  readonly identify: (certificate: { raw?: Uint8Array }) => Identity;
  /** The first bytes will come, or are there: it is the protocol's from here. */
  readonly onAccepted: (
    opening: Opening,
    accepted: { protocol: string; connection: AcceptedConnection },
  ) => void;
  /** A connection that was accepted, and is not trusted any more. */
  readonly onDistrusted: (socket: Socket, reason: string) => void;
}

/** Takes a connection of the port through its opening. */
export interface Port {
  take(opening: Opening): void;
}
