/**
 * Finds out what a cluster's archive can restore, from the objects that the store
 * holds. Restores, dry runs, `verifyArchive` and the leader's status all plan on a
 * survey, so they cannot disagree. It only reads, and may run while the cluster
 * uploads and deletes objects.
 */
import type { ProglogError } from "../errors.ts";
import type { EncodedManifest } from "../pack/manifest_codec.ts";
import { manifestKey } from "../pack/names.ts";
import type { Pause } from "../pack/run.ts";
import {
  type ArchiveReader,
  type BackupListing,
  Catalog,
  findSizeProblem,
  listBackup,
  listRestorePoints,
} from "./catalog.ts";
import { FolderListing } from "./folder_listing.ts";
import { readManifest, type Reference, ReferenceIndex } from "./manifests.ts";
import {
  decodeRestorePoint,
  decodeTail,
  getObjectName,
  getPrefix,
  isObjectError,
  type RestorePoint,
  type Tail,
} from "./objects.ts";
import { planRestore } from "./restore_plan.ts";

/** Maximum number of attempts if sweeps delete the newest restore point meanwhile. */
const ATTEMPTS_MAX = 4;

/** An object that is needed, and is missing or damaged. */
export type Defect =
  & {
    readonly key: string;
    readonly kind: "missing" | "damaged";
    /** A description for the operator, without a final period. */
    readonly message: string;
  }
  & (
    | { readonly role: "tail"; readonly tail: Tail }
    | { readonly role: "point" }
    | (
      & { readonly role: Reference["kind"] }
      & Pick<Reference, "firstManifest" | "lastManifest">
    )
  );

/** The packs that a cluster reads from the prefix of another one. */
export interface BorrowedPacks {
  readonly sizeBytes: number;
  readonly lastName: string;
}

/** The contents of a cluster's archive at about one moment. */
export interface Survey {
  readonly listing: BackupListing;
  /** The manifests and the packs in the store. */
  readonly objects: FolderListing;
  /** The restore points and tail objects that are not known to be damaged. */
  readonly chains: Catalog;
  /** The catalog without the restore points that lack a manifest or a pack. */
  readonly restorable: Catalog;
  /** The defects that a restore or a read would meet. */
  readonly defects: readonly Defect[];
  /** Reports whether the manifest of a restore point is missing or damaged. */
  readonly lacksManifest: (name: string) => boolean;
  /** The packs of the latest state that are under other prefixes, by prefix. */
  readonly sources: ReadonlyMap<string, BorrowedPacks>;
  /** The objects without a receipt that this survey has read and found intact. */
  readonly verified: readonly (Tail | RestorePoint)[];
}

/** The manifest of a running node. */
export interface NodeManifest {
  readonly stored: EncodedManifest;
  /** Whether the node knows that no later manifest has been published. */
  readonly isNewest: boolean;
}

/** The options of one survey. */
export interface SurveyOptions {
  readonly store: ArchiveReader;
  readonly pause: Pause;
  /** The manifest of a running node, whose packs are needed too unless it is stale. */
  readonly current?: NodeManifest | undefined;
  /**
   * Selects the only restore point whose manifest is to be checked. The others are
   * left out of `restorable`.
   */
  readonly selectPoint?: (chains: Catalog) => RestorePoint | undefined;
  /** Whether a restore point counts as restorable although it lacks packs. */
  readonly allowMissingPacks?: boolean | undefined;
  /**
   * Whether to read the objects of the latest state that have no receipt. A caller
   * that reads them anyway reports their damage with `markDamaged` instead.
   */
  readonly readsUnreceipted?: boolean;
}

/** Surveys one prefix. It reads each intact manifest only once. */
export class Surveyor {
  /** The objects that the manifests of the last survey need. */
  readonly references: ReferenceIndex;
  readonly #clusterId: string;
  /** The objects that failed to read, and their errors. */
  readonly #damaged = new Map<string, ProglogError>();
  /** The keys of those that had no receipt then. */
  readonly #damagedUnreceipted = new Set<string>();
  /** The keys of the objects that every survey reads, until they are intact or gone. */
  readonly #suspects = new Set<string>();
  /** The names of the manifests that every survey reads, until they are intact or unused. */
  readonly #suspectManifests = new Set<string>();
  /** The sizes of the objects without a receipt that have been read, by key. */
  #verified = new Map<string, number>();

  constructor(clusterId: string) {
    this.#clusterId = clusterId;
    this.references = new ReferenceIndex(clusterId);
  }

