/**
 * Checks that a cluster can be restored from its archive. It only reads, and may
 * run while the cluster uploads and deletes objects.
 */
import { crc32 } from "../crc32.ts";
import { ProglogError } from "../errors.ts";
import { getLiveRange, type Manifest, type Pack } from "../pack/manifest.ts";
import { LOCAL, manifestKey, packKey } from "../pack/names.ts";
import {
  damagedPackError,
  decodePackIndex,
  decodeStoredBlock,
  getIndexRange,
} from "../pack/pack_format.ts";
import { NO_PAUSE, type Pause } from "../pack/run.ts";
import { Catalog, describeRanges } from "./catalog.ts";
import {
  decodeRestorePoint,
  decodeTail,
  type ListedObject,
  type RestorePoint,
} from "./objects.ts";
import { readManifest } from "./manifests.ts";
import { isObjectError, PackListing } from "./restore_plan.ts";
import type {
  ArchiveProblem,
  ArchiveReport,
  LostRange,
  VerifyArchiveOptions,
} from "./types.ts";

/** A problem, and the name of the latest manifest that needs the object. */
interface Finding {
  readonly problem: ArchiveProblem;
  readonly manifestName?: string;
}

/** An object and the check that rejects if it is missing or damaged. */
interface ObjectCheck extends ListedObject {
  readonly run: () => Promise<unknown>;
  readonly pack?: ListedPack;
}

/** A pack and the name of the latest manifest that lists it. */
interface ListedPack {
  readonly pack: Pack;
  readonly manifestName: string;
}

/**
 * Checks that the restore chain is complete and that every listed pack exists
 * with its size. With `deep`, it also reads every object. It rejects if the
 * archive cannot be accessed, because that says nothing about the objects.
 */
export function verifyArchive(
  options: VerifyArchiveOptions,
): Promise<ArchiveReport> {
  return new Verification(options).run();
}

class Verification {
  readonly #options: VerifyArchiveOptions;
  readonly #pause: Pause;
  readonly #listing: PackListing;
  readonly #packs = new Map<string, ListedPack>();
  readonly #findings: Finding[] = [];
  /** The last manifest that was read to find lost ranges. */
  #lastManifest: Manifest | undefined;

  constructor(options: VerifyArchiveOptions) {
    this.#options = options;
    this.#pause = options.pause ?? NO_PAUSE;
    this.#listing = new PackListing(options.store);
  }

  async run(): Promise<ArchiveReport> {
    const catalog = await Catalog.loadNeeded(this.#options);
    await this.#collectPacks(catalog.points);
    const checks = this.#createChecks(catalog);
    await this.#runChecks(checks);
    // A sweep may have deleted objects since the first listing.
    let latest = await Catalog.loadNeeded(this.#options);
    const problems = this.#selectProblems(latest);
    const chainProblem = findChainProblem(latest, this.#options.clusterId);
    for (const { key } of problems) latest = latest.without(key);
    const ranges = latest.getRanges();
    return {
      problems: chainProblem ? [chainProblem, ...problems] : problems,
      restorePointCount: catalog.points.length,
      tailCount: catalog.tails.length,
      packCount: this.#packs.size,
      sizeBytes: sumSizes(checks),
      restorableIndex: ranges.at(-1)?.lastIndex ?? 0,
      restorableFromMs: ranges[0]?.fromMs,
      restorableToMs: ranges.at(-1)?.toMs,
    };
  }

  /** Collects the archived packs of all restore points and of the running node. */
  async #collectPacks(points: readonly RestorePoint[]): Promise<void> {
    const { clusterId: home, current } = this.#options;
    const add = ({ name: manifestName, packs }: Manifest): void => {
      for (const pack of packs.values()) {
        if (pack.home === LOCAL) continue;
        const listed = this.#packs.get(pack.name);
        if (listed !== undefined && listed.manifestName > manifestName) {
          continue;
        }
        this.#packs.set(pack.name, { pack, manifestName });
      }
    };
    for (const name of new Set(points.map((point) => point.manifestName))) {
      if (name === "") continue;
      await this.#pause();
      try {
        add((await readManifest(this.#options, name, this.#pause)).manifest);
      } catch (error) {
        const problem = toProblem(manifestKey({ home, name }), error);
        this.#findings.push({ problem, manifestName: name });
      }
    }
    if (current !== undefined) add(current.manifest);
  }

  #createChecks({ points, tails }: Catalog): ObjectCheck[] {
    const { store, deep } = this.#options;
    const checkBytes = (
      { key, sizeBytes }: ListedObject,
      decode: (bytes: Uint8Array) => unknown,
    ): ObjectCheck => ({
      key,
      sizeBytes,
      run: async () => deep && decode(await store.get(key)),
    });
    return [
      ...points.map((point) =>
        checkBytes(point, (bytes) => decodeRestorePoint(point, bytes))
      ),
      ...tails.map((tail) =>
        checkBytes(tail, (bytes) => decodeTail(tail, bytes))
      ),
      ...this.#packs.values().map((listed) => ({
        key: packKey(listed.pack),
        sizeBytes: listed.pack.sizeBytes,
        run: () => this.#checkPack(listed.pack),
        pack: listed,
      })),
    ];
  }

  async #runChecks(checks: readonly ObjectCheck[]): Promise<void> {
    const total = { totalObjects: checks.length, totalBytes: sumSizes(checks) };
    let doneBytes = 0;
    for (const [n, { key, sizeBytes, run, pack }] of checks.entries()) {
      await this.#pause();
      try {
        await run();
      } catch (error) {
        const problem = toProblem(key, error);
        this.#findings.push(
          pack === undefined ? { problem } : {
            problem: { ...problem, lost: await this.#findLost(pack) },
            manifestName: pack.manifestName,
          },
        );
      }
      doneBytes += sizeBytes;
      this.#options.onProgress?.({ ...total, doneObjects: n + 1, doneBytes });
    }
  }

