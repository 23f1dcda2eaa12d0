/**
 * Secures the packs of a restore. It either holds them in the source archive, or
 * copies them to another archive and salvages the intact blocks of damaged ones.
 * A recovery from a lost majority always holds them.
 */
import { listRestorePoints } from "../archive/catalog.ts";
import { copyPacks, type SkippedPacks } from "../archive/copy_packs.ts";
import type { RestorePoint } from "../archive/objects.ts";
import {
  findMissingPacks,
  holdPacks,
  releasePacks,
} from "../archive/restore_holds.ts";
import type { RestoreReadOptions } from "../archive/restore_reader.ts";
import { isCompacted } from "../cluster/logs/compaction_settings.ts";
import type { Logs } from "../cluster/logs/logs.ts";
import type { Clock, Disk } from "../env.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import { isStoreFull, type ObjectStore } from "../object_store.ts";
import { POOL_LIMITS_MAX } from "../node_budget.ts";
import { PackBlockCache, type PackSource } from "../pack/block_cache.ts";
import { PACK_LIMITS } from "../pack/limits.ts";
import { getLiveRange, type Manifest, type Pack } from "../pack/manifest.ts";
import { ManifestEditor } from "../pack/manifest_editor.ts";
import { isArchived, type NameSequence, packKey } from "../pack/names.ts";
import { type Compression, damagedPackError } from "../pack/pack_format.ts";
import { PackReader } from "../pack/pack_reader.ts";
import { PackWriter } from "../pack/pack_writer.ts";
import { NO_PAUSE } from "../pack/run.ts";
import { type LostRange, salvagePacks, toLostRange } from "../pack/salvage.ts";
import { groupZeroDirectory, type Survivor } from "./inspect.ts";
import { loadManifest } from "./inspect_packs.ts";

/** The options of a restore that concern its packs. */
export interface RestoredPacksOptions
  extends Omit<RestoreReadOptions, "nowMs"> {
  /** The source. A restore writes only its holds there, and none with `destination`. */
  readonly store: ObjectStore;
  /** The store to which the packs are copied, so that the source is not needed again. */
  readonly destination?: ObjectStore | undefined;
  /** The codec with which damaged packs are salvaged. */
  readonly compression: Compression;
}

/** The state of the packs after a restore. */
export interface PackOutcome {
  /** The size of the packs that remain under the prefixes of earlier clusters. */
  readonly packBytes: number;
  /** The size of the packs that are in the destination. */
  readonly copiedPackBytes: number;
  /** The records in missing packs, and in the damaged blocks of copied packs. */
  readonly lost: readonly LostRange[];
  /** The error with which a read-only or full source has rejected the holds, if any. */
  readonly holdError: ProglogError | undefined;
}

/** The restored logs, and the source of names for new packs. */
interface SalvageContext {
  readonly logs: Logs;
  readonly names: NameSequence;
}

/** Returns the live records that are lost with some packs of a manifest. */
export function listLostRanges(
  packs: readonly Pack[],
  { manifest, logs }: Pick<SalvageContext, "logs"> & {
    readonly manifest: Manifest;
  },
): LostRange[] {
  return packs.flatMap((pack) => [...manifest.extentsOf(pack)])
    .flatMap((extent) => {
      const range = getLiveRange(extent, logs);
      return range === undefined ? [] : [toLostRange(extent, range)];
    });
}

/** The packs of one restore. */
export class RestoredPacks {
  readonly #options: RestoredPacksOptions;
  readonly #clock: Clock;
  /** The prefix of the new cluster. */
  readonly #prefix: string;
  #skipped: SkippedPacks = { missing: [], damaged: [] };
  #holdError: ProglogError | undefined;

  constructor(options: RestoredPacksOptions, clock: Clock, prefix: string) {
    this.#options = options;
    this.#clock = clock;
    this.#prefix = prefix;
  }

  /**
   * Holds or copies the packs of a restore point. Resolves to the error of an object
   * that has disappeared from the source, if any.
   */
  async secure(
    point: RestorePoint,
    manifest: Manifest,
  ): Promise<ProglogError | undefined> {
    const { store, destination, allowMissingPacks = false, onProgress } =
      this.#options;
    const skipped = destination === undefined
      ? await this.#hold(point, manifest)
      : await copyPacks(manifest, {
        source: store,
        destination,
        prefix: this.#prefix,
        allowMissingPacks,
        onProgress: (progress) => onProgress?.(progress),
      });
    if (skipped instanceof ProglogError) return skipped;
    this.#skipped = skipped;
    return undefined;
  }

