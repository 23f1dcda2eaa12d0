/** Opens connections to Kafka brokers, and explains the usual misconfigurations. */
import net from "node:net";
import tls, { type TLSSocket } from "node:tls";
import { isVersion1 } from "../../certs/certificate_identity.ts";
import type { Endpoint } from "../../core/address.ts";
import { ProglogError } from "../../core/errors.ts";
import { METADATA } from "../protocol/kafka/messages/cluster.ts";
import { checkCertificateHost } from "../transport/connector.ts";
import type { ClientConfig, TlsConfig } from "./config.ts";
import type { Connection } from "./connection.ts";
import { logIn } from "./sasl.ts";

/** Starts connecting to a broker. */
export function openSocket(at: Endpoint, config: ClientConfig): net.Socket {
  if (config.tls === undefined) return net.connect(at);
  return tls.connect({
    ...at,
    ...config.tls.material,
    servername: net.isIP(at.host) === 0 ? at.host : undefined,
    rejectUnauthorized: config.tls.verifier !== undefined,
    checkServerIdentity: () => undefined, // `verify` checks the host.
  });
}

/** Negotiates versions, verifies the broker, logs in, and returns the cluster ID. */
export async function handshake(
  connection: Connection,
  { host }: Endpoint,
  config: ClientConfig,
): Promise<string> {
  await connection.negotiate();
  if (config.tls) verify(connection.socket as TLSSocket, host, config.tls);
  if (config.login) await logIn(connection, config.login);
  return (await connection.send(METADATA, { topics: [] })).clusterId ?? "";
}

/** Verifies a broker's certificate. No secret has been sent before. */
function verify(socket: TLSSocket, host: string, tls: TlsConfig): void {
  if (tls.verifier === undefined) return;
  const certificate = socket.getPeerCertificate();
  let reason = tls.verifier.check(socket, Date.now());
  if (isVersion1(certificate.raw)) {
    reason =
      "it has an X.509 version 1 certificate, which cannot be verified; issue one with a subjectAltName, or set enable.ssl.certificate.verification=false";
  } else if (tls.checksHost && checkCertificateHost(host, certificate)) {
    reason ??=
      `its certificate does not name ${host}; use a name in it, or set ssl.endpoint.identification.algorithm to an empty value`;
  }
  if (reason !== undefined) throw new ProglogError("unauthenticated", reason);
}

/** Returns the remedy for the reason of a failed handshake, if one is known. */
export function findRemedy(reason: string, config: ClientConfig): string {
  const own = config.tls ? "SSL" : "PLAINTEXT";
  const other = config.tls ? "PLAINTEXT" : "SSL";
  if (/client cert|rejected/.test(reason)) return "check ssl.keystore.location";
  if (/not signed/.test(reason)) return "set ssl.truststore.location to its CA";
  if (/closed at once|not speak/.test(reason)) {
    return `check the port, or try security.protocol=${other} or SASL_${other}`;
  }
  const needsLogin = /was closed/.test(reason) && config.login === undefined;
  return needsLogin ? `to log in, set security.protocol=SASL_${own}` : "";
}
