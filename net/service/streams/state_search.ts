/**
 * Searches the records of a stream for its append state, and for the
 * idempotency tokens of its appends.
 */
import {
  backwardSteps,
  type OffsetRange,
  type RecordReader,
  visitStateHeaders,
} from "../../../core/cluster/streams/state_headers.ts";
import type { LogInfo } from "../logs/log_info.ts";
import {
  type AppendState,
  decodeState,
  INITIAL_STATE,
} from "./append_state.ts";
import { findContentType, LABELS, parseNumericLabel } from "./stream_labels.ts";

/** The state that a stream had when its log ended at `end`. */
export interface KnownState {
  readonly end: number;
  readonly state: AppendState;
}

/**
 * Returns the append state at the end of a log. It reads only the records after
 * `known.end`. The result may be a delta.
 */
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
  // The record that closed the stream may have been deleted, so fall back to
  // the label.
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
  range: OffsetRange,
): Promise<AppendState | undefined> {
  for (const step of backwardSteps(range)) {
    let last: AppendState | undefined;
    await visitStates(read, step, (state) => last = state);
    if (last !== undefined) return last;
  }
  return undefined;
}

/**
 * Reports whether no record in a range has an append state. It returns false if
 * part of the range has been deleted.
 */
export async function isStateless(
  read: RecordReader,
  range: OffsetRange,
): Promise<boolean> {
  for (const step of backwardSteps(range)) {
    let hasState = false;
    const isComplete = await visitStates(read, step, () => hasState = true);
    if (hasState || !isComplete) return false;
  }
  return true;
}

/**
 * Returns the end offset of each append in `wanted` that is stored in a range,
 * by token, or undefined if part of the range has been deleted.
 */
export async function findTokens(
  read: RecordReader,
  range: OffsetRange,
  wanted: ReadonlySet<string>,
): Promise<ReadonlyMap<string, number> | undefined> {
  const found = new Map<string, number>();
  const isComplete = await visitStates(read, range, ({ tokens = [] }, end) => {
    for (const { token, laterCount } of tokens) {
      if (wanted.has(token)) found.set(token, end - laterCount);
    }
  });
  return isComplete ? found : undefined;
}

/**
 * Calls `visit` for each state in a range, in order, with the offset after its
 * record. Returns false if it stopped early because the log was trimmed or
 * replaced.
 */
function visitStates(
  read: RecordReader,
  range: OffsetRange,
  visit: (state: AppendState, end: number) => void,
): Promise<boolean> {
  return visitStateHeaders(read, range, ({ value, offset }) => {
    const state = decodeState(value);
    if (state !== undefined) visit(state, offset + 1);
  });
}
