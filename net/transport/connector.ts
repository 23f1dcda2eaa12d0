/**
 * Connects to a server: TCP, then TLS with our certificate. The server's
 * certificate must be signed by the given authority and name the host; an IP
 * address is compared with the certificate's addresses here, as the runtime
 * takes only names. Every failure is a ProglogError in words.
 */
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { Buffer } from "node:buffer";
import { connect as connectTcp, isIP, type Socket } from "node:net";
import tls, { type PeerCertificate, type TLSSocket } from "node:tls";
import type { Scheduler } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { readHosts } from "../../certs/certificate_identity.ts";
import { explainServerFailure, isHangUp, isRefusal } from "./tls_errors.ts";
import type { TrustedConnections } from "./trusted_connections.ts";
import type { TlsMaterial } from "./types.ts";

/** Sent as server name where the host is an address; no certificate needs it. */
const NAME_FOR_ADDRESSES = "proglog";

/** What we show, and what the other side must show. */
export interface DialMaterial extends Partial<TlsMaterial> {
  /** The CA of the server. A client with a token has no `cert` and `key`. */
  readonly ca: string;
  /** Ends the connection when the other side's certificate is not trusted any more. */
  readonly trusted?: TrustedConnections;
}

export interface ConnectOptions {
  readonly host: string;
  readonly port: number;
  /** Undefined: without TLS. */
  readonly tls: DialMaterial | undefined;
  /** ALPN protocol; the server must choose it. */
  readonly protocol: string;
  readonly scheduler: Scheduler;
  /** For TCP and TLS together. */
  readonly connectTimeoutMs: number;
  /** For the machine to answer at all; default as long as for everything. */
  readonly reachTimeoutMs?: number;
}

/**
 * A connected socket, paused and past its handshake. A server that refuses our
 * certificate in TLS 1.3 says so only afterwards: `socketFailure` explains the
 * socket's error.
 * @throws ProglogError `unavailable` or `unauthenticated`
 */
export function connect(options: ConnectOptions): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = open(options);
    const fail = (error: ProglogError) => {
      cancel();
      socket.on("error", () => undefined);
      socket.destroy();
      reject(error);
    };
    const onError = (error: Error) => fail(socketFailure(options, error));
    const onClose = () => fail(closedInHandshake(options));
    const expectWithin = (timeoutMs: number) =>
      options.scheduler.after(
        timeoutMs,
        () => fail(timedOut(options, timeoutMs)),
      );
    const { connectTimeoutMs, reachTimeoutMs = connectTimeoutMs } = options;
    const reached = expectWithin(reachTimeoutMs);
    const connected = expectWithin(connectTimeoutMs);
    const cancel = () => {
      reached();
      connected();
    };
    socket.on("error", onError);
    socket.on("close", onClose);
    socket.once("connect", reached);
    socket.once(options.tls === undefined ? "connect" : "secureConnect", () => {
      const refusal = options.tls === undefined
        ? undefined
        : refusalOf(socket as TLSSocket, options);
      if (refusal !== undefined) return fail(refusal);
      cancel();
      socket.off("error", onError);
      socket.off("close", onClose);
      resolve(socket);
    });
  });
}

/** The runtime throws at once for what cannot be an address, "host:99999" say. */
function open(options: ConnectOptions): Socket {
  const { host, port, tls } = options;
  try {
    return tls === undefined
      ? connectTcp({ host, port })
      : connectTls(options, tls);
  } catch (cause) {
    if (!(cause instanceof Error)) throw cause;
    throw failure(options, "unavailable", cause.message, { cause });
  }
}

function connectTls(
  options: ConnectOptions,
  material: DialMaterial,
): TLSSocket {
  const isAddress = isIP(options.host) !== 0;
  return tls.connect({
    host: options.host,
    port: options.port,
    cert: material.cert,
    key: material.key,
    ca: material.ca,
    servername: isAddress ? NAME_FOR_ADDRESSES : options.host,
    ALPNProtocols: [options.protocol],
    minVersion: "TLSv1.2",
    rejectUnauthorized: true,
    checkServerIdentity: (_name, certificate) =>
      identityError(options.host, certificate),
  });
}

