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
