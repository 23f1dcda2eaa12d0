/**
 * Waits for a sole voter to become ready at startup. Such a replica needs only
 * a few syncs to elect itself, and is ready once it is the leader and has
 * committed all existing entries, and a raise of the feature level if one is due.
 */
import type { Log } from "../log/log.ts";
import { voterIds } from "../raft/configuration.ts";
import type { ReplicaLoop } from "./loop/replica_loop.ts";
import type { DiskSpace } from "./disk_space.ts";
import type { Repair } from "./repair/repair.ts";
import type { PendingEntries } from "./stored/pending_entries.ts";
import type { LevelUpgrade } from "./upgrade/level_upgrade.ts";

/** The dependencies of `SoleVoterReadiness`. */
export interface SoleVoterReadinessParts {
  readonly log: Log;
  readonly pendingEntries: PendingEntries;
  readonly loop: ReplicaLoop;
  readonly space: DiskSpace;
  readonly repair: Repair;
  readonly upgrade: Pick<LevelUpgrade, "isRaising">;
  /** Reports whether the replica has failed or is stopping. */
  readonly isClosed: () => boolean;
}

/**
 * Tracks the self-election of a replica that is the only voter of its group.
 */
export class SoleVoterReadiness {
  readonly #parts: SoleVoterReadinessParts;
  #waiters: (() => void)[] = [];
  /**
   * The last index when this node became leader. The replica is ready once it
   * is committed.
   */
  #readyIndex: number | undefined;

  constructor(parts: SoleVoterReadinessParts) {
    this.#parts = parts;
  }

  /**
   * Whether this node is the sole voter, cannot lead because its disk is full,
   * and has applied its entire log. The last condition may not hold after a
   * power loss.
   */
  get isSoleVoterWithFullDisk(): boolean {
    const { log, pendingEntries, space } = this.#parts;
    return space.fullError !== undefined &&
      pendingEntries.applied.index >= log.lastIndex && this.#isSoleVoter;
  }

  /**
   * Resolves when the sole voter is ready or cannot become ready. Resolves
   * immediately if this node is not the sole voter.
   */
  async wait(): Promise<void> {
    if (!this.#isSoleVoter) return;
    await new Promise<void>((resolve) => {
      this.#waiters.push(resolve);
      this.#parts.loop.addTurnListener(this.check);
      this.#parts.loop.wake();
    });
  }

  /**
   * Resolves the pending calls of `wait` if the replica is ready, is stuck, or
   * is no longer the sole voter.
   */
  readonly check = (): void => {
    if (this.#waiters.length === 0) return;
    const { loop, space, repair, upgrade, isClosed } = this.#parts;
    const { commitIndex, lastIndex } = loop.raft.status;
    if (loop.leadership.role === "leader") this.#readyIndex ??= lastIndex;
    else this.#readyIndex = undefined;
    const isCommitted = commitIndex >= (this.#readyIndex ?? Infinity) &&
      !upgrade.isRaising;
    const isStuck = isClosed() || space.fullError !== undefined ||
      repair.abstention === "always";
    if (!isCommitted && !isStuck && this.#isSoleVoter) return;
    for (const resolve of this.#waiters.splice(0)) resolve();
    this.#readyIndex = undefined;
    loop.removeTurnListener(this.check);
  };

  get #isSoleVoter(): boolean {
    const { configuration, id } = this.#parts.loop.raft.status;
    const [voter, ...others] = voterIds(configuration);
    return voter === id && others.length === 0;
  }
}
