/** The columns of the table of loops. */
import assert from "node:assert/strict";
import { type Cell, FOREIGN } from "./support/cell.ts";
import type { Condition, Loop } from "./support/types.ts";
import { SUBJECT } from "./support/virtual_process.ts";

/** The duration of an outage. It exceeds the default timeouts and leases. */
const OUTAGE_MS = 35_000;
/** The time within which a loop stops on a healthy cluster. */
const STOP_MAX_MS = 2_000;
/** The time within which a loop stops during an outage: one request may time out. */
const OUTAGE_STOP_MAX_MS = 10_000 + STOP_MAX_MS;
/** The rate of socket writes above which a waiting loop counts as busy. */
const WRITES_PER_SECOND_MAX = 50;
const NOTICES_PER_OUTAGE_MAX = 10;

/** A function that starts a failure of the cluster, and returns the function that ends it. */
type Fault = (cell: Cell) => () => void;

/** Fills the disk of the first node. */
export const fillDisk: Fault = ({ nodes: [{ agent, disk }] }) => {
  disk.setFreeBytes(2 ** 30);
  agent!.disk.freeBytesMin = 2 ** 31;
  // A large write makes the monitor check the disk at once.
  agent!.disk.recordWrite(Infinity);
  return () => disk.setFreeBytes(2 ** 40);
};

const exhaustQuota: Fault = ({ nodes: [{ agent }] }) => {
  const { limits } = agent!;
  limits.rules = [{ subject: SUBJECT, resource: "requests", max: 1_000 }];
  limits.getAccount({ peer: { subject: SUBJECT } })!.requests.take(
    OUTAGE_MS + 5_000,
    limits.nowMs,
  );
  return () => limits.rules = [];
};

/** Partitions up to three nodes from each other. */
export const separateNodes: Fault = ({ nodes, world: { network } }) => {
  network.split({ from: ["a"], to: ["b", "c"], ways: "both" });
  network.split({ from: ["b"], to: ["c"], ways: "both" });
  return () => {
    assert.ok(
      nodes.every(({ replica }) => !replica!.isLeader),
      "A node still leads",
    );
    network.heal();
  };
};

const isolateLoop: Fault = (cell) => {
  cell.isolate();
  return () => cell.world.network.heal();
};

/** The conditions. */
export const CONDITIONS: readonly Condition[] = [
  { name: "full disk", run: (cell) => testOutage(cell, fillDisk) },
  { name: "full disk at startup", run: (cell) => testStartup(cell, fillDisk) },
  { name: "quota", run: (cell) => testOutage(cell, exhaustQuota) },
  {
    name: "no leader",
    nodeCount: 3,
    run: (cell) => testOutage(cell, separateNodes),
  },
  { name: "quota at startup", run: (cell) => testStartup(cell, exhaustQuota) },
  {
    name: "no leader at startup",
    nodeCount: 2,
    run: (cell) => testStartup(cell, separateNodes),
  },
  // A loop without a lease loses only its connections.
  { name: "lost lease", run: (cell) => testOutage(cell, isolateLoop) },
  { name: "large backlog", run: testBacklog },
  {
    name: "small request limit",
    agentOptions: { messageBytesMax: 16_384, recordBytesMax: 8_192 },
    findExemption: needsTarget,
    run: testRequestLimit,
  },
  { name: "idle log", run: testIdleLog },
  {
    name: "open tail in source",
    findExemption: needsSource,
    run: testOpenSource,
  },
  {
    name: "aborted tail in source",
    findExemption: needsSource,
    run: (cell) => testAbortedTail(cell, "in"),
  },
  {
    name: "open tail in target",
    findExemption: needsTarget,
    run: testOpenTarget,
  },
  {
    name: "aborted tail in target",
    findExemption: needsTarget,
    run: (cell) => testAbortedTail(cell, "out"),
  },
  { name: "SIGTERM with a backlog", run: testStopWithBacklog },
  {
    name: "SIGTERM on a full disk",
    run: (cell) => testStopInOutage(cell, fillDisk),
  },
  {
    name: "SIGTERM without a connection",
    run: (cell) => testStopInOutage(cell, isolateLoop),
  },
];

function needsSource({ input }: Loop): string | undefined {
  return input === "file" ? "it reads no log" : undefined;
}

function needsTarget({ output }: Loop): string | undefined {
  return output === "target" ? undefined : "it appends to no log";
}

async function testOutage(cell: Cell, fault: Fault): Promise<void> {
  const { endFault, repeatable } = await startOutage(cell, fault);
  await waitDuringOutage(cell);
  endFault();
  await cell.runFor(5_000);
  await finish(cell, repeatable);
  cell.assertAttempts(1);
}

async function testStartup(cell: Cell, fault: Fault): Promise<void> {
  await cell.feed(4);
  const endFault = fault(cell);
  await cell.runFor(5_000);
  await cell.start();
  await waitDuringOutage(cell);
  endFault();
  await cell.runFor(5_000);
  await finish(cell);
  cell.assertAttempts(1);
}

/** Tests a backlog that exceeds the size of a request, in its values and in its headers. */
async function testBacklog(cell: Cell): Promise<void> {
  cell.handlerMs = 1;
  await cell.feed(60);
  for (const size of [{ headerBytes: 200_000 }, { valueBytes: 200_000 }]) {
    for (let round = 0; round < 2; round++) await cell.feed(4, size);
  }
  await cell.start();
  await finish(cell);
  cell.assertAttempts(1);
}

/** Tests that a loop shrinks its batches until the agent accepts them. */
async function testRequestLimit(cell: Cell): Promise<void> {
  for (let round = 0; round < 10; round++) {
    await cell.feed(4, { valueBytes: 3_000 });
  }
  await cell.start();
  await finish(cell);
  cell.assertAttempts(1);
}