  async #hold(
    point: RestorePoint,
    { packs }: Manifest,
  ): Promise<SkippedPacks | ProglogError> {
    const { store, allowMissingPacks } = this.#options;
    const hold = { holder: this.#prefix, nowMs: this.#clock.wallMs() };
    try {
      await holdPacks(store, packs.values(), hold);
      this.#holdError = undefined;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (error.code !== "permission_denied" && !isStoreFull(error)) {
        throw error;
      }
      this.#holdError = error;
    }
    // A sweep deletes a restore point, lists the holds, and then deletes packs. If
    // the point still exists, every sweep of its packs will therefore find the hold.
    const points = await listRestorePoints(this.#options);
    if (!points.some(({ key }) => key === point.key)) {
      return sweptError(point.key);
    }
    const missing = await findMissingPacks(store, packs.values());
    return missing[0] === undefined || allowMissingPacks
      ? { missing, damaged: [] }
      : sweptError(packKey(missing[0]));
  }

  /** Attempts to remove the holds of a restore that has failed. */
  async abandon(): Promise<void> {
    const { store, destination } = this.#options;
    if (destination !== undefined) return;
    await releasePacks(store, this.#prefix).catch((error) => {
      // The caller reports the first failure, and the owner any hold that remains.
      if (!isProglogError(error)) throw error;
    });
  }

  /**
   * Replaces each damaged pack with its intact blocks, and returns the new manifest.
   * Missing packs stay in the manifest, so that an operator can still supply them.
   */
  async salvage(
    original: Manifest,
    context: SalvageContext,
  ): Promise<PackOutcome & { readonly manifest: Manifest }> {
    const { missing, damaged } = this.#skipped;
    const lost = listLostRanges(missing, {
      manifest: original,
      logs: context.logs,
    });
    const editor = new ManifestEditor(original);
    for (const pack of damaged) {
      const reader = await this.#download(pack);
      const writer = this.#createWriter(pack, context);
      const result = await salvagePacks({
        packs: new Set([pack]),
        getReaders: () => [reader],
        nextName: () => context.names.next(),
      }, {
        manifest: original,
        starts: context.logs,
        reader,
        writer,
        pause: NO_PAUSE,
      });
      for (const extent of result.removed) editor.remove(extent);
      for (const extent of await writer.finish()) editor.add(extent);
      for (const range of result.lost) lost.push(range);
    }
    const manifest = await editor.finish(original, NO_PAUSE);
    const sizeBytes = sumSizes(manifest.packs.values()) - sumSizes(missing);
    const isCopied = this.#options.destination !== undefined;
    return {
      manifest,
      packBytes: isCopied ? 0 : sizeBytes,
      copiedPackBytes: isCopied ? sizeBytes : 0,
      lost: lost.sort((a, b) =>
        a.logId - b.logId || a.fromOffset - b.fromOffset
      ),
      holdError: this.#holdError,
    };
  }

  /** Downloads a pack, and returns a reader of its bytes. */
  async #download(pack: Pack): Promise<PackReader> {
    const { store, compression } = this.#options;
    const bytes = await store.get(packKey(pack));
    const source: PackSource = {
      read: (_, { position, length }) =>
        position + length <= bytes.length
          ? Promise.resolve(bytes.slice(position, position + length))
          : Promise.reject(damagedPackError(pack, "it is truncated")),
    };
    const bytesMax = POOL_LIMITS_MAX.pack_cache;
    return new PackReader(
      new PackBlockCache({ source, compression, clock: this.#clock, bytesMax }),
    );
  }

  /** Returns a writer of the packs that replace a damaged one in the destination. */
  #createWriter(
    { level, writtenAtIndex }: Pack,
    { logs, names }: SalvageContext,
  ): PackWriter {
    const { destination, compression } = this.#options;
    const home = this.#prefix;
    return new PackWriter({
      compression,
      limits: PACK_LIMITS,
      pause: NO_PAUSE,
      needsKeyTable: (id) => isCompacted(logs.settings(id)!),
      nextIdentity: () => ({ name: names.next(), home, level, writtenAtIndex }),
      store: (pack, bytes) => destination!.put(packKey(pack), bytes),
    });
  }
}

/** Holds the packs of a recovered node for the cluster `holder`, and returns the missing ones. */
export async function holdSurvivorPacks(
  { disk, clock }: { readonly disk: Disk; readonly clock: Clock },
  { directory, sections }: Pick<Survivor, "directory" | "sections">,
  { store, holder }: { readonly store: ObjectStore; readonly holder: string },
): Promise<Pack[]> {
  const manifest = await loadManifest(disk, groupZeroDirectory(directory));
  const packs = [...manifest?.packs.values() ?? []];
  // The node may have yet to install the last published manifest.
  const objects = [...packs, sections.storage.published];
  await holdPacks(store, objects, { holder, nowMs: clock.wallMs() });
  return await findMissingPacks(store, packs);
}

function sumSizes(packs: Iterable<Pack>): number {
  return Iterator.from(packs).filter(isArchived)
    .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

function sweptError(key: string): ProglogError {
  return new ProglogError(
    "not_found",
    `Cannot use ${key}: it was deleted during the restore`,
  );
}
