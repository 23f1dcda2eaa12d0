/** Mutants that the simulator's model of a share group must catch. */

const FILE = "net/service/queues/workers/transient_workers.ts";
const SEEDS = {
  kind: "seeds",
  simulator: "node",
  seedsMax: 1_100,
  workload: "share_group",
};

const EDITS = {
  end_the_lock_of_a_record_early: {
    find: "scheduler.after(leaseMs, expire)",
    replace: "scheduler.after(leaseMs / 50, expire)",
  },
  complete_a_released_record: {
    find: 'else if (outcome === "done") appendDone',
    replace: 'else if (outcome !== "dead") appendDone',
  },
};

export const SHARE_MODEL_MUTANTS = Object.entries(EDITS).map(([name, edit]) => (
  { name, edits: [{ file: FILE, ...edit }], killers: [SEEDS] }
));