  /** Records that an object is missing or damaged, which its size may not show. */
  markDamaged(key: string, error: ProglogError): void {
    this.#damaged.set(key, error);
  }

  /**
   * Records that another reader has found a tail object, a restore point or a manifest
   * damaged. Surveys then read it, because no listing shows the damage or its repair.
   */
  markSuspect(key: string): void {
    const name = getObjectName(key);
    if (key === this.#getManifestKey(name)) this.#suspectManifests.add(name);
    else this.#suspects.add(key);
  }

  #getManifestKey(name: string): string {
    return manifestKey({ home: this.#clusterId, name });
  }

  /** Runs a survey. Rejects if the store cannot be accessed. */
  async run(options: SurveyOptions): Promise<Survey> {
    const archive = { store: options.store, clusterId: this.#clusterId };
    for (let attempt = 1;; attempt++) {
      const listing = await listBackup(archive);
      await this.#readSuspects(listing, options);
      const verified = options.readsUnreceipted
        ? await this.#readUnreceipted(listing, options)
        : [];
      const chains = Catalog.fromListing(listing).without(this.#damaged);
      const checked = await this.#checkManifests(chains, options);
      // A sweep deletes a restore point before its objects, so a point that is
      // still there has lost nothing to a sweep during this survey.
      const remaining = new Set(
        (await listRestorePoints(archive)).map(({ key }) => key),
      );
      const swept = new Set(
        listing.points.map(({ key }) => key).filter((key) =>
          !remaining.has(key)
        ),
      );
      const isOutdated = swept.has(listing.points.at(-1)?.key ?? "");
      if (isOutdated && attempt < ATTEMPTS_MAX) continue;
      const points = listing.points.filter(({ key }) => !swept.has(key));
      return {
        objects: checked.objects,
        sources: checked.sources,
        lacksManifest: matchManifests(
          checked.defects.filter(({ role }) => role === "manifest"),
        ),
        ...this.#assess({ ...listing, points }, checked, options),
        verified,
      };
    }
  }

  /** Marks the suspects that are still damaged, and forgets the others. */
  async #readSuspects(
    { points, tails }: BackupListing,
    { store, pause }: SurveyOptions,
  ): Promise<void> {
    for (const key of [...this.#suspects]) {
      await pause();
      const hasKey = (object: Tail | RestorePoint) => object.key === key;
      const object = points.find(hasKey) ?? tails.find(hasKey);
      try {
        if (object !== undefined) await readObject(store, object);
        this.#suspects.delete(key);
        this.#damaged.delete(key);
      } catch (error) {
        if (!isObjectError(error)) throw error;
        if (error.code === "corrupt") this.markDamaged(key, error);
      }
    }
  }

  /** Reads the objects of the latest state whose size no receipt confirms. */
  async #readUnreceipted(
    listing: BackupListing,
    { store, pause }: SurveyOptions,
  ): Promise<(Tail | RestorePoint)[]> {
    const { receipts } = listing;
    // A receipt means that the object has been uploaded again.
    for (const key of this.#damagedUnreceipted) {
      if (!receipts.has(key)) continue;
      this.#damagedUnreceipted.delete(key);
      this.#damaged.delete(key);
    }
    const known = this.#verified;
    const verified = new Map<string, Tail | RestorePoint>();
    for (let damagedCount = -1; damagedCount < this.#damaged.size;) {
      damagedCount = this.#damaged.size;
      const catalog = Catalog.fromListing(listing).without(this.#damaged);
      const plan = planRestore(catalog, { kind: "latest" });
      const objects = plan ? [plan.point, ...plan.tails] : [];
      for (const object of objects) {
        const { key, sizeBytes } = object;
        if (receipts.has(key) || verified.has(key)) continue;
        await pause();
        try {
          if (known.get(key) !== sizeBytes) await readObject(store, object);
          known.set(key, sizeBytes);
          verified.set(key, object);
        } catch (error) {
          if (!isObjectError(error)) throw error;
          if (error.code !== "corrupt") continue;
          this.markDamaged(key, error);
          this.#damagedUnreceipted.add(key);
        }
      }
    }
    this.#verified = new Map(
      known.entries().filter(([key]) => verified.has(key)),
    );
    return [...verified.values()];
  }

  /** Reads the manifests, and compares the objects that they need with the store. */
  async #checkManifests(
    chains: Catalog,
    { store, pause, current, selectPoint }: SurveyOptions,
  ): Promise<CheckedManifests> {
    const { references } = this;
    const points = selectPoint
      ? [selectPoint(chains) ?? []].flat()
      : chains.points;
    const names = new Set(points.map(({ manifestName }) => manifestName));
    const defects: Defect[] = [];
    for (const name of names.difference(new Set([""]))) {
      await references.read(store, name, pause).catch((error) => {
        if (!isObjectError(error)) throw error;
        // The index may get it from a running node, and would then not read it again.
        this.#suspectManifests.add(name);
        defects.push(toManifestDefect(this.#getManifestKey(name), error));
      });
    }
    const newestName = points.at(-1)?.manifestName ?? "";
    const { name: nodeName = "" } = current?.stored.manifest ?? {};
    const currentName = current?.isNewest || nodeName >= newestName
      ? nodeName
      : "";
    if (currentName !== "") await references.add(current!.stored, pause);
    const [oldestName = ""] = [...names, currentName || newestName].sort();
    await references.forgetBefore(oldestName, pause);
    const objects = new FolderListing(store);
    const sources = new Map<string, BorrowedPacks>();
    for (const reference of references.values()) {
      await pause();
      const { key, lastManifest } = reference;
      if (!objects.hasListed(key)) await objects.listFolderOf(key);
      const sizeBytes = objects.getSize(key);
      const error = this.#damaged.get(key);
      if (sizeBytes !== reference.sizeBytes || error !== undefined) {
        defects.push(toReferenceDefect(reference, sizeBytes, error));
      }
      const isBorrowed = getPrefix(key) !== this.#clusterId;
      if (
        isBorrowed &&
        lastManifest >= (points.length > 0 ? newestName : currentName)
      ) addSource(sources, reference);
    }
    defects.push(
      ...await this.#readSuspectManifests(names, defects, { store, pause }),
    );
    return {
      objects,
      sources,
      defects,
      currentName,
      checkedPoints: new Set(points),
    };
  }

  /**
   * Resolves to the defects of the suspect manifests among `names`, unless `known` already
   * has them. It forgets the suspects that are intact or not among `names`.
   */
  async #readSuspectManifests(
    names: ReadonlySet<string>,
    known: readonly Defect[],
    { store, pause }: Pick<SurveyOptions, "store" | "pause">,
  ): Promise<Defect[]> {
    const archive = { store, clusterId: this.#clusterId };
    const hasDefect = matchManifests(
      known.filter(({ role }) => role === "manifest"),
    );
    const defects: Defect[] = [];
    for (const name of [...this.#suspectManifests]) {
      if (hasDefect(name)) continue;
      try {
        if (names.has(name)) await readManifest(archive, name, pause);
        this.#suspectManifests.delete(name);
      } catch (error) {
        if (!isObjectError(error)) throw error;
        defects.push(toManifestDefect(this.#getManifestKey(name), error));
      }
    }
    return defects;
  }

  /** Derives what can be restored, and selects the defects that matter. */
  #assess(
    listing: BackupListing,
    { defects, checkedPoints, currentName }: CheckedManifests,
    { allowMissingPacks }: SurveyOptions,
  ): Pick<Survey, "listing" | "chains" | "restorable" | "defects"> {
    const chains = Catalog.fromListing(listing).without(this.#damaged);
    const isBroken = matchManifests(
      defects.filter(({ role }) => role !== "pack" || !allowMissingPacks),
    );
    const unusable = chains.points.filter((point) =>
      !checkedPoints.has(point) || isBroken(point.manifestName)
    );
    const restorable = chains.without(new Set(unusable.map(({ key }) => key)));
    const neededNames = findNeededPoints(chains, restorable)
      .map(({ manifestName }) => manifestName);
    const newestNames = [neededNames.at(-1) ?? "", currentName];
    const isNeeded = (defect: Defect): boolean => {
      const isIn = (name: string): boolean => needsObject(name, defect);
      // The manifest of a running cluster need not be under its prefix.
      if (defect.role === "manifest") return neededNames.some(isIn);
      // Earlier states may depend on a prefix that the operator has since deleted.
      return newestNames.some(isIn) ||
        (getPrefix(defect.key) === this.#clusterId && neededNames.some(isIn));
    };
    return {
      listing,
      chains,
      restorable,
      defects: [
        ...this.#findChainDefects(listing, chains),
        ...defects.filter(isNeeded),
      ],
    };
  }

  /** Returns the defects of the restore points, and of entries without another copy. */
  #findChainDefects(listing: BackupListing, chains: Catalog): Defect[] {
    const describe = (object: Tail | RestorePoint) => {
      const { key } = object;
      const problem = findSizeProblem(object, listing);
      const error = this.#damaged.get(key);
      const message = problem
        ? `Cannot read ${key}: ${problem}`
        : error?.message;
      const kind = error?.code === "not_found" ? "missing" : "damaged";
      return message === undefined ? [] : [{ key, kind, message } as const];
    };
    const defects: Defect[] = listing.points.flatMap(describe)
      .map((defect) => ({ ...defect, role: "point" }));
    const endIndexMin = listing.points[0]?.endIndex ?? Infinity;
    const listed = new Map(listing.tails.map((tail) => [tail.key, tail]));
    for (const tail of new Map([...listing.receipts, ...listed]).values()) {
      if (!("lastIndex" in tail) || tail.lastIndex <= endIndexMin) continue;
      const [defect] = listed.has(tail.key)
        ? describe(tail)
        : [describeMissing(tail.key)];
      if (defect === undefined || chains.covers(tail)) continue;
      defects.push({ ...defect, role: "tail", tail });
    }
    return defects;
  }
}

/** The result of comparing the manifests of some restore points with the store. */
interface CheckedManifests
  extends Pick<Survey, "objects" | "sources" | "defects"> {
  readonly checkedPoints: ReadonlySet<RestorePoint>;
  /** The name of the running node's manifest if it was checked, and otherwise "". */
  readonly currentName: string;
}

/** Downloads a tail object or restore point. Rejects unless it is intact. */
export async function readObject(
  store: ArchiveReader,
  object: Tail | RestorePoint,
): Promise<void> {
  const bytes = await store.get(object.key);
  if ("lastIndex" in object) decodeTail(object, bytes);
  else decodeRestorePoint(object, bytes);
}

/**
 * Returns the restore points whose defects matter: the newest one, and those that
 * no earlier restorable one continues to. An upload that takes effect after a
 * sweep leaves a point without its manifest, which is no loss.
 */
function findNeededPoints(
  chains: Catalog,
  restorable: Catalog,
): RestorePoint[] {
  const ranges = restorable.getRanges(Infinity);
  return chains.points.filter((point) =>
    point === chains.points.at(-1) ||
    !ranges.some(({ points: [first], lastIndex }) =>
      first!.key < point.key && point.validIndex <= lastIndex
    )
  );
}

/** Reports whether the manifest with this name needs a defective object. */
export function needsObject(manifestName: string, defect: Defect): boolean {
  return "lastManifest" in defect && defect.firstManifest <= manifestName &&
    manifestName <= defect.lastManifest;
}

/** Returns a test for the names of the manifests that need a defective object. */
function matchManifests(
  defects: readonly Defect[],
): (name: string) => boolean {
  // There are far fewer manifests than objects.
  const firstByLast = new Map<string, string>();
  for (const defect of defects) {
    if (!("lastManifest" in defect)) continue;
    const { firstManifest, lastManifest } = defect;
    const first = firstByLast.get(lastManifest) ?? firstManifest;
    firstByLast.set(
      lastManifest,
      first < firstManifest ? first : firstManifest,
    );
  }
  return (name) =>
    firstByLast.entries().some(([last, first]) =>
      first <= name && name <= last
    );
}

function toManifestDefect(key: string, error: ProglogError): Defect {
  const name = getObjectName(key);
  return {
    key,
    kind: error.code === "not_found" ? "missing" : "damaged",
    message: error.message,
    role: "manifest",
    firstManifest: name,
    lastManifest: name,
  };
}

function toReferenceDefect(
  { key, kind: role, sizeBytes, firstManifest, lastManifest }: Reference,
  listedBytes: number | undefined,
  error: ProglogError | undefined,
): Defect {
  const message = listedBytes === sizeBytes && error
    ? error.message
    : `Cannot read ${key}: it has ${listedBytes} bytes instead of ${sizeBytes}`;
  const defect = listedBytes === undefined
    ? describeMissing(key)
    : { key, kind: "damaged", message } as const;
  return { ...defect, role, firstManifest, lastManifest };
}

function describeMissing(key: string) {
  return {
    key,
    kind: "missing",
    message: `Cannot read ${key}: it does not exist`,
  } as const;
}

function addSource(
  sources: Map<string, BorrowedPacks>,
  { key, sizeBytes }: Reference,
): void {
  const [prefix, name] = [getPrefix(key), getObjectName(key)];
  const known = sources.get(prefix) ?? { sizeBytes: 0, lastName: name };
  sources.set(prefix, {
    sizeBytes: known.sizeBytes + sizeBytes,
    lastName: name > known.lastName ? name : known.lastName,
  });
}
