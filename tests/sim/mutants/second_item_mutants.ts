/** Mutants that show only with a second group, batch, partition, request or term. */
import { type Mutant, mutant, type SeedKiller } from "./mutant.ts";

const COMPRESSION_TEST = "tests/net/gateway/kafka/compression_test.ts";
const FILTERS = "net/service/ledger/key_filters.ts";
const LEDGERS_TEST = "tests/net/service/ledger/ledgers_test.ts";

/** Returns a mutant that a workload of the node simulator must kill too. */
function withSeeds(
  workload: SeedKiller["workload"],
  { killers, ...rest }: Mutant,
): Mutant {
  const seeds = {
    kind: "seeds",
    simulator: "node",
    seedsMax: 300,
    workload,
  } as const;
  return { ...rest, killers: [...killers, seeds] };
}

export const SECOND_ITEM_MUTANTS: readonly Mutant[] = [
  withSeeds(
    "append_times",
    mutant("wrong_crc_of_a_second_batch", COMPRESSION_TEST, {
      file: "net/protocol/kafka/records/encode_compressed.ts",
      find: "output.subarray(start, end)",
      replace: "output.subarray(0, end)",
    }),
  ),
  withSeeds(
    "append_times",
    mutant("early_time_after_a_compressed_batch", COMPRESSION_TEST, {
      file: "net/service/kafka/partitions/kept_batches.ts",
      find: "(laterTimes[low - 1] ?? read).appendTimeMs",
      replace: "read.appendTimeMs",
    }),
  ),
  mutant(
    "lag_and_end_from_different_times",
    "tests/net/service/groups/group_listing_test.ts",
    {
      file: "net/service/groups/group_listing.ts",
      find: "{ committedOffset, nextOffset, lag:",
      replace: "{ committedOffset, lag:",
    },
  ),
  mutant("guess_the_append_time_of_a_cold_batch", COMPRESSION_TEST, {
    file: "net/service/kafka/partitions/write_partitions.ts",
    find: "await whenWarm(",
    replace: "((read) => read())(",
  }),
  mutant(
    "trim_offsets_in_order_of_completion",
    "tests/net/service/topic_records/trim_test.ts",
    {
      file: "net/service/topic_records/topic_record_operations.ts",
      find:
        "offsets[partition] = beforeLatest ? log.stableOffset : await readWhenWarm",
      replace:
        "[offsets[offsets.length]] = await ((...args) => readWhenWarm(...args).then((it) => [it]))",
    },
  ),
  mutant(
    "transaction_deadline_survives_elections",
    "tests/net/gateway/kafka/transactions_test.ts",
    {
      file: "net/service/kafka/transactions/expiry.ts",
      find: "term === this.#term ?",
      replace: "this.#term !== undefined ?",
    },
  ),
  withSeeds(
    "kafka_transactions",
    mutant(
      "snapshot_keeps_offsets_of_one_group",
      "tests/core/cluster/transactions/transactions_test.ts",
      {
        file: "core/cluster/transactions/state_codec.ts",
        find: "offsets.list(transaction)",
        replace: "offsets.list(transaction).slice(0, 1)",
      },
    ),
  ),
  mutant(
    "condition_misses_a_buffered_commit",
    "tests/net/service/atomic_writes/transact_test.ts",
    {
      file: "net/service/atomic_writes/transact.ts",
      find: "if (command.commits.length > 0) consumers.commits.flush();",
      replace: "",
    },
  ),
  mutant("filter_misses_the_second_ledger_of_a_write", LEDGERS_TEST, {
    file: FILTERS,
    find: "const own = keys.find(",
    replace: "const own = keys.slice(0, 1).find(",
  }),
  mutant("write_updates_only_its_first_filter", LEDGERS_TEST, {
    file: FILTERS,
    find: "for (const { logId } of keys)",
    replace: "for (const { logId } of keys.slice(0, 1))",
  }),
  mutant(
    "unfinished_filter_misses_the_second_ledger_of_a_write",
    LEDGERS_TEST,
    {
      file: FILTERS,
      find: "this.#building?.addWrite(keys);",
      replace: "this.#building?.addWrite(keys.slice(0, 1));",
    },
  ),
  mutant(
    "new_filter_misses_the_second_ledger_of_a_write_in_flight",
    LEDGERS_TEST,
    {
      file: FILTERS,
      find: "filter.addWrite(keys);",
      replace: "filter.addWrite(keys.slice(0, 1));",
    },
  ),
];
