/**
 * Reads and writes packs wherever they are stored, on this node's disk or in
 * the archive, and tracks the packs that are missing or damaged.
 */
import type { Sections } from "../../cluster/sections.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import {
  type ArchiveAddress,
  type ByteRange,
  isSameAddress,
  type ObjectStore,
} from "../../object_store.ts";
import { NodeBudget } from "../../node_budget.ts";
import { PackBlockCache, type PackSource } from "../../pack/block_cache.ts";
import { PACK_LIMITS, type PackLimits } from "../../pack/limits.ts";
import type { Pack } from "../../pack/manifest.ts";
import { type Home, LOCAL } from "../../pack/names.ts";
import type { Compression } from "../../pack/pack_format.ts";
import { PackReader } from "../../pack/pack_reader.ts";
import type { Pause } from "../../pack/run.ts";
import type { DiskSpace } from "../disk_space.ts";
import { stoppingError } from "../errors.ts";
import type { ReplicaOptions } from "../types.ts";
import { ArchiveReads, isUnreadableError } from "./archive_reads.ts";
import { archiveTimeoutError } from "./archive_wait.ts";
import type { ManifestStore } from "./manifest_store.ts";
import type { NewestManifest } from "./newest_manifest.ts";
import { PackFiles } from "./pack_files.ts";
import { withRetries } from "./retrying_read.ts";

/** The size of a job's own cache, in packs. */
const JOB_CACHE_PACKS = 1;

/** The codec of a replica that has no pack options. */
const NO_COMPRESSION: Compression = {
  compress: (bytes) => Promise.resolve(bytes),
  decompress: () => Promise.reject(new Error("No codec is configured")),
};

/** The dependencies of `PackStorage`. */
export interface PackStorageParts {
  readonly options: ReplicaOptions;
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly newestManifest: NewestManifest;
  readonly space: DiskSpace;
}

/** A replica's access to its local and archived packs. */
export class PackStorage {
  readonly files: PackFiles;
  /** The reader for consumers. */
  readonly reader: PackReader;
  readonly limits: PackLimits;
  readonly compression: Compression;
  /** The names of the live packs that are missing, damaged or unreadable. */
  readonly damaged: ReadonlySet<string>;
  /**
   * The listed packs that were removed, or are being removed, because all their
   * records are deleted.
   */
  removedDead: ReadonlySet<string> = new Set();
  /**
   * The packs that were not copied because a peer had removed them. Their
   * records are deleted by an entry that this node may not have applied yet.
   */
  readonly deadOnPeer = new Set<string>();
  /** Called when a pack is added to `damaged`. */
  onDamage: (pack: Pack, cause: ProglogError) => void = () => {};
  readonly #parts: PackStorageParts;
  readonly #damaged = new Set<string>();
  /** The packs in `damaged` that belong on this node's disk. */
  readonly #damagedLocal = new Set<string>();
  #archive:
    | { readonly address: ArchiveAddress; readonly store: ObjectStore }
    | undefined;
  readonly #archiveReads: ArchiveReads;
  readonly #closing = new AbortController();

