/**
 * Selects the state from which `backup restore URL --topic` restores.
 * Several topics may have had the name, and the archive lags behind its cluster.
 */
import { Catalog, listBackup } from "../../../core/archive/catalog.ts";
import type { RestoreReadOptions } from "../../../core/archive/restore_reader.ts";
import { SUPPORTED_LEVEL } from "../../../core/cluster/features/feature_levels.ts";
import { isBeingRestored } from "../../../core/cluster/logs/retention_pause.ts";
import { findDeadLetterLog } from "../../../core/cluster/queues/dead_letter_log.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { quoteName } from "../../../core/names.ts";
import {
  type ArchivedState,
  findLastState,
  readArchivedState,
} from "../../../core/node/archived_state.ts";
import { settleTransactions } from "../../../core/node/archived_transactions.ts";
import { formatCommand } from "../../text/command_line.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { printNotice } from "../../terminal/output.ts";
import { findLog } from "../copy/copy_side.ts";
import {
  checkUnambiguous,
  EARLIER_POINTS_MAX,
  findRecentState,
  listPartitions,
  type LiveNames,
} from "./earlier_topics.ts";
import { readState } from "./restore_backup.ts";
import { formatIsoTime } from "../../../core/text/iso_time.ts";
import { formatRecordCount } from "../../text/units.ts";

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
  const getLiveName = await readLiveNames(client, options);
  const { state: last, skipped } = await findState(names, getLiveName, options);
  if (names.length > 1) {
    for (const name of names) {
      const own = await findState([name], getLiveName, options);
      checkSameProgress(name, last, own.state);
    }
  }
  const state = await includeDeadJobs(last, names, options);
  for (const name of names) {
    await checkUnambiguous(state, name, { ...options, getLiveName });
  }
  const deleted = names.filter((name) =>
    getLiveName(state.sections.logs.findId(name)!) === undefined
  );
  await settleDeleted(client, { state, names: deleted }, options);
  if (!await reportRenames(last, names, options) && skipped !== undefined) {
    const other = names.includes(skipped)
      ? "the current one of that name, which --to 0s selects"
      : `the one that is now named ${skipped}`;
    const time = formatIsoTime(state.timeMs);
    printNotice(
      `restoring the topic that was deleted at ${time}, not ${other}`,
    );
  }
  return state;
}

/** Reads the logs of the archive's cluster, and then waits until the archive has caught up. */
async function readLiveNames(
  client: ProglogClient,
  options: RestoreReadOptions,
): Promise<LiveNames> {
  if (client.clusterId !== options.clusterId) return () => undefined;
  const { logs } = await readState(client).catch((error) => {
    throw isProglogError(error, "permission_denied") ? uncheckedError() : error;
  });
  const progress = await readProgress(client);
  if (progress === undefined) throw uncheckedError();
  await waitForArchive(options, progress);
  return (id) => logs.name(id);
}

/**
 * Resolves to the last state with deleted topics of all these names, or else with any.
 * `skipped` is the current name of a topic that has had one of the names, and still exists.
 */
async function findState(
  names: readonly string[],
  getLiveName: LiveNames,
  options: RestoreReadOptions,
): Promise<{ state: ArchivedState; skipped?: string | undefined }> {
  const findIds = ({ logs }: Sections): (LogId | undefined)[] =>
    names.map((name) => {
      const id = logs.findId(name);
      return id === undefined || isBeingRestored(logs.settings(id)!)
        ? undefined
        : id;
    });
  const seen = new Set<LogId>();
  const deleted = await findLastState((sections) => {
    const ids = findIds(sections);
    for (const id of ids) if (id !== undefined) seen.add(id);
    return ids.every((id) => id !== undefined && getLiveName(id) === undefined);
  }, options);
  if (deleted?.precedesGap) throw deletedInGapError(names, deleted);
  if (deleted !== undefined) {
    const skipped = [...seen].flatMap((id) => getLiveName(id) ?? []);
    return {
      state: deleted,
      skipped: skipped.find((name) => names.includes(name)) ?? skipped[0],
    };
  }
  const state = seen.size > 0
    ? await findLastState((it) => !findIds(it).includes(undefined), options)
    : undefined;
  if (state === undefined) throw notArchivedError(names);
  if (state.precedesGap) throw deletedInGapError(names, state);
  return { state };
}

