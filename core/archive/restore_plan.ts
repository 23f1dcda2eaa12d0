/**
 * Chooses the restore point and the tail objects for a restore, and reads them.
 * It never reads a pack.
 */
import { isProglogError, ProglogError } from "../errors.ts";
import { formatIsoTime } from "../iso_time.ts";
import type { Entry } from "../log/entry.ts";
import type { Pack } from "../pack/manifest.ts";
import type { Home } from "../pack/names.ts";
import {
  type ArchiveReader,
  type Catalog,
  describeRanges,
  listNamed,
} from "./catalog.ts";
import { decodeTail, type RestorePoint, type Tail } from "./objects.ts";

/** The limits on the tail objects that are downloaded ahead. */
const PREFETCH_MAX = { count: 16, bytes: 32 * 1024 * 1024 };

/** The state to which a cluster is to be restored. */
export interface RestoreTarget {
  /** The last entry that is known to have been committed. */
  readonly lastIndex: number;
  /** The time after which entries are left out, or undefined to restore all. */
  readonly toMs: number | undefined;
}

/** The objects from which a cluster is restored. */
export interface RestorePlan {
  readonly point: RestorePoint;
  readonly tails: readonly Tail[];
}

/** Returns the plan that reaches a target with the fewest entries, if there is one. */
export function planRestore(
  catalog: Catalog,
  { lastIndex, toMs = Infinity }: RestoreTarget,
): RestorePlan | undefined {
  const point = catalog.getRanges()
    .filter((range) => range.lastIndex >= lastIndex || range.toMs >= toMs)
    .flatMap(({ points }) => points)
    .findLast(({ timeMs }) => timeMs <= toMs);
  return point && { point, tails: catalog.getTailsAfter(point.endIndex) };
}

/**
 * Returns the error for a target that has no plan. `damage` is the error of an
 * object that was removed from the catalog, if any.
 */
export function notRestorableError(
  catalog: Catalog,
  { toMs }: RestoreTarget,
  damage: ProglogError | undefined,
): ProglogError {
  const ranges = catalog.getRanges();
  const previous = ranges.findLast(({ fromMs }) =>
    fromMs <= (toMs ?? Infinity)
  );
  const reason = damage?.message.replace(/^Cannot/, "cannot") ??
    (catalog.points.length === 0
      ? "the archive has no restore point"
      : previous !== undefined
      ? `the archive lacks entry ${previous.lastIndex + 1}`
      : ranges.length > 0
      ? "the archive does not reach back that far"
      : "the archive lacks the entries of its restore points");
  const target = toMs === undefined
    ? "the latest state"
    : `the state at ${formatIsoTime(toMs)}`;
  const kind = damage?.details["kind"] ??
    (ranges.length > 0 ? "restore_time" : "restore_nothing");
  return new ProglogError(
    damage !== undefined || previous !== undefined ? "corrupt" : "not_found",
    `Cannot restore ${target}: ${reason}; ${describeRanges(ranges)}`,
    { details: { kind, restorableToMs: previous?.toMs ?? 0 }, cause: damage },
  );
}

/** Reports whether an error means that an object is missing or damaged. */
export function isObjectError(error: unknown): error is ProglogError {
  return isProglogError(error, "not_found") || isProglogError(error, "corrupt");
}

/** The sizes of the packs in an archive. Each cluster's prefix is listed once. */
export class PackListing {
  readonly #store: ArchiveReader;
  readonly #sizesByHome = new Map<Home, ReadonlyMap<string, number>>();

  constructor(store: ArchiveReader) {
    this.#store = store;
  }

  /** Resolves to the size of a pack's object, or undefined if it is missing. */
  async getSize({ home, name }: Pack): Promise<number | undefined> {
    const archive = { store: this.#store, clusterId: home };
    const sizes = this.#sizesByHome.get(home) ??
      await listNamed(archive, "packs");
    this.#sizesByHome.set(home, sizes);
    return sizes.get(name);
  }
}

/** A downloaded tail object, or the error of its download. */
export type TailDownload =
  & { readonly tail: Tail }
  & ({ readonly entries: Entry[] } | { readonly error: unknown });

/** Downloads and decodes tail objects in order, with several requests in flight. */
export async function* downloadTails(
  store: ArchiveReader,
  tails: readonly Tail[],
): AsyncGenerator<TailDownload> {
  const inFlight: Promise<TailDownload>[] = [];
  let inFlightBytes = 0;
  for (const tail of tails) {
    while (
      inFlight.length >= PREFETCH_MAX.count ||
      inFlightBytes >= PREFETCH_MAX.bytes
    ) {
      const download = await inFlight.shift()!;
      inFlightBytes -= download.tail.sizeBytes;
      yield download;
    }
    inFlightBytes += tail.sizeBytes;
    inFlight.push(
      store.get(tail.key)
        .then((bytes) => ({ tail, entries: decodeTail(tail, bytes) }))
        .catch((error) => ({ tail, error })),
    );
  }
  for (const download of inFlight) yield await download;
}
