/** Mutants of the rules that keep an invitation from damaging a machine. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/cli/commands/invite/accept_test.ts";
const file = "cli/commands/invite/accept_node.ts";

/** The mutants of `acceptNode`. */
export const INVITATION_MUTANTS: readonly Mutant[] = [
  mutant("invitation_replaces_ca", TEST, {
    file,
    find: "if (!isMember || !isUpToDate) checkCa(certificate, directory);",
    replace: "",
  }),
  mutant("invitation_ignores_other_data", TEST, {
    file,
    find: "if (found === clusterId) return true;",
    replace: "if (clusterId) return true;",
  }),
];
