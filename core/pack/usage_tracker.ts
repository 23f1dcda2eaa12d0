/**
 * Keeps the usage of a manifest's packs up to date, in the orders that planning
 * needs. An update measures only the packs that a job or a deletion has changed.
 */
import type { LogId } from "../ids.ts";
import type { PackLimits } from "./limits.ts";
import { type LogStarts, Manifest, type Pack } from "./manifest.ts";
import { type Home, LOST, type StoredObject } from "./names.ts";
import { type Pause, pausePeriodically } from "./run.ts";
import {
  compareText,
  type Order,
  SortedList,
  type SortedListEditor,
} from "./sorted_list.ts";
import {
  estimateDeadBytes,
  getDeadFraction,
  measurePack,
  type PackUsage,
} from "./usage.ts";

/** The level from which packs are no longer merged. */
const LEVEL_MAX = 12;

/** Usages in the order of the homes and names of their packs. */
export type UsagesByHome = SortedList<
  PackUsage,
  { readonly pack: StoredObject }
>;

/** The totals of some live packs. */
export interface PackTotals {
  readonly count: number;
  readonly sizeBytes: number;
  readonly sourceBytes: number;
  /** The estimated stored size of the records that are no longer needed. */
  readonly deadBytes: number;
}

/** The usage of all packs at one time. Only `dead` includes lost packs. */
export interface Usages {
  /** The packs that have live records. */
  readonly live: UsagesByHome;
  /** The packs that have none. */
  readonly dead: UsagesByHome;
  /** The live and dead packs that hold deleted records, oldest first. */
  readonly unerased: SortedList<PackUsage>;
  /** The live packs that hold deleted records, the largest share first. */
  readonly wasteful: SortedList<PackUsage>;
  /** The live packs that are shared or small, by level and first log. */
  readonly mergeable: SortedList<PackUsage>;
  /** The totals of each home that has live packs. */
  readonly totals: ReadonlyMap<Home, PackTotals>;
}

const LIST_NAMES = [
  "live",
  "dead",
  "unerased",
  "wasteful",
  "mergeable",
] as const;
type ListName = typeof LIST_NAMES[number];

const BY_HOME: Order<{ readonly pack: StoredObject }> = (a, b) =>
  compareText(a.pack.home, b.pack.home) ||
  compareText(a.pack.name, b.pack.name);
const NO_TOTALS: PackTotals = {
  count: 0,
  sizeBytes: 0,
  sourceBytes: 0,
  deadBytes: 0,
};

/** The usages of a manifest without packs. */
export const NO_USAGES: Usages = {
  live: new SortedList(BY_HOME),
  dead: new SortedList(BY_HOME),
  unerased: new SortedList((a, b) =>
    a.pack.writtenAtIndex - b.pack.writtenAtIndex || BY_HOME(a, b)
  ),
  wasteful: new SortedList((a, b) =>
    getDeadFraction(b) - getDeadFraction(a) || BY_HOME(a, b)
  ),
  mergeable: new SortedList((a, b) =>
    a.pack.level - b.pack.level || a.firstLogId - b.firstLogId || BY_HOME(a, b)
  ),
  totals: new Map(),
};

type PackSet = SortedListEditor<Pack, Pick<Pack, "name">>;

/** Derives the usages of each manifest from those of the one before it. */
export class UsageTracker {
  readonly #limits: PackLimits;
  #manifest = new Manifest();
  /** The start offsets that `#usages` reflects. A deleted log has Infinity. */
  readonly #startOffsets = new Map<LogId, number>();
  #usages = NO_USAGES;

  constructor(limits: PackLimits) {
    this.#limits = limits;
  }

  /**
   * Returns the usages of a manifest. Updates must not overlap, and `pause` must
   * not throw.
   */
  async update(
    manifest: Manifest,
    { starts, pause }: { readonly starts: LogStarts; readonly pause: Pause },
  ): Promise<Usages> {
    const step = pausePeriodically(pause);
    const changed: PackSet = new Manifest().tables.packs.edit();
    await this.#noteDeletions(changed, { manifest, starts, step });
    await this.#noteJobs(changed, { manifest, step });
    const editor = new UsagesEditor(this.#usages, this.#limits);
    const recorded = { startOffset: (id: LogId) => this.#startOffsets.get(id) };
    for (const { name } of changed.finish()) {
      await step();
      const before = this.#manifest.packs.get(name);
      const after = manifest.packs.get(name);
      if (before !== undefined) editor.remove(before);
      if (after === undefined) continue;
      editor.add(
        await measurePack(after, { manifest, starts: recorded, step }),
      );
    }
    this.#manifest = manifest;
    return this.#usages = editor.finish();
  }

  /**
   * Records the start offset of each log, and collects the packs that hold
   * records which were trimmed or deleted since the last update.
   */
  async #noteDeletions(
    changed: PackSet,
    { manifest, starts, step }: {
      readonly manifest: Manifest;
      readonly starts: LogStarts;
      readonly step: Pause;
    },
  ): Promise<void> {
    for (const { logId } of manifest.logs.values()) {
      await step();
      const before = this.#startOffsets.get(logId);
      const after = starts.startOffset(logId) ?? Infinity;
      if (before === after) continue;
      this.#startOffsets.set(logId, after);
      if (before === undefined) continue;
      // A restored backup can move a start offset backward.
      const fromOffset = Math.min(before, after);
      const range = { fromOffset, endOffset: Math.max(before, after) };
      for (const { pack } of manifest.extentsIn(logId, range)) {
        await step();
        changed.set(pack);
      }
    }
  }

  /** Collects the packs whose extents differ from those in the last manifest. */
  async #noteJobs(
    changed: PackSet,
    { manifest: { tables }, step }: {
      readonly manifest: Manifest;
      readonly step: Pause;
    },
  ): Promise<void> {
    const { extentsByPack, logs } = this.#manifest.tables;
    for (const { before, after } of extentsByPack.diff(tables.extentsByPack)) {
      await step();
      changed.set((after ?? before)!.pack);
    }
    for (const { before, after } of logs.diff(tables.logs)) {
      await step();
      if (after === undefined) this.#startOffsets.delete(before!.logId);
    }
  }
}

