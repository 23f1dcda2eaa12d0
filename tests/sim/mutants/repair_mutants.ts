/** Mutants of the detection and repair of corrupt entries. */
import type { Hunter, Mutant } from "./mutant.ts";

const REPLICA: Hunter = {
  kind: "seeds",
  simulator: "replica",
  seedsMax: 300,
};
const MEND: Hunter = {
  kind: "test",
  file: "tests/core/log/log_repairer_test.ts",
};
const LOST_ENDS: Hunter = {
  kind: "test",
  file: "tests/core/replica/repair/lost_ends_test.ts",
};
const DEAD: Hunter = {
  kind: "test",
  file: "tests/core/replica/repair/obsolete_damage_test.ts",
};

const DAMAGE: Hunter = {
  kind: "test",
  file: "tests/core/replica/repair/damage_test.ts",
};

export const REPAIR_MUTANTS: readonly Mutant[] = [
  {
    name: "cut_the_log_within_damage",
    edits: [{
      file: "core/raft/follower.ts",
      find:
        "    if (!entries.mayTruncateFrom(firstNew.index)) return undefined;\n",
      replace: "",
    }],
    hunters: [DAMAGE],
  },
  {
    name: "repair_of_another_term",
    edits: [{
      file: "core/log/segment_repair.ts",
      find:
        "  if (point.term > range.termMax || sizeBytes === 0) return false;",
      replace: "  if (sizeBytes === 0) return false;",
    }],
    hunters: [MEND],
  },
  {
    name: "repair_of_another_history",
    edits: [{
      file: "core/replica/repair/repair.ts",
      find:
        "    if (anchor.index < last || log.termAt(anchor.index) !== anchor.term) {",
      replace: "    if (anchor.index < last) {",
    }],
    hunters: [{
      kind: "test",
      file: "tests/core/replica/repair/repair_responder_test.ts",
    }],
  },
  {
    name: "take_what_a_full_node_forgot_for_dead",
    edits: [{
      file: "core/replica/repair/repair.ts",
      find: `    const isDead = !sections.isSuspended &&
      sections.logs.firstLiveIndex() > current.lastIncluded.index;
`,
      replace: "    const isDead = !sections.isSuspended;\n",
    }],
    hunters: [DEAD],
  },
  {
    name: "execute_commands_behind_damage",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find: "    if (index >= this.#missingFrom) this.#sections.suspend();\n",
      replace: "",
    }],
    hunters: [{
      kind: "test",
      file: "tests/core/replica/repair/suspended_commands_test.ts",
    }],
  },
  {
    name: "give_offsets_of_damaged_records_again",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find: "    this.ends.missed(range, ends);\n",
      replace: "",
    }],
    hunters: [LOST_ENDS],
  },
  {
    name: "forget_the_ends_of_logs_with_dropped_damage",
    edits: [{
      file: "core/replica/stored/log_ends.ts",
      find:
        "      for (const [logId, end] of ends ?? []) logs.raiseNextOffset(logId, end);\n",
      replace: "",
    }],
    hunters: [LOST_ENDS],
  },
  {
    name: "miss_damage_before_an_entry_without_records",
    edits: [{
      file: "core/log/record_reader.ts",
      find: `if (consumed === "all" && kind === "data" && !header.isCarried) {`,
      replace: `if (consumed === "all" && !header.isCarried) {`,
    }],
    hunters: [LOST_ENDS],
  },
  {
    name: "miss_damage_before_the_last_entry_of_a_read",
    edits: [{
      file: "core/log/record_reader.ts",
      find: `if (run.isEmpty && index >= limitIndex) return "segment_end";`,
      replace: ``,
    }],
    hunters: [{ kind: "test", file: "tests/core/log/damage_test.ts" }],
  },
  {
    name: "take_all_before_a_carried_record_for_older",
    edits: [{
      file: "core/log/record_reader.ts",
      find: `fromIndex !== undefined && sample.offset <= offset`,
      replace: `sample.offset <= offset`,
    }],
    hunters: [{ kind: "test", file: "tests/core/log/damage_test.ts" }],
  },
  {
    name: "take_carried_records_for_later_ones",
    edits: [{
      file: "core/log/record_reader.ts",
      find: `if (consumed === "all" && kind === "data" && !header.isCarried) {`,
      replace: `if (consumed === "all" && kind === "data") {`,
    }],
    hunters: [{ kind: "test", file: "tests/core/log/damage_test.ts" }],
  },
  {
    name: "repair_without_sync",
    edits: [{
      file: "core/log/segment_repair.ts",
      find: "      await target.sync();\n",
      replace: "",
    }],
    hunters: [MEND],
  },
  {
    name: "scrub_skips",
    edits: [{
      file: "core/replica/repair/scrubber.ts",
      find: "        this.#next = read.next ?? logIndex(0);\n",
      replace: "        this.#next = logIndex(0);\n",
    }],
    hunters: [{
      kind: "test",
      file: "tests/core/replica/repair/damage_test.ts",
    }],
  },
  {
    name: "end_at_an_unreadable_sector",
    edits: [{
      file: "core/log/tolerant_read.ts",
      find: `    if (!isProglogError(error, "disk_failed")) throw error;\n`,
      replace: `    if (error !== undefined) throw error;\n`,
    }],
    hunters: [REPLICA],
  },
  {
    name: "end_at_a_term_that_nobody_knows",
    edits: [{
      file: "core/replica/stored/log_view.ts",
      find: `    return tryRead(() => {
      const term = this.#log.termAt(index);
      assert(term !== undefined, \`Entry \${index} is not in the log\`);
      return term;
    });`,
      replace: `    const term = tryRead(() => this.#log.termAt(index));
    assert(term !== undefined, \`Entry \${index} is not in the log\`);
    return term;`,
    }],
    hunters: [{
      kind: "test",
      file: "tests/core/replica/stored/log_view_test.ts",
    }],
  },
];
