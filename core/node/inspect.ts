/**
 * Inspects the data directory of a stopped agent without modifying it, so that
 * an operator can choose the node to recover a cluster from.
 */
import { emptyState } from "../cluster/applied_state.ts";
import type { AppliedState } from "../cluster/applied_state.ts";
import type { NodeIdentity } from "../cluster/node_identity.ts";
import { Sections } from "../cluster/sections.ts";
import type { Disk } from "../env.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import { type LogIndex, logIndex, type LogPoint } from "../ids.ts";
import type { Entry } from "../log/entry.ts";
import { walkLog } from "../log/recovery/verify.ts";
import { type Configuration, voterIds } from "../raft/configuration.ts";
import { decodeConfiguration } from "../raft/configuration_codec.ts";
import { GROUP_ZERO } from "./group_set.ts";
import { readIdentity } from "./node_file.ts";
import {
  BASE_FILE_NAME,
  CHECKPOINT_FILE_NAME,
  loadState,
} from "../replica/stored/applied_state_file.ts";
import { toPendingEntry } from "../replica/stored/entries.ts";
import { StateFile } from "../replica/stored/state_file.ts";

/**
 * The state found in the data directory of a node that survived the loss of its
 * cluster.
 */
export interface Survivor extends NodeIdentity {
  readonly directory: string;
  /** The highest term that the node has seen. */
  readonly term: number;
  /** The index and term of the last readable entry. */
  readonly lastEntry: LogPoint;
  /** An index known to be committed. The real commit index may be higher. */
  readonly committedIndex: LogIndex;
  /** The latest membership in the log, committed or not. */
  readonly configuration: Configuration;
  /** The replicated state after applying every entry, committed or not. */
  readonly sections: Sections;
  /** A description of the damage found in the log, if any. */
  readonly damage: string | undefined;
}

/**
 * Reads the state in a data directory. Throws `not_found`, `corrupt`, or
 * `locked` if an agent is running.
 */
export function inspectNode(disk: Disk, directory: string): Survivor {
  const identity = disk.exists(directory)
    ? readIdentity({ disk, directory })
    : undefined;
  if (identity === undefined) {
    throw new ProglogError(
      "not_found",
      `Cannot find a node in ${directory}: it is not an agent's data directory`,
    );
  }
  const unlock = lockIfPresent(disk, directory);
  try {
    return {
      ...identity,
      directory,
      ...inspectReplica(disk, groupZeroDirectory(directory), directory),
    };
  } finally {
    unlock();
  }
}

/**
 * Locks a directory and returns a function that unlocks it. A directory without
 * a lock file, such as a copy, is not locked or modified.
 */
function lockIfPresent(disk: Disk, directory: string): () => void {
  const path = `${directory}/lock`;
  if (!disk.exists(path)) return () => undefined;
  const lock = disk.lock(path);
  return () => lock.release();
}

/** Returns the directory of the cluster's main Raft group, group 0. */
export function groupZeroDirectory(directory: string): string {
  return `${directory}/groups/${GROUP_ZERO}`;
}

/**
 * Reads the state in the directory of one replica, without locking it. Errors
 * name `directory`.
 */
export function inspectReplica(
  disk: Disk,
  groupDirectory: string,
  directory = groupDirectory,
): Omit<Survivor, "directory" | keyof NodeIdentity> {
  const raftState = StateFile.read(disk, groupDirectory);
  if (raftState === undefined) {
    throw new ProglogError(
      "not_found",
      `Cannot use ${directory}: its node never belonged to a cluster`,
    );
  }
  const startState = loadNewestState(disk, groupDirectory);
  const sections = new Sections({});
  sections.reset(startState.sections);
  let configuration = startState.configurations.at(-1)?.configuration;
  let lastEntry = startState.lastIncluded;
  let damage: string | undefined;
  for (
    const finding of walkLog(
      disk,
      `${groupDirectory}/log`,
      startState.lastIncluded.index,
    )
  ) {
    if (finding.kind === "segment") continue;
    if (finding.kind === "damage") {
      damage = `${finding.file} at byte ${finding.position}: ${finding.reason}`;
      // Damage in entries that the stored state already includes is harmless.
      if (lastEntry.index > startState.lastIncluded.index) break;
      continue;
    }
    const { entry } = finding;
    if (entry.index <= lastEntry.index) continue;
    if (entry.index !== lastEntry.index + 1) break;
    configuration = readConfiguration(entry) ?? configuration;
    sections.apply(toPendingEntry(entry));
    lastEntry = { index: entry.index, term: entry.term };
  }
  return {
    term: Math.max(raftState.hardState.term, lastEntry.term),
    lastEntry,
    committedIndex: logIndex(
      Math.max(raftState.commitHint, startState.lastIncluded.index),
    ),
    configuration: configuration ?? { members: [] },
    sections,
    damage,
  };
}

function readConfiguration({ kind, meta }: Entry): Configuration | undefined {
  return kind === "configuration" ? decodeConfiguration(meta) : undefined;
}

/** Returns the newest stored state, from which the log is replayed. */
function loadNewestState(disk: Disk, directory: string): AppliedState {
  const base = loadState(disk, { directory, name: BASE_FILE_NAME }) ??
    emptyState();
  try {
    const checkpoint = loadState(disk, {
      directory,
      name: CHECKPOINT_FILE_NAME,
    });
    const isNewer =
      (checkpoint?.lastIncluded.index ?? 0) > base.lastIncluded.index;
    return checkpoint !== undefined && isNewer ? checkpoint : base;
  } catch (error) {
    // The checkpoint only shortens the replay. Replaying from the base snapshot
    // gives the same result.
    if (isProglogError(error, "corrupt")) return base;
    throw error;
  }
}

/**
 * Returns the survivor with the most up-to-date log, which is the one that Raft
 * would elect.
 */
export function findMostUpToDate(survivors: readonly Survivor[]): Survivor {
  return survivors.reduce((best, survivor) =>
    survivor.lastEntry.term > best.lastEntry.term ||
      (survivor.lastEntry.term === best.lastEntry.term &&
        survivor.lastEntry.index > best.lastEntry.index)
      ? survivor
      : best
  );
}

/**
 * Reports whether the survivors are a majority of the latest configuration, in
 * which case no recovery is needed.
 */
export function hasQuorum(survivors: readonly Survivor[]): boolean {
  const voters = voterIds(findMostUpToDate(survivors).configuration);
  const ids = new Set(survivors.map(({ nodeId }) => nodeId));
  const presentVoters = voters.filter((id) => ids.has(id));
  return 2 * presentVoters.length > voters.length;
}
