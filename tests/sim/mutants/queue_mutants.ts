/** Mutants of work queues. */
import type { Mutant, TestKiller } from "./mutant.ts";

const LEADER = "net/service/queues/leader_queue.ts";
const LETTERS = "net/service/queues/dead_letters/dead_letter_writer.ts";

const WORKERS: TestKiller = {
  kind: "test",
  file: "tests/sim/queue/queue_sim_test.ts",
};

const THROTTLE = "net/service/queues/dispatch/queue_throttle.ts";

const LIMITS: TestKiller = {
  kind: "test",
  file: "tests/sim/queue/limits_sim_test.ts",
};

const RESULTS: TestKiller = {
  kind: "test",
  file: "tests/net/service/queues/job_results_test.ts",
};

const TRANSIENT: TestKiller = {
  kind: "test",
  file: "tests/net/service/queues/transient_workers_test.ts",
};

export const QUEUE_MUTANTS: readonly Mutant[] = [{
  name: "let_a_transient_worker_settle_the_job_of_another",
  edits: [{
    file: "net/service/queues/workers/transient_workers.ts",
    find: "lease?.worker === worker &&",
    replace: "lease !== undefined &&",
  }],
  killers: [TRANSIENT],
}, {
  name: "drop_the_results_of_a_batch_with_a_lost_job",
  edits: [{
    file: "net/service/queues/outcomes/result_writer.ts",
    find: '"job_lost") return [...outcomes];',
    replace: '"job_lost") return [];',
  }],
  killers: [RESULTS],
}, {
  name: "report_a_trimmed_job_as_done",
  edits: [{
    file: "net/service/queues/jobs/job_inspector.ts",
    find: " && queue.deletedCount === deletedCount",
    replace: "",
  }],
  killers: [RESULTS],
}, {
  name: "move_an_id_to_any_record_with_its_header",
  edits: [{
    file: "net/service/queues/dead_letters/dead_letter_requeue.ts",
    find: " || job.offset !== letter.offset",
    replace: "",
  }],
  killers: [RESULTS],
}, {
  name: "start_a_burst_of_jobs_after_an_election",
  edits: [{
    file: THROTTLE,
    find: "this.#inheritedStartMs = options.leaderSinceMs;",
    replace: "this.#inheritedStartMs = -Infinity;",
  }],
  killers: [LIMITS],
}, {
  name: "start_a_burst_of_jobs_after_idleness",
  edits: [{
    file: THROTTLE,
    find: "clock.monotonicMs() - intervalMs - toleranceMs",
    replace: "clock.monotonicMs() - rateWindowMs",
  }],
  killers: [LIMITS],
}, {
  name: "start_jobs_before_the_workers_of_other_partitions_reconnect",
  edits: [{
    file: "net/service/queues/dispatch/job_pump.ts",
    find: "dispatcher.runningCount + dispatcher.heldCount",
    replace: "dispatcher.runningCount",
  }],
  killers: [{
    kind: "test",
    file: "tests/net/service/queues/queue_throttle_test.ts",
  }],
}, {
  name: "grant_a_late_claim_beyond_the_limit_on_running_jobs",
  edits: [{
    file: "net/service/queues/workers/job_claims.ts",
    find: "isLate && !pump.admitsClaim(offset)",
    replace: "false",
  }],
  killers: [{
    kind: "test",
    file: "tests/net/service/queues/queue_throttle_test.ts",
  }],
}, {
  name: "assign_jobs_of_a_paused_queue",
  edits: [{
    file: "net/service/queues/dispatch/job_pump.ts",
    find: "if (this.#options.isPaused()) return true;",
    replace: "",
  }],
  killers: [WORKERS],
}, {
  name: "round_a_job_id_in_the_input",
  edits: [{
    file: "cli/commands/records/record_json.ts",
    find: "parseFields(json, source, parseKeepingDigits)",
    replace: "parseFields(json, source)",
  }],
  killers: [{
    kind: "test",
    file: "tests/cli/commands/queues/job_ids_test.ts",
  }],
}, {
  name: "end_a_pause_when_the_queue_is_reset",
  edits: [{
    file: "core/cluster/queues/queue_pauses.ts",
    find: "!this.#parts.hasCursor(ref)",
    replace: "!this.#parts.hasQueue(ref)",
  }],
  killers: [{
    kind: "test",
    file: "tests/cli/commands/queues/queue_pause_test.ts",
  }],
}, {
  name: "advance_floor_past_unfinished_job",
  edits: [{
    file: "core/cluster/queues/offset_runs.ts",
    find: "    if (merged.start === this.#floor) {",
    replace: "    if (merged.start <= this.#floor + 1) {",
  }],
  killers: [
    WORKERS,
    { kind: "test", file: "tests/core/cluster/queues/queues_test.ts" },
  ],
}, {
  name: "reassign_jobs_before_workers_reconnect",
  edits: [{
    file: "net/service/queues/dispatch/takeover.ts",
    find: "    if (waitMs > 0) return waitMs;",
    replace: "    if (waitMs === Infinity) return waitMs;",
  }],
  killers: [WORKERS],
}, {
  name: "confirm_a_dead_letter_before_it_is_written",
  edits: [{
    file: LETTERS,
    find: "await this.#append(first);\n    await this.#confirm(first);",
    replace: "await this.#confirm(first);\n    await this.#append(first);",
  }],
  killers: [{
    kind: "test",
    file: "tests/net/service/queues/dead_letter_writer_test.ts",
  }],
}, {
  name: "write_a_dead_letter_again",
  edits: [{
    file: LETTERS,
    find: "        producer: {\n",
    replace: "        producer: undefined && {\n",
  }],
  killers: [{
    kind: "test",
    file: "tests/net/service/queues/dead_letter_writer_test.ts",
  }],
}, {
  name: "heartbeat_does_not_extend_lease",
  edits: [{
    file: LEADER,
    find: "    this.#leases.renew(name);",
    replace: "    this.#leases.getLeaseMs(name);",
  }],
  killers: [{
    kind: "test",
    file: "tests/net/service/queues/leader_queue_test.ts",
  }],
}, {
  name: "keep_a_job_that_a_stream_reported_as_lost",
  edits: [{
    file: "net/service/queues/workers/work_stream.ts",
    find: "queue.requeueRevokedJobs(this.#worker, lost);",
    replace: "",
  }],
  killers: [
    { kind: "test", file: "tests/net/service/queues/leader_queue_test.ts" },
  ],
}, {
  name: "assign_jobs_from_a_fenced_queue",
  edits: [{
    file: "net/service/queues/dispatch/job_pump.ts",
    find: "    this.#options.endIfFenced();\n",
    replace: "",
  }],
  killers: [
    { kind: "test", file: "tests/net/service/queues/step_down_test.ts" },
  ],
}, {
  name: "keep_jobs_that_a_worker_never_received",
  edits: [{
    file: LEADER,
    find: "      .filter((offset) => !claimed.has(offset));",
    replace: "      .filter((offset) => claimed.has(-1 - offset));",
  }],
  killers: [WORKERS],
}, {
  name: "count_every_worker_loss_as_attempt",
  edits: [{
    file: "core/cluster/queues/job_dispatcher.ts",
    find: "countsAsAttempt: isOnlyRunningJob && job.lossCount > 1",
    replace: "countsAsAttempt: isOnlyRunningJob || job.lossCount > 0",
  }],
  killers: [WORKERS],
}];
