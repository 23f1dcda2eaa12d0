/**
 * Opens outgoing TCP and TLS connections. The server's certificate must be
 * signed by the given CA and match the host. IP addresses are matched here,
 * because the runtime checks only DNS names. Every failure is a `ProglogError`
 * that describes the cause.
 */
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { Buffer } from "node:buffer";
import { connect as connectTcp, isIP, type Socket } from "node:net";
import tls, { type PeerCertificate, type TLSSocket } from "node:tls";
import type { Scheduler } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import type { ErrorKind } from "../../core/error_kinds.ts";
import { readHosts } from "../../certs/certificate_identity.ts";
import {
  explainServerFailure,
  isConnectionRefused,
  isHangUp,
} from "./tls_errors.ts";
import {
  ChainVerifier,
  type TrustedConnections,
} from "./trusted_connections.ts";
import type { TlsMaterial } from "./types.ts";

/**
 * The SNI name that is sent if the host is an IP address. Certificates do not
 * need to contain it.
 */
const FALLBACK_SERVER_NAME = "proglog";
/** The code of node:tls for a certificate that is not valid for the host. */
const HOST_MISMATCH_CODE = "ERR_TLS_CERT_ALTNAME_INVALID";

/** The TLS credentials for outgoing connections. */
export interface DialMaterial extends Partial<TlsMaterial> {
  /**
   * The CA that the server's certificate must chain to. A client that uses a
   * token has no `cert` and `key`.
   */
  readonly ca: string;
  /**
   * A monitor that closes the connection once the server's certificate is no
   * longer trusted.
   */
  readonly trustMonitor?: TrustedConnections;
}

/** Options for `connect`. */
export interface ConnectOptions {
  readonly host: string;
  readonly port: number;
  /** The TLS credentials, or undefined for a plaintext connection. */
  readonly tls: DialMaterial | undefined;
  /** The ALPN protocol, which the server must select. */
  readonly protocol: string;
  readonly scheduler: Scheduler;
  /** Timeout for the TCP and TLS handshakes together. */
  readonly connectTimeoutMs: number;
  /** Timeout for the TCP handshake alone. Defaults to `connectTimeoutMs`. */
  readonly tcpTimeoutMs?: number;
}

/**
 * Connects and returns a paused socket whose handshake is complete. In TLS 1.3,
 * a server rejects a client certificate only after the handshake; pass that
 * later socket error to `toConnectError`.
 *
 * @throws ProglogError `unavailable` or `unauthenticated`.
 */
export function connect(options: ConnectOptions): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = openSocket(options);
    const fail = (error: ProglogError) => {
      cancelTimeouts();
      socket.on("error", () => undefined);
      socket.destroy();
      reject(error);
    };
    const onError = (error: Error) => fail(toConnectError(options, error));
    const onClose = () => fail(handshakeClosedError(options));
    const startTimeout = (timeoutMs: number) =>
      options.scheduler.after(
        timeoutMs,
        () => fail(timeoutError(options, timeoutMs)),
      );
    const { connectTimeoutMs, tcpTimeoutMs = connectTimeoutMs } = options;
    const cancelTcpTimeout = startTimeout(tcpTimeoutMs);
    const cancelConnectTimeout = startTimeout(connectTimeoutMs);
    const cancelTimeouts = () => {
      cancelTcpTimeout();
      cancelConnectTimeout();
    };
    socket.on("error", onError);
    socket.on("close", onClose);
    socket.once("connect", cancelTcpTimeout);
    socket.once(options.tls === undefined ? "connect" : "secureConnect", () => {
      const error = options.tls === undefined
        ? undefined
        : verifyServer(socket as TLSSocket, options);
      if (error !== undefined) return fail(error);
      cancelTimeouts();
      socket.off("error", onError);
      socket.off("close", onClose);
      resolve(socket);
    });
  });
}

/**
 * Starts connecting. The runtime throws synchronously for an invalid address,
 * such as "host:99999".
 */
function openSocket(options: ConnectOptions): Socket {
  const { host, port, tls } = options;
  try {
    return tls === undefined
      ? connectTcp({ host, port })
      : connectTls(options, tls);
  } catch (cause) {
    if (!(cause instanceof Error)) throw cause;
    throw connectError(options, "unavailable", cause.message, { cause });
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
    servername: isAddress ? FALLBACK_SERVER_NAME : options.host,
    ALPNProtocols: [options.protocol],
    minVersion: "TLSv1.2",
    rejectUnauthorized: true,
    checkServerIdentity: (_name, certificate) =>
      checkCertificateHost(options.host, certificate),
  });
}

/**
 * Checks that a certificate is valid for `host` (RFC 9525 section 6), and
 * returns an error if it is not. The names are parsed from the DER bytes,
 * because in the runtime's text form a name with a comma looks like two names.
 */
