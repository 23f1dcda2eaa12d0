/** Mutants of the commands and the operator's calls for transactions. */
import { type Mutant, mutant } from "./mutant.ts";

const ADMIN = "net/service/kafka/transactions/admin_operations.ts";
const ADMIN_TEST = "tests/cli/commands/transactions/transactions_test.ts";

export const TRANSACTION_TOOL_MUTANTS: readonly Mutant[] = [
  mutant("abort_a_transaction_in_a_dry_run", ADMIN_TEST, {
    file: ADMIN,
    find: "!request.dryRun &&",
    replace: "",
  }),
  mutant("abort_a_later_transaction_than_the_listed_one", ADMIN_TEST, {
    file: ADMIN,
    find: "found.openedIndex !== expectedIndex",
    replace: "false",
  }),
  mutant(
    "store_the_output_of_a_failed_command",
    "tests/cli/commands/records/exec_output_test.ts",
    {
      file: "cli/commands/records/consume_transform.ts",
      find: "result.code !== 0 || ",
      replace: "",
    },
  ),
  mutant(
    "accept_a_repeated_field_in_a_transaction",
    "tests/cli/commands/transactions/transact_test.ts",
    {
      file: "cli/commands/transactions/transaction_json.ts",
      find: "duplicate === undefined",
      replace: "true",
    },
  ),
];
