/** Tests the client's time limits and job attempts during outages, in virtual time. */
import assert from "node:assert/strict";
import { ProglogError } from "../../core/errors.ts";
import { fillDisk, separateNodes } from "./conditions.ts";
import { LOOPS } from "./rows/client.ts";
import { Cell } from "./support/cell.ts";
import { FORMS } from "./support/types.ts";

const SMALL_REQUESTS = { messageBytesMax: 16_384, recordBytesMax: 8_192 };

function findLoop(name: string) {
  return LOOPS.find((loop) => loop.name === name)!;
}

for (const form of FORMS) {
  for (
    const [name, fault, nodeCount] of [
      ["records()", separateNodes, 3],
      ["transform()", fillDisk, 1],
    ] as const
  ) {
    Deno.test(`${name} of a ${form} fails once an outage exceeds an explicit timeout`, () =>
      Cell.use({ loop: findLoop(name), form, nodeCount }, async (cell) => {
        cell.timeoutMs = 4_000;
        await cell.start();
        await cell.runFor(1_000);
        await cell.feed(4);
        fault(cell);
        await cell.runFor(3_000);
        cell.assertRunning();
        await cell.waitForEnd(12_000);
        assert.ok(cell.result instanceof Error);
      }));
  }
}

const HANDLERS = {
  "produces its output itself": (job, client) =>
    client.produce(job.value, { log: "out" }),
  "wraps the error of job.done()": (job) =>
    job.done({ appends: [{ log: "out", records: job.value }] }).catch(() =>
      job.dead("failed")
    ),
};

for (const [name, handler] of Object.entries(HANDLERS)) {
  const run = async (cell: Cell): Promise<void> => {
    await using client = cell.connect();
    await client.work({
      log: "in",
      queue: "c",
      attemptsMax: 1,
      signal: cell.signal,
      onWarning: ({ code }) => cell.notices.push(code),
    }).run((job) => handler(job, client));
  };
  const loop = { ...findLoop("work() with appends"), run };
  Deno.test(`a full disk uses no attempt of a handler that ${name}`, () =>
    Cell.use({ loop, form: "log" }, async (cell) => {
      await cell.feed(2);
      const endFault = fillDisk(cell);
      await cell.start();
      await cell.runFor(25_000);
      assert.ok(cell.notices.includes("disk_full"));
      await cell.interrupt(12_000);
      endFault();
      await cell.start();
      await cell.catchUp();
      await cell.assertOutput();
    }));
}

Deno.test("TopicProducer splits combined batches that exceed the agent's request limit", () => {
  const loop = findLoop("transform()");
  return Cell.use(
    { loop, form: "topic", agentOptions: SMALL_REQUESTS },
    async (cell) => {
      const producer = cell.admin.topic("out").producer();
      await cell.complete(Promise.all(
        cell.expect(40).map((value) => producer.send(value.padEnd(3_000))),
      ));
      await cell.assertOutput();
    },
  );
});

Deno.test("a worker splits results that exceed the agent's request limit", () => {
  const loop = findLoop("work()");
  return Cell.use(
    { loop, form: "log", agentOptions: SMALL_REQUESTS },
    async (cell) => {
      await cell.feed(64);
      await cell.complete((async () => {
        const jobs = [];
        for await (
          const job of cell.admin.work({
            log: "in",
            queue: "c",
            concurrency: 64,
          })
        ) {
          if (jobs.push(job) < 64) continue;
          await Promise.all(jobs.map((job) => job.dead("x".repeat(255))));
          break;
        }
      })());
      // The leader appends dead letters in the background.
      await cell.runFor(5_000);
      const { nextOffset } = await cell.complete(
        cell.admin.logs.describe("in.dead"),
      );
      assert.equal(nextOffset, 64);
    },
  );
});

Deno.test("a job whose handler always times out becomes a dead letter", () => {
  const offsets: number[] = [];
  const run = async (cell: Cell): Promise<void> => {
    await using client = cell.connect();
    await client.work({
      log: "in",
      queue: "c",
      attemptsMax: 1,
      signal: cell.signal,
      onWarning: () => {},
    }).run(({ offset }) => {
      offsets.push(offset);
      if (offset === 0) {
        throw new ProglogError("deadline_exceeded", "Timed out");
      }
    });
  };
  const loop = { ...findLoop("work()"), run };
  return Cell.use({ loop, form: "log" }, async (cell) => {
    await cell.feed(2);
    await cell.start();
    await cell.runFor(20_000);
    assert.deepEqual(offsets.toSorted(), [0, 0, 0, 0, 1]);
    const letters = await cell.complete(cell.admin.logs.describe("in.dead"));
    assert.equal(letters.nextOffset, 1);
  });
});
