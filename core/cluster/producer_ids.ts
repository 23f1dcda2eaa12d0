/**
 * Issues the IDs of idempotent producers. Any node can issue one without
 * replicated state. The layout is permanent:
 * ```
 * 0 (1 bit) | second of issue (32 bits) | random (31 bits)
 * ```
 */
import type { Clock, Random } from "../env.ts";
import { SECOND_MS } from "../timing/time.ts";

const RANDOM_BITS = 31n;

/** Returns a new producer ID. */
export function issueProducerId(clock: Clock, random: Random): bigint {
  return issueProducerIdAt(clock.wallMs(), random);
}

/** Returns a new producer ID with the given time of issue. */
export function issueProducerIdAt(timeMs: number, random: Random): bigint {
  const second = BigInt(Math.floor(timeMs / SECOND_MS) >>> 0);
  return second << RANDOM_BITS | BigInt(random.nextU32() >>> 1);
}

/** Returns the time at which an ID was issued, rounded down to a second. */
export function getIssueTimeMs(id: bigint): number {
  return Number(id >> RANDOM_BITS) * SECOND_MS;
}
