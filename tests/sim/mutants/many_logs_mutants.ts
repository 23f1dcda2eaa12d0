/** Mutants of retention and carry forward in a Raft group with many logs. */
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

const CARRY_FORWARD: TestKiller = {
  kind: "test",
  file: "tests/core/replica/carry_forward_test.ts",
};

const RETENTION: TestKiller = {
  kind: "test",
  file: "tests/core/replica/retention_test.ts",
};

export const MANY_LOGS_MUTANTS: readonly Mutant[] = [
  {
    name: "start_offset_is_not_in_the_snapshot",
    edits: [{
      file: "core/cluster/log_table_codec.ts",
      find: "    table.startOffset[row] = startOffset;\n",
      replace: "",
    }],
    killers: [START_OFFSETS, REPLICA],
  },
  {
    name: "retention_keeps_less_than_the_limit",
    edits: [{
      file: "core/log/size_search.ts",
      find: "precedingBytes + lengthBytes > bytesBeforeEnd - bytes,",
      replace: "precedingBytes > bytesBeforeEnd - bytes,",
    }],
    killers: [RETENTION],
  },
  {
    name: "carry_forward_skips_one",
    edits: [{
      file: "core/replica/carry_forward.ts",
      find: "sections.logs.isLive(entry)\n    );",
      replace: "sections.logs.isLive(entry)\n    ).slice(1);",
    }],
    killers: [CARRY_FORWARD, REPLICA],
  },
  {
    name: "carry_forward_doubles_one",
    edits: [{
      file: "core/replica/proposals/proposals.ts",
      find:
        `if (!(entry instanceof Batch)) return pendingEntries.append(entry);`,
      replace: `if (!(entry instanceof Batch)) {
      const baseOffset = pendingEntries.nextOffset(entry.logId);
      if (entry.isCarried) Object.assign(entry, { baseOffset, isCarried: false });
      return pendingEntries.append(entry);
    }`,
    }],
    killers: [CARRY_FORWARD, REPLICA],
  },
];
