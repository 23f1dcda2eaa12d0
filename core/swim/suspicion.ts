/**
 * Computes how long a suspect has to refute a suspicion. Each independent
 * confirmation shortens the timeout, down to a minimum (Lifeguard, section 4.2,
 * "dynamic suspicion timeouts").
 */

/** The timer of a suspected member. */
export interface Suspicion {
  readonly startedAtMs: number;
  /** Number of confirmations at which the timeout reaches `minMs`. */
  readonly confirmationsWanted: number;
  readonly minMs: number;
  readonly maxMs: number;
  /** The original accuser and the members that have confirmed the suspicion. */
  readonly accusers: Set<string>;
  /** The time at which the suspect is declared dead. */
  deadlineMs: number;
}

/** The timing parameters that determine the suspicion timeout. */
export interface SuspicionFigures {
  readonly suspicionMultiplier: number;
  readonly suspicionMaxMultiplier: number;
  readonly probeIntervalMs: number;
}

/** Starts a suspicion raised by `from` in a cluster of `members` nodes. */
export function startSuspicion(
  figures: SuspicionFigures,
  input: { from: string; members: number; nowMs: number },
): Suspicion {
  // Expect no confirmations if the cluster is too small to provide them.
  const wanted = figures.suspicionMultiplier - 2;
  const confirmationsWanted = input.members - 2 < wanted ? 0 : wanted;
  const minMs = suspicionMinMs(figures, input.members);
  const maxMs = figures.suspicionMaxMultiplier * minMs;
  return {
    startedAtMs: input.nowMs,
    confirmationsWanted,
    minMs,
    maxMs,
    accusers: new Set([input.from]),
    deadlineMs: input.nowMs + (confirmationsWanted < 1 ? minMs : maxMs),
  };
}

/**
 * Adds a confirmation and shortens the deadline. Returns false if it is
 * redundant and need not be rebroadcast.
 */
export function confirmSuspicion(suspicion: Suspicion, from: string): boolean {
  const { accusers, confirmationsWanted } = suspicion;
  if (accusers.size > confirmationsWanted || accusers.has(from)) return false;
  accusers.add(from);
  suspicion.deadlineMs = suspicion.startedAtMs +
    suspicionTimeoutMs(suspicion, accusers.size - 1);
  return true;
}

/** Returns the minimum suspicion timeout for a cluster of `members` nodes. */
export function suspicionMinMs(
  figures: SuspicionFigures,
  members: number,
): number {
  const scale = Math.max(1, Math.log10(Math.max(1, members)));
  return figures.suspicionMultiplier * scale * figures.probeIntervalMs;
}

/**
 * Returns the timeout, measured from the start of the suspicion, after a number
 * of confirmations.
 */
export function suspicionTimeoutMs(
  suspicion: Pick<Suspicion, "confirmationsWanted" | "minMs" | "maxMs">,
  confirmations: number,
): number {
  const { confirmationsWanted, minMs, maxMs } = suspicion;
  if (confirmationsWanted < 1) return minMs;
  const progress = Math.log(confirmations + 1) /
    Math.log(confirmationsWanted + 1);
  return Math.max(minMs, Math.floor(maxMs - progress * (maxMs - minMs)));
}
