/**
 * `proglog backup restore URL --data-dir DIR`: builds the data directory of a new
 * single-node cluster from an archive. It contacts no agent.
 */
import { resolve } from "node:path";
import {
  type ArchiveReader,
  describeRanges,
  listClusters,
} from "../../../core/archive/catalog.ts";
import type { RestoreTarget } from "../../../core/archive/restore_plan.ts";
import type { RestoreReadOptions } from "../../../core/archive/restore_reader.ts";
import { Surveyor } from "../../../core/archive/survey.ts";
import {
  getClusterPause,
  PAUSE_LABEL,
} from "../../../core/cluster/logs/retention_pause.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  type ArchiveRestoreOptions,
  type ArchiveRestoreResult,
  restoreFromArchive,
} from "../../../core/node/restore_from_archive.ts";
import {
  previewRestore,
  type RestorePreview,
} from "../../../core/node/preview_restore.ts";
import { NO_PAUSE } from "../../../core/pack/run.ts";
import { formatDuration, formatSize } from "../../../core/text/units.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { getEnv } from "../../../net/os/process.ts";
import { createRandom } from "../../../net/os/random.ts";
import { compress, decompress } from "../../../net/os/zstd.ts";
import {
  type ArchiveAddressInput,
  parseArchiveAddress,
} from "../../../net/store/address.ts";
import type { StoreSettings } from "../../../net/store/types.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import { Progress } from "../../terminal/progress.ts";
import {
  createOfflineDisk,
  openOfflineStore,
  warnOfOwner,
} from "../../shared/file_owners.ts";
import {
  formatForecast,
  formatRetention,
  type RetentionReport,
} from "./retention_report.ts";
import {
  formatRestoredAccess,
  reportAccess,
} from "../../shared/access_report.ts";
import { describeLogName } from "../../shared/partitions.ts";

/** Maximum number of lost ranges in the text output. */
const LISTED_RANGES_MAX = 20;

/** An archive, and the state to read from it. */
export interface ArchiveSource extends ArchiveAddressInput {
  readonly clusterId: string | undefined;
  readonly toMs: number | undefined;
  readonly toIndex: number | undefined;
  readonly allowMissingPacks: boolean;
  readonly settings: StoreSettings;
  /** How far the clock of the connected cluster, if any, is ahead of the local clock. */
  readonly skewMs?: number;
}

/** The arguments of the restore of a cluster from an archive. */
export interface ArchiveRestoreArguments extends ArchiveSource {
  /** The data directory, or undefined for a dry run. */
  readonly directory: string | undefined;
  /** The archive of the new cluster, if it is not the source. */
  readonly destination: ArchiveAddressInput | undefined;
  readonly json: boolean;
}

/** Restores a cluster from an archive, or only prints what can be restored. */
export async function restoreArchive(
  args: ArchiveRestoreArguments,
): Promise<void> {
  const { directory, allowMissingPacks, json } = args;
  const source = parseArchiveAddress(args);
  const address = args.destination && parseArchiveAddress(args.destination);
  const storeOptions = { ...args.settings, getEnv };
  const store = openOfflineStore(source, storeOptions);
  const destination = address && openOfflineStore(address, storeOptions);
  try {
    const clusterId = await chooseCluster(store, { ...args, url: source.url });
    const common = {
      store,
      clusterId,
      target: getTarget(args),
      allowMissingPacks,
    };
    if (directory === undefined) {
      await destination?.list(`${clusterId}/owner/`);
      return await printPlan({ ...common, nowMs: Date.now() }, args);
    }
    const options = {
      ...common,
      address: address ?? source,
      destination,
      compression: { compress, decompress },
      directory: resolve(directory),
    };
    const env = {
      disk: createOfflineDisk(),
      clock: createClock(),
      scheduler: createScheduler(),
      random: createRandom(),
    };
    const result = await withProgress((callbacks) =>
      restoreFromArchive(env, { ...options, ...callbacks })
    );
    if (json) printJson(resultToJson(options, result));
    else for (const line of formatResult(options, result)) printEscaped(line);
    if (result.holdError !== undefined) printNotice(formatHoldWarning(result));
    warnOfOwner(options.directory, [
      // With a destination, the source is only read.
      ...destination ? [] : [{ url: source.url, prefix: clusterId }],
      { url: options.address.url, prefix: result.clusterId },
    ]);
  } finally {
    store.close();
    destination?.close();
  }
}

