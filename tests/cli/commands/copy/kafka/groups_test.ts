/** Tests the copy of consumer groups, with an agent as the Kafka source. */
import assert from "node:assert/strict";
import { copyGroups } from "../../../../../cli/commands/copy/kafka/groups.ts";
import { ALTER_SHARE_GROUP_OFFSETS } from "../../../../../net/protocol/kafka/messages/share_groups.ts";
import { GroupClient } from "../../../../net/gateway/kafka/support/group_client.ts";
import { HeartbeatMember } from "../../../../support/heartbeat_member.ts";
import { openTranscript } from "../../../../support/texts.ts";
import { withSecuredTarget, withSides } from "./sides.ts";

const assertText = openTranscript(import.meta.url);

/** Defines a test with the topic "orders", which has 10 records on the source. */
function testGroups(
  name: string,
  run: (context) => Promise<void>,
): void {
  Deno.test(name, () =>
    withSides(async ({ clusters, source, target }) => {
      for (const { client } of [source, target]) {
        await client.topics.create("orders", { partitionCount: 1 });
      }
      await source.client.produce(Array(10).fill("x"), { log: "orders" });
      const history = new Map();
      const copy = async (nextOffset = 10, options = {}) => {
        const { groups, problems } = await copyGroups(
          clusters,
          [{ name: "orders", nextOffsets: [nextOffset] }],
          { isDryRun: false, history, ...options },
        );
        return [
          ...groups.map(({ name, state }) => `${name} ${state}`),
          ...problems.map(({ name, message }) => `${name}: ${message}`),
        ];
      };
      const [there, here] = [source, target].map(({ kafka }) =>
        new GroupClient(kafka, "g")
      );
      await run({ copy, there, here, source, target, clusters });
    }));
}

testGroups(
  "copyGroups() follows the source once the records are copied",
  async ({ copy, there, here }) => {
    await there.commit("orders", 5);
    assert.deepEqual(await copy(10, { isDryRun: true }), ["g current"]);
    assert.deepEqual(await copy(4), ["g behind"]);
    // A consumer that starts too early must not skip to the end.
    assert.equal(await here.fetch("orders"), 4);
    await there.commit("orders", 9);
    assert.deepEqual(await copy(7), ["g behind"]);
    assert.equal(await here.fetch("orders"), 7);
    // The last offset is beyond the source's end, so no records will come for it.
    for (const offset of [9, 2, 99]) {
      await there.commit("orders", offset);
      const [state, ...notices] = await copy();
      assert.deepEqual(
        [state, notices.length],
        ["g current", offset === 99 ? 1 : 0],
      );
      assert.equal(await here.fetch("orders"), offset);
    }
  },
);

for (
  const [event, move] of Object.entries({
    "a commit of the same offset": ({ here }) => here.commit("orders", 5),
    "a native reset": ({ target }) =>
      target.client.cursors.shift({ log: "orders", cursor: "kafka/g", by: 0 }),
  })
) {
  testGroups(
    `copyGroups() leaves an offset alone after ${event}`,
    async (context) => {
      const { copy, there, here, target } = context;
      await target.client.produce(Array(10).fill("x"), { log: "orders" });
      await there.commit("orders", 5);
      await copy();
      await move(context);
      assert.deepEqual(await copy(), ["g moved"]);
      await there.commit("orders", 8);
      const [verdict, ...notes] = await copy(10, { history: new Map() });
      assert.equal(verdict, "g moved");
      assertText("a group that has moved on both sides", notes);
      assert.equal(await here.fetch("orders"), 5);
    },
  );
}

testGroups(
  "copyGroups() copies the offsets that a used group has not moved",
  async ({ there, here, source, target, clusters }) => {
    for (const { client } of [source, target]) {
      await client.topics.create("payments", { partitionCount: 1 });
    }
    const topics = ["orders", "payments"]
      .map((name) => ({ name, nextOffsets: [10] }));
    await target.client.produce(Array(10).fill("v"), { log: "orders" });
    await there.commit("orders", 5);
    await here.commit("orders", 6);
    await here.join("orders");
    for (const offset of [4, 7]) {
      await there.commit("payments", offset);
      const { groups, problems } = await copyGroups(clusters, topics, {});
      assert.deepEqual([groups[0].state, problems], ["moved", []]);
      assert.equal(await here.fetch("payments"), offset);
      assert.equal(await here.fetch("orders"), 6);
    }
    await source.client.topics.create("g-counts-changelog");
    const { problems } = await copyGroups(clusters, topics.slice(1), {});
    assert.match(
      problems[0].message,
      /may also use g-counts-changelog, orders, /,
    );
  },
);

