/**
 * Computes how long a suspect has to refute a suspicion. Each independent
 * confirmation shortens the timeout, down to a minimum (Lifeguard, section 4.2,
 * "dynamic suspicion timeouts").
 */

/** The timer of a suspected member. */
export interface Suspicion {
  readonly startedAtMs: number;
  /** Number of confirmations at which the timeout reaches `minMs`. */
  readonly expectedConfirmations: number;
  readonly minMs: number;
  readonly maxMs: number;
  /** The original accuser and the members that have confirmed the suspicion. */
  readonly accusers: Set<string>;
  /** The time at which the suspect is declared dead. */
  deadlineMs: number;
}

/** The timing parameters that determine the suspicion timeout. */
export interface SuspicionTimings {
  readonly suspicionMultiplier: number;
  readonly suspicionMaxMultiplier: number;
  readonly probeIntervalMs: number;
}

/** Starts a suspicion raised by `from` in a cluster of `memberCount` nodes. */
export function startSuspicion(
  timings: SuspicionTimings,
  input: { from: string; memberCount: number; nowMs: number },
): Suspicion {
  // Expect no confirmations if the cluster is too small to provide them.
  const expected = timings.suspicionMultiplier - 2;
  const expectedConfirmations = input.memberCount - 2 < expected ? 0 : expected;
  const minMs = suspicionMinMs(timings, input.memberCount);
  const maxMs = timings.suspicionMaxMultiplier * minMs;
  return {
    startedAtMs: input.nowMs,
    expectedConfirmations,
    minMs,
    maxMs,
    accusers: new Set([input.from]),
    deadlineMs: input.nowMs + (expectedConfirmations < 1 ? minMs : maxMs),
  };
}

/**
 * Adds a confirmation and shortens the deadline. Returns false if it is
 * redundant and need not be rebroadcast.
 */
export function confirmSuspicion(suspicion: Suspicion, from: string): boolean {
  const { accusers, expectedConfirmations } = suspicion;
  if (accusers.size > expectedConfirmations || accusers.has(from)) return false;
  accusers.add(from);
  suspicion.deadlineMs = suspicion.startedAtMs +
    suspicionTimeoutMs(suspicion, accusers.size - 1);
  return true;
}

/**
 * Returns the minimum suspicion timeout for a cluster of `memberCount` nodes.
 */
export function suspicionMinMs(
  timings: SuspicionTimings,
  memberCount: number,
): number {
  const scale = Math.max(1, Math.log10(Math.max(1, memberCount)));
  return timings.suspicionMultiplier * scale * timings.probeIntervalMs;
}

/**
 * Returns the timeout, measured from the start of the suspicion, after a number
 * of confirmations.
 */
export function suspicionTimeoutMs(
  suspicion: Pick<Suspicion, "expectedConfirmations" | "minMs" | "maxMs">,
  confirmations: number,
): number {
  const { expectedConfirmations, minMs, maxMs } = suspicion;
  if (expectedConfirmations < 1) return minMs;
  const progress = Math.log(confirmations + 1) /
    Math.log(expectedConfirmations + 1);
  return Math.max(minMs, Math.floor(maxMs - progress * (maxMs - minMs)));
}
