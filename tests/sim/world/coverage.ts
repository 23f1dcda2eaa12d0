/**
 * Runs a simulator until a set of events is covered. It starts with selected
 * seeds that cover them quickly, then continues with consecutive seeds, because
 * any change to the simulator gives the selected seeds different histories.
 */
import assert from "node:assert/strict";

/** The events to cover, and the seeds to try. */
export interface CoverageGoal {
  /** The events that must each occur in at least one run. */
  readonly requiredEvents: readonly string[];
  /** Seeds that always run. */
  readonly initialSeeds: readonly number[];
  /** Maximum number of additional seeds to try. */
  readonly seedsMax: number;
  /**
   * Runs one seed and returns the events that occurred. Throws if an invariant
   * is violated.
   */
  readonly run: (seed: number) => Promise<Iterable<string>>;
}

/**
 * Runs seeds until all required events are covered. Throws if some never occur.
 */
export async function runUntilCovered(goal: CoverageGoal): Promise<void> {
  const missing = new Set(goal.requiredEvents);
  const runSeed = async (seed: number) => {
    for (const eventName of await goal.run(seed)) missing.delete(eventName);
  };
  for (const seed of goal.initialSeeds) await runSeed(seed);
  for (let seed = 1; missing.size > 0 && seed <= goal.seedsMax; seed++) {
    await runSeed(seed);
  }
  assert.deepEqual([...missing], [], `not covered in ${goal.seedsMax} seeds`);
}
