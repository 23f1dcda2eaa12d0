/**
 * Finds the time of a cluster, so that ages and relative times do not depend on the
 * clock of the machine that runs a command.
 */
import { isProglogError } from "../../core/errors.ts";
import { formatClockHint } from "../../core/text/due_times.ts";
import { formatDuration } from "../../core/text/units.ts";
import type { Age } from "../../core/timing/age.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import type { JobInfo } from "../../net/client/mod.ts";
import type { ClientOptions } from "../options/options.ts";
import { printNotice } from "../terminal/output.ts";
import { type NodeSnapshot, takeClusterSnapshot } from "./cluster_snapshot.ts";
import { withClient } from "./connection.ts";
import { listMissingGrants, toViewPermission } from "./filtered_listing.ts";
import {
  describeCorrectedClock,
  describeLocalSkew,
  describeWrongAges,
  findSharedJump,
  findWrongClocks,
  getLeaderSkewMs,
  getReferenceTimeMs,
  type SharedJump,
} from "./wrong_clocks.ts";

const TIMEOUT_MS = 2_000;
/** The timeout of a routine check of the other nodes. A silent node delays a command by this long. */
const PEER_TIMEOUT_MS = 500;

/** The part of a node's snapshot that shows its clock. */
type ClockNode = Pick<NodeSnapshot, "name" | "role" | "status">;

/** Resolves to the current time of the cluster. See `readClusterSkewMs`. */
export async function readClusterTimeMs(
  options: ClientOptions,
): Promise<number> {
  const skewMs = await readClusterSkewMs(options);
  return Date.now() + skewMs;
}

/** Like `readClusterTimeMs`, but with the warnings of `readListingSkewMs`. */
export async function readListingTimeMs(
  options: ClientOptions,
): Promise<number> {
  const skewMs = await readListingSkewMs(options);
  return Date.now() + skewMs;
}

/**
 * Like `readClusterSkewMs`, for a listing with the ages of records. Those ages do not reveal
 * a wrong clock, so it also prints the warning of `describeLeaderClock`.
 */
export async function readListingSkewMs(
  options: ClientOptions,
): Promise<number> {
  const nodes = await readClocks(options, PEER_TIMEOUT_MS);
  const skewMs = warnOfSkew(getSkewMs(nodes));
  const warning = describeLeaderClock(nodes);
  if (warning !== undefined) printNotice(warning);
  return skewMs;
}

/** Like `measureClusterSkewMs`, but prints a warning if the clocks differ. */
export async function readClusterSkewMs(
  options: ClientOptions,
): Promise<number> {
  return warnOfSkew(await measureClusterSkewMs(options));
}

/**
 * Like `readClusterSkewMs`, for the relative time of an option. It excludes a jump of the
 * cluster's clock that a node confirms. An unconfirmed jump may be an outage, so it is worth
 * a warning only for a cutoff, before which a command deletes or skips records.
 */
export async function readOptionSkewMs(
  options: ClientOptions,
  { isCutoff }: { readonly isCutoff: boolean },
): Promise<number> {
  // The time may select records to delete, so a slow node is worth waiting for.
  const nodes = await readClocks(options, options.timeoutMs);
  const skewMs = warnOfSkew(getSkewMs(nodes));
  const jump = findSharedJump(nodes, Date.now());
  if (jump === undefined) {
    const cause = describeWrongLeader(nodes);
    if (cause !== undefined) {
      printNotice(
        `warning: a selection by time may be wrong, because ${cause}`,
      );
    }
    return skewMs;
  }
  const warning = `warning: ${describeJump(jump)}`;
  if (jump.witness !== undefined) {
    printNotice(
      `${warning}. Relative times count from the clock of ${jump.witness}`,
    );
    return skewMs - jump.sizeMs;
  }
  if (isCutoff) {
    printNotice(
      `${warning}. If it is wrong, records are more recent than they seem`,
    );
  }
  return skewMs;
}

