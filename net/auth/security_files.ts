/**
 * The files in the configuration directory: their names, where they are and how
 * they are written (whole or not at all, private keys for the owner only).
 */
import { isThere } from "../os/files.ts";
import { basename, join } from "node:path";
import { ProglogError } from "../../core/errors.ts";
import { findShellSyntax } from "../../core/shell_syntax.ts";

/** Names as in the book; `peer*`, `ca-key.pem` and `gossip.key` are ours. */
export const SECURITY_FILES = {
  authority: { certificate: "ca.pem", key: "ca-key.pem" },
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

/** Of `proglog certs issue NAME`. */
export function clientFiles(name: string) {
  return { certificate: `${name}-client.pem`, key: `${name}-client-key.pem` };
}

export const PRIVATE_MODE = 0o600;
export const PUBLIC_MODE = 0o644;

export interface WrittenFile {
  readonly path: string;
  /** When the certificate ends; undefined for keys and other files. */
  readonly validUntilMs?: number;
}

export interface PlannedFile extends WrittenFile {
  readonly text: string;
  readonly mode: number;
}

/**
 * `$CONFIG_DIR`, else `~/.proglog`, as in the book. Without a home it is "/": the
 * working directory may belong to anybody. Throws `invalid_argument` for a directory that
 * has the quotes of an env file in its name, or "~".
 */
export function configDirectory(
  env: (name: string) => string | undefined,
): string {
  for (const name of ["PROGLOG_CONFIG_DIR", "CONFIG_DIR"]) {
    const directory = env(name) ?? "";
    if (directory === "") continue;
    const found = findShellSyntax(directory, { env, comments: "possible" });
    if (found === undefined) return directory;
    const { problem, intended: meant } = found;
    throw new ProglogError(
      "invalid_argument",
      `The environment variable ${name} ${problem}${
        meant === undefined ? "" : `: write ${name}=${meant}`
      }`,
      { details: { kind: "environment" } },
    );
  }
  return join(env("HOME") || "/", ".proglog");
}

export function refuseExisting(
  directory: string,
  plan: readonly PlannedFile[],
): void {
  const existing = plan.filter(({ path }) => isThere(path))
    .map(({ path }) => basename(path));
  if (existing.length === 0) return;
  throw new ProglogError(
    "already_exists",
    `Cannot write to ${directory}: these files are there: ${
      existing.join(", ")
    }`,
    { details: { directory, kind: "certificate" } },
  );
}

export function withoutText({ path, validUntilMs }: PlannedFile): WrittenFile {
  return validUntilMs === undefined ? { path } : { path, validUntilMs };
}
