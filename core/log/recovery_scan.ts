/**
 * The read-only phase of recovery. It scans the segments that are not proven
 * durable, in order, until the end of the log or the first damage.
 */
import type { LogPoint } from "../ids.ts";
import { assert } from "../assert.ts";
import type { Disk } from "../env.ts";
import { allocateWindow } from "../bytes.ts";
import {
  detectOtherVersion,
  unsupportedVersionError,
} from "../format_version.ts";
import { readTolerant } from "./tolerant_read.ts";
import {
  ENTRY_HEADER_BYTES,
  ENTRY_MAGIC,
  matchesLocation,
  provenDurableIndex,
} from "./entry.ts";
import { EntryScanner } from "./entry_scanner.ts";
import { describeFault } from "./log_errors.ts";
import { ActiveSegment } from "./segment.ts";
import type { FoundSegment } from "./segment_files.ts";

/** The location of the first damage. */
export interface Damage {
  /** The position of the segment in the list of found segments. */
  readonly segment: number;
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
  readonly segment: number;
  readonly position: number;
}

/** Scans segments and tracks which entries are proven durable. */
export class RecoveryScan {
  readonly #disk: Disk;
  readonly #found: readonly FoundSegment[];
  readonly #from: number;
  #active: ActiveSegment | undefined;
  #damage: Damage | undefined;
  #provenIndex: number;
  #unproven: UnprovenEntry[] = [];
  #unprovenCountMax = 1024;
  #entriesScanned = 0;

  constructor(
    disk: Disk,
    found: readonly FoundSegment[],
    options: {
      readonly from: number;
      readonly provenIndex: number;
    },
  ) {
    this.#disk = disk;
    this.#found = found;
    this.#from = options.from;
    this.#provenIndex = options.provenIndex;
  }

  /**
   * Runs the scan. The caller must close the file of `active`, even if this
   * throws.
   */
  run(): void {
    for (let i = this.#from; i < this.#found.length; i++) {
      if (this.#damage === undefined) this.#scanSegment(i);
    }
  }

  /** The last scanned segment with an intact header, if any. */
  get active(): ActiveSegment | undefined {
    return this.#active;
  }
  /** The first damage found, if any. */
  get damage(): Damage | undefined {
    return this.#damage;
  }
  /** The number of intact entries scanned. */
  get entriesScanned(): number {
    return this.#entriesScanned;
  }

  /** Returns the first entry that is not proven durable, if any. */
  firstUnproven(): UnprovenEntry | undefined {
    return this.#unproven.find((entry) => entry.index > this.#provenIndex);
  }

  #scanSegment(segmentNumber: number): void {
    const found = this.#found[segmentNumber];
    assert(found !== undefined, `Cannot scan segment ${segmentNumber}`);
    const reason = this.#checkContinuity(found);
    if (reason !== undefined || found.header === undefined) {
      const expectedIndex = this.#active === undefined
        ? found.firstIndex
        : this.#active.point.index + 1;
      this.#damage = {
        segment: segmentNumber,
        position: 0,
        reason: reason ?? "its header is damaged",
        expectedIndex,
      };
      return;
    }
    this.#active?.file.close();
    this.#active = undefined;
    const { path, header, sizeBytes } = found;
    const file = this.#disk.open(path, "existing");
    this.#active = new ActiveSegment({ path, header, sizeBytes }, file);
    this.#scanEntries(segmentNumber, this.#active);
  }

  #checkContinuity(found: FoundSegment): string | undefined {
    if (found.header === undefined) return "its header is damaged";
    if (this.#active === undefined) return undefined;
    return isSamePoint(found.header.start, this.#active.point)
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
        this.#damage = {
          segment: segmentNumber,
          position: step.position,
          reason: describeFault(step.reason),
          expectedIndex: active.point.index + 1,
        };
        return;
      }
      active.trackEntry(step.header);
      this.#markDurable(provenDurableIndex(step.window, step.at));
      const { position, header: { index } } = step;
      this.#unproven.push({ index, segment: segmentNumber, position });
      this.#entriesScanned += 1;
    }
  }

  /**
   * Records that entries up to `index` are durable. The list of unproven
   * entries is pruned only when it has doubled, which keeps the scan linear
   * even if a long tail is never proven.
   */
  #markDurable(index: number): void {
    this.#provenIndex = Math.max(this.#provenIndex, index);
    if (this.#unproven.length < this.#unprovenCountMax) return;
    this.#unproven = this.#unproven.filter((entry) =>
      entry.index > this.#provenIndex
    );
    this.#unprovenCountMax = Math.max(1024, 2 * this.#unproven.length);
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
 * not truncated as a torn tail.
 */
function throwIfOtherVersion(
  { file, info: { path, header: { salt } } }: ActiveSegment,
  position: number,
): void {
  const window = allocateWindow(ENTRY_HEADER_BYTES);
  const { count } = readTolerant(file, window.bytes, position);
  const found = detectOtherVersion(
    window.bytes.subarray(0, count),
    ENTRY_MAGIC,
  );
  if (found === undefined) return;
  window.view.setUint32(0, ENTRY_MAGIC);
  // If the header is valid with the current version, only the version byte is
  // damaged.
  if (matchesLocation(window, 0, { salt, position })) return;
  throw unsupportedVersionError(path, { found, magic: ENTRY_MAGIC });
}

function isSamePoint(a: LogPoint, b: LogPoint): boolean {
  return a.index === b.index && a.term === b.term;
}
