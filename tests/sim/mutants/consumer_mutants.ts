/** Mutants of consumers, cursors, leases and producer epochs. */
import type { Mutant, SeedHunter, TestHunter } from "./mutant.ts";

const CURSORS = "core/cluster/cursors.ts";
const LEASES_FILE = "net/service/consumers/leases.ts";

const HISTORY: TestHunter = {
  kind: "test",
  file: "tests/core/cluster/cursors_test.ts",
};
const LEASES: TestHunter = {
  kind: "test",
  file: "tests/net/service/leases_test.ts",
};
const MENDING: TestHunter = {
  kind: "test",
  file: "tests/net/client/subscription_reconnect_test.ts",
};
const NODES: SeedHunter = { kind: "seeds", simulator: "node", seedsMax: 60 };

const EPOCHS: TestHunter = {
  kind: "test",
  file: "tests/core/replica/proposals/producer_epochs_test.ts",
};

export const CONSUMER_MUTANTS: readonly Mutant[] = [
  {
    name: "forget_where_a_tail_began",
    edits: [{
      file: "net/client/consumer.ts",
      find: "        advance(progress, batch);\n",
      replace: "        if (batch.count > 0) advance(progress, batch);\n",
    }],
    hunters: [NODES],
  },
  {
    name: "a_replaced_producer_goes_on",
    edits: [{
      file: "core/cluster/producer_table.ts",
      find:
        "    if (existing !== undefined && options.epoch < existing.epoch) {",
      replace: "    if (existing !== undefined && options.epoch < 0) {",
    }],
    hunters: [EPOCHS],
  },
  {
    name: "epochs_of_producers_are_not_in_a_checkpoint",
    edits: [{
      file: "core/cluster/producer_table.ts",
      find: "    this.#writeEpochs(writer);\n",
      replace: "",
    }],
    hunters: [EPOCHS],
  },
  {
    name: "keep_the_epoch_of_the_last_lease",
    edits: [{
      file: CURSORS,
      find: "        this.#set({ ...cursor, epoch, holder, leaseMs });\n",
      replace: "        this.#set({ ...cursor, holder, leaseMs });\n",
    }],
    hunters: [HISTORY],
  },
  {
    name: "let_a_commit_go_back",
    edits: [{
      file: CURSORS,
      find: "    if (offset > cursor.offset) this.#set(",
      replace: "    if (offset !== cursor.offset) this.#set(",
    }],
    hunters: [HISTORY],
  },
  {
    name: "take_a_lease_that_another_one_got",
    edits: [{
      file: CURSORS,
      find:
        "        if (command.expectedEpoch !== cursor.epoch) return fencedResult(cursor);\n",
      replace: "",
    }],
    hunters: [HISTORY],
  },
  {
    name: "give_a_lease_before_the_last_acks",
    edits: [{ file: LEASES_FILE, find: "    commits.flush();\n", replace: "" }],
    hunters: [LEASES],
  },
  {
    name: "leave_who_waits_for_a_lease_in_silence",
    edits: [{
      file: LEASES_FILE,
      find:
        "    for (const waiter of line.waiting) waiter.waitFor(state.holder);\n",
      replace: "",
    }],
    hunters: [LEASES],
  },
  {
    name: "commit_before_the_lease_is_there_again",
    edits: [{
      file: "net/client/subscription.ts",
      find: "    this.#isLeased = false;\n",
      replace: "",
    }],
    hunters: [MENDING],
  },
  {
    name: "tell_a_commit_before_it_is_written",
    edits: [{
      file: "net/service/consumers/cursor_changes.ts",
      find: "    await written;\n",
      replace: "",
    }],
    hunters: [NODES],
  },
];
