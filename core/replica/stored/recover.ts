/**
 * Opens and closes a replica's files. Opening completes any operation that a
 * crash interrupted, and replays the log from the last checkpoint. Afterwards
 * the log starts at or before the base snapshot (the saved state that replaces
 * dropped entries) and includes every entry that this node knew to be
 * committed.
 */
import { type AppliedState, emptyState } from "../../cluster/applied_state.ts";
import { Sections } from "../../cluster/sections.ts";
import { makeDirectoryDurably } from "../../disk/directories.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { type LogIndex, logIndex, term } from "../../ids.ts";
import type { DamagedRange } from "../../log/damage.ts";
import { Log } from "../../log/log.ts";
import type { RecoveryReport } from "../../log/recovery/recovery.ts";
import type { TornTail } from "../../log/recovery/torn_tail.ts";
import type { NodeId } from "../../raft/configuration.ts";
import { isOverruled } from "../../raft/forced_elections.ts";
import type { HardState } from "../../raft/ready.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import { ManifestStore } from "../pack_store/manifest_store.ts";
import type { ReplicaOptions } from "../types.ts";
import {
  BASE_FILE_NAME,
  CHECKPOINT_FILE_NAME,
  loadState,
} from "./applied_state_file.ts";
import { PendingEntries } from "./pending_entries.ts";
import type { Checkpoints } from "./checkpoints.ts";
import { DiscardedEntries } from "./discarded_entries.ts";
import { toPendingEntry } from "./entries.ts";
import { ReplicaLogView, tryRead } from "./log_view.ts";
import { readEntries } from "./replay.ts";
import { SnapshotDecoder } from "./snapshot_decoder.ts";
import { SnapshotStore } from "./snapshot_store.ts";
import { StateCapture } from "./state_capture.ts";
import { StateFile, type StoredState } from "./state_file.ts";

/** The open files and the recovered state of a replica. */
export interface Recovered {
  readonly nodeId: NodeId;
  readonly hardState: HardState;
  readonly log: Log;
  readonly stateFile: StateFile;
  readonly view: ReplicaLogView;
  /**
   * The store of the base snapshot, which holds the state at the start of the
   * log.
   */
  readonly snapshots: SnapshotStore;
  readonly capture: StateCapture;
  readonly decoder: SnapshotDecoder;
  /** Paces the encoding, decoding and replay of the replicated state. */
  readonly slicer: TimeSlicer;
  /** The manifest of the packs that hold the live records before the log. */
  readonly manifests: ManifestStore;
  readonly discarded: DiscardedEntries;
  readonly pendingEntries: PendingEntries;
  /** The replicated state, as of the last applied entry. */
  readonly sections: Sections;
  readonly report: RecoveryReport;
  /**
   * The damaged ranges that could not be replayed. `sections` lacks their
   * effects.
   */
  readonly unreplayed: readonly DamagedRange[];
  /** The state from which the log was replayed. */
  readonly replayedFrom: AppliedState;
}

/**
 * Opens or creates a replica's files and recovers its state. Rejects with
 * `corrupt`, `locked`, `invalid_argument`, `disk_full` or `disk_failed`, and with
 * the error of `check`, which sees the replayed state before the manifests are opened.
 */
export async function recover(
  options: ReplicaOptions,
  check?: (replayed: Pick<Recovered, "sections" | "pendingEntries">) => void,
): Promise<Recovered> {
  const { disk, directory, fsync } = options;
  await makeDirectoryDurably(disk, directory);
  const found = StateFile.read(disk, directory);
  if (found === undefined) throwIfLogRequired(options);
  else checkIdentity(options, found);
  const { log, recovery } = await Log.open({
    disk,
    directory: `${directory}/log`,
    random: options.random,
    config: options.config,
    nodeBudget: options.memory?.budget,
    durableIndexMin: found?.commitHint ?? logIndex(0),
    canRepair: () => hasPeers(options),
    beforeTruncate: async (tail) => {
      if (found !== undefined) await recordTornTail(options, tail);
    },
  });
  try {
    // Read the state again, because a torn tail may have changed it.
    const stored = await withdrawOverruledHint(
      options,
      log,
      StateFile.read(disk, directory) ?? await createState(options, log),
    );
    const base = await openBase(options, log);
    if (log.lastIndex === 0) throwIfLogRequired(options);
    const replayed = replayLog(options, { log, base, stored });
    check?.(replayed);
    const manifests = await ManifestStore.open(
      { disk, directory, sections: replayed.sections },
      base.lastIncluded.index,
    );
    const slicer = options.timeSlicer;
    const snapshots = new SnapshotStore({
      ...options,
      log,
      slicer,
      base,
      pendingEntries: replayed.pendingEntries,
      sections: replayed.sections,
    });
    const parts = { options, log, slicer, snapshots, ...replayed };
    const discarded = new DiscardedEntries(parts);
    const stateFile = await StateFile.open(disk, { directory, fsync });
    const { nodeId } = stored;
    const hardState = reconcileHardState(stored.hardState, log);
    return {
      nodeId,
      hardState,
      log,
      stateFile,
      manifests,
      discarded,
      view: new ReplicaLogView(log, base, replayed.pendingEntries),
      snapshots,
      slicer,
      capture: new StateCapture(parts),
      decoder: new SnapshotDecoder(parts),
      ...replayed,
      report: recovery,
    };
  } catch (error) {
    await log.close().catch(() => undefined);
    throw error;
  }
}

