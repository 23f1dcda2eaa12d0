/**
 * `proglog restore URL --data-dir DIR`: builds the data directory of a new
 * single-node cluster from an archive. It contacts no agent.
 */
import { resolve } from "node:path";
import {
  type ArchiveReader,
  Catalog,
  describeRanges,
  listClusters,
} from "../../../core/archive/catalog.ts";
import {
  notRestorableError,
  planRestore,
} from "../../../core/archive/restore_plan.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  type ArchiveRestoreOptions,
  type ArchiveRestoreResult,
  restoreFromArchive,
} from "../../../core/node/restore_from_archive.ts";
import { formatSize } from "../../../core/units.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { getEnv } from "../../../net/os/process.ts";
import { createRandom } from "../../../net/os/random.ts";
import {
  type ArchiveAddressInput,
  parseArchiveAddress,
} from "../../../net/store/address.ts";
import { openObjectStore } from "../../../net/store/open.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import { Progress } from "../../terminal/progress.ts";

/** The arguments of a restore from an archive. */
export interface ArchiveRestoreArguments extends ArchiveAddressInput {
  /** The data directory, or undefined for a dry run. */
  readonly directory: string | undefined;
  readonly clusterId: string | undefined;
  readonly toMs: number | undefined;
  readonly allowMissingPacks: boolean;
  readonly json: boolean;
}

/** Restores a cluster from an archive, or only prints what can be restored. */
export async function restoreArchive(
  args: ArchiveRestoreArguments,
): Promise<void> {
  const { directory, toMs, allowMissingPacks, json } = args;
  const address = parseArchiveAddress(args);
  const store = openObjectStore(address, { getEnv });
  try {
    const clusterId = await chooseCluster(store, { ...args, url: address.url });
    if (directory === undefined) return await printPlan(store, clusterId, args);
    const options = {
      store,
      address,
      clusterId,
      directory: resolve(directory),
      toMs,
      allowMissingPacks,
    };
    const result = await restoreWithProgress(options);
    if (json) printJson(resultToJson(options, result));
    else for (const line of formatResult(options, result)) printEscaped(line);
  } finally {
    store.close();
  }
}

/** Returns the selected cluster, or the only one. Otherwise it lists them and throws. */
async function chooseCluster(
  store: ArchiveReader,
  { url, clusterId }: Pick<ArchiveRestoreArguments, "url" | "clusterId">,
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
  for (const id of ids) {
    const catalog = await Catalog.load({ store, clusterId: id });
    printNotice(`cluster ${id}: ${describeRanges(catalog.getRanges())}`);
  }
  throw new ProglogError(
    clusterId === undefined ? "invalid_argument" : "not_found",
    clusterId === undefined
      ? `Cannot restore from ${url}: it holds ${ids.length} clusters`
      : `Cannot restore from ${url}: it has no cluster "${clusterId}"`,
    { details: { kind: "restore_cluster" } },
  );
}

async function printPlan(
  store: ArchiveReader,
  clusterId: string,
  { toMs, json }: ArchiveRestoreArguments,
): Promise<void> {
  const catalog = await Catalog.load({ store, clusterId });
  const target = { lastIndex: catalog.lastIndex, toMs };
  const plan = planRestore(catalog, target);
  if (plan === undefined) throw notRestorableError(catalog, target, undefined);
  const ranges = catalog.getRanges();
  const bytes = [plan.point, ...plan.tails]
    .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  if (json) {
    return printJson({
      restored: false,
      source_cluster_id: clusterId,
      download_bytes_max: bytes,
      ranges: ranges.map(({ fromMs, toMs }) => ({
        from_ms: fromMs,
        to_ms: toMs,
      })),
    });
  }
  printEscaped(`cluster ${clusterId}: ${describeRanges(ranges)}`);
  printEscaped(
    `the restore would download at most ${
      formatSize(bytes)
    }; nothing was changed`,
  );
}

async function restoreWithProgress(
  options: ArchiveRestoreOptions,
): Promise<ArchiveRestoreResult> {
  const env = {
    disk: createDisk(),
    clock: createClock(),
    scheduler: createScheduler(),
    random: createRandom(),
  };
  let progress: Progress | undefined;
  let shownBytes = 0;
  const stopProgress = (): void => {
    progress?.stop();
    [progress, shownBytes] = [undefined, 0];
  };
  try {
    return await restoreFromArchive(env, {
      ...options,
      onProgress: ({ doneBytes, totalBytes }) => {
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
  { clusterId: sourceId, directory }: ArchiveRestoreOptions,
  { clusterId, lastIndex, timeMs, sections, packBytes }: ArchiveRestoreResult,
): Generator<string> {
  const time = new Date(timeMs).toISOString();
  yield `restored cluster ${sourceId} as of ${time} (entry ${lastIndex})`;
  yield `logs: ${sections.logs.size}, cursors and queues: ${sections.cursors.size}`;
  yield `${directory} is now the single-node cluster ${clusterId}`;
  yield `start its agent with --data-dir ${directory}, then start the others with empty data directories and --join`;
  if (packBytes === 0) return;
  yield `keep the old cluster's objects until \`proglog storage\` shows that ${
    formatSize(packBytes)
  } of packs have moved`;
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
    pack_bytes: result.packBytes,
  };
}
