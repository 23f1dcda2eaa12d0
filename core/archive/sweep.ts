/**
 * Deletes the objects of a cluster that no restore needs any more.
 *
 * A sweep has an anchor: a restore point that the leader wrote in its own term,
 * with the manifest that was published then. These rules keep a sweep safe even
 * if its leader has been replaced or a request takes effect late:
 *
 * 1. It deletes only restore points before the anchor, so the newest one stays.
 * 2. It deletes only packs and manifests with older names that
 *    the anchor does not list. No later manifest can list them.
 * 3. It deletes only entries up to the anchor's `endIndex`, or copies of
 *    entries. No later restore point has a lower `endIndex`.
 * 4. It deletes nothing outside the cluster's own prefix.
 *
 * The clock decides only how much history is kept.
 */
import { ProglogError } from "../errors.ts";
import type { Term } from "../ids.ts";
import type { ObjectStore } from "../object_store.ts";
import { getNameTerm, manifestKey, packKey } from "../pack/names.ts";
import type { Pause } from "../pack/run.ts";
import { Catalog, hasManifest, listNamed } from "./catalog.ts";
import { readManifest } from "./manifests.ts";
import type { RestorePoint } from "./objects.ts";

/** Maximum number of deletions in flight. */
const DELETES_IN_FLIGHT_MAX = 8;

/** The input of one sweep. */
export interface SweepOptions {
  readonly store: ObjectStore;
  readonly anchor: RestorePoint;
  /** The earliest time that must remain restorable. */
  readonly keepFromMs: number;
  readonly pause: Pause;
  readonly onDeleted: () => void;
}

/** Runs the sweeps of one leader's term. */
export class Sweeper {
  readonly #clusterId: string;
  readonly #term: Term;
  /** The manifests that have been read into `#listedBy`. */
  #readManifests = new Set<string>();
  /** The latest manifest that lists each of the cluster's own packs. */
  readonly #listedBy = new Map<string, string>();

  constructor(clusterId: string, term: Term) {
    this.#clusterId = clusterId;
    this.#term = term;
  }

  /**
   * Runs a sweep. It deletes nothing unless all listings succeed and show that
   * the anchor can be restored, and rejects with `corrupt` if it cannot.
   */
  async run(options: SweepOptions): Promise<void> {
    const { store, anchor } = options;
    const home = this.#clusterId;
    const archive = { store, clusterId: home };
    const catalog = await Catalog.load(archive);
    const manifests = await listNamed(archive, "manifests");
    const packs = await listNamed(archive, "packs");
    const kept = selectKeptPoints(catalog, manifests, options);
    const keptManifests = new Set(
      [...kept].map(({ manifestName }) => manifestName)
        .filter((name) => manifests.has(name)),
    );
    await this.#readPackLists(keptManifests, options);
    this.#checkAnchor(anchor, { catalog, manifests, packs });
    const endIndexMin = [...kept].reduce(
      (min, { endIndex }) => Math.min(min, endIndex),
      anchor.endIndex,
    );
    // An object is deleted only after the objects that refer to it.
    const phases = [
      catalog.points.filter((point) => !kept.has(point)).map(({ key }) => key),
      [...manifests.keys()]
        .filter((name) => !keptManifests.has(name))
        .filter((name) => this.#isBelowBound(name, anchor))
        .map((name) => manifestKey({ home, name })),
      [...packs.keys()]
        .filter((name) => !this.#listedBy.has(name))
        .filter((name) => this.#isBelowBound(name, anchor))
        .map((name) => packKey({ home, name })),
      [
        ...catalog.tails.filter(({ lastIndex }) => lastIndex <= endIndexMin),
        ...catalog.redundantTails,
      ].map(({ key }) => key),
    ];
    for (const keys of phases) await deleteAll(keys, options);
  }

  /**
   * Reports whether a name is too old to belong to a job that may still be
   * published. A job of an earlier term cannot be published any more.
   */
  #isBelowBound(name: string, anchor: RestorePoint): boolean {
    return name < anchor.manifestName || getNameTerm(name) < this.#term;
  }

  /** Updates `#listedBy` so that it has the packs of the given manifests. */
  async #readPackLists(
    names: ReadonlySet<string>,
    { store, pause }: SweepOptions,
  ): Promise<void> {
    const home = this.#clusterId;
    for (const name of names) {
      if (this.#readManifests.has(name)) continue;
      const archive = { store, clusterId: home };
      const { packs } = (await readManifest(archive, name, pause)).manifest;
      for (const pack of packs.values()) {
        const isLatest = name > (this.#listedBy.get(pack.name) ?? "");
        if (pack.home === home && isLatest) this.#listedBy.set(pack.name, name);
      }
      this.#readManifests.add(name);
      await pause();
    }
    const [oldestName = ""] = [...names].sort();
    for (const [pack, name] of this.#listedBy) {
      if (name < oldestName) this.#listedBy.delete(pack);
    }
    this.#readManifests = new Set(names);
  }

  /** Throws `corrupt` if an object of the anchor is missing from the listings. */
  #checkAnchor(
    { key, manifestName, endIndex, validIndex }: RestorePoint,
    { catalog, manifests, packs }: {
      readonly catalog: Catalog;
      readonly manifests: ReadonlyMap<string, number>;
      readonly packs: ReadonlyMap<string, number>;
    },
  ): void {
    const fail = (what: string): never => {
      throw new ProglogError(
        "corrupt",
        `Cannot delete expired objects: the archive lacks ${what}`,
        { details: { key } },
      );
    };
    if (!catalog.points.some((point) => point.key === key)) fail(key);
    const lastIndex = catalog.findEnd(endIndex);
    if (lastIndex < validIndex) fail(`entry ${lastIndex + 1}`);
    if (manifestName !== "" && !manifests.has(manifestName)) {
      fail(`manifest ${manifestName}`);
    }
    for (const [pack, name] of this.#listedBy) {
      if (name === manifestName && !packs.has(pack)) fail(`pack ${pack}`);
    }
  }
}

/**
 * Returns the restore points to keep: the newest one from which `keepFromMs` can
 * be restored, and all later ones. A point before the anchor is not kept if it
 * lacks its manifest, as it does if its upload took effect after an earlier sweep.
 */
function selectKeptPoints(
  catalog: Catalog,
  manifests: ReadonlyMap<string, number>,
  { anchor, keepFromMs }: SweepOptions,
): Set<RestorePoint> {
  const points = catalog.points.filter((point) =>
    point.key >= anchor.key || hasManifest(point, manifests)
  );
  const firstKept = points.findLastIndex(({ key, timeMs }) =>
    key <= anchor.key && timeMs <= keepFromMs
  );
  return new Set(points.slice(Math.max(0, firstKept)));
}

async function deleteAll(
  keys: readonly string[],
  { store, pause, onDeleted }: SweepOptions,
): Promise<void> {
  for (let start = 0; start < keys.length; start += DELETES_IN_FLIGHT_MAX) {
    await pause();
    const batch = keys.slice(start, start + DELETES_IN_FLIGHT_MAX);
    await Promise.all(batch.map((key) => store.delete(key).then(onDeleted)));
  }
}
