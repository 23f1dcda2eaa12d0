/**
 * Defines the abort marker, the run that stands for aborted records in a pack.
 * Their offsets become a gap, but an extent cannot end in a gap. The marker is an
 * empty record at the last aborted offset, and no reader returns it.
 */
import { clipRun, type OffsetRange, type Run } from "./run.ts";

/** The overhead that identifies a marker. It is permanent, and no entry has it. */
export const MARKER_OVERHEAD_BYTES = 1;
/** An encoded record without fields. */
export const EMPTY_RECORD: Uint8Array = Uint8Array.of(0x5a, 0);

/** Reports whether a run stands for aborted records. */
export function isAbortMarker({ overheadBytes }: Run): boolean {
  return overheadBytes === MARKER_OVERHEAD_BYTES;
}

/**
 * Yields the parts of a run, with a marker in place of each aborted range. The
 * ranges must be in ascending order, and within the run's records.
 */
export function* replaceAborted(
  run: Run,
  aborted: readonly OffsetRange[],
): Generator<Run> {
  let rest: Run | undefined = run;
  for (const { fromOffset, endOffset } of aborted) {
    const before = clipRun(rest!, { fromOffset: 0, endOffset: fromOffset });
    if (before !== undefined) yield before;
    yield {
      ...run,
      fromOffset: before === undefined ? rest!.fromOffset : fromOffset,
      baseOffset: endOffset - 1,
      count: 1,
      overheadBytes: MARKER_OVERHEAD_BYTES,
      records: EMPTY_RECORD,
    };
    rest = clipRun(rest!, { fromOffset: endOffset, endOffset: Infinity });
  }
  if (rest !== undefined) yield rest;
}

/**
 * Yields the runs of a log without the markers that another run follows, so that
 * markers do not accumulate. The gap of that run takes over their offsets.
 */
export function* dropInnerMarkers(runs: Iterable<Run>): Generator<Run> {
  let marker: Run | undefined;
  for (let run of runs) {
    if (marker?.baseOffset === run.fromOffset - 1) {
      run = { ...run, fromOffset: marker.fromOffset };
    } else if (marker !== undefined) yield marker;
    marker = isAbortMarker(run) ? run : undefined;
    if (marker === undefined) yield run;
  }
  if (marker !== undefined) yield marker;
}