/** Names the topics that the entry after a state renames. Resolves to whether there are any. */
async function reportRenames(
  { sections: { logs }, lastIndex, archivedIndex }: ArchivedState,
  names: readonly string[],
  options: RestoreReadOptions,
): Promise<boolean> {
  if (lastIndex >= archivedIndex) return false;
  const target = { kind: "entry", index: lastIndex + 1 } as const;
  const next = (await readArchivedState({ ...options, target })).sections.logs;
  const renames = names.map((from) => ({
    from,
    to: next.name(logs.findId(from)!),
  }))
    .filter(({ from, to }) => to !== undefined && to !== from);
  for (const { from, to } of renames) {
    printNotice(
      `topic ${from} was then renamed to ${to}, which may have later records`,
    );
  }
  return renames.length > 0;
}

/**
 * Resolves to a slightly earlier state if it has the same topics with the same progress,
 * and also their dead-job topics. One command may have deleted those first.
 */
async function includeDeadJobs(
  state: ArchivedState,
  names: readonly string[],
  options: RestoreReadOptions,
): Promise<ArchivedState> {
  const { logs, queues } = state.sections;
  const lacking = names.flatMap((name) => listPartitions(state, name))
    .filter(({ id, name }) =>
      findDeadLetterLog(logs, name) === undefined &&
      queues.listByLog(id).some(({ deadLetterCount }) => deadLetterCount > 0)
    );
  if (lacking.length === 0) return state;
  const earlier = await findRecentState(
    ({ logs }) =>
      names.every((name) =>
        logs.findId(name) === state.sections.logs.findId(name)
      ) && lacking.every(({ name }) => findDeadLetterLog(logs, name)),
    { ...options, index: state.lastIndex, pointsMax: EARLIER_POINTS_MAX },
  );
  const isUnchanged = earlier !== undefined &&
    names.every((name) =>
      summarizeProgress(earlier, name) === summarizeProgress(state, name)
    );
  return isUnchanged ? earlier : state;
}

/**
 * Throws if a topic has changed between the last state with all named topics, from which
 * they would be restored together, and its own last state.
 */
function checkSameProgress(
  name: string,
  common: ArchivedState,
  own: ArchivedState,
): void {
  if (summarizeProgress(common, name) === summarizeProgress(own, name)) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot restore these topics together: ${
      quoteName(name)
    } has changed after another one was deleted, and would lose those changes. Restore them one at a time`,
  );
}

/** Returns a text that changes with the records, the job data and the readers of a topic. */
function summarizeProgress(state: ArchivedState, name: string): string {
  const { logs, cursors } = state.sections;
  const logIds = listPartitions(state, name).map(({ id }) => id);
  const ends = logIds.flatMap((id) => [id, ...logs.listHidden(id)])
    .map((id) => [id, logs.nextOffset(id)]);
  const positions = [...cursors.values()].filter(({ logId }) =>
    logIds.includes(logId)
  )
    .map(({ logId, name, offset }) => [logId, name, offset]);
  return JSON.stringify([ends, positions]);
}

/** Gives the open transactions of deleted topics their later outcome. Throws if one has none yet. */
async function settleDeleted(
  client: ProglogClient,
  { state, names }: {
    readonly state: ArchivedState;
    readonly names: readonly string[];
  },
  options: RestoreReadOptions,
): Promise<void> {
  const { topics, logs } = state.sections;
  const logIds = names.flatMap((name) =>
    topics.findByLog(logs.findId(name)!)?.topic.logIds ?? []
  );
  const [openId] = await settleTransactions(state, new Set(logIds), options);
  if (openId === undefined || client.clusterId !== options.clusterId) return;
  // The cluster has forgotten these records, so the preview of an abort omits them.
  const { ranges } = state.sections.transactions.get(openId)!;
  const count = logIds.flatMap((id) => ranges.get(id) ?? [])
    .reduce((sum, { from, end }) => sum + end - from, 0);
  const writes = count === 0
    ? "pending offsets of a group"
    : formatRecordCount(count);
  throw new ProglogError(
    "conflict",
    `Cannot restore yet: transaction ${
      quoteName(openId)
    } has ${writes} in the deleted topic, and can still commit. Repeat the command when it has ended, or give up its writes to all topics with \`${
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
    }: no state that the archive keeps has ${subject}. \`proglog backup status\` lists the periods that it can restore${
      names.length > 1 ? ". Restore them one at a time" : ""
    }`,
  );
}

