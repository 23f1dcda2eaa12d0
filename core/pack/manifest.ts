/**
 * Defines the manifest, which lists the packs that hold the live records of all
 * entries up to an index. A node that has the manifest and its packs does not
 * need those entries. A record is live until it is trimmed or its log is
 * deleted. Manifests are immutable; manifest_codec.ts defines their format.
 *
 * Invariants:
 * 1. The extents of a log are sorted by offset and do not overlap.
 * 2. The last offset of an extent has a record. A gap belongs to the extent
 *    that follows it.
 * 3. Every pack has at least one extent.
 */
import { assert } from "../assert.ts";
import { type LogId, type LogIndex, logIndex } from "../ids.ts";
import type { CompactionProgress } from "./compaction/progress.ts";
import { LOCAL, type StoredObject } from "./names.ts";
import type { OffsetRange, Pause } from "./run.ts";

/** The number of logs that a long loop handles between two pauses. */
export const LOGS_PER_PAUSE = 1_024;

/** The description of one pack. */
export interface Pack extends StoredObject {
  readonly sizeBytes: number;
  /** The CRC-32 of the entire pack. */
  readonly checksum: number;
  readonly indexBytes: number;
  readonly indexChecksum: number;
  /** The size that all records in the pack had in their segments. */
  readonly sourceBytes: number;
  /** The number of merges that led to the pack. */
  readonly level: number;
  /**
   * The applied index when the job that wrote the pack began. The pack holds no
   * record that was deleted up to that entry.
   */
  readonly writtenAtIndex: LogIndex;
}

/** A range of one log's offsets whose records are all in one pack. */
export interface Extent extends OffsetRange {
  readonly logId: LogId;
  readonly pack: Pack;
  /** The number of records. It is less than the range if there are gaps. */
  readonly count: number;
  /** The size that the records had in their segments. */
  readonly sourceBytes: number;
  /** The earliest and the latest search time of the records. */
  readonly timeMinMs: number;
  readonly timeMaxMs: number;
  /** Set if the key table of the pack covers the records. */
  readonly hasKeyTable?: true;
}

/** The packed part of one log. */
export interface PackedLog {
  readonly extents: readonly Extent[];
  /** The progress of compaction, if the log has been compacted. */
  readonly compaction?: CompactionProgress;
}

/** The start offsets of the logs, by which live records are recognized. */
export interface LogStarts {
  /** Returns the first live offset, or undefined if the log does not exist. */
  startOffset(id: LogId): number | undefined;
}

/** The contents of a manifest. */
export interface ManifestFields {
  /** The unique name, or "" for the manifest of a group without packs. */
  readonly name: string;
  /** The last entry whose live records are in the packs. */
  readonly index: LogIndex;
  /** The latest plausible append time of the entries up to `index`. */
  readonly reliableTimeMs: number;
  /** The logs that have packed records. */
  readonly logs: ReadonlyMap<LogId, PackedLog>;
  /** The packs, by name. */
  readonly packs: ReadonlyMap<string, Pack>;
}

/** The list of a group's packs. */
export class Manifest implements ManifestFields {
  readonly name: string;
  readonly index: LogIndex;
  readonly reliableTimeMs: number;
  readonly logs: ReadonlyMap<LogId, PackedLog>;
  readonly packs: ReadonlyMap<string, Pack>;

  /** Creates a manifest. Omitted fields are those of a group without packs. */
  constructor(fields: Partial<ManifestFields> = {}) {
    this.name = fields.name ?? "";
    this.index = fields.index ?? logIndex(0);
    this.reliableTimeMs = fields.reliableTimeMs ?? 0;
    this.logs = fields.logs ?? new Map();
    this.packs = fields.packs ?? new Map();
  }

  /** Whether any pack is on the disks of the nodes. */
  get hasLocalPacks(): boolean {
    return this.packs.values().some(({ home }) => home === LOCAL);
  }

  /** Returns the extent that covers an offset, if there is one. */
  findExtent(logId: LogId, offset: number): Extent | undefined {
    const extents = this.logs.get(logId)?.extents;
    const extent = extents?.[countExtentsBefore(extents, offset)];
    return extent !== undefined && extent.fromOffset <= offset
      ? extent
      : undefined;
  }

  /** Yields the extents that overlap a range, in order. */
  *extentsIn(logId: LogId, range: OffsetRange): Generator<Extent> {
    const extents = this.logs.get(logId)?.extents ?? [];
    const first = countExtentsBefore(extents, range.fromOffset);
    for (let position = first; position < extents.length; position++) {
      const extent = extents[position]!;
      if (extent.fromOffset >= range.endOffset) return;
      yield extent;
    }
  }

  /** Returns the parts of a range that no extent covers, in order. */
  findUncovered(logId: LogId, range: OffsetRange): OffsetRange[] {
    const uncovered: OffsetRange[] = [];
    let { fromOffset } = range;
    for (const extent of this.extentsIn(logId, range)) {
      if (fromOffset < extent.fromOffset) {
        uncovered.push({ fromOffset, endOffset: extent.fromOffset });
      }
      fromOffset = extent.endOffset;
    }
    if (fromOffset < range.endOffset) uncovered.push({ ...range, fromOffset });
    return uncovered;
  }

  /** Returns the offset after the last packed record of a log, or 0. */
  getEndOffset(logId: LogId): number {
    return this.logs.get(logId)?.extents.at(-1)?.endOffset ?? 0;
  }
}

/** The result of a job, from which the next manifest is built. */
export interface ManifestChange
  extends Pick<ManifestFields, "name" | "index" | "reliableTimeMs"> {
  /** The extents that were rewritten. */
  readonly removed: ReadonlySet<Extent>;
  readonly added: readonly Extent[];
  /** The new progress of the logs that the job compacted. */
  readonly compactions?: ReadonlyMap<LogId, CompactionProgress> | undefined;
}

/**
 * Returns the manifest that results from a change. It omits the extents and
 * packs that have no live records.
 */
export async function applyManifestChange(
  manifest: Manifest,
  change: ManifestChange,
  { starts, pause }: { readonly starts: LogStarts; readonly pause: Pause },
): Promise<Manifest> {
  assert(change.index >= manifest.index, "A manifest must not move backward");
  const addedByLog = Map.groupBy(change.added, ({ logId }) => logId);
  const logs = new Map<LogId, PackedLog>();
  const packs = new Map<string, Pack>();
  const newLogIds = addedByLog.keys().filter((id) => !manifest.logs.has(id));
  for (const [n, logId] of [...manifest.logs.keys(), ...newLogIds].entries()) {
    if (n % LOGS_PER_PAUSE === 0) await pause();
    const previous = manifest.logs.get(logId);
    const startOffset = starts.startOffset(logId) ?? Infinity;
    const extents = [...previous?.extents ?? [], ...addedByLog.get(logId) ?? []]
      .filter((extent) =>
        extent.endOffset > startOffset && !change.removed.has(extent)
      )
      .sort((a, b) => a.fromOffset - b.fromOffset);
    if (extents.length === 0) continue;
    const compaction = change.compactions?.get(logId) ?? previous?.compaction;
    logs.set(logId, compaction ? { extents, compaction } : { extents });
    for (const { pack } of extents) packs.set(pack.name, pack);
  }
  return new Manifest({ ...change, logs, packs });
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

/** Returns the number of extents that end at or before `offset`. */
function countExtentsBefore(
  extents: readonly Extent[],
  offset: number,
): number {
  let [low, high] = [0, extents.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (extents[middle]!.endOffset <= offset) low = middle + 1;
    else high = middle;
  }
  return low;
}
