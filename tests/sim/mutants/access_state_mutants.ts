/** Mutants of the replicated access section, and those that the simulator's access model kills. */
import { type Edit, type Mutant, mutant } from "./mutant.ts";

const STATE_TEST = "tests/core/cluster/access/access_state_test.ts";
const LOSS_TEST = "tests/core/replica/repair/lost_access_test.ts";
const STALE_TEST = "tests/sim/node/stale_access_test.ts";
const BACKUP_TEST = "tests/cli/commands/backup/access_test.ts";

/** The mutants of replicated access. */
export const ACCESS_STATE_MUTANTS: readonly Mutant[] = [
  mutant("access_outdated_revision_applied", STATE_TEST, {
    file: "core/cluster/access/access_state.ts",
    find: "revision < this.#revision",
    replace: "false",
  }),
  mutant("access_put_undoes_revocation", STATE_TEST, {
    file: "core/cluster/access/changes.ts",
    find: "if (stored?.isRevoked) return;",
    replace: "",
  }),
  mutant("access_full_table_refuses_revocation", STATE_TEST, {
    file: "core/cluster/access/changes.ts",
    find: "isRevocation(after) ||",
    replace: "",
  }),
  mutant("access_clock_jump_removes_tokens", STATE_TEST, {
    file: "core/cluster/access/access_state.ts",
    find: "Math.min(nowMs, getTrustedMs?.() ?? nowMs)",
    replace: "nowMs",
  }),
  mutant("access_preview_changes_state", STATE_TEST, {
    file: "core/cluster/access/sorted_table.ts",
    find: "owner === this.#owner",
    replace: "true",
  }),
  mutant("access_loss_rejects_later_commands", LOSS_TEST, {
    file: "core/cluster/access/access_state.ts",
    find: "this.#hasLostChanges = true;",
    replace: "",
  }),
  mutant("access_loss_undoes_applied_revocation", LOSS_TEST, {
    file: "core/cluster/section_table.ts",
    find: "base.access.adopt(access);",
    replace: "return;",
  }),
  mutant("access_restore_replaces_own", BACKUP_TEST, {
    file: "core/cluster/section_table.ts",
    find: "access.revision === 0",
    replace: "true",
  }),
  mutant("access_model_restart_trusts_rules", STALE_TEST, {
    file: "net/service/access/access_age.ts",
    find: "    this.#options = options;",
    replace:
      "this.#options = options; this.#confirmedAtMs = options.clock.monotonicMs();",
  }),
  mutant("access_model_rules_never_expire", STALE_TEST, {
    file: "net/service/access/access_age.ts",
    find: "this.#ageMs > this.#options.ageMaxMs",
    replace: "this.#ageMs === Infinity",
  }),
  mutant("access_model_unconfirmed_not_named", STALE_TEST, {
    file: "net/service/admin/access_confirmations.ts",
    find: "!response?.isCurrent || response.nodeId !== id",
    replace: "false",
  }),
  mutant(
    "access_read_misses_change_at_barrier",
    "tests/net/service/read_access_test.ts",
    {
      file: "net/service/read_access.ts",
      find: "generation === this.#generation",
      replace: "generation === (this.#generation ??= generation)",
    },
  ),
  seedMutant("access_seed_credential_checked_once", {
    file: "net/service/access/authenticator.ts",
    find: "access.generation !== verifiedGeneration",
    replace: "verifiedGeneration === undefined",
  }),
  seedMutant("access_seed_grants_only_ignored", {
    file: "net/service/access/ownership.ts",
    find: "return (rules.view.isGrantsOnly ||",
    replace: "return (false ||",
  }),
  seedMutant("access_seed_deletion_keeps_dependents", {
    file: "core/cluster/access/changes.ts",
    find: "return [...grants, ...others];",
    replace: "return [];",
  }),
];

function seedMutant(name: string, edit: Edit): Mutant {
  return {
    name,
    edits: [edit],
    killers: [{
      kind: "seeds",
      simulator: "node",
      workload: "access",
      seedsMax: 600,
    }],
  };
}
