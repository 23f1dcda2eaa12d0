/**
 * Encodes a manifest in version 2, reusing the parts of the one before it. New
 * rows go into new parts at the end, and removed rows are marked in the root. Each
 * job also merges a few neighbors that fit into one part, which keeps the parts
 * about half full at worst and bounds what any one job writes.
 */
import { EMPTY_BYTES } from "../bytes/bytes.ts";
import { crc32 } from "../bytes/crc32.ts";
import type { LogId } from "../ids.ts";
import { Manifest } from "./manifest.ts";
import { type EncodedManifest, encodeRoot } from "./manifest_codec.ts";
import { loadManifest } from "./manifest_loader.ts";
import {
  decodeListedRows,
  decodeRows,
  isListed,
  type Part,
  type PartReference,
  PartWriter,
  type Row,
} from "./manifest_part.ts";
import type { NameSequence } from "./names.ts";
import { type Pause, pausePeriodically } from "./run.ts";
import { compareText, SortedList } from "./sorted_list.ts";

/** The options of `splitManifest`. */
export interface SplitOptions {
  /** The manifest from which the new one was built, if its parts may be reused. */
  readonly base?: EncodedManifest | undefined;
  /** The source of the names of the new parts, and then of the manifest. */
  readonly names: NameSequence;
  /** The size at which a part is full. */
  readonly partBytes: number;
  readonly pause: Pause;
}

/** A part that was just encoded. */
interface NewPart extends PartReference {
  readonly bytes: Uint8Array;
}

/**
 * Encodes a manifest under a new name. The result is decoded from the new bytes,
 * so a check of it also covers the encoding.
 */
export async function splitManifest(
  manifest: Manifest,
  options: SplitOptions,
): Promise<EncodedManifest> {
  const { names, partBytes, pause } = options;
  const base = options.base?.parts && options.base;
  const previous = base?.manifest ?? new Manifest();
  const changes = await listChanges(previous, manifest, pause);
  const kept: Part[] = [];
  for (const part of base?.parts ?? []) {
    await pause();
    const marked = mayConcern(changes, part)
      ? markRemoved(part, { previous, manifest })
      : part;
    if (marked === part || countListed(marked) > 0) kept.push(marked);
  }
  const last = kept.at(-1);
  const tail = changes.added.length > 0 && last && last.sizeBytes < partBytes
    ? decodeListedRows(kept.pop()!)
    : [];
  const appended = await encodeParts([tail, changes.added], options);
  // Each new part can leave one part's worth of removed rows behind.
  const merged = await mergeParts(kept, appended.length + 1, options);
  const parts = [...merged, ...appended];
  const { index, reliableTimeMs } = manifest;
  const root = { name: names.next(), index, reliableTimeMs, parts };
  const bytesByName = new Map(parts.map(({ name, bytes }) => [name, bytes]));
  return await loadManifest(await encodeRoot(root, pause), {
    source: `manifest ${root.name}`,
    readPart: ({ name }) => Promise.resolve(bytesByName.get(name)!),
    base,
    pause,
  });
}

/** The difference between two manifests. */
interface Changes {
  readonly added: readonly Row[];
  /** The names of the packs that have lost an extent. */
  readonly packNames: SortedList<string>;
  /** The logs whose earlier progress is obsolete. */
  readonly logIds: ReadonlySet<LogId>;
}

async function listChanges(
  { tables: previous }: Manifest,
  { tables: next }: Manifest,
  pause: Pause,
): Promise<Changes> {
  const step = pausePeriodically(pause);
  const added: Row[] = [];
  const packNames = new SortedList<string>(compareText).edit();
  const logIds = new Set<LogId>();
  for (const change of previous.extentsByPack.diff(next.extentsByPack)) {
    await step();
    if (change.before !== undefined) packNames.set(change.before.pack.name);
    if (change.after !== undefined) added.push(change.after);
  }
  for (const { before, after } of previous.logs.diff(next.logs)) {
    await step();
    if (before?.compaction === after?.compaction) continue;
    if (before?.compaction !== undefined) logIds.add(before.logId);
    if (after?.compaction === undefined) continue;
    added.push({ logId: after.logId, progress: after.compaction });
  }
  return { added, packNames: packNames.finish(), logIds };
}

/** Reports whether a part may have a row that the changes remove. */
function mayConcern({ packNames, logIds }: Changes, part: Part): boolean {
  const name = packNames.ceiling(part.firstPack);
  return (name !== undefined && name <= part.lastPack) ||
    (logIds.size > 0 && part.progressLogIds.some((id) => logIds.has(id)));
}

/** Returns a part in which the rows that `manifest` does not keep are marked. */
function markRemoved(
  part: Part,
  { previous, manifest }: Record<"previous" | "manifest", Manifest>,
): Part {
  const find = ({ logs }: Manifest, row: Row): object | undefined => {
    const log = logs.get(row.logId);
    return "pack" in row ? log?.extents.get(row) : log?.compaction;
  };
  const removed = new Uint8Array(Math.ceil(part.rowCount / 8));
  for (const [n, row] of decodeRows(part).entries()) {
    const isKept = isListed(part, n) &&
      find(previous, row) === find(manifest, row);
    if (!isKept) removed[n >>> 3]! |= 1 << (n & 7);
  }
  const length = removed.findLastIndex((byte) => byte !== 0) + 1;
  return { ...part, removed: removed.subarray(0, length) };
}

function countListed({ rowCount, removed }: Part): number {
  let count = rowCount;
  for (const byte of removed) {
    for (let bits = byte; bits !== 0; bits &= bits - 1) count -= 1;
  }
  return count;
}

/** Replaces up to `countMax` runs of parts whose listed rows fit into one part. */
async function mergeParts(
  parts: readonly Part[],
  countMax: number,
  options: SplitOptions,
): Promise<NewPart[]> {
  const runs: Part[][] = [];
  let runBytes = Infinity;
  for (const part of parts) {
    const listedBytes = part.sizeBytes * countListed(part) / part.rowCount;
    runBytes += listedBytes;
    if (runBytes <= options.partBytes) runs.at(-1)!.push(part);
    else {
      runs.push([part]);
      runBytes = listedBytes;
    }
  }
  const result: NewPart[] = [];
  let count = 0;
  for (const run of runs) {
    const isMerged = run.length > 1 && count++ < countMax;
    const rows = run.values().map(decodeListedRows);
    result.push(...isMerged ? await encodeParts(rows, options) : run);
  }
  return result;
}

/** Encodes batches of rows into as many parts as they fill. */
async function encodeParts(
  batches: Iterable<readonly Row[]>,
  { names, partBytes, pause }: SplitOptions,
): Promise<NewPart[]> {
  const step = pausePeriodically(pause);
  const parts: NewPart[] = [];
  let writer: PartWriter | undefined;
  const endPart = (): void => {
    if (writer === undefined) return;
    const bytes = writer.finish();
    const [sizeBytes, checksum] = [bytes.length, crc32(bytes)];
    const name = names.next();
    parts.push({ name, sizeBytes, checksum, removed: EMPTY_BYTES, bytes });
    writer = undefined;
  };
  for (const rows of batches) {
    await pause();
    for (const row of rows) {
      await step();
      (writer ??= new PartWriter()).add(row);
      if (writer.sizeBytes >= partBytes) endPart();
    }
  }
  endPart();
  return parts;
}
