// Tests of the stored form of paused queues.

import assert from "node:assert/strict";
import {
  encodePauseCommand,
  QueuePauses,
} from "../../../../core/cluster/queues/queue_pauses.ts";

Deno.test("QueuePauses keeps the layouts of its commands and its section", () => {
  const parts = {
    hasQueue: () => true,
    hasCursor: () => true,
    listPartitions: () => [7, 8],
  };
  const queue = { logId: 7, name: "q" };
  const pause = encodePauseCommand({ kind: "pause", scope: "topic", ...queue });
  const resume = encodePauseCommand({ kind: "resume", scope: "log", ...queue });
  assert.deepEqual(
    [pause.section, pause.bytes.toHex(), resume.bytes.toHex()],
    [13, "0107017101", "0207017100"],
  );
  const pauses = new QueuePauses(parts);
  assert.equal(pauses.execute(pause.bytes.subarray(0, 4)).ok, false);
  assert.equal(pauses.encode().length, 0);
  pauses.execute(pause.bytes);
  assert.equal(pauses.encode().toHex(), "070171080171");
  const copy = new QueuePauses(parts);
  copy.reset(pauses.encode());
  copy.execute(resume.bytes);
  assert.deepEqual(
    [copy.has(queue), copy.has({ ...queue, logId: 8 })],
    [false, true],
  );
});
