/** Tests that the queue of a user who may only read a topic does not bind that topic. */
import assert from "node:assert/strict";
import { MODEL_TEMPLATE } from "../../../../certs/acl_templates.ts";
import { ByteWriter } from "../../../../core/bytes/byte_codec.ts";
import { Queues } from "../../../../core/cluster/queues/queues.ts";
import { computeStartOffset } from "../../../../core/cluster/retention/retention.ts";
import { Authorizer } from "../../../../net/auth/authorizer.ts";
import { ProglogClient } from "../../../../net/client/client.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { createPolicy } from "../access/permissions.ts";
import { withClient } from "../atomic_writes/fixture.ts";

/** Returns a client of alice, who has the given permissions from now on. */
async function connectAlice({ cluster }, actions, otherGrants = []) {
  cluster.setPolicy(await createPolicy(actions, ["jobs"], otherGrants));
  const { time } = cluster.world;
  const client = new ProglogClient({
    addresses: ["a:1", "b:1", "c:1"],
    dial: (address) =>
      Promise.resolve({
        client: cluster.node(address[0]).grpcClient("alice"),
        close: () => undefined,
      }),
    ...{ clock: time, scheduler: time, timeoutMs: 30_000 },
    random: new SeededRandom(4),
  });
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.close() });
}

/** Returns the number of records that remain in "jobs" when all of them have expired. */
async function countRetained({ cluster }): Promise<number> {
  const { logs, cursors, queues } = cluster.leader.replica.sections;
  const log = logs.get(logs.findId("jobs"));
  return log.nextOffset - await computeStartOffset(log, {
    limits: { bytesMax: Infinity, ageMaxMs: 1 },
    nowMs: cluster.world.time.wallMs(),
    cursors: queues.listByLog(log.id).map((queue) => cursors.get(queue)),
    queues: queues.listByLog(log.id),
    records: { offsetAtTime: () => log.nextOffset },
  });
}

async function createJobs(client: ProglogClient): Promise<void> {
  await client.topics.create("jobs");
  await client.produce({ value: "1" }, { log: "jobs" });
}

for (
  const [name, actions, grants, retained] of [
    ["a reader", ["consume"], [], 0],
    ["a producer", ["consume", "produce"], [], 1],
    ["an administrator of the topic", ["consume", "admin"], [], 1],
    ["a worker with a grant", ["consume"], [["consume", "queue:jobs:q"]], 1],
  ]
) {
  Deno.test(`openQueue() for ${name} retains ${retained} of 1 expired jobs`, () =>
    withClient(async (client, fixture) => {
      await createJobs(client);
      if (grants.length > 0) {
        // A line that allows the use of a queue does not allow its creation.
        await using reader = await connectAlice(fixture, actions);
        await reader.queue("jobs", { queue: "q" }).open();
      }
      await using alice = await connectAlice(fixture, actions, grants);
      await alice.queue("jobs", { queue: "q" }).open();
      assert.equal(await countRetained(fixture), retained);
    }));
}

Deno.test("openQueue() for a producer makes a private queue retain its jobs for good", () =>
  withClient(async (client, fixture) => {
    await createJobs(client);
    await using alice = await connectAlice(fixture, ["consume"]);
    await alice.queue("jobs").open();
    await client.queue("jobs").add(2);
    assert.equal(await countRetained(fixture), 2);
    await alice.queue("jobs", { attemptsMax: 9 }).open();
    assert.equal(await countRetained(fixture), 2);
  }));

Deno.test("a queue stays private after a change, a reset, new partitions and a snapshot", () =>
  withClient(async (client, fixture) => {
    await createJobs(client);
    await using alice = await connectAlice(fixture, ["consume"]);
    await alice.queue("jobs", { queue: "q" }).open();
    await alice.queue("jobs", { queue: "q", attemptsMax: 9 }).open();
    await alice.cursors.reset({ log: "jobs", cursor: "q", start: "earliest" });
    await client.topics.grow("jobs", 2);
    await client.queue("jobs").open();
    const { cursors, queues } = fixture.cluster.leader.replica.sections;
    const writer = new ByteWriter();
    Array.from(queues.write(writer));
    const copy = new Queues({ get: (ref) => cursors.get(ref) }, {});
    Array.from(copy.read(writer.finish()));
    assert.deepEqual(
      Array.from(copy.values(), ({ isPrivate }) => isPrivate),
      [true, true, false, false],
    );
  }));

Deno.test("add() with replace needs no permission on a private queue, which follows it", () =>
  withClient(async (client, fixture) => {
    await client.topics.create("jobs");
    await using alice = await connectAlice(fixture, []);
    const policy = [
      "p, alice, jobs, consume",
      "p, bob, jobs, consume",
      "p, bob, jobs, produce",
    ].join("\n");
    fixture.cluster.setPolicy({
      authorizer: await Authorizer.create({ model: MODEL_TEMPLATE, policy }),
    });
    await alice.queue("jobs", { queue: "report" }).open();
    await client.queue("jobs").add(1, { id: "a" });
    await client.queue("jobs").add(2, { id: "a", replace: true });
    for (const queue of ["report", "workers"]) {
      const job = await alice.queues.job({ log: "jobs", queue, offset: 0 });
      assert.equal(job.isCanceled, true, queue);
    }
  }));
