/**
 * Finds the time of a cluster, so that ages and relative times do not depend on the
 * clock of the machine that runs a command.
 */
import { isProglogError } from "../../core/errors.ts";
import { formatClockHint } from "../../core/text/due_times.ts";
import type { Age } from "../../core/timing/age.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import type { JobInfo } from "../../net/client/mod.ts";
import type { ClientOptions } from "../options/options.ts";
import { printNotice } from "../terminal/output.ts";
import { type NodeSnapshot, takeClusterSnapshot } from "./cluster_snapshot.ts";
import { withClient } from "./connection.ts";
import { listMissingGrants, toViewPermission } from "./filtered_listing.ts";
import {
  describeLocalSkew,
  describeWrongAges,
  findWrongClocks,
  getLeaderSkewMs,
  getReferenceTimeMs,
} from "./wrong_clocks.ts";

const TIMEOUT_MS = 2_000;
/** The timeout of a routine check of the other nodes. A silent node delays a command by this long. */
const PEER_TIMEOUT_MS = 500;

/** Resolves to the current time of the cluster. See `readClusterSkewMs`. */
export async function readClusterTimeMs(
  options: ClientOptions,
): Promise<number> {
  const skewMs = await readClusterSkewMs(options);
  return Date.now() + skewMs;
}

/**
 * Like `readClusterTimeMs`, for a listing with the ages of the last records. Those ages do
 * not reveal a wrong clock, so it also warns if the leader has one.
 */
export async function readListingTimeMs(
  options: ClientOptions,
): Promise<number> {
  const nodes = await readClocks(options, PEER_TIMEOUT_MS);
  const skewMs = warnOfSkew(getSkewMs(nodes));
  const warning = describeLeaderClock(nodes);
  if (warning !== undefined) printNotice(warning);
  return Date.now() + skewMs;
}

/** Like `measureClusterSkewMs`, but prints a warning if the clocks differ. */
export async function readClusterSkewMs(
  options: ClientOptions,
  peerTimeoutMs?: number,
): Promise<number> {
  return warnOfSkew(await measureClusterSkewMs(options, peerTimeoutMs));
}

/**
 * Resolves to how far the cluster's clock is ahead of the local clock. It is 0 if the
 * clocks agree within a minute, if the user may not see the status, or if the cluster
 * does not respond in time.
 *
 * @param peerTimeoutMs How long the other nodes get to confirm a clock that agrees with ours.
 */
export async function measureClusterSkewMs(
  options: ClientOptions,
  peerTimeoutMs: number = PEER_TIMEOUT_MS,
): Promise<number> {
  return getSkewMs(await readClocks(options, peerTimeoutMs));
}

/**
 * Resolves to the nodes with their status, or to none if there is nothing to compare. One
 * node that agrees with the local clock proves nothing, because both may share a wrong source.
 */
async function readClocks(
  clientOptions: ClientOptions,
  peerTimeoutMs: number,
): Promise<readonly NodeSnapshot[]> {
  const snapshot = await tryQueryStatus(clientOptions, async (options) => {
    const status = await withClient(options, (client) => client.status());
    if (getSkewMs([{ status }]) !== 0) return takeClusterSnapshot(options);
    if ((status.logs[0]?.raft?.replicas.length ?? 0) <= 1) return undefined;
    const timeoutMs = Math.min(options.timeoutMs, peerTimeoutMs);
    return takeClusterSnapshot({ ...options, timeoutMs });
  });
  return snapshot?.nodes ?? [];
}

/** Prints a warning unless a skew is 0, and returns it. */
function warnOfSkew(skewMs: number): number {
  if (skewMs !== 0) printNotice(`warning: ${describeLocalSkew(skewMs)}`);
  return skewMs;
}

/**
 * Like `measureClusterSkewMs`, but always asks every node, and waits longer for them.
 */
export async function surveyClusterSkewMs(
  options: ClientOptions,
): Promise<number> {
  const snapshot = await tryQueryStatus(options, takeClusterSnapshot);
  return getSkewMs(snapshot?.nodes ?? []);
}

/**
 * Prints a warning if the leader has computed `ages` with a wrong clock, and resolves to
 * the result of `getLeaderSkewMs`. Checking the clocks takes a request to each node, so it
 * does that only if an age exceeds a minute, or is unknown, as a clock that is behind makes it.
 */
export async function checkAges(
  options: ClientOptions,
  ages: readonly (Age | undefined)[],
): Promise<number> {
  const isSuspect = (age: Age | undefined): boolean =>
    age !== undefined && (age.ageMs > MINUTE_MS || age.ageMinMs === 0);
  if (!ages.some(isSuspect)) return 0;
  const nodes = await tryListNodes(options);
  const warning = describeLeaderClock(nodes);
  if (warning !== undefined) printNotice(warning);
  return getLeaderSkewMs(nodes, Date.now());
}

/**
 * Prints a warning if the leader has decided the states of `jobs` with a wrong clock. It
 * checks the clocks only if a state contradicts its due time at `nowMs`.
 */
export async function warnOfWrongStates(
  options: ClientOptions,
  jobs: readonly JobInfo[],
  nowMs: number,
): Promise<void> {
  const isSuspect = ({ state, dueMs = nowMs }: JobInfo): boolean =>
    formatClockHint(state, dueMs - nowMs) !== "";
  if (!jobs.some(isSuspect)) return;
  const nodes = await tryListNodes(options);
  const timing = getLeaderSkewMs(nodes, Date.now()) > 0 ? "early" : "late";
  for (const [{ name, role }, problem] of findWrongClocks(nodes, Date.now())) {
    if (role !== "leader") continue;
    printNotice(
      `warning: delayed jobs and retries start ${timing}, because ${name} leads and ${problem}`,
    );
  }
}

/** Lists the nodes with their status. The list is empty if that is not permitted, or fails. */
async function tryListNodes(
  options: ClientOptions,
): Promise<readonly NodeSnapshot[]> {
  return (await tryQueryStatus(options, takeClusterSnapshot))?.nodes ?? [];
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
