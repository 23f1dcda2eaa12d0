/**
 * `proglog storage pack`: packs all records now, and waits until the deleted
 * ones have left the disks.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { formatSize } from "../../../core/units.ts";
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
} from "../monitor/cluster_snapshot.ts";
import { findClusterStorage } from "../monitor/storage_findings.ts";
import { formatExactDuration, formatPacks } from "./storage_status.ts";

const POLL_INTERVAL_MIN_MS = 100;
const POLL_INTERVAL_MAX_MS = 1_000;

/** Creates the `proglog storage pack` command. */
export function packCommand(): AnyCommand {
  const command = defineCommand("pack", {
    summary:
      "pack all records now, and erase the deleted ones from the disks; exit code 3 if a node is unreachable",
    examples: ["proglog storage pack"],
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
  const snapshot = await waitForErasure(options, erasureIndex, statusLine)
    .finally(() => statusLine.clear());
  const storage = findClusterStorage(snapshot)!;
  const pending = listPendingNodes(snapshot, erasureIndex);
  if (options.json) {
    printJson({
      erasure_index: erasureIndex,
      pack_count: Number(storage.packCount),
      pack_bytes: Number(storage.localPackBytes + storage.archivedBytes),
      pending_nodes: pending,
    });
  } else {
    printEscaped(`packs: ${formatPacks(storage)}`);
    const scope = pending.length === 0 ? "all disks" : "the reachable nodes";
    printEscaped(`deleted records are erased from ${scope}`);
    if (storage.archive !== undefined) {
      printEscaped(
        `the archive deletes them when --archive-keep (${
          formatExactDuration(storage.settings?.archiveKeepMs)
        }) has passed`,
      );
    }
  }
  if (pending.length === 0) return;
  printNotice(
    `not erased on ${
      pending.join(", ")
    }: a node that is away erases its records when it returns`,
  );
  throw new ExitError(EXIT.needsAttention);
}

/**
 * Polls the cluster until the leader reports the erasure as complete. Throws if
 * an error blocks it for longer than the timeout.
 */
async function waitForErasure(
  initialOptions: ClientOptions,
  erasureIndex: number,
  statusLine: StatusLine,
): Promise<ClusterSnapshot> {
  let options = initialOptions;
  let unblockedAtMs = performance.now();
  const reportBlocker = (blocker: string): void => {
    if (performance.now() - unblockedAtMs > options.timeoutMs) {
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
    const snapshot = await tryTakeSnapshot(options);
    if (snapshot instanceof ProglogError) {
      reportBlocker(snapshot.message);
      continue;
    }
    options = withNodeAddresses(initialOptions, snapshot);
    const pending = listPendingNodes(snapshot, erasureIndex);
    const { leader } = snapshot;
    if (leader !== undefined && !pending.includes(leader)) return snapshot;
    const blocker = findBlocker(snapshot);
    if (blocker === undefined) {
      unblockedAtMs = performance.now();
      statusLine.show(formatProgress(snapshot, pending));
    } else reportBlocker(blocker);
  }
}

/** Returns a snapshot of the cluster, or the error if no agent responds. */
async function tryTakeSnapshot(
  options: ClientOptions,
): Promise<ClusterSnapshot | ProglogError> {
  try {
    return await takeClusterSnapshot(options);
  } catch (error) {
    if (isProglogError(error, "unavailable")) return error;
    if (isProglogError(error, "deadline_exceeded")) return error;
    throw error;
  }
}

/** Returns the names of the members that have not reported the erasure as complete. */
function listPendingNodes(
  { nodes }: ClusterSnapshot,
  erasureIndex: number,
): string[] {
  const isErased = ({ status }: typeof nodes[number]) =>
    status?.storage?.isErased === true &&
    status.storage.erasureIndex >= erasureIndex;
  return nodes.filter((node) => node.role !== "joining" && !isErased(node))
    .map(({ name }) => name);
}

function findBlocker({ leader, nodes }: ClusterSnapshot): string | undefined {
  if (leader === undefined) return "the cluster has no leader";
  const blocked = nodes.find(({ status }) => status?.storage?.error);
  return blocked && `${blocked.name}: ${blocked.status?.storage?.error}`;
}

function formatProgress(
  snapshot: ClusterSnapshot,
  pending: readonly string[],
): string {
  const storage = findClusterStorage(snapshot);
  const segments = formatSize(Number(storage?.segmentBytes ?? 0));
  return `packing: ${segments} in segments, ${
    storage?.packCount ?? 0
  } packs; waiting for ${pending.join(", ")}`;
}