/**
 * Reports whether the last saved configuration has other members, from which damaged
 * entries can be repaired. It returns false if that configuration is damaged too.
 */
function hasPeers({ disk, directory, nodeId }: ReplicaOptions): boolean {
  const state = tryRead(() =>
    loadState(disk, { directory, name: CHECKPOINT_FILE_NAME }) ??
      loadState(disk, { directory, name: BASE_FILE_NAME })
  );
  const members = state?.configurations.at(-1)?.configuration.members ?? [];
  return members.some(({ id }) => id !== nodeId);
}

/**
 * Reports a torn tail and, if it may hold acknowledged entries, makes the node
 * doubtful. That must be durable before the truncation destroys the evidence.
 */
async function recordTornTail(
  { disk, directory, fsync, watcher }: ReplicaOptions,
  tail: TornTail,
): Promise<void> {
  if (tail.mayHaveBeenDurable) {
    const memory = "doubtful";
    (await StateFile.open(disk, { directory, fsync, memory })).close();
  }
  watcher.truncatingTail?.(tail);
}

/**
 * Durably lowers the commit hint if a forced election has overruled its entry.
 * The node stopped when it learned of that, because it had applied the entry. It
 * now leaves the entry unapplied, so that it can save and truncate it.
 */
async function withdrawOverruledHint(
  { disk, directory, fsync }: ReplicaOptions,
  log: Log,
  stored: StoredState,
): Promise<StoredState> {
  const { commitHint: index, savedCommitIndex, hardState } = stored;
  if (hardState.forcedElections === undefined) return stored;
  const term = tryRead(() => log.termAt(index));
  if (term === undefined) return stored;
  if (!isOverruled({ index, term }, hardState.forcedElections)) return stored;
  const stateFile = await StateFile.open(disk, { directory, fsync });
  try {
    stateFile.writeCommitHint(savedCommitIndex);
    await stateFile.sync();
  } finally {
    stateFile.close();
  }
  return { ...stored, commitHint: savedCommitIndex };
}

/**
 * Creates the state file of a new replica. Throws if a log exists, because a
 * node that lost its vote could vote twice in a term.
 */
async function createState(
  options: ReplicaOptions,
  log: Log,
): Promise<StoredState> {
  const { disk, directory, nodeId } = options;
  if (log.lastIndex > 0) {
    throw new ProglogError(
      "corrupt",
      `Cannot open ${directory}: it holds a log and the file with its term and vote is missing`,
      { details: { file: `${directory}/state`, kind: "state_missing" } },
    );
  }
  await StateFile.create(disk, { directory, nodeId });
  const hardState: HardState = {
    term: term(0),
    votedFor: undefined,
    memory: "whole",
  };
  const none = logIndex(0);
  return { nodeId, hardState, commitHint: none, savedCommitIndex: none };
}

/**
 * Throws if the node belongs to a cluster and its log should therefore exist. A
 * node that lost its vote could vote twice in a term.
 */
function throwIfLogRequired(
  { directory, nodeId, history }: ReplicaOptions,
): void {
  if (history !== "kept") return;
  throw new ProglogError(
    "corrupt",
    `Cannot start node ${nodeId}: it belongs to a cluster and its log in ${directory} is missing; restore the log, or move the data directory away and let the node rejoin with an empty one`,
    { details: { file: directory, kind: "log_files" } },
  );
}

