/**
 * Rotates the CA of a running cluster in three steps. Between the steps, the
 * caller must verify that every node has loaded the new files.
 *
 * 1. begin: ca.pem trusts both CAs, and the new key is stored in
 *    next-ca-key.pem.
 * 2. sign: the new CA becomes the signer, and all certificates are reissued.
 * 3. finish: the old CA is removed from ca.pem.
 */
import { join } from "node:path";
import { isGeneratedCa } from "../../certs/description.ts";
import { formatName } from "../../certs/material.ts";
import { createCa, issueTemporaryPeer } from "../../certs/issue.ts";
import { concatPem, parseCertificates, removePem } from "../../certs/pem.ts";
import { VALIDITY_DAYS_DEFAULT } from "../../certs/validation.ts";
import type { Issuer } from "../../certs/x509.ts";
import { pathExists, removeFile, writeAtomically } from "../os/files.ts";
import { readPem } from "./pem_file.ts";
import { planKeyPairFiles, planRenewal, readCa } from "./pki.ts";
import {
  type PlannedFile,
  PRIVATE_MODE,
  PUBLIC_MODE,
  SECURITY_FILES,
} from "./security_files.ts";

/** The file names of the new CA until it becomes the signer. */
const NEXT_CA_FILES = { certificate: "next-ca.pem", key: "next-ca-key.pem" };
/** The file that holds the old CA certificate between the last two steps. */
const FORMER_CA_FILE = "former-ca.pem";

/** A step of a CA rotation. */
export type RotationStep = "begin" | "sign" | "finish";

/**
 * The TLS credentials of a probe, a client that checks whether a node has
 * loaded the files of a rotation step.
 */
export interface ProbeMaterial {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

/**
 * Returns the next step, based on the files in the directory. An interrupted
 * step is repeated.
 */
export function findNextStep(directory: string): RotationStep {
  if (pathExists(join(directory, NEXT_CA_FILES.key))) return "sign";
  return pathExists(join(directory, FORMER_CA_FILE)) ? "finish" : "begin";
}

/** Returns the names of the trusted CAs that `proglog certs` did not create. */
export function listExternalCas(directory: string): string[] {
  const path = SECURITY_FILES.ca.certificate;
  return parseCertificates({ path, text: readPemText(directory, path) })
    .filter(({ subject }) => !isGeneratedCa(subject))
    .map(({ subject }) => formatName(subject));
}

/** Creates the new CA, and adds it to the trusted CAs. */
export function beginRotation(directory: string): void {
  const { certificate } = SECURITY_FILES.ca;
  const nowMs = Date.now();
  const nextCa = createCa({ nowMs, days: VALIDITY_DAYS_DEFAULT });
  const oldCaPem = readPemText(directory, certificate);
  const files = planKeyPairFiles(directory, NEXT_CA_FILES, {
    pair: nextCa,
    notAfterMs: nextCa.notAfterMs,
  });
  // Write the key last, because its presence marks this step as complete.
  writeFile(directory, certificate, concatPem(oldCaPem, nextCa.certificatePem));
  for (const file of files) writeAtomically(file);
}

/**
 * Returns a certificate issued by the new CA. If a node accepts it, that
 * node trusts the new CA.
 */
export function createTrustProbe(directory: string): ProbeMaterial {
  const ca = readPemText(directory, SECURITY_FILES.ca.certificate);
  return { ...issueTemporaryPeer(readNextCa(directory), Date.now()), ca };
}

function readNextCa(directory: string): Issuer {
  return {
    certificatePem: readPemText(directory, NEXT_CA_FILES.certificate),
    keyPem: readPemText(directory, NEXT_CA_FILES.key),
  };
}

/** Returns replacements for all certificates, signed by the new CA. */
export function planSigning(directory: string): PlannedFile[] {
  return planRenewal({ directory, issuer: readNextCa(directory) });
}

/** Makes the new CA the signer, and writes the certificates that it has signed. */
export function signWithNextCa(
  directory: string,
  files: readonly PlannedFile[] = planSigning(directory),
): void {
  const { certificate, key } = SECURITY_FILES.ca;
  const nextCaPem = readPemText(directory, NEXT_CA_FILES.certificate);
  const oldCaPem = removePem(readPemText(directory, certificate), nextCaPem);
  writeFile(directory, FORMER_CA_FILE, oldCaPem);
  writeFile(directory, certificate, concatPem(nextCaPem, oldCaPem));
  writeFile(
    directory,
    key,
    readPemText(directory, NEXT_CA_FILES.key),
    PRIVATE_MODE,
  );
  writeAtomically(...files);
  // Remove the key first, because its absence marks this step as complete.
  removeFile(join(directory, NEXT_CA_FILES.key));
  removeFile(join(directory, NEXT_CA_FILES.certificate));
}

/**
 * Saves a rotated gossip key for machines that join later. Running nodes
 * already have it.
 */
export function writeGossipKey(directory: string, key: string): void {
  writeFile(directory, SECURITY_FILES.gossipKey, `${key}\n`, PRIVATE_MODE);
}

/**
 * Returns TLS material for a client that trusts only the new CA. If that client
 * can connect to a node, the node has loaded its reissued certificate.
 */
export function createSigningProbe(directory: string): ProbeMaterial {
  const { ca } = SECURITY_FILES;
  return {
    ...issueTemporaryPeer(readCa(directory), Date.now()),
    ca: removePem(
      readPemText(directory, ca.certificate),
      readPemText(directory, FORMER_CA_FILE),
    ),
  };
}

/** Removes the old CA from the trusted CAs. */
export function finishRotation(directory: string): void {
  const { ca } = createSigningProbe(directory);
  writeFile(directory, SECURITY_FILES.ca.certificate, ca);
  removeFile(join(directory, FORMER_CA_FILE));
}

function readPemText(directory: string, name: string): string {
  const description = { noun: "file", kind: "certificate" } as const;
  return readPem(join(directory, name), description).text;
}

function writeFile(
  directory: string,
  name: string,
  text: string,
  mode: number = PUBLIC_MODE,
): void {
  writeAtomically({ path: join(directory, name), text, mode });
}
