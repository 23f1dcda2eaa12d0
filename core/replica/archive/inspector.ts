/**
 * Compares the archive with what the leader believes it holds. An inspection surveys
 * the store, has the backup upload again what is missing, and is the source of the
 * status and of every sweep.
 */
import {
  type Catalog,
  getEarlierPeriods,
  isHiddenByStepBack,
  isInFuture,
  type Period,
} from "../../archive/catalog.ts";
import {
  getObjectName,
  receiptKey,
  type RestorePoint,
} from "../../archive/objects.ts";
import { explainDamage } from "../../archive/restore_errors.ts";
import { planRestore } from "../../archive/restore_plan.ts";
import { type Survey, Surveyor } from "../../archive/survey.ts";
import type { ArchiveProblem } from "../../archive/types.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import type { Sections } from "../../cluster/sections.ts";
import { ProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { PackManager } from "../packs/pack_manager.ts";
import type { ExpiryClock } from "../retention/expiry_clock.ts";
import type { Passes } from "../tasks/passes.ts";
import type { ReplicaOptions } from "../types.ts";
import type { Backup } from "./backup.ts";
import type { OwnerTerm } from "./ownership.ts";
import type { Sweeper } from "./sweeper.ts";

/** The time between inspections, in ownership check intervals. */
const INTERVAL_CHECKS = 12;
/** The minimum time between inspections, in durations of the last survey. */
const INTERVAL_DURATIONS = 100;
/** The delay after a failed inspection, in durations of the last survey. */
const RETRY_DURATIONS = 10;

const LATEST = { kind: "latest" } as const;

/** The dependencies of `Inspector`. */
export interface InspectorParts extends OwnerTerm {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly packs: Pick<PackManager, "reportDamage">;
  readonly backup: Backup;
  readonly sweeper: Sweeper;
  readonly passes: Passes;
  readonly expiryClock: Pick<ExpiryClock, "getStampMs">;
}

/** The newest range of states that can be restored. */
export interface Restorable {
  readonly lastIndex: number;
  /** The times of the range; undefined if a wrong clock has put them in the future. */
  readonly fromMs?: number;
  readonly toMs?: number;
  /** The periods before the gaps that precede the range, if its times are known. */
  readonly earlierPeriods?: readonly Period[];
}

/** The outcome of the last inspection. */
interface Findings {
  readonly restorable: Required<Restorable> | undefined;
  /** The time of the oldest restore point, if `restorable` ignores it as being in the future. */
  readonly ignoredTimeMs?: number | undefined;
  /** Whether `restorable` reached the last entry that had been uploaded. */
  readonly isComplete: boolean;
  readonly pointCount: number;
  readonly borrowedBytes: number;
  /** The reason why the latest state cannot be restored, if it is a defect. */
  readonly damage: ProglogError | undefined;
}

/** The state of the backup when an inspection began. */
interface Belief {
  readonly anchor: RestorePoint | undefined;
  readonly backedUpIndex: number;
  readonly revision: number;
  readonly pointCount: number;
}

/** The inspections of one leader's term. */
export class Inspector {
  readonly #parts: InspectorParts;
  readonly #surveyor: Surveyor;
  #findings: Findings = {
    restorable: undefined,
    isComplete: false,
    pointCount: 0,
    borrowedBytes: 0,
    damage: undefined,
  };
  #belief: Belief | undefined;
  #hasFailed = false;
  /** Whether a problem has been reported since the last survey began. */
  #hasReport = false;
  #stepCount = 0;
  /** The monotonic time at which the last survey ended, and its duration. */
  #last = { endMs: -Infinity, durationMs: 0 };

  constructor(parts: InspectorParts) {
    this.#parts = parts;
    this.#surveyor = new Surveyor(parts.term.prefix);
    parts.passes.track("archive_inspection", () => parts.term.isCurrent);
  }

  /** The restorable range of the last survey, extended by the uploads since. */
  get restorable(): Restorable | undefined {
    const { restorable, isComplete } = this.#findings;
    const { chain } = this.#parts.backup;
    if (restorable === undefined) return undefined;
    const isContinued = chain !== undefined && isComplete &&
      chain.fromIndex <= restorable.lastIndex &&
      chain.lastIndex > restorable.lastIndex;
    const { lastIndex } = isContinued ? chain : restorable;
    if (this.#hasWrongTimes || this.#isClockBehind) return { lastIndex };
    const { fromMs, earlierPeriods } = restorable;
    const toMs = isContinued && !this.#isInFuture(chain.toMs)
      ? Math.max(fromMs, chain.toMs)
      : restorable.toMs;
    return { lastIndex, fromMs, toMs, earlierPeriods };
  }

  /** Whether the last survey ran under a clock that has since been set back or ahead. */
  get #hasWrongTimes(): boolean {
    const { restorable, ignoredTimeMs } = this.#findings;
    return this.#isInFuture(restorable?.toMs ?? 0) ||
      (ignoredTimeMs !== undefined && !this.#isInFuture(ignoredTimeMs));
  }

  /** Whether the oldest restore point is in the future only because the clock stepped back. */
  get #isClockBehind(): boolean {
    const { options: { clock }, expiryClock } = this.#parts;
    return isHiddenByStepBack(this.#findings.ignoredTimeMs ?? 0, {
      nowMs: clock.wallMs(),
      nowMaxMs: expiryClock.getStampMs(),
    });
  }

  #isInFuture(timeMs: number): boolean {
    return isInFuture(timeMs, this.#parts.options.clock.wallMs());
  }

  /** The number of restore points in the archive. */
  get restorePointCount(): number {
    const { pointCount = 0 } = this.#belief ?? {};
    return this.#findings.pointCount + this.#parts.backup.pointCount -
      pointCount;
  }

  /** The size of the packs under other prefixes that the latest state needs. */
  get borrowedBytes(): number {
    return this.#findings.borrowedBytes;
  }

  /** The defect that prevents a restore of the latest state, if any. */
  get damage(): ProglogError | undefined {
    return this.#findings.damage;
  }

  /** A counter that grows while an inspection makes progress. */
  get stepCount(): number {
    return this.#stepCount;
  }

  /** Whether an inspection should start now. */
  get isDue(): boolean {
    const { term, backup, sweeper } = this.#parts;
    const { endMs, durationMs } = this.#last;
    const idleMs = term.nowMs - endMs;
    if (this.#hasFailed) return idleMs >= RETRY_DURATIONS * durationMs;
    if (idleMs < durationMs) return false;
    const { borrowedBytes, damage } = this.#findings;
    const isOutdated = backup.revision !== this.#belief?.revision &&
      (borrowedBytes > 0 || damage !== undefined ||
        (this.restorable?.lastIndex ?? 0) < backup.backedUpIndex);
    const intervalMs = Math.max(
      INTERVAL_CHECKS * term.checkIntervalMs,
      INTERVAL_DURATIONS * durationMs,
    );
    return isOutdated || this.#hasReport || this.#hasWrongTimes ||
      sweeper.isDue || idleMs >= Math.min(intervalMs, sweeper.intervalMs);
  }

  /**
   * Makes an inspection due for a problem that a check has found. The inspection reads
   * a damaged object again; its listing shows the other kinds of problem.
   */
  reportProblem({ kind, key }: ArchiveProblem): void {
    if (kind === "damaged") this.#surveyor.markSuspect(key);
    this.#hasReport = true;
  }

  /** Runs an inspection, and a sweep if one is due. */
  async run(): Promise<void> {
    this.#hasFailed = true;
    await this.#inspect();
    this.#hasFailed = false;
  }

  async #inspect(): Promise<void> {
    const { term, claim, holds, backup, sweeper } = this.#parts;
    const { sources: noted } = await claim.check();
    const { anchor, backedUpIndex, revision, pointCount } = backup;
    const belief = { anchor, backedUpIndex, revision, pointCount };
    const sweep = await sweeper.prepare();
    const survey = await this.#survey();
    await claim.checkListing(survey.listing);
    this.#record(survey, belief);
    this.#repair(survey, belief);
    this.#parts.passes.complete("archive_inspection");
    try {
      if (sweep !== undefined) {
        await sweeper.run({
          ...sweep,
          survey,
          references: this.#surveyor.references,
          onPlanned: (expiredPoints) =>
            this.#record(survey, belief, expiredPoints),
        });
      }
      for (const object of claim.isClaimed ? survey.verified : []) {
        await term.store.put(receiptKey(object), EMPTY_BYTES);
        this.#stepCount += 1;
      }
    } finally {
      await holds.update(survey.sources, noted);
    }
  }

  async #survey(): Promise<Survey> {
    const { term, manifests: { stored }, sections } = this.#parts;
    const isNewest = stored.manifest.name >= sections.storage.published.name;
    const startMs = term.nowMs;
    this.#hasReport = false;
    const survey = await this.#surveyor.run({
      store: term.store,
      pause: () => {
        this.#stepCount += 1;
        return term.pause();
      },
      current: { stored, isNewest },
      readsUnreceipted: true,
    });
    this.#last = { endMs: term.nowMs, durationMs: term.nowMs - startMs };
    return survey;
  }

  /** Derives the status from a survey, without the restore points that are being swept. */
  #record(
    survey: Survey,
    belief: Belief,
    expiredPoints: ReadonlySet<string> = new Set(),
  ): void {
    const { clock } = this.#parts.options;
    const restorable = survey.restorable.without(expiredPoints);
    const ranges = restorable.getRanges(clock.wallMs());
    const range = ranges.at(-1);
    const isComplete = reaches(restorable, belief.backedUpIndex);
    const damage = isComplete ? undefined : explainDamage(survey, LATEST);
    const oldestMs = range?.points[0]?.timeMs ?? 0;
    this.#belief = belief;
    this.#findings = {
      ignoredTimeMs: this.#isInFuture(oldestMs) ? oldestMs : undefined,
      restorable: range && {
        lastIndex: range.lastIndex,
        fromMs: range.fromMs,
        toMs: range.toMs,
        earlierPeriods: getEarlierPeriods(ranges),
      },
      isComplete,
      pointCount: survey.chains.without(expiredPoints).points.length,
      borrowedBytes: survey.sources.values().reduce(
        (sum, { sizeBytes }) => sum + sizeBytes,
        0,
      ),
      damage: damage && new ProglogError(
        "corrupt",
        `Cannot restore the latest state: ${
          damage.message.replace(/^Cannot/, "cannot")
        }`,
        { details: { kind: "archive_damaged" }, cause: damage },
      ),
    };
  }

  /** Has the backup replace the defective objects that this node can still write. */
  #repair(survey: Survey, { anchor, backedUpIndex }: Belief): void {
    const { chains, defects, sources } = survey;
    const { backup, packs, log, claim } = this.#parts;
    const lostPacks = defects.filter(({ role }) => role === "pack");
    packs.reportDamage(lostPacks.values().map(({ key }) => getObjectName(key)));
    backup.wantsPointPerManifest = sources.size > 0 || lostPacks.length > 0;
    const firstIndex = Math.max(log.firstIndex, claim.floorIndex + 1);
    const tails = defects.flatMap((defect) =>
      defect.role === "tail" && defect.tail.firstIndex >= firstIndex
        ? [defect.tail]
        : []
    );
    const lacksManifest = survey.lacksManifest(anchor?.manifestName ?? "");
    const lacksChain = anchor !== undefined &&
      (!chains.points.some(({ key }) => key === anchor.key) ||
        chains.findEnd(anchor.endIndex) < backedUpIndex);
    if (tails.length === 0 && !lacksManifest && !lacksChain) return;
    const damagedKeys = new Set(
      defects.filter(({ role }) => role === "tail" || role === "point").map((
        { key },
      ) => key),
    );
    backup.repair({ tails, lacksManifest, damagedKeys });
  }
}

/** Reports whether the latest state can be restored, and includes an entry. */
function reaches(catalog: Catalog, index: number): boolean {
  return catalog.lastIndex >= index &&
    planRestore(catalog, LATEST) !== undefined;
}
