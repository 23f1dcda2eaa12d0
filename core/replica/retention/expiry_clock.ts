/**
 * Supplies the trusted time (core/cluster/trusted_time.ts) for every decision to
 * delete or expire something. The leader commits the state of its clock after a
 * jump and periodically. Every node continues from that state with its monotonic
 * clock, so a restart, an election or a new member cannot make a jump look correct.
 */
import { crc32 } from "../../bytes/crc32.ts";
import { decode, struct, u32 } from "../../bytes/layout.ts";
import type { Sections } from "../../cluster/sections.ts";
import { encodeStorageCommand } from "../../cluster/storage/storage_state.ts";
import {
  advanceClock,
  CLOCK_STATE,
  type ClockState,
  createClockState,
  distrustAfter,
  getLatestTimeMs,
  getTrustedTimeMs,
  JUMP_ACCEPTED_AFTER_MS,
  sumJumps,
} from "../../cluster/trusted_time.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { CLOCK_SKEW_MAX_MS } from "../../log/read/time_search.ts";
import { readFileTolerant } from "../../log/tolerant_read.ts";
import type { CompactionTimes } from "../../pack/compaction/compactor.ts";
import { formatDuration } from "../../text/units.ts";
import { MINUTE_MS } from "../../timing/time.ts";
import type { DiskSpace } from "../disk_space.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { TaskCommands } from "../proposals/task_commands.ts";
import type { Task, TaskScheduler } from "../tasks/scheduler.ts";
import type { ReplicaOptions } from "../types.ts";

/** The interval at which the state is saved while the clock does not jump. */
export const CLOCK_SAVE_INTERVAL_MS = 10 * MINUTE_MS;
/** The pause after a failure to save the state. */
const RETRY_DELAY_MS = 1_000;
/**
 * The layout of the file "clock", in which earlier releases saved each node's state. It
 * is only read, until the first state is replicated. The CRC-32 covers the state.
 */
const FILE = struct({ state: CLOCK_STATE, crc: u32 });

/** The dependencies of `ExpiryClock`. */
export interface ExpiryClockParts {
  readonly options: ReplicaOptions;
  readonly sections: Pick<Sections, "logs" | "storage">;
  readonly loop: Pick<ReplicaLoop, "isWritableLeader" | "addPoller">;
  readonly reports: Pick<StorageReports, "fullError">;
  readonly space: Pick<DiskSpace, "canAdvanceClock">;
  readonly commands: Pick<TaskCommands, "execute">;
  readonly tasks: TaskScheduler;
}

/** The amount by which a node's wall clock is ahead of the trusted time. */
export interface PendingJump {
  readonly sizeMs: number;
  /** The time until the largest part of the jump is accepted. */
  readonly remainingMs: number;
}

/** A state, and a monotonic time at or before which it was current. */
interface Reading {
  readonly state: ClockState;
  readonly atMs: number;
}

/** A replica's view of the trusted time. */
export class ExpiryClock implements CompactionTimes {
  readonly #parts: ExpiryClockParts;
  readonly #task: Task;
  /** The last replicated state, or else the state in this node's file. */
  #saved: Reading | undefined;
  /** The reading against which an unsaved jump is measured. */
  #anchor: Reading;
  #current: Reading;
  #isJumpReported = false;

