/**
 * Opens every outgoing TLS connection, and decides whether its server is trusted.
 * scripts/check/tls_rules.ts keeps other files from opening one.
 *
 * Node verifies a server completely, except for the name constraints on a common name.
 * So does Deno with its built-in CAs. With configured CAs,
 * Deno's `node:tls` accepts some servers that lack the private key or a
 * signature of the CA. Those connections also pass `ChainVerifier`.
 *
 * Invariants:
 *
 * 1. A socket sends nothing that its caller wrote until the server is verified.
 * 2. The checks here only add to those of the runtime: both must accept the server.
 */
import { isIP, type Socket } from "node:net";
import process from "node:process";
import { connect, type TLSSocket } from "node:tls";
import {
  ChainVerifier,
  MALFORMED,
  type Rejection,
} from "../../certs/chain_verifier.ts";
import { checkServerConstraints } from "../../certs/server_constraints.ts";
import { checkCertificateHost, parseAddress } from "./certificate_hosts.ts";
import { checkCommonNameConstraints } from "./common_name_constraints.ts";
import { guardChainReads, readPeerChain } from "./peer_chain.ts";
import { freeWhenClosed } from "./tcp_handle.ts";
import { explainUnsupportedChain, verificationError } from "./tls_errors.ts";

/**
 * The checks of a server: "any_host" accepts a certificate for another host, and "none"
 * accepts every server. Only a user's explicit setting may select these two.
 */
export type ServerVerification = "full" | "any_host" | "none";

/** Options for `TlsClient`. Certificates and keys are PEM. */
export interface TlsClientOptions {
  /** The CAs that a server's certificate must chain to. Defaults to the runtime's. */
  readonly ca?: string | undefined;
  /** The client's certificate chain. */
  readonly cert?: string | undefined;
  /** The client's private key. */
  readonly key?: string | undefined;
  /** Defaults to "full". */
  readonly verification?: ServerVerification;
}

/** The server of a connection. */
export interface TlsTarget {
  readonly host: string;
  readonly port: number;
  /** The ALPN protocol to offer. */
  readonly protocol?: string;
  /** The server name to send if `host` is an IP address. By default, none is sent. */
  readonly fallbackName?: string;
  /** An open connection to the server, such as a tunnel through a proxy. */
  readonly tunnel?: Socket;
}

/** Opens TLS connections with one set of credentials and trusted CAs. */
export class TlsClient {
  readonly #options: TlsClientOptions;
  /** The additional verifier, or undefined if the runtime's check is complete. */
  readonly #verifier: ChainVerifier | undefined;

  constructor(options: TlsClientOptions) {
    this.#options = options;
    const isDeno = process.versions["deno"] !== undefined;
    this.#verifier = isDeno && options.ca !== undefined
      ? new ChainVerifier(options.ca)
      : undefined;
  }

  /**
   * Starts a handshake, and calls `onVerified` once the server is trusted. Otherwise the
   * socket emits an error with the reason. Until then the socket is corked: the caller
   * may write to it, but must not call `uncork` or `end`.
   */
  connect(target: TlsTarget, onVerified?: () => void): TLSSocket {
    const { host, port, protocol, fallbackName, tunnel } = target;
    const { ca, cert, key, verification } = this.#options;
    const socket = connect({
      host,
      port,
      ca,
      cert,
      key,
      socket: tunnel,
      // RFC 6066 allows no IP address as the server name.
      servername: isIP(host) === 0 ? host : fallbackName,
      ALPNProtocols: protocol === undefined ? undefined : [protocol],
      minVersion: "TLSv1.2",
      // A configured CA is a trust anchor even if it is not a root, as it is on Deno.
      allowPartialTrustChain: ca !== undefined,
      // Deno reports most failures with one code, and hides the chain if it ends the
      // handshake. The verifier can name the cause, so the rejection is left to it.
      rejectUnauthorized: this.#verifier === undefined &&
        verification !== "none",
      checkServerIdentity: () => undefined, // `#verify` checks the host.
    });
    guardChainReads(socket);
    freeWhenClosed(socket);
    if (this.#verifier !== undefined) socket.on("error", explainMissingProof);
    socket.cork();
    socket.once("secureConnect", () => {
      const error = this.#verify(socket, host);
      if (error !== undefined) return void socket.destroy(error);
      socket.uncork();
      onVerified?.();
    });
    return socket;
  }

  /** Returns an error if the server of a connection is not trusted for a host. */
  #verify(socket: TLSSocket, host: string): Error | undefined {
    const { verification = "full" } = this.#options;
    if (verification === "none") return undefined;
    const checkedHost = verification === "full" ? host : undefined;
    const rejection = this.#checkChain(socket, checkedHost);
    if (rejection !== undefined) return verificationError(rejection);
    if (!socket.authorized) {
      const reason = explainUnsupportedChain(readPeerChain(socket));
      return verificationError({ kind: "unchecked_certificate", reason });
    }
    if (checkedHost === undefined) return undefined;
    return checkCertificateHost(host, socket.getPeerCertificate());
  }

  /** Returns a rejection if the additional checks reject the chain of a socket. */
  #checkChain(
    socket: TLSSocket,
    host: string | undefined,
  ): Rejection | undefined {
    const isAddress = host !== undefined && isIP(host) !== 0;
    if (this.#verifier === undefined) {
      if (host === undefined || isAddress) return undefined;
      const { ca } = this.#options;
      return checkCommonNameConstraints(readPeerChain(socket), { host, ca });
    }
    const chain = readPeerChain(socket);
    // A server always sends a certificate, so the runtime has failed to parse it.
    if (chain.length === 0) return MALFORMED;
    const result = this.#verifier.verify(chain, Date.now());
    if (!result.ok) return result;
    return checkServerConstraints(
      result.path,
      isAddress ? parseAddress(host) : host,
    );
  }
}

/**
 * Corrects the error for a wrong signature of the handshake, which the runtime reports
 * as an unknown CA. With a verifier, the runtime raises that error for no other reason.
 */
function explainMissingProof(error: Error & { code?: string }): void {
  if (error.code !== "UNABLE_TO_VERIFY_LEAF_SIGNATURE") return;
  delete error.code;
  Object.assign(error, { failureKind: "unproven_key" });
  error.message =
    "the certificate has a key or a critical extension that cannot be checked, or the server has not proved that it has the key";
}
