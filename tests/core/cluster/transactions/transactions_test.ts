/** Tests the commands of the transactions section, and its ties to other sections. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { encodeGroupCommand } from "../../../../core/cluster/groups/consumer_group_codec.ts";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { toSectionBytes } from "../../../../core/cluster/section_codec.ts";
import { encodeTopicCommand } from "../../../../core/cluster/topics/topic_commands.ts";
import {
  encodeTransactionCommand,
  tryDecodeTransactionCommand,
} from "../../../../core/cluster/transactions/commands.ts";
import { fc } from "../../../support/property.ts";
import { StateMachine } from "./state_machine.ts";
import {
  CONSUMER_GROUPS,
  QUEUES,
  TRANSACTIONS,
} from "../../../../core/cluster/section_tags.ts";

const GROUP = { id: "g", cursorName: "k", owner: "" };

/** Returns a state with an open transaction that has one record in each of the logs. */
function begin(logIds = [1]) {
  const state = new StateMachine();
  const producer = state.init("t");
  state.add(producer, logIds);
  for (const logId of logIds) state.append([producer], logId);
  return { state, producer, ...state.sections };
}

function addOffsets(state, producer, logIds) {
  const offsets = logIds.map((logId) => ({ logId, offset: 7, metadata: "" }));
  return state.run({
    kind: "offsets",
    ...producer,
    commit: { group: GROUP, offsets },
  }).status;
}

function expire(state, openedIndex = state.transactions.get("t").openedIndex) {
  return state.run({ kind: "expire", id: "t", openedIndex, cause: "timeout" })
    .status;
}

function openQueue(state, logId, name = "q") {
  const bytes = encodeQueueCommand({
    kind: "open",
    logId,
    name,
    offset: 0,
    createdBy: "",
  });
  return state.apply({ section: QUEUES, bytes }).ok;
}

function setLabels(state, id, labels) {
  return state.changeLog({
    kind: "alter",
    id,
    change: { labels: new Map(Object.entries(labels)) },
  }).ok;
}

const toHex = (bytes) => Buffer.from(bytes).toString("hex");

Deno.test("encodeTransactionCommand() keeps the layout of every command", () => {
  const current = { producerId: 2n, epoch: 3 };
  const producer = { id: "t", ...current };
  const prefix = "0174 0000000000000002 03";
  const offsets = [{ logId: 1, offset: 7, metadata: "" }];
  for (
    const [hex, command] of Object.entries({
      "01 0174 016f 05 0000000000000009 01 0000000000000002 03": {
        kind: "init",
        id: "t",
        owner: "o",
        timeoutMs: 5,
        newProducerId: 9n,
        current,
      },
      [`02 ${prefix} 01 ac02`]: { kind: "add", ...producer, logIds: [1, 300] },
      [`03 ${prefix} 0167 016b 00 01 01 0007 00`]: {
        kind: "offsets",
        ...producer,
        commit: { group: GROUP, offsets },
      },
      [`04 ${prefix} 01`]: { kind: "end", ...producer, outcome: "aborted" },
      "05 0174 08 01": {
        kind: "expire",
        id: "t",
        openedIndex: 8,
        cause: "operator",
      },
      "06 01 04": { kind: "forget", ends: [{ logId: 1, offset: 4 }] },
      "07 06": { kind: "evict", idleBeforeMs: 6 },
      "08": { kind: "abort_all" },
      "09017402": { kind: "compact", ids: [{ id: "t", epoch: 2 }] },
      "0a05": { kind: "evict_compacted", idleBeforeMs: 5 },
    })
  ) {
    const encoded = encodeTransactionCommand(command);
    assert.equal(toHex(encoded.bytes), hex.replaceAll(" ", ""));
    assert.deepEqual(tryDecodeTransactionCommand(encoded), command);
  }
  const malformed = { section: TRANSACTIONS, bytes: Uint8Array.of(4, 9) };
  assert.equal(new StateMachine().apply(malformed).reason, "corrupt");
});

Deno.test("encode() is empty until the first init, and then keeps its layout", () => {
  assert.equal(toSectionBytes(new StateMachine().transactions).length, 0);
  const { state, producer, transactions } = begin();
  state.end(producer, "aborted");
  state.add(producer);
  state.append([producer]);
  const expected = [
    "07 00 01 00 00 00 00 00", // outcomes
    "00", // idle IDs
    "01 0174 00 0000000000000002 00 00 00 e0d403 01 d836", // the open ID
    "07 d836 08 01 01 01 0101 00", // its transaction
    "01 01 00 01 0001", // logs
  ];
  assert.equal(
    toHex(toSectionBytes(transactions)),
    expected.join("").replaceAll(" ", ""),
  );
});

