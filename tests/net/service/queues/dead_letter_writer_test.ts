/** Tests the dead letters that are too large for an atomic write, and so are appended. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { testQueue } from "./queue_fixture.ts";
import { addOversizedJob } from "./store/store_fixture.ts";

const LETTERS = "default.dead";

/** Makes a large job dead. `intercept(propose)` replaces each append of its letter. */
async function killLargeJob(f, intercept) {
  const findLog = f.log.findLog.bind(f.log);
  f.log.findLog = (name) => {
    const log = findLog(name);
    if (name !== LETTERS || log === undefined) return log;
    const propose = (proposal) => intercept(() => log.propose(proposal));
    return { id: log.id, propose };
  };
  await addOversizedJob(f, { key: "k" });
  const worker = await f.join("a");
  await f.settle("a", worker.jobs, "dead");
  await f.time.run(500);
  f.log.findLog = findLog;
}

testQueue(
  "a dead job does not end before its letter is appended",
  async (f) => {
    const error = new ProglogError("disk_full", "The disk is full");
    await killLargeJob(f, () => Promise.reject(error));
    assert.deepEqual(
      [f.state.finished.floor, f.queue.letterError],
      [0, error.message],
    );
    await f.time.until(() => f.state.finished.floor === 1);
    assert.ok(f.log.findLog(LETTERS).endOffset > 0);
  },
);

testQueue(
  "a letter that an earlier leader has appended is only confirmed",
  async (f) => {
    await killLargeJob(f, async (propose) => {
      await propose();
      throw new ProglogError("not_leader", "deposed");
    });
    const { endOffset } = f.log.findLog(LETTERS);
    assert.ok(endOffset > 0 && f.state.finished.floor === 0);
    f.lead();
    await f.time.until(() => f.state.finished.floor === 1);
    assert.equal(f.log.findLog(LETTERS).endOffset, endOffset);
  },
);
