/** Mutants that confuse the stable offset of a log with its end offset. */
import type { Edit, Mutant, SeedKiller } from "./mutant.ts";

const SEEDS: SeedKiller = {
  kind: "seeds",
  simulator: "node",
  seedsMax: 400,
  workload: "counter",
};

/** Returns a mutant that the tests whose names contain `filter` must kill. */
function killedBy(filter: string, name: string, edit: Edit): Mutant {
  const file = "tests/cli/commands/transactions/log_ends_test.ts";
  return { name, edits: [edit], killers: [{ kind: "test", file, filter }] };
}

export const LOG_END_MUTANTS: readonly Mutant[] = [
  {
    name: "condition_passes_over_withheld_records",
    edits: [{
      file: "core/cluster/logs/log_ends.ts",
      find: "expectedOffset <= stableOffset",
      replace: "true",
    }],
    killers: [SEEDS],
  },
  {
    name: "condition_ignores_withheld_read",
    edits: [{
      file: "net/client/incomplete_reads.ts",
      find: "endOffset === 0",
      replace: "true",
    }],
    killers: [SEEDS],
  },
  killedBy("a tombstone", "tombstone_misses_withheld_value", {
    file: "net/service/topic_records/tombstones.ts",
    find: ", ...withheldIn]",
    replace: "]",
  }),
  killedBy("ListOffsets", "time_search_omits_withheld_records", {
    file: "net/service/records/record_time_search.ts",
    find: 'includesOpen && target !== "max"',
    replace: "false",
  }),
  killedBy("a position", "copy_starts_after_withheld_records", {
    file: "cli/commands/copy/open_target.ts",
    find: "startOffset = offset;",
    replace: "startOffset = info.nextOffset;",
  }),
  killedBy("commands report", "copy_hides_withheld_records", {
    file: "cli/commands/copy/copy.ts",
    find: "tally.withheldCount += count;",
    replace: "",
  }),
  killedBy("copy fails", "copy_skips_offset_of_aborted_record", {
    file: "cli/commands/copy/copy_log.ts",
    find: " && !await target.hasLastOffset()",
    replace: "",
  }),
  killedBy("a reset", "group_reader_ignores_pending_offsets", {
    file: "net/service/cursors/subscribe.ts",
    find: "if (groupId) checkNoPendingOffset(raftGroup, ref);",
    replace: "",
  }),
  killedBy("a reset", "reset_ignores_pending_offsets", {
    file: "net/service/groups/reset_group.ts",
    find: "if (plan.rejection === HAS_PENDING_OFFSETS)",
    replace: "if (false)",
  }),
];
