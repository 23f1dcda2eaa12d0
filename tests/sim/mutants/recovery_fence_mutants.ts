/** Mutants of the rules that keep transactions whole when history is lost. */
import { type Edit, type Mutant, mutant, type SeedKiller } from "./mutant.ts";

const FENCE = "net/service/kafka/transactions/recovery_fence.ts";
const FENCE_TEST = "tests/net/gateway/kafka/recovery_fence_test.ts";
const CORRECTOR = "core/replica/stored/loss_corrector.ts";
const SEEDS: SeedKiller = {
  kind: "seeds",
  simulator: "node",
  seedsMax: 200,
  workload: "kafka_transactions",
};

function lossMutant(name: string, filter: string, edit: Edit): Mutant {
  const file = "tests/core/replica/repair/lost_effects_test.ts";
  return { name, edits: [edit], killers: [{ kind: "test", file, filter }] };
}

export const RECOVERY_FENCE_MUTANTS: readonly Mutant[] = [
  {
    name: "restore_fences_only_open_transactions",
    edits: [{
      file: "core/node/restored_transactions.ts",
      find: "[createFenceRequest()]",
      replace: "[]",
    }],
    killers: [SEEDS, {
      kind: "test",
      file: "tests/core/archive/restored_retention_test.ts",
    }],
  },
  {
    name: "backup_file_fences_only_open_transactions",
    edits: [{
      file: "net/service/admin/restore_operations.ts",
      find: "if (replica.restored.isInProgress)",
      replace: "if (false)",
    }],
    killers: [SEEDS],
  },
  {
    name: "lost_pack_fences_nothing",
    edits: [{
      file: "core/replica/packs/loss_acceptance.ts",
      find: "await this.#requestFence()",
      replace: "",
    }],
    killers: [{
      kind: "test",
      file: "tests/e2e/runbook_recovery_test.ts",
      filter: "Lost records on disk",
    }],
  },
  mutant(
    "fork_after_rollback_fences_nothing",
    "tests/core/node/recovery_fence_test.ts",
    {
      file: "core/replica/archive/ownership.ts",
      find: "await proposeFence(proposals);",
      replace: "",
    },
  ),
  mutant("forced_election_fences_nothing", FENCE_TEST, {
    file: FENCE,
    find: " || fence.forcedTerm < forcedElectionTerm",
    replace: "",
  }),
  mutant(
    "node_reissues_producer_id",
    "tests/net/gateway/kafka/producer_ids_test.ts",
    {
      file: "core/cluster/producers/producer_ids.ts",
      find: "this.#issued.add(id);",
      replace: "",
    },
  ),
  mutant("fence_reissues_lost_epochs", FENCE_TEST, {
    file: FENCE,
    find: "transactions.hasIdleIds(Infinity)",
    replace: "false",
  }),
  mutant("fence_overtakes_batch", FENCE_TEST, {
    file: FENCE,
    find: "await this.#batches.drained;",
    replace: "",
  }),
  mutant("fenced_producer_may_recover", FENCE_TEST, {
    file: "net/gateway/kafka/transactions.ts",
    find: "init: 4",
    replace: "init: 5",
  }),
  lossMutant(
    "lost_entry_fences_nothing",
    "Kafka transactions after the loss of one",
    {
      file: CORRECTOR,
      find: "requestFence(base.logs)",
      replace: "this.#needsFence = false",
    },
  ),
  lossMutant(
    "lost_entry_exposes_aborted_records",
    "Kafka transactions after the loss of one",
    {
      file: "core/cluster/section_table.ts",
      find: "new TransactionInference(evidence, range)",
      replace: "new CursorInference(evidence, range)",
    },
  ),
  lossMutant(
    "lost_entry_undoes_later_commits",
    "cursor commits after the loss of one",
    {
      file: "core/cluster/lost_effects/cursor_inference.ts",
      find: "this.#evidence.isPublished(index)",
      replace: "false",
    },
  ),
  lossMutant("lost_commit_undoes_relative_reset", "relative resets", {
    file: "core/cluster/lost_effects/cursor_inference.ts",
    find: 'command?.kind === "reset"',
    replace: "false",
  }),
  lossMutant("lost_init_exposes_applied_abort", "lost producer", {
    file: CORRECTOR,
    find: "this.#evidence.addApplied(id)",
    replace: "",
  }),
  lossMutant("lost_init_exposes_expired_records", "expired transaction", {
    file: CORRECTOR,
    find: "expired.length > 0",
    replace: "false",
  }),
  lossMutant("lost_entry_undoes_applied_commit", "had applied", {
    file: CORRECTOR,
    find: "{ offset: applied.offset }",
    replace: "{}",
  }),
  lossMutant("lost_entry_publishes_failed_write", "failed write", {
    file: CORRECTOR,
    find: "...this.#findFailedWrites(replay)",
    replace: "",
  }),
  lossMutant("lost_publication_is_repeated", "publication was lost", {
    file: "core/cluster/section_table.ts",
    find: ".filter(hasLostRecords)",
    replace: ".filter(() => false)",
  }),
];
