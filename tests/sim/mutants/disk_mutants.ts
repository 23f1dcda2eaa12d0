/** Mutants of the handling of cold, damaged and unresponsive storage. */
import { type Mutant, mutant } from "./mutant.ts";

export const DISK_MUTANTS: readonly Mutant[] = [
  mutant("read_batch_from_older_sample", "tests/core/log/cold_read_test.ts", {
    file: "core/log/log_reader.ts",
    find: "(sample?.position ?? 0) < position",
    replace: "false",
  }),
];
