/**
 * Reads single logs from an archive, without a data directory. It replays the entries
 * of a restore in memory, and then reads only the packs and entries of the requested
 * logs. It writes nothing, not even a hold, so a sweep can make a read fail.
 */
import { type ArchiveReader, Catalog } from "../archive/catalog.ts";
import { decodeRestorePoint, decodeTail } from "../archive/objects.ts";
import { isUnrestorable } from "../archive/restore_errors.ts";
import { planRestore, type RestorePlan } from "../archive/restore_plan.ts";
import {
  downloadTails,
  readRestore,
  type RestoreRead,
  type RestoreReadOptions,
} from "../archive/restore_reader.ts";
import type { BackupBatch } from "../cluster/backup/backup_codec.ts";
import { Sections } from "../cluster/sections.ts";
import type { Clock } from "../env.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import type { LogId } from "../ids.ts";
import type { Entry } from "../log/entry.ts";
import type { RecordSpan } from "../log/read/size_search.ts";
import { POOL_LIMITS_MAX } from "../node_budget.ts";
import { isAbortMarker } from "../pack/abort_marker.ts";
import { PackBlockCache, type PackSource } from "../pack/block_cache.ts";
import { Manifest } from "../pack/manifest.ts";
import { packKey } from "../pack/names.ts";
import type { Compression } from "../pack/pack_format.ts";
import { PackReader } from "../pack/pack_reader.ts";
import { clipRun, decodeRun, type Run } from "../pack/run.ts";
import { toRun } from "../replica/packs/entry_chunk.ts";
import { listUnpackedSpans } from "../replica/reads/reader.ts";
import { toPendingEntry } from "../replica/stored/entries.ts";
import { cancelForget } from "./restored_transactions.ts";

/** The state of a cluster at one entry, and the objects that hold its records. */
export interface ArchivedState {
  readonly sections: Sections;
  readonly manifest: Manifest;
  readonly plan: RestorePlan;
  /** The last entry that the state includes. */
  readonly lastIndex: number;
  /** The last entry that the archive had when the state was read. */
  readonly archivedIndex: number;
  /** Whether the archive has later entries, but cannot restore the state at the next one. */
  readonly precedesGap: boolean;
  /** The time up to which the state is known to be complete. */
  readonly timeMs: number;
}

/** A range of offsets in one log. */
export interface ArchivedRange {
  readonly logId: number;
  readonly from: number;
  /** The offset after the last record of the range. */
  readonly end: number;
}

/** The dependencies of {@link readArchivedRecords}. */
export interface ArchivedRecordsOptions {
  readonly store: ArchiveReader;
  readonly compression: Compression;
  readonly clock: Pick<Clock, "monotonicMs">;
}

/** Resolves to the state at a target. It reads no packs, and rejects like `readRestore`. */
export function readArchivedState(
  options: RestoreReadOptions,
): Promise<ArchivedState> {
  return replay(options, () => undefined);
}

/** The options of {@link findLastState}. */
export interface StateSearchOptions extends RestoreReadOptions {
  /** Called once if the search omits states, because objects are missing or damaged. */
  readonly onGap?: (() => void) | undefined;
}

/**
 * Resolves to the last state up to the target that `isWanted` accepts, or to undefined
 * if the archive can restore none. It goes back one restore point at a time, up to `pointsMax`,
 * and crosses gaps. If `precedesGap` is set, a later state in the gap may have been wanted too.
 */
export async function findLastState(
  isWanted: (sections: Sections) => boolean,
  options: StateSearchOptions,
  pointsMax: number = Infinity,
): Promise<ArchivedState | undefined> {
  for (let { target } = options, count = 1;; count++) {
    let foundIndex: number | undefined;
    const state = await replay({ ...options, target }, (sections, index) => {
      if (isWanted(sections)) foundIndex = index;
    });
    if (isWanted(state.sections)) return state;
    if (foundIndex === undefined && count >= pointsMax) return undefined;
    const index = foundIndex ??
      Math.min(state.plan.point.baseIndex, state.lastIndex - 1);
    target = { kind: "entry", index };
    const { chains, listing } = state.survey;
    if (planRestore(chains, target) !== undefined) continue;
    if (listing.points.some(({ validIndex }) => validIndex <= index)) {
      options.onGap?.();
    }
    const earlier = chains.getRanges(Infinity)
      .findLast(({ lastIndex }) => lastIndex < index);
    if (earlier === undefined) return undefined;
    target = { kind: "entry", index: earlier.lastIndex };
    const rest = { ...options, target, onGap: undefined };
    // A period that has lost objects is only a longer gap.
    return await findLastState(isWanted, rest, pointsMax - count)
      .catch((error) => {
        if (!isUnrestorable(error)) throw error;
        return undefined;
      });
  }
}

