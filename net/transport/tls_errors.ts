/**
 * Translates TLS and socket errors into messages that name the likely cause.
 * The error codes are those observed in Deno's node:tls.
 */
import { isCaCertificate, type Rejection } from "../../certs/chain_verifier.ts";
import { HOST_MISMATCH_CODE } from "./certificate_hosts.ts";

/** The cause of a failed connection to a server. */
export type ServerFailureKind =
  /** The client does not trust the server. */
  | Rejection["kind"]
  | "wrong_host"
  | "unproven_key"
  /** The server does not trust the client. */
  | "client_rejected"
  /** The server ends the handshake for another reason. */
  | "handshake_rejected"
  | "wrong_protocol"
  | "other";

/** The error of a socket whose server has failed a check of `TlsClient`. */
export interface VerificationError extends Error {
  readonly failureKind: ServerFailureKind;
}

/** The kinds of the error codes of node:tls, apart from alerts. */
const FAILURE_KINDS: ReadonlyMap<string, ServerFailureKind> = new Map([
  [HOST_MISMATCH_CODE, "wrong_host"],
  ["ERR_SSL_WRONG_VERSION_NUMBER", "wrong_protocol"],
  ["ERR_SSL_BAD_SIGNATURE", "unproven_key"],
  ["UNABLE_TO_VERIFY_LEAF_SIGNATURE", "unknown_issuer"],
  ["UNABLE_TO_GET_ISSUER_CERT", "unknown_issuer"],
  ["UNABLE_TO_GET_ISSUER_CERT_LOCALLY", "unknown_issuer"],
  ["SELF_SIGNED_CERT_IN_CHAIN", "unknown_issuer"],
  ["DEPTH_ZERO_SELF_SIGNED_CERT", "unknown_issuer"],
  ["CERT_SIGNATURE_FAILURE", "unknown_issuer"],
  ["PATH_LENGTH_EXCEEDED", "invalid_certificate"],
  ["CERT_HAS_EXPIRED", "invalid_certificate"],
  ["CERT_NOT_YET_VALID", "invalid_certificate"],
  ["INVALID_PURPOSE", "invalid_certificate"],
]);

/** The reason for rejecting a plaintext client on a TLS port. */
export const NO_TLS_REASON = "the client does not speak TLS";

/** Returns the reason why the runtime rejects a chain that `ChainVerifier` accepts. */
export function explainUnsupportedChain([leaf]: readonly Uint8Array[]): string {
  const prefix =
    "the certificate is signed by the given CA, but TLS rejects it";
  if (leaf !== undefined && isCaCertificate(leaf)) {
    return `${prefix}: it is a CA's certificate, so issue one without CA:TRUE`;
  }
  return `${prefix}: it has the wrong purpose or a name that its CA may not issue, or its chain ` +
    "has a critical certificatePolicies or a constraint on directory names, which cannot be checked";
}

/**
 * Describes why the handshake of a client failed, from the server's point of
 * view.
 */
export function explainClientFailure(
  error: Error,
  { authorizationError }: { authorizationError: string | undefined },
): string {
  if (authorizationError !== undefined) {
    return `the client's certificate is not trusted: ${
      explainVerification(authorizationError)
    }`;
  }
  const code = errorCode(error);
  if (code === "ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE") {
    return "the client presented no certificate";
  }
  if (
    code === "ERR_SSL_WRONG_VERSION_NUMBER" || code === "ERR_SSL_HTTP_REQUEST"
  ) {
    return NO_TLS_REASON;
  }
  if (code === "ERR_SSL_NO_APPLICATION_PROTOCOL") {
    return "the client offers no ALPN protocol that this server supports";
  }
  if (code.startsWith("ERR_SSL_TLSV1_ALERT_UNKNOWN_CA")) {
    return "the client does not trust this server's certificate";
  }
  if (code === "ECONNRESET") {
    return "the client disconnected during the handshake; its network may have failed, or it may not trust this server's certificate";
  }
  if (error.message.includes("handshake timeout")) {
    return "the handshake took too long";
  }
  return `the handshake failed: ${error.message}`;
}

/** Reports whether the remote end closed the connection abruptly. */
export function isHangUp(error: Error): boolean {
  return /^(ECONNRESET|EPIPE)$/.test(errorCode(error));
}

/**
 * Reports whether the connection was refused because nothing listens on the
 * port.
 */
