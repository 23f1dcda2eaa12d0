/**
 * Mutants of how Raft handles nodes that may have lost entries, unknown peers
 * and unresponsive learners.
 */
import type { Mutant, SeedKiller, TestKiller } from "./mutant.ts";

const LOST_ENTRIES: TestKiller = {
  kind: "test",
  file: "tests/core/replica/lost_entries_test.ts",
};
const SCENARIOS: TestKiller = {
  kind: "test",
  file: "tests/core/raft/scenario_test.ts",
};

/**
 * Simulates power loss on one replica at a time, without a sync after every
 * write.
 */
const POWER: SeedKiller = {
  kind: "seeds",
  simulator: "replica",
  dataLoss: "unsynced_on_one",
  seedsMax: 40,
};

/**
 * Simulates a node that loses entries while the leader to which it acknowledged
 * them stays in office.
 */
const NODES: SeedKiller = { ...POWER, simulator: "node", seedsMax: 20 };

export const LOST_ENTRIES_MUTANTS: readonly Mutant[] = [
  {
    name: "ignore_follower_that_lost_entries",
    edits: [{
      file: "core/raft/leader.ts",
      find: "    return handleEntriesLost(state, role, progress, message);\n",
      replace: "",
    }],
    killers: [NODES],
  },
  {
    name: "vote_normally_after_possible_entry_loss",
    edits: [{
      file: "core/raft/lost_entries.ts",
      find: `  return isForcedFor(state, last) ? "granted" : "doubtful";`,
      replace: `  return "granted";`,
    }],
    killers: [LOST_ENTRIES, SCENARIOS, POWER],
  },
  {
    name: "accept_match_index_beyond_local_log",
    edits: [{
      file: "core/raft/lost_entries.ts",
      find: "  if (localTerm === matchTerm) return true;",
      replace:
        "  if (localTerm === matchTerm || localTerm === undefined) return true;",
    }],
    // About one simulator seed in ninety also kills it.
    killers: [LOST_ENTRIES, SCENARIOS],
  },
  {
    name: "regain_vote_before_catching_up",
    edits: [{
      file: "core/raft/lost_entries.ts",
      find: "  if (heartbeat.matchIndex < state.catchUpTarget.index) return;\n",
      replace: "",
    }],
    killers: [SCENARIOS],
  },
  {
    name: "follow_leader_with_diverged_log",
    edits: [{
      file: "core/raft/lost_entries.ts",
      find:
        "  if (localTerm === undefined || localTerm === remote.term) return;",
      replace: "  if (localTerm === undefined || localTerm >= 0) return;",
    }],
    killers: [LOST_ENTRIES, SCENARIOS],
  },
  {
    name: "accept_messages_from_non_members",
    edits: [{
      file: "core/raft/admission.ts",
      find: "LEADERLESS_ELECTION_TIMEOUTS * state.config.electionTimeoutMs;",
      replace: "0;",
    }],
    killers: [SCENARIOS],
  },
  {
    name: "promote_a_dead_learner",
    edits: [{
      file: "core/raft/membership.ts",
      find: "    silentMs < state.config.electionTimeoutMs &&",
      replace: "    silentMs < Infinity &&",
    }],
    killers: [SCENARIOS],
    isInGate: true,
  },
];
