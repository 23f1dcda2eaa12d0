/** Tests how the client treats jobs that a leader skips. */
import assert from "node:assert/strict";
import { CallOrder } from "../../../net/client/call_order.ts";
import { JobQueue } from "../../../net/client/job_queue.ts";
import { Queues } from "../../../net/client/queues.ts";
import { create } from "../../../net/rpc/protobuf.ts";
import { JobState } from "../../../net/rpc/gen/proglog/v1/queues_pb.ts";

const CHANGED = { changed: [{ id: "a" }] };

function skipped(reason) {
  return { skipped: [{ id: "a", reason }] };
}

/** Returns a queue whose leader has one job in `state`, and answers changes in order. */
function createQueue(state, responses) {
  const requests = [];
  const queues = new Queues((method, request) => {
    const respond = (fields) => Promise.resolve(create(method.output, fields));
    if (method.name === "PutQueue") return respond({ partitions: 1 });
    if (method.name === "GetJob") return respond({ id: "a", state });
    requests.push(request);
    return respond(responses[requests.length - 1] ?? responses.at(-1));
  });
  const scheduler = {
    after(_delayMs, action) {
      queueMicrotask(action);
      return () => {};
    },
  };
  const callOrder = new CallOrder();
  const deps = { client: { queues }, topic: "mail", scheduler, callOrder };
  return { queue: new JobQueue(deps, {}, new Set()), queues, requests };
}

Deno.test("JobQueue.cancel() repeats a request that has skipped an open job", async () => {
  const busy = skipped("its state is changing; try again");
  const { queue } = createQueue(JobState.RETRYING, [busy, busy, CHANGED]);
  assert.equal(await queue.cancel("a"), true);
  await assert.rejects(
    createQueue(JobState.RUNNING, [busy]).queue.cancel("a"),
    {
      code: "conflict",
      message: 'Cannot cancel job "a": its state is changing; try again',
    },
  );
});

Deno.test("JobQueue.retry() throws if the job stays dead", async () => {
  const { queue } = createQueue(JobState.DEAD, [skipped("it was deleted")]);
  await assert.rejects(queue.retry("a"), {
    code: "conflict",
    message: 'Cannot retry job "a": it was deleted',
  });
});

Deno.test("JobQueue.cancel() and retry() return false for a job that is done", async () => {
  const { queue, requests } = createQueue(JobState.DONE, [
    skipped("it is done"),
  ]);
  assert.equal(await queue.cancel("a"), false);
  assert.equal(await queue.retry("a"), false);
  assert.equal(requests.length, 2);
});

Deno.test("Queues.retryJobs() accepts a value only for one job", async () => {
  const { queues, requests } = createQueue(JobState.DEAD, [CHANGED]);
  for (const offsets of [[], [1, 2]]) {
    await assert.rejects(
      queues.retryJobs({ queue: "q", offsets, value: "x" }),
      /one job, because it has a value/,
    );
  }
  assert.deepEqual(requests, []);
});
