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
import { collectHosts, planKeyPairFiles, readCa } from "./pki.ts";
import {
  checkNoneExist,
  type PlannedFile,
  PRIVATE_MODE,
  PUBLIC_MODE,
  SECURITY_FILES,
  toWrittenFile,
  type WrittenFile,
} from "./security_files.ts";

/** The options of {@link writeBundle}. */
export interface BundleOptions {
  /** The directory that holds the CA certificate and its key. */
  readonly directory: string;
  /**
   * The output directory, to be copied to the machine as its config directory.
   */
  readonly out: string;
  /** The host names and IP addresses at which the machine is reached. */
  readonly hosts: readonly string[];
  readonly validityDays?: number;
  /**
   * The action to take if an output file already exists. By default, the call
   * fails.
   */
  readonly existing?: "fail" | "replace";
  readonly nowMs?: number;
}

const readPemText: typeof readText = (path, description) =>
  readPem(path, description).text;

/** The files that are copied unchanged, each with its mode and its reader. */
const COPIED_FILES = [
  [SECURITY_FILES.ca.certificate, PUBLIC_MODE, readPemText],
  [SECURITY_FILES.aclModel, PUBLIC_MODE, readText],
  [SECURITY_FILES.aclPolicy, PUBLIC_MODE, readText],
  [SECURITY_FILES.gossipKey, PRIVATE_MODE, readText],
] as const;

/**
 * Writes a bundle, and returns its files. Throws `not_found` if the CA key is
 * missing, `already_exists` if an output file exists, and `invalid_argument`
 * for an invalid host or validity.
 */
export function writeBundle(options: BundleOptions): WrittenFile[] {
  const { directory: caDirectory, out: outputDirectory } = options;
  const nowMs = options.nowMs ?? Date.now();
  const days = checkDays(options.validityDays ?? VALIDITY_DAYS_DEFAULT);
  const notAfterMs = nowMs + days * DAY_MS;
  const hosts = collectHosts(options.hosts);
  const issuer = readCa(caDirectory);
  const files: PlannedFile[] = COPIED_FILES.map(([name, mode, read]) => ({
    path: join(outputDirectory, name),
    text: read(join(caDirectory, name), { noun: "file", kind: "certificate" }),
    mode,
  }));
  for (const role of ["server", "peer"] as const) {
    const keyPair = issueLeaf(
      { name: role, role, hosts, nowMs, notAfterMs },
      issuer,
    );
    files.push(
      ...planKeyPairFiles(outputDirectory, SECURITY_FILES[role], {
        pair: keyPair,
        notAfterMs,
      }),
    );
  }
  if (options.existing !== "replace") checkNoneExist(outputDirectory, files);
  makePrivateDirectory(outputDirectory);
  writeAtomically(...files);
  return files.map(toWrittenFile);
}
