/**
 * What a replica does not know because damaged entries could not be replayed when
 * it was opened: requests of producers, commands, and perhaps members. Until they
 * are whole it does not campaign where another could lead, executes no command,
 * and writes no checkpoint; then the state is made again. So it is when the log
 * begins behind them.
 *
 * 1. The only voter may lead over one damaged entry: should that have been a
 *    change of members, every majority of the members after it holds this node.
 * 2. Over more, which may have been several changes, it may not, unless a later
 *    entry names all members.
 * 3. What every other member has damaged too, nobody can know better: then a
 *    node may lead, and requests in that range are no longer recognized.
 */
import type { Sections } from "../../cluster/sections.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Scheduler } from "../../env.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { DamagedRange } from "../../log/damage.ts";
import type { Log } from "../../log/log.ts";
import { votersOf } from "../../raft/configuration.ts";
import type { Abstention } from "../../raft/state.ts";
import type { OpenEntries } from "../stored/open_entries.ts";
import { Replay } from "../stored/replay.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";

/** Entries that are read in one go before others may run. */
const SLICE_ENTRIES = 256;

export interface UnreadParts {
  readonly log: Log;
  readonly openEntries: OpenEntries;
  readonly sections: Sections;
  readonly scheduler: Scheduler;
  readonly replayedFrom: AppliedState;
  /** What the log begins with, now. */
  readonly base: () => AppliedState;
  readonly loop: ReplicaLoop;
  readonly isDenied: (range: DamagedRange) => boolean;
  readonly onFailure: (cause: unknown) => void;
}

export class Unread {
  readonly #parts: UnreadParts;
  #ranges: readonly DamagedRange[];
  #isRestoring = false;
  /** What Raft knows. */
  #told: Abstention;

  constructor(parts: UnreadParts, ranges: readonly DamagedRange[]) {
    this.#parts = parts;
    this.#ranges = ranges;
    this.#told = this.abstention();
  }

  get isEmpty(): boolean {
    return this.#ranges.length === 0;
  }

  get ranges(): readonly DamagedRange[] {
    return this.#ranges;
  }

  /** For operators; empty where nothing is missing. */
  get atRisk(): string {
    if (this.isEmpty) return "";
    const { configuration, id } = this.#parts.loop.raft.status;
    const isAlone = votersOf(configuration).every((voter) => voter === id);
    const abstention = this.abstention();
    const where = this.#ranges.map(({ firstIndex, lastIndex }) =>
      `${firstIndex} to ${lastIndex}`
    ).join(", ");
    if (abstention === "none" || (abstention === "unless_alone" && isAlone)) {
      const { sections, openEntries } = this.#parts;
      const retention = openEntries.mayHaveMissedLimits
        ? "; retention has stopped"
        : "";
      const held = sections.isSuspended
        ? `${retention}, and no command is executed until they are repaired or trimmed`
        : "";
      return `repeated requests of producers in the damaged entries ${where} can no longer be recognized${held}`;
    }
    const why = abstention === "always" ? ", which may hold members," : "";
    return `this node may not lead until the damaged entries ${where}${why} are repaired`;
  }

  abstention(): Abstention {
    const { openEntries, isDenied } = this.#parts;
    const known = this.#ranges.filter((range) => !isDenied(range));
    const hidesMembers = this.#ranges.some((range) =>
      range.lastIndex > range.firstIndex &&
      !openEntries.configurations.some(({ index }) => index > range.lastIndex)
    );
    if (hidesMembers) return "always";
    return known.length === 0 ? "none" : "unless_alone";
  }

  /** The state is to be as the log tells it, which began behind these. */
  add(ranges: readonly DamagedRange[]): void {
    this.#ranges = [...ranges, ...this.#ranges];
    this.start();
  }

  /** Checks at the end of each turn from now on, until nothing is missing. */
  start(): void {
    this.#parts.loop.watchers.add(this.look);
  }

  /** Something was repaired, denied, dropped or applied. */
  readonly look = (): void => {
    if (this.isEmpty) this.#parts.loop.watchers.delete(this.look);
    if (this.isEmpty || this.#isRestoring) return;
    const { log, base, onFailure } = this.#parts;
    const left = this.#ranges.filter(({ lastIndex }) =>
      lastIndex > base().at.index
    );
    if (left.some((range) => isDamaged(log, range))) {
      this.#ranges = left;
      return this.#tell();
    }
    this.#isRestoring = true;
    this.#restore().catch(onFailure).finally(() => {
      this.#isRestoring = false;
    });
  };

  #tell(): void {
    const abstention = this.abstention();
    if (abstention === this.#told) return;
    this.#told = abstention;
    this.#parts.loop.call((raft) => raft.abstain(abstention))
      .catch(() => undefined);
  }

  async #restore(): Promise<void> {
    const { openEntries, loop } = this.#parts;
    let replay = this.#begin();
    // Other damage, found since, ends it: `#finish` learns of that.
    while (
      !replay.hasEnded &&
      openEntries.applied.index - replay.at.index > SLICE_ENTRIES
    ) {
      if (!this.#isThere(replay)) replay = this.#begin();
      const to = logIndex(replay.at.index + SLICE_ENTRIES);
      replay.readTo(this.#parts.log, to);
      await this.#pause();
    }
    await loop.call((raft) => {
      if (!this.#finish(replay)) return;
      raft.restoreConfigurations(replay.configurations, replay.at.index);
      this.#told = "none";
      raft.abstain("none");
    }).catch(() => undefined);
  }

  /** In a turn, so that nothing is applied meanwhile. */
  #finish(replay: Replay): boolean {
    const { openEntries, log } = this.#parts;
    const { index } = openEntries.applied;
    // A truncation may have removed the end of a range.
    const isApplied = this.#ranges.every(({ lastIndex }) =>
      Math.min(lastIndex, log.lastIndex) <= index
    );
    if (!isApplied || !this.#isThere(replay)) return false;
    replay.readTo(log, logIndex(index));
    // Found since: without these too it would be another state.
    if (replay.missing.length > 0) this.#ranges = replay.missing;
    if (replay.missing.length > 0 || replay.at.index !== index) return false;
    openEntries.restored(replay);
    this.#ranges = [];
    return true;
  }

  #begin(): Replay {
    const { replayedFrom, base, sections } = this.#parts;
    const isOlder = replayedFrom.at.index < base().at.index;
    const from = isOlder ? base() : replayedFrom;
    return new Replay(from, sections.fresh());
  }

  /** Retention may drop what is being read. */
  #isThere({ at }: Replay): boolean {
    return at.index + 1 >= this.#parts.log.firstIndex;
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.#parts.scheduler.after(0, resolve));
  }
}

function isDamaged(
  log: Log,
  range: { readonly firstIndex: LogIndex; readonly lastIndex: LogIndex },
): boolean {
  return log.damage.firstFrom(range.firstIndex) <= range.lastIndex;
}
