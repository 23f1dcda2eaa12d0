/**
 * Runs a simulator until a set of events is covered. It starts with selected
 * seeds that cover them quickly, then continues with consecutive seeds, because
 * any change to the simulator gives the selected seeds different histories.
 */
import assert from "node:assert/strict";

/** The events to cover, and the seeds to try. */
export interface SeenBatch {
  /** The events that must each occur in at least one run. */
  readonly wanted: readonly string[];
  /** Seeds that always run. */
  readonly chosen: readonly number[];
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
export async function seeAll(batch: SeenBatch): Promise<void> {
  const missing = new Set(batch.wanted);
  const look = async (seed: number) => {
    for (const sight of await batch.run(seed)) missing.delete(sight);
  };
  for (const seed of batch.chosen) await look(seed);
  for (let seed = 1; missing.size > 0 && seed <= batch.seedsMax; seed++) {
    await look(seed);
  }
  assert.deepEqual([...missing], [], `not covered in ${batch.seedsMax} seeds`);
}
