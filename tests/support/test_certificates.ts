/** Creates a temporary CA and certificates for tests. */
import { join } from "node:path";
import { initSecurityFiles } from "../../net/auth/pki.ts";
import type { TlsMaterial } from "../../net/transport/types.ts";

/** The certificates of a server, a peer and the clients "root" and "nobody". */
export interface TestCertificates {
  readonly directory: string;
  readonly server: TlsMaterial;
  /** The certificate with which nodes connect to each other. */
  readonly peer: TlsMaterial;
  readonly root: TlsMaterial;
  readonly nobody: TlsMaterial;
  /** Deletes the directory that holds the files. */
  remove(): void;
}

/** Creates a CA and all certificates in a new temporary directory. */
export function makeTestCertificates(): TestCertificates {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_certs_" });
  initSecurityFiles({ directory });
  return {
    ...readTestCertificates(directory),
    remove: () => Deno.removeSync(directory, { recursive: true }),
  };
}

/**
 * Reads existing certificates from `directory`, such as those that another
 * process created.
 */
export function readTestCertificates(
  directory: string,
): Omit<TestCertificates, "remove"> {
  const read = (name: string) => Deno.readTextFileSync(join(directory, name));
  const material = (name: string): TlsMaterial => ({
    cert: read(`${name}.pem`),
    key: read(`${name}-key.pem`),
    ca: read("ca.pem"),
  });
  return {
    directory,
    server: material("server"),
    peer: material("peer"),
    root: material("root-client"),
    nobody: material("nobody-client"),
  };
}
