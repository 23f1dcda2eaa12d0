/** Mutants of forced elections, their report, and the export of discarded records. */
import type { Mutant, TestKiller } from "./mutant.ts";

const BLOCKED: TestKiller = {
  kind: "test",
  file: "tests/core/replica/blocked_election_test.ts",
};
const SIMULATOR: TestKiller = {
  kind: "test",
  file: "tests/sim/raft/forced_elections_test.ts",
};
const RECONCILE: TestKiller = {
  kind: "test",
  file: "tests/core/membership/reconcile_test.ts",
};
const DISCARDED: TestKiller = {
  kind: "test",
  file: "tests/core/node/read_discarded_test.ts",
};

export const ELECTION_MUTANTS: readonly Mutant[] = [
  {
    name: "force_election_by_default",
    edits: [{
      file: "core/raft/config.ts",
      find: "doubtMaxMs: Infinity",
      replace: "doubtMaxMs: 30_000",
    }],
    killers: [BLOCKED],
  },
  {
    name: "force_election_without_command",
    edits: [{
      file: "core/raft/blocked_election.ts",
      find: "< state.config.doubtMaxMs",
      replace: "< 0",
    }],
    killers: [SIMULATOR],
  },
  {
    name: "start_election_timer_at_startup",
    edits: [{
      file: "core/raft/blocked_election.ts",
      find: "state.nowMs - blockedSinceMs",
      replace: "state.nowMs - state.startedAtMs",
    }],
    killers: [BLOCKED],
  },
  {
    name: "keep_election_authorization_forever",
    edits: [{
      file: "core/raft/blocked_election.ts",
      find: "state.nowMs < authorization.untilMs",
      replace: "true",
    }],
    killers: [BLOCKED],
  },
  {
    name: "force_election_after_a_missed_leader",
    edits: [{
      file: "core/raft/blocked_election.ts",
      find: "forced?.term === last.term",
      replace: "forced !== undefined",
    }],
    killers: [BLOCKED],
  },
  {
    name: "force_election_of_shorter_log",
    edits: [{
      file: "core/raft/blocked_election.ts",
      find: " && isAtLeast(last, forced)",
      replace: "",
    }],
    killers: [BLOCKED],
  },
  {
    name: "dismiss_later_forced_elections",
    edits: [{
      file: "core/cluster/possible_loss.ts",
      find: "if (electionCount === 0)",
      replace: "if (dismissedCount > 0)",
    }],
    killers: [BLOCKED],
  },
  {
    name: "remove_member_with_only_copy",
    edits: [{
      file: "core/membership/reconcile.ts",
      find: "mayHaveOnlyCopy(raft.possibleLoss, plan.member.name)",
      replace: "false",
    }],
    killers: [RECONCILE],
  },
  {
    name: "doubt_unsynced_log_after_kill",
    edits: [{
      file: "core/replica/stored/state_file.ts",
      find: 'isSameCache ? memory : "doubtful"',
      replace: '"doubtful"',
    }],
    killers: [BLOCKED],
  },
  {
    name: "trust_cache_after_failed_sync",
    edits: [{
      file: "core/replica/shutdown.ts",
      find: "    this.#recovered.stateFile.distrustCache();\n",
      replace: "",
    }],
    killers: [BLOCKED],
  },
  {
    name: "export_aborted_discarded_records",
    edits: [{
      file: "core/replica/stored/discarded_outcomes.ts",
      find: 'transaction.state !== "committed"',
      replace: "false",
    }],
    killers: [DISCARDED],
  },
  {
    name: "export_half_of_discarded_transaction",
    edits: [{
      file: "core/replica/stored/discarded_outcomes.ts",
      find: "else if (isPartial)",
      replace: "else if (false)",
    }],
    killers: [DISCARDED],
  },
  {
    name: "export_kept_atomic_write",
    edits: [{
      file: "core/replica/stored/discarded_outcomes.ts",
      find: "id < this.#firstIndex",
      replace: "false",
    }],
    killers: [DISCARDED],
  },
  {
    name: "dump_unknown_outcome_as_committed",
    edits: [{
      file: "core/node/dump_transactions.ts",
      find: "offset >= (logs.nextOffset(logId) ?? 0)",
      replace: "false",
    }],
    killers: [DISCARDED],
  },
];
