/**
 * What the data directory of a stopped agent holds, for operators who choose the
 * node to recover from. It only reads.
 */
import { emptyState } from "../cluster/applied_state.ts";
import type { AppliedState } from "../cluster/applied_state.ts";
import type { NodeIdentity } from "../cluster/node_identity.ts";
import { Sections } from "../cluster/sections.ts";
import type { Disk } from "../env.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import { type LogIndex, logIndex, type LogPoint } from "../ids.ts";
import type { Entry } from "../log/entry.ts";
import { walkLog } from "../log/verify.ts";
import { type Configuration, voterIds } from "../raft/configuration.ts";
import { decodeConfiguration } from "../raft/configuration_codec.ts";
import { GROUP_ZERO } from "./group_set.ts";
import { readIdentity } from "./node_file.ts";
import {
  BASE_NAME,
  CHECKPOINT_NAME,
  loadState,
} from "../replica/stored/applied_state_file.ts";
import { toPendingEntry } from "../replica/stored/entries.ts";
import { StateFile } from "../replica/stored/state_file.ts";

export interface Survivor extends NodeIdentity {
  readonly directory: string;
  /** The highest that it knows, voted in or not. */
  readonly term: number;
  readonly last: LogPoint;
  /** Surely committed; more may be. */
  readonly committedIndex: LogIndex;
  readonly configuration: Configuration;
  /** As if all that is in its log were committed. */
  readonly sections: Sections;
  /** Why nothing behind `last` can be read; undefined at a clean end. */
  readonly damage: string | undefined;
}

/** Throws `not_found`, `locked` while an agent runs, and `corrupt`. */
export function lookAt(disk: Disk, directory: string): Survivor {
  const identity = disk.exists(directory)
    ? readIdentity({ disk, directory })
    : undefined;
  if (identity === undefined) {
    throw new ProglogError(
      "not_found",
      `Cannot find a node in ${directory}: it is no data directory of an agent`,
    );
  }
  const release = lockIn(disk, directory);
  try {
    return { ...identity, directory, ...lookAtGroup(disk, directory) };
  } finally {
    release();
  }
}

/** A copy may have no lock file, and gets none. */
function lockIn(disk: Disk, directory: string): () => void {
  const path = `${directory}/lock`;
  if (!disk.exists(path)) return () => undefined;
  const lock = disk.lock(path);
  return () => lock.release();
}

export function groupDirectoryOf(directory: string): string {
  return `${directory}/groups/${GROUP_ZERO}`;
}

function lookAtGroup(
  disk: Disk,
  directory: string,
): Omit<Survivor, "directory" | keyof NodeIdentity> {
  const group = groupDirectoryOf(directory);
  const stored = StateFile.read(disk, group);
  if (stored === undefined) {
    throw new ProglogError(
      "not_found",
      `Cannot use ${directory}: its node never belonged to a cluster`,
    );
  }
  const from = startOf(disk, group);
  const sections = new Sections({});
  sections.reset(from.sections);
  let configuration = from.configurations.at(-1)?.configuration;
  let last = from.at;
  let damage: string | undefined;
  for (const finding of walkLog(disk, `${group}/log`, from.at.index)) {
    if (finding.kind === "segment") continue;
    if (finding.kind === "damage") {
      damage = `${finding.file} at byte ${finding.position}: ${finding.reason}`;
      // Before the start it changes nothing that is read here.
      if (last.index > from.at.index) break;
      continue;
    }
    const { entry } = finding;
    if (entry.index <= last.index) continue;
    if (entry.index !== last.index + 1) break;
    configuration = configurationIn(entry) ?? configuration;
    sections.apply(toPendingEntry(entry));
    last = { index: entry.index, term: entry.term };
  }
  return {
    term: Math.max(stored.hardState.term, last.term),
    last,
    committedIndex: logIndex(Math.max(stored.commitHint, from.at.index)),
    configuration: configuration ?? { members: [] },
    sections,
    damage,
  };
}

function configurationIn({ kind, meta }: Entry): Configuration | undefined {
  return kind === "configuration" ? decodeConfiguration(meta) : undefined;
}

/** The newest state that is stored: the entries behind it are read. */
function startOf(disk: Disk, directory: string): AppliedState {
  const base = loadState(disk, { directory, name: BASE_NAME }) ?? emptyState();
  try {
    const checkpoint = loadState(disk, { directory, name: CHECKPOINT_NAME });
    const isNewer = (checkpoint?.at.index ?? 0) > base.at.index;
    return checkpoint !== undefined && isNewer ? checkpoint : base;
  } catch (error) {
    // A cache: the log tells the same.
    if (isProglogError(error, "corrupt")) return base;
    throw error;
  }
}

/** The node that Raft would elect: no committed entry is only on another node. */
export function furthestOf(survivors: readonly Survivor[]): Survivor {
  return survivors.reduce((best, one) =>
    one.last.term > best.last.term ||
      (one.last.term === best.last.term && one.last.index > best.last.index)
      ? one
      : best
  );
}

/** Whether these nodes can go on as they are, by the newest configuration. */
export function areMajority(survivors: readonly Survivor[]): boolean {
  const voters = voterIds(furthestOf(survivors).configuration);
  const ids = new Set(survivors.map(({ nodeId }) => nodeId));
  const present = voters.filter((id) => ids.has(id));
  return 2 * present.length > voters.length;
}
