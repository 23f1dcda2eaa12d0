/**
 * Tests that accepting the loss of entries keeps the outcomes of later transactions.
 * Each test writes a history, and then loses each of its entries in turn.
 */
import assert from "node:assert/strict";
import { decodeAtomicResult } from "../../../../core/cluster/atomic_writes/commands.ts";
import { encodeCursorCommand } from "../../../../core/cluster/cursors/cursor_commands.ts";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { offset } from "../../../../core/ids.ts";
import {
  batchOf,
  TestBroker,
} from "../../../net/gateway/kafka/support/partition_world.ts";
import {
  fetchOffset,
  toRecords,
} from "../../../net/gateway/kafka/support/transaction_helpers.ts";
import { TransactionalProducer } from "../../../net/gateway/kafka/support/transactional_producer.ts";
import { flipEntry } from "../support/damage.ts";
import { encodeValues, ReplicaWorld } from "../support/replica_world.ts";
import { CURSORS, QUEUES } from "../../../../core/cluster/section_tags.ts";
import { scale } from "../../../support/scale.ts";

const NODE = "only";
const LOGS = ["a", "b"];

/** A way to lose entries. */
interface Loss {
  /** The number of consecutive entries. */
  readonly count: number;
  /** The number of intact entries after them whose records are trimmed too. */
  readonly margin: number;
  /** "stop" leaves a checkpoint after the damage. */
  readonly exit: "kill" | "stop";
}

const ONE_ENTRY: Loss = { count: 1, margin: 0, exit: "kill" };
const LOSSES: Record<string, Loss> = {
  "one entry": ONE_ENTRY,
  "three entries": { count: 3, margin: 0, exit: "kill" },
  "an entry before a checkpoint": { count: 1, margin: 4, exit: "stop" },
};
/** The step between the positions of the losses other than `ONE_ENTRY`. */
const POSITION_STEP = scale({ small: 5, full: 1 });

/** A single node with one entry per segment, and the records that its clients sent. */
class History {
  readonly records: { log: string; index: number; value: string }[] = [];
  broker: TestBroker;

  static async create({ hasPacks = false } = {}): Promise<History> {
    const world = await ReplicaWorld.create([NODE], {
      segmentBytesMax: 100,
      packs: hasPacks && {},
    });
    const history = new History(world);
    await history.broker.create(...LOGS);
    // This record keeps the segments until the operator trims them.
    await world.produce(history.broker.node, ["first"]);
    history.record("default", "first");
    return history;
  }

  constructor(readonly world: ReplicaWorld) {
    this.broker = new TestBroker(world, world.node(NODE));
  }

  get replica() {
    return this.broker.node.replica;
  }

  get lastIndex(): number {
    return this.replica.status().lastIndex;
  }

  getId(log: string) {
    return this.replica.sections.logs.findId(log)!;
  }

  record(log: string, value: string, index = this.lastIndex): void {
    this.records.push({ log, index, value });
  }

  /** Executes a command, and returns its index, which is the epoch that it assigns. */
  async execute(section: number, bytes: Uint8Array): Promise<number> {
    assert(
      (await this.broker.settled(this.replica.execute({ section, bytes }))).ok,
    );
    return this.lastIndex;
  }

  /** Runs a native transaction with one output, which must fail if it is named "aborted". */
  async transact(
    value: string,
    { log = "a", commits = [], jobs = [], expectedOffset = undefined },
  ): Promise<void> {
    const records = encodeValues([value]);
    const appends = [{
      position: 0,
      logId: this.getId(log),
      expectedOffset,
      count: 1,
      records,
    }];
    const result = await this.broker.settled(this.replica.atomicWriter.execute(
      {
        kind: "write",
        producerId: 0n,
        sequence: 0,
        checksum: 0,
        appends,
        commits,
        jobs,
      },
    ));
    assert.equal(
      decodeAtomicResult(result).kind === "applied",
      value !== "aborted",
    );
    await this.world.time.run(10);
    if (value !== "aborted") this.record(log, value);
  }

  /** Restarts the node. After "kill", it replays the log from its base. */
  async restart(
    exit: Loss["exit"],
    damagedIndexes: number[] = [],
  ): Promise<void> {
    const { world, node } = this.broker;
    if (damagedIndexes.length > 1) {
      // Several entries may hide changes of the members, so the node needs a later one.
      const change = {
        kind: "readdress",
        id: NODE,
        name: NODE,
        address: "b:1",
      };
      assert(
        (await world.time.settled(this.replica.changeMembership(change))).ok,
      );
    }
    await world.time.run(1_100);
    if (exit === "stop") await world.stop(NODE);
    else world.kill(NODE);
    if (exit === "kill" && damagedIndexes.length > 1) {
      node.disk.remove("/data/default/checkpoint");
    }
    for (const index of damagedIndexes) flipEntry(node.disk, index);
    await world.open(NODE);
    this.broker = new TestBroker(world, node);
  }

