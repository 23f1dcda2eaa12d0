/** Mutants of the sweeper of ledgers. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/net/service/ledger/sweeper_test.ts";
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
];
