import assert from "node:assert/strict";
import { TOPIC, TopicFixture } from "./topic_fixture.ts";

Deno.test("trim() gives each partition its own offset, in whatever order the searches end", () =>
  TopicFixture.use({ partitionCount: 2 }, async (fixture) => {
    const { client, cluster } = fixture;
    const topic = client.topic(TOPIC);
    await topic.produce(["old", "old"], { partition: 0 });
    await fixture.sleep(1_000);
    const before = new Date(cluster.world.time.wallMs());
    await fixture.sleep(1_000);
    await topic.produce("new", { partition: 0 });
    await topic.produce(["new", "new"], { partition: 1 });
    // The first search waits, as it would for a slow disk.
    const delays = [{ cold: fixture.sleep(1_000) }];
    cluster.leader.group.timeSlicer.deferIfDue = () => delays.pop();
    await topic.trim({ before });
    assert.deepEqual(delays, []);
    assert.deepEqual(await fixture.readPartition(0), ["=new"]);
    assert.deepEqual(await fixture.readPartition(1), ["=new", "=new"]);
  }));
