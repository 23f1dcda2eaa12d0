/**
 * Defines the manifest, which lists the packs that hold the live records of all
 * entries up to an index. A node that has the manifest and its packs does not
 * need those entries. A record is live until it is trimmed or its log is
 * deleted. Manifests are immutable: manifest_editor.ts builds the next one, and
 * manifest_codec.ts defines their format.
 *
 * Invariants:
 * 1. The extents of a log are sorted by offset and do not overlap.
 * 2. The last offset of an extent has a record, unless the extent is lost. A gap
 *    belongs to the extent that follows it.
 * 3. Every pack has at least one extent.
 */
import { type LogId, type LogIndex, logIndex } from "../ids.ts";
import type { CompactionProgress } from "./compaction/progress.ts";
import { LOST, type StoredObject } from "./names.ts";
import type { OffsetRange } from "./run.ts";
import { type Chunk, compareText, ListMap, SortedList } from "./sorted_list.ts";

/** The description of one pack. */
export interface Pack extends StoredObject {
  readonly sizeBytes: number;
  /** The CRC-32 of the entire pack. */
  readonly checksum: number;
  readonly indexBytes: number;
  readonly indexChecksum: number;
  /** The size that all records in the pack had in their segments. */
  readonly sourceBytes: number;
  /** The merge level. A merge writes packs one level above those that it reads. */
  readonly level: number;
  /**
   * The applied index when the job that wrote the pack began. The pack holds no
   * record that was deleted up to that entry.
   */
  readonly writtenAtIndex: LogIndex;
}

/** A range of one log's offsets that is in packs. */
export interface Span extends OffsetRange {
  readonly logId: LogId;
  /** The number of records. It is less than the range if there are gaps. */
  readonly count: number;
  /** The size that the records had in their segments, or 0 if they are lost. */
  readonly sourceBytes: number;
  /** The minimum and the maximum `Run.searchTimeMs` of the records. */
  readonly timeMinMs: number;
  readonly timeMaxMs: number;
}

/** A range of one log's offsets whose records are all in one pack. */
export interface Extent extends Span {
  readonly pack: Pack;
  /** Set if the key table of the pack covers the records. */
  readonly hasKeyTable?: true;
}

/** The totals of adjacent extents, which let a search skip all of them. */
export interface ExtentGroup extends Span {
  /** The extents. None of them is lost. */
  readonly extents: Chunk<Extent>;
  /** The highest level of their packs. */
  readonly levelMax: number;
}

/** The packed part of one log. */
export interface PackedLog {
  readonly logId: LogId;
  /** The extents in offset order. There is at least one. */
  readonly extents: SortedList<Extent, Pick<Extent, "endOffset">>;
  /** The progress of compaction, if the log has been compacted. */
  readonly compaction: CompactionProgress | undefined;
  /** The lowest offset from which the extents are contiguous up to `endOffset`. */
  readonly contiguousOffset: number;
  /** The end of the last extent. */
  readonly endOffset: number;
  /** The groups by chunk of `extents`, if the log has many extents. */
  readonly groups: ReadonlyMap<Chunk<Extent>, ExtentGroup> | undefined;
}

/** The start offsets of the logs, by which live records are recognized. */
export interface LogStarts {
  /** Returns the first live offset, or undefined if the log does not exist. */
  startOffset(id: LogId): number | undefined;
}

/** The fields of a manifest other than its packs. */
export interface ManifestHeader {
  /** The unique name, or "" for the manifest of a group without packs. */
  readonly name: string;
  /** The last entry whose live records are in the packs. */
  readonly index: LogIndex;
  /** The latest plausible append time of the entries up to `index`. */
  readonly reliableTimeMs: number;
}

/** The position of an extent in the order of the packs. */
export interface ExtentKey {
  readonly pack: Pick<Pack, "name">;
  readonly logId: number;
  readonly endOffset: number;
}

/** The contents of a manifest. Two manifests are compared by diffing these. */
export interface ManifestTables {
  readonly logs: SortedList<PackedLog, Pick<PackedLog, "logId">>;
  readonly packs: SortedList<Pack, Pick<Pack, "name">>;
  /** The extents of all logs, sorted by pack, log and offset. */
  readonly extentsByPack: SortedList<Extent, ExtentKey>;
  readonly localPackCount: number;
}

/** The extents of a log that has none. */
export const NO_EXTENTS: PackedLog["extents"] = new SortedList(
  (a, b) => a.endOffset - b.endOffset,
);

const NO_TABLES: ManifestTables = {
  logs: new SortedList((a, b) => a.logId - b.logId),
  packs: new SortedList((a, b) => compareText(a.name, b.name)),
  extentsByPack: new SortedList((a, b) =>
    compareText(a.pack.name, b.pack.name) || a.logId - b.logId ||
    a.endOffset - b.endOffset
  ),
  localPackCount: 0,
};

/** The list of a group's packs. */
export class Manifest implements ManifestHeader {
  readonly name: string;
  readonly index: LogIndex;
  readonly reliableTimeMs: number;
  readonly tables: ManifestTables;
  /** The logs that have packed records, in the order of their IDs. */
  readonly logs: ReadonlyMap<LogId, PackedLog>;
  /** The packs, in the order of their names. */
  readonly packs: ReadonlyMap<string, Pack>;