  /** Trims the records up to an entry, as the runbook says. */
  async trimThrough(lastIndex: number): Promise<void> {
    for (const name of [...LOGS, "default"]) {
      const { length } = this.records.filter(({ log, index }) =>
        log === name && index <= lastIndex
      );
      await this.broker.settled(
        this.replica.trim(offset(length), this.getId(name)),
      );
    }
    await this.world.time.run(100);
  }

  /** Asserts that exactly the committed records after an entry are readable. */
  async checkRecords(trimmedIndex: number): Promise<void> {
    for (const name of LOGS) {
      const all = this.records.filter(({ log }) => log === name);
      const start = all.filter(({ index }) => index <= trimmedIndex).length;
      const [{ errorCode, records }] = await this.broker.fetch({
        [name]: start,
      });
      const expected = all.map(({ value }, at) => `${at} ${value}`).slice(start)
        .filter((record) => !record.endsWith("aborted"));
      assert.deepEqual([errorCode, toRecords(records)], [0, expected]);
    }
  }
}

/** Writes a history. Returns the range of entries that may be lost, and a check of the state. */
type Scenario = (
  history: History,
) => Promise<{ firstIndex?: number; lastIndex: number; check(): unknown }>;

async function writeKafkaHistory(history: History): ReturnType<Scenario> {
  const { transactions } = history.broker.group;
  const producer = new TransactionalProducer(history.broker);
  let inputOffset = 0;
  const send = async (value: string, logs = ["a"]) => {
    for (const log of logs) {
      await producer.add(log);
      assert.equal(await producer.produce(log, value), 0);
      history.record(log, value);
    }
  };
  const commit = async (logs?: string[]) => {
    await send("committed", logs);
    assert.equal(await producer.commitOffset(++inputOffset), 0);
    assert.equal(await producer.end("commit"), 0);
  };
  await producer.init();
  await producer.init();
  await send("aborted", LOGS);
  await producer.end("abort");
  await commit(LOGS);
  await send("aborted");
  await producer.init();
  await commit();
  await send("aborted");
  const open = history.replica.sections.transactions.get("t");
  await history.broker.settled(transactions.abort(open, "timeout"));
  await producer.init();
  await commit();
  await history.broker.settled(
    transactions.execute({ kind: "evict", idleBeforeMs: 2 ** 50 }),
  );
  await producer.init();
  const { lastIndex } = history;
  await commit(LOGS);
  await send("aborted", LOGS);
  await producer.end("abort");
  const check = async () => {
    assert.deepEqual(await fetchOffset(history.broker), [0, inputOffset]);
    producer.connection = history.broker.connect();
    await producer.assertFenced();
  };
  return { lastIndex, check };
}

async function writeIdleIdHistory(history: History): ReturnType<Scenario> {
  const { broker, replica } = history;
  const { transactions } = broker.group;
  const producer = new TransactionalProducer(broker);
  const send = async (value: string) => {
    await producer.add("a");
    assert.equal(await producer.produce("a", value), 0);
    history.record("a", value);
  };
  await producer.init();
  const firstIndex = history.lastIndex + 1;
  await send("aborted");
  await broker.settled(
    transactions.abort(replica.sections.transactions.get("t"), "timeout"),
  );
  assert.equal(await producer.end("abort"), 0);
  await send("committed");
  await producer.end("commit");
  assert.equal(await broker.settled(transactions.compactIds()), 1);
  await send("aborted");
  const { lastIndex } = history;
  for (let n = 0; n < 3; n++) await send("aborted");
  await producer.end("abort");
  const check = async () => {
    producer.connection = history.broker.connect();
    await producer.assertFenced();
  };
  return { firstIndex, lastIndex, check };
}

async function writeCursorHistory(history: History): ReturnType<Scenario> {
  const cursor = { logId: history.getId("b"), name: "c" };
  const run = (fields) =>
    history.execute(CURSORS, encodeCursorCommand({ ...cursor, ...fields }));
  let [epoch, from] = [0, 0];
  const acquire = async () => {
    epoch = await run({
      kind: "acquire",
      holder: "h",
      leaseMs: 1,
      expectedEpoch: epoch,
    });
  };
  const process = (fields = {}) =>
    history.transact(`${from}`, {
      commits: [{ ...cursor, epoch, from, offset: ++from, ...fields }],
    });
  await run({ kind: "put", offset: 0 });
  await acquire();
  await process();
  await process();
  await run({
    kind: "commit",
    commits: [{ ...cursor, epoch, offset: ++from }],
  });
  await acquire();
  await process();
  await run({ kind: "release", epoch });
  await process({ epoch: 0 });
  epoch = await run({ kind: "reset", offset: from = 1 });
  await acquire();
  const { lastIndex } = history;
  for (let n = 0; n < 3; n++) await process();
  const check = () =>
    assert.equal(history.replica.sections.cursors.get(cursor)?.offset, from);
  return { lastIndex, check };
}

