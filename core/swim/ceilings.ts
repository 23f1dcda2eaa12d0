/**
 * Computes upper limits for incarnations and Lamport times. These counters only
 * increase and the highest value wins, so a forged maximum could never be
 * overridden. Values above a ceiling that rises with the wall clock are
 * therefore rejected. The ceiling is roughly the same on all nodes, regardless
 * of when they started. It is slightly higher for alive claims, so any accepted
 * accusation (a suspect or dead claim) can be refuted immediately.
 */

/**
 * The time from which the ceilings rise: 2020-01-01, which predates every
 * proglog cluster.
 */
const EPOCH_MS = 1_577_836_800_000;
/**
 * The minimum ceiling, for nodes whose clock is before or shortly after the
 * epoch.
 */
const CEILING_MIN = 2 ** 20;
/**
 * The margin added to a ceiling. It allows for clock skew, and for a
 * refutation, whose incarnation is one higher than that of the accusation.
 */
const SKEW_ALLOWANCE_MS = 60_000;

/**
 * Returns the highest acceptable incarnation. It rises by one per second, so it
 * fits in 32 bits for 136 years.
 */
export function incarnationMax(
  wallMs: number,
  claimKind: "alive" | "accusation",
): number {
  const allowanceMs = claimKind === "alive" ? SKEW_ALLOWANCE_MS : 0;
  const seconds = Math.floor((wallMs + allowanceMs - EPOCH_MS) / 1_000);
  return Math.max(CEILING_MIN + allowanceMs / 1_000, seconds);
}

/**
 * Returns the highest acceptable Lamport time. It rises by one per millisecond
 * and stays far below 2^53.
 */
export function lamportMax(wallMs: number): number {
  return Math.max(
    CEILING_MIN,
    Math.floor(wallMs + SKEW_ALLOWANCE_MS - EPOCH_MS),
  );
}
