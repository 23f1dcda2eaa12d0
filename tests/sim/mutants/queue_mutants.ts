/** Mutants of work queues. */
import type { Mutant, TestHunter } from "./mutant.ts";

const LEADER = "net/service/queues/leader_queue.ts";
const LETTERS = "net/service/queues/dead_letters.ts";

const WORKERS: TestHunter = {
  kind: "test",
  file: "tests/sim/queue/queue_sim_test.ts",
};

export const QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: "move_the_floor_over_a_hole",
    edits: [{
      file: "core/cluster/offset_runs.ts",
      find: "    if (merged.start === this.#floor) {",
      replace: "    if (merged.start <= this.#floor + 1) {",
    }],
    hunters: [
      WORKERS,
      { kind: "test", file: "tests/core/cluster/queues_test.ts" },
    ],
  },
  {
    name: "hand_out_jobs_of_workers_that_come_back",
    edits: [{
      file: LEADER,
      find: "    if (waitMs > 0) return waitMs;",
      replace: "    if (waitMs === Infinity) return waitMs;",
    }],
    hunters: [WORKERS],
  },
  {
    name: "confirm_a_dead_letter_before_it_is_written",
    edits: [{
      file: LETTERS,
      find:
        "        await this.#append(letter);\n        await this.#confirm(letter);\n",
      replace:
        "        await this.#confirm(letter);\n        await this.#append(letter);\n",
    }],
    hunters: [WORKERS],
  },
  {
    name: "write_a_dead_letter_again",
    edits: [{
      file: LETTERS,
      find:
        "        producer: { id, epoch: letter.letterNumber, sequence: 1 },\n",
      replace: "        ...(id === 0n && { producer: undefined }),\n",
    }],
    hunters: [WORKERS],
  },
  {
    name: "a_lease_begins_at_delivery",
    edits: [{
      file: LEADER,
      find: "    this.#leases.heard(name);",
      replace: "    this.#leases.leaseOf(name);",
    }],
    hunters: [{ kind: "test", file: "tests/net/service/leader_queue_test.ts" }],
  },
  {
    name: "keep_jobs_that_a_worker_never_received",
    edits: [{
      file: LEADER,
      find: "      .filter((offset) => !named.has(offset));",
      replace: "      .filter((offset) => named.has(-1 - offset));",
    }],
    hunters: [WORKERS],
  },
  {
    name: "blame_every_job_of_a_lost_worker",
    edits: [{
      file: "core/cluster/job_dispatcher.ts",
      find: "countsAsAttempt: isOnlyRunningJob && job.lossCount > 1",
      replace: "countsAsAttempt: isOnlyRunningJob || job.lossCount > 0",
    }],
    hunters: [WORKERS],
  },
];
