/**
 * What shortens the next start and may be lost: a checkpoint of the applied
 * state now and then, and a hint of how far the log is committed.
 */
import type { AppliedState } from "../../cluster/applied_state.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import { isProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import { CHECKPOINT_NAME, saveState } from "./applied_state_file.ts";
import type { OpenEntries } from "./open_entries.ts";
import type { StateFile } from "./state_file.ts";
import type { ReplicaOptions } from "../types.ts";

/**
 * The state is written again after this many bytes of entries, and when members
 * have changed: an entry that names them may be damaged one day.
 */
const CHECKPOINT_BYTES_DEFAULT = 64 * 1024 * 1024;
const LOOK_INTERVAL_MS = 1_000;

export interface CheckpointsParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly openEntries: OpenEntries;
  readonly stateFile: StateFile;
  readonly replayedFrom: AppliedState;
  /** Something is missing from the applied state. */
  readonly repair: { readonly isIncomplete: boolean };
  readonly onFailure: (cause: unknown) => void;
}

export class Checkpoints {
  readonly #parts: CheckpointsParts;
  #writtenAtBytes = 0;
  /** Index of the last change of members in the last one; -1 before the first. */
  membersAt: number;
  #writing: Promise<void> | undefined;
  #hinted: LogIndex = logIndex(0);
  #cancelLook: (() => void) | undefined;

  constructor(parts: CheckpointsParts) {
    this.#parts = parts;
    this.membersAt = membersIn(parts.replayedFrom);
    this.#hinted = parts.openEntries.applied.index;
  }

  /** Writes what is due, now and once a second until `stop`. */
  look(): void {
    const { options: { scheduler } } = this.#parts;
    this.#tryHint();
    if (this.#isDue) this.#writing ??= this.#tryWrite();
    this.#cancelLook?.();
    this.#cancelLook = scheduler.after(LOOK_INTERVAL_MS, () => this.look());
  }

  /** Makes the hint of the commit index current and durable. */
  async syncHint(): Promise<void> {
    this.#tryHint();
    await this.#parts.stateFile.sync();
  }

  get #isDue(): boolean {
    const { openEntries, options } = this.#parts;
    const dueBytes = options.checkpointBytes ?? CHECKPOINT_BYTES_DEFAULT;
    return openEntries.appliedBytes - this.#writtenAtBytes >= dueBytes ||
      openEntries.membersAt > this.membersAt;
  }

  /**
   * Without room the next start is longer, nothing else. A failed sync is a failed
   * sync of the log: the node must end.
   */
  async #tryWrite(): Promise<void> {
    try {
      await this.#write();
    } catch (error) {
      if (!isProglogError(error, "disk_full")) this.#parts.onFailure(error);
    }
    this.#writing = undefined;
  }

  async stop(): Promise<void> {
    this.#cancelLook?.();
    await this.#writing;
  }

  /** At the orderly end. A full disk is no reason not to end. */
  async writeLast(): Promise<void> {
    try {
      await this.#write();
      this.#hint();
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
    }
  }

  /** Only what is durable here: it would outlive the entries otherwise. */
  async #write(): Promise<void> {
    const { options, log, openEntries, repair } = this.#parts;
    const { disk, directory } = options;
    if (repair.isIncomplete) return;
    const state = openEntries.checkpoint();
    this.#writtenAtBytes = openEntries.appliedBytes;
    this.membersAt = openEntries.membersAt;
    await log.sync();
    if (log.durableIndex < state.at.index) return;
    await saveState(disk, { directory, name: CHECKPOINT_NAME }, state);
  }

  /** Without room, which a copy-on-write file system needs here, it stays old. */
  #tryHint(): void {
    try {
      this.#hint();
    } catch (error) {
      if (!isProglogError(error, "disk_full")) this.#parts.onFailure(error);
    }
  }

  #hint(): void {
    const { log, openEntries, stateFile } = this.#parts;
    const index = Math.min(openEntries.applied.index, log.durableIndex);
    if (index <= this.#hinted) return;
    stateFile.hint(logIndex(index));
    this.#hinted = logIndex(index);
  }
}

function membersIn({ reason, configurations }: AppliedState): number {
  return reason === "checkpoint" ? configurations.at(-1)?.index ?? 0 : -1;
}