/**
 * Resolves to the entry of the first restore point before `last` that `isWanted` accepts, or
 * else to that of `last`. It is a binary search, so `isWanted` must accept all later ones.
 * It skips the points that cannot be read.
 */
export async function findFirstPoint(
  isWanted: (sections: Sections) => boolean,
  last: ArchivedState,
  options: RestoreReadOptions,
): Promise<number> {
  const indexes = (await Catalog.load(options)).getRanges(Infinity)
    .flatMap(({ points }) => points.map(({ validIndex }) => validIndex))
    .filter((index) => index < last.lastIndex);
  let [low, high] = [0, indexes.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const target = { kind: "entry", index: indexes[middle]! } as const;
    // Only the snapshot matters, and old points may have lost their packs.
    const state = await readArchivedState({
      ...options,
      target,
      allowMissingPacks: true,
    }).catch((error) => {
      if (!isUnrestorable(error)) throw error;
    });
    if (state === undefined) {
      indexes.splice(middle, 1);
      high -= 1;
    } else if (isWanted(state.sections)) high = middle;
    else low = middle + 1;
  }
  return indexes[low] ?? last.lastIndex;
}

/** Replays the entries up to a target, and calls `onApplied` after each. */
async function replay(
  options: RestoreReadOptions,
  onApplied: (sections: Sections, index: number) => void,
): Promise<ArchivedState & Pick<RestoreRead, "survey">> {
  const sections = new Sections({});
  const read = await readRestore(options, {
    start: (state) => Promise.resolve(sections.reset(state.sections)),
    append(entries: readonly Entry[]): Promise<void> {
      for (const entry of entries) {
        const { meta = entry.meta } = cancelForget(entry);
        sections.apply(toPendingEntry({ ...entry, meta }));
        onApplied(sections, entry.index);
      }
      return Promise.resolve();
    },
    finish: () => Promise.resolve(undefined),
  });
  const stored = read.manifest?.manifest;
  // The restore of a backup file reuses log IDs, so earlier packs describe other logs.
  const isCurrent = stored !== undefined &&
    stored.index >= sections.storage.resetIndex;
  const manifest = isCurrent ? stored : new Manifest();
  const { chains, restorable: { lastIndex: archivedIndex } } = read.survey;
  const precedesGap = read.lastIndex < archivedIndex &&
    planRestore(chains, { kind: "entry", index: read.lastIndex + 1 }) ===
      undefined;
  return { ...read, sections, manifest, archivedIndex, precedesGap };
}

/**
 * Yields the records of some logs, each in offset order. It includes the open and
 * aborted records that the state lists. Throws if the archive lacks any record.
 */
export async function* readArchivedRecords(
  state: ArchivedState,
  ranges: readonly ArchivedRange[],
  options: ArchivedRecordsOptions,
): AsyncGenerator<BackupBatch, void, undefined> {
  const unread = new Map(ranges.map(({ logId, from, end }) => [
    logId as LogId,
    { fromOffset: from, endOffset: end },
  ]));
  // The next batch of a log also covers the abort markers that were skipped before it.
  const batchOffsets = new Map(ranges.map(({ logId, from }) => [logId, from]));
  const sources = [
    readPackedRuns(state, ranges, options),
    readUnpackedRuns(state, [...unread.keys()], options.store),
  ];
  for (const source of sources) {
    for await (const stored of source) {
      const { logId } = stored;
      const range = unread.get(logId)!;
      const run = clipRun(stored, range);
      if (run === undefined) continue;
      if (run.fromOffset > range.fromOffset) {
        throw missingRecordError(state, logId, range.fromOffset);
      }
      range.fromOffset = run.baseOffset + run.count;
      if (isAbortMarker(run)) {
        // A log must end with a record, so a final marker stands in as an aborted one.
        if (range.fromOffset < range.endOffset) continue;
        const { transactions } = state.sections;
        if (
          transactions.findVisible(logId, run.baseOffset).from <= run.baseOffset
        ) {
          throw missingRecordError(state, logId, run.baseOffset);
        }
      }
      yield toBatch(run, batchOffsets.get(logId)!);
      batchOffsets.set(logId, range.fromOffset);
    }
  }
  for (const [logId, { fromOffset, endOffset }] of unread) {
    if (fromOffset >= endOffset) continue;
    throw missingRecordError(state, logId, fromOffset);
  }
}

