/** Mutants that let a Kafka consumer beyond the end of a partition skip records. */
import type { Mutant } from "./mutant.ts";

const killers = [{
  kind: "test",
  file: "tests/net/gateway/kafka/epochs_test.ts",
}] as const;

export const LEADER_EPOCH_MUTANTS: readonly Mutant[] = [
  {
    name: "end_the_epoch_after_lost_history",
    edits: [{
      file: "net/service/kafka/partitions/partition_offsets.ts",
      find: "!transactions.recoveryFence.mayHaveLostHistory",
      replace: "true",
    }],
    killers,
  },
  {
    name: "report_an_epoch_beyond_the_end",
    edits: [{
      file: "net/service/kafka/consumer_groups/fetch_offsets.ts",
      find: "raftGroup.replica.logById(logId).endOffset",
      replace: "Infinity",
    }],
    killers,
  },
];
