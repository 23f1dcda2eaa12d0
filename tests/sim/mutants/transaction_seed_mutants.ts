/** Mutants of transactions that the node simulator must kill, and bugs that it found. */
import { type Mutant, mutant, type SeedKiller } from "./mutant.ts";

const SEEDS: SeedKiller = {
  kind: "seeds",
  simulator: "node",
  seedsMax: 200,
  workload: "kafka_transactions",
};

export const TRANSACTION_SEED_MUTANTS: readonly Mutant[] = [
  {
    name: "read_past_the_stable_offset",
    edits: [{
      file: "core/replica/reads/reader.ts",
      find: "firstOpenOffset === Infinity || isSuspended",
      replace: "true",
    }],
    killers: [SEEDS],
  },
  {
    name: "init_leaves_a_transaction_open",
    edits: [{
      file: "core/cluster/transactions/transactions.ts",
      find: 'this.#finish(transaction, "fenced", appendTimeMs);',
      replace:
        "transaction.epoch += 1; transaction.previous = current; return toInitResult(transaction);",
    }],
    killers: [SEEDS],
  },
  mutant(
    "reload_aborted_blocks_forever",
    "tests/core/pack/pack_reader_test.ts",
    {
      file: "core/pack/pack_reader.ts",
      find: "skipped?.end ?? request.offset",
      replace: "request.offset",
    },
  ),
  mutant(
    "reload_gaps_between_aborted_ranges_forever",
    "tests/core/pack/pack_reader_test.ts",
    {
      file: "core/pack/pack_reader.ts",
      find: "if (batch.count === 0) skipTo(range.endOffset);",
      replace: "if (batch.count === 0 && hasMarker) skipTo(range.endOffset);",
    },
  ),
  mutant(
    "never_publish_an_inherited_write",
    "tests/core/replica/proposals/atomic_writer_test.ts",
    {
      file: "core/replica/proposals/atomic_writer.ts",
      find: " + pendingEntries.applied.term",
      replace: "",
    },
  ),
  mutant(
    "backup_includes_records_that_a_restore_publishes",
    "tests/cli/commands/backup/transactions_test.ts",
    {
      file: "net/service/admin/backup_operations.ts",
      find: "replica.atomicWrites.isInUse",
      replace: "false",
    },
  ),
];
