/**
 * Mutants of the replica: its loop, checkpoints, snapshots and producer state.
 */
import type { Mutant, SeedHunter, TestHunter } from "./mutant.ts";

const REPLICA: SeedHunter = {
  kind: "seeds",
  simulator: "replica",
  seedsMax: 300,
};

const FORGETTING: TestHunter = {
  kind: "test",
  file: "tests/core/replica/segment_drop_test.ts",
};

const CHECKPOINT = test("stored/checkpoint_test");

function test(name: string): TestHunter {
  return { kind: "test", file: `tests/core/replica/${name}.ts` };
}

export const REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: "apply_twice",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find: "    const result = this.#sections.apply(entry);\n",
      replace:
        "    const result = this.#sections.apply(entry);\n    this.#sections.apply(entry);\n",
    }],
    hunters: [REPLICA],
  },
  {
    name: "checkpoint_newer_than_its_index",
    edits: [{
      file: "core/replica/stored/checkpoints.ts",
      find: "{ directory, name: CHECKPOINT_NAME }, state);",
      replace: `{ directory, name: CHECKPOINT_NAME }, {
      ...state,
      sections: pendingEntries.checkpoint().sections,
    });`,
    }],
    hunters: [REPLICA],
  },
  {
    name: "leave_a_section_out_of_the_snapshot",
    edits: [{
      file: "core/replica/stored/snapshot_store.ts",
      find: "        sections: sections.encode(),",
      replace: "        sections: sections.encode().subarray(0, -13),",
    }],
    hunters: [REPLICA],
  },
  {
    name: "forget_appended_producers",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find: "    if (isNew) this.producers.appended(entry);\n",
      replace: "",
    }],
    hunters: [REPLICA],
  },
  {
    name: "lose_producers_on_reset",
    edits: [{
      file: "core/replica/loop/snapshot_installer.ts",
      find: "      sections: concatBytes(reset.state),",
      replace: "      sections: new Uint8Array(0),",
    }],
    hunters: [REPLICA],
  },
  {
    name: "producers_in_order_of_arrival",
    edits: [{
      file: "core/cluster/producer_table.ts",
      find: "    this.#producers.delete(key);\n    this.#producers.set(",
      replace: "    this.#producers.set(",
    }],
    hunters: [
      { kind: "test", file: "tests/core/cluster/producer_table_test.ts" },
      REPLICA,
    ],
  },
  {
    name: "retention_drops_what_is_not_durable",
    edits: [{
      file: "core/replica/segment_reclaimer.ts",
      find:
        `      if (log.durableIndex < pendingEntries.applied.index) await log.sync();
      if (log.durableIndex < index) return;`,
      replace: "",
    }],
    hunters: [FORGETTING],
  },
  {
    name: "truncated_members_are_kept",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find:
        "      if (last.configuration !== undefined) this.#configurations.pop();\n",
      replace: "",
    }],
    hunters: [FORGETTING],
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
    hunters: [CHECKPOINT],
  },
  {
    name: "checkpoint_of_what_is_not_durable",
    edits: [{
      file: "core/replica/stored/checkpoints.ts",
      find: `    await log.sync();
    if (log.durableIndex < state.lastIncluded.index) return;
`,
      replace: "",
    }],
    hunters: [CHECKPOINT],
  },
  {
    name: "forget_the_terms_of_the_log",
    edits: [{
      file: "core/replica/stored/recover.ts",
      find: "  if (log.lastTerm <= stored.term) return stored;",
      replace: "  if (log.lastTerm >= 0) return stored;",
    }],
    hunters: [CHECKPOINT],
  },
  {
    name: "send_orders_of_an_earlier_leadership",
    edits: [{
      file: "core/replica/loop/outbox.ts",
      find: "    if (hasPayload && message.term !== term) return;",
      replace: "    if (hasPayload && message.term > term) return;",
    }],
    hunters: [test("loop/outbox_test")],
  },
  {
    name: "let_a_new_reader_wait_for_a_heartbeat",
    edits: [{
      file: "core/replica/loop/replica_loop.ts",
      find: "    if (!this.#raft.areCommitsAwaited) this.wake();\n",
      replace: "",
    }],
    hunters: [test("commit_notification_test")],
  },
  {
    name: "take_a_pending_transfer_for_a_refusal",
    edits: [{
      file: "core/replica/transfer_before_stop.ts",
      find:
        `      if (result.ok || result.reason !== "transferring") failed.add(to);`,
      replace: "      failed.add(to);",
    }],
    hunters: [test("transfer_before_stop_test")],
  },
  {
    name: "keep_the_offsets_of_what_was_cut_off",
    edits: [{
      file: "core/replica/stored/pending_entries.ts",
      find: "      this.#nextOffsets.set(logId, baseOffset);\n",
      replace: "",
    }],
    hunters: [test("stored/pending_entries_test")],
  },
  {
    name: "let_a_loud_log_have_the_whole_sync",
    edits: [{
      file: "core/replica/loop/replica_loop.ts",
      find: "      if (isFull && proposals.isShared) return;\n",
      replace: "",
    }],
    hunters: [test("many_logs_test")],
  },
  {
    name: "count_records_in_another_log",
    edits: [{
      file: "core/replica/proposals/proposals.ts",
      find: "pendingEntries.nextOffset(first.logId)",
      replace: "pendingEntries.nextOffset(1 as never)",
    }],
    hunters: [{ kind: "seeds", simulator: "replica", seedsMax: 20 }],
  },
  {
    name: "drop_segments_that_another_log_lives_in",
    edits: [{
      file: "core/replica/segment_reclaimer.ts",
      find: "Math.min(liveFrom, this.#firstUnapplied);",
      replace: "this.#firstUnapplied;",
    }],
    hunters: [test("many_logs_test")],
  },
];