/** Yields the runs of some ranges from the blocks of the packs that hold them. */
async function* readPackedRuns(
  { manifest, sections }: ArchivedState,
  ranges: readonly ArchivedRange[],
  { store, compression, clock }: ArchivedRecordsOptions,
): AsyncGenerator<Run> {
  const source: PackSource = {
    read: (pack, range) => store.get(packKey(pack), range),
  };
  const bytesMax = POOL_LIMITS_MAX.pack_cache;
  const reader = new PackReader(
    new PackBlockCache({ source, compression, clock, bytesMax }),
  );
  for (const { logId, from, end } of ranges) {
    const range = { fromOffset: from, endOffset: end };
    for (const extent of manifest.extentsIn(logId as LogId, range)) {
      try {
        for await (const runs of reader.scan(extent, range)) yield* runs;
      } catch (cause) {
        if (!isProglogError(cause)) throw cause;
        throw new ProglogError(
          cause.code,
          `Cannot read offsets ${extent.fromOffset} to ${
            extent.endOffset - 1
          } of ${describeLog(sections, extent.logId)}: ${cause.message}`,
          { cause },
        );
      }
    }
  }
}

/** Yields the runs of some logs that are in no pack, in the order of their entries. */
async function* readUnpackedRuns(
  { sections: { logs }, manifest, plan }: ArchivedState,
  logIds: readonly LogId[],
  store: ArchiveReader,
): AsyncGenerator<Run> {
  const spans = new Map(
    logIds.map((id) => [id, listUnpackedSpans(logs, manifest, id)]),
  );
  const allSpans = [...spans.values()].flat();
  const isNeeded = (range: IndexRange): boolean =>
    allSpans.some((span) => overlaps(span, range));
  for await (const entries of readEntries(store, plan, isNeeded)) {
    for (const entry of entries) {
      const range = { firstIndex: entry.index, lastIndex: entry.index };
      if (!spans.get(entry.logId)?.some((it) => overlaps(it, range))) continue;
      yield toRun(entry, entry.appendTimeMs);
    }
  }
}

/** The first and the last entry of an object. */
interface IndexRange {
  readonly firstIndex: number;
  readonly lastIndex: number;
}

/** Yields the entries of the objects of a plan that `isNeeded` accepts. They may overlap. */
async function* readEntries(
  store: ArchiveReader,
  { point, tails }: RestorePlan,
  isNeeded: (range: IndexRange) => boolean,
): AsyncGenerator<readonly Entry[]> {
  const { key, baseIndex, endIndex } = point;
  const range = { key, firstIndex: baseIndex + 1, lastIndex: endIndex };
  if (isNeeded(range)) {
    const { entries } = decodeRestorePoint(point, await store.get(key));
    yield decodeTail(range, entries);
  }
  for await (const download of downloadTails(store, tails.filter(isNeeded))) {
    if ("error" in download) throw download.error;
    yield download.entries;
  }
}

function overlaps(
  span: RecordSpan,
  { firstIndex, lastIndex }: IndexRange,
): boolean {
  const { fromIndex = 0, limitIndex = Infinity } = span;
  return fromIndex <= lastIndex && firstIndex < limitIndex;
}

/** Converts a run to a batch that starts at `baseOffset`, which may be in a gap. */
function toBatch(run: Run, baseOffset: number): BackupBatch {
  const { logId, count, appendTimeMs: timeMs, records } = decodeRun(run);
  const skipCount = run.baseOffset - baseOffset;
  const appends = [{ count, timeMs, skipCount }];
  return { logId, baseOffset, appends, records };
}

/** Returns the name of a log for a message, such as `partition 1 of topic "orders"`. */
function describeLog({ topics }: Sections, logId: LogId): string {
  const found = topics.findByLog(logId);
  if (found === undefined) return "the job data of the topic";
  const topic = `topic "${found.topic.name}"`;
  return found.topic.logIds.length === 1
    ? topic
    : `partition ${found.partition} of ${topic}`;
}

function missingRecordError(
  { sections }: ArchivedState,
  logId: LogId,
  offset: number,
): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot read offset ${offset} of ${
      describeLog(sections, logId)
    }: the archive lacks the record`,
  );
}
