/**
 * The rules that turn connection settings into addresses and certificate files,
 * for the command line and the client library.
 */
import { dirname, join } from "node:path";
import { type Endpoint, parseEndpoint } from "../../core/address.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type { CertificateFiles } from "../auth/certificate_files.ts";
import { isLoopback } from "../auth/loopback.ts";
import { clientFiles, SECURITY_FILES } from "../auth/security_files.ts";
import { isThere, readText } from "../os/files.ts";

/** The address of the agent if no setting names one. */
export const DEFAULT_ADDRESS: Endpoint = { host: "127.0.0.1", port: 8400 };

/**
 * Parses HOST:PORT, HOST, :PORT or a URL. A URL needs its port, because a browser
 * would assume another default. Returns undefined if the text is not valid.
 */
export function parseAgentAddress(text: string): Endpoint | undefined {
  const parse = (address: string): Endpoint | undefined =>
    parseEndpoint(address.replace(/^:/, `${DEFAULT_ADDRESS.host}:`));
  const authority = /^https?:\/\/([^/]+)\/?$/.exec(text)?.[1];
  if (authority !== undefined) return parse(authority);
  return parse(text) ?? parse(`${text}:${DEFAULT_ADDRESS.port}`);
}

/** Returns an address that must not be used without TLS, if there is one. */
export function findRemote(addrs: readonly Endpoint[]): Endpoint | undefined {
  return addrs.find(({ host }) => !isLoopback(host));
}

/** Returns the files of a client in a config directory; by default those of root. */
export function certificateFilesIn(
  directory: string,
  name?: string,
): CertificateFiles {
  const { certificate, key } = name === undefined
    ? SECURITY_FILES.rootClient
    : clientFiles(name);
  return {
    certFile: join(directory, certificate),
    keyFile: join(directory, key),
    caFile: join(directory, SECURITY_FILES.ca.certificate),
  };
}

/** The settings that select a client certificate. */
export interface CertificateSettings {
  /** The values of the three file settings, or their defaults. */
  readonly files: CertificateFiles;
  /** Whether `files.certFile` is a default. */
  readonly isDefault: boolean;
  /** The setting `as`. */
  readonly name: string | undefined;
  readonly configDirectory: string;
}

/**
 * Returns the files to connect with. An explicit path takes precedence over a name.
 * Throws `not_found` if the default directory has only the files of an agent.
 */
export function selectCertificate(
  { files, isDefault, name, configDirectory }: CertificateSettings,
): CertificateFiles {
  if (!isDefault) return files;
  if (name !== undefined) {
    return {
      ...certificateFilesIn(configDirectory, name),
      caFile: files.caFile,
    };
  }
  rejectAgentDirectory(files.certFile);
  return files;
}

/** A directory from `certs bundle` has a CA but no client certificate. */
function rejectAgentDirectory(certFile: string): void {
  const directory = dirname(certFile);
  try {
    readText(certFile, { what: "certificate file", kind: "certificate" });
    return;
  } catch (error) {
    // The client reports a file that exists but cannot be used.
    if (!isProglogError(error, "not_found")) return;
  }
  if (!isThere(certificateFilesIn(directory).caFile)) return;
  throw new ProglogError(
    "not_found",
    `Cannot find a client certificate: ${directory} has those of an agent only`,
    { details: { path: certFile, kind: "client_certificate" } },
  );
}
