/**
 * The seed of the randomized tests. It is a constant, so a commit always runs the
 * same inputs. The environment variable `TEST_SEED` overrides it.
 */
import {
  DEFAULT_SEED,
  readSeedVariable,
} from "../../scripts/check/test_plan.ts";
import { SeededRandom } from "../sim/world/random.ts";

/** The seed of this run, an integer from 0 to 2^31 - 1. */
export const SEED = readSeedVariable() ?? DEFAULT_SEED;

/** The line that a failed randomized test adds to its error. */
export const REPLAY_HINT =
  `To replay, run the test again with TEST_SEED=${SEED}`;

/** Returns pseudo-random bytes that depend only on the seed of this run. */
export function seededBytes(length: number): Uint8Array<ArrayBuffer> {
  const random = new SeededRandom(SEED);
  return Uint8Array.from({ length }, () => random.nextU32() & 0xff);
}