/**
 * Undefined when the certificate names the host (RFC 9525 section 6). Its names come
 * from its bytes: in the runtime's text of them a name with a comma looks like two.
 */
export function identityError(
  host: string,
  { subject, raw }: Pick<PeerCertificate, "subject" | "raw">,
): Error | undefined {
  const { names, addresses } = readHosts(raw);
  if (isIP(host) === 0) {
    const plain = names.filter((name) => HOST_NAME.test(name));
    // The common name counts only where there are no others.
    return tls.checkServerIdentity(host, {
      subject: names.length === 0 ? subject : {},
      subjectaltname: plain.map((name) => `DNS:${name}`).join(", "),
    } as PeerCertificate);
  }
  const isNamed = addresses.map(addressText)
    .some((address) => isSameAddress(address, host));
  if (isNamed) return undefined;
  return new Error(
    `the server's certificate does not name ${host}, only ${
      certificateHosts(raw).join(", ")
    }`,
  );
}

/** Names first, then addresses. */
export function certificateHosts(raw: Uint8Array): string[] {
  const { names, addresses } = readHosts(raw);
  return [...names, ...addresses.map(addressText)];
}

/** With a wildcard, where there is one. */
const HOST_NAME = /^[\w.*-]+$/;

function addressText(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join(".");
  const { buffer, byteOffset, length } = bytes;
  return Buffer.from(buffer, byteOffset, length).toString("hex")
    .replace(/.{4}(?!$)/g, "$&:");
}

/** Addresses may be written in several ways, for example ::1. */
function isSameAddress(left: string, right: string): boolean {
  return canonical(left) === canonical(right);
}

function canonical(address: string): string {
  if (isIP(address) !== 6) return address;
  return new URL(`http://[${address}]`).hostname;
}

function refusalOf(
  socket: TLSSocket,
  options: ConnectOptions,
): ProglogError | undefined {
  if (!socket.authorized) {
    return failure(
      options,
      "unauthenticated",
      "the server's certificate is not trusted",
    );
  }
  if (socket.alpnProtocol !== options.protocol) {
    return failure(
      options,
      "unavailable",
      `the server does not speak ${options.protocol}`,
    );
  }
  const reason = options.tls?.trusted?.admit(socket);
  return reason === undefined
    ? undefined
    : failure(options, "unauthenticated", reason);
}

/** An error of the socket, within the handshake or right after it, in words. */
export function socketFailure(
  options: { host: string; port: number },
  error: Error,
): ProglogError {
  const words = explainServerFailure(error);
  // A server that hangs up may not trust us, or its process was killed.
  const isTrust = !isHangUp(error) &&
    /certificate|refused us|authority/.test(words);
  const code = isTrust ? "unauthenticated" : "unavailable";
  const isPlain = "code" in error &&
    error.code === "ERR_SSL_WRONG_VERSION_NUMBER";
  const kind = isPlain ? "no_tls" : isRefusal(error) ? "refused" : undefined;
  return failure(options, code, words, { cause: error, kind });
}

/** The server hung up before it said anything. */
export function closedInHandshake(
  options: { host: string; port: number; tls: DialMaterial | undefined },
): ProglogError {
  return options.tls === undefined
    ? failure(
      options,
      "unavailable",
      "the server closed the connection at once; it may want TLS",
      { kind: "wants_tls" },
    )
    : failure(
      options,
      "unavailable",
      `the server closed the connection within the handshake; ${
        options.tls.cert === undefined
          ? "it requires a client certificate unless it runs with --tokens-file"
          : "it may not trust our certificate"
      }`,
    );
}

function timedOut(options: ConnectOptions, timeoutMs: number): ProglogError {
  return failure(
    options,
    "unavailable",
    `no answer within ${timeoutMs} ms`,
    { kind: "silent" },
  );
}

function failure(
  { host, port }: Endpoint,
  code: "unavailable" | "unauthenticated",
  words: string,
  { cause, kind }: { cause?: Error; kind?: string | undefined } = {},
): ProglogError {
  const at = formatEndpoint({ host, port });
  return new ProglogError(code, `Cannot connect to ${at}: ${words}`, {
    details: { host, port, ...(kind !== undefined && { kind }) },
    cause,
  });
}
