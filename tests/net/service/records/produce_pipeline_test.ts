/** Tests the back-pressure and the order of failures in a produce stream on the leader. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { ProducePipeline } from "../../../../net/service/records/produce_pipeline.ts";
import type { ProduceResponse } from "../../../../net/service/types.ts";
import {
  createTestCall,
  createTestNode,
} from "../../../support/test_service.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const RESPONSE = { offset: 7, count: 1 };
const REJECTION = new ProglogError("too_large", "The record is too large");

/** Returns a pipeline on the leader that appends its responses to `sent`. */
function createPipeline(sent: ProduceResponse[] = []): ProducePipeline {
  const time = new VirtualTime();
  const { forwarder } = createTestNode("a", { clock: time, scheduler: time })
    .getGroup("default");
  const sink = {
    send: (responses) => sent.push(...responses) > 0,
    drained: () => Promise.resolve(),
  };
  return new ProducePipeline(forwarder, createTestCall(), {
    sink,
    bytesMax: 10_000,
  });
}

/** Returns a task that completes with `response`. */
function createTask(response: Promise<ProduceResponse>) {
  const log = "default";
  return {
    log,
    request: { log, records: Uint8Array.of(7), producerId: 0n, sequence: 0 },
    isRepeatable: "yes",
    execute: () => response,
  } as const;
}

Deno.test("waitForCapacity() counts the overhead of tiny requests", async () => {
  const pipeline = createPipeline();
  const response = Promise.withResolvers<ProduceResponse>();
  for (let n = 0; n < 100; n++) pipeline.add(createTask(response.promise), 2);
  let hasCapacity = false;
  const waiting = pipeline.waitForCapacity().then(() => {
    hasCapacity = true;
  });
  for (let n = 0; n < 10; n++) await Promise.resolve();
  assert.equal(hasCapacity, false);
  response.resolve(RESPONSE);
  await waiting;
});

Deno.test("rejectNext() fails the stream after the earlier responses, and numbers the request", async () => {
  const sent: ProduceResponse[] = [];
  const pipeline = createPipeline(sent);
  const first = Promise.withResolvers<ProduceResponse>();
  pipeline.add(createTask(first.promise), 1);
  pipeline.rejectNext(REJECTION);
  const waitError = pipeline.waitForCapacity().then(
    () => assert.fail("The failed pipeline accepts requests"),
    (error) => error,
  );
  let failure: unknown;
  pipeline.failed.catch((error) => failure = error);
  for (let n = 0; n < 10; n++) await Promise.resolve();
  assert.equal(failure, undefined);
  first.resolve(RESPONSE);
  assert.equal((await waitError).details.request, 2);
  assert.equal(failure, await waitError);
  assert.deepEqual(sent, [RESPONSE]);
});

Deno.test("the number of a failed request counts every request of an earlier batch", async () => {
  const pipeline = createPipeline();
  const batch = {
    size: 3,
    splitResponse: () => [RESPONSE, RESPONSE, RESPONSE],
  };
  pipeline.add(createTask(Promise.resolve(RESPONSE)), 3, batch);
  pipeline.rejectNext(REJECTION);
  await assert.rejects(pipeline.failed, { details: { request: 4 } });
});
