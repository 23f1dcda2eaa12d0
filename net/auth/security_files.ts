/**
 * The location of the config directory, and the names and modes of the security
 * files in it.
 */
import { pathExists } from "../os/files.ts";
import { basename, join } from "node:path";
import { ProglogError } from "../../core/errors.ts";
import { findShellSyntax } from "../../core/text/shell_syntax.ts";

/** The names of the security files in the config directory. */
export const SECURITY_FILES = {
  ca: { certificate: "ca.pem", key: "ca-key.pem" },
  server: { certificate: "server.pem", key: "server-key.pem" },
  peer: { certificate: "peer.pem", key: "peer-key.pem" },
  rootClient: { certificate: "root-client.pem", key: "root-client-key.pem" },
  nobodyClient: {
    certificate: "nobody-client.pem",
    key: "nobody-client-key.pem",
  },
  aclModel: "model.conf",
  aclPolicy: "policy.csv",
  gossipKey: "gossip.key",
} as const;

/** The subdirectory with the files of invited clients, one directory per context. */
export const CONTEXTS_DIRECTORY = "contexts";

/** Returns the file names of a client's certificate and key. */
export function clientFileNames(name: string) {
  return { certificate: `${name}-client.pem`, key: `${name}-client-key.pem` };
}

/** The file mode for keys: readable only by the owner. */
export const PRIVATE_MODE = 0o600;
/** The file mode for certificates and ACL files. */
export const PUBLIC_MODE = 0o644;

/** The name and mode of a security file. */
interface FileEntry {
  readonly name: string;
  readonly mode: number;
}

/** The files that are the same on every node. */
export const SHARED_FILES: readonly FileEntry[] = [
  { name: SECURITY_FILES.ca.certificate, mode: PUBLIC_MODE },
  { name: SECURITY_FILES.aclModel, mode: PUBLIC_MODE },
  { name: SECURITY_FILES.aclPolicy, mode: PUBLIC_MODE },
  { name: SECURITY_FILES.gossipKey, mode: PRIVATE_MODE },
];

/**
 * All files of a node, in the order of installation. The CA comes first and the server
 * certificate last, so that an interrupted installation is recognized and repeated.
 */
export const BUNDLE_FILES: readonly FileEntry[] = [
  ...SHARED_FILES,
  { name: SECURITY_FILES.peer.key, mode: PRIVATE_MODE },
  { name: SECURITY_FILES.peer.certificate, mode: PUBLIC_MODE },
  { name: SECURITY_FILES.server.key, mode: PRIVATE_MODE },
  { name: SECURITY_FILES.server.certificate, mode: PUBLIC_MODE },
];

/** A security file that has been written. */
export interface WrittenFile {
  readonly path: string;
  /** The certificate's expiry time; undefined for other files. */
  readonly validUntilMs?: number;
}

/** A security file that is about to be written. */
export interface PlannedFile extends WrittenFile {
  readonly text: string;
  readonly mode: number;
}

/**
 * Returns `$PROGLOG_CONFIG_DIR`, `$CONFIG_DIR` or `~/.proglog`. Without a home
 * directory it uses "/.proglog", because the working directory may be
 * untrusted. Throws `invalid_argument` if a variable contains unexpanded shell
 * syntax, such as quotes or "~".
 */
export function configDirectory(
  env: (name: string) => string | undefined,
): string {
  for (const name of ["PROGLOG_CONFIG_DIR", "CONFIG_DIR"]) {
    const directory = env(name) ?? "";
    if (directory === "") continue;
    const shellSyntax = findShellSyntax(directory, {
      env,
      comments: "possible",
    });
    if (shellSyntax === undefined) return directory;
    const { problem, intended } = shellSyntax;
    throw new ProglogError(
      "invalid_argument",
      `The environment variable ${name} ${problem}${
        intended === undefined ? "" : `: write ${name}=${intended}`
      }`,
      { details: { kind: "environment" } },
    );
  }
  return join(env("HOME") || "/", ".proglog");
}

/** Throws `already_exists` if any of the planned files exists. */
export function checkNoneExist(
  directory: string,
  plannedFiles: readonly PlannedFile[],
  kind: "certificate" | "ca_key" = "certificate",
): void {
  const existing = plannedFiles.filter(({ path }) => pathExists(path))
    .map(({ path }) => basename(path));
  if (existing.length === 0) return;
  throw new ProglogError(
    "already_exists",
    `Cannot write to ${directory}: these files already exist: ${
      existing.join(", ")
    }`,
    {
      details: {
        directory,
        kind,
        missing_count: plannedFiles.length - existing.length,
      },
    },
  );
}

/** Returns the description of a planned file, without its contents. */
export function toWrittenFile(
  { path, validUntilMs }: PlannedFile,
): WrittenFile {
  return validUntilMs === undefined ? { path } : { path, validUntilMs };
}
