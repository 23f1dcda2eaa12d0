/**
 * Reads and writes the manifests in an archive, and indexes the objects that they
 * refer to. The rest of the archive's code does not depend on their format.
 */
import { ProglogError } from "../errors.ts";
import type { ObjectStore } from "../object_store.ts";
import type { Manifest } from "../pack/manifest.ts";
import {
  decodeManifest,
  type EncodedManifest,
} from "../pack/manifest_codec.ts";
import { isArchived, manifestKey, packKey } from "../pack/names.ts";
import type { Pause } from "../pack/run.ts";
import type { ClusterArchive } from "./catalog.ts";

/**
 * Reads the manifest with this name under a cluster's prefix. Rejects with
 * `not_found` or `corrupt` if it is missing or damaged.
 */
export async function readManifest(
  { store, clusterId: home }: ClusterArchive,
  name: string,
  pause: Pause,
): Promise<EncodedManifest> {
  const source = manifestKey({ home, name });
  const bytes = await store.get(source);
  const manifest = await decodeManifest(bytes, { source, pause });
  if (manifest.name === name) return { manifest, bytes };
  throw new ProglogError(
    "corrupt",
    `Cannot read ${source}: it holds manifest ${manifest.name}`,
  );
}

/**
 * Writes those objects of a manifest that a cluster's prefix lacks, so that
 * `readManifest` can read it from there. It writes no packs.
 */
export async function writeManifest(
  { store, clusterId: home }: {
    readonly store: Pick<ObjectStore, "put">;
    readonly clusterId: string;
  },
  { manifest: { name }, bytes }: EncodedManifest,
  isStored: (key: string, sizeBytes: number) => boolean,
): Promise<void> {
  const key = manifestKey({ home, name });
  if (!isStored(key, bytes.length)) await store.put(key, bytes);
}

/** An object that a manifest needs. */
export interface Reference {
  readonly key: string;
  readonly sizeBytes: number;
  /** Whether the object holds records, or the manifest itself. */
  readonly kind: "pack" | "manifest";
  /**
   * The names of the first and the last manifest that need the object. Those in
   * between are taken to need it too.
   */
  readonly firstManifest: string;
  readonly lastManifest: string;
}

/**
 * The archived objects that a series of manifests needs, including the objects of
 * the manifests themselves. Adding a manifest costs about as much as its
 * difference from the others.
 */
export class ReferenceIndex {
  readonly #clusterId: string;
  readonly #names = new Set<string>();
  readonly #references = new Map<string, Reference>();

  /** Creates an empty index for the manifests under a cluster's prefix. */
  constructor(clusterId: string) {
    this.#clusterId = clusterId;
  }

  /** Reads and adds a manifest, unless it is known. Rejects like `readManifest`. */
  async read(
    store: ClusterArchive["store"],
    name: string,
    pause: Pause,
  ): Promise<void> {
    if (this.#names.has(name)) return;
    const archive = { store, clusterId: this.#clusterId };
    await this.add(await readManifest(archive, name, pause), pause);
  }

  /** Adds a manifest that is in memory, unless it is known. */
  async add({ manifest, bytes }: EncodedManifest, pause: Pause): Promise<void> {
    const { name } = manifest;
    if (this.#names.has(name)) return;
    const key = manifestKey({ home: this.#clusterId, name });
    this.#extend({ key, sizeBytes: bytes.length, kind: "manifest" }, manifest);
    for (const pack of manifest.packs.values()) {
      await pause();
      if (!isArchived(pack)) continue;
      const { sizeBytes } = pack;
      this.#extend({ key: packKey(pack), sizeBytes, kind: "pack" }, manifest);
    }
    this.#names.add(name);
  }

  /** Forgets the manifests before a name, and the objects that only they need. */
  async forgetBefore(name: string, pause: Pause): Promise<void> {
    for (const known of this.#names) {
      if (known < name) this.#names.delete(known);
    }
    for (const { key, lastManifest } of this.#references.values()) {
      await pause();
      if (lastManifest < name) this.#references.delete(key);
    }
  }

  /** Returns the reference to an object, if a known manifest needs it. */
  get(key: string): Reference | undefined {
    return this.#references.get(key);
  }

  /** Yields all references. The caller must pause, because there may be millions. */
  values(): Iterable<Reference> {
    return this.#references.values();
  }

  #extend(
    object: Pick<Reference, "key" | "sizeBytes" | "kind">,
    { name }: Manifest,
  ): void {
    const { firstManifest = name, lastManifest = name } =
      this.#references.get(object.key) ?? {};
    this.#references.set(object.key, {
      ...object,
      firstManifest: name < firstManifest ? name : firstManifest,
      lastManifest: name > lastManifest ? name : lastManifest,
    });
  }
}
