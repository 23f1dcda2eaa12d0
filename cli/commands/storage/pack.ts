/**
 * `proglog cluster pack`: packs all records now, and waits until the deleted
 * ones have left the disks.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { formatSize } from "../../../core/text/units.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  type ClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { pause } from "../../terminal/lines.ts";
import {
  EXIT,
  ExitError,
  printEscaped,
  printJson,
  printNotice,
} from "../../terminal/output.ts";
import { StatusLine } from "../../terminal/status_line.ts";
import {
  type ClusterSnapshot,
  takeClusterSnapshot,
  withNodeAddresses,
} from "../../shared/cluster_snapshot.ts";
import { listHiddenSpace } from "../monitor/hidden_space.ts";
import { findClusterStorage } from "../monitor/storage_findings.ts";
import {
  formatExactDuration,
  formatLaggedLogs,
  formatPacks,
} from "./storage_status.ts";

type Node = ClusterSnapshot["nodes"][number];

const POLL_INTERVAL_MIN_MS = 100;
const POLL_INTERVAL_MAX_MS = 1_000;

/** Creates the `proglog cluster pack` command. */
export function packCommand(): AnyCommand {
  const command = defineCommand("pack", {
    summary:
      "pack all records now, and erase the deleted ones from the disks; exit code 3 if a node has not confirmed",
    examples: ["proglog cluster pack"],
  });
  return addClientOptions(command).action((_, cmd) =>
    pack(readClientOptions(cmd))
  );
}

async function pack(options: ClientOptions): Promise<void> {
  const { erasureIndex } = await withClient(
    options,
    (client) => client.storage.erase(),
  );
  const statusLine = new StatusLine();
  const snapshot = await waitForErasure({
    erasureIndex,
    timeoutMs: options.timeoutMs,
    takeSnapshot: createSnapshotSource(options),
    statusLine,
    onTransaction: (id) => {
      statusLine.clear();
      printNotice(
        `waiting for the open transaction "${id}" to end: \`proglog cluster transactions list\` shows its owner and age`,
      );
    },
  }).finally(() => statusLine.clear());
  const storage = findClusterStorage(snapshot)!;
  const pending = listPendingNodes(snapshot, erasureIndex);
  if (options.json) {
    printJson({
      erasure_index: erasureIndex,
      pack_count: Number(storage.packCount),
      pack_bytes: Number(storage.localPackBytes + storage.archivedBytes),
      pending_nodes: pending,
      lagged_log_count: storage.laggedLogCount,
    });
  } else {
    printEscaped(`packs: ${formatPacks(storage)}`);
    const scope = pending.length === 0
      ? "all disks"
      : `all nodes except ${pending.join(", ")}`;
    printEscaped(`deleted records are erased from ${scope}`);
    if (await mayHaveResults(options)) {
      printEscaped(
        "the results and errors of deleted jobs remain until they expire, unless `proglog topics trim --erase-results` has erased them",
      );
    }
    if (storage.laggedLogCount > 0) {
      printEscaped(formatLaggedLogs(storage.laggedLogCount));
    }
    if (storage.archive !== undefined) {
      printEscaped(
        `the archive deletes them when --archive-keep (${
          formatExactDuration(storage.settings?.archiveKeepMs)
        }) has passed`,
      );
    }
  }
  if (pending.length === 0) return;
  for (const node of snapshot.nodes) {
    if (!pending.includes(node.name)) continue;
    printNotice(
      `not erased on ${node.name}: ${
        findObstacle(node) ??
          "it has not confirmed the erasure, which continues in the background"
      }`,
    );
  }
  throw new ExitError(EXIT.needsAttention);
}

/** Reports whether a topic has hidden space, or the leader cannot tell. */
async function mayHaveResults(options: ClientOptions): Promise<boolean> {
  try {
    return (await withClient(options, listHiddenSpace)).length > 0;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return true;
  }
}

/** The arguments of `waitForErasure`. */
export interface ErasureWait {
  readonly erasureIndex: number;
  readonly timeoutMs: number;
  /** Returns a snapshot of the cluster, or the error if no agent responds. */
  readonly takeSnapshot: () => Promise<ClusterSnapshot | ProglogError>;
  readonly statusLine: Pick<StatusLine, "show">;
  /** Called when packing starts to wait for an open transaction. */
  readonly onTransaction?: (id: string) => void;
}

/**
 * Polls the cluster until all reachable nodes report the erasure as complete.
 * Throws if an error blocks the leader for longer than the timeout.
 *
 * After the leader has erased its own records, the wait continues for the followers
 * that are working. The timeout limits the wait for one that has a problem, or is
 * cut off from the leader.
 */
