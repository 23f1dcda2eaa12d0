/** Mutants that the simulator's model of job IDs and results must catch. */

const SEEDS = {
  kind: "seeds",
  simulator: "node",
  seedsMax: 1_100,
  workload: "jobs",
};

const EDITS = {
  add_a_job_whose_id_is_known: {
    file: "net/service/atomic_writes/job_selection.ts",
    find: "const isFirstAdded = known === undefined ||",
    replace: "const isFirstAdded = true ||",
  },
  add_jobs_without_locks: {
    file: "net/service/atomic_writes/transact.ts",
    find: "locks.length === 0 ? run() :",
    replace: "true ? run() :",
  },
  complete_a_job_without_its_result: {
    file: "net/service/queues/outcomes/result_writer.ts",
    find: "return result !== undefined || kind",
    replace: "return kind",
  },
};

export const JOB_MODEL_MUTANTS = Object.entries(EDITS).map(([name, edit]) => (
  { name, edits: [edit], killers: [SEEDS] }
));