  async #checkPack(pack: Pack): Promise<void> {
    const { store, deep, compression } = this.#options;
    const sizeBytes = await this.#listing.getSize(pack);
    if (sizeBytes === undefined) {
      const message = `Cannot read ${packKey(pack)}: it does not exist`;
      throw new ProglogError("not_found", message);
    }
    if (sizeBytes !== pack.sizeBytes) {
      const problem = `it has ${sizeBytes} bytes instead of ${pack.sizeBytes}`;
      throw damagedPackError(pack, problem);
    }
    if (!deep) return;
    const bytes = await store.get(packKey(pack));
    if (crc32(bytes) !== pack.checksum) {
      throw damagedPackError(pack, "its checksum does not match");
    }
    const { position, length } = getIndexRange(pack);
    const index = bytes.subarray(position, position + length);
    for (const info of decodePackIndex(pack, index)) {
      const end = info.position + info.storedBytes;
      const stored = bytes.subarray(info.position, end);
      await decodeStoredBlock(stored, { pack, info, compression });
      await this.#pause();
    }
  }

  /**
   * Returns the records in a pack. There are none if the running node has since
   * deleted or rewritten them, because only earlier states then need the pack.
   */
  async #findLost({ pack, manifestName }: ListedPack): Promise<LostRange[]> {
    const { current } = this.#options;
    const manifest = current !== undefined &&
        current.manifest.name >= manifestName
      ? current.manifest
      : await this.#loadManifest(manifestName);
    const lost: LostRange[] = [];
    for (const [logId, { extents }] of manifest?.logs ?? []) {
      for (const extent of extents) {
        if (extent.pack.name !== pack.name) continue;
        const range = current ? getLiveRange(extent, current.starts) : extent;
        if (range === undefined) continue;
        const { fromOffset, endOffset } = range;
        lost.push({ logId, fromOffset, endOffset });
      }
    }
    return lost;
  }

  /** Resolves to a manifest, or to undefined if a sweep has deleted it. */
  async #loadManifest(name: string): Promise<Manifest | undefined> {
    if (this.#lastManifest?.name === name) return this.#lastManifest;
    try {
      const { manifest } = await readManifest(this.#options, name, this.#pause);
      return this.#lastManifest = manifest;
    } catch (error) {
      if (!isObjectError(error)) throw error;
      return undefined;
    }
  }

  /** Returns the problems of the objects that a later listing still needs. */
  #selectProblems({ points, tails }: Catalog): ArchiveProblem[] {
    const keys = new Set([...points, ...tails].map(({ key }) => key));
    const names = new Set(points.map(({ manifestName }) => manifestName));
    // A manifest that no restore point names is protected until one follows it.
    const newestName = points.at(-1)?.manifestName ?? "";
    return this.#findings.filter(({ problem, manifestName: name }) =>
      name === undefined
        ? keys.has(problem.key)
        : names.has(name) || name > newestName
    ).map(({ problem }) => problem);
  }
}

/** Returns the problem that prevents a restore of the latest state, if any. */
function findChainProblem(
  catalog: Catalog,
  clusterId: string,
): ArchiveProblem | undefined {
  const ranges = catalog.getRanges();
  const newest = catalog.points.at(-1);
  if (newest === undefined) {
    const message = "The archive has no restore point yet";
    return {
      kind: "incomplete",
      key: `${clusterId}/bases/`,
      message,
      lost: [],
    };
  }
  if (ranges.some(({ lastIndex }) => lastIndex >= catalog.lastIndex)) return;
  const missingIndex = catalog.findEnd(newest.endIndex) + 1;
  return {
    kind: "incomplete",
    key: `${clusterId}/tail/`,
    message: `The archive lacks entry ${missingIndex}; ${
      describeRanges(ranges)
    }`,
    lost: [],
  };
}

/** Converts the error of a missing or damaged object, and rethrows any other. */
function toProblem(key: string, error: unknown): ArchiveProblem {
  if (!isObjectError(error)) throw error;
  const kind = error.code === "not_found" ? "missing" : "damaged";
  return { kind, key, message: error.message, lost: [] };
}

function sumSizes(objects: readonly ListedObject[]): number {
  return objects.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}
