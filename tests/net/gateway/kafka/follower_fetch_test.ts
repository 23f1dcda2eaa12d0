/** Tests the fetches that followers serve (KIP-392), for a rack or for a busy leader. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { MINUTE_MS } from "../../../../core/timing/time.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { FETCH } from "../../../../net/protocol/kafka/messages/records.ts";
import { REDIRECT_INTERVAL_MS } from "../../../../net/service/kafka/partitions/read_replicas.ts";
import { createTestCall } from "../../../support/test_service.ts";
import {
  batchOf,
  TestBroker,
  testBroker,
  valuesOf,
} from "./support/partition_world.ts";

const NOT_LEADER = KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER;
const DENIED = KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED;

/** Returns the leader epoch in the first batch of a topic. */
async function readEpoch(leader: TestBroker, topic: string): Promise<number> {
  const [{ records }] = await leader.fetch({ [topic]: 0 });
  return new DataView(records.buffer, records.byteOffset).getInt32(12);
}

/**
 * Defines a test in which topic "a" has the record "x". `start` and `fetch` resolve to
 * an error code, a redirect or the values.
 */
function testRack(name: string, test: (fixture) => Promise<void>): void {
  testBroker(name, async (leader) => {
    const { world, node } = leader;
    await leader.produce("a", batchOf(["x"]));
    await world.converge();
    const topicEpoch = await readEpoch(leader, "a");
    const start = async (
      broker: TestBroker,
      { name = "a", offset = 0, epoch = topicEpoch, ...fields } = {},
    ) => {
      const partitions = [{
        fetchOffset: offset,
        currentLeaderEpoch: epoch,
        partitionMaxBytes: 1e6,
      }];
      const { topics: [{ partitions: [result] }] } = await broker.start(FETCH, {
        topics: [{ name, partitions }],
        rackId: "east",
        minBytes: 1,
        maxBytes: 1e6,
        maxWaitMs: 300_000,
        ...fields,
      });
      if (result.errorCode !== 0) return result.errorCode;
      if (result.preferredReadReplica < 0) {
        return valuesOf(result.records).join();
      }
      assert.equal(result.records.length, 0);
      return `redirect to ${result.preferredReadReplica}`;
    };
    const fetch = (broker, fields) => broker.settled(start(broker, fields));
    const follower = new TestBroker(world, world.getFollowers(node)[0]);
    await test({ world, leader, follower, start, fetch });
  });
}

testRack(
  "Fetch redirects without waiting, and serves a consumer that returns early",
  async ({ world, leader, fetch }) => {
    assert.equal(await fetch(leader, { offset: 1 }), "redirect to 7");
    assert.equal(await fetch(leader), "x");
    await world.time.run(REDIRECT_INTERVAL_MS);
    assert.equal(await fetch(leader), "redirect to 7");
  },
);

testRack(
  "Fetch stays on the leader without a rack or without the topic's epoch",
  async ({ leader, follower, fetch }) => {
    for (const fields of [{ rackId: "" }, { epoch: -1 }, { epoch: 0 }]) {
      assert.equal(await fetch(leader, fields), "x");
      assert.equal(await fetch(follower, fields), NOT_LEADER);
    }
  },
);

testRack(
  "Fetch checks the permission before a redirect and on a follower",
  async ({ leader, follower, fetch }) => {
    for (const broker of [leader, follower]) {
      broker.forbidden.add("a");
      assert.equal(await fetch(broker), DENIED);
    }
  },
);

testRack(
  "Fetch on a follower returns a new record without waiting for a heartbeat",
  async ({ world, leader, follower, start }) => {
    for (let offset = 1; offset <= 5; offset++) {
      const waiting = start(follower, { offset });
      await world.time.run(1_537);
      await leader.produce("a", batchOf(["y"]));
      assert.equal(await world.time.settled(waiting, 5), "y");
    }
  },
);

testRack(
  "Fetch on a lagging follower waits until it has the offset",
  async ({ world, leader, follower, start }) => {
    world.isolate(follower.node.id);
    await leader.produce("a", batchOf(["y", "z"]));
    world.heal();
    assert.equal(await leader.settled(start(follower, { offset: 2 })), "z");
  },
);

