/**
 * Mutants of the replica: its loop, checkpoints, snapshots and producer state.
 */
import type { Mutant, SeedKiller, TestKiller } from "./mutant.ts";

const REPLICA: SeedKiller = {
  kind: "seeds",
  simulator: "replica",
  seedsMax: 300,
};

const DROPPED_ENTRIES: TestKiller = {
  kind: "test",
  file: "tests/core/replica/retention/segment_drop_test.ts",
};

const CHECKPOINT = test("stored/checkpoint_test");

function test(name: string): TestKiller {
  return { kind: "test", file: `tests/core/replica/${name}.ts` };
}

export const REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: "retried_request_is_freed",
    edits: [{
      file: "net/service/records/produce_pipeline.ts",
      find: "if (!pending.isRetried) releaseBytes(",
      replace: "releaseBytes(",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/records/produce_pipeline_test.ts",
    }],
  },
  {
    name: "apply_twice",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find: "    const result = this.#sections.apply(entry);\n",
      replace:
        "    const result = this.#sections.apply(entry);\n    this.#sections.apply(entry);\n",
    }],
    killers: [REPLICA],
  },
  {
    name: "checkpoint_newer_than_its_index",
    edits: [{
      file: "core/replica/stored/checkpoints.ts",
      find: "saveState(disk, file, state);",
      replace: `saveState(disk, file, {
      ...state,
      sections: this.#parts.sections.encode(),
    });`,
    }],
    killers: [REPLICA],
  },
  {
    name: "leave_a_section_out_of_the_snapshot",
    edits: [{
      file: "core/replica/stored/snapshot_store.ts",
      find: "await slicer.run(sections.encodeInSteps()),",
      replace: "sections.encode().subarray(0, -13),",
    }],
    killers: [REPLICA],
  },
  {
    name: "forget_appended_producers",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find:
        "    if (hasUnregisteredRequests) this.producers.addEntry(entry);\n",
      replace: "",
    }],
    killers: [REPLICA],
  },
  {
    name: "lose_producers_on_reset",
    edits: [{
      file: "core/replica/stored/snapshot_installer.ts",
      find: "reset(state, decoded.sections)",
      replace: "reset(state, decoded.sections.createEmpty())",
    }],
    killers: [REPLICA],
  },
  {
    name: "producers_in_order_of_arrival",
    edits: [{
      file: "core/cluster/producers/producer_table.ts",
      find: "    this.#producers.setLast(",
      replace: "    this.#producers.set(",
    }],
    killers: [
      {
        kind: "test",
        file: "tests/core/cluster/producers/producer_table_test.ts",
      },
      REPLICA,
    ],
  },
  {
    name: "retention_drops_what_is_not_durable",
    edits: [{
      file: "core/replica/retention/segment_reclaimer.ts",
      find: "      if (!await this.#parts.checkpoints.syncApplied()) return;",
      replace: "",
    }],
    killers: [DROPPED_ENTRIES],
  },
  {
    name: "truncated_members_are_kept",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find:
        "      if (last.configuration !== undefined) this.#configurations.pop();\n",
      replace: "",
    }],
    killers: [DROPPED_ENTRIES],
  },
  {
    name: "checkpoint_of_members_that_are_not_applied",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find: `      configurations: this.#configurations.filter((entry) =>
        entry.index <= this.#applied.index
      ),`,
      replace: "      configurations: this.#configurations,",
    }],
    killers: [CHECKPOINT],
  },
  {
    name: "checkpoint_of_what_is_not_durable",
    edits: [{
      file: "core/replica/stored/checkpoints.ts",
      find: `    await log.sync();
    if (log.durableIndex < state.lastIncluded.index) return false;
`,
      replace: "",
    }],
    killers: [CHECKPOINT],
  },
  {
    name: "forget_the_terms_of_the_log",
    edits: [{
      file: "core/replica/stored/recover.ts",
      find: "  if (log.lastTerm <= stored.term) return stored;",
      replace: "  if (log.lastTerm >= 0) return stored;",
    }],
    killers: [CHECKPOINT],
  },
  {
    name: "send_queued_appends_of_earlier_term",
    edits: [{
      file: "core/replica/loop/outbox.ts",
      find: "    if (hasPayload && message.term !== term) return;",
      replace: "    if (hasPayload && message.term > term) return;",
    }],
    killers: [test("loop/outbox_test")],
  },
  {
    name: "let_a_new_reader_wait_for_a_heartbeat",
    edits: [{
      file: "core/replica/loop/replica_loop.ts",
      find: "    if (!this.#raft.areCommitsAwaited) this.wake();\n",
      replace: "",
    }],
    killers: [test("commit_notification_test")],
  },
  {
    name: "treat_pending_transfer_as_failed",
    edits: [{
      file: "core/replica/transfer_before_stop.ts",
      find:
        `      if (result.ok || result.reason !== "transferring") {\n        excluded.add(successor);\n      }`,
      replace: "      excluded.add(successor);",
    }],
    killers: [test("transfer_before_stop_test")],
  },
  {
    name: "keep_offsets_of_truncated_entries",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find:
        "      this.#nextOffsets.set(logId, baseOffset - skipCount as Offset);\n",
      replace: "",
    }],
    killers: [test("stored/pending_entries_test")],
  },
  {
    name: "let_busy_log_starve_other_logs",
    edits: [{
      file: "core/replica/loop/replica_loop.ts",
      find:
        "      if (isSyncBudgetSpent && proposals.hasMultipleActiveLogs) return;\n",
      replace: "",
    }],
    killers: [test("many_logs_test")],
  },
  {
    name: "count_records_in_another_log",
    edits: [{
      file: "core/replica/proposals/proposals.ts",
      find: "pendingEntries.nextOffset(entry.logId)",
      replace: "pendingEntries.nextOffset(1 as never)",
    }],
    killers: [{ kind: "seeds", simulator: "replica", seedsMax: 20 }],
  },
  {
    name: "drop_segments_with_live_records_of_another_log",
    edits: [{
      file: "core/replica/retention/segment_reclaimer.ts",
      find:
        "Math.min(\n      firstLiveIndex,\n      this.#firstUnappliedIndex,\n    );",
      replace: "this.#firstUnappliedIndex;",
    }],
    killers: [test("many_logs_test")],
  },
];