/** Returns the state that `--to` or `--to-entry` selects. */
export function getTarget(
  { toMs, toIndex, skewMs = 0 }: ArchiveSource,
): RestoreTarget {
  if (toIndex !== undefined) return { kind: "entry", index: toIndex };
  return toMs === undefined
    ? { kind: "latest" }
    : { kind: "time", toMs, nowMs: Date.now() + skewMs };
}

/** The options of {@link chooseCluster}. */
interface ClusterChoice extends Pick<ArchiveSource, "url" | "clusterId"> {
  /** Resolves to the ID of the cluster that receives the restore, if it is the default. */
  readonly findConnected?: () => Promise<string | undefined>;
}

/**
 * Returns the selected cluster, the only one, or the connected one. Otherwise it lists
 * the clusters and throws.
 */
export async function chooseCluster(
  store: ArchiveReader,
  { url, clusterId, findConnected }: ClusterChoice,
): Promise<string> {
  const ids = await listClusters(store);
  const [only] = ids.length === 1 ? ids : [];
  const chosen = clusterId ?? only;
  if (chosen !== undefined && ids.includes(chosen)) return chosen;
  if (ids.length === 0) {
    throw new ProglogError(
      "not_found",
      `Cannot restore from ${url}: it holds no cluster`,
      { details: { kind: "restore_nothing" } },
    );
  }
  const connected = chosen === undefined ? await findConnected?.() : undefined;
  if (connected !== undefined && ids.includes(connected)) {
    const others = ids.filter((id) => id !== connected);
    const choice = others.length === 1 ? others[0] : "ID";
    printNotice(
      `the archive holds ${ids.length} clusters; reading ${connected}, the connected one. For a state from before a restore of this cluster, select another with --cluster ${choice}`,
    );
    return connected;
  }
  for (const id of ids) {
    const { restorable } = await new Surveyor(id).run({
      store,
      pause: NO_PAUSE,
    });
    printNotice(
      `cluster ${id}: ${describeRanges(restorable.getRanges(Date.now()))}`,
    );
  }
  throw new ProglogError(
    clusterId === undefined ? "invalid_argument" : "not_found",
    clusterId === undefined
      ? `Cannot restore from ${url}: it holds ${ids.length} clusters`
      : `Cannot restore from ${url}: it has no cluster "${clusterId}"`,
    { details: { kind: "restore_cluster" } },
  );
}

/** Reads everything that the restore would, except for packs, and prints the plan. */
async function printPlan(
  options: RestoreReadOptions,
  { json }: ArchiveRestoreArguments,
): Promise<void> {
  const { clusterId, nowMs } = options;
  const preview = await withProgress((callbacks) =>
    previewRestore({ ...options, ...callbacks })
  );
  const { plan, survey, lastIndex, timeMs, sections } = preview;
  const ranges = survey.restorable.getRanges(nowMs);
  const bytes = [plan.point, ...plan.tails]
    .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  if (json) {
    return printJson({
      restored: false,
      source_cluster_id: clusterId,
      download_bytes_max: bytes,
      index: lastIndex,
      time_ms: timeMs,
      access: reportAccess(sections.access),
      lost: lostToJson(preview),
      ranges: ranges.map(({ fromMs, toMs }) => ({
        from_ms: fromMs,
        to_ms: toMs,
      })),
    });
  }
  printEscaped(`cluster ${clusterId}: ${describeRanges(ranges)}`);
  printEscaped(
    "the dry run does not read the packs or the other states; `proglog backup verify --deep` finds damage in those",
  );
  for (const line of formatRestoredAccess(sections.access)) printEscaped(line);
  for (const line of formatLost(preview)) printEscaped(line);
  printEscaped(
    "the restore would pause retention until `proglog topics release`, and fence transactional producers",
  );
  printEscaped(
    `the restore would end at ${
      new Date(timeMs).toISOString()
    } (entry ${lastIndex}), and download at most ${
      formatSize(bytes)
    } besides any packs; nothing was changed`,
  );
}

/** Runs a restore or a dry run with callbacks that show its progress. */
export async function withProgress<T>(
  run: (
    callbacks: Required<Pick<RestoreReadOptions, "onProgress" | "onDamage">>,
  ) => Promise<T>,
): Promise<T> {
  let progress: Progress | undefined;
  let shownBytes = 0;
  const stopProgress = (): void => {
    progress?.stop();
    [progress, shownBytes] = [undefined, 0];
  };
  try {
    return await run({
      onProgress: ({ doneObjects, doneBytes, totalBytes }) => {
        // The packs follow the entries, with a total of their own.
        if (doneObjects === 1) stopProgress();
        progress ??= new Progress("objects", { inputBytes: totalBytes });
        progress.add(1, doneBytes - shownBytes);
        progress.addInputBytes(doneBytes - shownBytes);
        shownBytes = doneBytes;
      },
      onDamage: ({ message }) => {
        stopProgress();
        printNotice(`${message}; looking for another copy`);
      },
    });
  } finally {
    stopProgress();
  }
}

