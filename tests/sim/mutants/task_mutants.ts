/** Mutants of the scheduler of background tasks, and of the deadlines of their waits. */
import type { Mutant } from "./mutant.ts";

/** A source file in core/replica, and the test in tests/core/replica that covers it. */
type Subject = readonly [source: string, test: string];

const SCHEDULER: Subject = ["tasks/scheduler.ts", "tasks/scheduler_test.ts"];
const COMMANDS: Subject = [
  "proposals/task_commands.ts",
  "proposals/task_commands_test.ts",
];
const TRANSFERS: Subject = [
  "packs/snapshot_transfers.ts",
  "packs/snapshot_transfers_test.ts",
];
const LAGGING: Subject = [
  "packs/lagging_followers.ts",
  "packs/lagging_followers_test.ts",
];
const STALLS = "tasks/stalls_test.ts";

function mutant(
  name: string,
  [source, test]: Subject,
  [find, replace]: readonly [find: string, replace: string],
): Mutant {
  return {
    name,
    edits: [{ file: `core/replica/${source}`, find, replace }],
    killers: [{ kind: "test", file: `tests/core/replica/${test}` }],
  };
}

/** The mutants of background tasks. */
export const TASK_MUTANTS: readonly Mutant[] = [
  mutant("runs_of_a_task_overlap", SCHEDULER, [
    "this.#isStopped || this.#running !== undefined",
    "this.#isStopped",
  ]),
  mutant("skipped_task_has_no_timer", SCHEDULER, [
    "      this.#clearRequests();\n      this.#schedule(this.#intervalMs);",
    "      this.#clearRequests();",
  ]),
  mutant("wake_during_a_run_is_lost", SCHEDULER, [
    "Math.min(this.#wakeDelayMs, this.#intervalMs)",
    "this.#intervalMs",
  ]),
  mutant("wake_postpones_a_run", SCHEDULER, [
    "if (this.#nowMs + delayMs < this.#timerAtMs) ",
    "",
  ]),
  mutant("wake_ends_a_backoff", SCHEDULER, [
    "this.#running !== undefined || this.#isPaused",
    "this.#running !== undefined",
  ]),
  mutant("task_retries_after_a_bug", SCHEDULER, [
    " || !isProglogError(error)",
    "",
  ]),
  mutant("stalled_task_is_not_reported", SCHEDULER, [
    "    this.#clearRequests();\n    this.#watchProgress();",
    "    this.#clearRequests();\n    this.#cancelTimer();",
  ]),
  mutant("slow_task_is_reported_as_stalled", SCHEDULER, [
    "this.#progress === progress && ",
    "",
  ]),
  mutant("stop_does_not_wait_for_a_task", SCHEDULER, [
    "    await this.#running;\n",
    "",
  ]),
  mutant("command_is_proposed_while_another_is_overdue", COMMANDS, [
    "      this.checkNoneOverdue();\n",
    "",
  ]),
  mutant("overdue_command_blocks_later_terms", COMMANDS, [
    " || submission.term !== leadership.term",
    "",
  ]),
  mutant("deadline_cuts_off_a_slow_commit", COMMANDS, [
    "if (mayExtend)",
    "if (false)",
  ]),
  mutant("overdue_command_counts_as_not_done", [
    "proposals/task_commands.ts",
    STALLS,
  ], [
    '{ outcome: "unknown", details',
    '{ outcome: "not_done", details',
  ]),
  mutant("jobs_wait_forever_for_a_snapshot", TRANSFERS, [
    "nowMs - transfer.atMs < PROGRESS_TIMEOUT_MS",
    "true",
  ]),
  mutant("every_job_waits_for_a_full_follower", LAGGING, [
    "    if (known?.manifestName === manifestName) return known.sinceMs;\n",
    "",
  ]),
  mutant("jobs_restart_a_slow_snapshot", TRANSFERS, [
    "    this.#transfers.set(from, { position, atMs });\n",
    "",
  ]),
  mutant(
    "repair_ignores_slow_peers",
    ["repair/repairer.ts", STALLS],
    ["this.#timeoutsMs.get(peer) ?? ", ""],
  ),
];
