/** Mutants of the requests and queues that wait for cold reads. */
import type { Mutant } from "./mutant.ts";

function mutant(
  name: string,
  file: string,
  edit: { readonly find: string; readonly replace: string },
): Mutant {
  return {
    name,
    edits: [{ file: `net/service/${file}`, ...edit }],
    killers: [{ kind: "test", file: "tests/net/service/cold_reads_test.ts" }],
  };
}

export const COLD_WAIT_MUTANTS: readonly Mutant[] = [
  {
    name: "trim_by_a_limit_that_changed_during_a_cold_read",
    edits: [{
      file: "core/replica/retention/retention.ts",
      find: "      if (!isCurrent(id)) return;\n",
      replace: "",
    }],
    killers: [{ kind: "test", file: "tests/net/service/cold_reads_test.ts" }],
  },
  mutant("skip_checks_after_a_cold_read", "cold_reads.ts", {
    find: "    context.recheck?.();\n",
    replace: "",
  }),
  mutant("end_a_scan_at_a_cold_read", "record_scan.ts", {
    find: "      await waitForRead(batch, signal, deadlineMs);\n",
    replace: "      if (isCold(batch)) return;\n",
  }),
  mutant("treat_a_cold_dead_job_as_deleted", "queues/store/job_records.ts", {
    find: "await this.#readFrom(offset);",
    replace: "await Promise.race([this.#readFrom(offset), undefined]);",
  }),
  mutant(
    "requeue_with_a_revoked_permission",
    "queues/dead_letters/dead_letter_requeue.ts",
    {
      find:
        '    this.#raftGroup.guard.authorize(this.#call.peer, this.logName, "produce");\n',
      replace: "",
    },
  ),
  mutant(
    "change_a_job_with_a_revoked_permission",
    "queues/jobs/job_changes.ts",
    {
      find:
        '    if (action === "discard") this.#authorizeOwner();\n    const permitted = action === "retry"\n',
      replace: "    const permitted = false\n",
    },
  ),
  mutant("discard_with_a_revoked_permission", "queues/jobs/job_inspector.ts", {
    find: "      authorize?.();\n",
    replace: "",
  }),
  mutant("let_a_stale_stream_replace_a_later_one", "queues/leader_queue.ts", {
    find:
      "    if (call !== undefined) this.#leases.checkNotSuperseded(name, call.link);\n",
    replace: "",
  }),
];