function* formatResult(
  { clusterId: sourceId, directory, address, destination }:
    ArchiveRestoreOptions,
  result: ArchiveRestoreResult,
): Generator<string> {
  const { clusterId, lastIndex, timeMs, sections, packBytes } = result;
  const time = new Date(timeMs).toISOString();
  yield `restored cluster ${sourceId} as of ${time} (entry ${lastIndex})`;
  yield `partitions: ${sections.logs.size}, positions of readers: ${sections.cursors.size}`;
  yield `${directory} is now the single-node cluster ${clusterId}`;
  yield `start its agent with --data-dir ${directory}, then start the others with empty data directories and --join`;
  yield* formatRestoredAccess(sections.access);
  yield* formatLost(result);
  if (getClusterPause(sections.logs) === undefined) {
    yield* formatRetention({ risks: result.risks, paused: [] });
    yield "warning: retention is not paused, because the topic default has no room for another label";
  } else yield* formatForecast(result.risks);
  if (destination !== undefined) {
    const size = formatSize(result.copiedPackBytes);
    yield `its archive is ${address.url}, which has ${
      result.lost.length === 0
        ? `all ${size} of its packs`
        : `the ${size} of its packs that could be read`
    }`;
  }
  if (packBytes === 0) return;
  yield `keep the old cluster's objects until \`proglog backup status\` shows that ${
    formatSize(packBytes)
  } of packs have moved`;
  if (result.holdError !== undefined) return;
  yield "these packs are held; if you discard this directory, remove the hold with `proglog repair claim` on the old cluster";
}

/**
 * Returns the forecast, and the logs that have a pause of their own. The agent decides at its
 * start which other logs stay paused, and may disagree with the forecast.
 */
function toRetentionReport(
  { risks, sections: { logs } }: ArchiveRestoreResult,
): RetentionReport {
  const paused = [...logs.ids()]
    .filter((id) => logs.settings(id)!.labels.has(PAUSE_LABEL))
    .map((id) => logs.name(id)!);
  return { risks, paused };
}

function* formatLost(
  { lost, sections }: Pick<RestorePreview, "lost" | "sections">,
): Generator<string> {
  for (
    const { logId, fromOffset, endOffset, pack } of lost.slice(
      0,
      LISTED_RANGES_MAX,
    )
  ) {
    const log = sections.logs.name(logId);
    const place = log === undefined ? "a deleted topic" : describeLogName(log);
    yield `lost: offsets ${fromOffset} to ${
      endOffset - 1
    } of ${place}, in pack ${pack}`;
  }
  if (lost.length <= LISTED_RANGES_MAX) return;
  yield `lost: ${lost.length - LISTED_RANGES_MAX} more ranges`;
}

function formatHoldWarning(
  { holdError, timeMs, sections }: ArchiveRestoreResult,
): string {
  const keep = formatDuration(sections.storage.settings.archiveKeepMs);
  const time = new Date(timeMs).toISOString();
  return `warning: the packs are not held (${holdError?.message}). If the old cluster runs, it may delete them ${keep} after ${time}: start the agent before then, with write access to the archive, or restore with --archive`;
}

function resultToJson(
  { clusterId: sourceId, directory }: ArchiveRestoreOptions,
  result: ArchiveRestoreResult,
) {
  return {
    restored: true,
    directory,
    source_cluster_id: sourceId,
    cluster_id: result.clusterId,
    node_id: result.nodeId,
    index: result.lastIndex,
    time_ms: result.timeMs,
    logs: result.sections.logs.size,
    cursors: result.sections.cursors.size,
    access: reportAccess(result.sections.access),
    pack_bytes: result.packBytes,
    copied_pack_bytes: result.copiedPackBytes,
    retention: toRetentionReport(result),
    hold_error: result.holdError?.message ?? null,
    lost: lostToJson(result),
  };
}

function lostToJson(
  { lost, sections }: Pick<RestorePreview, "lost" | "sections">,
): object[] {
  return lost.map(({ logId, fromOffset, endOffset, pack }) => ({
    log: sections.logs.name(logId),
    from_offset: fromOffset,
    end_offset: endOffset,
    pack,
  }));
}
