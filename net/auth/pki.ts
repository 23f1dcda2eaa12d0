/**
 * Creates and renews the security files of a cluster: a CA, the certificates that
 * it signs, the gossip key and the ACL files. Existing files are overwritten only
 * on request.
 */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { MODEL_TEMPLATE, POLICY_TEMPLATE } from "../../certs/acl_templates.ts";
import type { CertificateDescription } from "../../certs/description.ts";
import { createCa, issueLeaf, type LeafRequest } from "../../certs/issue.ts";
import { findKeyPair } from "../../certs/material.ts";
import { formatCertificates, type PemText } from "../../certs/pem.ts";
import {
  checkClientName,
  checkDays,
  checkHosts,
  isValidHost,
  VALIDITY_DAYS_DEFAULT,
} from "../../certs/validation.ts";
import type { CertificateWithKey, Issuer } from "../../certs/x509.ts";
import { DAY_MS } from "../../core/timing/time.ts";
import {
  makePrivateDirectory,
  pathExists,
  readText,
  writeAtomically,
} from "../os/files.ts";
import { getHostName } from "../os/process.ts";
import {
  describeCertificates,
  listContextDirectories,
} from "./certificate_report.ts";
import { readPem } from "./pem_file.ts";
import {
  checkNoneExist,
  clientFileNames,
  type PlannedFile,
  PRIVATE_MODE,
  PUBLIC_MODE,
  SECURITY_FILES,
  SHARED_FILES,
  toWrittenFile,
  type WrittenFile,
} from "./security_files.ts";

/**
 * Size of the gossip key. memberlist accepts 16, 24 or 32 bytes; 32 selects
 * AES-256.
 */
const GOSSIP_KEY_BYTES = 32;

/** The hosts that every server and peer certificate names. */
export const LOOPBACK_HOSTS: readonly string[] = [
  "localhost",
  "127.0.0.1",
  "::1",
];

/** The options of {@link initSecurityFiles}. */
export interface InitOptions {
  readonly directory: string;
  /**
   * Host names and IP addresses in addition to loopback and this machine's
   * name.
   */
  readonly hosts?: readonly string[];
  readonly validityDays?: number;
  /**
   * The action to take if a file already exists. By default, the call fails.
   */
  readonly existing?: "fail" | "replace";
  readonly nowMs?: number;
}

/**
 * Creates all security files, and returns them. Throws `already_exists` if any
 * exists, unless `existing` is "replace", and `invalid_argument` for an invalid
 * host or validity.
 */
export function initSecurityFiles(options: InitOptions): WrittenFile[] {
  const { directory } = options;
  const plannedFiles = planFiles(options);
  if (options.existing !== "replace") {
    const { certificate, key } = SECURITY_FILES.ca;
    const isCaElsewhere = pathExists(join(directory, certificate)) &&
      !pathExists(join(directory, key));
    checkNoneExist(
      directory,
      plannedFiles,
      isCaElsewhere ? "ca_key" : "certificate",
    );
  }
  makePrivateDirectory(directory);
  writeAtomically(...plannedFiles);
  return plannedFiles.map(toWrittenFile);
}

function planFiles(options: InitOptions): PlannedFile[] {
  const nowMs = options.nowMs ?? Date.now();
  const days = checkDays(options.validityDays ?? VALIDITY_DAYS_DEFAULT);
  const notAfterMs = nowMs + days * DAY_MS;
  const hosts = collectHosts(options.hosts ?? []);
  const ca = createCa({ nowMs, days });
  const planLeafFiles = (
    names: { certificate: string; key: string },
    request: Omit<LeafRequest, "nowMs" | "notAfterMs">,
  ) =>
    planKeyPairFiles(options.directory, names, {
      pair: issueLeaf({ ...request, nowMs, notAfterMs }, ca),
      notAfterMs,
    });
  return [
    ...planKeyPairFiles(options.directory, SECURITY_FILES.ca, {
      pair: ca,
      notAfterMs: ca.notAfterMs,
    }),
    ...planLeafFiles(SECURITY_FILES.server, {
      name: "server",
      role: "server",
      hosts,
    }),
    ...planLeafFiles(SECURITY_FILES.peer, {
      name: "peer",
      role: "peer",
      hosts,
    }),
    ...planLeafFiles(SECURITY_FILES.rootClient, {
      name: "root",
      role: "client",
    }),
    ...planLeafFiles(SECURITY_FILES.nobodyClient, {
      name: "nobody",
      role: "client",
    }),
    ...planAclAndGossipFiles(options.directory),
  ];
}

/** Returns the files to write for a certificate and its key. */
export function planKeyPairFiles(
  directory: string,
  names: { certificate: string; key: string },
  issued: { pair: CertificateWithKey; notAfterMs: number },
): PlannedFile[] {
  return [
    {
      path: join(directory, names.certificate),
      text: issued.pair.certificatePem,
      mode: PUBLIC_MODE,
      validUntilMs: issued.notAfterMs,
    },
    {
      path: join(directory, names.key),
      text: issued.pair.keyPem,
      mode: PRIVATE_MODE,
    },
  ];
}

/** Returns the ACL files and a new gossip key. */
function planAclAndGossipFiles(directory: string): PlannedFile[] {
  const key = randomBytes(GOSSIP_KEY_BYTES).toString("base64");
  const files = [
    { name: SECURITY_FILES.aclModel, text: MODEL_TEMPLATE, mode: PUBLIC_MODE },
    {
      name: SECURITY_FILES.aclPolicy,
      text: POLICY_TEMPLATE,
      mode: PUBLIC_MODE,
    },
    { name: SECURITY_FILES.gossipKey, text: `${key}\n`, mode: PRIVATE_MODE },
  ];
  return files.map(({ name, text, mode }) => ({
    path: join(directory, name),
    text,
    mode,
  }));
}

