/**
 * Selects the input of a job for the pack worker. The worker receives only the
 * extents that the job may read, so the cost of a job does not depend on the size
 * of the manifest.
 */
import type { Logs } from "../../../cluster/logs/logs.ts";
import type { CompactionOptions } from "../../../pack/compaction/compactor.ts";
import {
  type Extent,
  isSameExtent,
  type Manifest,
  NO_EXTENTS,
  type Pack,
} from "../../../pack/manifest.ts";
import type { InputRow } from "./messages.ts";

/** Yields the input of a job that copies or salvages packs. */
export function* listPackInput(
  manifest: Manifest,
  packs: Iterable<Pack>,
): Generator<InputRow> {
  for (const pack of packs) {
    for (const extent of manifest.extentsOf(pack)) {
      yield { kind: "extent", extent };
    }
  }
}

/**
 * Yields the input of a compaction. It includes the extents of other logs that
 * share a pack with a compacted log, because packs are replaced entirely.
 */
export function* listCompactionInput(
  manifest: Manifest,
  { tasks, clock }: Pick<CompactionOptions, "tasks" | "clock">,
): Generator<InputRow | undefined> {
  const packs = new Map<string, Pack>();
  const agesMs = new Set<number>();
  for (const task of tasks) {
    const { logId } = task;
    const { extents = NO_EXTENTS, compaction: progress } =
      manifest.logs.get(logId) ?? {};
    yield { kind: "task", task };
    if (progress !== undefined) yield { kind: "progress", logId, progress };
    agesMs.add(task.lagMs).add(task.tombstoneAgeMs);
    for (const { pack } of extents) {
      packs.set(pack.name, pack);
      yield undefined;
    }
  }
  for (const ageMs of agesMs) {
    yield { kind: "cutoff", ageMs, cutoffMs: clock.getCutoffMs(ageMs) };
  }
  yield* listPackInput(manifest, packs.values());
}

/**
 * Yields the input of the check of `next`: the live extents that it replaces, and
 * its new extents. For a compacted log it yields all extents, because any of them
 * may hold the record that supersedes a removed one.
 */
export function* listCheckInput(
  { current, next, replaced, logs }: {
    readonly current: Manifest;
    readonly next: Manifest;
    readonly replaced: Iterable<readonly Extent[]>;
    readonly logs: Pick<Logs, "mayHaveGaps">;
  },
): Generator<InputRow | undefined> {
  for (const extents of replaced) {
    for (const extent of extents) yield { kind: "replaced", extent };
  }
  for (const log of current.tables.logs.diff(next.tables.logs)) {
    yield undefined;
    if (log.after === undefined) continue;
    const { logId, extents, compaction: progress } = log.after;
    if (progress !== undefined) yield { kind: "progress", logId, progress };
    const previous = log.before?.compaction;
    if (previous !== undefined) {
      yield { kind: "previous_progress", logId, progress: previous };
    }
    const omitted = logs.mayHaveGaps(logId) ? undefined : log.before?.extents;
    for (const { before, after } of (omitted ?? NO_EXTENTS).diff(extents)) {
      const isNew = after && !(before && isSameExtent(before, after));
      yield isNew ? { kind: "extent", extent: after } : undefined;
    }
  }
}
