/** Mutants of atomic writes, which are the transactions of the native API. */
import { type Mutant, mutant } from "./mutant.ts";

const SECTION = "core/cluster/atomic_writes/atomic_writes.ts";
const WRITER = "core/replica/proposals/atomic_writer.ts";
const PROPOSALS = "core/replica/proposals/proposals.ts";
const WRITER_TEST = "tests/core/replica/proposals/atomic_writer_test.ts";
const SERVICE_TEST = "tests/net/service/atomic_writes/transact_test.ts";
const LEDGERS = "net/service/ledger/ledgers.ts";
const LEDGERS_TEST = "tests/net/service/ledger/ledgers_test.ts";
const CLIENT_TEST = "tests/net/client/transform_test.ts";

export const ATOMIC_WRITE_MUTANTS: readonly Mutant[] = [
  mutant("move_cursor_before_all_conditions_hold", SERVICE_TEST, {
    file: SECTION,
    find: "if (failure !== undefined) return failure;",
    replace:
      "if (failure) return failure; this.#sections.cursors.commit(commit, 0);",
  }),
  mutant("append_to_a_held_log", WRITER_TEST, {
    file: PROPOSALS,
    find: "this.atomicWriter.isHeld(logId)",
    replace: "false",
  }),
  mutant("decide_before_queued_batches", WRITER_TEST, {
    file: PROPOSALS,
    find: "[NO_LOG, ...next.logIds]",
    replace: "[NO_LOG]",
  }),
  mutant("publish_twice_after_failover", WRITER_TEST, {
    file: SECTION,
    // Only the leader that has proposed an entry has a waiter for it.
    find: "if (mark === undefined) return;",
    replace: "if (mark === undefined || !arguments[0].waiter) return;",
  }),
  mutant("publish_a_part_that_is_in_flight", WRITER_TEST, {
    file: WRITER,
    find: "parts.slice(inFlightCount)",
    replace: "parts",
  }),
  mutant("append_before_an_inherited_decision", WRITER_TEST, {
    file: PROPOSALS,
    find: "!pendingEntries.hasCommand(ATOMIC_WRITES)",
    replace: "true",
  }),
  mutant("apply_a_retried_transaction_again", SERVICE_TEST, {
    file: SECTION,
    find: "if (original !== undefined)",
    replace: "if (false)",
  }),
  mutant("read_before_publication", SERVICE_TEST, {
    file: "net/service/records/fetch.ts",
    find: "await waitForPublication(raftGroup, [logId], call);",
    replace: ";",
  }),
  mutant("look_up_a_key_before_a_failed_write_is_decided", LEDGERS_TEST, {
    file: LEDGERS,
    find: "if (hasDoubtfulWrite)",
    replace: "if (false)",
  }),
  mutant("write_a_key_that_an_earlier_term_locked", LEDGERS_TEST, {
    file: LEDGERS,
    find: "this.#lockTerms.get(toLockName(entry))?.throwIfAborted();",
    replace: ";",
  }),
  mutant("build_a_key_filter_without_the_writes_in_flight", LEDGERS_TEST, {
    file: "net/service/ledger/key_filters.ts",
    find: "const keys of this.#writesInFlight",
    replace: "const keys of []",
  }),
  mutant("complete_a_job_twice", CLIENT_TEST, {
    file: SECTION,
    find: " || !isJobActive(queue, job.offset)",
    replace: "",
  }),
  mutant(
    "skip_a_batch_that_was_too_large",
    "tests/net/client/transform_limits_test.ts",
    {
      file: "net/client/transform.ts",
      find: "if (!await this.#processBatch(batch)) continue;",
      replace: "await this.#processBatch(batch);",
    },
  ),
  mutant(
    "count_an_outage_as_an_attempt",
    "tests/loops/client_outages_test.ts",
    {
      file: "net/client/job.ts",
      find: "isClusterFailure(this.#transactionError)",
      replace: "false",
    },
  ),
  mutant("complete_a_job_without_its_output", CLIENT_TEST, {
    file: "net/client/work.ts",
    find: "if (job.hasUncommittedAppends)",
    replace: "if (false)",
  }),
];