/** The options of {@link issueClientCertificate}. */
export interface IssueOptions {
  readonly directory: string;
  /**
   * The client's name, which becomes the common name, the ACL subject and part
   * of the file names.
   */
  readonly name: string;
  readonly validityDays?: number;
  /**
   * The action to take if a file already exists. By default, the call fails.
   */
  readonly existing?: "fail" | "replace";
  readonly nowMs?: number;
}

/**
 * Writes `NAME-client.pem` and its key, signed by the CA in the directory.
 * Throws `not_found` if the CA key is missing, and the errors of
 * {@link initSecurityFiles}.
 */
export function issueClientCertificate(options: IssueOptions): WrittenFile[] {
  const { directory, name } = options;
  checkClientName(name);
  const nowMs = options.nowMs ?? Date.now();
  const days = checkDays(options.validityDays ?? VALIDITY_DAYS_DEFAULT);
  const notAfterMs = nowMs + days * DAY_MS;
  const issuer = readCa(directory);
  const files = planKeyPairFiles(
    directory,
    clientFileNames(name),
    {
      pair: issueLeaf({ name, role: "client", nowMs, notAfterMs }, issuer),
      notAfterMs,
    },
  );
  if (options.existing !== "replace") checkNoneExist(directory, files);
  writeAtomically(...files);
  return files.map(toWrittenFile);
}

/**
 * Reads the signing CA: the certificate in `ca.pem` that matches `ca-key.pem`.
 * Throws `not_found` or `permission_denied` if a file is unreadable.
 */
export function readCa(directory: string): Issuer {
  const { certificate, key } = SECURITY_FILES.ca;
  // A machine with a context uses an existing cluster, whose CA is elsewhere.
  // The hint for a missing certificate would advise it to create another CA.
  if (listContextDirectories(directory).length > 0) {
    readCaFile(join(directory, key), "ca_key");
  }
  const pair = findKeyPair({
    cert: readCaFile(join(directory, certificate), "certificate"),
    key: readCaFile(join(directory, key), "ca_key"),
  });
  return {
    certificatePem: formatCertificates([pair.certificate]),
    keyPem: pair.key,
  };
}

function readCaFile(path: string, kind: "certificate" | "ca_key"): PemText {
  return readPem(path, {
    noun: "file",
    kind,
    suffix: " that signs certificates",
  });
}

/**
 * Returns the hosts for a server or peer certificate: loopback, this machine's
 * name if it is valid, and `extraHosts`. Throws `invalid_argument` for an invalid
 * host in `extraHosts`.
 */
export function collectHosts(extraHosts: readonly string[]): string[] {
  checkHosts(extraHosts);
  const localHosts = [...LOOPBACK_HOSTS, getHostName()];
  return [...new Set([...localHosts, ...extraHosts])].filter(isValidHost);
}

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
 * Writes a bundle, the set of security files for one machine: its server and peer
 * certificates, the CA certificate without its key, the ACL files and the gossip
 * key.
 *
 * It returns the files. Throws `not_found` if the CA key is missing,
 * `already_exists` if an output file exists, and `invalid_argument` for an invalid
 * host or validity.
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

/** The options of {@link planRenewal}. */
export interface RenewOptions {
  readonly directory: string;
  /**
   * Host names and IP addresses to add to those already in the certificates.
   */
  readonly hosts?: readonly string[];
  readonly validityDays?: number;
  readonly nowMs?: number;
  /** The signing CA. Defaults to that of the directory. */
  readonly issuer?: Issuer;
}

const CLIENT_FILE_PATTERN = /^(.+)-client\.pem$/;

/**
 * Returns replacements, with new keys, for server.pem, peer.pem and all client
 * certificates. Throws `not_found` if there are no certificates or the CA key is
 * missing.
 *
 * The CA and the names stay the same. Running agents reload the renewed files
 * automatically; see certificate_watch.ts.
 */
export function planRenewal(options: RenewOptions): PlannedFile[] {
  const nowMs = options.nowMs ?? Date.now();
  const days = checkDays(options.validityDays ?? VALIDITY_DAYS_DEFAULT);
  checkHosts(options.hosts ?? []);
  const issuer = options.issuer ?? readCa(options.directory);
  const notAfterMs = nowMs + days * DAY_MS;
  return describeCertificates(options.directory, nowMs)
    .flatMap((current): PlannedFile[] => {
      const request = toRenewalRequest(current, options.hosts ?? []);
      if (request === undefined) return [];
      const pair = issueLeaf({ ...request, nowMs, notAfterMs }, issuer);
      const key = current.file.replace(/\.pem$/, "-key.pem");
      return planKeyPairFiles(
        options.directory,
        { certificate: current.file, key },
        {
          pair,
          notAfterMs,
        },
      );
    });
}

/**
 * Returns the name, role and hosts with which to renew a certificate. Returns
 * undefined for the CA and for files that do not follow proglog's naming
 * scheme.
 */
function toRenewalRequest(
  current: CertificateDescription,
  extraHosts: readonly string[],
) {
  const hosts = [...new Set([...current.hosts, ...extraHosts])];
  const { role } = current;
  const clientName = CLIENT_FILE_PATTERN.exec(current.file)?.[1];
  if (role === "client" && clientName !== undefined) {
    return { name: clientName, role };
  }
  const hasStandardName = current.file === `${role}.pem`;
  return hasStandardName && (role === "server" || role === "peer")
    ? { name: role, role, hosts }
    : undefined;
}
