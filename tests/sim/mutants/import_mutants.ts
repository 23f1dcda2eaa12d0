/** Mutants of the import of another Kafka cluster's batches. */
import { type Mutant, mutant } from "./mutant.ts";

const SERVICE = "tests/net/service/records/import_batches_test.ts";
const DECODER = "net/protocol/kafka/records/decode_import.ts";

/** Returns a mutant that the importer of the node simulator must kill too. */
function withSeeds({ killers, ...rest }: Mutant): Mutant {
  const seeds = {
    kind: "seeds",
    simulator: "node",
    seedsMax: 1_100,
    workload: "importer",
  } as const;
  return { ...rest, killers: [...killers, seeds] };
}

export const IMPORT_MUTANTS: readonly Mutant[] = [
  withSeeds(mutant("show_the_placeholder_of_a_gap", SERVICE, {
    file: "core/cluster/transactions/transactions.ts",
    find: "this.#ranges.addAborted(logId, [gap]);",
    replace: "",
  })),
  withSeeds(mutant("expire_a_batch_without_a_timestamp", SERVICE, {
    file: DECODER,
    find: "isValid ? timeMs : 0",
    replace: "isValid ? timeMs : 1",
  })),
  mutant("leave_the_label_of_a_copy_behind_its_imports", SERVICE, {
    file: "core/cluster/logs/logs.ts",
    find: "if (imported && this.#getRules().tracksCopyPositions)",
    replace: "if (false)",
  }),
  mutant("advance_the_label_of_a_copy_over_a_produced_record", SERVICE, {
    file: "core/cluster/logs/logs.ts",
    find: "if (imported && this.#getRules().tracksCopyPositions)",
    replace: "if (this.#getRules().tracksCopyPositions)",
  }),
  mutant("keep_a_batch_that_passes_the_end_of_an_import", SERVICE, {
    file: DECODER,
    find: " && base + count <= end;",
    replace: ";",
  }),
  mutant("keep_a_batch_that_passes_the_end_of_an_import_by_one", SERVICE, {
    file: DECODER,
    find: "base + count <= end;",
    replace: "base + count - 1 <= end;",
  }),
  mutant("keep_a_batch_that_starts_before_an_import", SERVICE, {
    file: DECODER,
    find: "mayKeep = base >= from && ",
    replace: "mayKeep = ",
  }),
];
