/**
 * Stores a replica's manifest in the file "manifest". A follower that needs a
 * snapshot first stages the leader's manifest as "manifest.next". The staged
 * manifest takes effect together with the snapshot, even across a crash.
 *
 * Invariants:
 * 1. The manifest covers no entry that this node has not applied.
 * 2. The index of the manifest never decreases.
 */
import type { Sections } from "../../cluster/sections.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import type { Disk } from "../../env.ts";
import { isProglogError } from "../../errors.ts";
import type { LogIndex } from "../../ids.ts";
import { Manifest } from "../../pack/manifest.ts";
import type { EncodedManifest } from "../../pack/manifest_codec.ts";
import type { Part } from "../../pack/manifest_part.ts";
import {
  MANIFEST_FILE_NAME,
  ManifestFiles,
  type MetadataSpace,
  NO_RESERVE,
} from "./manifest_files.ts";

const STAGED_FILE_NAME = "manifest.next";

const NO_MANIFEST: EncodedManifest = {
  manifest: new Manifest(),
  bytes: EMPTY_BYTES,
};

interface ManifestStoreOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly sections: Sections;
}

/** The manifest of a replica. */
export class ManifestStore {
  readonly #options: ManifestStoreOptions;
  readonly #files: ManifestFiles;
  #stored = NO_MANIFEST;
  #staged: EncodedManifest | undefined;
  #lastChange: Promise<unknown> = Promise.resolve();

  private constructor(options: ManifestStoreOptions) {
    this.#options = options;
    this.#files = new ManifestFiles(options);
  }

  /**
   * Loads the manifest, and completes an installation of the snapshot at
   * `baseIndex` that a crash interrupted. Rejects with `corrupt` if the manifest
   * is damaged.
   */
  static async open(
    options: ManifestStoreOptions,
    baseIndex: LogIndex,
  ): Promise<ManifestStore> {
    const store = new ManifestStore(options);
    store.#stored = await store.#load(MANIFEST_FILE_NAME) ?? NO_MANIFEST;
    // A damaged staged manifest can be fetched again.
    store.#staged = await store.#load(STAGED_FILE_NAME).catch(async (error) => {
      if (!isProglogError(error, "corrupt")) throw error;
      await store.#files.remove(STAGED_FILE_NAME);
      return undefined;
    });
    await store.promoteStaged(baseIndex);
    // The parts of a lost manifest stay, in case an operator puts it back.
    if (store.#stored !== NO_MANIFEST) await store.#files.removeUnlistedParts();
    return store;
  }

  /** The manifest on disk. */
  get stored(): EncodedManifest {
    return this.#stored;
  }

  /** The manifest that takes effect with the next snapshot, if any. */
  get staged(): EncodedManifest | undefined {
    return this.#staged;
  }

  /** The manifest through which records are read. */
  get current(): Manifest {
    return this.resolve(this.#stored.manifest);
  }

  /**
   * Returns a manifest, without its packs if a restored backup has replaced the
   * logs since it was written.
   */
  resolve(manifest: Manifest): Manifest {
    const { name, index, packs } = manifest;
    const isObsolete = index < this.#options.sections.storage.resetIndex;
    return isObsolete && packs.size > 0
      ? new Manifest({ name, index })
      : manifest;
  }

  /**
   * Returns a lower bound on the indexes of the entries whose live records are
   * not in packs, or Infinity if there are none.
   */
  findFirstUnpackedIndex(): number {
    const { logs } = this.#options.sections;
    const manifest = this.current;
    const firstIndex = manifest.logs.size === 0
      ? logs.firstLiveIndex()
      : logs.firstLiveIndex((id, fromOffset, endOffset) =>
        !manifest.covers(id, { fromOffset, endOffset })
      );
    return Math.max(firstIndex, manifest.index + 1);
  }

  /** Replaces the manifest, unless this node already has a later one. */
  replace(next: EncodedManifest, space: MetadataSpace): Promise<void> {
    return this.#serialize(async () => {
      if (!isLater(next.manifest, this.#stored.manifest)) return;
      await this.#files.save(MANIFEST_FILE_NAME, next, space);
      this.#stored = next;
      if ((this.#staged?.manifest.index ?? Infinity) <= next.manifest.index) {
        await this.#removeStaged();
      }
      await this.#files.removeUnlistedParts();
    });
  }

  /** Replaces the staged manifest, or removes it if `next` is undefined. */
  stage(
    next: EncodedManifest | undefined,
    space: MetadataSpace,
  ): Promise<void> {
    return this.#serialize(async () => {
      if (next === undefined) await this.#removeStaged();
      else await this.#files.save(STAGED_FILE_NAME, next, space);
      this.#staged = next;
      await this.#files.removeUnlistedParts();
    });
  }

  /**
   * Makes the staged manifest the current one, if the durable base snapshot at
   * `baseIndex` includes all entries that it covers.
   */
  promoteStaged(baseIndex: LogIndex): Promise<void> {
    const files = this.#files;
    return this.#serialize(async () => {
      const staged = this.#staged;
      if (staged === undefined || staged.manifest.index > baseIndex) return;
      if (isLater(staged.manifest, this.#stored.manifest)) {
        await files.rename({ from: STAGED_FILE_NAME, to: MANIFEST_FILE_NAME });
        this.#stored = staged;
        this.#staged = undefined;
      } else await this.#removeStaged();
      await files.removeUnlistedParts();
    });
  }

  /** Rewrites the file of a part if it is damaged, and resolves to whether it was. */
  repairPart(part: Part, space: MetadataSpace): Promise<boolean> {
    return this.#serialize(() => this.#files.repairPart(part, space));
  }

  async #removeStaged(): Promise<void> {
    if (this.#staged === undefined) return;
    await this.#files.remove(STAGED_FILE_NAME);
    this.#staged = undefined;
  }

  async #load(name: string): Promise<EncodedManifest | undefined> {
    const { disk, directory } = this.#options;
    if (!disk.exists(`${directory}/${name}`)) return undefined;
    // A process that was killed may have renamed the file without a sync.
    await disk.syncDirectory(directory);
    return await this.#files.load(name, this.#stored);
  }

  #serialize<T>(change: () => Promise<T>): Promise<T> {
    const result = this.#lastChange.then(change);
    this.#lastChange = result.catch(() => undefined);
    return result;
  }
}

/** Durably writes a manifest into the directory of a new replica. */
export function createManifestFiles(
  disk: Disk,
  directory: string,
  encoded: EncodedManifest,
): Promise<void> {
  return new ManifestFiles({ disk, directory })
    .save(MANIFEST_FILE_NAME, encoded, NO_RESERVE);
}

/** Reports whether a manifest may replace another one. */
export function isLater(
  manifest: Pick<Manifest, "name" | "index">,
  other: Pick<Manifest, "name" | "index">,
): boolean {
  return manifest.name > other.name && manifest.index >= other.index;
}
