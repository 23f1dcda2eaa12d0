/** Tests the options of long-running commands that set a time, a count or a target. */
import assert from "node:assert/strict";
import { Cell } from "./support/cell.ts";
import { FORMS, type Loop } from "./support/types.ts";

/** Starts a command line, in which SOURCE stands for `--log in` or `--topic in`. */
type Start = (line: string) => Promise<void>;

/** Registers a test for the log and the topic form of a command. */
function testForms(
  name: string,
  output: Loop["output"],
  test: (cell: Cell, start: Start) => Promise<void>,
): void {
  for (const form of FORMS) {
    const loop = { name, input: "source", output } as Loop;
    Deno.test(`${name}, ${form}`, () =>
      Cell.use({ loop, form }, (cell) =>
        test(cell, (line) => {
          const command = line.replace("SOURCE", `--${form} in`)
            .replace("work --log", "work").replace("copy --log", "copy --from");
          loop.run = () => cell.command(command, "SIGINT");
          return cell.start();
        })));
  }
}

async function countCommitted(cell: Cell): Promise<number> {
  const cursors = await cell.complete(Promise.all(
    cell.logsOf("in").map((log) =>
      cell.admin.cursors.get({ log, cursor: "c" })
    ),
  ));
  return cursors.reduce((sum, { nextOffset }) => sum + nextOffset, 0);
}

async function assertSucceeds(cell: Cell, withinMs: number): Promise<void> {
  await cell.waitForEnd(withinMs);
  assert.equal(cell.result, "stopped");
}

testForms(
  "consume --ack-every commits on an idle log",
  "stdout",
  async (cell, start) => {
    await cell.feed(10);
    await start("consume SOURCE --cursor c --ack-every 10s");
    await cell.runFor(9_000);
    assert.equal(await countCommitted(cell), 0);
    await cell.runFor(2_000);
    assert.equal(await countCommitted(cell), 10);
  },
);

testForms(
  "consume --ack-every commits while a command runs",
  "handler",
  async (cell, start) => {
    cell.handlerMs = 4_000;
    await cell.feed(10);
    await start("consume SOURCE --cursor c --ack-every 10s --exec cat");
    await cell.runFor(11_000);
    assert.equal(await countCommitted(cell), 2);
  },
);

testForms(
  "consume --count commits only printed records after a lost lease",
  "stdout",
  async (cell, start) => {
    await cell.feed(4);
    await start("consume SOURCE --cursor c --count 6");
    await cell.catchUp();
    await cell.complete(
      cell.admin.cursors.reset({ log: "in", cursor: "c", start: "latest" }),
    );
    await cell.runFor(5_000);
    await cell.feed(10);
    await assertSucceeds(cell, 5_000);
    assert.equal((await cell.readOutput()).length, 6);
    assert.equal(await countCommitted(cell), 6);
  },
);

for (const command of ["consume SOURCE --cursor c", "work SOURCE"]) {
  testForms(
    `${command} --to warns if it appends to its input`,
    "target",
    async (cell, start) => {
      for (const target of [...cell.logsOf("in"), "out"]) {
        cell.notices.length = 0;
        await start(`${command} --exec cat --to ${target}`);
        await cell.runFor(1_000);
        assert.equal(
          /processed again/.test(cell.notices.join()),
          target !== "out",
          target,
        );
        await cell.interrupt(2_000);
      }
    },
  );
}

testForms(
  "consume --count waits for an outage to commit its records",
  "handler",
  async (cell, start) => {
    cell.handlerMs = 1_000;
    await cell.feed(2);
    await start("consume SOURCE --cursor c --count 2 --exec cat");
    await cell.runFor(1_500);
    cell.isolate();
    await cell.runFor(30_000);
    cell.assertRunning();
    cell.world.network.heal();
    await assertSucceeds(cell, 20_000);
    assert.equal(await countCommitted(cell), 2);
  },
);

/** Returns a command line that follows the source until `delayMs` from now. */
function followUntil(delayMs: number): string {
  return `consume SOURCE --follow --until ${
    new Date(Date.now() + delayMs).toISOString()
  }`;
}

