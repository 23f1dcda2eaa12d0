/**
 * Defines the trusted time: the wall clock without its recent forward jumps, which
 * would make records look old and delete them irreversibly. A jump is any advance
 * that no monotonic clock has measured, so it includes the time for which all nodes
 * were down. It stays pending for a day. A shorter age limit accepts it once that
 * limit has passed, because the earlier records have expired by then anyway.
 */
import { type Layout, list, struct, varint } from "../bytes/layout.ts";
import { DAY_MS } from "../timing/time.ts";

/** The measured time after which a jump is accepted as correct. */
export const JUMP_ACCEPTED_AFTER_MS = DAY_MS;
/** The largest jump that is accepted immediately, unless half the age limit is smaller. */
const TOLERATED_JUMP_MAX_MS = DAY_MS;
/** The largest step that counts as a routine correction of the clock. */
const ROUTINE_CORRECTION_MAX_MS = 1_000;
/** Maximum number of pending jumps in each direction. Further ones are merged. */
const JUMPS_MAX = 8;

/** A step of the wall clock that has not been accepted yet. */
export interface ClockJump {
  readonly sizeMs: number;
  /** The time that monotonic clocks have measured since the jump. */
  readonly elapsedMs: number;
}

/** A reading of the wall clock and its pending jumps, oldest first. All numbers are integers. */
export interface ClockState {
  readonly wallMs: number;
  readonly forward: readonly ClockJump[];
  readonly backward: readonly ClockJump[];
}

const JUMPS = list(struct({ sizeMs: varint, elapsedMs: varint }));

/** The layout of a `ClockState`. It is permanent. */
export const CLOCK_STATE: Layout<ClockState> = struct({
  wallMs: varint,
  forward: JUMPS,
  backward: JUMPS,
});

/** Returns the state of a clock whose reading is trusted. */
export function createClockState(wallMs: number): ClockState {
  return { wallMs, forward: [], backward: [] };
}

/** Returns the state after a new reading, which was taken `elapsedMs` after the last one. */
export function advanceClock(
  state: ClockState,
  { wallMs, elapsedMs }: {
    readonly wallMs: number;
    readonly elapsedMs: number;
  },
): ClockState {
  const forward = ageJumps(state.forward, elapsedMs);
  const backward = ageJumps(state.backward, elapsedMs);
  const stepMs = wallMs - state.wallMs - elapsedMs;
  if (Math.abs(stepMs) <= ROUTINE_CORRECTION_MAX_MS) {
    return { wallMs, forward, backward };
  }
  // The correction of a backward jump is a forward jump too, because it ages
  // everything that was stamped in between. The backward jump stays pending, so that
  // its repetition does not look like a return to the right time.
  return stepMs > 0
    ? { wallMs, forward: addJump(forward, stepMs), backward }
    : {
      wallMs,
      forward: revertJumps(forward, -stepMs),
      backward: addJump(backward, -stepMs - sumJumps(forward)),
    };
}

/** Returns a state in which all time after `timeMs` is a pending jump. */
export function distrustAfter(state: ClockState, timeMs: number): ClockState {
  const sizeMs = state.wallMs - sumJumps(state.forward) - timeMs;
  return { ...state, forward: addJump(state.forward, sizeMs) };
}

/** Returns the time against which an age limit is evaluated. */
export function getTrustedTimeMs(state: ClockState, ageMaxMs: number): number {
  const ignoredMs = sumJumps(
    state.forward.filter(({ elapsedMs }) => elapsedMs < ageMaxMs),
  );
  const toleratedMs = Math.min(TOLERATED_JUMP_MAX_MS, ageMaxMs / 2);
  return state.wallMs - (ignoredMs > toleratedMs ? ignoredMs : 0);
}

/**
 * Returns an upper bound on the time: the wall clock without its uncorrected backward
 * jumps. Replicas apply this formula, so it is permanent.
 */
export function getLatestTimeMs(
  { wallMs, forward, backward }: ClockState,
): number {
  return wallMs + Math.max(0, sumJumps(backward) - sumJumps(forward));
}

/**
 * Returns the time after which an append time counts as wrong. Replicas apply this
 * formula, so it is permanent.
 */
export function getAppendTimeLimitMs({ wallMs, backward }: ClockState): number {
  return wallMs + sumJumps(backward);
}

/** Returns the total size of jumps. */
export function sumJumps(jumps: readonly ClockJump[]): number {
  return jumps.reduce((sum, { sizeMs }) => sum + sizeMs, 0);
}

/** Returns the jumps that are still pending after `byMs`. */
function ageJumps(
  jumps: readonly ClockJump[],
  byMs: number,
): readonly ClockJump[] {
  if (jumps.length === 0 || byMs === 0) return jumps;
  return jumps
    .map(({ sizeMs, elapsedMs }) => ({ sizeMs, elapsedMs: elapsedMs + byMs }))
    .filter(({ elapsedMs }) => elapsedMs < JUMP_ACCEPTED_AFTER_MS);
}

/**
 * Appends a jump unless it is routine. If there are too many, the smallest is
 * merged into its successor, which only delays its acceptance.
 */
function addJump(
  earlier: readonly ClockJump[],
  sizeMs: number,
): readonly ClockJump[] {
  if (sizeMs <= ROUTINE_CORRECTION_MAX_MS) return earlier;
  const jumps = [...earlier, { sizeMs, elapsedMs: 0 }];
  if (jumps.length <= JUMPS_MAX) return jumps;
  const sizes = earlier.map((jump) => jump.sizeMs);
  const smallest = sizes.indexOf(Math.min(...sizes));
  return jumps.toSpliced(smallest, 2, {
    sizeMs: sumJumps(jumps.slice(smallest, smallest + 2)),
    elapsedMs: jumps[smallest + 1]!.elapsedMs,
  });
}

/** Subtracts a step in the opposite direction from the newest jumps. */
function revertJumps(jumps: readonly ClockJump[], byMs: number): ClockJump[] {
  const kept: ClockJump[] = [];
  let remainingMs = sumJumps(jumps) - byMs;
  for (const { sizeMs, elapsedMs } of jumps) {
    if (remainingMs <= ROUTINE_CORRECTION_MAX_MS) break;
    kept.push({ sizeMs: Math.min(sizeMs, remainingMs), elapsedMs });
    remainingMs -= sizeMs;
  }
  return kept;
}
