/**
 * The types for mutation testing. A mutant is a deliberate bug that a test must
 * detect, or "kill". It is a text edit, so the product contains no code for it.
 * `mutated_tree.ts` applies the edit to a copy of the repository, and
 * `runner.ts` runs the tests there.
 */

import type { WorkloadName } from "../node/options.ts";
import type { DataLoss } from "../world/local_faults.ts";
import type { StorageMode } from "../world/storage_options.ts";

/** A deliberate bug and the tests that must kill it. */
export interface Mutant {
  readonly name: string;
  /** The changes to the source, applied in order. */
  readonly edits: readonly Edit[];
  /** The tests and simulations that must each fail with the mutant. */
  readonly killers: readonly Killer[];
  /**
   * Whether `deno task test` runs the mutant too. It is set for one fast mutant,
   * to test the runner. A mutant that seeds kill runs only in a soak.
   */
  readonly isInGate?: true;
}

/** A text replacement in one source file. */
export interface Edit {
  /** The path of the file, relative to the repository root. */
  readonly file: string;
  /** The text to replace, which must occur exactly once. */
  readonly find: string;
  readonly replace: string;
}

/** A test or simulation that must kill a mutant. */
export type Killer = SeedKiller | TestKiller;

/**
 * A simulation of seeds 1 to `seedsMax`. One seed must fail with the mutant and
 * pass without it.
 */
export interface SeedKiller {
  readonly kind: "seeds";
  readonly simulator: "raft" | "replica" | "node";
  readonly seedsMax: number;
  /** A preset that steers the Raft simulator toward a scenario. */
  readonly preset?: "figure_8" | "sleep";
  /** Restricts the Raft checker to externally observable invariants. */
  readonly rules?: "effects";
  /**
   * The data loss mode of every run. The node simulator supports only
   * "unsynced_on_one".
   */
  readonly dataLoss?: DataLoss;
  /** The storage mode of every run of the replica simulator. */
  readonly storage?: StorageMode;
  /** Restricts the node simulator to the seeds that select this workload. */
  readonly workload?: WorkloadName;
}

/** A test file that must fail with the mutant and pass without it. */
export interface TestKiller {
  readonly kind: "test";
  readonly file: string;
  /** A part of the names of the tests to run, if the whole file is slow. */
  readonly filter?: string;
}

/** Returns a mutant with one edit, which the tests of one file must detect. */
export function mutant(name: string, testFile: string, edit: Edit): Mutant {
  return { name, edits: [edit], killers: [{ kind: "test", file: testFile }] };
}