/** Prints a warning if the leader may count the records beyond an age limit with a wrong clock. */
export async function warnOfWrongCounts(options: ClientOptions): Promise<void> {
  const nodes = await readClocks(options, PEER_TIMEOUT_MS);
  const jump = findSharedJump(nodes, Date.now());
  const cause = describeWrongLeader(nodes) ?? (jump && describeJump(jump));
  if (cause === undefined) return;
  printNotice(
    `warning: the number of records that an age limit deletes may be wrong, because ${cause}`,
  );
}

/** Describes the leader's clock as a cause, if it is wrong. */
function describeWrongLeader(nodes: readonly ClockNode[]): string | undefined {
  for (const [{ name, role }, problem] of findWrongClocks(nodes, Date.now())) {
    if (role === "leader") return `${name} leads and ${problem}`;
  }
  return undefined;
}

function describeJump({ sizeMs, witness }: SharedJump): string {
  const size = formatDuration(sizeMs);
  return witness === undefined
    ? `the cluster's clock is ${size} ahead of the trusted time, after an outage or a jump`
    : `the clocks of most nodes may have jumped ${size} ahead, while that of ${witness} has not`;
}

/**
 * Resolves to how far the cluster's clock is ahead of the local clock. It is 0 if the
 * clocks agree within a minute, if the user may not see the status, or if the cluster
 * does not respond in time.
 */
export async function measureClusterSkewMs(
  options: ClientOptions,
): Promise<number> {
  return getSkewMs(await readClocks(options, PEER_TIMEOUT_MS));
}

/**
 * Resolves to the nodes with their status, or to none if that is not permitted, or fails. One
 * node that agrees with the local clock proves nothing, because both may share a wrong source.
 */
async function readClocks(
  clientOptions: ClientOptions,
  peerTimeoutMs: number,
): Promise<readonly ClockNode[]> {
  const snapshot = await tryQueryStatus<{ nodes: readonly ClockNode[] }>(
    clientOptions,
    async (options) => {
      const status = await withClient(options, (client) => client.status());
      if (getSkewMs([{ status }]) !== 0) return takeClusterSnapshot(options);
      if ((status.logs[0]?.raft?.replicas.length ?? 0) <= 1) {
        return { nodes: [{ name: status.nodeName, role: "leader", status }] };
      }
      const timeoutMs = Math.min(options.timeoutMs, peerTimeoutMs);
      return takeClusterSnapshot({ ...options, timeoutMs });
    },
  );
  return snapshot?.nodes ?? [];
}

/** Prints a warning unless a skew is 0, and returns it. */
function warnOfSkew(skewMs: number): number {
  if (skewMs !== 0) printNotice(`warning: ${describeLocalSkew(skewMs)}`);
  return skewMs;
}

/** The result of `surveyClocks`. */
export interface ClockSurvey {
  /** How far the cluster's clock is ahead of the local clock. See `measureClusterSkewMs`. */
  readonly skewMs: number;
  /** A description of a jump that the cluster's clock includes, if there is one. */
  readonly jump: string | undefined;
}

/** Compares the clocks. It always asks every node, and waits longer than `measureClusterSkewMs`. */
export async function surveyClocks(
  options: ClientOptions,
): Promise<ClockSurvey> {
  const nodes = await tryListNodes(options);
  const jump = findSharedJump(nodes, Date.now());
  return { skewMs: getSkewMs(nodes), jump: jump && describeJump(jump) };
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

/** Returns the warning about ages if the leader's clock is wrong, or was recently behind. */
export function describeLeaderClock(
  nodes: readonly ClockNode[],
): string | undefined {
  for (const [{ name, role }, problem] of findWrongClocks(nodes, Date.now())) {
    if (role !== "leader") continue;
    return `warning: ${describeWrongAges({ leader: name, problem })}`;
  }
  const leader = nodes.find(({ role }) => role === "leader");
  const effect = describeCorrectedClock(leader?.status);
  return effect && `warning: ${effect}`;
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