function checkIdentity(options: ReplicaOptions, stored: StoredState): void {
  const { nodeId, directory } = options;
  if (nodeId === stored.nodeId) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot open ${directory} as node ${nodeId}: it belongs to node ${stored.nodeId}`,
  );
}

/**
 * Loads the base snapshot, and completes any interrupted reset or drop of
 * segments.
 */
async function openBase(
  { disk, directory }: ReplicaOptions,
  log: Log,
): Promise<AppliedState> {
  const base = loadState(disk, { directory, name: BASE_FILE_NAME }) ??
    emptyState();
  const { index } = base.lastIncluded;
  if (base.reason === "reset" && log.startPoint.index < index) {
    await log.resetTo(base.lastIncluded);
  }
  if (log.startPoint.index <= index && index <= log.lastIndex) {
    await log.dropBefore(logIndex(index + 1));
    return base;
  }
  throw new ProglogError(
    "corrupt",
    `Cannot open ${directory}: its base is at entry ${index} and its log has ${log.firstIndex} to ${log.lastIndex}`,
    { details: { file: `${directory}/${BASE_FILE_NAME}` } },
  );
}

/** The files from which the replicated state is recovered. */
interface FoundFiles {
  readonly log: Log;
  readonly base: AppliedState;
  readonly stored: StoredState;
}

/**
 * Replays the log after the checkpoint, skipping damaged ranges, and applies
 * the entries known to be committed.
 */
function replayLog(
  options: ReplicaOptions,
  found: FoundFiles,
): Pick<
  Recovered,
  "pendingEntries" | "sections" | "unreplayed" | "replayedFrom"
> {
  const { log, base, stored: { commitHint } } = found;
  const replayedFrom = loadCheckpoint(options, found) ?? base;
  const sections = new Sections(options);
  const pendingEntries = new PendingEntries(replayedFrom, sections);
  const from = logIndex(pendingEntries.applied.index + 1);
  const unreplayed: DamagedRange[] = [];
  // Apply during the scan, so that a long log is not held in memory.
  const commitTo = (index: LogIndex) => {
    if (index <= commitHint) pendingEntries.commitTo(index);
  };
  // This node may hold the only copy of an uncommitted entry, so it must know
  // of damaged records there before it campaigns.
  readEntries(
    log,
    { from, verifyFrom: logIndex(commitHint + 1) },
    {
      onEntry: (entry) => {
        pendingEntries.append(toPendingEntry(entry));
        commitTo(entry.index);
      },
      onDamage: (range) => {
        unreplayed.push(range);
        pendingEntries.appendDamaged(range, log.findEndOffsets(range));
        commitTo(range.lastIndex);
      },
    },
  );
  return { pendingEntries, sections, unreplayed, replayedFrom };
}

/**
 * Returns the checkpoint, or undefined if it is missing, damaged, outside the
 * log or overruled. An unusable checkpoint is deleted.
 */
function loadCheckpoint(
  { disk, directory }: ReplicaOptions,
  { log, base, stored: { hardState } }: FoundFiles,
): AppliedState | undefined {
  const file = { directory, name: CHECKPOINT_FILE_NAME };
  try {
    const state = loadState(disk, file);
    if (state === undefined) return undefined;
    const { index } = state.lastIncluded;
    const isInLog = index >= base.lastIncluded.index && index <= log.lastIndex;
    if (
      isInLog && !isOverruled(state.lastIncluded, hardState.forcedElections)
    ) {
      return state;
    }
  } catch (error) {
    if (!isProglogError(error, "corrupt")) throw error;
  }
  // Delete the checkpoint, or it could appear valid once the log grows past it
  // with different entries.
  disk.remove(`${directory}/${CHECKPOINT_FILE_NAME}`);
  return undefined;
}

/**
 * Returns the hard state, advanced to the log's last term if necessary. Entries
 * can become durable before their term does.
 */
function reconcileHardState(stored: HardState, log: Log): HardState {
  if (log.lastTerm <= stored.term) return stored;
  return { ...stored, term: log.lastTerm, votedFor: undefined };
}

/**
 * Closes a replica's files. A clean shutdown syncs the log regardless of the
 * fsync policy. On a full disk the clean shutdown may go unrecorded, which only
 * makes the next startup slower.
 */
export async function closeFiles(
  { log, stateFile }: Pick<Recovered, "log" | "stateFile">,
  checkpoints: Checkpoints,
  { hasFailed }: { readonly hasFailed: boolean },
): Promise<void> {
  try {
    await checkpoints.stop();
    if (!hasFailed) await checkpoints.writeFinal();
  } finally {
    await syncAndClose({ log, stateFile }, hasFailed);
  }
}

async function syncAndClose(
  { log, stateFile }: Pick<Recovered, "log" | "stateFile">,
  hasFailed: boolean,
): Promise<void> {
  try {
    if (!hasFailed) await syncFiles({ log, stateFile });
  } finally {
    // This has no effect after a clean shutdown.
    stateFile.distrustCache();
    stateFile.close();
    await log.close().catch(ignoreDiskFull);
  }
}

async function syncFiles(
  { log, stateFile }: Pick<Recovered, "log" | "stateFile">,
): Promise<void> {
  try {
    await log.sync();
    await stateFile.markCleanShutdown();
  } catch (error) {
    ignoreDiskFull(error);
  }
}

function ignoreDiskFull(error: unknown): void {
  if (!isProglogError(error, "disk_full")) throw error;
}
