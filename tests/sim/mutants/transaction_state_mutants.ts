/** Mutants of the transactions section and of the reads that depend on it. */
import { type Mutant, mutant } from "./mutant.ts";

const SECTION = "core/cluster/transactions/transactions.ts";
const READER = "core/replica/reads/reader.ts";
const STATE_TEST = "tests/core/cluster/transactions/transactions_test.ts";
const READER_TEST = "tests/core/replica/reads/transaction_reads_test.ts";
const SERVICE_TEST = "tests/net/service/transactional_logs_test.ts";

/** The mutants of the transactions section and its readers. */
export const TRANSACTION_STATE_MUTANTS: readonly Mutant[] = [
  mutant("a batch after the end of its transaction is visible", STATE_TEST, {
    file: SECTION,
    find: "this.#ranges.addAborted(logId, [range]);",
    replace: "",
  }),
  mutant("a transaction commits only some of its offsets", STATE_TEST, {
    file: SECTION,
    find: 'consumerGroups.checkCommits(commits) !== "done"',
    replace: "false",
  }),
  mutant("expire ignores the opening entry", STATE_TEST, {
    file: SECTION,
    find: "transaction.openedIndex !== openedIndex",
    replace: "false",
  }),
  mutant(
    "a queue opens on a log with gaps below level 9",
    "tests/core/migration/rules_test.ts",
    {
      file: "core/cluster/topics/compaction_rules.ts",
      find: "rules.allowsQueuesWithGaps",
      replace: "true",
    },
  ),
  mutant("every read includes open records", READER_TEST, {
    file: READER,
    find: "request.includesOpen ?",
    replace: "true ?",
  }),
  mutant("a read continues into an aborted range", READER_TEST, {
    file: "core/replica/reads/visible_read.ts",
    find: "Math.min(visible.end, endOffset)",
    replace: "endOffset",
  }),
  mutant("segments are read below the forgotten offset", READER_TEST, {
    file: READER,
    find: "sections.transactions.getForgottenOffset(logId)",
    replace: "0",
  }),
  mutant("a damaged replica serves records of unknown outcome", READER_TEST, {
    file: READER,
    find: "sections.getUnknownOutcomeOffset(logId)",
    replace: "Infinity",
  }),
  mutant("the end of a transaction wakes no reader", READER_TEST, {
    file: SECTION,
    find: "this.#advancedLogs.add(logId);",
    replace: "",
  }),
  mutant("a transaction cannot end on a full disk", READER_TEST, {
    file: "core/replica/proposals/proposals.ts",
    find: "mayEndTransaction(command)",
    replace: "false",
  }),
  mutant("a queue never finishes a gap", SERVICE_TEST, {
    file: "net/service/queues/dispatch/job_pump.ts",
    find: 'this.#skip("done", range)',
    replace: "undefined",
  }),
];
