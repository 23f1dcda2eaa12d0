/**
 * `proglog repair recover DIR...`: recovers a cluster that has permanently lost its
 * majority. It compares the data directories of the surviving nodes, which
 * must be stopped. After confirmation, it turns the most up-to-date directory into a
 * new single-node cluster.
 */
import { withoutLedgers } from "../../../core/cluster/logs/ledger_names.ts";
import { addOptions, type AnyCommand } from "../../options/commander.ts";
import type { Configuration } from "../../../core/raft/configuration.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { createRandom } from "../../../net/os/random.ts";
import {
  forceNewCluster,
  type ForceNewClusterResult,
  throwIfSurvivorPinned,
} from "../../../core/node/force_new_cluster.ts";
import {
  findMostUpToDate,
  hasQuorum,
  inspectNode,
  type Survivor,
} from "../../../core/node/inspect.ts";
import { holdSurvivorPacks } from "../../../core/node/restored_packs.ts";
import { getEnv } from "../../../net/os/process.ts";
import type { StoreSettings } from "../../../net/store/types.ts";
import {
  readStoreSettings,
  storeOptions,
} from "../../options/store_options.ts";
import { defineCommand } from "../../options/options.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";
import {
  formatRestoredAccess,
  reportAccess,
} from "../../shared/access_report.ts";
import {
  createOfflineDisk,
  openOfflineStore,
  warnOfOwner,
} from "../../shared/file_owners.ts";
import { addPlanOptions, confirm } from "../../shared/plan.ts";

/** Creates the `proglog repair recover` command. */
export function recoverCommand(): AnyCommand {
  const command = defineCommand("recover", {
    summary: "start a new cluster from one node after a majority is lost",
    examples: [
      "proglog repair recover /mnt/log1 /mnt/log2 --dry-run",
      "proglog repair recover /mnt/log1 /mnt/log2 --yes",
    ],
  })
    .argument(
      "<dir...>",
      "data directories of all surviving nodes, which must be stopped",
    )
    .option("--json", "print JSON", false);
  return addPlanOptions(addOptions(command, storeOptions())).action((
    directories,
    values,
    cmd,
  ) =>
    recover(cmd, directories, {
      json: values.json,
      settings: readStoreSettings(cmd, values),
    })
  );
}

async function recover(
  command: Parameters<typeof confirm>[0],
  directories: readonly string[],
  { json, settings }: {
    readonly json: boolean;
    readonly settings: StoreSettings;
  },
): Promise<void> {
  const disk = createOfflineDisk();
  const survivors = directories.map((directory) =>
    inspectNode(disk, directory)
  );
  checkSameCluster(survivors);
  const mostUpToDate = findMostUpToDate(survivors);
  const isMajority = hasQuorum(survivors);
  if (json) printJson(survivorsToJson(survivors, mostUpToDate, isMajority));
  else {
    for (const line of formatSurvivors(survivors, mostUpToDate)) {
      printEscaped(line);
    }
  }
  if (isMajority) throw majorityPresentError(survivors, mostUpToDate);
  throwIfSurvivorPinned(mostUpToDate);
  if (command.opts().dryRun) return;
  await confirm(command, () => ["Start a new cluster from this node?"]);
  const clock = createClock();
  const env = {
    disk,
    clock,
    scheduler: createScheduler(),
    random: createRandom(),
  };
  const result = await forceNewCluster(env, mostUpToDate);
  const holdError = await holdArchivedPacks(mostUpToDate, {
    holder: result.clusterId,
    settings,
  });
  if (holdError !== undefined) printNotice(`warning: ${holdError}`);
  if (json) {
    printJson({
      ...resultToJson(mostUpToDate, result),
      hold_error: holdError ?? null,
    });
  } else {
    for (const line of formatResult(mostUpToDate, result)) {
      printEscaped(line);
    }
  }
}

/**
 * Holds a survivor's packs for its new cluster, in case the old majority returns. It
 * resolves to a warning if that fails, because a recovery must not need the archive.
 */
async function holdArchivedPacks(
  survivor: Survivor,
  { holder, settings }: {
    readonly holder: string;
    readonly settings: StoreSettings;
  },
): Promise<string | undefined> {
  const { storage } = survivor.sections;
  if (storage.archive === undefined) return undefined;
  const store = openOfflineStore(storage.archive, { ...settings, getEnv });
  try {
    const env = { disk: createOfflineDisk(), clock: createClock() };
    const { length } = await holdSurvivorPacks(env, survivor, {
      store,
      holder,
    });
    // Only an archive that has just responded is safe to inspect.
    warnOfOwner(survivor.directory, [{
      url: storage.archive.url,
      prefix: holder,
    }]);
    if (length === 0) return undefined;
    return `the archive lacks ${length} of this node's packs; run \`proglog backup verify\` after the start, or restore from the archive instead`;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return `the packs are not held (${error.message}); keep the old nodes stopped until the agent has started`;
  } finally {
    store.close();
  }
}

function majorityPresentError(
  survivors: readonly Survivor[],
  { configuration }: Survivor,
): ProglogError {
  const count = `${survivors.length} of ${
    listVoterNames(configuration).length
  }`;
  return new ProglogError(
    "already_exists",
    `Recovery is not needed: these directories hold ${count} voters, which is a majority`,
    { details: { kind: "majority" } },
  );
}

