/** Tests an operator's decisions on jobs that the leader has not read yet. */
import assert from "node:assert/strict";
import { QUEUE, testQueue } from "./queue_fixture.ts";

const CANCEL = {
  ...{ offset: 0, attempt: 0, epoch: 0 },
  ...{ outcome: "done", isCanceled: true },
};

/** Delays the next command or atomic write of a queue. */
function delayNextWrite({ group, time }) {
  const targets = [group, group.atomicWriter];
  const originals = targets.map(({ execute }) => execute);
  for (const target of targets) {
    target.execute = async (...args) => {
      targets.forEach((it, index) => it.execute = originals[index]);
      await new Promise((resolve) => time.after(500, resolve));
      return target.execute(...args);
    };
  }
}

testQueue(
  "a success is rejected while the cancellation of its job is being committed",
  async (f) => {
    await f.add(1);
    const first = await f.join("a");
    f.lead();
    delayNextWrite(f);
    const canceled = f.queue.applyOperatorResults([CANCEL]);
    const holding = [{ ...first.jobs[0], outcome: "done" }];
    await f.join("a", { holding });
    assert.deepEqual(await f.settle("a", holding, "done"), [0]);
    assert.deepEqual(await f.time.settled(canceled), []);
  },
);

testQueue(
  "of two concurrent decisions that end a job, only the first takes effect",
  async (f) => {
    await f.add(1);
    f.lead();
    const results = await f.time.settled(Promise.all([
      f.queue.applyOperatorResults([{
        ...CANCEL,
        outcome: "dead",
        isCanceled: false,
      }]),
      f.queue.applyOperatorResults([CANCEL]),
    ]));
    assert.deepEqual(results, [[], [0]]);
  },
);

testQueue(
  "a decision waits for the writes of the queue's previous instance",
  async (f) => {
    await f.add(1);
    const first = await f.join("a");
    delayNextWrite(f);
    f.queue.settle("a", [{ ...first.jobs[0], outcome: "done" }]);
    await f.time.run(10);
    f.queues.restart(QUEUE);
    const discard = { ...CANCEL, outcome: "dead", isCanceled: false };
    const late = f.queues.open(f.state).applyOperatorResults([discard]);
    assert.deepEqual(await f.time.settled(late), [0]);
  },
);
