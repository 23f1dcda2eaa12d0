/**
 * The read-only phase of recovery. It scans the segments that are not proven
 * durable, in order, until the end of the log or the first damage that it may
 * not skip.
 */
import type { LogPoint } from "../../ids.ts";
import { assert } from "../../assert.ts";
import type { Disk } from "../../env.ts";
import { allocateWindow } from "../../bytes/bytes.ts";
import {
  detectOtherVersion,
  unsupportedVersionError,
} from "../../bytes/format_version.ts";
import type { DamagedRange } from "../damage.ts";
import { skipDamagedRange } from "../segment/damage_scan.ts";
import { readTolerant } from "../tolerant_read.ts";
import {
  ENTRY_HEADER_BYTES,
  ENTRY_MAGIC,
  type EntryFault,
  matchesLocation,
  provenDurableIndex,
} from "../entry.ts";
import { EntryScanner } from "../segment/entry_scanner.ts";
import { describeFault } from "../log_errors.ts";
import { ActiveSegment } from "../segment/segment.ts";
import type { FoundSegment } from "../segment/segment_files.ts";

/** The location of the first damage. */
export interface DamageLocation {
  /** The position of the segment in the list of found segments. */
  readonly segmentNumber: number;
  /**
   * The file position, or 0 if the header is damaged or the segment does not
   * follow the previous one.
   */
  readonly position: number;
  readonly reason: string;
  /** The index of the entry that was expected there. */
  readonly expectedIndex: number;
}

/** The location of an entry that has not been proven durable. */
export interface UnprovenEntry {
  readonly index: number;
  readonly segmentNumber: number;
  readonly position: number;
}

/** Scans segments and tracks which entries are proven durable. */
export class RecoveryScan {
  /** The ranges of durable entries that are damaged, and that the scan has skipped. */
  readonly skipped: DamagedRange[] = [];
  readonly #skipsDamage: boolean;
  readonly #disk: Disk;
  readonly #segments: readonly FoundSegment[];
  readonly #firstSegmentNumber: number;
  #active: ActiveSegment | undefined;
  #damage: DamageLocation | undefined;
  #provenIndex: number;
  #unprovenEntries: UnprovenEntry[] = [];
  #pruneThreshold = 1024;
  #entriesScanned = 0;

  constructor(
    disk: Disk,
    segments: readonly FoundSegment[],
    options: {
      readonly firstSegmentNumber: number;
      readonly provenIndex: number;
      /** Whether to skip damaged entries that are durable and precede an intact one. */
      readonly skipsDamage?: boolean;
    },
  ) {
    this.#skipsDamage = options.skipsDamage ?? false;
    this.#disk = disk;
    this.#segments = segments;
    this.#firstSegmentNumber = options.firstSegmentNumber;
    this.#provenIndex = options.provenIndex;
  }

  /**
   * Runs the scan. The caller must close `active.file`, even if this throws.
   */
  run(): void {
    for (let i = this.#firstSegmentNumber; i < this.#segments.length; i++) {
      if (this.#damage === undefined) this.#scanSegment(i);
    }
  }

  /** The last scanned segment with an intact header, if any. */
  get active(): ActiveSegment | undefined {
    return this.#active;
  }
  /** The first damage found, if any. */
  get damage(): DamageLocation | undefined {
    return this.#damage;
  }
  /** The number of intact entries scanned. */
  get entriesScanned(): number {
    return this.#entriesScanned;
  }

  /** Closes the file of `active`, and takes the segment that has replaced it. */
  replaceActive(active: ActiveSegment): void {
    this.#active?.file.close();
    this.#active = active;
  }

  /** Returns the first entry that is not proven durable, if any. */
  firstUnproven(): UnprovenEntry | undefined {
    return this.#unprovenEntries.find((entry) =>
      entry.index > this.#provenIndex
    );
  }

