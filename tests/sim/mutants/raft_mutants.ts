/** Mutants of the Raft protocol. */
import type { Mutant, SeedHunter, TestHunter } from "./mutant.ts";

const RAFT: SeedHunter = { kind: "seeds", simulator: "raft", seedsMax: 2_000 };
const REPLICA: SeedHunter = {
  kind: "seeds",
  simulator: "replica",
  seedsMax: 300,
};

const SCENARIOS: TestHunter = {
  kind: "test",
  file: "tests/core/raft/scenario_test.ts",
};

const PACE: TestHunter = {
  kind: "test",
  file: "tests/core/raft/catch_up_throttle_test.ts",
};

const BAD_NETWORK: TestHunter = {
  kind: "test",
  file: "tests/core/raft/bad_network_test.ts",
};

export const RAFT_MUTANTS: readonly Mutant[] = [
  {
    name: "wait_long_after_a_split_vote",
    edits: [{
      file: "core/raft/state.ts",
      find:
        "  const waitMs = isFirst ? heartbeatIntervalMs : electionTimeoutMs;",
      replace:
        "  const waitMs = isFirst ? electionTimeoutMs : electionTimeoutMs;",
    }],
    hunters: [{ kind: "test", file: "tests/core/raft/failover_time_test.ts" }],
  },
  {
    name: "lead_on_behind_a_bad_network",
    edits: [{
      file: "core/raft/leader.ts",
      find: "  state.backoffUntilMs = state.nowMs + CAMPAIGN_BACKOFF_MS;\n" +
        "  transferAndStepDown(state, role, reason);",
      replace: "  stepDown(state, reason);",
    }, {
      file: "core/raft/leader.ts",
      find: "import { transferAndStepDown }",
      replace: "import { stepDown, transferAndStepDown }",
    }],
    hunters: [BAD_NETWORK],
  },
  {
    name: "stand_first_after_losing_the_majority",
    edits: [{
      file: "core/raft/leader.ts",
      find: "const CAMPAIGN_BACKOFF_MS = 60_000;",
      replace: "const CAMPAIGN_BACKOFF_MS = 0;",
    }],
    hunters: [SCENARIOS],
  },
  {
    name: "announce_a_reader_before_older_answers",
    edits: [{
      file: "core/raft/commit_notification.ts",
      find: "  sendAfterPersist(state, {\n",
      replace: "  state.output.sendNow.push({\n",
    }],
    hunters: [SCENARIOS],
  },
  {
    name: "feed_whatever_writers_feel",
    edits: [{
      file: "core/raft/replication.ts",
      find: "  const dueMs = sentMs + CATCH_UP_PAUSE_MS;\n",
      replace: "  const dueMs = sentMs;\n",
    }],
    hunters: [PACE],
  },
  {
    name: "feed_less_than_is_written",
    edits: [{
      file: "core/raft/replication.ts",
      find: "const CATCH_UP_RATIO = 2;",
      replace: "const CATCH_UP_RATIO = 0;",
    }],
    hunters: [PACE],
  },
  {
    name: "answer_one_round_only",
    edits: [{
      file: "core/raft/follower.ts",
      find: "heartbeat.round === role.acknowledgedRound",
      replace: "role.acknowledgedRound !== undefined",
    }],
    hunters: [SCENARIOS, RAFT],
  },
  {
    name: "vote_before_persist",
    edits: [{
      file: "core/raft/election.ts",
      find: `  sendAfterPersist(state, {
    ...envelope(state, request.from),
    kind: "vote_response",`,
      replace: `  state.output.sendNow.push({
    ...envelope(state, request.from),
    kind: "vote_response",`,
    }],
    hunters: [SCENARIOS, RAFT],
  },
  {
    name: "commit_old_term",
    edits: [{
      file: "core/raft/leader.ts",
      find:
        "  if (reached <= state.commitIndex || reached < role.termStartIndex) return;\n",
      replace: "  if (reached <= state.commitIndex) return;\n",
    }],
    hunters: [RAFT, { ...RAFT, directed: "figure_8", rules: "effects" }],
  },
  {
    name: "ack_before_sync",
    edits: [{
      file: "core/raft/follower.ts",
      find: `  sendAfterPersist(state, {
    ...envelope(state, append.from),
    kind: "append_accepted",`,
      replace: `  state.output.sendNow.push({
    ...envelope(state, append.from),
    kind: "append_accepted",`,
    }],
    hunters: [RAFT],
    isInGate: true,
  },
  {
    name: "skip_pre_vote_term_check",
    edits: [{
      file: "core/raft/election.ts",
      find: "  const isGranted = request.term > state.term && isUpToDate",
      replace: "  const isGranted = isUpToDate",
    }],
    hunters: [RAFT, { ...RAFT, rules: "effects" }],
  },
  {
    name: "forget_to_truncate",
    edits: [{
      file: "core/raft/follower.ts",
      find: "    entries.termAt(index) !== term\n",
      replace: "    index > entries.lastIndex && term > 0\n",
    }],
    hunters: [RAFT, REPLICA],
  },
  {
    name: "wait_for_a_leader_that_ended",
    edits: [{
      file: "core/raft/election.ts",
      find: "  if (state.leaderExitedMs !== undefined) return false;\n",
      replace: "",
    }],
    hunters: [SCENARIOS],
  },
  {
    name: "campaign_before_reading_the_mail",
    edits: [{
      file: "core/raft/election.ts",
      find: "  if (deferAfterPause(state, state.electionDeadlineMs)) return;\n",
      replace: "",
    }],
    hunters: [SCENARIOS],
  },
  {
    name: "vote_against_a_leader_that_is_heard_again",
    edits: [{
      file: "core/raft/follower.ts",
      find: "  state.leaderExitedMs = undefined;\n",
      replace: "",
    }],
    hunters: [SCENARIOS],
  },
  {
    name: "send_the_rest_for_each_copy_of_an_answer",
    edits: [{
      file: "core/raft/leader.ts",
      find: "  if (snapshot.position === message.position) return;\n",
      replace: "",
    }],
    hunters: [SCENARIOS],
  },
  {
    name: "two_changes_at_once",
    edits: [{
      file: "core/raft/membership.ts",
      find:
        `  return latest.index > state.commitIndex ? "change_pending" : undefined;`,
      replace: "  return undefined;",
    }],
    hunters: [RAFT],
  },
  {
    // A leader lease of half the election timeout, which is safe unless a clock
    // stops.
    name: "read_by_the_clock_of_a_machine_that_slept",
    edits: [{
      file: "core/raft/commit.ts",
      find: "  role.reads.add({ context: read.context, from: read.from });",
      replace: `  const heardMs = reachedByMajority(
    voters(state),
    (id) => id === state.id ? state.nowMs : role.progress.get(id)?.heardMs ?? 0,
  );
  const isLeased = state.nowMs - heardMs < state.config.electionTimeoutMs / 2 &&
    state.entries.termAt(state.commitIndex) === state.term;
  if (isLeased) answer(state, { ...read, index: state.commitIndex });
  else role.reads.add({ context: read.context, from: read.from });`,
    }],
    hunters: [{ ...RAFT, directed: "sleep" }],
  },
  {
    name: "take_what_a_later_version_says_for_damage",
    edits: [{
      file: "core/raft/codec.ts",
      find: "  if (number >= KINDS.length) return undefined;\n",
      replace: "",
    }],
    hunters: [RAFT, REPLICA],
  },
  {
    name: "read_without_quorum",
    edits: [{
      file: "core/raft/commit.ts",
      find: "  role.reads.add({ context: read.context, from: read.from });",
      replace: "  answer(state, { ...read, index: state.commitIndex });",
    }],
    hunters: [RAFT, REPLICA],
  },
];
