/** Builds large manifests whose packs do not exist, for tests and benchmarks. */
import { type LogId, logIndex } from "../../../../core/ids.ts";
import { NO_PROGRESS } from "../../../../core/pack/compaction/progress.ts";
import type { Extent, Manifest, Pack } from "../../../../core/pack/manifest.ts";
import { ManifestEditor } from "../../../../core/pack/manifest_editor.ts";
import { NO_PAUSE } from "../../../../core/pack/run.ts";

/** The home of the packs. */
export const SYNTHETIC_HOME = "0123456789abcdef0123";
/** The size of each pack. */
export const SYNTHETIC_PACK_BYTES = 16 << 20;
/** The ID of the first log. The default log has no synthetic packs. */
export const FIRST_LOG_ID = 2;
/** The number of extents of each log that is in shared packs. */
export const SHARED_EXTENTS_PER_LOG = 3;
const LOGS_PER_SHARED_PACK = 2_000;
const SOURCE_BYTES = 80 << 20;

/** The contents of a synthetic manifest. */
export interface Shape {
  /** The number of packs that hold one log each. */
  readonly packCount: number;
  /** The number of logs that take turns to fill those packs. */
  readonly largeLogCount: number;
  /** The number of logs in shared packs. Their IDs follow those of the large logs. */
  readonly smallLogCount: number;
  /** Whether the small logs are compacted. */
  readonly isCompacted: boolean;
  readonly offsetsPerExtent: number;
}

/** Returns the name of the nth pack. Its term is 0, so any leader's names follow. */
export function getSyntheticName(n: number): string {
  const random = (Math.imul(n, 0x9e3779b1) >>> 0).toString(16).padStart(8, "0");
  return `000000000000-${n.toString(16).padStart(8, "0")}-${random}`;
}

/** Returns the number of all packs of a shape. */
export function countSyntheticPacks(shape: Shape): number {
  return shape.packCount + SHARED_EXTENTS_PER_LOG *
      Math.ceil(shape.smallLogCount / LOGS_PER_SHARED_PACK);
}

/** Returns a pack that is too large and too often merged to be rewritten. */
export function createSyntheticPack(
  name: string,
  sourceBytes = SOURCE_BYTES,
): Pack {
  const checksum = Number.parseInt(name.slice(-8), 16);
  return {
    name,
    home: SYNTHETIC_HOME,
    sizeBytes: SYNTHETIC_PACK_BYTES,
    checksum,
    indexBytes: 20_000,
    indexChecksum: ~checksum >>> 0,
    sourceBytes,
    level: 12,
    writtenAtIndex: logIndex(2 ** 32),
  };
}

/** Returns the nth extent of a log. */
export function createSyntheticExtent(
  pack: Pack,
  { logId, n, length, sourceBytes = SOURCE_BYTES }: {
    logId: number;
    n: number;
    length: number;
    sourceBytes?: number;
  },
): Extent {
  const timeMinMs = 1.7e12 + n * 72_000 + logId % 60_000;
  return {
    logId: logId as LogId,
    pack,
    fromOffset: n * length,
    endOffset: (n + 1) * length,
    count: length,
    sourceBytes,
    timeMinMs,
    timeMaxMs: timeMinMs + 72_000,
  };
}

/** Builds a manifest that covers the entries up to `index`. */
export function buildSyntheticManifest(
  shape: Shape,
  index = 1,
): Promise<Manifest> {
  const { packCount, largeLogCount, smallLogCount } = shape;
  const length = shape.offsetsPerExtent;
  const editor = new ManifestEditor();
  let count = 0;
  for (; count < packCount; count++) {
    const pack = createSyntheticPack(getSyntheticName(count));
    const logId = FIRST_LOG_ID + count % largeLogCount;
    const n = Math.floor(count / largeLogCount);
    editor.add(createSyntheticExtent(pack, { logId, n, length }));
  }
  const firstId = FIRST_LOG_ID + largeLogCount;
  const sourceBytes = Math.floor(SOURCE_BYTES / LOGS_PER_SHARED_PACK);
  for (let n = 0; n < SHARED_EXTENTS_PER_LOG; n++) {
    for (let from = 0; from < smallLogCount; from += LOGS_PER_SHARED_PACK) {
      const end = Math.min(smallLogCount, from + LOGS_PER_SHARED_PACK);
      const name = getSyntheticName(count++);
      const pack = createSyntheticPack(name, (end - from) * sourceBytes);
      for (let logId = firstId + from; logId < firstId + end; logId++) {
        editor.add(
          createSyntheticExtent(pack, { logId, n, length, sourceBytes }),
        );
      }
    }
  }
  const cleanOffset = SHARED_EXTENTS_PER_LOG * length;
  for (let n = 0; shape.isCompacted && n < smallLogCount; n++) {
    editor.setProgress(firstId + n as LogId, { ...NO_PROGRESS, cleanOffset });
  }
  const name = getSyntheticName(count);
  const header = { name, index: logIndex(index), reliableTimeMs: 0 };
  return editor.finish(header, NO_PAUSE);
}