testGroups(
  "copyGroups() lowers the offset of a faster copy only after a conflict",
  async ({ copy, there, here, target, clusters }) => {
    await target.client.produce(Array(10).fill("x"), { log: "orders" });
    await there.commit("orders", 9);
    assert.deepEqual(await copy(10), ["g current"]);
    assert.deepEqual(await copy(4), ["g behind"]);
    assert.equal(await here.fetch("orders"), 9);
    const topic = { name: "orders", nextOffsets: [4], differing: new Set([0]) };
    await copyGroups(clusters, [topic], { isDryRun: false });
    assert.equal(await here.fetch("orders"), 4);
  },
);

testGroups(
  "copyGroups() takes a commit in a partition without a source offset for a move",
  async ({ there, here, source, target, clusters }) => {
    for (const { client } of [source, target]) {
      await client.topics.grow("orders", 2);
    }
    await target.client.produce(Array(10).fill("x"), { log: "orders" });
    const copy = async () => {
      const topics = [{ name: "orders", nextOffsets: [10, 0] }];
      const { groups } = await copyGroups(clusters, topics, {
        isDryRun: false,
      });
      return groups[0].state;
    };
    await there.commit("orders", 5);
    assert.equal(await copy(), "current");
    const reset = { topics: ["orders"], partitions: [1], offset: 0 };
    await target.client.groups.reset("g", reset);
    assert.equal(await copy(), "moved");
    await there.commit("orders", 9);
    assert.equal(await copy(), "moved");
    assert.equal(await here.fetch("orders"), 5);
  },
);

testGroups(
  "copyGroups() says that a group has stopped only if the source shows it",
  async ({ there, clusters }) => {
    const history = new Map();
    const topics = [{ name: "orders", nextOffsets: [10] }];
    const isStopped = async () =>
      (await copyGroups(clusters, topics, { history })).groups[0].isStopped;
    await there.commit("orders", 1);
    assert.equal(await isStopped(), false, "it has never joined");
    const member = await there.join("orders");
    assert.equal(await isStopped(), false, "it has a member");
    await there.commit("orders", 2, member);
    await there.leave(member);
    assert.equal(await isStopped(), true);
    await there.commit("orders", 3);
    assert.equal(await isStopped(), false, "it commits without members");
    assert.equal(await isStopped(), false);
    const { problems } = await copyGroups(clusters, topics, { history });
    assert.match(problems[0].message, /committed while the source showed no/);
  },
);

testGroups(
  "copyGroups() copies many groups with any name",
  async ({ copy, source, target }) => {
    const names = [
      "a/b",
      "é *",
      "x".repeat(300),
      ...Array.from({ length: 120 }, (_, n) => `g${n}`),
    ];
    await Promise.all(
      names.map((name) =>
        new GroupClient(source.kafka, name).commit("orders", name.length % 10)
      ),
    );
    assert.deepEqual(
      await copy(),
      names.sort().map((name) => `${name} current`),
    );
    for (const name of names) {
      assert.equal(
        await new GroupClient(target.kafka, name).fetch("orders"),
        name.length % 10,
      );
    }
  },
);

Deno.test("copyGroups() reports a denied group, and copies the others without an owner", () =>
  withSides(({ clusters, source }) =>
    withSecuredTarget(async (root, nobody) => {
      for (const client of [source.client, root]) {
        await client.topics.create("orders", { partitionCount: 1 });
      }
      for (const name of ["denied", "g"]) {
        await new GroupClient(source.kafka, name).commit("orders", 0);
      }
      await root.access.put(
        {
          kind: "grant",
          principal: { kind: "user", name: "root" },
          resource: { kind: "group", name: "denied" },
          action: "consume",
          effect: "deny",
        },
        { force: true },
      );
      const { groups, problems } = await copyGroups(
        { ...clusters, target: root },
        [{ name: "orders", nextOffsets: [0] }],
        { isDryRun: false },
      );
      assert.deepEqual(groups.map(({ state }) => state), ["behind", "current"]);
      assert.deepEqual(
        problems.map(({ name, isBlocking }) => [name, isBlocking]),
        [["denied", true]],
      );
      assert.equal((await nobody.groups.describe("g")).owner, undefined);
    })
  ));

