/**
 * Lists the restore points and tail objects of a cluster, and derives the chains
 * that they form. A chain is a restore point and the tail objects that continue it
 * without a hole. survey.ts adds the checks of manifests and packs.
 */
import { binarySearch } from "../collections/binary_search.ts";
import { isClusterId } from "../cluster/node_identity.ts";
import { formatIsoTime } from "../text/iso_time.ts";
import { ENTRY_HEADER_BYTES } from "../log/entry.ts";
import { CLOCK_SKEW_MAX_MS } from "../log/read/time_search.ts";
import { listObjects, type ObjectStore } from "../object_store.ts";
import {
  type ListedObject,
  parseReceipt,
  parseRestorePoint,
  parseTail,
  type RestorePoint,
  type Tail,
} from "./objects.ts";

/** The folders whose objects show that a cluster has written to a prefix. */
const FOLDERS = ["bases", "tail", "manifests", "packs"];

/** Maximum number of periods before gaps that a status reports. */
const EARLIER_PERIODS_MAX = 100;

/** The part of an object store that reads. */
export type ArchiveReader = Pick<ObjectStore, "get" | "list">;

/** The backup of one cluster. */
export interface ClusterArchive {
  readonly store: ArchiveReader;
  /** The prefix of the cluster, which is its ID unless it has forked. */
  readonly clusterId: string;
}

/** The restore points and tail objects in a store, whether or not they are intact. */
export interface BackupListing {
  readonly points: readonly RestorePoint[];
  readonly tails: readonly Tail[];
  /** The objects that have a receipt, by key, with the size that was written. */
  readonly receipts: ReadonlyMap<string, Tail | RestorePoint>;
}

/** A period to any time of which a cluster can be restored. */
export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

/** The entries and times to which the chains of a run of tail objects restore. */
export interface RestorableRange extends Period {
  /** The restore points of the range, oldest first. There is at least one. */
  readonly points: readonly RestorePoint[];
  readonly lastIndex: number;
}

/** The usable restore points and tail objects of one cluster. */
export class Catalog {
  /** The restore points, oldest first. */
  readonly points: readonly RestorePoint[];
  /** The tail objects that no other one contains, in order. */
  readonly tails: readonly Tail[];
  /** The tail objects whose entries are all in one of `tails`. */
  readonly redundantTails: readonly Tail[];
  /** The last entry that is known to have been backed up, or 0. It may be lost. */
  readonly lastIndex: number;

  constructor(
    points: readonly RestorePoint[],
    tails: readonly Tail[],
    knownIndex = 0,
  ) {
    const needed: Tail[] = [];
    const redundant: Tail[] = [];
    const sorted = tails.toSorted((a, b) =>
      a.firstIndex - b.firstIndex || b.lastIndex - a.lastIndex
    );
    for (const tail of sorted) {
      const isContained = tail.lastIndex <= (needed.at(-1)?.lastIndex ?? 0);
      (isContained ? redundant : needed).push(tail);
    }
    this.points = points.toSorted((a, b) => a.key < b.key ? -1 : 1);
    this.tails = needed;
    this.redundantTails = redundant;
    this.lastIndex = Math.max(
      knownIndex,
      this.points.at(-1)?.validIndex ?? 0,
      needed.at(-1)?.lastIndex ?? 0,
    );
  }

  /** Lists a cluster's backup. Rejects if any page of the listing fails. */
  static async load(archive: ClusterArchive): Promise<Catalog> {
    return Catalog.fromListing(await listBackup(archive));
  }

  /** Returns the catalog of the objects that do not have a wrong size. */
  static fromListing(listing: BackupListing): Catalog {
    const { points, tails, receipts } = listing;
    const isIntact = (object: Tail | RestorePoint): boolean =>
      findSizeProblem(object, listing) === undefined;
    let knownIndex = 0;
    for (const objects of [points, tails, receipts.values()]) {
      for (const object of objects) {
        const index = "lastIndex" in object
          ? object.lastIndex
          : object.validIndex;
        knownIndex = Math.max(knownIndex, index);
      }
    }
    return new Catalog(
      points.filter(isIntact),
      tails.filter(isIntact),
      knownIndex,
    );
  }

  /** Returns the tail objects that continue from an entry without a hole. */
  getTailsAfter(index: number): Tail[] {
    return [...this.#walk(index)];
  }

  /** Returns the last entry that follows `index` without a hole, or `index`. */
  findEnd(index: number): number {
    return this.getTailsAfter(index).at(-1)?.lastIndex ?? index;
  }

  /** Reports whether the tail objects hold all entries of another one. */
  covers({ firstIndex, lastIndex }: Tail): boolean {
    return this.#walk(firstIndex - 1).some((tail) =>
      tail.lastIndex >= lastIndex
    );
  }

