/** Tests how a queue writes dead letters while it cannot use its store. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { testQueue, WITHOUT_STORE } from "./queue_fixture.ts";

testQueue(
  "a dead job does not end before its letter is appended",
  async (f) => {
    const findLog = f.log.findLog.bind(f.log);
    const propose = () =>
      Promise.reject(new ProglogError("disk_full", "The disk is full"));
    f.log.findLog = (name) => {
      const log = findLog(name);
      return name === "default.dead" && log ? { id: log.id, propose } : log;
    };
    await f.add(1);
    const worker = await f.join("a");
    await f.settle("a", worker.jobs, "dead");
    await f.time.run(500);
    assert.deepEqual([f.state.finished.floor, f.queue.letterError], [
      0,
      "The disk is full",
    ]);
    f.log.findLog = findLog;
    await f.time.until(() => f.state.finished.floor === 1);
    assert.equal(findLog("default.dead").endOffset, 1);
  },
  WITHOUT_STORE,
);
