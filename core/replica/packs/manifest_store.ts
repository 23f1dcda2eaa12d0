/**
 * Stores a replica's manifest in the file "manifest". A follower that needs a
 * snapshot first stages the leader's manifest as "manifest.next". The staged
 * manifest takes effect together with the snapshot, even across a crash. Each file
 * holds its manifest twice, because a sole node has no other copy.
 *
 * Invariants:
 * 1. The manifest covers no entry that this node has not applied.
 * 2. The index of the manifest never decreases.
 */
import type { Sections } from "../../cluster/sections.ts";
import { concatBytes, EMPTY_BYTES } from "../../bytes.ts";
import { readWholeFile, replaceFileDurably } from "../../directories.ts";
import type { Disk } from "../../env.ts";
import { isProglogError } from "../../errors.ts";
import type { LogIndex } from "../../ids.ts";
import { Manifest } from "../../pack/manifest.ts";
import {
  decodeManifest,
  type EncodedManifest,
} from "../../pack/manifest_codec.ts";
import { NO_PAUSE } from "../../pack/run.ts";
import type { DiskSpace } from "../disk_space.ts";

/** The name of the manifest's file in the directory of a replica. */
export const MANIFEST_FILE_NAME = "manifest";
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

type Space = Pick<DiskSpace, "writeMetadata">;

/** The manifest of a replica. */
export class ManifestStore {
  readonly #options: ManifestStoreOptions;
  #stored = NO_MANIFEST;
  #staged: EncodedManifest | undefined;
  #lastChange: Promise<unknown> = Promise.resolve();

  private constructor(options: ManifestStoreOptions) {
    this.#options = options;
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
    store.#staged = await store.#load(STAGED_FILE_NAME).catch((error) => {
      if (!isProglogError(error, "corrupt")) throw error;
      return undefined;
    });
    await store.promoteStaged(baseIndex);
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
        manifest.getEndOffset(id) < endOffset ||
        manifest.findUncovered(id, { fromOffset, endOffset }).length > 0
      );
    return Math.max(firstIndex, manifest.index + 1);
  }

  /** Replaces the manifest, unless this node already has a later one. */
  replace(next: EncodedManifest, space: Space): Promise<void> {
    return this.#serialize(async () => {
      if (!isLater(next.manifest, this.#stored.manifest)) return;
      await this.#save(MANIFEST_FILE_NAME, next, space);
      this.#stored = next;
      if ((this.#staged?.manifest.index ?? Infinity) <= next.manifest.index) {
        await this.#removeStaged();
      }
    });
  }

  /** Replaces the staged manifest, or removes it if `next` is undefined. */
  stage(next: EncodedManifest | undefined, space: Space): Promise<void> {
    return this.#serialize(async () => {
      if (next === undefined) return await this.#removeStaged();
      await this.#save(STAGED_FILE_NAME, next, space);
      this.#staged = next;
    });
  }

  /**
   * Makes the staged manifest the current one, if the durable base snapshot at
   * `baseIndex` includes all entries that it covers.
   */
  promoteStaged(baseIndex: LogIndex): Promise<void> {
    const { disk, directory } = this.#options;
    return this.#serialize(async () => {
      const staged = this.#staged;
      if (staged === undefined || staged.manifest.index > baseIndex) return;
      if (!isLater(staged.manifest, this.#stored.manifest)) {
        return await this.#removeStaged();
      }
      disk.rename(this.#path(STAGED_FILE_NAME), this.#path(MANIFEST_FILE_NAME));
      await disk.syncDirectory(directory);
      this.#stored = staged;
      this.#staged = undefined;
    });
  }

  async #removeStaged(): Promise<void> {
    const { disk, directory } = this.#options;
    if (this.#staged === undefined) return;
    disk.remove(this.#path(STAGED_FILE_NAME));
    await disk.syncDirectory(directory);
    this.#staged = undefined;
  }

  #save(name: string, { bytes }: EncodedManifest, space: Space): Promise<void> {
    const file = toManifestFile(bytes);
    return space.writeMetadata(
      file.length,
      () => replaceFileDurably(this.#options.disk, this.#path(name), file),
    );
  }

  async #load(name: string): Promise<EncodedManifest | undefined> {
    const { disk, directory } = this.#options;
    const source = this.#path(name);
    const file = readWholeFile(disk, source);
    if (file === undefined) return undefined;
    // A process that was killed may have renamed the file without a sync.
    await disk.syncDirectory(directory);
    return await decodeManifestFile(file, source);
  }

  #path(name: string): string {
    return `${this.#options.directory}/${name}`;
  }

  #serialize(change: () => Promise<void>): Promise<void> {
    const result = this.#lastChange.then(change);
    this.#lastChange = result.catch(() => undefined);
    return result;
  }
}

/** Durably writes a manifest into the directory of a new replica. */
export function createManifestFiles(
  disk: Disk,
  directory: string,
  { bytes }: EncodedManifest,
): Promise<void> {
  const path = `${directory}/${MANIFEST_FILE_NAME}`;
  return replaceFileDurably(disk, path, toManifestFile(bytes));
}

/** Returns the contents of the file for an encoded manifest. */
function toManifestFile(bytes: Uint8Array): Uint8Array {
  return concatBytes([bytes, bytes]);
}

/** Decodes a manifest's file. Rejects with `corrupt` if both copies are damaged. */
export function decodeManifestFile(
  file: Uint8Array,
  source: string,
): Promise<EncodedManifest> {
  const decode = async (bytes: Uint8Array): Promise<EncodedManifest> => ({
    manifest: await decodeManifest(bytes, { source, pause: NO_PAUSE }),
    bytes,
  });
  const half = file.length >>> 1;
  return decode(file.subarray(0, half)).catch((error) => {
    if (!isProglogError(error, "corrupt")) throw error;
    return decode(file.subarray(half));
  });
}

/** Reports whether a manifest may replace another one. */
export function isLater(
  manifest: Pick<Manifest, "name" | "index">,
  other: Pick<Manifest, "name" | "index">,
): boolean {
  return manifest.name > other.name && manifest.index >= other.index;
}