  /** Creates a manifest. Omitted fields are those of a group without packs. */
  constructor(header: Partial<ManifestHeader> = {}, tables = NO_TABLES) {
    this.name = header.name ?? "";
    this.index = header.index ?? logIndex(0);
    this.reliableTimeMs = header.reliableTimeMs ?? 0;
    this.tables = tables;
    this.logs = new ListMap(tables.logs, "logId", (logId) => ({ logId }));
    this.packs = new ListMap(tables.packs, "name", (name) => ({ name }));
  }

  /** Whether any pack is on the disks of the nodes. */
  get hasLocalPacks(): boolean {
    return this.tables.localPackCount > 0;
  }

  /** Returns the extent that covers an offset, if there is one. */
  findExtent(logId: LogId, offset: number): Extent | undefined {
    const log = this.logs.get(logId);
    if (log === undefined || offset >= log.endOffset) return undefined;
    const extent = log.extents.ceiling({ endOffset: offset + 1 })!;
    return extent.fromOffset <= offset ? extent : undefined;
  }

  /** Yields the extents that overlap a range, in order. */
  *extentsIn(logId: LogId, range: OffsetRange): Generator<Extent> {
    const extents = this.logs.get(logId)?.extents ?? NO_EXTENTS;
    for (const extent of extents.from({ endOffset: range.fromOffset + 1 })) {
      if (extent.fromOffset >= range.endOffset) return;
      yield extent;
    }
  }

  /**
   * Yields the extents that overlap a range, in order. Where a whole
   * `ExtentGroup` is within the range, it may yield the group in place of its
   * extents.
   */
  *spansIn(logId: LogId, range: OffsetRange): Generator<Extent | ExtentGroup> {
    const { extents = NO_EXTENTS, groups } = this.logs.get(logId) ?? {};
    const { fromOffset, endOffset } = range;
    for (const chunk of extents.chunksFrom({ endOffset: fromOffset + 1 })) {
      const group = groups?.get(chunk);
      const isWithin = group !== undefined && group.fromOffset >= fromOffset &&
        group.endOffset <= endOffset;
      for (const span of isWithin ? [group] : chunk) {
        if (span.fromOffset >= endOffset) return;
        if (span.endOffset > fromOffset) yield span;
      }
    }
  }

  /** Yields the extents that overlap a range, last first. */
  *extentsBackward(logId: LogId, range: OffsetRange): Generator<Extent> {
    for (const span of [...this.spansIn(logId, range)].reverse()) {
      yield* "pack" in span ? [span] : span.extents.toReversed();
    }
  }

  /** Yields the extents of a pack, in the order of their logs and offsets. */
  *extentsOf(pack: Pick<Pack, "name">): Generator<Extent> {
    for (const extent of this.tables.extentsByPack.from(firstKeyOf(pack))) {
      if (extent.pack.name !== pack.name) return;
      yield extent;
    }
  }

  /** Reports whether extents cover an entire range that is not empty. */
  covers(logId: LogId, range: OffsetRange): boolean {
    const log = this.logs.get(logId);
    if (log === undefined || range.endOffset > log.endOffset) return false;
    return range.fromOffset >= log.contiguousOffset ||
      this.findUncovered(logId, range).length === 0;
  }

  /** Returns the parts of a range that no extent covers, in order. */
  findUncovered(logId: LogId, range: OffsetRange): OffsetRange[] {
    const log = this.logs.get(logId);
    const uncovered: OffsetRange[] = [];
    let { fromOffset } = range;
    if (log !== undefined && fromOffset >= log.contiguousOffset) {
      fromOffset = Math.max(fromOffset, log.endOffset);
    }
    for (const span of this.spansIn(logId, { ...range, fromOffset })) {
      if (fromOffset < span.fromOffset) {
        uncovered.push({ fromOffset, endOffset: span.fromOffset });
      }
      fromOffset = span.endOffset;
    }
    if (fromOffset < range.endOffset) uncovered.push({ ...range, fromOffset });
    return uncovered;
  }

  /** Returns the offset after the last packed record of a log, or 0. */
  getEndOffset(logId: LogId): number {
    return this.logs.get(logId)?.endOffset ?? 0;
  }
}

/** Returns a key that sorts just before the extents of a pack. */
export function firstKeyOf(pack: Pick<Pack, "name">): ExtentKey {
  return { pack, logId: 0, endOffset: 0 };
}

/** Reports whether an extent stands for records whose loss has been accepted. */
export function isLost({ pack }: Extent): boolean {
  return pack.home === LOST;
}

/** Reports whether two objects describe the same pack. */
export function isSamePack(a: Pack, b: Pack): boolean {
  return a === b || (Object.keys(a) as (keyof Pack)[])
    .every((field) => a[field] === b[field]);
}

/** Reports whether two objects describe the same extent in the same pack. */
export function isSameExtent(a: Extent, b: Extent): boolean {
  return a.logId === b.logId && a.fromOffset === b.fromOffset &&
    a.endOffset === b.endOffset && a.count === b.count &&
    a.sourceBytes === b.sourceBytes && a.timeMinMs === b.timeMinMs &&
    a.timeMaxMs === b.timeMaxMs && a.hasKeyTable === b.hasKeyTable &&
    isSamePack(a.pack, b.pack);
}

/** Returns the live part of an extent, or undefined if it has none. */
export function getLiveRange(
  { logId, fromOffset, endOffset }: Extent,
  starts: LogStarts,
): OffsetRange | undefined {
  const startOffset = starts.startOffset(logId) ?? Infinity;
  if (startOffset >= endOffset) return undefined;
  return { fromOffset: Math.max(fromOffset, startOffset), endOffset };
}