/** Builds the next version of the usages. */
class UsagesEditor {
  readonly #base: Usages;
  readonly #limits: PackLimits;
  readonly #lists;
  readonly #totals: Map<Home, PackTotals>;

  constructor(base: Usages, limits: PackLimits) {
    this.#base = base;
    this.#limits = limits;
    this.#lists = {
      live: base.live.edit(),
      dead: base.dead.edit(),
      unerased: base.unerased.edit(),
      wasteful: base.wasteful.edit(),
      mergeable: base.mergeable.edit(),
    };
    this.#totals = new Map(base.totals);
  }

  add(usage: PackUsage): void {
    for (const name of LIST_NAMES) {
      if (this.#belongsIn(name, usage)) this.#lists[name].set(usage);
    }
    this.#count(usage, 1);
  }

  remove(pack: Pack): void {
    const { live, dead } = this.#base;
    const usage = live.get({ pack }) ?? dead.get({ pack });
    if (usage === undefined) return;
    for (const name of LIST_NAMES) {
      if (this.#belongsIn(name, usage)) this.#lists[name].delete(usage);
    }
    this.#count(usage, -1);
  }

  finish(): Usages {
    const { live, dead, unerased, wasteful, mergeable } = this.#lists;
    return {
      live: live.finish(),
      dead: dead.finish(),
      unerased: unerased.finish(),
      wasteful: wasteful.finish(),
      mergeable: mergeable.finish(),
      totals: this.#totals,
    };
  }

  #belongsIn(name: ListName, usage: PackUsage): boolean {
    const { pack, extentCount, liveBytes, firstLogId, lastLogId } = usage;
    if (name === "dead") return extentCount === 0;
    if (name === "unerased") return liveBytes < pack.sourceBytes;
    if (extentCount === 0 || pack.home === LOST) return false;
    if (name === "wasteful") return liveBytes < pack.sourceBytes;
    if (name === "live") return true;
    return pack.level < LEVEL_MAX &&
      (firstLogId < lastLogId ||
        pack.sourceBytes < this.#limits.dedicatedBytes);
  }

  #count(usage: PackUsage, sign: 1 | -1): void {
    if (!this.#belongsIn("live", usage)) return;
    const { home, sizeBytes, sourceBytes } = usage.pack;
    const deadBytes = estimateDeadBytes(usage);
    const totals = addTotals(
      this.#totals.get(home) ?? NO_TOTALS,
      { count: 1, sizeBytes, sourceBytes, deadBytes },
      sign,
    );
    if (totals.count === 0) this.#totals.delete(home);
    else this.#totals.set(home, totals);
  }
}

/** Yields the usages of the packs in a home, from the pack with this name on. */
export function* listByHome(
  usages: UsagesByHome,
  home: Home,
  name = "",
): Generator<PackUsage> {
  for (const usage of usages.from({ pack: { home, name } })) {
    if (usage.pack.home !== home) return;
    yield usage;
  }
}

/** Returns the totals of the live packs in the selected homes, by default all. */
export function sumTotals(
  { totals }: Usages,
  isIncluded: (home: Home) => boolean = () => true,
): PackTotals {
  return totals.entries().filter(([home]) => isIncluded(home))
    .reduce((sum, [, other]) => addTotals(sum, other, 1), NO_TOTALS);
}

function addTotals(a: PackTotals, b: PackTotals, sign: 1 | -1): PackTotals {
  return {
    count: a.count + sign * b.count,
    sizeBytes: a.sizeBytes + sign * b.sizeBytes,
    sourceBytes: a.sourceBytes + sign * b.sourceBytes,
    deadBytes: a.deadBytes + sign * b.deadBytes,
  };
}
