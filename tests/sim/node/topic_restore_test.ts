/** Tests the restore of a deleted topic into a simulated cluster that is in use. */
import assert from "node:assert/strict";
import { scale } from "../../support/scale.ts";
import { SEED } from "../../support/seed.ts";
import { runUntilSettled, startCluster } from "./scenario.ts";
import { REJECTIONS } from "./topic_restore/clients.ts";
import { LOGS, TOPIC } from "./topic_restore/model.ts";
import {
  findOpenedLog,
  runRestore,
  takeClusterBackup,
} from "./topic_restore/operator.ts";
import { simulateTopicRestore } from "./topic_restore/scenario.ts";

const SEED_COUNT = scale({ small: 2, full: 40 });
/** The events without which a run proves little. */
const REQUIRED_EVENTS = [
  ...REJECTIONS,
  "restore_interrupted",
  "opening_interrupted",
  "leader_killed",
];

for (let seed = SEED; seed < SEED + SEED_COUNT; seed++) {
  Deno.test(`restoreLogs() keeps records, jobs and positions through faults and interruptions (TEST_SEED=${seed})`, async () => {
    const events = await simulateTopicRestore(seed);
    assert.deepEqual(REQUIRED_EVENTS.filter((name) => !events.has(name)), []);
  });
}

Deno.test("restoreLogs() resumes without changing the partitions that it has opened", async () => {
  const { world, machine } = await startCluster(1);
  const { client } = machine;
  const run = (promise) => runUntilSettled(world, promise, 30_000);
  // The other partitions are empty, so no record shows how far the restore got.
  const log = LOGS[1];
  await run(client.topics.create(TOPIC, { partitionCount: LOGS.length }));
  await run(client.produce(["a", "b"], { log }));
  await run(client.cursors.put({ log, cursor: "c", offset: 1 }));
  const backup = await run(takeClusterBackup(machine));
  await run(client.topics.delete(TOPIC));
  await assert.rejects(
    run(runRestore(machine, backup, (call) => {
      if (findOpenedLog(call) === TOPIC) call.interrupt();
    })),
    /The client is closed/,
  );
  await run(client.produce("c", { log }));
  await run(client.cursors.commit({ log, cursor: "c", nextOffset: 3 }));

  await run(runRestore(machine, backup, () => {}));
  const cursor = await run(client.cursors.get({ log, cursor: "c" }));
  assert.equal(cursor.nextOffset, 3);
  assert.equal((await run(client.produce("d", { log }))).offset, 3);
  const { labels } = await run(client.logs.describe(TOPIC));
  assert.equal(labels["proglog.restored-from"], undefined);
  assert.equal((await run(client.produce("e", { log: TOPIC }))).offset, 0);
});
