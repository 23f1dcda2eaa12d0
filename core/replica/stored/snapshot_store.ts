/**
 * The snapshot with which the log begins, in the file "base". It is made durable
 * before the log forgets anything, so that a crash leaves the old beginning or
 * the new.
 * Changes run one after the other; a trim that a reset overtook does nothing.
 */
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { Disk, Scheduler } from "../../env.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import { type DamagedRange, describeDamage } from "../../log/damage.ts";
import { ProglogError } from "../../errors.ts";
import { damagedRange } from "../../log/log_errors.ts";
import type { Log } from "../../log/log.ts";
import type { ConfigurationEntry } from "../../raft/configuration.ts";
import { BASE_NAME, saveState } from "./applied_state_file.ts";
import type { LogEnds } from "./log_ends.ts";
import { Replay } from "./replay.ts";
import type { DiskSpace } from "../disk_space.ts";
import type { ReplicaWatcher } from "../types.ts";

/** Entries that are read in one go before others may run. */
const SLICE_ENTRIES = 256;

/** What repair.ts does before damaged entries are dropped. */
export interface DamageRepair {
  /** Resolves when all damage was tried to be repaired. */
  run(): Promise<void>;
  /** No other voter has these whole. */
  isLost(range: DamagedRange): boolean;
  /** The log begins behind these now, without what they did. */
  dropped(ranges: readonly DamagedRange[]): void;
  /** Called with what another log begins with, where nothing before it lives. */
  onDead: (base: AppliedState) => void;
}

export interface SnapshotStoreOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly scheduler: Scheduler;
  readonly log: Log;
  readonly base: AppliedState;
  readonly watcher: Pick<ReplicaWatcher, "noticed">;
  readonly ends: LogEnds;
  /** As before the first entry. */
  readonly newSections: () => Sections;
}

export class SnapshotStore {
  readonly #options: SnapshotStoreOptions;
  #base: AppliedState;
  #changing: Promise<unknown> = Promise.resolve();

  constructor(options: SnapshotStoreOptions) {
    this.#options = options;
    this.#base = options.base;
  }

  /** The durable state. */
  get current(): AppliedState {
    return this.#base;
  }

  /** Decides a reset; the log is to be reset before anything else happens. */
  reset(state: AppliedState, space: DiskSpace): Promise<void> {
    return this.#change(() => this.#save(state, space));
  }

  /**
   * Takes the base of another node, as of an entry that is committed here; resolves
   * as `moveTo`.
   */
  adopt(
    base: AppliedState,
    space: DiskSpace,
  ): Promise<AppliedState | undefined> {
    return this.#change(async () => {
      if (base.at.index <= this.#base.at.index) return undefined;
      const state: AppliedState = { ...base, reason: "trimmed" };
      await this.#save(state, space);
      return state;
    });
  }

  /**
   * Moves the base up to `index`, which must be applied and durable; resolves to
   * the new base, or to undefined where it is there or beyond already. Rejects
   * with `unavailable` over damaged entries that another voter may have.
   */
  moveTo(
    index: LogIndex,
    { configurations, repair, space }: {
      readonly configurations: () => readonly ConfigurationEntry[];
      readonly repair: DamageRepair;
      readonly space: DiskSpace;
    },
  ): Promise<AppliedState | undefined> {
    return this.#change(async () => {
      if (index <= this.#base.at.index) return undefined;
      const { at, sections, missing } = await this.#replayWhole(index, repair);
      const { ends, log } = this.#options;
      ends.keepIn(sections.logs, {
        at,
        missing,
        endsOf: (range) => log.endsAround(range),
      });
      const configuration = configurations()
        .findLast((entry) => entry.index <= index);
      const state: AppliedState = {
        reason: "trimmed",
        at,
        configurations: configuration === undefined ? [] : [configuration],
        sections: sections.encode(),
      };
      await this.#save(state, space);
      if (missing.length > 0) repair.dropped(missing);
      for (const range of missing) {
        this.#options.watcher.noticed?.(
          "dropped damaged entries: what they changed is lost, and repeated requests of producers in them can no longer be recognized",
          damagedRange(range),
          { damage: describeDamage(range) },
        );
      }
      return state;
    });
  }

  /** What is damaged is repaired first; without it this would be another state. */
  async #replayWhole(index: LogIndex, repair: DamageRepair): Promise<Replay> {
    const first = await this.#replayTo(index);
    if (!first.hasEnded) return first;
    await repair.run();
    const replay = await this.#replayTo(index, (range) => repair.isLost(range));
    const missing = replay.missing.find((range) => !repair.isLost(range));
    if (missing === undefined) return replay;
    throw new ProglogError(
      "unavailable",
      `Cannot drop the damaged entries ${missing.firstIndex} to ${missing.lastIndex}: another node may have them whole`,
      { outcome: "not_done" },
    );
  }

  /**
   * The state as of `index`, from that of the base and the entries between.
   * Around those that are damaged: the log must not keep them for ever.
   */
  async #replayTo(
    index: LogIndex,
    isLeftOut?: (range: DamagedRange) => boolean,
  ): Promise<Replay> {
    const { newSections } = this.#options;
    const replay = new Replay(this.#base, newSections(), isLeftOut);
    while (replay.at.index < index && !replay.hasEnded) {
      const to = Math.min(index, replay.at.index + SLICE_ENTRIES);
      replay.readTo(this.#options.log, logIndex(to));
      await this.#pause();
    }
    return replay;
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.#options.scheduler.after(0, resolve));
  }

  async #save(state: AppliedState, space: DiskSpace): Promise<void> {
    const { disk, directory } = this.#options;
    await space.writeMetadata(
      state.sections.length,
      () => saveState(disk, { directory, name: BASE_NAME }, state),
    );
    this.#base = state;
  }

  #change<T>(run: () => Promise<T>): Promise<T> {
    const change = this.#changing.then(run, run);
    this.#changing = change.catch(() => undefined);
    return change;
  }
}
