/** Mutants of the snapshots that are taken and installed in steps. */
import { type Mutant, mutant } from "./mutant.ts";

const CAPTURE = "core/replica/stored/state_capture.ts";
const CAPTURE_TEST = "tests/core/replica/stored/state_capture_test.ts";

/** The mutants of snapshots. */
export const SNAPSHOT_MUTANTS: readonly Mutant[] = [
  mutant("capture_ignores_applied_entries", CAPTURE_TEST, {
    file: CAPTURE,
    find: "pendingEntries.applied.index !== applied.index",
    replace: "false",
  }),
  mutant("capture_ignores_damage", CAPTURE_TEST, {
    file: CAPTURE,
    find: "replay.damagedRanges.length > 0",
    replace: "false",
  }),
  {
    name: "capture_replays_past_its_index",
    edits: [{
      file: CAPTURE,
      find: "      header.lastIncluded.index,\n",
      replace: "      this.#parts.pendingEntries.applied.index,\n",
    }],
    killers: [{ kind: "seeds", simulator: "replica", seedsMax: 100 }],
  },
  mutant("adopt_forgets_an_index", "tests/core/cluster/adopt_test.ts", {
    file: "core/cluster/cursors/cursors.ts",
    find: "this.#countsByCreator = source.#countsByCreator;",
    replace: "",
  }),
];
