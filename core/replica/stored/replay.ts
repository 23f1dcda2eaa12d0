/**
 * Scans the log in order, reporting damaged ranges, and rebuilds the replicated
 * state by replaying entries on top of an earlier state.
 */
import { assert } from "../../assert.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { type LogIndex, logIndex, type LogPoint } from "../../ids.ts";
import type { DamagedRange } from "../../log/damage.ts";
import { decodeEntries, type Entry } from "../../log/entry.ts";
import type { EntryRange } from "../../log/log_reader.ts";
import type { Log } from "../../log/log.ts";
import type { ConfigurationEntry } from "../../raft/configuration.ts";
import { toPendingEntry } from "./entries.ts";
import { isDamage } from "../errors.ts";

const READ_BYTES = 4 * 1024 * 1024;

/** The callbacks of `readEntries`. */
export interface EntryVisitor {
  /** Called for each intact entry. */
  entry(entry: Entry): void;
  /**
   * Called for each damaged range, which may start before the scanned range.
   */
  damaged(range: DamagedRange): void;
}

/**
 * Visits the entries from `range.from` to `range.to`, or to the end of the log.
 */
export function readEntries(
  log: Log,
  range: { readonly from: LogIndex; readonly to?: LogIndex },
  visit: EntryVisitor,
): void {
  const end = Math.min(range.to ?? Infinity, log.lastIndex);
  for (let next = range.from; next <= end;) {
    const read = readRun(log, { from: next, countMax: end - next + 1 });
    if ("firstIndex" in read && "bytes" in read) {
      const decoded = decodeEntries(read.bytes);
      assert(decoded.ok, "The log returned entries that it did not validate");
      for (const entry of decoded.entries) visit.entry(entry);
    } else visit.damaged(read);
    next = logIndex(read.lastIndex + 1);
  }
}

function readRun(
  log: Log,
  run: { readonly from: LogIndex; readonly countMax: number },
): EntryRange | DamagedRange {
  try {
    const read = log.entriesFrom({ ...run, bytesMax: READ_BYTES });
    assert(read !== undefined, `Entry ${run.from} is not in the log`);
    return read;
  } catch (error) {
    const range = log.damage.find(run.from);
    if (!isDamage(error) || range === undefined) throw error;
    return range;
  }
}

/** A copy of the replicated state that is being rebuilt from the log. */
export class Replay {
  readonly sections: Sections;
  readonly configurations: ConfigurationEntry[];
  /**
   * The damaged ranges encountered, whose effects are missing from the state.
   */
  readonly missing: DamagedRange[] = [];
  #hasEnded = false;
  readonly #canSkip: (range: DamagedRange) => boolean;
  #at: LogPoint;

  /**
   * Resets `sections` to `from` and takes ownership of them. By default no
   * damaged range may be skipped.
   */
  constructor(
    from: AppliedState,
    sections: Sections,
    canSkip: (range: DamagedRange) => boolean = () => false,
  ) {
    this.#canSkip = canSkip;
    this.#at = from.lastIncluded;
    this.sections = sections;
    sections.reset(from.sections);
    this.configurations = [...from.configurations];
  }

  /**
   * Whether the replay has stopped at damage that it may not skip. Continuing
   * would produce a wrong state.
   */
  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** The index and term of the last entry replayed. */
  get at(): LogPoint {
    return this.#at;
  }

  /**
   * Replays the entries up to `to`, or to the end of the damaged range that
   * contains it.
   */
  readTo(log: Log, to: LogIndex): void {
    readEntries(log, { from: logIndex(this.#at.index + 1), to }, {
      entry: (entry) => this.#applyEntry(entry),
      damaged: (range) => this.#handleDamage(range),
    });
  }

  #applyEntry(entry: Entry): void {
    if (this.#hasEnded) return;
    const open = toPendingEntry(entry);
    const { index, term, configuration } = open;
    if (configuration !== undefined) {
      this.configurations.push({ index, configuration });
    }
    this.sections.apply(open);
    this.#at = { index, term };
  }

  #handleDamage(range: DamagedRange): void {
    const { lastIndex, termMax } = range;
    this.#hasEnded ||= !this.#canSkip(range);
    this.missing.push(range);
    this.#at = { index: lastIndex, term: termMax };
  }
}