  #scanSegment(segmentNumber: number): void {
    const segment = this.#segments[segmentNumber];
    assert(segment !== undefined, `Cannot scan segment ${segmentNumber}`);
    const reason = this.#checkContinuity(segment);
    if (reason !== undefined || segment.header === undefined) {
      const expectedIndex = this.#active === undefined
        ? segment.firstIndex
        : this.#active.point.index + 1;
      this.#damage = {
        segmentNumber,
        position: 0,
        reason: reason ?? "its header is damaged",
        expectedIndex,
      };
      return;
    }
    this.#active?.file.close();
    this.#active = undefined;
    const { path, header, sizeBytes } = segment;
    const file = this.#disk.open(path, "existing");
    this.#active = new ActiveSegment({ path, header, sizeBytes }, file);
    this.#scanEntries(segmentNumber, this.#active);
  }

  #checkContinuity(segment: FoundSegment): string | undefined {
    if (segment.header === undefined) return "its header is damaged";
    if (this.#active === undefined) return undefined;
    return isSamePoint(segment.header.start, this.#active.point)
      ? undefined
      : `it does not start at index ${
        this.#active.point.index + 1
      }, where the previous segment ends`;
  }

  #scanEntries(segmentNumber: number, active: ActiveSegment): void {
    const scanner = scanTail(active);
    while (true) {
      const step = scanner.next();
      if (step.kind === "end") return;
      if (step.kind === "damaged") {
        throwIfOtherVersion(active, step.position);
        if (this.#skipDamage(active, scanner, step.reason)) continue;
        this.#damage = {
          segmentNumber,
          position: step.position,
          reason: describeFault(step.reason),
          expectedIndex: active.point.index + 1,
        };
        return;
      }
      active.trackEntry(step.header, step.window.bytes, step.at);
      this.#markDurable(provenDurableIndex(step.window, step.at));
      const { position, header: { index } } = step;
      this.#unprovenEntries.push({
        index,
        segmentNumber,
        position,
      });
      this.#entriesScanned += 1;
    }
  }

  /** Advances past the damage at which `scanner` stopped, or reports that it may not. */
  #skipDamage(
    active: ActiveSegment,
    scanner: EntryScanner,
    reason: EntryFault,
  ): boolean {
    const { file, info: segment, point: lastEntry } = active;
    if (!this.#skipsDamage) return false;
    const endPosition = file.size();
    const range = skipDamagedRange(scanner, {
      file,
      segment,
      endPosition,
      lastEntry,
      reason,
    });
    // Without an intact entry after it, the range has no known end.
    if (range.endPosition === endPosition) return false;
    if (range.lastIndex > this.#provenIndex) return false;
    active.skipDamage(range);
    this.skipped.push(range);
    return true;
  }

  /**
   * Records that entries up to `index` are durable. The list of unproven
   * entries is pruned only when it has doubled, which keeps the scan linear
   * even if a long tail is never proven.
   */
  #markDurable(index: number): void {
    this.#provenIndex = Math.max(this.#provenIndex, index);
    if (this.#unprovenEntries.length < this.#pruneThreshold) return;
    this.#unprovenEntries = this.#unprovenEntries.filter((entry) =>
      entry.index > this.#provenIndex
    );
    this.#pruneThreshold = Math.max(1024, 2 * this.#unprovenEntries.length);
  }
}

/**
 * Returns a scanner from the last known entry of a segment to the end of its
 * file.
 */
export function scanTail({ file, info, endPosition, point }: ActiveSegment) {
  return new EntryScanner(file, {
    salt: info.header.salt,
    from: endPosition,
    end: file.size(),
    after: point,
  });
}

/**
 * Throws if the entry at `position` has another format version, so that it is
 * not mistaken for an incomplete write and truncated.
 */
function throwIfOtherVersion(
  { file, info: { path, header: { salt } } }: ActiveSegment,
  position: number,
): void {
  const window = allocateWindow(ENTRY_HEADER_BYTES);
  const { count } = readTolerant(file, window.bytes, position);
  const version = detectOtherVersion(
    window.bytes.subarray(0, count),
    ENTRY_MAGIC,
  );
  if (version === undefined) return;
  window.view.setUint32(0, ENTRY_MAGIC);
  // If the header is valid with the current version, only the version byte is
  // damaged.
  if (matchesLocation(window, 0, { salt, position })) return;
  throw unsupportedVersionError(path, { version: version, magic: ENTRY_MAGIC });
}

function isSamePoint(a: LogPoint, b: LogPoint): boolean {
  return a.index === b.index && a.term === b.term;
}
