/** Mutants of the store in which the jobs of a queue wait. */
import { type Mutant, mutant } from "./mutant.ts";

const QUEUES = "net/service/queues";
const MOVER = `${QUEUES}/store/job_mover.ts`;
const TIMERS = `${QUEUES}/store/timers.ts`;
const WRITE = `${QUEUES}/store/store_write.ts`;
const CLEANUP = `${QUEUES}/store/store_cleanup.ts`;
const REPAIR = `${QUEUES}/store/store_repair.ts`;

const SIMULATOR = "tests/sim/queue/queue_sim_test.ts";
const MOVER_TEST = `tests/${QUEUES}/store/job_mover_test.ts`;
const CHAINS_TEST = `tests/${QUEUES}/store/chain_building_test.ts`;
const TIMERS_TEST = `tests/${QUEUES}/store/timers_test.ts`;
const CLEANUP_TEST = `tests/${QUEUES}/store/store_cleanup_test.ts`;
const FULL_DISK_TEST = `tests/${QUEUES}/store/full_disk_test.ts`;
const OLDEST_TEST = `tests/${QUEUES}/store/oldest_waiters_test.ts`;
const REPAIR_TEST = `tests/${QUEUES}/store/store_repair_test.ts`;

export const JOB_STORE_MUTANTS: readonly Mutant[] = [
  mutant("keep_a_parked_job_in_the_dispatcher", SIMULATOR, {
    file: MOVER,
    find: "for (const offset of write.parked) dispatcher.finish(offset);",
    replace: "",
  }),
  mutant("withhold_jobs_after_a_rejected_write", SIMULATOR, {
    file: MOVER,
    find: "dispatcher.abortMove(offset, clock.wallMs());",
    replace: "void offset;",
  }),
  mutant("pass_the_chain_of_a_key", SIMULATOR, {
    file: "core/cluster/queues/job_dispatcher.ts",
    find: " || this.#getStore().hasChains",
    replace: "",
  }),
  mutant("pass_a_stored_job_that_is_due", SIMULATOR, {
    file: `${QUEUES}/dispatch/job_scanner.ts`,
    find: "if (this.#followsTimer(record)) {",
    replace: "if (false) {",
  }),
  mutant(
    "revive_the_link_of_a_retried_job",
    `tests/${QUEUES}/dead_jobs_test.ts`,
    {
      file: `${QUEUES}/store/key_chains.ts`,
      find: "job.appendTimeMs === link.appendTimeMs",
      replace: "true",
    },
  ),
  mutant("read_failed_jobs_in_the_order_of_offsets", SIMULATOR, {
    file: `${QUEUES}/dispatch/job_scanner.ts`,
    find: "(isByKey ? [...failed.keys()] : [])",
    replace: "[]",
  }),
  mutant("reuse_the_entry_of_a_postponed_follower", CHAINS_TEST, {
    file: `${QUEUES}/store/job_parking.ts`,
    find: "job.storedAttempts ||\n    waitsForTime(job);",
    replace: "job.storedAttempts;",
  }),
  mutant("forget_a_guard_without_advancing_its_chain", CLEANUP_TEST, {
    file: CLEANUP,
    find: "if (isGuard && !await",
    replace: "if (false && !await",
  }),
  mutant("advance_a_chain_when_any_job_of_its_key_ends", SIMULATOR, {
    file: CLEANUP,
    find: "?.guard === offset",
    replace: " !== undefined",
  }),
  mutant("keep_the_entry_of_an_ended_job", CLEANUP_TEST, {
    file: CLEANUP,
    find: "    write.delete(toJobKey(offset));\n",
    replace: "",
  }),
  mutant("count_a_changed_job_twice", SIMULATOR, {
    file: WRITE,
    find: "this.#uncount(previous);",
    replace: "",
  }),
  mutant("cache_the_chains_of_a_failed_write", SIMULATOR, {
    file: `${QUEUES}/store/store_writer.ts`,
    find: "    chains.finish();\n",
    replace: "    chains.finish();\n    chains.committed();\n",
  }),
  mutant("return_a_job_before_the_scan_reaches_it", MOVER_TEST, {
    file: `${QUEUES}/dispatch/job_pump.ts`,
    find: "!this.#options.state.isByKey || this.#scanner.isAtEnd",
    replace: "true",
  }),
  mutant("load_a_returned_job_ahead_of_its_key", MOVER_TEST, {
    file: MOVER,
    find: "(jobs.at(-1)?.offset ?? Infinity) < endOffset",
    replace: "jobs.length > 0",
  }),
  mutant("load_a_postponed_job_as_delayed", MOVER_TEST, {
    file: MOVER,
    find: " || failed.has(offset)",
    replace: "",
  }),
  mutant("load_every_job_below_a_claimed_one", MOVER_TEST, {
    file: `${QUEUES}/dispatch/job_pump.ts`,
    find: "mover.placeClaimedJobs(offsets);",
    replace: "mover.placeJobsBefore(last + 1);",
  }),
  mutant("order_by_key_without_chains", CHAINS_TEST, {
    file: MOVER,
    find: "if (store.needsChains)",
    replace: "if (false)",
  }),
  mutant("load_a_queue_during_the_writes_of_its_predecessor", MOVER_TEST, {
    file: MOVER,
    find: "await this.#options.waitForEarlierWrites?.();",
    replace: "",
  }),
  mutant("restore_an_ended_job_as_open", MOVER_TEST, {
    file: "core/cluster/queues/store_state.ts",
    find: "store.returned.set(offset, job);",
    replace: "store.returned.set(offset, { ...job, isOpen: true });",
  }),
  mutant("store_timers_unsorted", TIMERS_TEST, {
    file: TIMERS,
    find: "a.dueMs - b.dueMs || a.offset - b.offset",
    replace: "a.offset - b.offset",
  }),
  mutant("never_merge_timers", TIMERS_TEST, {
    file: TIMERS,
    find: "      this.#startMerges();\n",
    replace: "",
  }),
  mutant("keep_a_page_of_taken_timers", TIMERS_TEST, {
    file: TIMERS,
    find: "    this.#write.delete(key);\n",
    replace: "",
  }),
  mutant("trim_a_stored_job_that_is_too_young", CLEANUP_TEST, {
    file: "net/service/trim_jobs.ts",
    find: "appendTimeMs < beforeTimeMs",
    replace: "true",
  }),
  mutant("delete_the_store_of_a_live_queue", CLEANUP_TEST, {
    file: `${QUEUES}/store_sweeper.ts`,
    find: "name === storeName(ownerId, epoch)",
    replace: "name === storeName(ownerId, epoch + 1)",
  }),
  mutant("keep_deleted_jobs_on_a_full_disk", FULL_DISK_TEST, {
    file: `${QUEUES}/store_sweeper.ts`,
    find: "await executeCommand(replica, replica.createEraseCommand());",
    replace: "",
  }),
  mutant("omit_the_retries_of_an_earlier_leader", OLDEST_TEST, {
    file: `${QUEUES}/store/oldest_waiters.ts`,
    find: "mayHaveJobs ? BEFORE_ALL : AFTER_ALL",
    replace: "AFTER_ALL",
  }),
  mutant("never_resume_a_key_whose_chain_has_ended", MOVER_TEST, {
    file: MOVER,
    find: "dispatcher.resumeKey(key);",
    replace: "void key;",
  }),
  mutant("salvage_a_job_that_has_ended", REPAIR_TEST, {
    file: REPAIR,
    find: "newest !== undefined && newest.position > position",
    replace: "false",
  }),
  mutant("leave_a_job_blocked_after_a_repair", REPAIR_TEST, {
    file: REPAIR,
    find: 'job.state !== "blocked"',
    replace: "true",
  }),
];
