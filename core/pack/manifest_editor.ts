/**
 * Builds a manifest from an earlier one. The two share everything that has not
 * changed, so the work is proportional to the change.
 */
import { assert } from "../assert.ts";
import { ProglogError } from "../errors.ts";
import type { LogId } from "../ids.ts";
import type { CompactionProgress } from "./compaction/progress.ts";
import {
  type Extent,
  type ExtentGroup,
  firstKeyOf,
  isSamePack,
  type LogStarts,
  Manifest,
  type ManifestHeader,
  NO_EXTENTS,
  type Pack,
  type PackedLog,
} from "./manifest.ts";
import { LOCAL, LOST } from "./names.ts";
import { type Pause, pausePeriodically } from "./run.ts";
import type { Chunk, SortedListEditor } from "./sorted_list.ts";

/** The result of a job, from which the next manifest is built. */
export interface ManifestChange extends ManifestHeader {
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
  const step = pausePeriodically(pause);
  const editor = new ManifestEditor(manifest);
  const isDead = ({ logId, endOffset }: Extent): boolean =>
    endOffset <= (starts.startOffset(logId) ?? Infinity);
  for (const { extents } of manifest.logs.values()) {
    await step();
    if (!isDead(extents.first!)) continue;
    for (const extent of extents) {
      if (!isDead(extent)) break;
      await step();
      editor.remove(extent);
    }
  }
  for (const extent of change.removed) {
    await step();
    editor.remove(extent);
  }
  for (const extent of change.added) {
    await step();
    if (!isDead(extent)) editor.add(extent);
  }
  for (const [logId, progress] of change.compactions ?? []) {
    await step();
    editor.setProgress(logId, progress);
  }
  return await editor.finish(change, pause);
}

/** A log that is being changed. */
interface LogDraft {
  readonly extents: SortedListEditor<Extent, Pick<Extent, "endOffset">>;
  compaction: CompactionProgress | undefined;
}

/** Collects changes to a manifest. Each one is brief, so the caller can pause. */
export class ManifestEditor {
  readonly #base: Manifest;
  readonly #drafts = new Map<LogId, LogDraft>();
  readonly #packs;
  readonly #extentsByPack;
  #localPackCount: number;

  constructor(base: Manifest = new Manifest()) {
    this.#base = base;
    this.#packs = base.tables.packs.edit();
    this.#extentsByPack = base.tables.extentsByPack.edit();
    this.#localPackCount = base.tables.localPackCount;
  }

  /** Adds an extent, and its pack. Throws `corrupt` if it contradicts another one. */
  add(extent: Extent): void {
    const { logId, fromOffset, endOffset } = extent;
    const { extents } = this.#getDraft(logId);
    const next = extents.ceiling({ endOffset: fromOffset + 1 });
    if (next !== undefined && next.fromOffset < endOffset) {
      const offset = Math.max(fromOffset, next.fromOffset);
      throw invalidError(`offset ${offset} of log ${logId} is in two packs`);
    }
    const pack = this.#addPack(extent.pack);
    const added = pack === extent.pack ? extent : { ...extent, pack };
    extents.set(added);
    this.#extentsByPack.set(added);
  }