Deno.test("Transactions agrees with a model of interleaved producers across restarts", async () => {
  const action = fc.constantFrom(
    "send",
    "send",
    "send",
    "committed",
    "aborted",
    "init",
    "reload",
  );
  const steps = fc.array(
    fc.tuple(action, fc.nat(2), fc.integer({ min: 1, max: 2 })),
    { minLength: 30 },
  );
  await fc.assert(fc.property(steps, (steps) => {
    const state = new StateMachine();
    const { transactions } = state;
    const producers = ["a", "b", "c"].map((id) => state.init(id));
    const records = [];
    for (const [action, n, logId] of steps) {
      if (action === "reload") state.reload();
      else if (action === "send") {
        state.add(producers[n], [logId]);
        state.append([producers[n]], logId);
        records.push({ n, logId, index: state.index });
      } else {
        if (action === "init") producers[n] = state.init(producers[n].id);
        else state.end(producers[n], action);
        for (const record of records) {
          if (record.n === n) record.isAborted ??= action !== "committed";
        }
      }
      const isOpen = ({ isAborted }) => isAborted === undefined;
      const log = records.filter((record) => record.logId === logId);
      assert.equal(
        transactions.firstOpenIndex,
        records.find(isOpen)?.index ?? Infinity,
      );
      assert.equal(
        transactions.getStableOffset(logId),
        log.some(isOpen) ? log.findIndex(isOpen) : log.length,
      );
      for (const [at, { isAborted = false }] of log.entries()) {
        assert.equal(transactions.findVisible(logId, at).from > at, isAborted);
      }
    }
    transactions.abortOpen();
    assert.equal(transactions.openRangeCount, 0);
  }));
});

Deno.test("init accepts a retry, and rejects older epochs, other owners and invalid IDs", () => {
  const { state, producer: first } = begin();
  const second = state.init("t", { current: first });
  assert.deepEqual([first.epoch, second.epoch], [0, 1]);
  assert.deepEqual(state.init("t", { current: first }), second);
  assert.equal(state.end(first, "committed"), "fenced");
  state.init("t");
  assert.equal(state.init("t", { current: second }), "fenced");
  assert.equal(state.init("t", { owner: "other" }), "not_owner");
  assert.equal(
    state.init("u", { newProducerId: first.producerId }),
    "producer_id_taken",
  );
  for (const id of ["", "é".repeat(128)]) {
    assert.equal(state.init(id), "invalid_id");
  }
  assert.equal(state.add({ ...first, id: "u" }), "unknown_producer");
});

Deno.test("init issues a new producer ID when the epochs are exhausted", () => {
  const state = new StateMachine();
  let last;
  for (let epoch = 0; epoch <= 32_766; epoch++) last = state.init("t");
  assert.equal(last.epoch, 32_766);
  state.add(last);
  expire(state);
  assert.equal(state.add({ ...last, epoch: 32_767 }), "fenced");
  const next = state.init("t", { current: last });
  assert(next.epoch === 0 && next.producerId !== last.producerId);
  state.reload();
  assert.deepEqual(state.init("t", { current: last }), next);
  state.add(next);
  state.append([last, next]);
  state.end(next, "committed");
  assert.deepEqual(state.transactions.listAborted(1), [{ from: 0, end: 1 }]);
});

Deno.test("end repeats its result, and a batch that follows it is aborted", () => {
  const { state, producer, transactions } = begin();
  assert.deepEqual(
    ["committed", "committed", "aborted"].map((outcome) =>
      state.end(producer, outcome)
    ),
    ["done", "done", "invalid_state"],
  );
  state.append([producer]);
  assert.deepEqual(transactions.listAborted(1), [{ from: 1, end: 2 }]);
  assert.equal(transactions.outcomeCounts.committed, 1);
});

Deno.test("expire aborts only the transaction that it names", () => {
  const { state, producer, transactions } = begin();
  const { openedIndex } = transactions.get("t");
  state.end(producer, "committed");
  state.add(producer);
  assert.equal(expire(state, openedIndex), "invalid_state");
  assert.equal(expire(state), "done");
  assert.equal(state.add(producer), "fenced");
  assert.equal(state.add(state.init("t", { current: producer })), "done");
});

