/**
 * The term and vote of a replica, and its identity, on disk. Two slots in one
 * file of fixed size, written in place: a vote needs no free space. Beside them
 * lies a hint, which is synced only before segments are dropped.
 *
 *        0   slot      4096   the same slot again      8192   hint
 *
 * core/cluster/state_slot.ts draws both. Permanent.
 *
 * Invariants, for no vote to be given twice whatever one damage hits:
 * 1. Both slots have the state, durably, before anything is promised by it.
 * 2. They are never written at once: a crash tears one of them at most.
 * So one whole slot is as new as the last promise, and an older state is read
 * only where nobody was promised the newer one.
 */
import { allocateWindow } from "../../bytes.ts";
import { replaceFileDurably } from "../../directories.ts";
import type { Disk, DiskFile } from "../../env.ts";
import {
  decodeHint,
  decodeSlot,
  encodeHint,
  encodeSlot,
  HINT_BYTES,
  otherSlotVersion,
  type Slot,
  SLOT_BYTES,
  SLOT_MAGIC,
} from "../../cluster/state_slot.ts";
import { ProglogError } from "../../errors.ts";
import { unsupportedVersionError } from "../../format_version.ts";
import { type LogIndex, logIndex, type Term, term } from "../../ids.ts";
import { oneAtATime } from "../../log/log_writer.ts";
import type { NodeId } from "../../raft/configuration.ts";
import { COUNT_MAX } from "../../raft/codec.ts";
import type { HardState } from "../../raft/ready.ts";
import type { FsyncPolicy } from "../fsync.ts";

const FILE_NAME = "state";
const SLOT_POSITIONS = [0, 4096] as const;
const HINT_POSITION = 8192;
const FILE_BYTES = 12_288;

/** What a state file says, without opening it for writing. */
export interface StoredState {
  readonly nodeId: NodeId;
  readonly hardState: HardState;
  /** Entries up to here were committed, and durable on this node; 0: unknown. */
  readonly commitHint: LogIndex;
}

