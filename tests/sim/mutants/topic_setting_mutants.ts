/** Mutants of the effects of topic settings, and of the rules for topic names. */
import type { Edit, Mutant } from "./mutant.ts";

const SETTINGS_TEST = "tests/net/gateway/kafka/topic_settings_test.ts";
const SEEDS = { kind: "seeds", simulator: "node", seedsMax: 60 } as const;

export const TOPIC_SETTING_MUTANTS: readonly Mutant[] = [
  killedBySeeds("keep_segments_beyond_the_maximum_lag", {
    file: "core/replica/packs/compaction_deadline.ts",
    find: "if (isDue) this.#dueIndex = lastIndex;",
    replace: "",
  }),
  killedBy(SETTINGS_TEST, "keep_packs_beyond_the_maximum_lag", {
    file: "core/replica/packs/compaction_planner.ts",
    find: "isDueForLagMax(log, input)",
    replace: "false",
  }),
  killedBySeeds("accept_a_timestamp_in_the_future", {
    file: "core/log/kafka/record_decoder.ts",
    find: "timeMs > range.maxMs",
    replace: "false",
  }),
  killedBySeeds("report_a_stored_timestamp_as_the_append_time", {
    file: "net/protocol/kafka/records/encode_batch.ts",
    find: " && this.#cursor.usesAppendTime",
    replace: "",
  }),
  killedBy(
    "tests/net/gateway/kafka/large_records_test.ts",
    "accept_a_record_that_cannot_be_restored",
    {
      file: "net/service/raft_group.ts",
      find: "Math.max(bytesMax, this.#messageBytesMax - RECORD_FRAMING_BYTES)",
      replace: "Infinity",
    },
  ),
  killedBy(
    "tests/core/cluster/topics/topics_test.ts",
    "apply_long_names_below_their_level",
    {
      file: "core/cluster/sections.ts",
      find: "use && checkEarlyName(use)",
      replace: "undefined",
    },
  ),
  killedBy(
    "tests/net/service/queues/dead_letters_test.ts",
    "send_dead_letters_to_a_compacted_log",
    {
      file: "core/cluster/sections.ts",
      find: "checkDeadLetterTarget(this, command)",
      replace: "undefined",
    },
  ),
];

function killedBy(file: string, name: string, edit: Edit): Mutant {
  return { name, edits: [edit], killers: [{ kind: "test", file }] };
}

function killedBySeeds(name: string, edit: Edit): Mutant {
  return { name, edits: [edit], killers: [SEEDS] };
}
