/** Mutants of relative resets. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/cli/commands/topics/shift_test.ts";

/** The mutants of the rules that keep a shift from losing commits or records. */
export const SHIFT_MUTANTS: readonly Mutant[] = [
  mutant("shift_overwrites_commit", TEST, {
    file: "core/cluster/cursors/cursors.ts",
    find: "expectedOffset !== cursor.offset",
    replace: "false",
  }),
  mutant("shift_skips_withheld_records", TEST, {
    file: "net/service/cursors/destination.ts",
    find: "Math.max(stableOffset, Math.min(from, endOffset))",
    replace: "endOffset",
  }),
];
