/** Mutants of the Raft protocol. */
import type { Mutant, SeedKiller, TestKiller } from "./mutant.ts";

const RAFT: SeedKiller = { kind: "seeds", simulator: "raft", seedsMax: 2_000 };
const REPLICA: SeedKiller = {
  kind: "seeds",
  simulator: "replica",
  seedsMax: 300,
};

const SCENARIOS: TestKiller = {
  kind: "test",
  file: "tests/core/raft/scenario_test.ts",
};

const CATCH_UP: TestKiller = {
  kind: "test",
  file: "tests/core/raft/catch_up_throttle_test.ts",
};

const BAD_NETWORK: TestKiller = {
  kind: "test",
  file: "tests/core/raft/bad_network_test.ts",
};

export const RAFT_MUTANTS: readonly Mutant[] = [
  {
    name: "wait_long_after_a_split_vote",
    edits: [{
      file: "core/raft/state.ts",
      find:
        "  const timeoutMs = isFirstElection ? heartbeatIntervalMs : electionTimeoutMs;",
      replace:
        "  const timeoutMs = isFirstElection ? electionTimeoutMs : electionTimeoutMs;",
    }],
    killers: [{ kind: "test", file: "tests/core/raft/failover_time_test.ts" }],
  },
  {
    name: "step_down_without_transfer_or_backoff",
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
    killers: [BAD_NETWORK],
  },
  {
    name: "campaign_without_backoff_after_quorum_loss",
    edits: [{
      file: "core/raft/leader.ts",
      find: "const CAMPAIGN_BACKOFF_MS = 60_000;",
      replace: "const CAMPAIGN_BACKOFF_MS = 0;",
    }],
    killers: [SCENARIOS],
  },
  {
    name: "send_commit_request_before_earlier_responses",
    edits: [{
      file: "core/raft/commit_notification.ts",
      find: "  sendAfterPersist(state, {\n",
      replace: "  state.output.sendNow.push({\n",
    }],
    killers: [SCENARIOS],
  },
  {
    name: "do_not_throttle_catch_up",
    edits: [{
      file: "core/raft/replication.ts",
      find: "  const dueMs = lastSentAtMs + CATCH_UP_PAUSE_MS;\n",
      replace: "  const dueMs = lastSentAtMs;\n",
    }],
    killers: [CATCH_UP],
  },
  {
    name: "throttle_catch_up_below_write_rate",
    edits: [{
      file: "core/raft/replication.ts",
      find: "const CATCH_UP_RATIO_MIN = 2;",
      replace: "const CATCH_UP_RATIO_MIN = 0;",
    }],
    killers: [CATCH_UP],
  },
  {
    name: "acknowledge_only_first_heartbeat_round",
    edits: [{
      file: "core/raft/follower.ts",
      find: "heartbeat.round === role.acknowledgedRound",
      replace: "role.acknowledgedRound !== undefined",
    }],
    killers: [SCENARIOS, RAFT],
  },
  {
    name: "vote_before_persist",
    edits: [{
      file: "core/raft/election.ts",
      find: `  sendAfterPersist(state, {
    ...createEnvelope(state, request.from),
    kind: "vote_response",`,
      replace: `  state.output.sendNow.push({
    ...createEnvelope(state, request.from),
    kind: "vote_response",`,
    }],
    killers: [SCENARIOS, RAFT],
  },
  {
    name: "commit_old_term",
    edits: [{
      file: "core/raft/leader.ts",
      find:
        "  if (quorumIndex <= state.commitIndex || quorumIndex < role.termStartIndex) {\n    return;\n  }\n",
      replace: "  if (quorumIndex <= state.commitIndex) return;\n",
    }, {
      // The simulator must detect the bug without the help of the assertion.
      file: "core/raft/leader.ts",
      find: "quorumTerm === state.term",
      replace: "true",
    }],
    killers: [RAFT, { ...RAFT, preset: "figure_8", rules: "effects" }],
  },
  {
    name: "ack_before_sync",
    edits: [{
      file: "core/raft/follower.ts",
      find: `  sendAfterPersist(state, {
    ...createEnvelope(state, append.from),
    kind: "append_accepted",`,
      replace: `  state.output.sendNow.push({
    ...createEnvelope(state, append.from),
    kind: "append_accepted",`,
    }],
    killers: [RAFT],
  },
  {
    name: "skip_pre_vote_term_check",
    edits: [{
      file: "core/raft/election.ts",
      find: "  const isGranted = request.term > state.term && isUpToDate",
      replace: "  const isGranted = isUpToDate",
    }],
    killers: [RAFT, { ...RAFT, rules: "effects" }],
  },
  {
    name: "forget_to_truncate",
    edits: [{
      file: "core/raft/follower.ts",
      find: "    entries.termAt(index) !== term\n",
      replace: "    index > entries.lastIndex && term > 0\n",
    }],
    killers: [RAFT, REPLICA],
  },
  {
    name: "wait_for_exited_leader",
    edits: [{
      file: "core/raft/election.ts",
      find: "  if (state.leaderExitedAtMs !== undefined) return false;\n",
      replace: "",
    }],
    killers: [SCENARIOS],
  },
  {
    name: "campaign_immediately_after_pause",
    edits: [{
      file: "core/raft/election.ts",
      find: "  if (deferAfterPause(state, state.electionDeadlineMs)) return;\n",
      replace: "",
    }],
    killers: [SCENARIOS],
  },
  {
    name: "keep_exit_flag_after_leader_contact",
    edits: [{
      file: "core/raft/follower.ts",
      find: "  state.leaderExitedAtMs = undefined;\n",
      replace: "",
    }],
    killers: [SCENARIOS],
  },
  {
    name: "resend_snapshot_on_duplicate_response",
    edits: [{
      file: "core/raft/leader.ts",
      find: "  if (snapshot.position === message.position) return;\n",
      replace: "",
    }],
    killers: [SCENARIOS],
  },
  {
    name: "two_changes_at_once",
    edits: [{
      file: "core/raft/membership.ts",
      find:
        `  return latest.index > state.commitIndex ? "change_pending" : undefined;`,
      replace: "  return undefined;",
    }],
    killers: [RAFT],
  },
  {
    // A leader lease of half the election timeout, which is safe unless a clock
    // stops.
    name: "serve_reads_from_leader_lease",
    edits: [{
      file: "core/raft/commit.ts",
      find: "  role.reads.add({ context: read.context, from: read.from });",
      replace: `  const heardMs = getQuorumValue(
    getVoters(state),
    (id) => id === state.id ? state.nowMs : role.progress.get(id)?.lastContactAtMs ?? 0,
  );
  const isLeased = state.nowMs - heardMs < state.config.electionTimeoutMs / 2 &&
    state.entries.termAt(state.commitIndex) === state.term;
  if (isLeased) completeRead(state, { ...read, index: state.commitIndex });
  else role.reads.add({ context: read.context, from: read.from });`,
    }],
    killers: [{ ...RAFT, preset: "sleep" }],
  },
  {
    name: "treat_unknown_message_kind_as_corrupt",
    edits: [{
      file: "core/raft/codec.ts",
      find: "  if (kindCode >= KINDS.length) return undefined;\n",
      replace: "",
    }],
    killers: [RAFT, REPLICA],
  },
  {
    name: "read_without_quorum",
    edits: [{
      file: "core/raft/commit.ts",
      find: "  role.reads.add({ context: read.context, from: read.from });",
      replace: "  completeRead(state, { ...read, index: state.commitIndex });",
    }],
    killers: [RAFT, REPLICA],
  },
];