function deletedInGapError(
  names: readonly string[],
  { lastIndex, timeMs }: ArchivedState,
): ProglogError {
  return new ProglogError(
    "conflict",
    `Cannot restore ${
      names.map(quoteName).join(" and ")
    } completely: the deletion is in a gap of the archive, which starts at ${
      formatIsoTime(timeMs)
    }. \`proglog backup verify --deep\` may repair the gap. Otherwise, give up the writes after that time with --to-entry ${lastIndex}`,
  );
}

/**
 * Resolves to the state at a time or an entry. If the next entry deletes a named topic, its
 * transactions are settled as in `readDeletedState`, which an interrupted run may have used.
 */
export async function readTargetState(
  client: ProglogClient,
  names: readonly string[],
  options: RestoreReadOptions,
): Promise<ArchivedState> {
  const state = await readCompleteState(client, names, options);
  const { sections: { logs, transactions }, lastIndex, archivedIndex } = state;
  const hasNext = lastIndex < archivedIndex && !state.precedesGap;
  if (transactions.open.size === 0 || !hasNext) return state;
  const target = { kind: "entry", index: lastIndex + 1 } as const;
  const next = (await readArchivedState({ ...options, target })).sections.logs;
  const deleted = names.filter((name) =>
    logs.findId(name) !== undefined && next.findId(name) === undefined
  );
  await settleDeleted(client, { state, names: deleted }, options);
  return state;
}

/**
 * Resolves to the state at a time or an entry. If the state at a time is the last one in
 * the archive, the archive may lack earlier entries, so it waits for them.
 */
async function readCompleteState(
  client: ProglogClient,
  names: readonly string[],
  options: RestoreReadOptions,
): Promise<ArchivedState> {
  const state = await readArchivedState(options);
  if (options.target.kind !== "time" || state.lastIndex < state.archivedIndex) {
    return state;
  }
  const liveIds = await findLiveIds(client, names);
  if (client.clusterId !== options.clusterId) return state;
  // Without the status, a topic that is gone still proves that there are later entries.
  const isBehind = names.some((name) =>
    !liveIds.has(state.sections.logs.findId(name) ?? -1)
  );
  const progress = await readProgress(client) ??
    { index: state.lastIndex + Number(isBehind), intervalMs: 0 };
  if (progress.index <= state.lastIndex) return state;
  await waitForArchive(options, progress);
  return await readArchivedState(options);
}

/** Returns the IDs of the topics that have these names in the running cluster. */
async function findLiveIds(
  client: ProglogClient,
  names: readonly string[],
): Promise<Set<number>> {
  const ids = new Set<number>();
  for (const log of names) {
    const live = await findLog({ client, log });
    if (live !== undefined) ids.add(live.id);
  }
  return ids;
}

/** The commit index of a cluster, and the interval of its uploads. */
interface Progress {
  readonly index: number;
  readonly intervalMs: number;
}

/**
 * Waits until the archive has all entries that its cluster has committed. Without them,
 * the restore would lack the last records of a topic, or select an earlier topic.
 */
async function waitForArchive(
  archive: Pick<RestoreReadOptions, "store" | "clusterId">,
  { index, intervalMs }: Progress,
): Promise<void> {
  const deadlineMs = performance.now() + CATCH_UP_MS_MAX;
  for (let isFirst = true;; isFirst = false) {
    const { lastIndex } = Catalog.fromListing(await listBackup(archive));
    if (lastIndex >= index) return;
    if (intervalMs > CATCH_UP_MS_MAX || performance.now() > deadlineMs) {
      throw new ProglogError(
        "conflict",
        `Cannot restore yet: the archive ends at entry ${lastIndex}, behind its cluster, so it may lack acknowledged records. Repeat the command when \`proglog backup status\` is up to date, or give those records up with --to-entry ${lastIndex}`,
      );
    }
    if (isFirst) printNotice("waiting for the archive to catch up");
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
}

/** Resolves to the progress of a cluster, or to undefined if the user may not read it. */
async function readProgress(
  client: ProglogClient,
): Promise<Progress | undefined> {
  try {
    const { storage } = await client.status();
    // The status may come from a node that lags, whereas this read is linearizable.
    const { index } = await client.backups.readState(SUPPORTED_LEVEL);
    return {
      index,
      intervalMs: Number(storage?.settings?.backupIntervalMs ?? 0),
    };
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return undefined;
    throw error;
  }
}

function uncheckedError(): ProglogError {
  return new ProglogError(
    "permission_denied",
    "Cannot check that the archive is up to date without the permission admin; pass a time before the deletion with --to",
  );
}
