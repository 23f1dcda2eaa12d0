/** Tests how the queues of a share group get their start and their settings. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { QUEUES } from "../../../../core/cluster/section_tags.ts";
import { findQueueLimits } from "../../../../core/cluster/queues/queue_limits.ts";
import { SETTINGS_ROWS_MAX } from "../../../../core/limits.ts";
import { encodeSettingsChange } from "../../../../core/cluster/named_settings.ts";
import { openShareQueue } from "../../../../net/service/share_groups/share_queue.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { batchOf } from "../../gateway/kafka/support/partition_world.ts";
import { testSingle } from "../../gateway/kafka/support/single_broker.ts";

const call = createTestCall();

function configure(broker, configs, name = "g") {
  const changes = Object.entries(configs)
    .map(([key, value]) => ({ key, value, operation: value === "" ? 1 : 0 }));
  return broker.settled(
    broker.service.groupAdmin.configure(call, { name, changes }),
  );
}

function open(broker, log, groupId = "g") {
  const logId = broker.group.replica.logs.findId(log);
  return broker.settled(openShareQueue(broker.group, call, { groupId, logId }));
}

function createTopic(broker, partitionCount, configs = {}) {
  const request = { name: "t", partitionCount, configs };
  return broker.settled(broker.service.topics.create(call, request));
}

function readSettings({ group: { replica } }, { state }) {
  const { attemptsMax, retryMs, isByKey } = state;
  return { attemptsMax, retryMs, isByKey, ...findQueueLimits(replica, state) };
}

testSingle(
  "openShareQueue() starts where share.auto.offset.reset says",
  async (broker) => {
    const nowMs = broker.world.time.wallMs();
    for (const ageMs of [7_200_000, 3_000_000, 1_000]) {
      await broker.produce("a", batchOf(["v"], { timeMs: nowMs - ageMs }));
    }
    const starts = {
      "latest": 3,
      "earliest": 0,
      "by_duration:PT1H": 1,
      "by_duration:P1DT0.5S": 0,
      "by_duration:PT0S": 3,
    };
    for (const [value, offset] of Object.entries(starts)) {
      await configure(broker, { "share.auto.offset.reset": value }, value);
      const { state } = await open(broker, "a", value);
      assert.equal(state.finished.floor, offset, value);
    }
  },
);

testSingle(
  "openShareQueue() reads an added partition in full",
  async (broker) => {
    await createTopic(broker, 1);
    await open(broker, "t");
    await broker.settled(
      broker.service.topics.grow(call, { name: "t", partitionCount: 2 }),
    );
    const topics = [{
      name: "t",
      partitions: [{ index: 1, partitionIndex: 1, records: batchOf(["v"]) }],
    }];
    await broker.produce("t", undefined, { topics });
    const { state } = await open(broker, "t/1");
    assert.equal(broker.group.replica.logs.get(state.logId).nextOffset, 1);
    assert.equal(state.finished.floor, 0);
  },
);

testSingle(
  "openShareQueue() writes once for concurrent calls",
  async (broker) => {
    await createTopic(broker, 100);
    const { replica } = broker.group;
    const { execute } = replica;
    let commandCount = 0;
    replica.execute = (...args) => (commandCount++, execute(...args));
    const { logIds } = replica.topics.find("t");
    const queues = await broker.settled(Promise.all(
      [...logIds, ...logIds].map((logId) =>
        openShareQueue(broker.group, call, { groupId: "g", logId })
      ),
    ));
    assert.equal(new Set(queues).size, 100);
    assert.equal(commandCount, 101);
    assert.equal(broker.group.shareQueueWrites.size, 0);
  },
);

testSingle(
  "openShareQueue() stores the limits that an earlier leader did not commit",
  async (broker) => {
    await createTopic(broker, 100);
    await configure(broker, { "proglog.rate.max": "7" });
    const { replica } = broker.group;
    const { logIds } = replica.topics.find("t");
    for (const logId of logIds) {
      const queue = { logId, name: "kafka/g", offset: 0, createdBy: "" };
      const bytes = encodeQueueCommand({ kind: "open", ...queue });
      await broker.settled(replica.execute({ section: QUEUES, bytes }));
    }
    const { execute } = replica;
    let commandCount = 0;
    replica.execute = (...args) => (commandCount++, execute(...args));
    const [{ state }] = await broker.settled(Promise.all(
      logIds.map((logId) =>
        openShareQueue(broker.group, call, { groupId: "g", logId })
      ),
    ));
    assert.deepEqual(findQueueLimits(replica, state), {
      partitionRunningMax: 2_000,
      rateMax: 7,
    });
    await open(broker, "t");
    assert.equal(commandCount, 1);
  },
);

testSingle("openShareQueue() refuses a compacted topic", async (broker) => {
  await createTopic(broker, 1, { "cleanup.policy": "compact" });
  await assert.rejects(open(broker, "t"), { code: "invalid_argument" });
});

testSingle(
  "openShareQueue() creates no queue whose limits do not fit",
  async (broker) => {
    const { namedSettings, queues } = broker.group.replica;
    for (let n = 0; n < SETTINGS_ROWS_MAX; n++) {
      const row = { logId: 0, name: `n${n}`, settings: new Map([["a", "1"]]) };
      namedSettings.execute(encodeSettingsChange(row).bytes);
    }
    await assert.rejects(open(broker, "a"), { code: "too_large" });
    assert.equal(queues.size, 0);
  },
);

testSingle(
  "configureGroup() changes the queues in all topics",
  async (broker) => {
    const defaults = {
      ...{ attemptsMax: 5, retryMs: 0, isByKey: false },
      ...{ partitionRunningMax: 2_000, ignoresDelays: 1 },
    };
    assert.deepEqual(readSettings(broker, await open(broker, "a")), defaults);
    const configs = {
      "share.delivery.count.limit": "2",
      "share.partition.max.record.locks": "100",
      "proglog.retry.backoff.ms": "50",
      "proglog.order.by.key": "true",
      "proglog.delays.enable": "true",
      "proglog.rate.max": "7",
    };
    await configure(broker, configs);
    for (const log of ["a", "b"]) {
      assert.deepEqual(readSettings(broker, await open(broker, log)), {
        ...{ attemptsMax: 2, retryMs: 50, isByKey: true },
        ...{ partitionRunningMax: 100, rateMax: 7 },
      });
    }
    const queue = await open(broker, "a");
    await configure(broker, configs);
    assert.equal(queue.isEnded, false, "the same values keep the locks");
    await configure(
      broker,
      Object.fromEntries(Object.keys(configs).map((key) => [key, ""])),
    );
    for (const log of ["a", "b"]) {
      assert.deepEqual(readSettings(broker, await open(broker, log)), defaults);
    }
  },
);

testSingle(
  "configureGroup() applies to a queue that is being created",
  async (broker) => {
    const [, queue] = await Promise.all([
      configure(broker, { "proglog.retry.backoff.ms": "50" }),
      open(broker, "a"),
    ]);
    assert.equal(queue.state.retryMs, 50);
  },
);