  constructor(parts: PackStorageParts) {
    const { packs, clock } = parts.options;
    this.#parts = parts;
    this.damaged = this.#damaged;
    this.files = new PackFiles(parts.options);
    this.#archiveReads = new ArchiveReads({ clock, storage: this });
    this.limits = packs?.limits ?? PACK_LIMITS;
    this.compression = packs?.compression ?? NO_COMPRESSION;
    const budget = parts.options.memory?.budget ?? new NodeBudget();
    const cache = this.#createCache(
      this.#toSource((pack, range) => this.#readForConsumer(pack, range)),
      packs?.cacheBytes ?? budget.limits.pack_cache,
    );
    budget.track("pack_cache", () => cache.sizeBytes);
    this.reader = new PackReader(cache);
  }

  /** Returns a source for one job or check, which retries failed reads of the archive. */
  createSource(pause: Pause): PackSource {
    const { clock, scheduler, random } = this.#parts.options;
    // The failed reads of consumers must not use up the attempts of a task.
    const readArchive = withRetries(
      (pack, range) => this.#archiveReads.readOnce(pack, range),
      { clock, scheduler, random, pause, signal: this.#closing.signal },
    );
    const read: PackSource["read"] = (pack, range) =>
      pack.home === LOCAL
        ? this.files.read(pack.name, range)
        : readArchive(pack, range)
          .catch((error) =>
            this.#archiveReads.diagnose(error, { pack, range })
          );
    return this.#toSource(read);
  }

  /** Returns a reader for one task with its own cache. */
  createReaderOf(source: PackSource): PackReader {
    return new PackReader(
      this.#createCache(source, JOB_CACHE_PACKS * this.limits.packBytes),
    );
  }

  #toSource(read: PackSource["read"]): PackSource {
    return {
      read,
      handleFailure: (pack, error) => this.handleFailure(pack, error),
    };
  }

  #createCache(source: PackSource, bytesMax: number): PackBlockCache {
    const { clock, timeSlicer } = this.#parts.options;
    const compression: Compression = {
      ...this.compression,
      // It runs on the event loop, and many loads may finish in the same turn.
      decompress: async (bytes, options) => {
        await timeSlicer.take("decompress", options.bytesMax);
        return await this.compression.decompress(bytes, options);
      },
    };
    return new PackBlockCache({ source, compression, clock, bytesMax });
  }

  /** The cluster's prefix in the archive, or "" while its ID is unknown. */
  get prefix(): string {
    const { options: { packs }, sections } = this.#parts;
    return sections.storage.getPrefix(packs?.getClusterId() ?? "");
  }

  /** The location of new packs: the local disk, or the prefix in the archive. */
  get home(): Home {
    return this.#parts.sections.storage.archive === undefined
      ? LOCAL
      : this.prefix;
  }

  /** Returns the archive. Throws `unavailable` if this node knows of none yet. */
  getArchive(): ObjectStore {
    const { sections, options: { packs } } = this.#parts;
    const address = sections.storage.archive;
    if (this.#closing.signal.aborted) throw stoppingError();
    if (address === undefined || packs === undefined) {
      throw new ProglogError(
        "unavailable",
        "Cannot access the archive: this node has not received its address yet",
        { outcome: "not_done" },
      );
    }
    const open = this.#archive;
    if (open !== undefined && isSameAddress(open.address, address)) {
      return open.store;
    }
    open?.store.close();
    this.#archive = { address, store: packs.openArchive(address) };
    return this.#archive.store;
  }

  /** The error for a request that runs out of time, if a read from the archive is stalled. */
  get archiveStallError(): ProglogError | undefined {
    const url = this.#archive?.address.url;
    return url !== undefined && this.#archiveReads.isStalled
      ? archiveTimeoutError(url)
      : undefined;
  }

  /** Reads a range of a pack. Rejects with `corrupt` or `unavailable`. */
  read(pack: Pack, range: ByteRange): Promise<Uint8Array> {
    return pack.home === LOCAL
      ? this.files.read(pack.name, range)
      : this.#archiveReads.read(pack, range);
  }

  /**
   * Reads a range of a pack for a consumer. Unlike `read`, it rejects with
   * `unavailable` if a sweep may have deleted the pack. The check of a manifest
   * uses `read`, because it skips a deleted pack only on `corrupt`, and would
   * otherwise never pass.
   */
  async #readForConsumer(pack: Pack, range: ByteRange): Promise<Uint8Array> {
    try {
      return await this.read(pack, range);
    } catch (cause) {
      if (!isProglogError(cause, "corrupt")) throw cause;
      if (!this.#parts.newestManifest.mayOmit(pack)) throw cause;
      throw new ProglogError(
        "unavailable",
        `Cannot read pack ${pack.name}: it is not in the archive, and a newer manifest may have replaced it`,
        { outcome: "not_done", details: cause.details, cause },
      );
    }
  }

  /**
   * Records a pack as damaged if `error` says so, the manifest lists it, this node
   * has not removed it as dead, and no sweep may have deleted it. A read can
   * outlast the records of its pack.
   */
  handleFailure(pack: Pack, error: unknown): void {
    const isListed = this.#parts.manifests.current.packs.has(pack.name);
    if (!isProglogError(error, "corrupt") && !isUnreadableError(error)) return;
    if (!isListed || this.removedDead.has(pack.name)) return;
    if (this.#parts.newestManifest.mayOmit(pack)) return;
    if (this.damaged.has(pack.name) || this.#closing.signal.aborted) return;
    this.#damaged.add(pack.name);
    if (pack.home === LOCAL) this.#damagedLocal.add(pack.name);
    this.onDamage(pack, error);
  }

  /** Forgets the damage of a pack that is intact again, or no longer needed. */
  clearDamage(name: string): void {
    this.#damaged.delete(name);
    this.#damagedLocal.delete(name);
    this.reader.cache.clearFailures();
  }

  /**
   * Reports whether the records of a pack may be deleted by entries that this
   * node has yet to apply. A missing pack is then no sign of a loss. The state
   * can be older than the manifest after a snapshot or a power loss.
   */
  mayBeDead({ name }: Pack): boolean {
    const { sections, manifests } = this.#parts;
    return this.deadOnPeer.has(name) ||
      (sections.storage.published.name < manifests.current.name &&
        !this.files.has(name));
  }

  /** Whether a live pack that belongs on this node's disk is missing or damaged. */
  get lacksLocalPacks(): boolean {
    if (this.#damagedLocal.size === 0) return false;
    const { packs } = this.#parts.manifests.current;
    return this.#damagedLocal.values().some((name) => packs.has(name));
  }

  /** Stores a new pack on this node's disk, and pauses between its chunks. */
  async writeBytes(
    name: string,
    bytes: Uint8Array,
    pause: Pause,
  ): Promise<void> {
    const { chunkBytes } = this.limits;
    async function* split(): AsyncGenerator<Uint8Array> {
      for (let position = 0; position < bytes.length; position += chunkBytes) {
        yield bytes.subarray(position, position + chunkBytes);
        await pause();
      }
    }
    await this.writeLocal(name, split());
  }

  /** Stores a pack on this node's disk, using the reserve if necessary. */
  writeLocal(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const { space } = this.#parts;
    return this.files.write(
      name,
      chunks,
      (bytes, write) => space.writePack(bytes, write),
    );
  }

  /** Aborts all requests to the archive. */
  close(): void {
    this.#closing.abort();
    this.#archive?.store.close();
  }
}
