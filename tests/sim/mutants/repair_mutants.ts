/** Mutants of the detection and repair of corrupt entries. */
import type { Killer, Mutant } from "./mutant.ts";

const REPLICA: Killer = {
  kind: "seeds",
  simulator: "replica",
  seedsMax: 300,
};
const LOG_REPAIRER: Killer = {
  kind: "test",
  file: "tests/core/log/recovery/log_repairer_test.ts",
};
const LOST_ENDS: Killer = {
  kind: "test",
  file: "tests/core/replica/repair/end_offsets_test.ts",
};
const DEAD: Killer = {
  kind: "test",
  file: "tests/core/replica/repair/obsolete_damage_test.ts",
};

const DAMAGE: Killer = {
  kind: "test",
  file: "tests/core/replica/repair/damage_test.ts",
};

export const REPAIR_MUTANTS: readonly Mutant[] = [
  {
    name: "failed_repair_leaves_its_copy",
    edits: [{
      file: "core/log/recovery/log_repairer.ts",
      find: "if (!isReplaced) removeUnfinishedRepairs(disk, directory);",
      replace: "",
    }],
    killers: [LOG_REPAIRER],
  },
  {
    name: "pass_a_read_barrier_without_damaged_entries",
    edits: [{
      file: "core/replica/replica.ts",
      find: "!this.isLeader && this.#parts.repair.unreplayed.isRepairable",
      replace: "false",
    }],
    killers: [LOST_ENDS],
  },
  {
    name: "truncate_within_corrupt_entries",
    edits: [{
      file: "core/raft/follower.ts",
      find:
        "    if (!entries.mayTruncateFrom(firstNewEntry.index)) return undefined;\n",
      replace: "",
    }],
    killers: [DAMAGE],
  },
  {
    name: "repair_with_entry_of_another_term",
    edits: [{
      file: "core/log/recovery/segment_repair.ts",
      find:
        "  if (point.term > range.termMax || sizeBytes === 0) return false;",
      replace: "  if (sizeBytes === 0) return false;",
    }],
    killers: [LOG_REPAIRER],
  },
  {
    name: "repair_from_diverged_log",
    edits: [{
      file: "core/replica/repair/repair.ts",
      find:
        "    if (anchor.index < last || log.termAt(anchor.index) !== anchor.term) {",
      replace: "    if (anchor.index < last) {",
    }],
    killers: [{
      kind: "test",
      file: "tests/core/replica/repair/repair_responder_test.ts",
    }],
  },
  {
    name: "treat_locally_dropped_entries_as_dead",
    edits: [{
      file: "core/replica/repair/repair.ts",
      find: "sections.isSuspended || missing.mayExist",
      replace: "sections.isSuspended",
    }],
    killers: [DEAD],
  },
  {
    name: "execute_commands_after_corrupt_entry",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find:
        "    if (index >= this.#firstDamagedIndex) this.#sections.suspend();\n",
      replace: "",
    }],
    killers: [{
      kind: "test",
      file: "tests/core/replica/repair/suspended_commands_test.ts",
    }],
  },
  {
    name: "reuse_offsets_of_corrupt_records",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find: "    this.ends.addDamagedRange(range, ends);\n",
      replace: "",
    }],
    killers: [LOST_ENDS],
  },
  {
    name: "lose_log_ends_when_dropping_corrupt_entries",
    edits: [{
      file: "core/replica/stored/end_offsets.ts",
      find: "logs.raiseNextOffset(logId, endOffset);",
      replace: "",
    }],
    killers: [LOST_ENDS],
  },
  {
    name: "miss_damage_before_an_entry_without_records",
    edits: [{
      file: "core/log/read/record_reader.ts",
      find: `if (consumed === "all" && kind === "data" && !header.isCarried) {`,
      replace: `if (consumed === "all" && !header.isCarried) {`,
    }],
    killers: [LOST_ENDS],
  },
  {
    name: "miss_damage_before_the_last_entry_of_a_read",
    edits: [{
      file: "core/log/read/record_reader.ts",
      find: `if (run.isEmpty && index >= limitIndex) return "segment_end";`,
      replace: ``,
    }],
    killers: [{ kind: "test", file: "tests/core/log/damage_test.ts" }],
  },
  {
    name: "assume_offset_order_before_carried_record",
    edits: [{
      file: "core/log/read/record_reader.ts",
      find: `fromIndex !== undefined && sample.offset <= offset`,
      replace: `sample.offset <= offset`,
    }],
    killers: [{ kind: "test", file: "tests/core/log/damage_test.ts" }],
  },
  {
    name: "treat_carried_records_as_newer",
    edits: [{
      file: "core/log/read/record_reader.ts",
      find: `if (consumed === "all" && kind === "data" && !header.isCarried) {`,
      replace: `if (consumed === "all" && kind === "data") {`,
    }],
    killers: [{ kind: "test", file: "tests/core/log/damage_test.ts" }],
  },
  {
    name: "repair_without_sync",
    edits: [{
      file: "core/log/recovery/segment_repair.ts",
      find: "      await target.sync();\n",
      replace: "",
    }],
    killers: [LOG_REPAIRER],
  },
  {
    name: "segment_scrub_starts_over",
    edits: [{
      file: "core/replica/repair/scrubber.ts",
      find: "parts.passes.getPosition(TASK)",
      replace: "undefined",
    }],
    killers: [{
      kind: "test",
      file: "tests/core/replica/tasks/passes_test.ts",
    }],
  },
  {
    name: "pack_scrub_starts_over",
    edits: [{
      file: "core/replica/packs/local_packs.ts",
      find: "passes.getPosition(SCRUB_TASK)",
      replace: "undefined",
    }],
    killers: [{
      kind: "test",
      file: "tests/core/replica/tasks/passes_test.ts",
    }],
  },
  {
    name: "scrub_never_advances",
    edits: [{
      file: "core/replica/repair/scrubber.ts",
      find: "        this.#nextIndex = result.next ?? logIndex(0);\n",
      replace: "        this.#nextIndex = logIndex(0);\n",
    }],
    killers: [{
      kind: "test",
      file: "tests/core/replica/repair/damage_test.ts",
    }],
  },
  {
    name: "crash_on_unreadable_sector",
    edits: [{
      file: "core/log/tolerant_read.ts",
      find: `    if (!isProglogError(error, "disk_failed")) throw error;\n`,
      replace: `    if (error !== undefined) throw error;\n`,
    }],
    killers: [REPLICA],
  },
  {
    name: "crash_on_unreadable_term",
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
    killers: [{
      kind: "test",
      file: "tests/core/replica/stored/log_view_test.ts",
    }],
  },
];
