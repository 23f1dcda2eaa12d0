/** Tests the pause of retention after a restore from an archive. */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { createPauseCommand } from "../../../core/cluster/logs/pause_command.ts";
import { listPausedLogs } from "../../../core/cluster/logs/retention_pause.ts";
import { readFence } from "../../../core/cluster/transactions/fence_label.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import { finishSteps } from "../../../core/timing/steps.ts";
import { getLevelVersion } from "../../../core/migration/levels.ts";
import { ArchiveWorld, CLUSTER } from "./archive_world.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";

/** Restores 60 records 20 s after their loss, and starts a node with the given limits. */
async function restoreLate(cluster: ArchiveWorld, retention: object) {
  await cluster.produce(60);
  await cluster.backUp();
  cluster.destroy();
  await cluster.time.run(20_000);
  const { clusterId, risks } = await cluster.restoreOn(
    cluster.world.node("x").disk,
    "x",
  );
  const start = async () => {
    const replica = await cluster.open("x", clusterId, {
      retention,
      retentionIntervalMs: 100,
    });
    await cluster.time.run(2_000);
    return replica;
  };
  return { risks, start };
}

async function execute(cluster: ArchiveWorld, command: object) {
  const { replica } = await cluster.leader();
  const result = await cluster.time.settled(
    replica.execute({ section: LOGS, bytes: encodeLogCommand(command) }),
  );
  assert.ok(result.ok);
}

for (
  const { name, change = {}, defaults = {} } of [
    { name: "the log's age limit", change: { retentionMs: 15_000 } },
    { name: "the agent's age limit", defaults: { ageMaxMs: 15_000 } },
    { name: "the agent's size limit", defaults: { bytesMax: 1_000 } },
  ]
) {
  Deno.test(`restored records outlast ${name} and a restart, until they are released`, async () => {
    await using cluster = await ArchiveWorld.create(["a"]);
    const { world, time } = cluster;
    await execute(cluster, { kind: "alter", id: DEFAULT_LOG_ID, change });
    const { risks, start } = await restoreLate(cluster, defaults);
    assert.deepEqual(
      risks,
      "retentionMs" in change
        ? [{ log: "default", records: 60, cause: "age" }]
        : [],
    );
    await start();
    await world.stop("x");
    const replica = await start();
    // The expiry clock does not count the time before the start.
    await time.run(16_000);
    assert.deepEqual(await world.readValues(replica), cluster.values);
    assert.deepEqual(
      finishSteps(listPausedLogs(replica.sections.logs, time.wallMs())),
      [
        "default",
      ],
    );
    await time.settled(replica.execute(createPauseCommand(DEFAULT_LOG_ID, "")));
    await time.until(() => replica.lowestOffset > 0, 5_000);
  });
}

Deno.test("a restore keeps an expired stream, and resumes the retention of logs that are not at risk", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const change = { labels: new Map([["stream.ttl", "15"]]) };
  await execute(cluster, {
    kind: "create",
    name: "stream",
    createdBy: "",
    change,
  });
  const { risks, start } = await restoreLate(cluster, { ageMaxMs: 28_000 });
  assert.deepEqual(risks, [{ log: "stream", records: 0, cause: "expiry" }]);
  const replica = await start();
  await cluster.time.until(() => replica.lowestOffset === 60, 30_000);
  assert.deepEqual(
    finishSteps(listPausedLogs(replica.sections.logs, cluster.time.wallMs())),
    ["stream"],
  );
});

Deno.test("a restore raises the level and drops the pin, so a full default log has room for the pause and the fence", async () => {
  await using cluster = new ArchiveWorld();
  cluster.ids = ["a"];
  // At this level, the labels of the cluster count against the limit.
  await cluster.open("a", CLUSTER, { supported: getLevelVersion(9) });
  await cluster.world.bootstrap("a", cluster.ids);
  await cluster.enable();
  const { levelPin, sections: { logs } } = (await cluster.leader()).replica;
  await cluster.time.settled(levelPin.pin());
  const length = LOG_LABELS_MAX - logs.settings(DEFAULT_LOG_ID).labels.size;
  const labels = new Map(Array.from({ length }, (_, n) => [`copy.${n}`, "x"]));
  const change = { labels, retentionMs: 15_000 };
  await execute(cluster, { kind: "alter", id: DEFAULT_LOG_ID, change });
  const replica = await (await restoreLate(cluster, {})).start();
  await cluster.time.run(16_000);
  const { sections } = replica;
  assert.deepEqual(await cluster.world.readValues(replica), cluster.values);
  assert.deepEqual(finishSteps(listPausedLogs(sections.logs, 0)), ["default"]);
  assert.equal(readFence(sections.logs), "requested");
  assert.equal(sections.features.pin, undefined);
});