testRack(
  "Fetch on a follower leaves missing offsets and damage to the leader",
  async ({ world, leader, follower, fetch }) => {
    assert.equal(await fetch(follower, { offset: 2 }), NOT_LEADER);
    world.isolate(follower.node.id);
    await leader.produce("a", batchOf(["y", "z"]));
    assert.equal(await fetch(follower, { offset: 2 }), NOT_LEADER);
    follower.intercept = () => {
      throw new ProglogError("corrupt", "The entry is damaged");
    };
    assert.equal(await fetch(follower), NOT_LEADER);
  },
);

testRack(
  "Fetch stops waiting on a follower that is no longer fit to serve",
  async ({ world, follower, start }) => {
    const waiting = [
      start(follower, { offset: 1 }),
      start(follower, { minBytes: 1e5 }),
    ];
    await world.time.run(100);
    follower.rack.mayServeAsFollower = () => false;
    assert.deepEqual(await world.time.settled(Promise.all(waiting), 1_000), [
      NOT_LEADER,
      NOT_LEADER,
    ]);
  },
);

testRack(
  "Fetch on a follower does not continue in a recreated topic",
  async ({ world, leader, follower, fetch }) => {
    await leader.settled(
      leader.service.logs.delete(createTestCall(), { name: "a" }),
    );
    await leader.create("a");
    await leader.produce("a", batchOf(["y", "z"]));
    await world.converge();
    assert.equal(await fetch(follower, { offset: 1 }), NOT_LEADER);
  },
);

/**
 * Like `testRack`, for a consumer without a rack during an offload. It first checks that
 * the leader serves the new connection, whose consumer may stop at the end of the partition.
 */
function testOffload(name: string, test: (fixture) => Promise<void>): void {
  testRack(name, async ({ fetch, ...fixture }) => {
    for (const broker of [fixture.leader, fixture.follower]) {
      broker.offload = { ...broker.rack, reason: "offload" };
    }
    assert.equal(await fetch(fixture.leader, { rackId: "" }), "x");
    await fixture.world.time.run(3_000);
    await test({
      ...fixture,
      fetch: (broker, fields) => fetch(broker, { ...fields, rackId: "" }),
    });
  });
}

testOffload(
  "Fetch offloads a consumer again when its lease has expired",
  async ({ world, leader, follower, fetch }) => {
    for (let round = 0; round < 3; round++) {
      assert.equal(await fetch(leader), "redirect to 7");
      assert.equal(await fetch(follower), "x");
      await world.time.run(5 * MINUTE_MS);
    }
  },
);

testOffload(
  "Fetch backs off from offloading a consumer that keeps returning",
  async ({ world, leader, fetch }) => {
    for (const pauseMinutes of [1, 8]) {
      assert.equal(await fetch(leader), "redirect to 7");
      await world.time.run(30_000);
      assert.equal(await fetch(leader), "x");
      await world.time.run(pauseMinutes * MINUTE_MS - 5_000);
      assert.equal(await fetch(leader), "x");
      await world.time.run(5_000);
    }
    assert.equal(await fetch(leader), "redirect to 7");
  },
);

testOffload(
  "Fetch leaves a follower's denial of an offloaded consumer to the leader",
  async ({ leader, follower, fetch }) => {
    for (const broker of [leader, follower]) broker.forbidden.add("a");
    assert.equal(await fetch(follower), NOT_LEADER);
    assert.equal(await fetch(leader), DENIED);
  },
);

testOffload(
  "Fetch keeps a subject with a byte quota on the leader",
  async ({ leader, follower, fetch }) => {
    for (const { limits } of [leader, follower]) {
      limits.rules = [{ subject: "*", resource: "consume-bytes", max: 1e6 }];
    }
    assert.equal(await fetch(leader), "x");
    assert.equal(await fetch(follower), NOT_LEADER);
  },
);

testOffload(
  "Fetch keeps offloading a consumer whose next request still lists a redirected partition",
  async ({ world, leader, fetch }) => {
    assert.equal(await fetch(leader), "redirect to 7");
    assert.equal(await fetch(leader), "x");
    await leader.produce("b", batchOf(["y"]));
    await world.time.run(5_000);
    assert.equal(
      await fetch(leader, { name: "b", epoch: await readEpoch(leader, "b") }),
      "redirect to 7",
    );
  },
);
