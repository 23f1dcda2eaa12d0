/**
 * Periodically saves a checkpoint of the applied state and a hint of the commit
 * index. Both speed up the next startup, and the log can be recovered without
 * them.
 */
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import { isProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import type { Task, TaskScheduler } from "../tasks/scheduler.ts";
import { CHECKPOINT_FILE_NAME, saveState } from "./applied_state_file.ts";
import type { PendingEntries } from "./pending_entries.ts";
import type { StateCapture } from "./state_capture.ts";
import type { StateFile } from "./state_file.ts";
import type { ReplicaOptions } from "../types.ts";

/**
 * The default number of entry bytes between checkpoints. A membership change
 * also triggers a checkpoint, in case its entry is damaged later.
 */
const CHECKPOINT_BYTES_DEFAULT = 64 * 1024 * 1024;
/**
 * The entry bytes that are replayed in the time of decoding one byte of the state,
 * and the fixed cost of an entry in those bytes. Both are approximate.
 */
const STATE_BYTE_COST = 32;
const ENTRY_COST = 2_048;
/** The interval at which the hint, and a checkpoint if one is due, is written. */
const INTERVAL_MS = 1_000;

/** The dependencies of `Checkpoints`. */
export interface CheckpointsParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly slicer: TimeSlicer;
  readonly capture: StateCapture;
  readonly sections: Sections;
  readonly pendingEntries: PendingEntries;
  readonly stateFile: StateFile;
  readonly replayedFrom: AppliedState;
  /**
   * The repair status: whether the applied state lacks the effects of damaged
   * entries.
   */
  readonly repair: { readonly isIncomplete: boolean };
  readonly tasks: TaskScheduler;
  readonly onFailure: (cause: unknown) => void;
}

/** Writes the checkpoints and commit hints of a replica. */
export class Checkpoints {
  readonly #parts: CheckpointsParts;
  /** The total size of the applied entries at the last checkpoint. */
  #appliedBytesAtCheckpoint = 0;
  /** The applied index at the last checkpoint. */
  #indexAtCheckpoint: LogIndex;
  /**
   * The index of the latest configuration in the last checkpoint, or -1 if
   * there is no checkpoint.
   */
  #configurationIndex: number;
  /** The last erasure that a checkpoint of this process has covered, or 0. */
  #erasureIndex = 0;
  /** The commit index that was last written as the hint. */
  #hintedIndex: LogIndex = logIndex(0);
  /** The task of the hint. It is separate, so that it waits for no checkpoint. */
  readonly #hintTask: Task;
  readonly #checkpointTask: Task;

