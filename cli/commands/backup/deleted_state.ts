/**
 * Selects the state from which `backup restore URL --topic` restores if it is given no
 * time. Several topics may have had the name, and the archive lags behind its cluster.
 */
import { Catalog, listBackup } from "../../../core/archive/catalog.ts";
import type { RestoreReadOptions } from "../../../core/archive/restore_reader.ts";
import { isBeingRestored } from "../../../core/cluster/logs/retention_pause.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import {
  type ArchivedState,
  findLastState,
} from "../../../core/node/archived_state.ts";
import { settleTransactions } from "../../../core/node/archived_transactions.ts";
import { formatCommand } from "../../text/command_line.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { printNotice } from "../../terminal/output.ts";
import { findLog } from "../copy/copy_side.ts";

/** The longest wait for the archive to catch up: three times the default interval of uploads. */
const CATCH_UP_MS_MAX = 30_000;
const POLL_INTERVAL_MS = 500;

/**
 * Resolves to the last state with the topics that were deleted under these names, or else
 * to the last state with any topics of these names. Incomplete restores do not count.
 */
export async function readDeletedState(
  client: ProglogClient,
  names: readonly string[],
  options: RestoreReadOptions,
): Promise<ArchivedState> {
  const liveIds = new Set<number>();
  for (const log of names) {
    const live = await findLog({ client, log });
    if (live && client.clusterId === options.clusterId) liveIds.add(live.id);
  }
  if (client.clusterId === options.clusterId) {
    await waitForArchive(client, options);
  }
  const hasAllExcept =
    (excluded: ReadonlySet<number>) => ({ logs }: Sections): boolean =>
      names.every((name) => {
        const id = logs.findId(name);
        return id !== undefined && !excluded.has(id) &&
          !isBeingRestored(logs.settings(id)!);
      });
  const state = await findLastState(hasAllExcept(liveIds), options) ??
    (liveIds.size > 0
      ? await findLastState(hasAllExcept(new Set()), options)
      : undefined);
  if (state === undefined) throw notArchivedError(names);
  const { topics, logs } = state.sections;
  const logIds = names.map((name) => logs.findId(name)!)
    .filter((id) => !liveIds.has(id))
    .flatMap((id) => topics.findByLog(id)?.topic.logIds ?? []);
  const [openId] = await settleTransactions(state, new Set(logIds), options);
  if (openId === undefined || client.clusterId !== options.clusterId) {
    return state;
  }
  throw new ProglogError(
    "conflict",
    `Cannot restore yet: transaction ${
      quoteName(openId)
    } used the deleted topic, and can still commit. Repeat the command when it has ended, or abort it with \`${
      formatCommand("cluster transactions abort", [openId])
    }\``,
  );
}

function notArchivedError(names: readonly string[]): ProglogError {
  const subject = names.length === 1 ? "this topic" : "all these topics";
  return new ProglogError(
    "not_found",
    `Cannot restore ${
      names.map(quoteName).join(" and ")
    }: no state that the archive keeps has ${subject}; \`proglog backup status\` shows how far back it reaches`,
  );
}

/**
 * Waits until the archive has all entries that its cluster has committed. Without them,
 * the restore would lack the last records of a topic, or select an earlier topic.
 */
async function waitForArchive(
  client: ProglogClient,
  archive: Pick<RestoreReadOptions, "store" | "clusterId">,
): Promise<void> {
  const { index, intervalMs } = await readProgress(client);
  const deadlineMs = performance.now() + CATCH_UP_MS_MAX;
  for (let isFirst = true;; isFirst = false) {
    const { lastIndex } = Catalog.fromListing(await listBackup(archive));
    if (lastIndex >= index) return;
    if (intervalMs > CATCH_UP_MS_MAX || performance.now() > deadlineMs) {
      throw new ProglogError(
        "conflict",
        `Cannot restore yet: the archive ends at entry ${lastIndex} of ${index}, so it may lack the last records. Repeat the command when \`proglog backup status\` is up to date, or choose a time with --to`,
      );
    }
    if (isFirst) printNotice("waiting for the archive to catch up");
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
}

/** Returns the commit index of a cluster, and the interval of its uploads. */
async function readProgress(
  client: ProglogClient,
): Promise<{ readonly index: number; readonly intervalMs: number }> {
  const { logs, storage } = await client.status().catch((error) => {
    if (!isProglogError(error, "permission_denied")) throw error;
    throw new ProglogError(
      "permission_denied",
      "Cannot check that the archive is up to date without the permission admin; choose a time with --to",
      { cause: error },
    );
  });
  return {
    index: Number(logs[0]?.raft?.commitIndex ?? 0),
    intervalMs: Number(storage?.settings?.backupIntervalMs ?? 0),
  };
}
