/**
 * The only voter leads after a few syncs and waits for nobody: such a replica is
 * ready when it leads and all entries that it found are committed.
 */
import type { Log } from "../log/log.ts";
import { votersOf } from "../raft/configuration.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import type { DiskSpace } from "./disk_space.ts";
import type { Repair } from "./repair/repair.ts";
import type { OpenEntries } from "./stored/open_entries.ts";

export interface SettlingParts {
  readonly log: Log;
  readonly openEntries: OpenEntries;
  readonly loop: ReplicaLoop;
  readonly space: DiskSpace;
  readonly repair: Repair;
  /** The replica has failed, or stops. */
  readonly isOver: () => boolean;
}

export class Settling {
  readonly #parts: SettlingParts;
  #waiting: (() => void)[] = [];
  /** What must be committed: all that was there when this node came to lead. */
  #settledAt: number | undefined;

  constructor(parts: SettlingParts) {
    this.#parts = parts;
  }

  /**
   * The only voter cannot lead as its disk is full, and knows of all that is in
   * its log that it is committed: not so after a power loss.
   */
  get isBlockedAlone(): boolean {
    const { log, openEntries, space } = this.#parts;
    return space.fullError !== undefined &&
      openEntries.applied.index >= log.lastIndex && this.#isOnlyVoter;
  }

  async wait(): Promise<void> {
    if (!this.#isOnlyVoter) return;
    await new Promise<void>((resolve) => {
      this.#waiting.push(resolve);
      this.#parts.loop.watchers.add(this.look);
      this.#parts.loop.wake();
    });
  }

  /** The only voter may get others beside it before it leads. */
  readonly look = (): void => {
    if (this.#waiting.length === 0) return;
    const { loop, space, repair, isOver } = this.#parts;
    const { commitIndex, lastIndex } = loop.raft.status;
    if (loop.leadership.role === "leader") this.#settledAt ??= lastIndex;
    else this.#settledAt = undefined;
    const isCommitted = commitIndex >= (this.#settledAt ?? Infinity);
    const isStuck = isOver() || space.fullError !== undefined ||
      repair.abstention === "always";
    if (!isCommitted && !isStuck && this.#isOnlyVoter) return;
    for (const resolve of this.#waiting.splice(0)) resolve();
    this.#settledAt = undefined;
    loop.watchers.delete(this.look);
  };

  get #isOnlyVoter(): boolean {
    const { configuration, id } = this.#parts.loop.raft.status;
    const [voter, ...others] = votersOf(configuration);
    return voter === id && others.length === 0;
  }
}
