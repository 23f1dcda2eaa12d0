/**
 * Carries the state of client certificates over a renewal. The cluster registers and
 * revokes public keys, and a renewal replaces them.
 */
import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import { computeKeyId } from "../../../certs/subject.ts";
import { requireEndpoint } from "../../../core/address.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { CertificateInfo } from "../../../net/access_types.ts";
import {
  type PlannedFile,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import { createClient, type ProglogClient } from "../../../net/client/mod.ts";
import { getEnv } from "../../../net/os/process.ts";
import { discoverCluster } from "../../../net/settings/discover.ts";
import { probeAddress } from "../../../net/settings/probe.ts";
import type { ClientOptions } from "../../options/options.ts";
import { printNotice } from "../../terminal/output.ts";
import { toCertificateEntry } from "../access/certificates.ts";
import { readInstalled } from "../invite/certificates.ts";

/** The time limit of a request. It is short, because a renewal must also work in an outage. */
const TIMEOUT_MS = 3_000;

/**
 * Registers the new keys of registered certificates, and returns the files to write: all
 * but those of revoked certificates. If the cluster cannot list its certificates, it warns
 * and returns all files. It throws if a registration fails.
 */
export async function reconcileKeys(
  { access }: ProglogClient,
  files: readonly PlannedFile[],
): Promise<readonly PlannedFile[]> {
  const entries = await Array.fromAsync(access.list({ kinds: ["certificate"] }))
    .catch(warnUnchecked);
  const entriesByKey = Map.groupBy(
    (entries ?? []) as CertificateInfo[],
    ({ keyId }) => keyId,
  );
  const skippedPaths = new Set<string>();
  for (const { path, text } of files) {
    if (!path.endsWith("-client.pem")) continue;
    const stored = readInstalled(path).flatMap(({ raw }) =>
      entriesByKey.get(computeKeyId(raw)) ?? []
    );
    if (stored.some(({ isRevoked }) => isRevoked)) {
      skippedPaths.add(path).add(path.replace(/\.pem$/, "-key.pem"));
      printNotice(
        `${path} is revoked, and is not renewed. Delete it; \`proglog invite client NAME\` creates a new one`,
      );
      continue;
    }
    for (const { subject } of stored) {
      await access.change([{
        operation: "put",
        entry: toCertificateEntry(subject, new X509Certificate(text)),
      }]);
      printNotice(`registered the new key of ${path}`);
    }
  }
  return files.filter(({ path }) => !skippedPaths.has(path));
}

/**
 * Returns the options for the configured cluster, which must use the CA of `directory`. If
 * no agent listens, it warns and returns undefined.
 */
export function findDefaultCluster(
  directory: string,
): Promise<ClientOptions | undefined> {
  return discover(directory).catch(warnUnchecked);
}

/** Calls {@link reconcileKeys} with a cluster. If it cannot connect, it warns and returns all files. */
export async function reconcileWithCluster(
  options: ClientOptions,
  files: readonly PlannedFile[],
): Promise<readonly PlannedFile[]> {
  await using client = tryCreateClient(options);
  return client === undefined ? files : await reconcileKeys(client, files);
}

function tryCreateClient(
  { addrs, clusterId, tls, bearer, timeoutMs }: ClientOptions,
): ProglogClient | undefined {
  try {
    return createClient({ addrs, clusterId, tls, ...bearer, timeoutMs });
  } catch (error) {
    return warnUnchecked(error);
  }
}

async function discover(directory: string): Promise<ClientOptions> {
  const { addrs, clusterId, tls, bearer } = await discoverCluster({
    needs: "certificate",
    env: getEnv,
  });
  const failures = await Promise.all(
    addrs.map((address) => probeAddress(requireEndpoint(address))),
  );
  if (!failures.includes(undefined)) {
    throw new ProglogError(
      "unavailable",
      `no agent is listening on ${addrs.join(", ")}`,
    );
  }
  const caFile = join(directory, SECURITY_FILES.ca.certificate);
  return {
    addrs,
    clusterId,
    tls: { ...tls, caFile },
    bearer,
    timeoutMs: TIMEOUT_MS,
    json: false,
  };
}

function warnUnchecked(error: unknown): undefined {
  if (!isProglogError(error)) throw error;
  printNotice(
    `warning: cannot check the client certificates with the cluster (${error.message}). ` +
      "If one was revoked, run `proglog users cert revoke NAME` again. If its user was deleted and " +
      "recreated, run `proglog users cert add NAME`, or `proglog access recover` for root",
  );
}