function checkSameCluster(survivors: readonly Survivor[]): void {
  const [first, ...others] = survivors;
  const mismatch = others.find(({ clusterId }) =>
    clusterId !== first?.clusterId
  );
  if (first === undefined || mismatch === undefined) return;
  throw new ProglogError(
    "wrong_cluster",
    `Cannot compare ${first.directory} of cluster ${first.clusterId} with ${mismatch.directory} of cluster ${mismatch.clusterId}`,
    { details: { kind: "recover" } },
  );
}

function listVoterNames({ members }: Configuration): string[] {
  return members.filter(({ role }) => role === "voter").map(({ name }) => name)
    .sort();
}

function nodeName({ nodeId, configuration }: Survivor): string {
  return configuration.members.find(({ id }) => id === nodeId)?.name ?? nodeId;
}

function* formatSurvivors(
  survivors: readonly Survivor[],
  mostUpToDate: Survivor,
) {
  const voters = listVoterNames(mostUpToDate.configuration);
  yield `cluster ${mostUpToDate.clusterId}, voters ${voters.join(", ")}`;
  yield* formatTable([
    ["NODE", "TERM", "LAST ENTRY", "COMMITTED", "DIRECTORY"],
    ...survivors.map((survivor) => [
      nodeName(survivor),
      `${survivor.term}`,
      `${survivor.lastEntry.index} of term ${survivor.lastEntry.term}`,
      `at least ${survivor.committedIndex}`,
      survivor.directory,
    ]),
  ]);
  for (const { directory, damage } of survivors) {
    if (damage !== undefined) {
      yield `${directory}: stopped reading at damage in ${damage}`;
    }
  }
  yield `${nodeName(mostUpToDate)} has the most entries, with these logs:`;
  yield* formatTable([
    ["LOG", "OFFSETS", "RECORDS"],
    ...listLogs(mostUpToDate).map(
      ({ name, startOffset, nextOffset }) => [
        name,
        startOffset === nextOffset
          ? "-"
          : `${startOffset} .. ${nextOffset - 1}`,
        `${nextOffset - startOffset}`,
      ],
    ),
  ]);
  yield `records that other nodes acknowledged after entry ${mostUpToDate.lastEntry.index} are missing`;
  const { access, transactions, features } = mostUpToDate.sections;
  yield* formatRestoredAccess(access);
  if (transactions.isInUse) {
    yield "open Kafka transactions are aborted, and transactional producers are fenced";
  }
  if (!features.isCurrent) {
    const { level, version } = features.supported;
    yield `the recovery raises the feature level to ${level}, so all agents need version ${version} or later`;
  }
  yield* formatArchive(mostUpToDate);
}

/** Yields the advice to compare a survivor with its cluster's archive, if there is one. */
function* formatArchive({ clusterId, sections: { storage } }: Survivor) {
  if (storage.archive === undefined) return;
  const { url, endpoint, region } = storage.archive;
  const flags = `${endpoint && ` --endpoint ${endpoint}`}${
    region && ` --region ${region}`
  }`;
  yield "the archive may have later entries, and may no longer have the packs of a node that is behind";
  yield `restore from it instead if this shows a later entry: proglog backup restore ${url}${flags} --cluster ${
    storage.getPrefix(clusterId)
  } --dry-run`;
}

function listLogs({ sections: { logs } }: Survivor) {
  return withoutLedgers([...logs.ids()].flatMap((id) => logs.get(id) ?? []));
}

function* formatResult(
  { directory, clusterId: oldId, sections: { storage } }: Survivor,
  { clusterId, backupDirectory }: ForceNewClusterResult,
) {
  yield `${directory} is now the single-node cluster ${clusterId}`;
  yield `copies of the changed files: ${backupDirectory}`;
  yield "start its agent as before, then start the others with empty data directories and --join";
  if (storage.archive === undefined) return;
  yield `delete ${
    storage.getPrefix(oldId)
  }/ in the archive once \`proglog backup status\` shows no packs to move; until then it keeps records that the new cluster erases`;
}

function survivorsToJson(
  survivors: readonly Survivor[],
  mostUpToDate: Survivor,
  isMajority: boolean,
) {
  const { storage } = mostUpToDate.sections;
  return {
    cluster_id: mostUpToDate.clusterId,
    archive: storage.archive
      ? {
        ...storage.archive,
        prefix: storage.getPrefix(mostUpToDate.clusterId),
      }
      : null,
    voters: listVoterNames(mostUpToDate.configuration),
    access: reportAccess(mostUpToDate.sections.access),
    is_majority: isMajority,
    furthest: mostUpToDate.directory,
    nodes: survivors.map((survivor) => ({
      name: nodeName(survivor),
      node_id: survivor.nodeId,
      directory: survivor.directory,
      term: survivor.term,
      last_index: survivor.lastEntry.index,
      last_term: survivor.lastEntry.term,
      committed_index: survivor.committedIndex,
      damage: survivor.damage ?? "",
      logs: listLogs(survivor).map(({ name, startOffset, nextOffset }) => ({
        name,
        lowest_offset: startOffset,
        next_offset: nextOffset,
      })),
    })),
  };
}

function resultToJson(
  { directory }: Survivor,
  { nodeId, clusterId, backupDirectory }: ForceNewClusterResult,
) {
  return {
    directory,
    node_id: nodeId,
    cluster_id: clusterId,
    copies: backupDirectory,
  };
}
