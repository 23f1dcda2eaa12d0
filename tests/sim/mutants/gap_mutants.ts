/** Mutants of reading, copying and restoring logs whose offsets have gaps. */
import { type Mutant, mutant } from "./mutant.ts";

const CORE = "tests/core/replica/gaps_test.ts";
const SERVICE = "tests/net/service/gaps_test.ts";
const COPY = "tests/cli/commands/copy/compacted_log_test.ts";

export const GAP_MUTANTS: readonly Mutant[] = [
  mutant("read_missing_entry_as_gap", CORE, {
    file: "core/log/read/record_reader.ts",
    find: "run.getCoveredOffset(step) > offset",
    replace: "request.gaps === undefined",
  }),
  mutant("span_missing_entry", CORE, {
    file: "core/log/read/record_run.ts",
    find: "this.getCoveredOffset(step) === nextOffset",
    replace: "true",
  }),
  mutant("keep_gap_of_truncated_entry", CORE, {
    file: "core/replica/stored/pending_entries.ts",
    find: "baseOffset - skipCount as Offset",
    replace: "baseOffset",
  }),
  mutant("skip_offsets_in_any_log", CORE, {
    file: "core/replica/proposals/proposals.ts",
    find: "if (!proposal.imported && !logs.mayHaveGaps(logId))",
    replace: "if (false)",
  }),
  mutant("send_gaps_to_any_reader", SERVICE, {
    file: "net/service/records/fetch.ts",
    find:
      "  if (!request.acceptsGaps && hasGaps(chunk, from)) throw gapError(from);\n",
    replace: "",
  }),
  mutant("stop_before_replacing_records", SERVICE, {
    file: "net/service/records/gaps.ts",
    find: "Math.max(end, log.packedOffset)",
    replace: "end",
  }),
  mutant("append_runs_after_conflict", SERVICE, {
    file: "net/service/records/sparse_append.ts",
    find: "    if (queuedCount < results.length) break;\n",
    replace: "",
  }),
  mutant("copy_past_foreign_record", COPY, {
    file: "cli/commands/copy/copy_log.ts",
    find: "if (target.keepsOffsets) await",
    replace: "if (false) await",
  }),
  mutant("back_up_gaps_that_state_forbids", COPY, {
    file: "net/service/admin/backup_operations.ts",
    find: "if (!range.acceptsGaps && log.mayHaveGaps) {",
    replace: "if (false) {",
  }),
];