async function writeShiftHistory(history: History): ReturnType<Scenario> {
  const cursor = { logId: history.getId("b"), name: "c" };
  const run = (fields) =>
    history.execute(CURSORS, encodeCursorCommand({ ...cursor, ...fields }));
  const commit = (offset: number, epoch = 0) =>
    run({ kind: "commit", commits: [{ ...cursor, epoch, offset }] });
  await run({ kind: "put", offset: 0 });
  const firstIndex = history.lastIndex + 1;
  for (const offset of [7, 8, 9]) await commit(offset);
  const { lastIndex } = history;
  await history.transact("before", {});
  const epoch = await run({ kind: "reset", offset: 2, expectedOffset: 9 });
  // A concurrent shift fails, and must also fail in the replay.
  await assert.rejects(run({ kind: "reset", offset: 20, expectedOffset: 9 }));
  await commit(3, epoch);
  await history.transact("after", {});
  const check = () =>
    assert.equal(history.replica.sections.cursors.get(cursor)?.offset, 3);
  return { firstIndex, lastIndex, check };
}

async function writeQueueHistory(history: History): ReturnType<Scenario> {
  const queue = { logId: history.getId("b"), name: "q" };
  const epoch = await history.execute(
    QUEUES,
    encodeQueueCommand({ kind: "open", ...queue, offset: 0, createdBy: "" }),
  );
  for (let offset = 0; offset < 5; offset++) {
    await history.transact(`${offset}`, {
      jobs: [{ ...queue, epoch, offset }],
      expectedOffset: offset,
    });
  }
  const check = () => {
    const { finished } = history.replica.sections.queues.get(queue)!;
    assert.deepEqual(
      [1, 2, 3, 4].filter((offset) => !finished.has(offset)),
      [],
    );
  };
  return { lastIndex: epoch + 2, check };
}

const SCENARIOS: Record<string, Scenario> = {
  "Kafka transactions": writeKafkaHistory,
  "transactions of expired and compacted IDs": writeIdleIdHistory,
  "cursor commits": writeCursorHistory,
  "relative resets": writeShiftHistory,
  "finished jobs": writeQueueHistory,
};

for (const [subject, write] of Object.entries(SCENARIOS)) {
  for (const [name, loss] of Object.entries(LOSSES)) {
    const { count, margin, exit } = loss;
    const step = loss === ONE_ENTRY ? 1 : POSITION_STEP;
    Deno.test(`LossCorrector keeps later ${subject} after the loss of ${name}`, async () => {
      for (let position = 1, isLast = false; !isLast; position += step) {
        const history = await History.create();
        const nextIndex = history.lastIndex + 1;
        const { firstIndex = nextIndex, lastIndex, check } = await write(
          history,
        );
        const lost = Array.from(
          { length: count },
          (_, n) => firstIndex + position - 1 + n,
        );
        isLast = lost.at(-1)! + step > lastIndex;
        const trimmedIndex = lost.at(-1)! + margin;
        try {
          await history.restart(exit, lost);
          await history.trimThrough(trimmedIndex);
          await history.checkRecords(trimmedIndex);
          await check();
          history.broker.node.disk.remove("/data/default/checkpoint");
          await history.restart("kill");
          await history.checkRecords(trimmedIndex);
          await check();
        } catch (cause) {
          throw new Error(`The loss at position ${position} failed`, { cause });
        }
        await history.world.stopAll();
      }
    });
  }
}

/** Returns a history with a cursor, and a function that commits it from an offset. */
async function createWithCursor(options = {}) {
  const history = await History.create(options);
  const cursor = { logId: history.getId("b"), name: "c" };
  await history.execute(
    CURSORS,
    encodeCursorCommand({ kind: "put", ...cursor, offset: 0 }),
  );
  const process = (value: string, from: number) =>
    history.transact(value, {
      commits: [{ ...cursor, epoch: 0, from, offset: from + 1 }],
    });
  return { history, cursor, process, lostIndex: history.lastIndex + 1 };
}

Deno.test("LossCorrector keeps the damage while a failed write would succeed, and names it", async () => {
  const { history, process, lostIndex } = await createWithCursor();
  await process("winner", 0);
  await process("aborted", 0);
  const failedIndex = history.lastIndex;
  await history.transact("next", { log: "b" });
  await history.restart("kill", [lostIndex]);
  await assert.rejects(history.trimThrough(lostIndex), {
    message: new RegExp(
      `a transaction on topic "a"; .* past entry ${failedIndex}$`,
    ),
  });
  await history.trimThrough(failedIndex);
  await history.checkRecords(failedIndex);
  assert.equal(history.replica.sections.isSuspended, false);
  await history.world.stopAll();
});

