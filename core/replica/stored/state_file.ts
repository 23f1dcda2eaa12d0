/**
 * Stores a replica's identity, term and vote. The file has a fixed size and is
 * written in place, so voting needs no free disk space. It holds two copies
 * (slots) of the state, and a commit hint: a lower bound on the commit index,
 * which is overwritten without a sync. A crash can tear the hint, so a commit
 * index that must survive is saved in the slots.
 *
 *        0   slot      4096   second copy of the slot      8192   hint
 *     8704   cache ID: 256 bytes of UTF-8, padded with zeros
 *
 * core/cluster/state_slot.ts defines the first two layouts. The format is
 * permanent. A run that acknowledges unsynced entries writes `Disk.cacheId`. If
 * the next run finds the same ID, only the process has ended, and nothing is lost.
 *
 * These invariants prevent a double vote after any single fault:
 * 1. Both slots are durable before any message depends on the state.
 * 2. The slots are written one at a time, so a crash tears at most one.
 *
 * Any intact slot is therefore at least as new as the last state that a peer
 * saw.
 */
import { assert } from "../../assert.ts";
import { allocateWindow } from "../../bytes/bytes.ts";
import { replaceFileDurably, withFile } from "../../disk/directories.ts";
import type { Disk, DiskFile } from "../../env.ts";
import {
  decodeHint,
  decodeSlot,
  detectOtherSlotVersion,
  encodeHint,
  encodeSlot,
  HINT_BYTES,
  type Slot,
  SLOT_BYTES,
  SLOT_MAGIC,
} from "../../cluster/state_slot.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { unsupportedVersionError } from "../../bytes/format_version.ts";
import { type LogIndex, logIndex, type Term, term } from "../../ids.ts";
import { coalesceCalls } from "../../log/log_writer.ts";
import { readTolerant } from "../../log/tolerant_read.ts";
import type { NodeId } from "../../raft/configuration.ts";
import { COUNTER_MAX } from "../../raft/codec.ts";
import type { HardState } from "../../raft/ready.ts";
import type { FsyncPolicy } from "../fsync.ts";

const FILE_NAME = "state";
const SLOT_POSITIONS = [0, 4096] as const;
const HINT_POSITION = 8192;
const CACHE_ID_POSITION = 8704;
const CACHE_ID_BYTES = 256;
const FILE_BYTES = 12_288;

/** The contents of a state file. */
export interface StoredState {
  readonly nodeId: NodeId;
  readonly hardState: HardState;
  /**
   * An index known to be committed and durable on this node, or 0 if unknown.
   */
  readonly commitHint: LogIndex;
  /**
   * The part of `commitHint` that is saved in the slots. Data that these entries
   * made obsolete may have been removed.
   */
  readonly savedCommitIndex: LogIndex;
}

