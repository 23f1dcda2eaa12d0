/** Mutants of the handling of jobs that exceed the leader's memory. */
import type { Mutant, TestKiller } from "./mutant.ts";

const SCANNER = "net/service/queues/dispatch/job_scanner.ts";

const JOB_MEMORY: TestKiller = {
  kind: "test",
  file: "tests/net/service/queues/job_memory_test.ts",
};

export const MEMORY_MUTANTS: readonly Mutant[] = [{
  name: "drop_a_swept_job_that_is_not_due",
  edits: [{
    file: "net/service/queues/dispatch/deferred_jobs.ts",
    find: "this.#defer(this.#ranges, job);",
    replace: "",
  }],
  killers: [JOB_MEMORY],
}, {
  name: "overtake_a_deferred_job_of_the_same_key",
  edits: [{
    file: SCANNER,
    find: "key !== undefined && dueMs >= deferred.firstDueMs",
    replace: "false",
  }],
  killers: [JOB_MEMORY],
}, {
  name: "sweep_a_running_job_into_the_queue",
  edits: [{
    file: SCANNER,
    find: "dispatcher.get(offset) === undefined;",
    replace: "dispatcher !== undefined;",
  }],
  killers: [JOB_MEMORY],
}];
