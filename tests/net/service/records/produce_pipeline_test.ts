/** Tests the back-pressure and the order of failures in a produce stream on the leader. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { allocateReleasable } from "../../../../core/bytes/releasable_bytes.ts";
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
function createPipeline(
  sent: ProduceResponse[] = [],
  time = new VirtualTime(),
): ProducePipeline {
  const { forwarder } = createTestNode("a", { clock: time, scheduler: time })
    .raftGroup;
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

Deno.test("a large request is freed after its response, unless it was retried", async () => {
  const size = 200_000;
  const cases = [
    { records: allocateReleasable(size), failures: 0, expectedSize: 0 },
    { records: allocateReleasable(size), failures: 1, expectedSize: size },
    { records: new Uint8Array(size), failures: 0, expectedSize: size },
  ];
  for (const { records, failures, expectedSize } of cases) {
    const time = new VirtualTime();
    const pipeline = createPipeline([], time);
    const task = createTask(Promise.resolve(RESPONSE));
    const sizes: number[] = [];
    const execute = () =>
      sizes.push(records.length) > failures ? task.execute() : Promise.reject(
        new ProglogError("unavailable", "No quorum", { outcome: "unknown" }),
      );
    const request = { ...task.request, records };
    pipeline.add({ ...task, request, execute }, size);
    await time.settled(pipeline.waitUntilAllSent());
    assert.deepEqual(sizes, Array(failures + 1).fill(size));
    assert.equal(records.length, expectedSize);
    pipeline.close();
  }
});

const RETENTION = `
import { ProducePipeline } from "${
  import.meta.resolve("../../../../net/service/records/produce_pipeline.ts")
}";
const call = { peer: { isForwarded: true } };
const pipeline = new ProducePipeline({}, call, { sink: { send: () => true } });
function add(response) {
  const records = new Uint8Array(100);
  pipeline.add({ request: { records }, execute: () => response }, 100);
  return new WeakRef(records);
}
const requests = [add(Promise.resolve({})), add(new Promise(() => {}))];
await new Promise((resolve) => setTimeout(resolve));
gc();
console.log(requests.map((request) => request.deref() !== undefined).join());
pipeline.close();
`;

Deno.test("a pipeline does not retain an acknowledged request while a later one is in flight", async () => {
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--v8-flags=--expose-gc", RETENTION],
    stderr: "inherit",
  }).output();
  assert.equal(new TextDecoder().decode(stdout), "false,true\n");
});
