/**
 * Finds the time of a cluster, so that ages and relative times do not depend on the
 * clock of the machine that runs a command.
 */
import { isProglogError } from "../../core/errors.ts";
import type { Age } from "../../core/timing/age.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import type { ClientOptions } from "../options/options.ts";
import { printNotice } from "../terminal/output.ts";
import { type NodeSnapshot, takeClusterSnapshot } from "./cluster_snapshot.ts";
import { withClient } from "./connection.ts";
import { listMissingGrants, toViewPermission } from "./filtered_listing.ts";
import {
  describeLocalSkew,
  describeWrongAges,
  findWrongClocks,
  getReferenceTimeMs,
} from "./wrong_clocks.ts";

const TIMEOUT_MS = 2_000;

/** Resolves to the current time of the cluster. See `readClusterSkewMs`. */
export async function readClusterTimeMs(
  options: ClientOptions,
): Promise<number> {
  const skewMs = await readClusterSkewMs(options);
  return Date.now() + skewMs;
}

/** Like `measureClusterSkewMs`, but prints a warning if the clocks differ. */
export async function readClusterSkewMs(
  options: ClientOptions,
): Promise<number> {
  const skewMs = await measureClusterSkewMs(options);
  if (skewMs !== 0) {
    printNotice(`warning: ${describeLocalSkew(skewMs)}`);
  }
  return skewMs;
}

/**
 * Resolves to how far the cluster's clock is ahead of the local clock. It is 0 if the
 * clocks agree within a minute, if the user may not see the status, or if the cluster
 * does not respond in time.
 */
export async function measureClusterSkewMs(
  clientOptions: ClientOptions,
): Promise<number> {
  const skewMs = await tryQueryStatus(clientOptions, async (options) => {
    const status = await withClient(options, (client) => client.status());
    if (getSkewMs([{ status }]) === 0) return 0;
    return getSkewMs((await takeClusterSnapshot(options)).nodes);
  });
  return skewMs ?? 0;
}

/**
 * Like `measureClusterSkewMs`, but always asks every node. An agent on this machine shares
 * its clock, so its agreement is no evidence.
 */
export async function surveyClusterSkewMs(
  options: ClientOptions,
): Promise<number> {
  const snapshot = await tryQueryStatus(options, takeClusterSnapshot);
  return getSkewMs(snapshot?.nodes ?? []);
}

/**
 * Prints a warning if the leader has computed `ages` with a wrong clock. Checking the
 * clocks takes a request to each node, so it does that only if an age exceeds a minute, or
 * is unknown, as a clock that is behind makes it.
 */
export async function warnOfWrongAges(
  options: ClientOptions,
  ages: readonly (Age | undefined)[],
): Promise<void> {
  const isSuspect = (age: Age | undefined): boolean =>
    age !== undefined && (age.ageMs > MINUTE_MS || age.ageMinMs === 0);
  if (!ages.some(isSuspect)) return;
  const snapshot = await tryQueryStatus(options, takeClusterSnapshot);
  const warning = describeLeaderClock(snapshot?.nodes ?? []);
  if (warning !== undefined) printNotice(warning);
}

/** Returns the warning about ages if the leader's clock is wrong. */
export function describeLeaderClock(
  nodes: readonly NodeSnapshot[],
): string | undefined {
  for (const [{ name, role }, problem] of findWrongClocks(nodes, Date.now())) {
    if (role !== "leader") continue;
    return `warning: ${describeWrongAges({ leader: name, problem })}`;
  }
  return undefined;
}

/** Runs a query for the status. It resolves to undefined if that is not permitted, or fails. */
async function tryQueryStatus<T>(
  clientOptions: ClientOptions,
  query: (options: ClientOptions) => Promise<T>,
): Promise<T | undefined> {
  const timeoutMs = Math.min(clientOptions.timeoutMs, TIMEOUT_MS);
  const options = { ...clientOptions, timeoutMs, isQuiet: true };
  // A denied request for the status would appear in the audit log.
  const missing = await listMissingGrants(options, [toViewPermission("log")]);
  if (missing.length > 0) return undefined;
  try {
    return await query(options);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}

function getSkewMs(nodes: Parameters<typeof getReferenceTimeMs>[0]): number {
  const nowMs = Date.now();
  return getReferenceTimeMs(nodes, nowMs) - nowMs;
}