/** Tests that a short timeout does not end an idle loop, which prints no warning. */
async function testIdleLog(cell: Cell): Promise<void> {
  cell.timeoutMs = 2_000;
  await cell.start();
  await wait(cell, 30_000);
  await cell.feed(4);
  await cell.catchUp();
  assert.deepEqual(cell.notices, []);
  await finish(cell);
}

async function testOpenSource(cell: Cell): Promise<void> {
  await cell.feed(4);
  const uncommitted = cell.expect(2);
  const end = await cell.openTransaction("in", uncommitted);
  await cell.start();
  await wait(cell, 12_000);
  assert.deepEqual(await cell.findMissing(), uncommitted);
  await cell.feed(4);
  await end("committed");
  await cell.catchUp();
  await finish(cell);
}

async function testOpenTarget(cell: Cell): Promise<void> {
  await warmUp(cell);
  const end = await cell.openTransaction("out", [FOREIGN]);
  await cell.feed(4);
  await wait(cell, 12_000);
  await stop(cell);
  await cell.start();
  // In a shorter time, the calls of the start alone can exceed the rate.
  await wait(cell, 6_000);
  await end("committed");
  await finish(cell);
  cell.assertAttempts(1);
}

/** Tests aborted records at the end of a log, both before and after the loop starts. */
async function testAbortedTail(cell: Cell, name: string): Promise<void> {
  const abort = async () =>
    (await cell.openTransaction(name, ["aborted"]))("aborted");
  await cell.feed(4);
  await abort();
  await cell.start();
  await cell.catchUp();
  await abort();
  await wait(cell, 2_000);
  await finish(cell);
  cell.assertAttempts(1);
}

async function testStopWithBacklog(cell: Cell): Promise<void> {
  await warmUp(cell);
  cell.handlerMs = 500;
  await cell.feed(20);
  await cell.runFor(5);
  await stop(cell);
  await resume(cell, []);
  cell.assertAttempts(1);
}

async function testStopInOutage(cell: Cell, fault: Fault): Promise<void> {
  const { endFault, repeatable } = await startOutage(cell, fault);
  await cell.runFor(15_000);
  await cell.interrupt(OUTAGE_STOP_MAX_MS);
  // A command fails if it has processed records that it cannot commit.
  const isUncommitted = repeatable.length > 0 &&
    /Cannot commit cursor/.test(`${cell.result}`);
  // A copy from Kafka fails if it cannot give its verdict.
  const isUnverified = /exited with 1: .*Cannot verify the copy/s.test(
    `${cell.result}`,
  );
  if (!isUncommitted && !isUnverified) assert.equal(cell.result, "stopped");
  endFault();
  await cell.runFor(5_000);
  await resume(cell, repeatable);
  cell.assertAttempts(1);
}

/** Starts the loop, and lets it deliver and acknowledge a few records. */
async function warmUp(cell: Cell): Promise<void> {
  await cell.feed(4);
  await cell.start();
  await cell.catchUp();
  await cell.runFor(500);
}

/** Starts a loop, and then a fault while records are in flight. */
async function startOutage(cell: Cell, fault: Fault) {
  await warmUp(cell);
  cell.notices.length = 0;
  cell.handlerMs = 500;
  await cell.feed(4);
  const endFault = fault(cell);
  const { lease, output } = cell.loop;
  const losesLease = lease !== undefined &&
    [isolateLoop, separateNodes].includes(fault);
  const repeatable = losesLease && output !== "target"
    ? cell.expected.slice(-4)
    : [];
  // This input arrives too late even for the fastest loop.
  if (fault === isolateLoop || fault === exhaustQuota) await cell.feed(4);
  return { endFault, repeatable };
}

/** Waits for `OUTAGE_MS`, and checks that a loop that cannot proceed reports it. */
async function waitDuringOutage(cell: Cell): Promise<void> {
  await wait(cell, OUTAGE_MS);
  const { notices } = cell;
  assert.ok(notices.length <= NOTICES_PER_OUTAGE_MAX, notices.join("\n"));
  if (notices.length > 0) return;
  assert.deepEqual(
    await cell.findMissing(),
    [],
    "The loop waits without a warning",
  );
}

/** Advances time, and checks that the loop neither ends nor retries without a delay. */
async function wait(cell: Cell, durationMs: number): Promise<void> {
  cell.process.writeCount = 0;
  await cell.runFor(durationMs);
  cell.assertRunning();
  const rate = cell.process.writeCount / (durationMs / 1_000);
  assert.ok(
    rate <= WRITES_PER_SECOND_MAX,
    `The loop writes ${rate} times per second`,
  );
}

async function stop(cell: Cell): Promise<void> {
  await cell.interrupt(STOP_MAX_MS);
  assert.equal(cell.result, "stopped");
}

/** Starts a stopped loop again. One that stores no position repeats its output. */
async function resume(
  cell: Cell,
  repeatable: readonly string[],
): Promise<void> {
  const hasPosition = cell.loop.lease !== undefined ||
    cell.loop.output === "target";
  const delivered = await cell.readOutput();
  await cell.start();
  await finish(cell, hasPosition ? repeatable : delivered);
}

/** Checks that the loop processes new input, stops promptly, and has delivered everything. */
async function finish(
  cell: Cell,
  repeatable: readonly string[] = [],
): Promise<void> {
  cell.handlerMs = 1;
  await cell.feed(4);
  await cell.catchUp();
  await stop(cell);
  await cell.assertOutput(repeatable);
}
