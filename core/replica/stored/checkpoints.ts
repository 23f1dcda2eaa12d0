/**
 * Periodically saves a checkpoint of the applied state and a hint of the commit
 * index. Both speed up the next startup, and the log can be recovered without
 * them.
 */
import type { AppliedState } from "../../cluster/applied_state.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import { isProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import { CHECKPOINT_NAME, saveState } from "./applied_state_file.ts";
import type { PendingEntries } from "./pending_entries.ts";
import type { StateFile } from "./state_file.ts";
import type { ReplicaOptions } from "../types.ts";

/**
 * The default number of entry bytes between checkpoints. A membership change
 * also triggers a checkpoint, in case its entry is damaged later.
 */
const CHECKPOINT_BYTES_DEFAULT = 64 * 1024 * 1024;
const POLL_INTERVAL_MS = 1_000;

/** The dependencies of `Checkpoints`. */
export interface CheckpointsParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly pendingEntries: PendingEntries;
  readonly stateFile: StateFile;
  readonly replayedFrom: AppliedState;
  /** Tells whether the applied state lacks the effects of damaged entries. */
  readonly repair: { readonly isIncomplete: boolean };
  readonly onFailure: (cause: unknown) => void;
}

/** Writes the checkpoints and commit hints of a replica. */
export class Checkpoints {
  readonly #parts: CheckpointsParts;
  #writtenAtBytes = 0;
  /**
   * The index of the latest configuration in the last checkpoint, or -1 if
   * there is no checkpoint.
   */
  #configurationIndex: number;
  #writing: Promise<void> | undefined;
  #hinted: LogIndex = logIndex(0);
  #cancelPoll: (() => void) | undefined;

  constructor(parts: CheckpointsParts) {
    this.#parts = parts;
    this.#configurationIndex = checkpointedConfigurationIndex(
      parts.replayedFrom,
    );
    this.#hinted = parts.pendingEntries.applied.index;
  }

  /**
   * Writes the hint and any checkpoint that is due, now and then every second
   * until `stop`.
   */
  poll(): void {
    const { options: { scheduler } } = this.#parts;
    this.#tryHint();
    if (this.#isDue) this.#writing ??= this.#tryWrite();
    this.#cancelPoll?.();
    this.#cancelPoll = scheduler.after(POLL_INTERVAL_MS, () => this.poll());
  }

  /** Writes a checkpoint early if a membership change has been applied. */
  pollIfMembershipChanged(): void {
    if (this.#hasMembershipChanged) this.poll();
  }

  /** Updates the commit hint and syncs it. */
  async syncHint(): Promise<void> {
    this.#tryHint();
    await this.#parts.stateFile.sync();
  }

  get #isDue(): boolean {
    const { pendingEntries, options } = this.#parts;
    const dueBytes = options.checkpointBytes ?? CHECKPOINT_BYTES_DEFAULT;
    return pendingEntries.appliedBytes - this.#writtenAtBytes >= dueBytes ||
      this.#hasMembershipChanged;
  }

  get #hasMembershipChanged(): boolean {
    const { configurationIndex } = this.#parts.pendingEntries;
    return configurationIndex > this.#configurationIndex;
  }

  /**
   * Writes a checkpoint. A full disk only makes the next startup slower. Any
   * other error may be a failed sync of the log, which is fatal.
   */
  async #tryWrite(): Promise<void> {
    try {
      await this.#write();
    } catch (error) {
      if (!isProglogError(error, "disk_full")) this.#parts.onFailure(error);
    }
    this.#writing = undefined;
  }

  /** Stops the timer and waits for the checkpoint being written. */
  async stop(): Promise<void> {
    this.#cancelPoll?.();
    await this.#writing;
  }

  /**
   * Writes a final checkpoint and hint during a clean shutdown. Ignores a full
   * disk.
   */
  async writeLast(): Promise<void> {
    try {
      await this.#write();
      this.#hint();
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
    }
  }

  /**
   * Syncs the log and saves a checkpoint. A checkpoint must not cover entries
   * that are not durable, or it could outlive them.
   */
  async #write(): Promise<void> {
    const { options, log, pendingEntries, repair } = this.#parts;
    const { disk, directory } = options;
    if (repair.isIncomplete) return;
    const state = pendingEntries.checkpoint();
    this.#writtenAtBytes = pendingEntries.appliedBytes;
    this.#configurationIndex = pendingEntries.configurationIndex;
    await log.sync();
    if (log.durableIndex < state.lastIncluded.index) return;
    await saveState(disk, { directory, name: CHECKPOINT_NAME }, state);
  }

  /**
   * Updates the hint. On a full copy-on-write file system even this in-place
   * write fails, and the old hint remains.
   */
  #tryHint(): void {
    try {
      this.#hint();
    } catch (error) {
      if (!isProglogError(error, "disk_full")) this.#parts.onFailure(error);
    }
  }

  #hint(): void {
    const { log, pendingEntries, stateFile } = this.#parts;
    const index = Math.min(pendingEntries.applied.index, log.durableIndex);
    if (index <= this.#hinted) return;
    stateFile.hint(logIndex(index));
    this.#hinted = logIndex(index);
  }
}

function checkpointedConfigurationIndex(
  { reason, configurations }: AppliedState,
): number {
  return reason === "checkpoint" ? configurations.at(-1)?.index ?? 0 : -1;
}