export function isConnectionRefused(error: Error): boolean {
  return errorCode(error) === "ECONNREFUSED";
}

/**
 * Describes why a connection to a server failed, from the client's point of
 * view.
 */
export function explainServerFailure(error: Error): string {
  const code = errorCode(error);
  switch (code) {
    case "ECONNREFUSED":
      return "the connection was refused: no server listens there";
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return "the host name is not known";
    case "ETIMEDOUT":
    case "EHOSTUNREACH":
    case "ENETUNREACH":
      return "the host cannot be reached";
    case "ERR_SSL_WRONG_VERSION_NUMBER":
      return "the server does not speak TLS";
    case "ECONNRESET":
    case "EPIPE":
      return "the server closed the connection during the handshake; it may not trust our certificate";
  }
  if (isAlert(code)) return explainAlert(code);
  return explainVerification(code === "" ? error.message : code, error.message);
}

/** Returns the kind of the failure that `explainServerFailure` describes. */
export function classifyServerFailure(
  error: Error | VerificationError,
): ServerFailureKind {
  if ("failureKind" in error) return error.failureKind;
  const code = errorCode(error);
  if (!isAlert(code)) return FAILURE_KINDS.get(code) ?? "other";
  if (code.endsWith("NO_APPLICATION_PROTOCOL")) return "wrong_protocol";
  const isAboutClient = /CERTIFICATE|UNKNOWN_CA/.test(code);
  return isAboutClient ? "client_rejected" : "handshake_rejected";
}

/** Returns the error for a server whose chain is rejected. */
export function verificationError(
  { kind, reason }: Rejection,
): VerificationError {
  return Object.assign(new Error(reason), { failureKind: kind });
}

function isAlert(code: string): boolean {
  return code.startsWith("ERR_SSL_") && code.includes("ALERT");
}

function explainAlert(code: string): string {
  if (code.endsWith("CERTIFICATE_REQUIRED")) {
    return "the server requires a client certificate";
  }
  if (code.endsWith("CERTIFICATE_EXPIRED")) {
    return "the server rejected our certificate: it has expired";
  }
  if (/UNKNOWN_CA|BAD_CERTIFICATE|CERTIFICATE_UNKNOWN/.test(code)) {
    return "the server rejected our certificate: it is not signed by a CA that the server trusts";
  }
  if (code.endsWith("HANDSHAKE_FAILURE")) {
    return "the server rejected the handshake: it may have no algorithm in common with this client, as with an Ed448 or RSA-PSS key";
  }
  if (code.endsWith("NO_APPLICATION_PROTOCOL")) {
    return "the server does not speak the protocol";
  }
  return `the server rejected the handshake (${code})`;
}

/**
 * Describes an X.509 verification error code from node:tls. Returns `message`
 * for an unknown code.
 */
function explainVerification(code: string, message = code): string {
  // Node has no code for a violated name constraint.
  if (message.endsWith("subtree violation")) {
    return "the certificate has a name that its CA may not issue";
  }
  switch (code) {
    case "ERR_SSL_BAD_SIGNATURE":
      return "the certificate is not the server's: it has not proved that it has the key";
    case "PATH_LENGTH_EXCEEDED":
      return "the certificate has more intermediate CAs than one of its CAs allows";
    case "UNABLE_TO_VERIFY_LEAF_SIGNATURE":
      // The runtime reports this code for each of these causes.
      return "the certificate is not signed by the given CA, or it has expired, or its algorithm is not supported, or its holder must also send the intermediate CA";
    case "UNABLE_TO_GET_ISSUER_CERT":
    case "UNABLE_TO_GET_ISSUER_CERT_LOCALLY":
      return "the certificate is not signed by the given CA, or its holder must also send an intermediate CA";
    case "SELF_SIGNED_CERT_IN_CHAIN":
    case "DEPTH_ZERO_SELF_SIGNED_CERT":
    case "CERT_SIGNATURE_FAILURE":
      return "the certificate is not signed by the given CA";
    case "CERT_HAS_EXPIRED":
      return "the certificate has expired, or one of its CAs has";
    case "CERT_NOT_YET_VALID":
      return "the certificate is not valid yet";
    case "INVALID_PURPOSE":
      return "the certificate is not valid for this purpose, or one of its issuers is not a CA";
    default:
      return message;
  }
}

function errorCode(error: Error): string {
  return "code" in error && typeof error.code === "string" ? error.code : "";
}
