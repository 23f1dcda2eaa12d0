/** Tests the deferral of produce requests. */
import assert from "node:assert/strict";
import {
  PRODUCE_PAUSE_MAX_MS,
  ProducePauses,
} from "../../../../net/service/records/produce_pauses.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

Deno.test("pause() defers the requests of one log for a bounded time", async () => {
  const time = new VirtualTime();
  const pauses = new ProducePauses(time);
  const started: string[] = [];
  const run = (log, label) =>
    pauses.run(log, () => Promise.resolve(started.push(label)));
  pauses.pause("a");
  run("a", "first");
  run("b", "other log");
  await time.run(PRODUCE_PAUSE_MAX_MS - 1);
  pauses.pause("a");
  run("a", "second");
  assert.deepEqual(started, ["other log"]);
  await time.run(2);
  assert.deepEqual(started, ["other log", "first", "second"]);
});