for (
  const [protocol, join] of Object.entries({
    classic: ({ there }) => there.join("orders"),
    consumer: ({ source }) =>
      new HeartbeatMember(source.kafka, {
        groupId: "g",
        memberId: "m",
        subscribedTopicNames: ["orders"],
      }).heartbeat(),
  })
) {
  testGroups(
    `copyGroups() reads the subscriptions of the ${protocol} protocol`,
    async (context) => {
      await join(context);
      assert.match(
        (await context.copy()).join("\n"),
        /^g: .*no offset within .* orders, /,
      );
    },
  );
}

testGroups(
  "copyGroups() notes a share group only with its topics",
  async ({ copy, source }) => {
    await source.client.topics.create("other", { partitionCount: 1 });
    for (const name of ["orders", "other"]) {
      await source.kafka.request(ALTER_SHARE_GROUP_OFFSETS, 0, {
        groupId: `of-${name}`,
        topics: [{ name, partitions: [{ startOffset: 0 }] }],
      });
    }
    assert.match((await copy()).join("\n"), /^of-orders: The progress .*$/);
  },
);

testGroups(
  "copyGroups() reads a broker with the protocol of Kafka 1.0",
  async ({ copy, source, target, clusters }) => {
    const client = clusters.source;
    clusters.source = {
      fetchMetadata: () => client.fetchMetadata(),
      send: (api, request, options) =>
        client.send(api, request, {
          ...options,
          ...api.name === "OffsetFetch" && { versionMax: 3 },
          ...api.name === "ListGroups" && { versionMax: 1 },
        }),
    };
    await new GroupClient(source.kafka, "a").commit("orders", 1);
    await new GroupClient(source.kafka, "b").commit("orders", 2);
    await new GroupClient(source.kafka, "b").join("orders");
    assert.deepEqual(await copy(), ["a current", "b current"]);
    const topics = [{ name: "orders", nextOffsets: [10] }];
    const { groups } = await copyGroups(clusters, topics, {});
    assert.deepEqual(groups.map((it) => it.hasMembers), [false, true]);
    assert.equal(await new GroupClient(target.kafka, "b").fetch("orders"), 2);
  },
);

testGroups(
  "copyGroups() blocks a group that has passed records without a copied offset",
  async ({ copy, there, here, target }) => {
    await target.client.produce(Array(10).fill("x"), { log: "orders" });
    await there.commit("orders", 3);
    const member = await here.join("orders");
    await here.commit("orders", 3, member);
    assert.deepEqual(await copy(), ["g moved"]);
    await here.commit("orders", 10, member);
    await here.leave(member);
    assert.match(
      (await copy()).join("\n"),
      /may have skipped.*reset g --topic orders --partition 0 --to 3`/,
    );
    // A reset that changes nothing confirms the offset.
    await target.client.groups.reset("g", { topics: ["orders"], offset: 10 });
    assert.deepEqual(await copy(), ["g moved"]);

    await here.delete();
    await copy();
    await here.commit("orders", 10, await here.join("orders"));
    assert.deepEqual(await copy(), ["g moved"], "it began at a copied offset");
  },
);

testGroups(
  "a reset confirms an offset right after the last member has left",
  async ({ copy, there, here, target }) => {
    await target.client.produce(Array(10).fill("x"), { log: "orders" });
    await there.commit("orders", 3);
    // The leave returns before the empty generation is stored, so the two race.
    for (let round = 0; round < 10; round++) {
      const member = await here.join("orders");
      await here.commit("orders", 10, member);
      await here.leave(member);
      await target.client.groups.reset("g", { topics: ["orders"], offset: 10 });
      assert.deepEqual(await copy(), ["g moved"]);
      await here.delete();
    }
  },
);
