import assert from "node:assert/strict";
import { TOPIC, TopicFixture } from "../topic_records/topic_fixture.ts";

Deno.test("describe() reports the end from which it counted the lag, despite appends during its scan", () =>
  TopicFixture.use({ partitionCount: 2 }, async ({ client, cluster }) => {
    await client.groups.reset("g", { topics: [TOPIC], start: "earliest" });
    const append = async () => void await client.produce("x", { log: TOPIC });
    cluster.leader.group.timeSlicer.yieldIfDue = append;
    const { topics: [{ partitions: [first] }] } = await client.groups.describe(
      "g",
    );
    assert.equal(first.nextOffset, first.lag.records);
    assert.ok(
      first.nextOffset < (await client.logs.describe(TOPIC)).nextOffset,
    );
  }));
