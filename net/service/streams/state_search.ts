/** Finds the append state of a stream, and the tokens of its appends, in its records. */
import { decodeRecords } from "../../../core/log/record_walk.ts";
import type { LogInfo } from "../logs/log_info.ts";
import { type AppendState, findState, INITIAL_STATE } from "./append_state.ts";
import { findContentType, LABELS, parseNumericLabel } from "./stream_labels.ts";

/** The size of one read. */
const READ_BYTES = 256 * 1024;
/**
 * The factor by which each step of the backward search grows. The first step reads one
 * record.
 */
const STEP_GROWTH = 16;

/** The offsets from `from` up to, but not including, `end`. */
export interface OffsetRange {
  readonly from: number;
  readonly end: number;
}

/**
 * Returns committed, encoded records from `from` on, possibly beyond `end`. The result
 * is empty if the log has no record at `from`.
 */
export type RecordReader = (
  range: OffsetRange & { readonly bytesMax: number },
) => Promise<Uint8Array>;

/** The state that a stream had when its log ended at `end`. */
export interface KnownState {
  readonly end: number;
  readonly state: AppendState;
}

/** Returns the append state at the end of a log. It reads only what follows `known`. */
export async function readState(
  log: LogInfo,
  read: RecordReader,
  known: KnownState | undefined,
): Promise<AppendState> {
  if (findContentType(log) === undefined) return INITIAL_STATE;
  const end = log.nextOffset;
  if (known?.end === end) return known.state;
  const from = Math.max(
    log.lowestOffset,
    parseNumericLabel(log, LABELS.from) ?? 0,
    known?.end ?? 0,
  );
  const found = await searchBackward(read, { from, end });
  if (found !== undefined) return found;
  // The closing record may have been deleted since the state was known.
  const state = known?.state ?? INITIAL_STATE;
  const closedAt = state.closedAt ?? parseNumericLabel(log, LABELS.closed);
  return { ...state, closedAt };
}

/**
 * Returns the latest append state in a range. It is in the last record unless a gRPC
 * client has appended since.
 */
async function searchBackward(
  read: RecordReader,
  { from, end }: OffsetRange,
): Promise<AppendState | undefined> {
  let stepEnd = end;
  for (let step = 1; stepEnd > from; step *= STEP_GROWTH) {
    const range = { from: Math.max(from, stepEnd - step), end: stepEnd };
    let last: AppendState | undefined;
    await visitStates(read, range, (state) => last = state);
    if (last !== undefined) return last;
    stepEnd = range.from;
  }
  return undefined;
}

/**
 * Returns those of the `wanted` tokens that are stored in a range, or undefined if a
 * part of the range has been deleted.
 */
export async function findTokens(
  read: RecordReader,
  range: OffsetRange,
  wanted: ReadonlySet<string>,
): Promise<ReadonlySet<string> | undefined> {
  const found = new Set<string>();
  const isComplete = await visitStates(read, range, ({ tokens = [] }) => {
    for (const token of tokens) if (wanted.has(token)) found.add(token);
  });
  return isComplete ? found : undefined;
}

/**
 * Calls `visit` for each state in a range, in order. Returns false if it stopped early
 * because the log was trimmed or replaced.
 */
async function visitStates(
  read: RecordReader,
  { from, end }: OffsetRange,
  visit: (state: AppendState) => void,
): Promise<boolean> {
  for (let at = from; at < end;) {
    const bytes = await read({ from: at, end, bytesMax: READ_BYTES });
    if (bytes.length === 0) return false;
    const records = decodeRecords(bytes).slice(0, end - at);
    for (const { headers } of records) {
      const state = findState(headers);
      if (state !== undefined) visit(state);
    }
    at += records.length;
  }
  return true;
}
