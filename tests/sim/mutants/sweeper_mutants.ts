/** Mutants of the sweeper of ledgers. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/net/service/ledger/sweeper_test.ts";
const FULL_DISK_TEST = "tests/net/service/ledger/full_disk_test.ts";
const file = "net/service/ledger/sweeper.ts";

export const SWEEPER_MUTANTS: readonly Mutant[] = [
  mutant("copy_a_replaced_ledger_entry", TEST, {
    file,
    find: "return newest?.offset === entry.offset;",
    replace: "return true;",
  }),
  mutant("trim_a_ledger_after_a_failed_copy", TEST, {
    file,
    find: 'if (result.kind !== "applied") throw ledgerMissingError();',
    replace: "",
  }),
  mutant("stop_lifetimes_on_a_full_disk", FULL_DISK_TEST, {
    file: "core/replica/retention/expiry_clock.ts",
    find: "space.canAdvanceClock)",
    replace: "false)",
  }),
  mutant("search_for_space_only_as_far_as_one_step", FULL_DISK_TEST, {
    file,
    find: "copiedBytes += keptBytes;",
    replace: `copiedBytes += keptBytes;
      if (copiedBytes > replica.atomicWriter.copyBytesMax / 2) break;`,
  }),
  mutant("copy_ledger_entries_with_the_whole_reserve", FULL_DISK_TEST, {
    file: "core/replica/proposals/atomic_writer.ts",
    find: "bytes.length <= this.copyBytesMax",
    replace: "true",
  }),
];