export function checkCertificateHost(
  host: string,
  { subject, raw }: Pick<PeerCertificate, "subject" | "raw">,
): Error | undefined {
  const { names, addresses } = readHosts(raw);
  if (isIP(host) === 0) {
    const validNames = names.filter((name) => HOST_NAME.test(name));
    // The common name counts only if there are no DNS names.
    return tls.checkServerIdentity(host, {
      subject: names.length === 0 ? subject : {},
      subjectaltname: validNames.map((name) => `DNS:${name}`).join(", "),
    } as PeerCertificate);
  }
  const hasMatchingAddress = addresses.map(formatAddress)
    .some((address) => isSameAddress(address, host));
  if (hasMatchingAddress) return undefined;
  const error = new Error(
    `the server's certificate does not name ${host}, only ${
      certificateHosts(raw).join(", ")
    }`,
  );
  return Object.assign(error, { code: HOST_MISMATCH_CODE });
}

/**
 * Returns the DNS names and then the IP addresses of a DER-encoded certificate.
 */
export function certificateHosts(raw: Uint8Array): string[] {
  const { names, addresses } = readHosts(raw);
  return [...names, ...addresses.map(formatAddress)];
}

/** A DNS name, which may contain a wildcard. */
const HOST_NAME = /^[\w.*-]+$/;

function formatAddress(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join(".");
  const { buffer, byteOffset, length } = bytes;
  return Buffer.from(buffer, byteOffset, length).toString("hex")
    .replace(/.{4}(?!$)/g, "$&:");
}

/**
 * Reports whether two IP addresses are equal. An IPv6 address has several
 * spellings.
 */
function isSameAddress(left: string, right: string): boolean {
  return canonicalizeAddress(left) === canonicalizeAddress(right);
}

function canonicalizeAddress(address: string): string {
  if (isIP(address) !== 6) return address;
  // Neither a certificate nor a URL can contain a zone, such as "%eth0".
  return new URL(`http://[${address.split("%")[0]}]`).hostname;
}

/**
 * Returns an error if the server is not trusted or has not selected the ALPN
 * protocol.
 */
function verifyServer(
  socket: TLSSocket,
  options: ConnectOptions,
): ProglogError | undefined {
  if (!socket.authorized) {
    return connectError(
      options,
      "unauthenticated",
      "the server's certificate is not trusted",
    );
  }
  if (socket.alpnProtocol !== options.protocol) {
    return connectError(
      options,
      "unavailable",
      `the server does not speak ${options.protocol}`,
    );
  }
  // The runtime does not check the signature of an X.509 version 1 certificate.
  const { ca, trustMonitor } = options.tls!;
  const reason = trustMonitor === undefined
    ? new ChainVerifier(ca).check(socket, Date.now())
    : trustMonitor.admit(socket);
  return reason === undefined
    ? undefined
    : connectError(options, "unauthenticated", reason);
}

/**
 * Converts a socket error during or just after the handshake to a descriptive
 * `ProglogError`.
 */
export function toConnectError(
  options: { host: string; port: number },
  error: Error,
): ProglogError {
  const reason = explainServerFailure(error);
  // A closed connection does not imply a certificate problem: the server may
  // have been killed.
  const isTrustError = !isHangUp(error) &&
    /certificate|authority/.test(reason);
  const code = isTrustError ? "unauthenticated" : "unavailable";
  const kind = getFailureKind(error);
  return connectError(options, code, reason, { cause: error, kind });
}

/** Returns the kind of a failed connection attempt, if it has a specific remedy. */
function getFailureKind(error: Error): ErrorKind | undefined {
  const code = "code" in error ? error.code : undefined;
  if (code === "ERR_SSL_WRONG_VERSION_NUMBER") return "no_tls";
  if (code === HOST_MISMATCH_CODE) return "certificate_host";
  return isConnectionRefused(error) ? "refused" : undefined;
}

/**
 * Returns the error for a server that closed the connection before sending any
 * data.
 */
export function handshakeClosedError(
  options: { host: string; port: number; tls: DialMaterial | undefined },
): ProglogError {
  return options.tls === undefined
    ? connectError(
      options,
      "unavailable",
      "the server closed the connection at once; it may want TLS",
      { kind: "wants_tls" },
    )
    : connectError(
      options,
      "unavailable",
      `the server closed the connection during the handshake; ${
        options.tls.cert === undefined
          ? "it requires a client certificate unless it runs with --tokens-file"
          : "it may not trust our certificate"
      }`,
    );
}

function timeoutError(
  options: ConnectOptions,
  timeoutMs: number,
): ProglogError {
  return connectError(
    options,
    "unavailable",
    `no response within ${timeoutMs} ms`,
    { kind: "silent" },
  );
}

function connectError(
  { host, port }: Endpoint,
  code: "unavailable" | "unauthenticated",
  reason: string,
  { cause, kind }: { cause?: Error; kind?: ErrorKind | undefined } = {},
): ProglogError {
  const endpoint = formatEndpoint({ host, port });
  return new ProglogError(code, `Cannot connect to ${endpoint}: ${reason}`, {
    details: { host, port, ...(kind !== undefined && { kind }) },
    cause,
  });
}
