/**
 * Fetches published manifests from the archive or from peers. It fetches only the
 * parts that this node lacks, and keeps them if an attempt fails, so that even a
 * large manifest arrives while jobs keep replacing it.
 */
import type { ManifestReference } from "../../cluster/storage/storage_state.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import {
  decodeRoot,
  type EncodedManifest,
  isRoot,
} from "../../pack/manifest_codec.ts";
import { loadManifest } from "../../pack/manifest_loader.ts";
import { checkPart, type PartReference } from "../../pack/manifest_part.ts";
import { type Home, LOCAL, manifestKey, partKey } from "../../pack/names.ts";
import type { Pause } from "../../pack/run.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { NewestManifest } from "../pack_store/newest_manifest.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";
import type { PeerFiles } from "./peer_files.ts";

/** The dependencies of `ManifestFetcher`. */
export interface ManifestFetcherParts {
  readonly manifests: ManifestStore;
  readonly newestManifest: NewestManifest;
  readonly storage: PackStorage;
  readonly peers: PeerFiles;
}

/** A place from which a manifest and its parts are read. */
type Source = (name: string, toKey: typeof manifestKey) => Promise<Uint8Array>;

/** Fetches the manifests that a replica installs or stages. */
export class ManifestFetcher {
  readonly #parts: ManifestFetcherParts;
  /** The parts that failed attempts have fetched, by name. */
  #pendingParts = new Map<string, Uint8Array>();

  constructor(parts: ManifestFetcherParts) {
    this.#parts = parts;
  }

  /** Fetches a manifest from its home in the archive or, failing that, from a peer. */
  async get(
    { name, index, home }: ManifestReference,
    pause: Pause,
  ): Promise<EncodedManifest> {
    const { manifests: { stored, staged }, newestManifest } = this.#parts;
    const base = [staged, newestManifest.fetched].reduce(selectNewer, stored);
    if (base.manifest.name === name && base.manifest.index === index) {
      return base;
    }
    const sources = this.#listSources(home);
    const options = { source: `manifest ${name}`, base, pause };
    const readPart = (part: PartReference) => this.#readPart(part, sources);
    // A source whose copy is damaged counts as failed.
    const encoded = await readAny(sources, async (read) => {
      const bytes = await read(name, manifestKey);
      if (isRoot(bytes)) {
        this.#keepParts((await decodeRoot(bytes, options)).parts);
      }
      return loadManifest(bytes, { ...options, readPart });
    });
    this.#pendingParts.clear();
    const { manifest } = encoded;
    if (manifest.name === name && manifest.index === index) {
      newestManifest.recordFetched(encoded);
      return encoded;
    }
    throw new ProglogError(
      "corrupt",
      `Cannot read manifest ${name}: received ${manifest.name} at entry ${manifest.index}`,
    );
  }

  #listSources(home: Home): Source[] {
    const { peers, storage } = this.#parts;
    const fromPeer: Source = (name) => peers.fetchManifest(name);
    const fromArchive: Source = (name, toKey) =>
      storage.getArchive().get(toKey({ home, name }));
    // A new leader would otherwise wait for the peer that it has just replaced.
    return home === LOCAL ? [fromPeer] : [fromArchive, fromPeer];
  }

  /** Forgets the pending parts that a root does not list. */
  #keepParts(parts: readonly PartReference[]): void {
    const names = new Set(parts.map(({ name }) => name));
    this.#pendingParts = new Map(
      this.#pendingParts.entries().filter(([name]) => names.has(name)),
    );
  }

  async #readPart(part: PartReference, sources: Source[]): Promise<Uint8Array> {
    const { name } = part;
    const bytes = this.#pendingParts.get(name) ??
      await readAny(sources, async (read) => {
        const received = await read(name, partKey);
        checkPart(part, received, `part ${name} of a manifest`);
        return received;
      });
    this.#pendingParts.set(name, bytes);
    return bytes;
  }
}

function selectNewer(
  a: EncodedManifest,
  b: EncodedManifest | undefined,
): EncodedManifest {
  return b !== undefined && b.manifest.name > a.manifest.name ? b : a;
}

/**
 * Returns the result of the first source that does not fail, and moves that source
 * to the front, so that later reads do not wait for one that is down. Rejects with
 * the first error.
 */
async function readAny<T>(
  sources: Source[],
  read: (source: Source) => Promise<T>,
): Promise<T> {
  let firstError: ProglogError | undefined;
  for (const source of sources.slice()) {
    try {
      const result = await read(source);
      sources.unshift(...sources.splice(sources.indexOf(source), 1));
      return result;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      firstError ??= error;
    }
  }
  throw firstError;
}