Deno.test("end commits the offsets of renamed logs, and skips deleted logs and topics", () => {
  for (
    const deleteLog of [
      (state) => state.changeLog({ kind: "delete", id: 3 }),
      (state) =>
        state.apply(encodeTopicCommand({ kind: "delete", logIds: [3] })),
    ]
  ) {
    const { state, producer, transactions, consumerGroups } = begin([2, 3]);
    addOffsets(state, producer, [2, 3]);
    assert(state.changeLog({ kind: "rename", id: 2, name: "renamed" }).ok);
    assert(deleteLog(state).ok);
    state.append([producer], 3);
    state.reload();
    assert.deepEqual([...transactions.logs.keys()], [2]);
    assert(transactions.hasPendingOffset("g", 2));
    assert.equal(consumerGroups.getOffset("g", 2), undefined);
    assert.equal(state.end(producer, "committed"), "done");
    assert.equal(consumerGroups.getOffset("g", 2).offset, 7);
    assert(!transactions.hasPendingOffset("g"));
  }
});

Deno.test("end aborts and stores no offset if one of them cannot be stored", () => {
  const { state, producer, transactions, consumerGroups } = begin();
  addOffsets(state, producer, [2, 3]);
  assert(openQueue(state, 3, GROUP.cursorName));
  assert.equal(addOffsets(state, producer, [3]), "cursor_taken");
  assert.equal(state.end(producer, "committed"), "fenced");
  assert.equal(consumerGroups.get("g"), undefined);
  assert.deepEqual(transactions.listAborted(1), [{ from: 0, end: 1 }]);
});

Deno.test("end does not recreate a group that was deleted during the transaction", () => {
  const { state, producer, consumerGroups } = begin();
  addOffsets(state, producer, [2]);
  state.apply({
    section: CONSUMER_GROUPS,
    bytes: encodeGroupCommand({ kind: "delete", groupId: "g" }),
  });
  assert.equal(state.end(producer, "committed"), "done");
  assert.equal(consumerGroups.get("g"), undefined);
});

Deno.test("add labels all of its logs or none, and the label cannot be removed", () => {
  const { state, producer, logs } = begin();
  setLabels(state, 3, { ...Array(32).fill("value") });
  assert.equal(state.add(producer, [2, 3]), "label_limit");
  assert.equal(state.add(producer, [2, 4]), "log_deleted");
  assert(!setLabels(state, 1, { "proglog.compact": "" }));
  assert.deepEqual([1, 2].map((id) => logs.mayHaveGaps(id)), [true, false]);
});

Deno.test("forget keeps a range that ends its log, and retainLogs() clears its offset", () => {
  const { state, producer, transactions } = begin([1, 2]);
  state.append([{ producerId: 99n, epoch: 0 }, producer]);
  state.end(producer, "aborted");
  state.run({ kind: "forget", ends: [{ logId: 1, offset: 3 }] });
  assert.equal(transactions.getForgottenOffset(1), 1);
  state.add(producer);
  state.append([producer]);
  state.sections.retainLogs((id) => id === 1);
  assert.deepEqual(transactions.listAborted(1), [{ from: 2, end: 4 }]);
  assert.equal(transactions.abortedRangeCount, 1);
  assert.equal(transactions.getForgottenOffset(1), 0);
  assert.equal(state.end(producer, "committed"), "fenced");
});

Deno.test("evict removes only idle IDs, and first starts the idle time of restored ones", () => {
  const { state, transactions } = begin();
  const evict = () => {
    state.run({ kind: "evict", idleBeforeMs: 1_000 * state.index });
    return [...transactions.recent].map(({ id }) => id);
  };
  state.init("old");
  state.init("new");
  assert.deepEqual(evict(), ["t", "new"]);
  state.sections.retainLogs(() => true);
  assert.deepEqual(evict(), ["t", "new"]);
  state.index += 1;
  assert.deepEqual(evict(), []);
});

Deno.test("apply() admits queues and streams on a log with gaps, and then refuses compaction", () => {
  const state = new StateMachine();
  for (const id of [2, 3]) {
    assert(setLabels(state, id, { "proglog.compact": "off" }));
  }
  assert(openQueue(state, 2));
  assert(setLabels(state, 3, { "stream.type": "text/plain" }));
  for (const id of [2, 3]) {
    assert(!setLabels(state, id, { "proglog.compact": "on" }));
  }
});

Deno.test("reset() keeps the pending offsets of every group of a transaction", () => {
  const { state, producer, transactions } = begin();
  const commits = ["g", "h"].map((id, offset) => ({
    group: { id, cursorName: id, owner: "" },
    offsets: [{ logId: 1, offset, metadata: id }],
  }));
  for (const commit of commits) {
    state.run({ kind: "offsets", ...producer, commit });
  }
  state.reload();
  assert.partialDeepStrictEqual(
    transactions.listPendingOffsets(transactions.get("t")),
    commits,
  );
});
