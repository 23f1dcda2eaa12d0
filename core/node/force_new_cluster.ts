/**
 * Disaster recovery after a permanent loss of quorum. It makes a surviving node
 * the only member of a new cluster and keeps its entire log. The metadata files
 * are backed up first, and the operation can be rerun after a failure at any
 * step.
 */
import { createRaiseLevelCommand } from "../cluster/features/feature_state.ts";
import {
  generateClusterId,
  type NodeIdentity,
} from "../cluster/node_identity.ts";
import { makeDirectoryDurably } from "../disk/directories.ts";
import { ProglogError } from "../errors.ts";
import { logIndex, term } from "../ids.ts";
import { SEGMENT_BYTES_DEFAULT } from "../limits.ts";
import { makeConfiguration } from "../raft/configuration.ts";
import { encodeConfiguration } from "../raft/configuration_codec.ts";
import { GROUP_ZERO } from "./group_set.ts";
import { NodeFile } from "./node_file.ts";
import { recover } from "../replica/stored/recover.ts";
import type { ReplicaEnvironment, ReplicaOptions } from "../replica/types.ts";
import { groupZeroDirectory, type Survivor } from "./inspect.ts";
import { appendCommands, appendFenceRequest } from "./restored_transactions.ts";
import { TimeSlicer } from "../timing/time_slicer.ts";

/** The files that hold the node's identity, peers and state. */
const METADATA_FILES = [
  "node",
  "gossip_peers",
  `groups/${GROUP_ZERO}/state`,
  `groups/${GROUP_ZERO}/base`,
  `groups/${GROUP_ZERO}/checkpoint`,
  `groups/${GROUP_ZERO}/manifest`,
  `groups/${GROUP_ZERO}/manifest.next`,
] as const;

/** The identity of the node in its new cluster. */
export interface ForceNewClusterResult extends NodeIdentity {
  /** The directory with the backups of the metadata files. */
  readonly backupDirectory: string;
}

/**
 * Makes the surviving node the only voter of a new cluster, at the current feature
 * level. Throws `locked` if an agent is running, and like `throwIfSurvivorPinned`.
 */
export async function forceNewCluster(
  env: ReplicaEnvironment,
  survivor: Survivor,
): Promise<ForceNewClusterResult> {
  const { disk, random, clock } = env;
  const { directory } = survivor;
  throwIfSurvivorPinned(survivor);
  const nodeFile = await NodeFile.open({ disk, directory, random });
  try {
    const nowMs = clock.wallMs();
    const backupDirectory = `${directory}/before-recover-${Math.floor(nowMs)}`;
    await backUpMetadataFiles(env, { from: directory, to: backupDirectory });
    await becomeOnlyMember(env, survivor);
    const clusterId = generateClusterId(random, nowMs);
    await nodeFile.replaceClusterId(clusterId);
    return { nodeId: nodeFile.nodeId, clusterId, backupDirectory };
  } finally {
    nodeFile.close();
  }
}

/** Throws `invalid_argument` if a pin forbids the level to which a recovery raises a node. */
export function throwIfSurvivorPinned(
  { directory, sections: { features } }: Survivor,
): void {
  const { pin = Infinity, isCurrent, supportedLevel } = features;
  if (isCurrent || pin >= supportedLevel) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot recover from ${directory}: the feature level is pinned at ${pin}, and this release needs level ${supportedLevel}. The data is unchanged. Run \`proglog repair recover\` of the release that the cluster ran`,
    { details: { kind: "feature_pinned", pin } },
  );
}

async function backUpMetadataFiles(
  { disk }: ReplicaEnvironment,
  { from, to }: { readonly from: string; readonly to: string },
): Promise<void> {
  await makeDirectoryDurably(disk, to);
  for (const name of METADATA_FILES) {
    if (!disk.exists(`${from}/${name}`)) continue;
    const source = disk.open(`${from}/${name}`, "existing");
    const copy = disk.open(`${to}/${name.replaceAll("/", "-")}`, "create");
    try {
      const bytes = new Uint8Array(source.size());
      source.readAt(bytes, 0);
      copy.writeAt(bytes, 0);
      await copy.sync();
    } finally {
      source.close();
      copy.close();
    }
  }
  await disk.syncDirectory(to);
}

/**
 * Appends a configuration entry with this node as the only voter. Like any Raft
 * membership change, it takes effect as soon as it is in the log. Further entries
 * raise the feature level if it is lower, and fence the transactional IDs.
 */
async function becomeOnlyMember(
  env: ReplicaEnvironment,
  { nodeId, directory, configuration, sections }: Survivor,
): Promise<void> {
  const self = configuration.members.find(({ id }) => id === nodeId);
  if (self === undefined) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot recover from node ${nodeId}: it is no longer a member of its cluster`,
    );
  }
  const { log, stateFile, hardState } = await recover(
    offlineReplicaOptions(env, { nodeId, directory }),
  );
  try {
    const meta = encodeConfiguration(
      makeConfiguration([{ ...self, role: "voter" }]),
    );
    log.append({
      index: logIndex(log.lastIndex + 1),
      // Use a term higher than any that this node has seen.
      term: term(Math.max(hardState.term, log.lastTerm) + 1),
      kind: "configuration",
      appendTimeMs: 0,
      meta,
    });
    const { isCurrent, supported } = sections.features;
    if (!isCurrent) {
      appendCommands(log, [createRaiseLevelCommand(supported)], 0);
    }
    appendFenceRequest(log, {
      appendTimeMs: 0,
      hasTransactions: sections.transactions.isInUse,
    });
    await log.sync();
  } finally {
    stateFile.close();
    await log.close();
  }
}

/**
 * Returns options that open the replica as an agent would, but without a
 * network.
 */
export function offlineReplicaOptions(
  env: ReplicaEnvironment,
  { nodeId, directory }: Pick<Survivor, "nodeId" | "directory">,
): ReplicaOptions {
  return {
    ...env,
    timeSlicer: new TimeSlicer(env),
    nodeId,
    directory: groupZeroDirectory(directory),
    group: GROUP_ZERO,
    history: "kept",
    config: {
      segmentBytesMax: SEGMENT_BYTES_DEFAULT,
      segmentAgeMaxMs: Infinity,
    },
    retention: { bytesMax: undefined, ageMaxMs: undefined },
    fsync: { kind: "always" },
    network: { send: () => undefined, sendRepair: () => undefined },
    watcher: {
      event: () => undefined,
      failed: (cause) => {
        throw cause;
      },
    },
  };
}