Deno.test("LossCorrector keeps the commit of a lost entry that the node had applied", async () => {
  const { history, cursor, process, lostIndex } = await createWithCursor();
  await process("only", 0);
  await history.transact("unrelated", {});
  flipEntry(history.broker.node.disk, lostIndex);
  await history.trimThrough(lostIndex + 1);
  assert.match(history.broker.node.warnings.join(), /dropped damaged entries/);
  assert.equal(history.replica.sections.cursors.get(cursor)?.offset, 1);
  await history.world.stopAll();
});

Deno.test("LossCorrector does not publish a write again whose publication was lost", async () => {
  const { history, process } = await createWithCursor();
  await process("once", 0);
  const lostIndex = history.lastIndex;
  await history.broker.produce("a", batchOf(["later"]));
  history.record("a", "later");
  await history.restart("kill", [lostIndex]);
  await history.trimThrough(lostIndex);
  await history.checkRecords(lostIndex);
  await history.world.stopAll();
});

/** Returns a history whose producer has an open record, and the entries of its commands. */
async function createWithOpenRecord() {
  const history = await History.create();
  await TransactionalProducer.open(history.broker, { value: "aborted" });
  history.record("a", "aborted");
  const recordIndex = history.lastIndex;
  await history.broker.produce("a", batchOf(["plain"]));
  history.record("a", "plain");
  return { history, recordIndex, lost: [recordIndex - 2, recordIndex - 1] };
}

async function expireTransaction({ broker, replica }: History): Promise<void> {
  const open = replica.sections.transactions.get("t");
  await broker.settled(broker.group.transactions.abort(open, "timeout"));
}

Deno.test("LossCorrector hides the aborted records of a lost producer that the node had applied", async () => {
  const { history, lost } = await createWithOpenRecord();
  await expireTransaction(history);
  for (const index of lost) flipEntry(history.broker.node.disk, index);
  await history.trimThrough(lost[1]);
  assert.match(history.broker.node.warnings.join(), /dropped damaged entries/);
  await history.checkRecords(lost[1]);
  await history.world.stopAll();
});

Deno.test("LossCorrector keeps the damage while an expired transaction would be visible", async () => {
  const { history, recordIndex, lost } = await createWithOpenRecord();
  await expireTransaction(history);
  await history.restart("kill", lost);
  await assert.rejects(history.trimThrough(lost[1]), {
    message: new RegExp(
      `offsets 0 to 0 of topic "a"; .* past entry ${recordIndex}$`,
    ),
  });
  await history.trimThrough(recordIndex);
  await history.checkRecords(recordIndex);
  assert.doesNotMatch(
    history.broker.node.warnings.join(),
    /may be uncommitted/,
  );
  await history.world.stopAll();
});

Deno.test("LossCorrector names the records of a producer that no command mentions", async () => {
  const { history, lost } = await createWithOpenRecord();
  await history.restart("kill", lost);
  await history.trimThrough(lost[1]);
  assert.match(
    history.broker.node.warnings.join(),
    /may be uncommitted.*offsets 0 to 0 of topic "a"/,
  );
  await history.world.stopAll();
});

for (const isLast of [true, false]) {
  Deno.test(`LossCorrector ${isLast ? "names a" : "names no"} cursor whose lost commit is ${isLast ? "its last" : "superseded"}`, async () => {
    const { history, process } = await createWithCursor({ hasPacks: true });
    // Packed input outlives the trim.
    await history.broker.produce("b", batchOf(["0", "1", "2"]));
    await history.broker.settled(
      history.replica.execute(encodeStorageCommand({ kind: "erase" })),
    );
    await history.world.time.until(
      () => history.replica.packStatus.isErased,
      60_000,
    );
    // An open transaction keeps the following entries in their segments.
    await TransactionalProducer.open(history.broker);
    history.record("a", "aborted");
    const lostIndex = history.lastIndex + 1;
    await process("lost", 0);
    if (!isLast) await process("later", 1);
    await history.transact("unrelated", {});
    await history.world.time.run(1_100);
    history.broker.node.disk.remove("/data/default/checkpoint");
    await history.restart("kill", [lostIndex]);
    assert.equal(history.replica.sections.isSuspended, true);
    await history.trimThrough(lostIndex + 1);
    assert.equal(history.replica.sections.isSuspended, false);
    const warning = /may be processed again.*cursor "c" of topic "b" at offset/;
    assert.equal(warning.test(history.broker.node.warnings.join()), isLast);
    await history.world.stopAll();
  });
}
