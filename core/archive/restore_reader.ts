/**
 * Reads the objects of a restore, and falls back on other copies if one is missing
 * or damaged. A dry run is the same read with nowhere to write. It reads no packs.
 */
import type { AppliedState } from "../cluster/applied_state.ts";
import type { ProglogError } from "../errors.ts";
import type { Entry } from "../log/entry.ts";
import type { EncodedManifest } from "../pack/manifest_codec.ts";
import { NO_PAUSE } from "../pack/run.ts";
import type { ArchiveReader, ClusterArchive } from "./catalog.ts";
import { readManifest } from "./manifests.ts";
import {
  decodeRestorePoint,
  decodeTail,
  isObjectError,
  type RestorePoint,
  type Tail,
} from "./objects.ts";
import { explainDamage, notRestorableError } from "./restore_errors.ts";
import {
  planRestore,
  RestoreCut,
  type RestorePlan,
  type RestoreTarget,
} from "./restore_plan.ts";
import { type Survey, Surveyor } from "./survey.ts";
import type { ArchiveProgress } from "./types.ts";

/** The limits on the tail objects that are downloaded ahead. */
const PREFETCH_MAX = { count: 16, bytes: 32 * 1024 * 1024 };
/** Maximum number of plans that are tried. A running cluster can outdate each one. */
const ATTEMPTS_MAX = 32;

/** The options of `readRestore`. */
export interface RestoreReadOptions extends ClusterArchive {
  readonly target: RestoreTarget;
  /** The current time, by which wrong timestamps are recognized. */
  readonly nowMs: number;
  /** Whether to restore even if packs are missing. Reading their records fails. */
  readonly allowMissingPacks?: boolean | undefined;
  readonly onProgress?: (progress: ArchiveProgress) => void;
  /** Called with the snapshot from which each attempt starts. */
  readonly onStart?: (state: AppliedState) => void;
  /** Called with each entry after that snapshot. */
  readonly onEntry?: (entry: Entry) => void;
  /** Called for a missing or damaged object, before others are tried instead. */
  readonly onDamage?: (error: ProglogError) => void;
}

/** The destination of a restore. */
export interface RestoreSink {
  /** Starts an attempt from a snapshot, and discards any earlier one. */
  start(state: AppliedState): Promise<void>;
  /** Adds the next entries. */
  append(entries: readonly Entry[]): Promise<void>;
  /**
   * Called with the manifest once all entries have been read. If it resolves to the
   * error of an object that has disappeared, the restore is planned again.
   */
  finish(
    point: RestorePoint,
    manifest: EncodedManifest,
  ): Promise<ProglogError | undefined>;
}

/** The state that a restore has read. */
export interface RestoreRead {
  readonly plan: RestorePlan;
  /** The survey on which the plan was made. It is complete if there was no sink. */
  readonly survey: Survey;
  readonly manifest: EncodedManifest | undefined;
  /** The last entry that was restored. */
  readonly lastIndex: number;
  /** The time up to which the cluster is known to be restored. */
  readonly timeMs: number;
}

/** A missing or damaged object, without which another plan may succeed. */
interface Damage {
  /** The key of the object, unless a new survey will find out by itself. */
  readonly key?: string;
  readonly error: ProglogError;
}

/**
 * Reads a state into a sink, or only checks that it can be read. Rejects with
 * `corrupt` or `not_found`, naming the times that can be restored, if the archive
 * lacks the state.
 */
export async function readRestore(
  options: RestoreReadOptions,
  sink?: RestoreSink,
): Promise<RestoreRead> {
  const { store, clusterId, target, allowMissingPacks, onDamage } = options;
  const surveyor = new Surveyor(clusterId);
  const common = { store, allowMissingPacks, pause: NO_PAUSE };
  // Reading all manifests takes time, and the first plan usually succeeds.
  let survey = await surveyor.run(
    sink === undefined ? common : {
      ...common,
      selectPoint: (chains) => planRestore(chains, target)?.point,
    },
  );
  if (
    sink !== undefined && planRestore(survey.restorable, target) === undefined
  ) {
    survey = await surveyor.run(common);
  }
  for (let attempt = 1;; attempt++) {
    const plan = planRestore(survey.restorable, target);
    if (plan === undefined) {
      throw notRestorableError(survey, target, options.nowMs);
    }
    const avoided = explainDamage(survey, target);
    if (avoided !== undefined) onDamage?.(avoided);
    const result = await readPlan(plan, options, sink);
    if (!("error" in result)) return { ...result, plan, survey };
    if (attempt === ATTEMPTS_MAX) throw result.error;
    onDamage?.(result.error);
    if (result.key !== undefined) {
      surveyor.markDamaged(result.key, result.error);
    }
    survey = await surveyor.run(common);
  }
}

async function readPlan(
  plan: RestorePlan,
  options: RestoreReadOptions,
  sink: RestoreSink | undefined,
): Promise<Omit<RestoreRead, "plan" | "survey"> | Damage> {
  const { store, target, onProgress, onStart, onEntry } = options;
  const { point, tails } = plan;
  const start = await readStart(plan, options).catch((error) => {
    if (!isObjectError(error)) throw error;
    return { key: point.key, error };
  });
  if ("error" in start) return start;
  const cut = new RestoreCut(plan, target);
  onStart?.(start.state);
  await sink?.start(start.state);
  const pointEntries = cut.select(start.entries);
  for (const entry of pointEntries) onEntry?.(entry);
  await sink?.append(pointEntries);
  const totalBytes = tails.reduce((sum, tail) => sum + tail.sizeBytes, 0);
  const total = { totalObjects: tails.length, totalBytes };
  let [doneObjects, doneBytes] = [0, 0];
  for await (const download of downloadTails(store, tails)) {
    const { key, sizeBytes } = download.tail;
    if ("error" in download) {
      if (!isObjectError(download.error)) throw download.error;
      return { key, error: download.error };
    }
    const entries = cut.select(download.entries);
    for (const entry of entries) onEntry?.(entry);
    await sink?.append(entries);
    doneObjects += 1;
    doneBytes += sizeBytes;
    onProgress?.({ ...total, doneObjects, doneBytes });
  }
  const end = cut.finish();
  const { manifest } = start;
  const error = manifest && await sink?.finish(point, manifest);
  return error ? { error } : { ...end, manifest };
}

/** Reads the restore point of a plan, and its manifest. */
async function readStart({ point }: RestorePlan, archive: ClusterArchive) {
  const { key, baseIndex, endIndex, manifestName } = point;
  const bytes = await archive.store.get(key);
  const { state, entries } = decodeRestorePoint(point, bytes);
  const manifest = manifestName === ""
    ? undefined
    : await readManifest(archive, manifestName, NO_PAUSE);
  const range = { key, firstIndex: baseIndex + 1, lastIndex: endIndex };
  return { state, manifest, entries: decodeTail(range, entries) };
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
