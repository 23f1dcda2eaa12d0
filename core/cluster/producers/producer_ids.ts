/**
 * Issues the IDs of idempotent producers. Any node can issue one without
 * replicated state. The layout is permanent:
 * ```
 * 0 (1 bit) | second of issue (32 bits) | random (31 bits)
 * ```
 */
import type { Clock, Random } from "../../env.ts";
import { SECOND_MS } from "../../timing/time.ts";

const RANDOM_BITS = 31n;
const RANDOM_MASK = (1n << RANDOM_BITS) - 1n;

/**
 * The source of a node's producer IDs. It remembers those of the current second,
 * because random bits repeat in a burst, and the batches of two producers with the
 * same ID would be dropped as duplicates. Different nodes rely on the random bits.
 */
export class ProducerIdIssuer {
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #issued = new Set<bigint>();
  #second = 0;

  constructor(clock: Pick<Clock, "wallMs">) {
    this.#clock = clock;
  }

  /** Returns a new ID. Its time of issue is the later of now and `notBeforeMs`. */
  issue(random: Random, notBeforeMs = 0): bigint {
    const nowMs = this.#clock.wallMs();
    const second = Math.floor(nowMs / SECOND_MS);
    if (second !== this.#second) this.#issued.clear();
    this.#second = second;
    let id = issueProducerIdAt(Math.max(nowMs, notBeforeMs), random);
    while (this.#issued.has(id)) {
      id = id & ~RANDOM_MASK | (id + 1n) & RANDOM_MASK;
    }
    this.#issued.add(id);
    return id;
  }
}

/** Returns a random producer ID with the given time of issue. */
export function issueProducerIdAt(timeMs: number, random: Random): bigint {
  const second = BigInt(Math.floor(timeMs / SECOND_MS) >>> 0);
  return second << RANDOM_BITS | BigInt(random.nextU32() >>> 1);
}

/** Returns the time at which an ID was issued, rounded down to a second. */
export function getIssueTimeMs(id: bigint): number {
  return Number(id >> RANDOM_BITS) * SECOND_MS;
}

/**
 * The producer ID in the marks of published parts. The leader rejects it in all other
 * appends. It is negative for Kafka, and our client generates only odd IDs. It is
 * permanent.
 */
export const PUBLISHER_ID = 0xa70c_5772_6974_6500n;
