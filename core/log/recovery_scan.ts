/**
 * The reading half of recovery: walks the segments that nothing proves durable
 * in order, up to the end of the log or the first damage. Changes nothing.
 */
import type { LogPoint } from "../ids.ts";
import { assert } from "../assert.ts";
import type { Disk } from "../env.ts";
import { allocateWindow } from "../bytes.ts";
import {
  detectOtherVersion,
  unsupportedVersionError,
} from "../format_version.ts";
import { readAround } from "./careful_read.ts";
import {
  durableIndexProvedBy,
  ENTRY_HEADER_BYTES,
  ENTRY_MAGIC,
  isPlacedAt,
} from "./entry.ts";
import { EntryScanner } from "./entry_scanner.ts";
import { describeFault } from "./log_errors.ts";
import { ActiveSegment } from "./segment.ts";
import type { FoundSegment } from "./segment_files.ts";

/** Where the first damage lies. */
export interface Damage {
  /** Number of the segment in the list that was found. */
  readonly segment: number;
  /** 0: its header, or the file does not belong there at all. */
  readonly position: number;
  readonly reason: string;
  /** The index that belongs there. */
  readonly expectedIndex: number;
}

/** The place of an entry that nothing proved durable yet. */
export interface UnprovedEntry {
  readonly index: number;
  readonly segment: number;
  readonly position: number;
}

export class RecoveryScan {
  readonly #disk: Disk;
  readonly #found: readonly FoundSegment[];
  readonly #from: number;
  #active: ActiveSegment | undefined;
  #damage: Damage | undefined;
  #proved: number;
  #unproved: UnprovedEntry[] = [];
  #unprovedCountMax = 1024;
  #entriesScanned = 0;

  constructor(
    disk: Disk,
    found: readonly FoundSegment[],
    options: {
      readonly from: number;
      readonly proved: number;
    },
  ) {
    this.#disk = disk;
    this.#found = found;
    this.#from = options.from;
    this.#proved = options.proved;
  }

  /** The file of `active` is the caller's to close, also if this throws. */
  run(): void {
    for (let i = this.#from; i < this.#found.length; i++) {
      if (this.#damage === undefined) this.#scanSegment(i);
    }
  }

  /** The last segment with a whole header, or undefined if there is none. */
  get active(): ActiveSegment | undefined {
    return this.#active;
  }
  get damage(): Damage | undefined {
    return this.#damage;
  }
  get entriesScanned(): number {
    return this.#entriesScanned;
  }

  /** The first entry that nothing proves durable, or undefined. */
  firstUnproved(): UnprovedEntry | undefined {
    return this.#unproved.find((entry) => entry.index > this.#proved);
  }

  #scanSegment(number: number): void {
    const found = this.#found[number];
    assert(found !== undefined, `Cannot scan segment ${number}`);
    const reason = this.#whyNotNext(found);
    if (reason !== undefined || found.header === undefined) {
      const expectedIndex = this.#active === undefined
        ? found.firstIndex
        : this.#active.point.index + 1;
      this.#damage = {
        segment: number,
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
    this.#scanEntries(number, this.#active);
  }

  #whyNotNext(found: FoundSegment): string | undefined {
    if (found.header === undefined) return "its header is damaged";
    if (this.#active === undefined) return undefined;
    return isSamePoint(found.header.start, this.#active.point)
      ? undefined
      : `it does not begin where the segment before it ends, at index ${
        this.#active.point.index + 1
      }`;
  }

  #scanEntries(number: number, active: ActiveSegment): void {
    const scanner = scanOn(active);
    while (true) {
      const step = scanner.next();
      if (step.kind === "end") return;
      if (step.kind === "damaged") {
        refuseOtherVersion(active, step.position);
        this.#damage = {
          segment: number,
          position: step.position,
          reason: describeFault(step.reason),
          expectedIndex: active.point.index + 1,
        };
        return;
      }
      active.note(step.header);
      this.#prove(durableIndexProvedBy(step.window, step.at));
      const { position, header: { index } } = step;
      this.#unproved.push({ index, segment: number, position });
      this.#entriesScanned += 1;
    }
  }

  /**
   * Forgets what is proved durable, whenever the list has doubled: its cost is
   * that of the scan, also for a long tail of which nothing is proved.
   */
  #prove(index: number): void {
    this.#proved = Math.max(this.#proved, index);
    if (this.#unproved.length < this.#unprovedCountMax) return;
    this.#unproved = this.#unproved.filter((entry) =>
      entry.index > this.#proved
    );
    this.#unprovedCountMax = Math.max(1024, 2 * this.#unproved.length);
  }
}

/** Behind the last entry that the segment has noted, to the end of its file. */
export function scanOn({ file, info, endPosition, point }: ActiveSegment) {
  return new EntryScanner(file, {
    salt: info.header.salt,
    from: endPosition,
    end: file.size(),
    after: point,
  });
}

/** An entry of another version is no torn tail, and must not be cut as one. */
function refuseOtherVersion(
  { file, info: { path, header: { salt } } }: ActiveSegment,
  position: number,
): void {
  const window = allocateWindow(ENTRY_HEADER_BYTES);
  const { count } = readAround(file, window.bytes, position);
  const found = detectOtherVersion(
    window.bytes.subarray(0, count),
    ENTRY_MAGIC,
  );
  if (found === undefined) return;
  window.view.setUint32(0, ENTRY_MAGIC);
  // With our version it is whole: that byte is damaged.
  if (isPlacedAt(window, 0, { salt, position })) return;
  throw unsupportedVersionError(path, { found, magic: ENTRY_MAGIC });
}

function isSamePoint(a: LogPoint, b: LogPoint): boolean {
  return a.index === b.index && a.term === b.term;
}
