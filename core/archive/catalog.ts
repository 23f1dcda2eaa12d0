/**
 * Lists the backup of a cluster, and derives from the keys alone what can be
 * restored. A chain is a restore point and the tail objects that continue it
 * without a hole.
 */
import { isClusterId } from "../cluster/node_identity.ts";
import { formatIsoTime } from "../iso_time.ts";
import { listObjects, type ObjectStore } from "../object_store.ts";
import { isPackName } from "../pack/names.ts";
import {
  getObjectName,
  type ListedObject,
  parseRestorePoint,
  parseTail,
  type RestorePoint,
  type Tail,
} from "./objects.ts";

const FOLDERS = ["bases", "tail", "manifests", "packs"];

/** The part of an object store that reads. */
export type ArchiveReader = Pick<ObjectStore, "get" | "list">;

/** The backup of one cluster. */
export interface ClusterArchive {
  readonly store: ArchiveReader;
  readonly clusterId: string;
}

/** The entries and times to which the chains of a run of tail objects restore. */
export interface RestorableRange {
  /** The restore points of the range, oldest first. There is at least one. */
  readonly points: readonly RestorePoint[];
  readonly lastIndex: number;
  readonly fromMs: number;
  readonly toMs: number;
}

/** The restore points and tail objects of one cluster. */
export class Catalog {
  /** The restore points, oldest first. */
  readonly points: readonly RestorePoint[];
  /** The tail objects that no other one contains, in order. */
  readonly tails: readonly Tail[];
  /** The tail objects whose entries are all in one of `tails`. */
  readonly redundantTails: readonly Tail[];

  constructor(points: readonly RestorePoint[], tails: readonly Tail[]) {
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
  }

  /** Lists a cluster's backup. Rejects if any page of the listing fails. */
  static async load({ store, clusterId }: ClusterArchive): Promise<Catalog> {
    // The tail objects of a restore point are written before it.
    const points = await listFolder(store, `${clusterId}/bases/`);
    const tails = await listFolder(store, `${clusterId}/tail/`);
    return new Catalog(
      points.flatMap((object) => parseRestorePoint(object) ?? []),
      tails.flatMap((object) => parseTail(object) ?? []),
    );
  }

  /**
   * Lists a cluster's backup without the restore points that lack their manifest
   * and that no restore needs, because an earlier one covers their times. Such a
   * point appears if its upload takes effect after a sweep. The newest point is
   * always included, because no sweep deletes its manifest.
   */
  static async loadNeeded(archive: ClusterArchive): Promise<Catalog> {
    const catalog = await Catalog.load(archive);
    const manifests = await listNamed(archive, "manifests");
    const isIntact = (point: RestorePoint) => hasManifest(point, manifests);
    const unneeded = new Set(
      catalog.getRanges().flatMap(({ points }) => {
        const first = points.findIndex(isIntact);
        return first === -1 ? [] : points.slice(first);
      }).filter((point) => !isIntact(point) && point !== catalog.points.at(-1)),
    );
    return new Catalog(
      catalog.points.filter((point) => !unneeded.has(point)),
      [...catalog.tails, ...catalog.redundantTails],
    );
  }

  /** The last entry that is known to have been committed, or 0. */
  get lastIndex(): number {
    return Math.max(
      this.points.at(-1)?.validIndex ?? 0,
      this.tails.at(-1)?.lastIndex ?? 0,
    );
  }

  /** Returns the tail objects that continue from an entry without a hole. */
  getTailsAfter(index: number): Tail[] {
    const chain: Tail[] = [];
    let lastIndex = index;
    for (const tail of this.tails) {
      if (tail.lastIndex <= lastIndex) continue;
      if (tail.firstIndex > lastIndex + 1) break;
      chain.push(tail);
      lastIndex = tail.lastIndex;
    }
    return chain;
  }

  /** Returns the last entry that follows `index` without a hole, or `index`. */
  findEnd(index: number): number {
    return this.getTailsAfter(index).at(-1)?.lastIndex ?? index;
  }

  /** Returns the ranges that can be restored, oldest first. */
  getRanges(): RestorableRange[] {
    const ranges: (RestorableRange & { points: RestorePoint[] })[] = [];
    for (const point of this.points) {
      const previous = ranges.at(-1);
      const continuesPrevious = previous !== undefined &&
        point.endIndex >= previous.points[0]!.endIndex &&
        point.validIndex <= previous.lastIndex;
      if (continuesPrevious) {
        previous.points.push(point);
        Object.assign(previous, {
          toMs: Math.max(previous.toMs, point.timeMs),
        });
        continue;
      }
      const lastTail = this.getTailsAfter(point.endIndex).at(-1);
      const lastIndex = lastTail?.lastIndex ?? point.endIndex;
      if (lastIndex < point.validIndex) continue;
      const toMs = Math.max(point.timeMs, lastTail?.timeMs ?? 0);
      ranges.push({ points: [point], lastIndex, fromMs: point.timeMs, toMs });
    }
    return ranges;
  }

  /** Returns a catalog without an object. Copies of its entries take its place. */
  without(key: string): Catalog {
    const isKept = (object: ListedObject): boolean => object.key !== key;
    return new Catalog(
      this.points.filter(isKept),
      [...this.tails, ...this.redundantTails].filter(isKept),
    );
  }
}

/** Reports whether a restore point needs no manifest, or has one in a listing. */
export function hasManifest(
  { manifestName }: RestorePoint,
  manifests: ReadonlyMap<string, number>,
): boolean {
  return manifestName === "" || manifests.has(manifestName);
}

/** Returns the sizes of a cluster's packs or manifests, by name. */
export async function listNamed(
  { store, clusterId }: ClusterArchive,
  folder: "packs" | "manifests",
): Promise<Map<string, number>> {
  const objects = await listFolder(store, `${clusterId}/${folder}/`);
  return new Map(
    objects.map(({ key, sizeBytes }) =>
      [getObjectName(key), sizeBytes] as const
    )
      .filter(([name]) => isPackName(name)),
  );
}

/** Returns the IDs of the clusters in an archive, oldest first. */
export async function listClusters(store: ArchiveReader): Promise<string[]> {
  const ids = new Set<string>();
  for await (const { key } of listObjects(store, "")) {
    const [id = "", folder = "", ...rest] = key.split("/");
    if (isClusterId(id) && FOLDERS.includes(folder) && rest.length === 1) {
      ids.add(id);
    }
  }
  return [...ids].sort();
}

/** Describes the times that can be restored, as a clause of an error message. */
export function describeRanges(ranges: readonly RestorableRange[]): string {
  if (ranges.length === 0) return "nothing can be restored";
  const spans = ranges.slice(-5).map(({ fromMs, toMs }) =>
    `from ${formatIsoTime(fromMs)} to ${formatIsoTime(toMs)}`
  );
  return `any time ${spans.join(" or ")} can be restored`;
}

function listFolder(
  store: ArchiveReader,
  prefix: string,
): Promise<ListedObject[]> {
  return Array.fromAsync(listObjects(store, prefix));
}