  *#walk(index: number): Generator<Tail> {
    const { tails } = this;
    const first = binarySearch(tails, ({ lastIndex }) => lastIndex > index);
    for (let n = first, lastIndex = index; n < tails.length; n++) {
      const tail = tails[n]!;
      if (tail.firstIndex > lastIndex + 1) return;
      yield tail;
      lastIndex = tail.lastIndex;
    }
  }

  /**
   * Returns the ranges that can be restored, oldest first. Their times ignore those
   * of objects that are in the future at `nowMs`.
   */
  getRanges(nowMs: number): RestorableRange[] {
    const chains: {
      points: RestorePoint[];
      tails: Tail[];
      lastIndex: number;
    }[] = [];
    for (const point of this.points) {
      const previous = chains.at(-1);
      const continuesPrevious = previous !== undefined &&
        point.endIndex >= previous.points[0]!.endIndex &&
        point.validIndex <= previous.lastIndex;
      if (continuesPrevious) {
        previous.points.push(point);
        continue;
      }
      const tails = this.getTailsAfter(point.endIndex);
      const lastIndex = tails.at(-1)?.lastIndex ?? point.endIndex;
      if (lastIndex < point.validIndex) continue;
      chains.push({ points: [point], tails, lastIndex });
    }
    const isDated = ({ timeMs }: Tail | RestorePoint) =>
      !isInFuture(timeMs, nowMs);
    return chains.map(({ points, tails, lastIndex }) => {
      const toMs = Math.max(
        points.findLast(isDated)?.timeMs ?? 0,
        tails.findLast(isDated)?.timeMs ?? 0,
      ) || nowMs;
      const fromMs = Math.min(points.find(isDated)?.timeMs ?? toMs, toMs);
      return { points, lastIndex, fromMs, toMs };
    });
  }

  /** Returns a catalog without some objects. Copies of their entries take their place. */
  without(keys: { has(key: string): boolean }): Catalog {
    const isKept = ({ key }: ListedObject): boolean => !keys.has(key);
    return new Catalog(
      this.points.filter(isKept),
      [...this.tails, ...this.redundantTails].filter(isKept),
      this.lastIndex,
    );
  }
}

/** Reports whether a timestamp is so far ahead that its clock must have been wrong. */
export function isInFuture(timeMs: number, nowMs: number): boolean {
  return timeMs > nowMs + CLOCK_SKEW_MAX_MS;
}

/**
 * Reports whether a timestamp is in the future only because the clock has stepped back.
 * `nowMaxMs` is the time without that step.
 */
export function isHiddenByStepBack(
  timeMs: number,
  { nowMs, nowMaxMs = nowMs }: {
    readonly nowMs: number;
    readonly nowMaxMs?: number | undefined;
  },
): boolean {
  return isInFuture(timeMs, nowMs) && !isInFuture(timeMs, nowMaxMs);
}

/** Lists a cluster's backup, in the reverse order in which it is written. */
export async function listBackup(
  archive: ClusterArchive,
): Promise<BackupListing> {
  const receipts = await listFolder(archive, "receipts", parseReceipt);
  const points = await listRestorePoints(archive);
  const tails = await listFolder(archive, "tail", parseTail);
  return {
    points,
    tails,
    receipts: new Map(receipts.map((object) => [object.key, object])),
  };
}

/** Lists a cluster's restore points, oldest first. */
export function listRestorePoints(
  archive: ClusterArchive,
): Promise<RestorePoint[]> {
  return listFolder(archive, "bases", parseRestorePoint);
}

/** Describes what is wrong with the size of a listed object, if anything is. */
export function findSizeProblem(
  object: Tail | RestorePoint,
  { receipts }: BackupListing,
): string | undefined {
  const { key, sizeBytes } = object;
  const writtenBytes = receipts.get(key)?.sizeBytes ?? sizeBytes;
  if (sizeBytes !== writtenBytes) {
    return `it has ${sizeBytes} bytes instead of ${writtenBytes}`;
  }
  const bytesMin = "lastIndex" in object
    ? (object.lastIndex - object.firstIndex + 1) * ENTRY_HEADER_BYTES
    : 1;
  return sizeBytes < bytesMin ? `it has only ${sizeBytes} bytes` : undefined;
}

/** Returns the prefixes of the clusters in an archive, oldest first. */
export async function listClusters(store: ArchiveReader): Promise<string[]> {
  const prefixes = new Set<string>();
  for await (const { prefix, folder } of listFolders(store)) {
    if (isClusterId(prefix) && FOLDERS.includes(folder)) prefixes.add(prefix);
  }
  return [...prefixes].sort();
}

/** Reports whether any cluster has a restore point in an archive. */
export async function hasRestorePoints(store: ArchiveReader): Promise<boolean> {
  for await (const { folder } of listFolders(store)) {
    if (folder === "bases") return true;
  }
  return false;
}

/** Yields the prefix and the folder of each object in an archive. */
async function* listFolders(store: ArchiveReader) {
  for await (const { key } of listObjects(store, "")) {
    const [prefix = "", folder = "", ...rest] = key.split("/");
    if (rest.length === 1) yield { prefix, folder };
  }
}

/** Returns the periods of the ranges that a gap separates from the last one. */
export function getEarlierPeriods(
  ranges: readonly RestorableRange[],
): Period[] {
  return ranges.slice(-1 - EARLIER_PERIODS_MAX, -1)
    .map(({ fromMs, toMs }) => ({ fromMs, toMs }));
}

/** Describes the times that can be restored, as a clause of an error message. */
export function describeRanges(ranges: readonly RestorableRange[]): string {
  if (ranges.length === 0) return "nothing can be restored";
  const spans = ranges.slice(-5).map(({ fromMs, toMs }) =>
    `from ${formatIsoTime(fromMs)} to ${formatIsoTime(toMs)}`
  );
  return `any time ${spans.join(" or ")} can be restored`;
}

/** Lists and parses the objects in a folder. It omits foreign objects. */
async function listFolder<T>(
  { store, clusterId }: ClusterArchive,
  folder: string,
  parse: (object: ListedObject) => T | undefined,
): Promise<T[]> {
  const objects: T[] = [];
  for await (const listed of listObjects(store, `${clusterId}/${folder}/`)) {
    const object = parse(listed);
    if (object !== undefined) objects.push(object);
  }
  return objects;
}
