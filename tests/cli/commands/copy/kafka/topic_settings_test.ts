/** Tests the selection of settings. tests/ecosystem has those of Apache Kafka. */
import assert from "node:assert/strict";
import { readTopicSettings } from "../../../../../cli/commands/copy/kafka/topic_settings.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";

const DELETE = { "cleanup.policy": "delete", "retention.ms": "-1" };
const UNLIMITED = { "retention.ms": "-1", "retention.bytes": "-1" };

for (
  const [name, described, configs, problems] of [
    ["keeps an unlimited retention", DELETE, UNLIMITED, []],
    [
      "ignores tiered storage",
      {
        ...DELETE,
        "local.retention.ms": "1000",
        "remote.storage.enable": "true",
        "confluent.tier.local.hotset.ms": "1000",
        "retention.local.target.ms": "1000",
        "redpanda.iceberg.mode": "disabled",
      },
      UNLIMITED,
      [],
    ],
    [
      "reports a vendor's feature",
      { ...DELETE, "confluent.value.schema.validation": "true" },
      UNLIMITED,
      ["notice"],
    ],
    ["keeps Redpanda's tombstones", {
      "cleanup.policy": "compact",
      "retention.ms": "-1",
      "delete.retention.ms": "-1",
    }, {
      "cleanup.policy": "compact",
      "delete.retention.ms": "9223372036854775807",
    }, []],
    ["does not guess a retention", { "cleanup.policy": "delete" }, {}, [
      "blocking",
    ]],
  ]
) {
  Deno.test(`readTopicSettings() ${name}`, async () => {
    const items = Object.entries(described).map(([name, value]) => ({
      name,
      value,
      configSource: 1,
    }));
    const results = [{ resourceName: "t", errorCode: 0, configs: items }];
    const source = { send: () => Promise.resolve({ results }) };
    const settings = (await readTopicSettings(source, ["t"])).get("t");
    assert.deepEqual(settings.configs, configs);
    assert.deepEqual(
      settings.problems.map(({ isBlocking }) =>
        isBlocking ? "blocking" : "notice"
      ),
      problems,
    );
  });
}

Deno.test("a copy names the settings that it replaces in an empty topic", async () => {
  await using cluster = await TestCluster.start();
  const { client, source, run } = createFixture(cluster);
  source.add("prepared", batches(0, 3));
  source.add("new", batches(0, 3));
  const configs = { "retention.ms": "999999999" };
  await client.topics.create("prepared", { configs });
  assert.match(
    await run("prepared"),
    /has changed .*retention\.ms from 999999999 to /,
  );
  assert.doesNotMatch(await run("prepared"), /has changed/);
  assert.doesNotMatch(await run("new"), /has changed/);
});
