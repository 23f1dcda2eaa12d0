/**
 * Mutants of the recovery from a torn tail, and of the saving of entries after a
 * forced election.
 */
import type { Mutant, SeedKiller, TestKiller } from "./mutant.ts";

const TORN_TAIL: TestKiller = {
  kind: "test",
  file: "tests/core/replica/torn_tail_test.ts",
};
const FORCED: TestKiller = {
  kind: "test",
  file: "tests/core/replica/forced_election_test.ts",
};
const SCENARIOS: TestKiller = {
  kind: "test",
  file: "tests/core/raft/scenario_test.ts",
};
/** Simulates damage to the last entries of one replica. */
const DAMAGED_TAILS: SeedKiller = {
  kind: "seeds",
  simulator: "replica",
  dataLoss: "damaged_tail",
  seedsMax: 30,
};

export const TORN_TAIL_MUTANTS: readonly Mutant[] = [
  {
    name: "trust_log_after_torn_tail",
    edits: [{
      file: "core/replica/stored/recover.ts",
      find: "  if (tail.mayHaveBeenDurable) {",
      replace: "  if (tail.sizeBytes < 0) {",
    }],
    killers: [TORN_TAIL, DAMAGED_TAILS],
  },
  {
    name: "truncate_tail_before_doubt_is_durable",
    edits: [{
      file: "core/log/recovery/torn_tail.ts",
      find: "  if (tail !== undefined) await beforeTruncate?.(tail);\n",
      replace:
        "  keptFile?.truncate(position);\n  if (tail !== undefined) await beforeTruncate?.(tail);\n",
    }],
    killers: [TORN_TAIL],
  },
  {
    name: "take_short_entry_for_unfinished_write",
    edits: [{
      file: "core/log/recovery/torn_tail.ts",
      find: "isUnfinishedWrite(keptFile, position))",
      replace:
        '(isUnfinishedWrite(keptFile, position) || reason === "the entry is truncated"))',
    }],
    killers: [TORN_TAIL],
  },
  {
    name: "doubt_log_after_interrupted_write",
    edits: [{
      file: "core/log/segment/unfinished_write.ts",
      find: "  bytes.set(mark);\n",
      replace: "",
    }],
    killers: [TORN_TAIL],
  },
  {
    name: "forget_doubt_on_bootstrap",
    edits: [{
      file: "core/replica/bootstrap.ts",
      find: "term(currentTerm + 1), memory }",
      replace: "term(currentTerm + 1) }",
    }],
    killers: [TORN_TAIL],
  },
  {
    name: "end_doubt_before_sync",
    edits: [{
      file: "core/raft/lost_entries.ts",
      find:
        "  if (state.entries.durableIndex < state.catchUpTarget.index) return;\n",
      replace: "",
    }],
    killers: [SCENARIOS],
  },
  {
    name: "hide_expired_doubt_from_candidate",
    edits: [{
      file: "core/raft/election.ts",
      find: "    ...(isDoubtExpired && { isDoubtExpired }),\n",
      replace: "",
    }],
    killers: [FORCED],
  },
  {
    name: "ignore_own_doubt_as_candidate",
    edits: [{
      file: "core/raft/election.ts",
      find:
        '  if (state.integrity === "doubtful") role.doubtfulVoters.add(state.id);\n',
      replace: "",
    }],
    killers: [FORCED],
  },
  {
    name: "omit_forced_elections_from_votes",
    edits: [{
      file: "core/raft/election.ts",
      find: "    ...getForcedElections(state),\n",
      replace: "",
    }],
    killers: [FORCED],
  },
  {
    name: "forget_forced_elections_on_restart",
    edits: [{
      file: "core/raft/raft.ts",
      find: "options.hardState?.forcedElections ?? []",
      replace: "[]",
    }],
    killers: [FORCED],
  },
  {
    name: "remember_only_last_forced_election",
    edits: [{
      file: "core/raft/forced_elections.ts",
      find: ".slice(-FORCED_ELECTIONS_MAX)",
      replace: ".slice(-1)",
    }],
    killers: [FORCED],
  },
  {
    name: "replicate_to_uninformed_follower",
    edits: [{
      file: "core/raft/replication.ts",
      find: "    if (isUninformed(state, progress)) continue;\n",
      replace: "",
    }],
    killers: [FORCED],
  },
  {
    name: "truncate_overruled_entries_unsaved",
    edits: [{
      file: "core/raft/follower.ts",
      find:
        "  if (findOverruled(state, from) !== undefined) state.entries.saveFrom(from);\n",
      replace: "",
    }],
    killers: [FORCED],
  },
  {
    name: "save_every_truncated_entry",
    edits: [{
      file: "core/raft/follower.ts",
      find: "findOverruled(state, from) !== undefined",
      replace: "state.forcedElections.length > 0",
    }],
    killers: [FORCED],
  },
  {
    name: "install_snapshot_over_overruled_entries",
    edits: [{
      file: "core/raft/snapshot.ts",
      find:
        "  if (overruledIndex !== undefined) state.entries.saveFrom(overruledIndex);\n",
      replace: "",
    }],
    killers: [FORCED],
  },
  {
    name: "discard_entries_before_copy_is_synced",
    edits: [{
      file: "core/replica/stored/discarded_entries.ts",
      find: "      await file.sync();\n",
      replace: "",
    }],
    killers: [FORCED],
  },
  {
    name: "discard_entries_before_copy_is_named",
    edits: [{
      file: "core/replica/stored/discarded_entries.ts",
      find: "      await disk.syncDirectory(discardedDirectory(directory));\n",
      replace: "",
    }],
    killers: [FORCED],
  },
  {
    name: "keep_overruled_commit_hint",
    edits: [{
      file: "core/replica/stored/recover.ts",
      find: "    stateFile.writeCommitHint(savedCommitIndex);\n",
      replace: "",
    }],
    killers: [FORCED],
  },
  {
    name: "keep_overruled_checkpoint",
    edits: [{
      file: "core/replica/stored/recover.ts",
      find: "isOverruled(state.lastIncluded, hardState.forcedElections)",
      replace: "isOverruled(state.lastIncluded, [])",
    }],
    killers: [FORCED],
  },
];
