/** Checks that an agent's server certificate names the hosts that the agent advertises. */
import { X509Certificate } from "node:crypto";
import { dirname, join } from "node:path";
import { isGeneratedCa } from "../../certs/description.ts";
import type { CertificateMaterial } from "../../certs/material.ts";
import { ProglogError } from "../../core/errors.ts";
import { isLoopback } from "../auth/loopback.ts";
import { SECURITY_FILES } from "../auth/security_files.ts";
import { pathExists } from "../os/files.ts";
import { getEnv } from "../os/process.ts";
import type { Logger } from "../telemetry/logger.ts";
import {
  certificateHosts,
  checkCertificateHost,
} from "../transport/certificate_hosts.ts";
import type { AgentOptions } from "./agent_config.ts";

/**
 * Checks that the server certificate is valid for the advertised host.
 * Otherwise peers could not connect, and each node would log only that its own
 * connections fail.
 *
 * Throws `invalid_argument` if the agent is configured to have peers. A single
 * node only logs a warning, because clients may reach it by another name that
 * the certificate covers. So does a node with peers on loopback.
 */
export function checkAdvertisedHost(
  options: AgentOptions,
  { cert }: Pick<CertificateMaterial, "cert">,
  logger: Logger,
): void {
  const isAlone = !expectsPeers(options);
  const mismatch = findAdvertisedHostMismatch(options, cert);
  if (mismatch === undefined) return;
  const { host, path, problem, remedy } = mismatch;
  if (isAlone && isLoopback(host)) return;
  if (isAlone || isLoopback(host)) {
    return logger.warn("other nodes cannot join this one", {
      problem: `the certificate ${path} ${problem}`,
      remedy,
    });
  }
  throw new ProglogError(
    "invalid_argument",
    `Cannot start: the certificate ${path} ${problem}. To repair it, ${remedy}`,
    { details: { host, path, kind: "advertised_host" } },
  );
}

/** Reports whether an agent is configured to have peers. */
export function expectsPeers(
  { joinSeeds, bootstrapExpect = 1 }: AgentOptions,
): boolean {
  return joinSeeds.length > 0 || bootstrapExpect > 1;
}

/**
 * Checks a server certificate against the advertised host. Returns undefined if it is
 * valid for that host. `problem` is a phrase whose subject is the certificate.
 */
export function findAdvertisedHostMismatch(
  options: AgentOptions,
  cert: string,
): Record<"host" | "path" | "problem" | "remedy", string> | undefined {
  if (options.security.kind !== "tls") return undefined;
  const { host } = options.advertiseRpcAddress ?? options.rpcAddress;
  const path = options.security.server.certFile;
  const mismatch = findHostMismatch(host, { cert, path });
  if (mismatch === undefined) return undefined;
  const problem =
    `does not name ${host}, where other nodes connect to this one, only ${mismatch.names}`;
  return { host, path, problem, remedy: mismatch.remedy };
}

/** Describes a certificate that is not valid for a host. */
export interface HostMismatch {
  /** The hosts for which the certificate is valid, as text. */
  readonly names: string;
  /** Instructions for obtaining a certificate that is valid for the host. */
  readonly remedy: string;
}

/**
 * Checks the server certificate `cert`, which was read from `path`, against a
 * host. Returns undefined if the certificate is valid for it.
 */
export function findHostMismatch(
  host: string,
  { cert, path }: { readonly cert: string; readonly path: string },
): HostMismatch | undefined {
  const certificate = new X509Certificate(cert);
  const { subject } = certificate.toLegacyObject();
  const { raw, issuer } = certificate;
  if (!checkCertificateHost(host, { subject, raw })) return undefined;
  return {
    names: certificateHosts(raw).join(", ") || "nobody",
    remedy: isGeneratedCa(issuer)
      ? formatRenewalAdvice(dirname(path), host)
      : `have its CA issue one with the subject alternative name ${host}`,
  };
}

/**
 * Returns instructions for adding a host to the certificate. They depend on
 * whether the CA key is on this machine.
 */
function formatRenewalAdvice(directory: string, host: string): string {
  const isDefaultDirectory =
    directory === join(getEnv("HOME") || "/", ".proglog");
  const envPrefix = isDefaultDirectory ? "" : `CONFIG_DIR=${directory} `;
  if (pathExists(join(directory, SECURITY_FILES.ca.key))) {
    return `run \`${envPrefix}proglog certs renew --host ${host}\` on this machine`;
  }
  return `go to the machine that has ${SECURITY_FILES.ca.key}, run \`proglog invite node ${host}\` there with any other names and addresses of this node, and follow its steps`;
}