/** A state file that is open for writing. */
export class StateFile {
  /** Makes all earlier writes durable. Rejects with `disk_failed`. */
  readonly sync: () => Promise<void> = coalesceCalls(() => this.#file.sync());
  readonly #file: DiskFile;
  readonly #nodeId: NodeId;
  /** Whether entries may have been acknowledged without being synced. */
  #isUnsynced: boolean;
  /** The write counter that identifies the newer slot. */
  #generation: number;
  #hardState: HardState;
  /** The commit index that each write of the slots includes. */
  #commitIndex: number;
  /** The commit index that is durable in both slots. */
  #durableCommitIndex = 0;
  /** The latest write of the slots, or undefined if none is in progress. */
  #pendingWrite: Promise<void> | undefined;
  #isClosed = false;

  private constructor(file: DiskFile, slot: Slot) {
    this.#file = file;
    this.#nodeId = slot.nodeId;
    this.#isUnsynced = slot.isUnsynced;
    this.#generation = slot.generation;
    this.#hardState = slot;
    this.#commitIndex = slot.commitIndex;
  }

  /**
   * Reads the state file, or returns undefined if it does not exist. Throws
   * `corrupt` if both slots are damaged.
   */
  static read(disk: Disk, directory: string): StoredState | undefined {
    const path = `${directory}/${FILE_NAME}`;
    if (!disk.exists(path)) return undefined;
    return withFile(disk, path, (file) => {
      const { slot } = readNewestSlot(file, path);
      const commitHint = logIndex(
        Math.max(slot.commitIndex, readCommitHint(file)),
      );
      checkTerm(path, slot.term);
      return {
        nodeId: slot.nodeId,
        hardState: toHardState({
          ...slot,
          memory: getLogIntegrity(slot, file, disk.cacheId?.(path)),
        }),
        commitHint,
        savedCommitIndex: logIndex(slot.commitIndex),
      };
    });
  }

  /** Durably creates the state file of a new replica. */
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
      commitIndex: 0,
    });
    for (const position of SLOT_POSITIONS) bytes.set(slot, position);
    const path = `${options.directory}/${FILE_NAME}`;
    await replaceFileDurably(disk, path, bytes);
  }

  /**
   * Opens the file for writing and durably rewrites both slots, recording
   * whether this run syncs entries before acknowledging them. With `memory`, it
   * also records that the log may have lost acknowledged entries.
   */
  static async open(
    disk: Disk,
    options: {
      readonly directory: string;
      readonly fsync: FsyncPolicy;
      readonly memory?: "doubtful";
    },
  ): Promise<StateFile> {
    const path = `${options.directory}/${FILE_NAME}`;
    await replaceIfUnreadable(disk, path);
    const file = disk.open(path, "existing");
    try {
      const { slot, position } = readNewestSlot(file, path);
      const cacheId = disk.cacheId?.(path);
      const memory = options.memory ?? getLogIntegrity(slot, file, cacheId);
      const isUnsynced = options.fsync.kind !== "always";
      const state = new StateFile(file, { ...slot, isUnsynced });
      // Overwrite the slot that was read only after the other one is intact.
      const otherPositions = SLOT_POSITIONS.filter((other) =>
        other !== position
      );
      await state.#write({ ...slot, memory }, [...otherPositions, position]);
      // This destroys the evidence of a crash, so it must follow the slots.
      if (isUnsynced) {
        file.writeAt(encodeCacheId(cacheId ?? ""), CACHE_ID_POSITION);
      }
      return state;
    } catch (error) {
      file.close();
      throw error;
    }
  }

  /**
   * Durably writes the hard state to both slots. Calls must not overlap.
   * Rejects with `disk_failed`, after which the file's contents are unknown.
   */
  async save(hardState: HardState): Promise<void> {
    const { term, votedFor } = this.#hardState;
    assert(hardState.term >= term, "The stored term must not decrease");
    assert(
      hardState.term > term || votedFor === undefined ||
        hardState.votedFor === votedFor,
      "The stored vote must not change within a term",
    );
    await this.#write(hardState, SLOT_POSITIONS);
  }

  /**
   * Records a clean shutdown: the log is synced, so no acknowledged entry can
   * be missing.
   */
  async markCleanShutdown(): Promise<void> {
    if (!this.#isUnsynced) return;
    this.#isUnsynced = false;
    await this.#write(this.#hardState, SLOT_POSITIONS);
  }

  /**
   * Makes the next run assume that unsynced entries were lost. Call it after a
   * failure, because a failed sync drops writes without a crash of the system.
   */
  distrustCache(): void {
    if (!this.#isUnsynced || this.#isClosed) return;
    try {
      this.#file.writeAt(encodeCacheId(""), CACHE_ID_POSITION);
    } catch (error) {
      // A file system that rejects this write must be mounted again before the
      // next run, which changes the ID.
      if (!isProglogError(error)) throw error;
    }
  }

  /**
   * Durably writes a commit index to both slots, so that `read` never returns a
   * lower hint. The entry must be committed and durable on this node. Calls may
   * overlap each other and `save`.
   */
  async saveCommitIndex(commitIndex: LogIndex): Promise<void> {
    if (commitIndex <= this.#durableCommitIndex) return;
    this.#commitIndex = Math.max(this.#commitIndex, commitIndex);
    await this.#write(this.#hardState, SLOT_POSITIONS);
  }

  /**
   * Writes the slots after any write in progress has ended. Overlapping writes
   * would let a crash tear both slots.
   */
  async #write(
    hardState: HardState,
    positions: readonly number[],
  ): Promise<void> {
    this.#hardState = toHardState(hardState);
    const start = () => this.#writeSlots(positions);
    const write = this.#pendingWrite?.then(start, (error) => {
      // After any other failure, one slot may be torn.
      if (!isProglogError(error, "disk_full")) throw error;
      return start();
    }) ?? start();
    this.#pendingWrite = write;
    try {
      await write;
    } finally {
      if (this.#pendingWrite === write) this.#pendingWrite = undefined;
    }
  }

  /** Writes and syncs the slots one at a time, in the given order. */
  async #writeSlots(positions: readonly number[]): Promise<void> {
    this.#generation += 1;
    const commitIndex = this.#commitIndex;
    const slot = encodeSlot({
      ...this.#hardState,
      generation: this.#generation,
      nodeId: this.#nodeId,
      isUnsynced: this.#isUnsynced,
      commitIndex,
    });
    for (const position of positions) {
      this.#file.writeAt(slot, position);
      await this.sync();
    }
    this.#durableCommitIndex = commitIndex;
  }

  /**
   * Writes the commit hint without syncing. The entry must be committed and
   * durable on this node.
   */
  writeCommitHint(commitIndex: LogIndex): void {
    this.#file.writeAt(encodeHint(commitIndex), HINT_POSITION);
  }

  /** Closes the file without syncing. */
  close(): void {
    this.#isClosed = true;
    this.#file.close();
  }
}