  /** Removes an extent if it is listed, and its pack if that has no other. */
  remove(extent: Extent): void {
    const { pack } = extent;
    if (!this.#extentsByPack.delete(extent)) return;
    this.#getDraft(extent.logId).extents.delete(extent);
    const other = this.#extentsByPack.ceiling(firstKeyOf(pack));
    if (other?.pack.name === pack.name) return;
    this.#packs.delete(pack);
    if (pack.home === LOCAL) this.#localPackCount -= 1;
  }

  /** Sets or removes the progress of a log. A log without extents has none. */
  setProgress(logId: LogId, progress: CompactionProgress | undefined): void {
    this.#getDraft(logId).compaction = progress;
  }

  /** Returns the new manifest. The editor must not be used afterwards. */
  async finish(header: ManifestHeader, pause: Pause): Promise<Manifest> {
    const step = pausePeriodically(pause);
    const logs = this.#base.tables.logs.edit();
    for (const [logId, { compaction, ...draft }] of this.#drafts) {
      await step();
      const extents = draft.extents.finish();
      if (extents.size === 0) {
        logs.delete({ logId });
        continue;
      }
      const groups = extents.chunks.length > 1
        ? await this.#groupExtents(logId, extents.chunks, pause)
        : undefined;
      const { endOffset } = extents.last!;
      const contiguousOffset = findContiguousOffset(extents.chunks, groups);
      logs.set({
        logId,
        extents,
        compaction,
        contiguousOffset,
        endOffset,
        groups,
      });
    }
    return new Manifest(header, {
      logs: logs.finish(),
      packs: this.#packs.finish(),
      extentsByPack: this.#extentsByPack.finish(),
      localPackCount: this.#localPackCount,
    });
  }

  #getDraft(logId: LogId): LogDraft {
    let draft = this.#drafts.get(logId);
    if (draft !== undefined) return draft;
    const { extents = NO_EXTENTS, compaction } = this.#base.logs.get(logId) ??
      {};
    this.#drafts.set(logId, draft = { extents: extents.edit(), compaction });
    return draft;
  }

  /** Returns the one object that describes a pack in the manifest. */
  #addPack(pack: Pack): Pack {
    const known = this.#packs.get(pack);
    if (known !== undefined) {
      if (isSamePack(known, pack)) return known;
      throw invalidError(`pack ${pack.name} has two descriptions`);
    }
    this.#packs.set(pack);
    if (pack.home === LOCAL) this.#localPackCount += 1;
    return pack;
  }

  async #groupExtents(
    logId: LogId,
    chunks: readonly Chunk<Extent>[],
    pause: Pause,
  ): Promise<PackedLog["groups"]> {
    const previous = this.#base.logs.get(logId)?.groups;
    const groups = new Map<Chunk<Extent>, ExtentGroup>();
    for (const chunk of chunks) {
      const known = previous?.get(chunk);
      if (known === undefined) await pause();
      const group = known ?? summarize(chunk);
      if (group !== undefined) groups.set(chunk, group);
    }
    return groups;
  }
}

/** Returns the group of some extents, unless they have a hole or a lost range. */
function summarize(extents: Chunk<Extent>): ExtentGroup | undefined {
  const { logId, fromOffset } = extents[0]!;
  const group = {
    logId,
    extents,
    fromOffset,
    endOffset: fromOffset,
    count: 0,
    sourceBytes: 0,
    timeMinMs: Infinity,
    timeMaxMs: 0,
    levelMax: 0,
  };
  for (const extent of extents) {
    if (extent.fromOffset !== group.endOffset) return undefined;
    if (extent.pack.home === LOST) return undefined;
    group.endOffset = extent.endOffset;
    group.count += extent.count;
    group.sourceBytes += extent.sourceBytes;
    group.timeMinMs = Math.min(group.timeMinMs, extent.timeMinMs);
    group.timeMaxMs = Math.max(group.timeMaxMs, extent.timeMaxMs);
    group.levelMax = Math.max(group.levelMax, extent.pack.level);
  }
  return group;
}

/** Returns the lowest offset from which the extents of a log are contiguous. */
function findContiguousOffset(
  chunks: readonly Chunk<Extent>[],
  groups: PackedLog["groups"],
): number {
  let [contiguousOffset, endOffset] = [0, 0];
  for (const chunk of chunks) {
    const group = groups?.get(chunk);
    for (const span of group === undefined ? chunk : [group]) {
      if (span.fromOffset !== endOffset) contiguousOffset = span.fromOffset;
      endOffset = span.endOffset;
    }
  }
  return contiguousOffset;
}

function invalidError(problem: string): ProglogError {
  return new ProglogError("corrupt", `Cannot build a manifest: ${problem}`);
}