  constructor(parts: CheckpointsParts) {
    this.#parts = parts;
    this.#configurationIndex = getCheckpointedConfigurationIndex(
      parts.replayedFrom,
    );
    this.#indexAtCheckpoint = parts.replayedFrom.lastIncluded.index;
    this.#hintedIndex = parts.pendingEntries.applied.index;
    this.#hintTask = parts.tasks.add({
      name: "commit hint",
      run: () => this.#tryWriteHint(),
      getIntervalMs: () => INTERVAL_MS,
    });
    this.#checkpointTask = parts.tasks.add({
      name: "checkpoint",
      isDue: () => this.#isCheckpointDue,
      run: () => this.#tryWriteCheckpoint(),
      getIntervalMs: () => INTERVAL_MS,
    });
  }

  /** Writes a checkpoint early if a membership change has been applied. */
  pollIfMembershipChanged(): void {
    if (!this.#hasMembershipChanged) return;
    this.#hintTask.run();
    this.#checkpointTask.run();
  }

  /**
   * Syncs the applied entries, regardless of the fsync policy, and saves the
   * commit index, so that a restart applies them at once. It must precede the removal of
   * anything that those entries made obsolete. Resolves to whether it succeeded.
   */
  async syncApplied(): Promise<boolean> {
    const { log, pendingEntries, stateFile } = this.#parts;
    const { index } = pendingEntries.applied;
    if (log.durableIndex < index) await log.sync();
    if (log.durableIndex < index) return false;
    this.#tryWriteHint();
    try {
      await stateFile.saveCommitIndex(index);
    } catch (error) {
      // A full copy-on-write file system rejects the write until the caller has
      // freed space.
      if (!isProglogError(error, "disk_full")) throw error;
    }
    return true;
  }

  /** Replaces a checkpoint that may have erased records, and resolves to whether none remains. */
  async erase(): Promise<boolean> {
    if (this.#mayHoldErasedRecords) await this.#checkpointTask.run();
    return !this.#mayHoldErasedRecords;
  }

  get #isCheckpointDue(): boolean {
    return this.#isReplayLong || this.#hasMembershipChanged ||
      this.#mayHoldErasedRecords;
  }

  /**
   * Whether enough entries have been applied since the last checkpoint. A large state
   * waits until they would take as long to replay as it takes to decode, so that the
   * cost of checkpoints per entry does not grow with the state.
   */
  get #isReplayLong(): boolean {
    const { pendingEntries, options, capture } = this.#parts;
    const bytes = pendingEntries.appliedBytes - this.#appliedBytesAtCheckpoint;
    const count = pendingEntries.applied.index - this.#indexAtCheckpoint;
    if (options.checkpointBytes !== undefined) {
      return bytes >= options.checkpointBytes;
    }
    return bytes >= CHECKPOINT_BYTES_DEFAULT &&
      bytes + count * ENTRY_COST >= capture.sizeBytes * STATE_BYTE_COST;
  }

  /** Whether the checkpoint may have records of atomic writes that must be erased. */
  get #mayHoldErasedRecords(): boolean {
    const { atomicWrites, storage } = this.#parts.sections;
    return atomicWrites.isInUse && storage.erasure.index > this.#erasureIndex;
  }

  get #hasMembershipChanged(): boolean {
    const { configurationIndex } = this.#parts.pendingEntries;
    return configurationIndex > this.#configurationIndex;
  }

  /**
   * Writes a checkpoint. A full disk only makes the next startup slower. Any
   * other error may be a failed sync of the log, which is fatal.
   */
  async #tryWriteCheckpoint(): Promise<void> {
    try {
      await this.#writeCheckpoint();
    } catch (error) {
      // The checkpoint remains due if the state cannot be captured at the moment.
      if (isProglogError(error, "unavailable")) return;
      if (!isProglogError(error, "disk_full")) throw error;
    }
  }

  /** Stops the tasks and waits for the checkpoint being written. */
  async stop(): Promise<void> {
    await Promise.all([this.#hintTask.stop(), this.#checkpointTask.stop()]);
  }

  /**
   * Writes a final checkpoint and hint during a clean shutdown. Ignores a full
   * disk.
   */
  async writeFinal(): Promise<void> {
    const { pendingEntries, repair } = this.#parts;
    try {
      if (!repair.isIncomplete) await this.#save(pendingEntries.checkpoint());
      this.#writeHint();
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
    }
  }

  async #writeCheckpoint(): Promise<void> {
    const { pendingEntries, sections, capture, repair, slicer } = this.#parts;
    if (repair.isIncomplete) return;
    const { state, observed } = await capture.take(() => ({
      isIncomplete: repair.isIncomplete,
      erasureIndex: sections.storage.erasure.index,
      appliedBytes: pendingEntries.appliedBytes,
      configurationIndex: pendingEntries.configurationIndex,
    }));
    if (observed.isIncomplete) return;
    this.#indexAtCheckpoint = state.lastIncluded.index;
    this.#appliedBytesAtCheckpoint = observed.appliedBytes;
    this.#configurationIndex = observed.configurationIndex;
    if (await this.#save(state, slicer)) {
      this.#erasureIndex = observed.erasureIndex;
    }
  }

  /**
   * Syncs the log, saves a checkpoint, and resolves to whether it did. A checkpoint
   * must not cover entries that are not durable, or it could outlive them.
   */
  async #save(state: AppliedState, slicer?: TimeSlicer): Promise<boolean> {
    const { options: { disk, directory }, log } = this.#parts;
    await log.sync();
    if (log.durableIndex < state.lastIncluded.index) return false;
    const file = { directory, name: CHECKPOINT_FILE_NAME, slicer };
    await saveState(disk, file, state);
    return true;
  }

  /**
   * Updates the hint. On a full copy-on-write file system even this in-place
   * write fails, and the old hint remains.
   */
  #tryWriteHint(): void {
    try {
      this.#writeHint();
    } catch (error) {
      if (!isProglogError(error, "disk_full")) this.#parts.onFailure(error);
    }
  }

  #writeHint(): void {
    const { log, pendingEntries, stateFile } = this.#parts;
    const index = Math.min(pendingEntries.applied.index, log.durableIndex);
    if (index <= this.#hintedIndex) return;
    stateFile.writeCommitHint(logIndex(index));
    this.#hintedIndex = logIndex(index);
  }
}

function getCheckpointedConfigurationIndex(
  { reason, configurations }: AppliedState,
): number {
  return reason === "checkpoint" ? configurations.at(-1)?.index ?? 0 : -1;
}
