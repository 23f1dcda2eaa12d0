/**
 * Resolves connection settings to addresses and certificate files. The command
 * line and the client library share these rules.
 */
import { basename, dirname, join } from "node:path";
import { type Endpoint, parseEndpoint } from "../../core/address.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type { CertificateFiles } from "../auth/certificate_files.ts";
import { isLoopback } from "../auth/loopback.ts";
import { clientFileNames, SECURITY_FILES } from "../auth/security_files.ts";
import { pathExists, readText } from "../os/files.ts";

/** The agent address to use if none is configured. */
export const DEFAULT_ADDRESS: Endpoint = { host: "127.0.0.1", port: 8400 };

/** The gossip port of an address that names none. */
export const GOSSIP_PORT_DEFAULT = 8401;

/**
 * Parses HOST:PORT, HOST, :PORT or a URL. A URL must include its port, because
 * the default port of HTTP differs from the agent's. Returns undefined if the
 * text is not valid.
 */
export function parseAgentAddress(text: string): Endpoint | undefined {
  const parse = (address: string): Endpoint | undefined =>
    parseEndpoint(address.replace(/^:/, `${DEFAULT_ADDRESS.host}:`));
  const authority = /^https?:\/\/([^/]+)\/?$/.exec(text)?.[1];
  if (authority !== undefined) return parse(authority);
  return parse(text) ?? parse(`${text}:${DEFAULT_ADDRESS.port}`);
}

/**
 * Returns the first address that is not loopback, and therefore requires TLS.
 */
export function findRemoteAddress(
  addrs: readonly Endpoint[],
): Endpoint | undefined {
  return addrs.find(({ host }) => !isLoopback(host));
}

/**
 * Returns the paths of a client's TLS files in a config directory. The default
 * client is root.
 */
export function clientCertificatePaths(
  directory: string,
  name?: string,
): CertificateFiles {
  const { certificate, key } = name === undefined
    ? SECURITY_FILES.rootClient
    : clientFileNames(name);
  return {
    certFile: join(directory, certificate),
    keyFile: join(directory, key),
    caFile: join(directory, SECURITY_FILES.ca.certificate),
  };
}

/** The settings that select a client certificate. */
export interface CertificateSettings {
  /** The configured or default paths of the certificate, the key and the CA. */
  readonly files: CertificateFiles;
  /**
   * Whether `files.certFile` is the default path, rather than one that was
   * configured.
   */
  readonly isDefault: boolean;
  /** The client name from the `as` setting. */
  readonly name: string | undefined;
  readonly configDirectory: string;
}

/**
 * Returns the TLS files to connect with. A configured certificate path takes
 * precedence over a client name. Throws `not_found` if the default directory
 * has a CA certificate, but not the default client certificate.
 */
export function selectCertificate(
  { files, isDefault, name, configDirectory }: CertificateSettings,
): CertificateFiles {
  if (!isDefault) return files;
  if (name !== undefined) {
    return {
      ...clientCertificatePaths(configDirectory, name),
      caFile: files.caFile,
    };
  }
  rejectAgentDirectory(files.certFile);
  return files;
}

/**
 * Throws `not_found` if the directory of `certFile` has a CA but no client
 * certificate, as on a node that was set up from another machine.
 */
function rejectAgentDirectory(certFile: string): void {
  const directory = dirname(certFile);
  try {
    readText(certFile, { noun: "certificate file", kind: "certificate" });
    return;
  } catch (error) {
    // Any other error is reported when the client loads the file.
    if (!isProglogError(error, "not_found")) return;
  }
  if (!pathExists(clientCertificatePaths(directory).caFile)) return;
  throw new ProglogError(
    "not_found",
    `Cannot find a client certificate: ${directory} has a CA certificate, but no ${
      basename(certFile)
    }`,
    { details: { path: certFile, kind: "client_certificate" } },
  );
}
