/**
 * Exponential backoff with jitter. Jitter keeps clients that lost the same
 * server from retrying at the same moment.
 */
import type { Random } from "../env.ts";

/** The parameters of a backoff schedule. */
export interface Backoff {
  /** The delay before the first retry. It doubles with each attempt. */
  readonly initialMs: number;
  /** The maximum delay. */
  readonly maxMs: number;
  /**
   * The fraction of the delay that is randomized, from 0 (none) to 1 (full
   * jitter).
   */
  readonly jitterFraction: number;
}

/** Returns the delay before the next retry. `attempt` starts at 0. */
export function backoffMs(
  attempt: number,
  random: Random,
  { initialMs, maxMs, jitterFraction }: Backoff,
): number {
  const ceilingMs = Math.min(maxMs, initialMs * 2 ** attempt);
  const fraction = random.nextU32() / 2 ** 32;
  return ceilingMs * (1 - jitterFraction + jitterFraction * fraction);
}
