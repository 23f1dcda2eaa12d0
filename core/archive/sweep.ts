/**
 * Chooses the objects of a cluster that no restore needs any more.
 *
 * A sweep has an anchor: the newest restore point that the leader knows. These
 * rules keep a sweep safe even if its leader has been replaced or a request takes
 * effect late:
 *
 * 1. It deletes only restore points before the anchor, so the newest one stays.
 * 2. It deletes only packs and manifests that are older than the published manifest
 *    or that can no longer be published, and that no kept manifest needs.
 * 3. It keeps every manifest from that of the oldest kept restore point on, because
 *    a restored cluster replays the entries that publish them.
 * 4. It deletes only entries up to the anchor's `endIndex`, or copies of
 *    entries. No later restore point has a lower `endIndex`.
 * 5. It deletes nothing outside the cluster's own prefix.
 *
 * The clock decides only how much history is kept.
 */
import { ProglogError } from "../errors.ts";
import type { Term } from "../ids.ts";
import { getNameTerm, isPackName } from "../pack/names.ts";
import type { Pause } from "../pack/run.ts";
import type { ClusterArchive } from "./catalog.ts";
import type { ReferenceIndex } from "./manifests.ts";
import {
  getObjectName,
  isObjectError,
  type ListedObject,
  receiptKey,
  type RestorePoint,
  type Tail,
} from "./objects.ts";
import type { Survey } from "./survey.ts";

/** The input of `planSweep`. */
export interface SweepInput extends ClusterArchive {
  /** A survey that included the published manifest, and its references. */
  readonly survey: Survey;
  readonly references: ReferenceIndex;
  /** The anchor. It must have been in the archive before the survey began. */
  readonly anchor: RestorePoint;
  /** The name of the last published manifest when the survey began. */
  readonly publishedName: string;
  /** The term before which no job can be published any more. */
  readonly term: Term;
  /** The current time, without jumps ahead. */
  readonly nowMs: number;
  /** How long the archive must keep history. */
  readonly keepMs: number;
  readonly pause: Pause;
}

/** The deletions of one sweep. */
export interface SweepPlan {
  /** The keys of the expired restore points. */
  readonly expiredPoints: ReadonlySet<string>;
  /** Lists of keys, to be deleted in this order. An object follows its referrers. */
  readonly phases: readonly (readonly string[])[];
}

/**
 * Plans a sweep. Rejects with `corrupt` if the anchor lacks its entries or its
 * manifest, which the leader can upload again. A lost pack does not stop a sweep.
 */
export async function planSweep(input: SweepInput): Promise<SweepPlan> {
  const { survey: { listing, chains }, anchor } = input;
  const kept = selectKeptPoints(input);
  const keptKeys = new Set(kept.map(({ key }) => key));
  const endIndexMin = kept.reduce(
    (min, { endIndex }) => Math.min(min, endIndex),
    anchor.endIndex,
  );
  const neededTails = new Set(chains.tails.map(({ key }) => key));
  const isExpired = (object: Tail | RestorePoint): boolean =>
    "lastIndex" in object
      ? object.lastIndex <= endIndexMin ||
        (!neededTails.has(object.key) && chains.covers(object))
      : object.key < anchor.key && !keptKeys.has(object.key);
  const toKeys = (objects: readonly ListedObject[]) =>
    objects.map(({ key }) => key);
  const expiredPoints = toKeys(listing.points.filter(isExpired));
  return {
    expiredPoints: new Set(expiredPoints),
    phases: [
      [...listing.receipts.values().filter(isExpired).map(receiptKey)],
      expiredPoints,
      ...await findUnreferenced(input, kept),
      toKeys(listing.tails.filter(isExpired)),
    ],
  };
}

/**
 * Returns the restore points to keep: the newest one from which the oldest time to
 * keep can be restored, and all later ones. A point before the anchor is not kept
 * if it lacks its manifest, as it does if its upload took effect after a sweep.
 */
function selectKeptPoints(
  { survey: { chains, lacksManifest }, anchor, nowMs, keepMs }: SweepInput,
): RestorePoint[] {
  const isComplete = (point: RestorePoint): boolean =>
    !lacksManifest(point.manifestName);
  const fail = (what: string): never => {
    throw new ProglogError(
      "corrupt",
      `Cannot delete expired objects: the archive lacks ${what}`,
    );
  };
  if (!chains.points.some(({ key }) => key === anchor.key)) fail(anchor.key);
  const lastIndex = chains.findEnd(anchor.endIndex);
  if (lastIndex < anchor.validIndex) fail(`entry ${lastIndex + 1}`);
  if (!isComplete(anchor)) fail(`manifest ${anchor.manifestName}`);
  const points = chains.points.filter((point) =>
    point.key >= anchor.key || isComplete(point)
  );
  let [firstKept, latestMs] = [0, 0];
  for (const [n, { key, timeMs }] of points.entries()) {
    if (key > anchor.key || timeMs > nowMs) continue;
    // A point is not older than its predecessors, even if its clock was behind.
    latestMs = Math.max(latestMs, timeMs);
    if (latestMs <= nowMs - keepMs) firstKept = n;
  }
  return points.slice(firstKept);
}

/** Returns the keys of the manifests, the parts and the packs that are not needed. */
async function findUnreferenced(
  input: SweepInput,
  kept: readonly RestorePoint[],
): Promise<string[][]> {
  const { survey: { objects }, references, publishedName, term, pause } = input;
  const [oldestName = ""] = kept.map(({ manifestName }) => manifestName).sort();
  const list = (folder: string) =>
    objects.list(`${input.clusterId}/${folder}/`);
  for (const { key } of await list("manifests")) {
    const name = getObjectName(key);
    if (!isPackName(name) || name < oldestName || name > publishedName) {
      continue;
    }
    // No restore can use a manifest that cannot be read.
    await references.read(input.store, name, pause).catch((error) => {
      if (!isObjectError(error)) throw error;
    });
  }
  const phases: string[][] = [];
  for (const folder of ["manifests", "parts", "packs"]) {
    const keys: string[] = [];
    for (const { key } of await list(folder)) {
      await pause();
      const name = getObjectName(key);
      if (!isPackName(name)) continue;
      const mayBePublished = name >= publishedName && getNameTerm(name) >= term;
      const lastManifest = references.get(key)?.lastManifest;
      const isNeeded = lastManifest !== undefined && lastManifest >= oldestName;
      if (!mayBePublished && !isNeeded) keys.push(key);
    }
    phases.push(keys);
  }
  return phases;
}
