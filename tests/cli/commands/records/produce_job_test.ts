/** Tests of ProduceJob with a fake producer. */
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { describeFailure } from "../../../../cli/terminal/output.ts";
import { ProduceJob } from "../../../../cli/commands/records/produce_job.ts";
import { encodeBatch } from "../../../../net/client/records.ts";
import {
  type Outcome,
  ProglogError,
  withOutcome,
} from "../../../../core/errors.ts";

const OPTIONS = {
  common: undefined,
  keySeparator: undefined,
  delimiter: undefined,
  batchCountMax: 10,
  json: undefined,
  report: () => undefined,
  progress: undefined,
};

/**
 * Returns the error message of a job whose last attempt was rejected. `outcome`
 * covers all attempts.
 */
async function failureMessage(outcome: Outcome): Promise<string> {
  const last = new ProglogError("not_leader", "Cannot find a leader", {
    outcome: "not_done",
  });
  const job = new ProduceJob({
    send: () => Promise.reject(withOutcome(last, outcome)),
    waitForCapacity: () => Promise.resolve(),
    close: () => Promise.reject(last),
  }, OPTIONS);
  await job.addValues([Uint8Array.of(1)]);
  const error = await job.finish().catch((error) => error);
  return describeFailure(error, "produce").text;
}

Deno.test("ProduceJob.finish() does not suggest a retry if an earlier attempt may have appended the record", async () => {
  assert.match(
    await failureMessage("unknown"),
    /Before resending, check.*With job IDs/,
  );
  assert.match(await failureMessage("not_done"), /Try again/);
});

Deno.test("ProduceJob sends a long line only after earlier lines are acknowledged", async () => {
  const events: string[] = [];
  let first = 0;
  let lastDelay = Promise.resolve();
  const job = new ProduceJob({
    send: async (batch) => {
      const { count, records } = encodeBatch(batch);
      events.push(records.length > 300_000 ? "long sent" : `${count} sent`);
      await (lastDelay = delay(0));
      events.push("acknowledged");
      const offset = first;
      first += count;
      return { offset, count };
    },
    waitForCapacity: () => Promise.resolve(),
    close: () => lastDelay,
  }, OPTIONS);
  const text = `1\n2\n${"x".repeat(300_000)}\n4\n`;
  const input = ReadableStream.from([new TextEncoder().encode(text)]);
  await job.appendLines(input);
  assert.deepEqual(events.slice(0, 3), ["2 sent", "acknowledged", "long sent"]);
});

Deno.test("ProduceJob sends a line that arrived during a request without further input", async () => {
  const responses: PromiseWithResolvers<unknown>[] = [];
  const job = new ProduceJob(
    {
      send: () =>
        responses[responses.push(Promise.withResolvers()) - 1].promise,
      waitForCapacity: () => Promise.resolve(),
      close: () => Promise.resolve(),
    },
    { ...OPTIONS, delimiter: Uint8Array.of(10) },
  );
  const { readable, writable } = new TransformStream<Uint8Array>();
  const input = writable.getWriter();
  const appending = job.appendLines(readable);
  for (const line of ["a\n", "b\n"]) {
    await input.write(new TextEncoder().encode(line));
    await delay(0);
  }
  responses[0].resolve({ offset: 0, count: 1 });
  await delay(0);
  assert.equal(responses.length, 2);
  await input.close();
  await appending;
});