export async function waitForErasure(
  { erasureIndex, timeoutMs, takeSnapshot, statusLine, onTransaction }:
    ErasureWait,
): Promise<ClusterSnapshot> {
  let unblockedAtMs = performance.now();
  let stalledAtMs: number | undefined;
  let transactionId = "";
  const reportBlocker = (blocker: string): void => {
    if (performance.now() - unblockedAtMs > timeoutMs) {
      throw new ProglogError(
        "unavailable",
        `Cannot complete the erasure, which continues in the background: ${blocker}`,
        { details: { kind: "erasure_blocked" } },
      );
    }
    statusLine.show(blocker);
  };
  for (let delayMs = POLL_INTERVAL_MIN_MS;; delayMs *= 1.5) {
    await pause(Math.min(delayMs, POLL_INTERVAL_MAX_MS));
    const snapshot = await takeSnapshot();
    if (snapshot instanceof ProglogError) {
      reportBlocker(snapshot.message);
      continue;
    }
    const pending = listPendingNodes(snapshot, erasureIndex);
    const { leader, nodes } = snapshot;
    const isLeaderDone = leader !== undefined && !pending.includes(leader);
    const awaited = nodes.filter(({ name, status }) =>
      status !== undefined && pending.includes(name)
    );
    if (isLeaderDone && awaited.length === 0) return snapshot;
    // The leader's `isErased` includes the followers that it hears from.
    const isStalled = isLeaderDone &&
      (findClusterStorage(snapshot)?.isErased || awaited.every(findObstacle));
    if (isStalled) {
      stalledAtMs ??= performance.now();
      if (performance.now() - stalledAtMs > timeoutMs) return snapshot;
      continue;
    }
    stalledAtMs = undefined;
    const id = findClusterStorage(snapshot)?.blockingTransaction;
    if (id && id !== transactionId) {
      transactionId = id;
      onTransaction?.(id);
    }
    const blocker = findBlocker(snapshot);
    if (blocker === undefined) {
      unblockedAtMs = performance.now();
      statusLine.show(formatProgress(snapshot, pending));
    } else reportBlocker(blocker);
  }
}

/** Returns a function that takes snapshots through any node of the previous one. */
function createSnapshotSource(
  initialOptions: ClientOptions,
): ErasureWait["takeSnapshot"] {
  let options = initialOptions;
  return async () => {
    try {
      const snapshot = await takeClusterSnapshot(options);
      options = withNodeAddresses(initialOptions, snapshot);
      return snapshot;
    } catch (error) {
      if (isProglogError(error, "unavailable")) return error;
      if (isProglogError(error, "deadline_exceeded")) return error;
      throw error;
    }
  };
}

/** Returns the names of the members that have not reported the erasure as complete. */
function listPendingNodes(
  { nodes }: ClusterSnapshot,
  erasureIndex: number,
): string[] {
  const isErased = ({ status }: Node) =>
    (status?.storage?.isErasedLocally || status?.storage?.isErased) &&
    status.storage.erasureIndex >= erasureIndex;
  return nodes.filter((node) => node.role !== "joining" && !isErased(node))
    .map(({ name }) => name);
}

function findBlocker({ leader, nodes }: ClusterSnapshot): string | undefined {
  if (leader === undefined) return "the cluster has no leader";
  const isLeader = ({ name }: Node): boolean => name === leader;
  // A leader that waits for a majority may be blocked by the error of a follower.
  const { isErasedLocally, runningJob } =
    nodes.find(isLeader)?.status?.storage ?? {};
  const candidates = isErasedLocally || runningJob
    ? nodes.filter(isLeader)
    : nodes;
  const blocked = candidates.find(({ status }) => status?.storage?.error);
  return blocked && `${blocked.name}: ${blocked.status?.storage?.error}`;
}

/** Returns the reason why a follower may be unable to erase its records, if any. */
function findObstacle({ status }: Node): string | undefined {
  if (status === undefined) {
    return "an unreachable node erases its records when it reconnects";
  }
  return status.storage?.error || status.failedChecks[0]?.problem;
}

function formatProgress(
  snapshot: ClusterSnapshot,
  pending: readonly string[],
): string {
  const storage = findClusterStorage(snapshot);
  if (storage?.isWaitingForBackup) {
    return "packing: compaction waits for a running backup";
  }
  const segments = formatSize(Number(storage?.segmentBytes ?? 0));
  return `packing: ${segments} in segments, ${
    storage?.packCount ?? 0
  } packs; waiting for ${pending.join(", ")}`;
}
