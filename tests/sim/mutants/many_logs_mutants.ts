/** Mutants of retention in a Raft group with many logs. */
import type { Mutant, SeedKiller, TestKiller } from "./mutant.ts";

const REPLICA: SeedKiller = {
  kind: "seeds",
  simulator: "replica",
  seedsMax: 100,
};

const START_OFFSETS: TestKiller = {
  kind: "test",
  file: "tests/core/replica/start_offsets_test.ts",
};

const RETENTION: TestKiller = {
  kind: "test",
  file: "tests/core/replica/retention/retention_test.ts",
};

export const MANY_LOGS_MUTANTS: readonly Mutant[] = [
  {
    name: "start_offset_is_not_in_the_snapshot",
    edits: [{
      file: "core/cluster/logs/log_table_codec.ts",
      find: "    table.startOffset[row] = startOffset;\n",
      replace: "",
    }],
    killers: [START_OFFSETS, REPLICA],
  },
  {
    name: "retention_keeps_less_than_the_limit",
    edits: [{
      file: "core/log/read/size_search.ts",
      find:
        "precedingBytes + getEntrySourceBytes(header) > bytesBeforeEnd - bytes,",
      replace: "precedingBytes > bytesBeforeEnd - bytes,",
    }],
    killers: [RETENTION],
  },
];
