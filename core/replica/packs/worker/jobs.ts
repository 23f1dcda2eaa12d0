/** The jobs of the pack worker: writing packs, and checking a manifest. */
import { assert, unreachable } from "../../../assert.ts";
import {
  type CompactionResult,
  type CompactionTask,
  type CompactionTimes,
  compactLogs,
} from "../../../pack/compaction/compactor.ts";
import { checkCoverage } from "../../../pack/coverage.ts";
import { getKeyBytes } from "../../../pack/limits.ts";
import { type Extent, Manifest } from "../../../pack/manifest.ts";
import { ManifestEditor } from "../../../pack/manifest_editor.ts";
import { LOCAL } from "../../../pack/names.ts";
import type { PackWriter } from "../../../pack/pack_writer.ts";
import { rewritePacks } from "../../../pack/rewrite.ts";
import { RunSorter } from "../../../pack/run_sorter.ts";
import { salvagePacks, type SalvageResult } from "../../../pack/salvage.ts";
import type { JobContext } from "./job_context.ts";
import type { JobSpec, OutputRow, RewriteSpec } from "./messages.ts";

/** The input of a job. Its manifests are the excerpts that job_input.ts selects. */
interface JobInput {
  readonly manifest: Manifest;
  readonly replaced: Manifest;
  readonly tasks: readonly CompactionTask[];
  /** The results of `CompactionTimes.getCutoffMs`, by age. */
  readonly cutoffsMs: ReadonlyMap<number, number>;
}

type RewriteResult = Partial<CompactionResult & SalvageResult>;

/** Runs a job. */
export async function runJob(spec: JobSpec, job: JobContext): Promise<void> {
  if (spec.kind === "check") return await check(spec.manifestName, job);
  const writer = job.createWriter();
  let sorter: RunSorter | undefined;
  for await (const runs of job.scanEntries()) {
    sorter ??= new RunSorter(writer, job.limits.sortBytes, job.buffers);
    await sorter.add(runs);
  }
  await sorter?.finish();
  const result = spec.rewrite && await rewrite(spec.rewrite, job, writer);
  await job.finish(listOutput(await writer.finish(), result));
}

async function check(manifestName: string, job: JobContext): Promise<void> {
  const { manifest, replaced } = await loadInput(job, manifestName);
  await checkCoverage({
    current: replaced,
    next: manifest,
    scanEntries: () => job.scanEntries(),
    starts: job,
    keepsBatch: job.keepsBatch,
    memoryBytes: getKeyBytes(job.limits),
    scratch: job.scratch,
    reader: job.createReader(),
    pause: job.pause,
  });
}

async function rewrite(
  spec: RewriteSpec,
  job: JobContext,
  writer: PackWriter,
): Promise<RewriteResult> {
  const { manifest, tasks, cutoffsMs } = await loadInput(job);
  const reader = job.createReader();
  const context = { manifest, starts: job, reader, writer, pause: job.pause };
  const packs = new Set(manifest.packs.values());
  switch (spec.kind) {
    case "copy":
      return { removed: await rewritePacks(packs, context) };
    case "compact": {
      // The keys need the memory of the sort buffer.
      job.buffers.clear();
      const clock = await createCompactionClock(job, cutoffsMs);
      const { scratch } = job;
      return await compactLogs({ ...spec, tasks, clock, scratch }, context);
    }
    case "salvage": {
      const { logId, peerCount: length } = spec;
      const peers = Array.from({ length }, (_, n) => job.createReader(n));
      const { name } = await job.call("nextIdentity", []);
      return await salvagePacks({
        packs,
        logId,
        getReaders: ({ home }) =>
          home === LOCAL ? [reader, ...peers] : [reader],
        nextName: () => name,
      }, context);
    }
    default:
      return unreachable(spec);
  }
}

async function loadInput(job: JobContext, name = ""): Promise<JobInput> {
  const [manifest, replaced] = [new ManifestEditor(), new ManifestEditor()];
  const tasks: CompactionTask[] = [];
  const cutoffsMs = new Map<number, number>();
  for await (const row of job.readInput()) {
    if (row.kind === "extent") manifest.add(row.extent);
    else if (row.kind === "replaced") replaced.add(row.extent);
    else if (row.kind === "task") tasks.push(row.task);
    else if (row.kind === "cutoff") cutoffsMs.set(row.ageMs, row.cutoffMs);
    else if (row.kind === "previous_progress") {
      replaced.setProgress(row.logId, row.progress);
    } else manifest.setProgress(row.logId, row.progress);
  }
  return {
    manifest: await manifest.finish(new Manifest({ name }), job.pause),
    replaced: await replaced.finish(new Manifest(), job.pause),
    tasks,
    cutoffsMs,
  };
}

/**
 * Returns a clock whose cutoffs are no later, and whose stamps are no earlier,
 * than those of the host. Both errors only keep records longer.
 */
async function createCompactionClock(
  { environment: { clock }, call }: JobContext,
  cutoffsMs: JobInput["cutoffsMs"],
): Promise<CompactionTimes> {
  const requestedAtMs = clock.monotonicMs();
  const stampMs = await call("getStampMs", []);
  return {
    getCutoffMs(ageMs) {
      assert(cutoffsMs.has(ageMs), "The input lacks the cutoff of an age");
      return cutoffsMs.get(ageMs)!;
    },
    getStampMs: () => stampMs + clock.monotonicMs() - requestedAtMs,
  };
}

function* listOutput(
  added: readonly Extent[],
  { removed, compactions, lost }: RewriteResult = {},
): Generator<OutputRow> {
  for (const extent of added) yield { kind: "added", extent };
  for (const extent of removed ?? []) yield { kind: "removed", extent };
  for (const range of lost ?? []) yield { kind: "lost", range };
  for (const [logId, progress] of compactions ?? []) {
    yield { kind: "progress", logId, progress };
  }
}