export class StateFile {
  /** Makes all earlier writes durable. Rejects with `disk_failed`. */
  readonly sync: () => Promise<void> = oneAtATime(() => this.#file.sync());
  readonly #file: DiskFile;
  readonly #nodeId: NodeId;
  #isUnsynced: boolean;
  #generation: number;
  #hardState: HardState;

  private constructor(file: DiskFile, slot: Slot) {
    this.#file = file;
    this.#nodeId = slot.nodeId;
    this.#isUnsynced = slot.isUnsynced;
    this.#generation = slot.generation;
    this.#hardState = slot;
  }

  /** Undefined where there is no file. Throws `corrupt`. */
  static read(disk: Disk, directory: string): StoredState | undefined {
    const path = `${directory}/${FILE_NAME}`;
    if (!disk.exists(path)) return undefined;
    const file = disk.open(path, "existing");
    try {
      const { slot } = readSlots(file, path);
      const commitHint = logIndex(readHint(file));
      const { nodeId, term, votedFor } = slot;
      checkTerm(path, term);
      const memory = memoryOf(slot);
      return { nodeId, hardState: { term, votedFor, memory }, commitHint };
    } finally {
      file.close();
    }
  }

  /** Makes the file of a new replica, durably. */
  static async create(
    disk: Disk,
    options: { readonly directory: string; readonly nodeId: NodeId },
  ): Promise<void> {
    const { bytes } = allocateWindow(FILE_BYTES);
    const slot = encodeSlot({
      generation: 1,
      nodeId: options.nodeId,
      term: term(0),
      votedFor: undefined,
      memory: "whole",
      isUnsynced: false,
    });
    for (const position of SLOT_POSITIONS) bytes.set(slot, position);
    const path = `${options.directory}/${FILE_NAME}`;
    await replaceFileDurably(disk, path, bytes);
  }

  /**
   * Opens for writing, and makes both slots equal, durably: from now on they say
   * whether what is acknowledged will be synced.
   */
  static async open(
    disk: Disk,
    options: { readonly directory: string; readonly fsync: FsyncPolicy },
  ): Promise<StateFile> {
    const path = `${options.directory}/${FILE_NAME}`;
    const file = disk.open(path, "existing");
    try {
      const { slot, position } = readSlots(file, path);
      const memory = memoryOf(slot);
      const isUnsynced = options.fsync.kind !== "always";
      const state = new StateFile(file, { ...slot, isUnsynced });
      // The slot that was read stays as it is until the other one is whole.
      const others = SLOT_POSITIONS.filter((other) => other !== position);
      await state.#write({ ...slot, memory }, [...others, position]);
      return state;
    } catch (error) {
      file.close();
      throw error;
    }
  }

  /**
   * Resolves when the hard state is durable, twice. One call at a time. Rejects
   * with `disk_failed`; nobody knows then what is on the device.
   */
  async save(hardState: HardState): Promise<void> {
    await this.#write(hardState, SLOT_POSITIONS);
  }

  /** The log was synced and closed in order: nothing can be missing. */
  async synced(): Promise<void> {
    if (!this.#isUnsynced) return;
    this.#isUnsynced = false;
    await this.#write(this.#hardState, SLOT_POSITIONS);
  }

  /** One slot after the other, in this order. */
  async #write(
    { term, votedFor, memory }: HardState,
    positions: readonly number[],
  ): Promise<void> {
    this.#generation += 1;
    this.#hardState = { term, votedFor, memory };
    const slot = encodeSlot({
      generation: this.#generation,
      nodeId: this.#nodeId,
      term,
      votedFor,
      memory,
      isUnsynced: this.#isUnsynced,
    });
    for (const position of positions) {
      this.#file.writeAt(slot, position);
      await this.sync();
    }
  }

  /** Notes, without a sync, what is committed and durable on this node. */
  hint(commitIndex: LogIndex): void {
    this.#file.writeAt(encodeHint(commitIndex), HINT_POSITION);
  }

  close(): void {
    this.#file.close();
  }
}

function memoryOf({ memory, isUnsynced }: Slot): HardState["memory"] {
  return isUnsynced ? "doubtful" : memory;
}

/** No count of elections leads there: what wrote it was no node of ours. */
function checkTerm(path: string, term: Term): void {
  if (term <= COUNT_MAX) return;
  throw new ProglogError(
    "corrupt",
    `Cannot use the term ${term} of ${path}: terms end at ${COUNT_MAX}; start this node with an empty data directory, and it joins the others as a new one`,
    { details: { file: path, term } },
  );
}

/** The newer of the slots, the first where they are equal; when one is damaged, the other. */
function readSlots(
  file: DiskFile,
  path: string,
): { readonly slot: Slot; readonly position: number } {
  const windows = SLOT_POSITIONS.map((position) => {
    const window = allocateWindow(SLOT_BYTES);
    file.readAt(window.bytes, position);
    return { window, position };
  });
  const [first, second] = windows.flatMap(({ window, position }) => {
    const slot = decodeSlot(window);
    return slot === undefined ? [] : [{ slot, position }];
  });
  if (first === undefined) {
    for (const { window } of windows) {
      const found = otherSlotVersion(window);
      if (found === undefined) continue;
      throw unsupportedVersionError(path, { found, magic: SLOT_MAGIC });
    }
    throw new ProglogError(
      "corrupt",
      `Cannot read ${path}: both copies of the term and vote are damaged`,
      { details: { file: path, position: 0 } },
    );
  }
  return second !== undefined && second.slot.generation > first.slot.generation
    ? second
    : first;
}

function readHint(file: DiskFile): number {
  const window = allocateWindow(HINT_BYTES);
  file.readAt(window.bytes, HINT_POSITION);
  return decodeHint(window);
}
