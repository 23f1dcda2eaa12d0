/** Mutants of consumers, cursors, leases and producer epochs. */
import type { Mutant, SeedKiller, TestKiller } from "./mutant.ts";

const CURSORS = "core/cluster/cursors/cursors.ts";
const LEASES_FILE = "net/service/cursors/leases.ts";

const HISTORY: TestKiller = {
  kind: "test",
  file: "tests/core/cluster/cursors/cursors_test.ts",
};
const LEASES: TestKiller = {
  kind: "test",
  file: "tests/net/service/cursors/leases_test.ts",
};
const RECONNECT: TestKiller = {
  kind: "test",
  file: "tests/net/client/subscription_reconnect_test.ts",
};
const NODES: SeedKiller = { kind: "seeds", simulator: "node", seedsMax: 60 };

const EPOCHS: TestKiller = {
  kind: "test",
  file: "tests/core/replica/proposals/producer_epochs_test.ts",
};

export const CONSUMER_MUTANTS: readonly Mutant[] = [
  {
    name: "lose_tail_position_on_empty_batch",
    edits: [{
      file: "net/client/consumer.ts",
      find: "        advance(progress, batch);\n",
      replace: "        if (batch.count > 0) advance(progress, batch);\n",
    }],
    killers: [NODES],
  },
  {
    name: "accept_stale_producer_epoch",
    edits: [{
      file: "core/cluster/producers/producer_table.ts",
      find:
        "    if (existing !== undefined && options.epoch < existing.epoch) {",
      replace: "    if (existing !== undefined && options.epoch < 0) {",
    }],
    killers: [EPOCHS],
  },
  {
    name: "epochs_of_producers_are_not_in_a_checkpoint",
    edits: [{
      file: "core/cluster/producers/producer_table.ts",
      find: "    yield* this.#writeEpochs(writer);\n",
      replace: "",
    }],
    killers: [EPOCHS],
  },
  {
    name: "reuse_previous_lease_epoch",
    edits: [{
      file: CURSORS,
      find: "        this.#set({ ...cursor, epoch, holder, leaseMs });\n",
      replace: "        this.#set({ ...cursor, holder, leaseMs });\n",
    }],
    killers: [HISTORY],
  },
  {
    name: "let_commit_move_cursor_backward",
    edits: [{
      file: CURSORS,
      find: '    if (offset <= cursor.offset) return "done";',
      replace: '    if (offset === cursor.offset) return "done";',
    }],
    killers: [HISTORY],
  },
  {
    name: "grant_lease_despite_stale_epoch",
    edits: [{
      file: CURSORS,
      find:
        "        if (command.expectedEpoch !== cursor.epoch) return fencedResult(cursor);\n",
      replace: "",
    }],
    killers: [HISTORY],
  },
  {
    name: "grant_lease_before_flushing_commits",
    edits: [{ file: LEASES_FILE, find: "    commits.flush();\n", replace: "" }],
    killers: [LEASES],
  },
  {
    name: "skip_notifying_lease_waiters",
    edits: [{
      file: LEASES_FILE,
      find:
        "    for (const waiter of queue.waiting) waiter.notifyHolder(state.holder);\n",
      replace: "",
    }],
    killers: [LEASES],
  },
  {
    name: "commit_before_lease_is_reacquired",
    edits: [{
      file: "net/client/subscription.ts",
      find: "    this.#holdsLease = false;\n",
      replace: "",
    }],
    killers: [RECONNECT],
  },
  {
    name: "acknowledge_commit_before_write",
    edits: [{
      file: "net/service/cursors/cursor_changes.ts",
      find: "    await written;\n",
      replace: "",
    }],
    killers: [{
      kind: "test",
      file: "tests/net/service/cursors/cursor_changes_test.ts",
    }],
  },
];
