/**
 * Lists the certificates in a directory, with their subjects, issuers and
 * expiry times.
 */
import { join } from "node:path";
import {
  type CertificateDescription,
  describeCertificate,
} from "../../certs/description.ts";
import {
  hasOnlyNonCertificateBlocks,
  parseCertificates,
} from "../../certs/pem.ts";
import { ProglogError } from "../../core/errors.ts";
import { isSystemName } from "../../core/disk/system_files.ts";
import { listNames } from "../os/files.ts";
import { readPem } from "./pem_file.ts";
import { CONTEXTS_DIRECTORY } from "./security_files.ts";

/** Number of remaining days below which a certificate should be renewed. */
export const EXPIRY_WARNING_DAYS = 30;

/**
 * Describes the `*.pem` certificates in a directory, ordered by file name.
 * Throws `not_found` if there are none.
 */
export function describeCertificates(
  directory: string,
  nowMs: number,
): CertificateDescription[] {
  const descriptions = describeDirectory(directory, nowMs);
  if (descriptions.length > 0) return descriptions;
  throw noCertificatesError(directory);
}

/**
 * Like `describeCertificates`, but if the config directory has none, it describes
 * those of its contexts. Their file names are relative to the config directory.
 */
export function describeMachineCertificates(
  directory: string,
  nowMs: number,
): CertificateDescription[] {
  const own = describeDirectory(directory, nowMs);
  if (own.length > 0) return own;
  const ofContexts = listContextDirectories(directory).flatMap((context) =>
    describeDirectory(join(directory, context), nowMs).map((description) => ({
      ...description,
      file: join(context, description.file),
    }))
  );
  if (ofContexts.length > 0) return ofContexts;
  throw noCertificatesError(directory);
}

/** Returns the directories of accepted client invitations, relative to a config directory. */
export function listContextDirectories(directory: string): string[] {
  return (listNames(join(directory, CONTEXTS_DIRECTORY)) ?? [])
    .filter((name) => !isSystemName(name))
    .map((name) => join(CONTEXTS_DIRECTORY, name));
}

function describeDirectory(
  directory: string,
  nowMs: number,
): CertificateDescription[] {
  const files = (listNames(directory) ?? [])
    .filter((name) =>
      name.endsWith(".pem") && !name.endsWith("-key.pem") && !isSystemName(name)
    )
    .map((file) => {
      const pem = readPem(join(directory, file), {
        noun: "certificate file",
        kind: "certificate",
      });
      return { file, pem };
    });
  const neighbors = files.flatMap(({ pem }) =>
    hasOnlyNonCertificateBlocks(pem) ? [] : parseCertificates(pem)
  );
  return files.flatMap(({ file, pem }) =>
    describeCertificate(pem, { file, nowMs, neighbors }) ?? []
  );
}

function noCertificatesError(directory: string): ProglogError {
  return new ProglogError(
    "not_found",
    `There are no certificates in ${directory}`,
    { details: { path: directory, kind: "certificate" } },
  );
}