/** Returns the hard state without the other fields of a slot. */
function toHardState(
  { term, votedFor, memory, forcedElections }: HardState,
): HardState {
  return {
    term,
    votedFor,
    memory,
    ...(forcedElections && { forcedElections }),
  };
}

/**
 * Returns "doubtful" if the log may have lost acknowledged entries, and "whole"
 * if it has not. The log becomes doubtful if the last run acknowledged unsynced
 * entries, did not shut down cleanly, and wrote them to another cache than
 * `cacheId`. The field name `memory` and its values are part of the public API.
 */
function getLogIntegrity(
  { memory, isUnsynced }: Slot,
  file: DiskFile,
  cacheId: string | undefined,
): HardState["memory"] {
  if (!isUnsynced) return memory;
  if (cacheId === undefined) return "doubtful";
  const stored = new Uint8Array(CACHE_ID_BYTES);
  readTolerant(file, stored, CACHE_ID_POSITION);
  const isSameCache = encodeCacheId(cacheId).every((byte, at) =>
    byte === stored[at]
  );
  return isSameCache ? memory : "doubtful";
}

function encodeCacheId(cacheId: string): Uint8Array {
  const bytes = new Uint8Array(CACHE_ID_BYTES);
  new TextEncoder().encodeInto(cacheId, bytes);
  return bytes;
}

/** Throws if the term is higher than any sequence of elections can reach. */
function checkTerm(path: string, term: Term): void {
  if (term <= COUNTER_MAX) return;
  throw new ProglogError(
    "corrupt",
    `Cannot use the term ${term} of ${path}: the maximum is ${COUNTER_MAX}; start this node with an empty data directory to rejoin as a new node`,
    { details: { file: path, term } },
  );
}

/**
 * Replaces a state file that has a bad sector with a copy, because a write to part
 * of that sector would fail. Throws `corrupt` if the copy would have no intact slot.
 */
async function replaceIfUnreadable(disk: Disk, path: string): Promise<void> {
  const bytes = new Uint8Array(FILE_BYTES);
  const file = disk.open(path, "existing");
  try {
    if (!readTolerant(file, bytes, 0).hasBadSectors) return;
    const slot = encodeSlot(readNewestSlot(file, path).slot);
    for (const position of SLOT_POSITIONS) bytes.set(slot, position);
  } finally {
    file.close();
  }
  await replaceFileDurably(disk, path, bytes);
}

/** Returns the newest intact slot, preferring the first on a tie. */
function readNewestSlot(
  file: DiskFile,
  path: string,
): { readonly slot: Slot; readonly position: number } {
  const windows = SLOT_POSITIONS.map((position) => {
    const window = allocateWindow(SLOT_BYTES);
    readTolerant(file, window.bytes, position);
    return { window, position };
  });
  const [first, second] = windows.flatMap(({ window, position }) => {
    const slot = decodeSlot(window);
    return slot === undefined ? [] : [{ slot, position }];
  });
  if (first === undefined) {
    for (const { window } of windows) {
      const found = detectOtherSlotVersion(window);
      if (found === undefined) continue;
      throw unsupportedVersionError(path, {
        version: found,
        magic: SLOT_MAGIC,
      });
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

function readCommitHint(file: DiskFile): number {
  const window = allocateWindow(HINT_BYTES);
  readTolerant(file, window.bytes, HINT_POSITION);
  return decodeHint(window);
}