testForms(
  "consume --follow --until prints the backlog up to a past time",
  "stdout",
  async (cell, start) => {
    for (let round = 0; round < 3; round++) {
      await cell.feed(4, {
        valueBytes: 200_000,
      });
    }
    await cell.runFor(2_000);
    await cell.complete(cell.admin.produce("late", { log: "in" }));
    await start(followUntil(-1_000));
    await assertSucceeds(cell, 5_000);
    await cell.assertOutput();
  },
);

for (const tail of ["empty", "open", "aborted"]) {
  testForms(
    `consume --follow --until ends at an ${tail} tail`,
    "stdout",
    async (cell, start) => {
      await start(followUntil(5_000));
      if (tail !== "empty") {
        await cell.feed(4);
        const end = await cell.openTransaction("in", ["hidden"]);
        if (tail === "aborted") await end("aborted");
      }
      await cell.runFor(4_500);
      cell.assertRunning();
      await assertSucceeds(cell, 1_000);
      await cell.assertOutput();
      assert.equal(/transaction/.test(cell.notices.join()), tail === "open");
    },
  );
}

testForms(
  "consume --follow --until prints the records that an outage has delayed",
  "stdout",
  async (cell, start) => {
    await cell.complete(cell.admin.produce("early", { log: "in" }));
    await start(`${followUntil(5_000)} --offset latest`);
    await cell.runFor(1_000);
    cell.isolate();
    await cell.feed(4);
    await cell.runFor(45_000);
    cell.world.network.heal();
    await assertSucceeds(cell, 20_000);
    await cell.assertOutput();
  },
);

testForms(
  "consume --follow --until keeps the selection of records",
  "stdout",
  async (cell, start) => {
    await cell.feed(6);
    const partition = cell.form === "topic" ? " --partition 1" : "";
    await start(`${followUntil(0)} --offset -2${partition}`);
    await assertSucceeds(cell, 1_000);
    assert.deepEqual(await cell.readOutput(), ["4", "5"]);
  },
);

testForms(
  "consume --exec-batch --to shrinks a batch whose output is too large",
  "target",
  async (cell, start) => {
    await cell.feed(16);
    // The padding makes the output of each record 600 kB.
    const format = `%v${"\t".repeat(600_000)}\\n`;
    await start(
      `consume SOURCE --cursor c --exec cat --exec-batch 16 --format ${format} --to out`,
    );
    await cell.catchUp();
    await cell.assertOutput();
  },
);

const READERS = [
  "consume SOURCE --follow",
  "consume SOURCE --cursor c",
  "consume SOURCE --cursor c --exec cat --to out",
  "copy SOURCE --to out --follow",
];

for (const command of READERS) {
  testForms(
    `${command} fails if an outage exceeds --timeout`,
    "target",
    async (cell, start) => {
      await start(`${command} --timeout 3s`);
      await cell.runFor(1_000);
      cell.isolate();
      // An idle connection needs up to 20 s to detect a silent peer.
      await cell.waitForEnd(25_000);
      assert.match(`${cell.result}`, /exited with 1/);
    },
  );
}

for (
  const command of [
    ...READERS,
    "work SOURCE --exec cat",
    "produce --follow FILE",
  ]
) {
  testForms(
    `${command} fails if no agent responds at startup`,
    "target",
    async (cell, start) => {
      cell.isolate();
      await start(command.replace("FILE", cell.file));
      await cell.waitForEnd(12_000);
      assert.match(`${cell.result}`, /exited with 1/);
    },
  );
}

testForms(
  "work --job-timeout and --lease do not count the wait in a backlog",
  "handler",
  async (cell, start) => {
    cell.handlerMs = 1_500;
    await cell.feed(8);
    await start("work SOURCE --exec cat --job-timeout 2s --lease 1s");
    await cell.catchUp();
    await cell.assertOutput();
    assert.deepEqual(cell.notices, []);
  },
);

testForms(
  "work --retry-after retries a job on an idle log",
  "target",
  async (cell, start) => {
    cell.handlerMs = 1_500;
    await cell.feed(2);
    await start(
      "work SOURCE --exec cat --to out --workers 2 --job-timeout 1s --retry-after 10s",
    );
    await cell.runFor(5_000);
    cell.handlerMs = 1;
    await cell.runFor(4_000);
    assert.deepEqual(await cell.readOutput(), []);
    await cell.runFor(5_000);
    await cell.assertOutput();
  },
);
