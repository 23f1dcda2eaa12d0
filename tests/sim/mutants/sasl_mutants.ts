/** Mutants of SASL logins and of the cluster's quotas. */
import type { Edit, Mutant } from "./mutant.ts";

const SASL_TEST = "tests/net/gateway/kafka/sasl_test.ts";

export const SASL_MUTANTS: readonly Mutant[] = [
  killedBy(SASL_TEST, "accept_any_scram_proof", {
    file: "net/passwords.ts",
    find: "isSameKey(digest(mechanism, clientKey), storedKey)",
    replace: "true",
  }),
  killedBy(SASL_TEST, "accept_any_plain_password", {
    file: "net/passwords.ts",
    find: "isSameKey(storedKey, hash.storedKey)",
    replace: "true",
  }),
  killedBy(SASL_TEST, "reauthenticate_as_another_subject", {
    file: "net/gateway/kafka/sasl.ts",
    find: "subject !== caller.subject",
    replace: "false",
  }),
  killedBy(
    "tests/net/service/access/login_throttle_test.ts",
    "verify_guesses_in_parallel",
    {
      file: "net/service/access/login_throttle.ts",
      find: " else await waitForTurn(source, attempt);",
      replace: "",
    },
  ),
  killedBy(
    "tests/net/service/limits/accounts_test.ts",
    "reset_quotas_on_any_access_change",
    {
      file: "net/service/limits/accounts.ts",
      find: "previous.limits[name] === limits[name]",
      replace: "false",
    },
  ),
];

function killedBy(file: string, name: string, edit: Edit): Mutant {
  return { name, edits: [edit], killers: [{ kind: "test", file }] };
}