  constructor(parts: ExpiryClockParts) {
    this.#parts = parts;
    const state = parts.sections.storage.clock ?? this.#readFile();
    this.#saved = state && { state, atMs: this.#monotonicMs };
    this.#current = this.#anchor = this.#findAnchor();
    this.#task = parts.tasks.add({
      name: "clock",
      isDue: () => this.#isSaveDue,
      run: () => this.#save(),
    });
    parts.loop.addPoller(() => this.#poll());
  }

  #poll(): void {
    this.#adoptReplicatedState();
    if (this.#task.isIdle && this.#isSaveDue) this.#task.wake();
  }

  /**
   * Discards the jumps that only this node has accepted. A new leader must call
   * it before it appends records.
   */
  restart(): void {
    const { storage, logs: { appendedMs } } = this.#parts.sections;
    this.#current = this.#anchor = this.#findAnchor();
    const { state, atMs } = this.#read();
    if (storage.clock !== undefined || appendedMs === 0) return;
    if (state.wallMs - sumJumps(state.forward) <= appendedMs) return;
    this.#current = {
      state: distrustAfter(state, Math.floor(appendedMs)),
      atMs,
    };
    // The jump must be saved before appends hide it.
    this.#anchor = { state: createClockState(appendedMs), atMs };
  }

  /** Reads the wall clock, and warns once if it has jumped. */
  update(): void {
    const { watcher, retention: { ageMaxMs = Infinity } } = this.#parts.options;
    const { state } = this.#read();
    const jumpMs = state.wallMs - getTrustedTimeMs(state, ageMaxMs);
    if (jumpMs > 0 && !this.#isJumpReported) {
      watcher.warn?.(
        "the clock jumped ahead: retention by age ignores the jump for a day",
        new ProglogError(
          "conflict",
          `The clock is ${formatDuration(jumpMs)} ahead of the expected time`,
        ),
        { jump_ms: `${jumpMs}` },
      );
    }
    this.#isJumpReported = jumpMs > 0;
    this.#poll();
  }

  /**
   * Returns the time against which an age limit of `ageMaxMs` is evaluated, in
   * milliseconds since the epoch. It is never later than the wall clock.
   */
  nowMs(ageMaxMs: number): number {
    return getTrustedTimeMs(this.#read().state, ageMaxMs);
  }

  getCutoffMs(ageMs: number): number {
    return this.nowMs(ageMs) - ageMs;
  }

  /** Returns an upper bound on the time: the wall clock without its recent steps back. */
  getStampMs(): number {
    return getLatestTimeMs(this.#read().state);
  }

  /** The pending forward jump, unless it is small enough to result from a restart. */
  get pendingJump(): PendingJump | undefined {
    const { forward } = this.#read().state;
    const [largest] = forward.toSorted((a, b) => b.sizeMs - a.sizeMs);
    if (!largest || largest.sizeMs <= 2 * CLOCK_SAVE_INTERVAL_MS) {
      return undefined;
    }
    return {
      sizeMs: sumJumps(forward),
      remainingMs: JUMP_ACCEPTED_AFTER_MS - largest.elapsedMs,
    };
  }

  /** The part of the pending backward jumps that forward jumps have corrected. */
  get correctedMs(): number {
    const { forward, backward } = this.#read().state;
    return Math.min(sumJumps(forward), sumJumps(backward));
  }

  /** Advances the state to the present. */
  #read(): Reading {
    this.#adoptReplicatedState();
    const atMs = this.#monotonicMs;
    const state = advanceClock(this.#current.state, {
      wallMs: this.#wallMs,
      elapsedMs: Math.max(0, atMs - this.#current.atMs),
    });
    return this.#current = { state, atMs };
  }

  /** Continues from the replicated state if it has changed. */
  #adoptReplicatedState(): void {
    const { clock: state } = this.#parts.sections.storage;
    if (state === undefined || state === this.#saved?.state) return;
    this.#saved = { state, atMs: this.#monotonicMs };
    this.#current = this.#anchor = this.#saved;
  }

  /**
   * Returns the reading from which a node continues after a restart or an election.
   * An append time may come from a wrong clock, so it counts only within one
   * interval after the saved state, or if no state has been saved yet.
   */
  #findAnchor(): Reading {
    const { appendedMs } = this.#parts.sections.logs;
    const nowMs = this.#monotonicMs;
    if (this.#saved === undefined) {
      const wallMs = Math.floor(appendedMs) || this.#wallMs;
      return { state: createClockState(wallMs), atMs: nowMs };
    }
    const { state, atMs } = this.#saved;
    const elapsedMs = Math.floor(appendedMs) - state.wallMs;
    return elapsedMs <= CLOCK_SAVE_INTERVAL_MS
      ? { state, atMs: Math.min(atMs, nowMs - elapsedMs) }
      : this.#saved;
  }

  /** Whether this node must save its state now. The loop polls it frequently. */
  get #isSaveDue(): boolean {
    const { loop, sections: { storage } } = this.#parts;
    const elapsedMs = this.#monotonicMs - this.#anchor.atMs;
    const stepMs = this.#wallMs - this.#anchor.state.wallMs - elapsedMs;
    const isOutdated = Math.abs(stepMs) > CLOCK_SKEW_MAX_MS ||
      (elapsedMs >= CLOCK_SAVE_INTERVAL_MS && this.#hasSpace);
    const isOnlyInFile = this.#saved !== undefined &&
      storage.clock === undefined;
    return (isOutdated || isOnlyInFile) && loop.isWritableLeader;
  }

  /**
   * Whether there is space for a periodic save. On a full disk, the command uses the
   * reserve: the lifetimes of ledger entries pass only while entries are appended, and
   * their expiry may be what frees the disk.
   */
  get #hasSpace(): boolean {
    const { reports, space, sections: { logs } } = this.#parts;
    return reports.fullError === undefined ||
      (logs.ledgers.size > 0 && space.canAdvanceClock);
  }

  /** Saves the state, and resolves to a pause if it must be retried. */
  async #save(): Promise<number | undefined> {
    const { state } = this.#read();
    try {
      await this.#parts.commands.execute(
        encodeStorageCommand({ kind: "clock", state }),
      );
      this.#adoptReplicatedState();
      return undefined;
    } catch (error) {
      // The previous state stays valid: it only makes more time look like a jump.
      if (!isProglogError(error)) throw error;
      return RETRY_DELAY_MS;
    }
  }

  /** Returns the state in this node's file, or undefined if it is missing or damaged. */
  #readFile(): ClockState | undefined {
    const bytes = readFileTolerant(this.#parts.options.disk, this.#path);
    if (bytes === undefined) return undefined;
    try {
      const { state, crc } = decode(FILE, bytes, this.#path);
      return crc === crc32(bytes.subarray(0, -4)) ? state : undefined;
    } catch (error) {
      if (!isProglogError(error, "corrupt")) throw error;
      return undefined;
    }
  }

  get #path(): string {
    return `${this.#parts.options.directory}/clock`;
  }

  get #wallMs(): number {
    return Math.max(0, Math.floor(this.#parts.options.clock.wallMs()));
  }

  get #monotonicMs(): number {
    return Math.floor(this.#parts.options.clock.monotonicMs());
  }
}
