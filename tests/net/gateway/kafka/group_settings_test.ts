/** Tests the settings of groups through Kafka's configuration APIs. */
import assert from "node:assert/strict";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { LIST_CONFIG_RESOURCES } from "../../../../net/protocol/kafka/messages/admin.ts";
import {
  ALTER_CONFIGS,
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../../../net/protocol/kafka/messages/topics.ts";
import { HeartbeatMember } from "../../../support/heartbeat_member.ts";
import { testAgent } from "./support/kafka_agent.ts";

const { INVALID_CONFIG, INVALID_REQUEST } = KAFKA_ERROR;
const RESET = "share.auto.offset.reset";
const LIMIT = "share.delivery.count.limit";

async function alter(kafka, configs, options = {}) {
  const { api = INCREMENTAL_ALTER_CONFIGS, group = "g", ...fields } = options;
  const resources = [{ resourceType: 32, resourceName: group, configs }];
  const response = await kafka.request(api, 1, { resources, ...fields });
  return response.results[0];
}

async function describe(kafka) {
  const { results } = await kafka.request(DESCRIBE_CONFIGS, 4, {
    resources: [{ resourceType: 32, resourceName: "g" }],
    includeSynonyms: true,
  });
  return results[0].configs;
}

async function listSet(kafka) {
  return (await describe(kafka)).filter((it) => it.configSource === 8)
    .map(({ name, value }) => `${name}=${value}`);
}

async function listGroups(kafka) {
  const request = { resourceTypes: [32] };
  const { resources } = await kafka.request(LIST_CONFIG_RESOURCES, 1, request);
  return resources.map(({ resourceName }) => resourceName);
}

testAgent(
  "the settings of a group can be changed before it exists",
  async (kafka) => {
    const earliest = [{ name: RESET, value: "earliest" }];
    await alter(kafka, earliest, { validateOnly: true });
    assert.deepEqual(await listSet(kafka), []);
    await alter(kafka, earliest);
    await alter(kafka, [{ name: LIMIT, value: "3" }]);
    assert.deepEqual(await listSet(kafka), [`${RESET}=earliest`, `${LIMIT}=3`]);
    const limit = (await describe(kafka)).find(({ name }) => name === LIMIT);
    assert.deepEqual(limit.synonyms, [
      { name: LIMIT, value: "3", source: 8 },
      { name: `group.${LIMIT}`, value: "5", source: 5 },
    ]);
    await alter(kafka, earliest, { api: ALTER_CONFIGS });
    assert.deepEqual(await listSet(kafka), [`${RESET}=earliest`]);
    await alter(kafka, earliest, { group: "a b/ü" });
    assert.deepEqual(await listGroups(kafka), ["g", "a b/ü"]);
    const deletions = [RESET, "unknown"]
      .map((name) => ({ name, configOperation: 1 }));
    assert.equal((await alter(kafka, deletions)).errorCode, 0);
    assert.deepEqual(await listGroups(kafka), ["a b/ü"]);
  },
);

testAgent(
  "an invalid group setting is refused with its reason",
  async (kafka) => {
    const rows = [
      [LIMIT, "11", /from 2 to 10/],
      [RESET, "", /latest, earliest or by_duration/],
      [RESET, "by_duration:-PT1H", /latest, earliest or by_duration/],
      [RESET, "by_duration:PT", /latest, earliest or by_duration/],
      ["createdBy", "x", /Unknown group configuration/],
      ["errors.deadletterqueue.topic.name", "dlq", /stay in their partition/],
      ["streams.num.standby.replicas", "1", /streams group protocol/],
    ];
    for (const [name, value, reason] of rows) {
      const valid = { name: "proglog.rate.max", value: "1" };
      const result = await alter(kafka, [valid, { name, value }]);
      assert.equal(result.errorCode, INVALID_CONFIG);
      assert.match(result.errorMessage, reason);
    }
    const unnamed = await alter(kafka, [{ name: LIMIT, value: "3" }], {
      group: "",
    });
    assert.equal(unnamed.errorCode, INVALID_REQUEST);
    assert.deepEqual(await listGroups(kafka), []);
  },
);

testAgent(
  "a heartbeat interval reaches a live consumer group",
  async (kafka) => {
    const member = new HeartbeatMember(kafka, {
      groupId: "g",
      memberId: "m",
      subscribedTopicNames: ["t"],
    });
    assert.equal((await member.heartbeat()).heartbeatIntervalMs, 5_000);
    const name = "consumer.heartbeat.interval.ms";
    await alter(kafka, [{ name, value: "7000" }]);
    assert.equal((await member.heartbeat()).heartbeatIntervalMs, 7_000);
  },
);
