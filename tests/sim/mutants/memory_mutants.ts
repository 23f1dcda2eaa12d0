/**
 * Mutants of how Raft handles nodes that may have lost entries, unknown peers
 * and unresponsive learners.
 */
import type { Mutant, SeedHunter, TestHunter } from "./mutant.ts";

const FORGETFUL: TestHunter = {
  kind: "test",
  file: "tests/core/replica/lost_entries_test.ts",
};
const SCENARIOS: TestHunter = {
  kind: "test",
  file: "tests/core/raft/scenario_test.ts",
};

/**
 * Simulates power loss on one replica at a time, without a sync after every
 * write.
 */
const POWER: SeedHunter = {
  kind: "seeds",
  simulator: "replica",
  forgetting: "unsynced_of_one",
  seedsMax: 40,
};

/**
 * Simulates a node that loses entries while the leader to which it acknowledged
 * them stays in office.
 */
const NODES: SeedHunter = { ...POWER, simulator: "node", seedsMax: 20 };

export const MEMORY_MUTANTS: readonly Mutant[] = [
  {
    name: "leave_behind_who_forgot",
    edits: [{
      file: "core/raft/leader.ts",
      find: "    return onEntriesLost(state, role, progress, message);\n",
      replace: "",
    }],
    hunters: [NODES],
  },
  {
    name: "vote_in_doubt_as_any_other",
    edits: [{
      file: "core/raft/lost_entries.ts",
      find:
        `  return leaderlessMs >= state.config.doubtMaxMs ? "granted" : "doubtful";`,
      replace: `  return leaderlessMs >= 0 ? "granted" : "doubtful";`,
    }],
    hunters: [FORGETFUL, SCENARIOS, POWER],
  },
  {
    name: "recall_whatever_the_leader_claims",
    edits: [{
      file: "core/raft/lost_entries.ts",
      find: "  if (localTerm === matchTerm) return true;",
      replace:
        "  if (localTerm === matchTerm || localTerm === undefined) return true;",
    }],
    // About one simulator seed in ninety also kills it.
    hunters: [FORGETFUL, SCENARIOS],
  },
  {
    name: "regain_before_it_has_all",
    edits: [{
      file: "core/raft/lost_entries.ts",
      find: "  if (heartbeat.matchIndex < state.catchUp.index) return;\n",
      replace: "",
    }],
    hunters: [SCENARIOS],
  },
  {
    name: "follow_another_history",
    edits: [{
      file: "core/raft/lost_entries.ts",
      find:
        "  if (localTerm === undefined || localTerm === remote.term) return;",
      replace: "  if (localTerm === undefined || localTerm >= 0) return;",
    }],
    hunters: [FORGETFUL, SCENARIOS],
  },
  {
    name: "hear_strangers",
    edits: [{
      file: "core/raft/admission.ts",
      find:
        "  return silentMs >= LEADERLESS_TIMEOUTS * state.config.electionTimeoutMs;",
      replace: "  return silentMs >= 0;",
    }],
    hunters: [SCENARIOS],
  },
  {
    name: "promote_a_dead_learner",
    edits: [{
      file: "core/raft/membership.ts",
      find: "    silentMs < state.config.electionTimeoutMs &&",
      replace: "    silentMs < Infinity &&",
    }],
    hunters: [SCENARIOS],
    isInGate: true,
  },
];
