/**
 * Writes a bundle, the set of security files for one machine: its server and
 * peer certificates, the CA certificate without its key, the ACL files and the
 * gossip key.
 */
import { join } from "node:path";
import { issueLeaf } from "../../certs/issue.ts";
import { checkDays, VALIDITY_DAYS_DEFAULT } from "../../certs/validation.ts";
import { DAY_MS } from "../../core/timing/time.ts";
import {
  makePrivateDirectory,
  readText,
  writeAtomically,
} from "../os/files.ts";
import { readPem } from "./pem_file.ts";
import {
  collectHosts,
  type InitOptions,
  LOOPBACK_HOSTS,
  planKeyPairFiles,
  readCa,
} from "./pki.ts";
import {
  checkNoneExist,
  type PlannedFile,
  SECURITY_FILES,
  SHARED_FILES,
  toWrittenFile,
  type WrittenFile,
} from "./security_files.ts";

/** The options of {@link writeBundle}. */
export interface BundleOptions extends InitOptions {
  /** The directory that holds the CA certificate and its key. */
  readonly directory: string;
  /**
   * The output directory, to be copied to the machine as its config directory.
   */
  readonly out: string;
  /** The host names and IP addresses at which the machine is reached. */
  readonly hosts: readonly string[];
}

/**
 * Writes a bundle, and returns its files. Throws `not_found` if the CA key is
 * missing, `already_exists` if an output file exists, and `invalid_argument`
 * for an invalid host or validity.
 */
export function writeBundle(options: BundleOptions): WrittenFile[] {
  const files = planBundle({ ...options, hosts: collectHosts(options.hosts) });
  if (options.existing !== "replace") checkNoneExist(options.out, files);
  makePrivateDirectory(options.out);
  writeAtomically(...files);
  return files.map(toWrittenFile);
}

/**
 * Returns the files of a bundle for `hosts` and loopback. `gossipKeys` replaces the
 * contents of gossip.key, which is out of date after a key rotation.
 */
export function planBundle(
  options: BundleOptions & {
    readonly gossipKeys?: readonly string[] | undefined;
  },
): PlannedFile[] {
  const { directory, out, gossipKeys } = options;
  const nowMs = options.nowMs ?? Date.now();
  const days = checkDays(options.validityDays ?? VALIDITY_DAYS_DEFAULT);
  const notAfterMs = nowMs + days * DAY_MS;
  const hosts = [...new Set([...LOOPBACK_HOSTS, ...options.hosts])];
  const issuer = readCa(directory);
  const read = (name: string): string => {
    if (name === SECURITY_FILES.gossipKey && gossipKeys !== undefined) {
      return `${gossipKeys.join("\n")}\n`;
    }
    const path = join(directory, name);
    const description = { noun: "file", kind: "input_file" } as const;
    return name === SECURITY_FILES.ca.certificate
      ? readPem(path, description).text
      : readText(path, description);
  };
  return [
    ...SHARED_FILES.map(({ name, mode }) => (
      { path: join(out, name), text: read(name), mode }
    )),
    ...(["server", "peer"] as const).flatMap((role) =>
      planKeyPairFiles(out, SECURITY_FILES[role], {
        pair: issueLeaf({ name: role, role, hosts, nowMs, notAfterMs }, issuer),
        notAfterMs,
      })
    ),
  ];
}

/** Replaces the server certificate in `out` with one for `hosts`. */
export function reissueServer(
  { directory, out, hosts, notAfterMs }:
    & Pick<BundleOptions, "directory" | "out" | "hosts">
    & { readonly notAfterMs: number },
): void {
  const pair = issueLeaf(
    { name: "server", role: "server", hosts, nowMs: Date.now(), notAfterMs },
    readCa(directory),
  );
  writeAtomically(
    ...planKeyPairFiles(out, SECURITY_FILES.server, { pair, notAfterMs }),
  );
}
