/** Tests the coordinator with groups of the consumer protocol, on virtual time. */
import assert from "node:assert/strict";
import {
  decodeGeneration,
  encodeGeneration,
} from "../../../../../core/cluster/groups/consumer_group_codec.ts";
import { applyGenerationChange } from "../../../../../core/cluster/groups/generation_changes.ts";
import { ProglogError } from "../../../../../core/errors.ts";
import {
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
  encodeSubscription,
  findSubscribedTopics,
} from "../../../../../core/kafka/consumer_protocol.ts";
import { GENERATION_BYTES_MAX } from "../../../../../core/limits.ts";
import { TimeSlicer } from "../../../../../core/timing/time_slicer.ts";
import { Coordinator } from "../../../../../net/service/kafka/consumer_groups/coordinator.ts";
import { SeededRandom } from "../../../../sim/world/random.ts";
import { VirtualTime } from "../../../../support/virtual_time.ts";

const GROUP = { id: "g", cursorName: "kafka/g", owner: "" };
const CLIENT = { subject: "", clientId: "c", clientHost: "h" };
const STORE_MS = 10;

/** A coordinator of the group "g", and the topic "t" with two partitions. */
class World {
  readonly time = new VirtualTime();
  readonly topics = new Map([["t", { id: 7, partitionCount: 2 }]]);
  /** The size of each store. */
  readonly storeSizes: number[] = [];
  /** A lossy disk acknowledges a store whose entry is later lost to damage. */
  disk: "working" | "full" | "hung" | "lossy" = "working";
  readonly warnings: string[] = [];
  coordinator!: Coordinator;
  #stored;

  constructor() {
    this.failOver();
  }

  get description() {
    return this.coordinator.describe("g")!;
  }

  /** Replaces the coordinator with one that knows only the store. */
  failOver(): void {
    this.coordinator?.close();
    const confirmed = new AbortController().signal;
    this.coordinator = new Coordinator({
      replica: { isLeader: true },
      leaderTerm: { confirmed },
      store: {
        values: () => this.#stored ? [this.#stored] : [],
        get: () => this.#stored,
        save: (change) =>
          this.#save(encodeGeneration({ group: GROUP, ...change })),
      },
      findTopic: (name) => this.topics.get(name),
      warn: (message) => this.warnings.push(message),
      clock: this.time,
      scheduler: this.time,
      timeSlicer: new TimeSlicer({ clock: this.time, scheduler: this.time }),
      random: new SeededRandom(this.storeSizes.length),
    });
  }

  /** Lets members send heartbeats until the group is stable. */
  async settle(...members: Member[]): Promise<void> {
    for (let round = 0; round < 4; round++) {
      const responses = await this.time.settled(
        Promise.all(members.map((member) => member.send())),
      );
      assert.deepEqual(responses.filter(({ ok }) => !ok), []);
    }
    assert.equal(this.description.state, "Stable");
  }

  async #save(bytes: Uint8Array): Promise<void> {
    await new Promise<void>((resolve) =>
      this.disk === "hung" || this.time.after(STORE_MS, resolve)
    );
    if (this.disk === "full") {
      throw new ProglogError("disk_full", "The disk is full");
    }
    if (bytes.length > GENERATION_BYTES_MAX) {
      throw new ProglogError("too_large", "The generation is too large");
    }
    if (this.disk === "lossy") return;
    this.storeSizes.push(bytes.length);
    const generation = applyGenerationChange(
      this.#stored?.generation,
      decodeGeneration(bytes),
    );
    this.#stored = { ...GROUP, generation };
  }
}

/** A member that acknowledges each assignment with its next heartbeat. */
class Member {
  memberEpoch = 0;
  owned = [];
  readonly #world: World;
  readonly #fields;

  constructor(world: World, memberId: string, fields = {}) {
    this.#world = world;
    this.#fields = {
      ...CLIENT,
      memberId,
      topicNames: ["t"],
      rebalanceTimeoutMs: 20_000,
      ...fields,
    };
  }

  get partitions(): number[] {
    return this.owned.flatMap(({ partitions }) => partitions);
  }

  async send(fields = {}) {
    const { memberEpoch, owned } = this;
    const response = await this.#world.coordinator.consumerHeartbeat("g", {
      ...this.#fields,
      memberEpoch,
      owned,
      ...fields,
    });
    this.memberEpoch = response.memberEpoch ?? memberEpoch;
    this.owned = response.assignment ?? owned;
    return response;
  }

  /** Sends a heartbeat, and returns its error or the member's partitions. */
  async heartbeat(fields = {}): Promise<string | number[]> {
    return (await this.#world.time.settled(this.send(fields))).error ??
      this.partitions;
  }
}

/** A member that uses JoinGroup and SyncGroup. */
class ClassicMember {
  readonly claim;
  readonly #world: World;

  constructor(world: World, instanceId?: string) {
    this.#world = world;
    this.claim = { memberId: "", generationId: -1, instanceId };
  }

  /** Joins while it consumes `partitions`. */
  async join(partitions: number[] = []): Promise<void> {
    const { time, coordinator } = this.#world;
    const metadata = encodeSubscription({
      topics: ["t"],
      owned: [{ topic: "t", partitions }],
    });
    const { error, memberId, generationId } = await time.settled(
      coordinator.join("g", {
        ...CLIENT,
        ...this.claim,
        sessionTimeoutMs: 45_000,
        rebalanceTimeoutMs: 20_000,
        protocolType: "consumer",
        protocols: [{ name: "sticky", metadata }],
      }),
    );
    assert.equal(error, undefined);
    Object.assign(this.claim, { memberId, generationId });
  }

  /** Joins and syncs, and returns its partitions. As the leader, it takes both. */
  async rebalance(
    owned: number[] = [],
    userData?: Uint8Array,
  ): Promise<number[]> {
    await this.join(owned);
    const { time, coordinator } = this.#world;
    const assignment = encodeAssignment(
      [{ topic: "t", partitions: [0, 1] }],
      userData,
    );
    const assignments = [{ ...this.claim, assignment }];
    const synced = await time.settled(
      coordinator.sync("g", { ...this.claim, assignments }),
    );
    return decodeAssignment(synced.assignment).flatMap(({ partitions }) =>
      partitions
    );
  }

  heartbeat(): string | undefined {
    return this.#world.coordinator.heartbeat("g", this.claim);
  }
}

function test(
  name: string,
  run: (world: World, a: Member, b: Member) => Promise<void>,
): void {
  Deno.test(`Coordinator ${name}`, () => {
    const world = new World();
    return run(world, new Member(world, "a"), new Member(world, "b"));
  });
}

test(
  "assigns a partition only after its revocation, with a new leader at each step",
  async (world, a, b) => {
    const both = { owned: [{ topicId: 7, partitions: [0, 1] }] };
    const steps = [
      [a, [0, 1]],
      [b, []],
      [a, [0]],
      [b, []],
      [a, [0], both],
      [b, []],
      [a, [0]],
      [b, [1]],
    ];
    for (const [member, expected, fields] of steps) {
      assert.deepEqual(await member.heartbeat(fields), expected);
      world.failOver();
    }
    const storeCount = world.storeSizes.length;
    await world.settle(a, b);
    assert.deepEqual([a.memberEpoch, world.storeSizes.length], [3, storeCount]);
  },
);

test(
  "grants nothing while a store is in flight, even to a repeated request",
  async (world, a) => {
    world.disk = "hung";
    const responses = [a.send(), a.send()];
    await world.time.run(100);
    world.failOver();
    for (const response of responses) {
      assert.equal(
        (await response).error,
        "not_coordinator",
      );
    }
  },
);

test(
  "accepts the previous epoch after lost responses, but not with foreign partitions",
  async (world, a, b) => {
    await world.settle(a, b);
    const { memberEpoch, owned } = a;
    for (const id of ["c", "d", "e"]) {
      await new Member(world, id, { topicNames: ["other"] }).heartbeat();
      assert.deepEqual(await a.heartbeat({ memberEpoch, owned }), [0]);
    }
    assert.equal(
      await a.heartbeat({ memberEpoch, owned: b.owned }),
      "fenced_member_epoch",
    );
    assert.equal(
      await a.heartbeat({ memberEpoch: memberEpoch - 1 }),
      "fenced_member_epoch",
    );
    assert.deepEqual(await a.heartbeat({ memberEpoch: 0, owned: [] }), [0]);
  },
);

test(
  "removes a member at its rebalance timeout, and at its session timeout",
  async (world, a, b) => {
    await world.settle(a);
    const { owned } = a;
    await b.heartbeat();
    await a.heartbeat();
    await world.time.run(19_000);
    assert.deepEqual(await a.heartbeat({ owned }), [0]);
    await world.time.run(1_100);
    assert.equal(await a.heartbeat({ owned }), "unknown_member");
    assert.deepEqual(await b.heartbeat(), [0, 1]);
    await world.time.run(44_000);
    assert.equal(world.description.state, "Stable");
    await world.time.run(1_100);
    assert.deepEqual(
      [world.description.state, world.coordinator.groupIds()],
      ["Empty", []],
    );
  },
);

test(
  "accepts a commit of an earlier epoch only for partitions held since then",
  async (world, a, b) => {
    await world.settle(a);
    const claim = { memberId: "a", generationId: a.memberEpoch };
    await world.settle(a, b);
    await b.heartbeat({ memberEpoch: -1 });
    assert.deepEqual(await a.heartbeat(), [0, 1]);
    world.failOver();
    const errors = [0, 1].map((partition) =>
      world.coordinator.checkCommit("g", claim, {
        offsets: [{ topic: "t", partition }],
      })
    );
    assert.deepEqual(errors, [undefined, "stale_member_epoch"]);
  },
);

test(
  "keeps the partitions of a static member for its successor",
  async (world, a) => {
    const [first, second] = ["x", "y"].map((id) =>
      new Member(world, id, { instanceId: "i" })
    );
    await world.settle(a, first);
    const { memberEpoch, partitions } = first;
    assert.equal(await second.heartbeat(), "unreleased_instance_id");
    await first.heartbeat({ memberEpoch: -2 });
    world.failOver();
    assert.deepEqual(await second.heartbeat(), partitions);
    assert.deepEqual(
      await second.heartbeat({ memberEpoch: 0, owned: [] }),
      partitions,
    );
    assert.equal(second.memberEpoch, memberEpoch);
    assert.equal(await first.heartbeat({ memberEpoch }), "fenced_instance_id");
  },
);

test("follows a topic that grows, is recreated during an election, is renamed and is deleted", async (world) => {
  const member = new Member(world, "a", { topicNames: ["t", "u"] });
  await world.settle(member);
  world.topics.set("t", { id: 7, partitionCount: 3 });
  assert.deepEqual(await member.heartbeat(), [0, 1, 2]);
  world.topics.set("t", { id: 8, partitionCount: 3 });
  world.failOver();
  await world.settle(member);
  assert.equal(member.owned[0].topicId, 8);
  world.topics.set("u", world.topics.get("t")!).delete("t");
  assert.deepEqual(await member.heartbeat(), []);
  await world.settle(member);
  assert.deepEqual(member.owned, [{
    topicId: 8,
    topic: "u",
    partitions: [0, 1, 2],
  }]);
  world.topics.clear();
  assert.deepEqual(await member.heartbeat(), []);
});

test(
  "keeps members and grants nothing while the disk is full",
  async (world, a, b) => {
    await world.settle(a, b);
    const { memberEpoch } = a;
    world.disk = "full";
    const late = new Member(world, "c");
    for (let round = 0; round < 12; round++) {
      await world.time.run(5_000);
      assert.deepEqual(await a.heartbeat({ owned: undefined }), [0]);
    }
    assert.equal(await late.heartbeat(), "coordinator_loading");
    const scope = { offsets: [{ topic: "t", partition: 0 }] };
    assert.equal(
      world.coordinator.checkCommit("g", {
        memberId: "a",
        generationId: memberEpoch,
      }, scope),
      undefined,
    );
    world.disk = "working";
    assert.deepEqual(await a.heartbeat({ owned: undefined }), [0, 1]);
    world.failOver();
    assert.deepEqual(world.description.members.map(({ id }) => id), ["a"]);
  },
);

test(
  "does not accumulate the joins that a full disk rejects",
  async (world, a) => {
    await world.settle(a);
    world.disk = "full";
    for (let round = 0; round < 11; round++) {
      const joins = Array.from(
        { length: 100 },
        (_, index) => new Member(world, `m${round}-${index}`).send(),
      );
      await world.time.settled(Promise.all(joins));
    }
    world.disk = "working";
    world.storeSizes.length = 0;
    await world.settle(a);
    assert(world.storeSizes[0] < 200);
    world.failOver();
    assert.deepEqual(await a.heartbeat(), [0, 1]);
  },
);

test("stores only the changed members of a large group", async (world, a) => {
  world.topics.set("t", { id: 7, partitionCount: 2_000 });
  const members = Array.from(
    { length: 499 },
    (_, index) => new Member(world, `m${index}`),
  );
  await world.settle(...members);
  assert(world.storeSizes.splice(0).length <= 8);
  await a.heartbeat();
  await members[100].heartbeat();
  const [joinBytes, heartbeatBytes] = world.storeSizes;
  assert(joinBytes < 1_000 && heartbeatBytes < 200, `${world.storeSizes}`);
});

test(
  "limits the members and the subscriptions of a group",
  async (world, a) => {
    const topicNames = Array.from(
      { length: 22_000 },
      (_, index) => `${index}`.padStart(200, "0"),
    );
    assert.equal(await a.heartbeat({ topicNames }), "group_too_large");
    assert.equal(world.description, undefined);
    await world.settle(
      ...Array.from(
        { length: 1_000 },
        (_, index) => new Member(world, `m${index}`),
      ),
    );
    assert.equal(await a.heartbeat(), "group_too_large");
  },
);

test(
  "migrates a live group to the consumer protocol and back",
  async (world, a) => {
    const classic = new ClassicMember(world);
    await classic.rebalance();
    assert.deepEqual(await a.heartbeat(), []);
    world.failOver();
    assert.equal(classic.heartbeat(), "rebalance_in_progress");
    assert.deepEqual(await classic.rebalance([0, 1]), [0]);
    assert.deepEqual(await a.heartbeat(), []);
    assert.deepEqual(await classic.rebalance([0]), [0]);
    assert.deepEqual(await a.heartbeat(), [1]);
    assert.equal(classic.heartbeat(), undefined);
    assert.equal(
      world.coordinator.checkCommit("g", {
        ...classic.claim,
        generationId: 99,
      }),
      "illegal_generation",
    );
    await a.heartbeat({ memberEpoch: -1 });
    world.failOver();
    assert.equal(world.description.consumer, undefined);
    assert.equal(classic.heartbeat(), "rebalance_in_progress");
    assert.equal(world.coordinator.checkCommit("g", classic.claim), undefined);
    assert.deepEqual(await classic.rebalance([0]), [0, 1]);
  },
);

test(
  "respects the partitions that a cooperative member keeps during an upgrade",
  async (world, a) => {
    const classic = new ClassicMember(world);
    await classic.rebalance();
    await classic.join([0, 1]);
    assert.deepEqual(await a.heartbeat(), []);
  },
);

test("lets a static member change its protocol in both directions", async (world) => {
  await new ClassicMember(world, "i").rebalance();
  const member = new Member(world, "a", { instanceId: "i" });
  assert.deepEqual(await member.heartbeat(), [0, 1]);
  await member.heartbeat({ memberEpoch: -2 });
  const classic = new ClassicMember(world, "i");
  await classic.join();
  assert.equal(world.description.state, "PreparingRebalance");
  assert.deepEqual(await classic.rebalance(), [0, 1]);
});

test(
  "does not upgrade a group whose assignor sends user data",
  async (world, a) => {
    const classic = new ClassicMember(world);
    await classic.rebalance([], Uint8Array.of(1));
    assert.equal(await a.heartbeat(), "group_not_found");
    assert.equal(classic.heartbeat(), undefined);
  },
);

test(
  "rejects a subscription whose assignment cannot be stored, and keeps rebalancing",
  async (world, a, b) => {
    const topicNames = Array.from(
      { length: 6_000 },
      (_, index) => `${index}`.padStart(200, "0"),
    );
    topicNames.forEach((name, index) =>
      world.topics.set(name, { id: 100 + index, partitionCount: 1 })
    );
    await world.settle(a);
    assert.equal(await a.heartbeat({ topicNames }), "group_too_large");
    assert.equal(await b.heartbeat({ topicNames }), "group_too_large");
    await world.settle(a, b);
    const fitting = topicNames.slice(0, 4_900);
    await b.heartbeat({ topicNames: fitting, owned: [] });
    assert.equal(b.partitions.length, fitting.length);
  },
);

Deno.test("Coordinator converges after the loss of any one patch", async () => {
  for (let lostStep = 0; lostStep < 8; lostStep++) {
    const world = new World();
    world.topics.set("t", { id: 7, partitionCount: 3 });
    const members = ["a", "b", "c"].map((id) => new Member(world, id));
    for (const [step, index] of [0, 1, 2, 0, 0, 1, 2, 0].entries()) {
      world.disk = step === lostStep ? "lossy" : "working";
      await members[index].heartbeat();
    }
    world.disk = "working";
    world.failOver();
    for (const member of members) {
      // A member that is fenced or unknown joins again.
      if (typeof await member.heartbeat() === "string") {
        Object.assign(member, { memberEpoch: 0, owned: [] });
      }
    }
    await world.settle(...members);
    const owned = members.map(({ partitions }) => partitions).sort();
    assert.deepEqual(owned, [[0], [1], [2]], `lost step ${lostStep}`);
  }
});

test("limits the memory of one subject's groups of the consumer protocol", async (world) => {
  world.disk = "lossy";
  const topicNames = Array.from(
    { length: 100 },
    (_, index) => `${index}`.padStart(30_000, "0"),
  );
  const send = async (groupId: string, subject: string, memberEpoch = 0) => {
    const request = {
      ...CLIENT,
      subject,
      memberId: "a",
      memberEpoch,
      topicNames,
      owned: [],
    };
    return (await world.time.settled(
      world.coordinator.consumerHeartbeat(groupId, request),
    )).error;
  };
  // Eleven groups of 3 MB fit into the subject's 32 MiB.
  for (let index = 0; index < 11; index++) {
    assert.equal(await send(`g${index}`, "alice"), undefined);
  }
  assert.equal(await send("late", "alice"), "coordinator_full");
  assert.equal(await send("other", "bob"), undefined);
  await send("g0", "alice", -1);
  assert.equal(await send("late", "alice"), undefined);
});

test(
  "keeps a member that loses a response before a store fails",
  async (world, a, b) => {
    await world.settle(a, b);
    world.topics.set("t", { id: 7, partitionCount: 4 });
    const { memberEpoch, owned } = a;
    await a.heartbeat();
    Object.assign(a, { memberEpoch, owned });
    world.disk = "full";
    await a.heartbeat({ rackId: "other" });
    world.disk = "working";
    assert.equal(a.memberEpoch, memberEpoch);
    assert.equal((await a.heartbeat({ owned: undefined })).length, 2);
  },
);

test(
  "lets a rebalancing classic member commit only its own partitions",
  async (world, a) => {
    await world.settle(a);
    const classic = new ClassicMember(world);
    await classic.join();
    const offsets = [{ topic: "t", partition: 0 }];
    assert.equal(
      world.coordinator.checkCommit("g", classic.claim, { offsets }),
      "rebalance_in_progress",
    );
  },
);

test(
  "rejects a removed classic member that still claims partitions",
  async (world, a) => {
    await world.settle(a);
    const classic = new ClassicMember(world);
    await classic.rebalance();
    world.coordinator.leave("g", [classic.claim]);
    await assert.rejects(classic.join([1]), /unknown_member/);
    classic.claim.memberId = "";
    await classic.join([1]);
  },
);

/** Creates topics with names of 1,000 characters until there are `count`, and returns the names. */
function createTopics(world: World, count: number, partitionCount = 1) {
  return Array.from({ length: count }, (_, index) => {
    const name = `${index}`.padStart(1_000, "0");
    world.topics.set(name, { id: 100 + index, partitionCount });
    return name;
  });
}

/** Returns members that subscribe to a pattern, which matches `matches.topics`. */
function createPatternMembers(
  world: World,
  matches: { topics: string[] },
  ids: unknown[],
): Member[] {
  return ids.map((id) => {
    const member = new Member(world, `m${id}`, {
      topicNames: [],
      topicRegex: ".*",
    });
    const send = member.send.bind(member);
    member.send = (fields = {}) => send({ ...matches, ...fields });
    return member;
  });
}

function countPartitions(members: Member[]): number {
  return members.flatMap(({ partitions }) => partitions).length;
}

const range = (length: number) => Array.from({ length }, (_, index) => index);

test("stores the matches of a pattern once, through failovers and departures", async (world) => {
  const matches = { topics: createTopics(world, 100) };
  const members = createPatternMembers(world, matches, range(20));
  await world.settle(...members);
  matches.topics = createTopics(world, 300);
  await world.settle(...members);
  assert.equal(countPartitions(members), 300);
  assert.deepEqual(world.warnings, []);
  while (members.length > 15) {
    const stored = world.description.members;
    assert.equal(findSubscribedTopics(stored)?.size, 300);
    const holders = stored.filter(({ metadata }) => metadata.length > 1_000);
    assert.equal(holders.length, 1);
    const index = members.findIndex((_, at) => stored[at] === holders[0]);
    await members.splice(index, 1)[0].heartbeat({ memberEpoch: -1 });
    await world.settle(...members);
    const { groupEpoch } = world.description.consumer;
    world.failOver();
    await world.settle(...members);
    assert.equal(world.description.consumer.groupEpoch, groupEpoch);
    assert.equal(countPartitions(members), 300);
  }
});

test("applies a revoked permission to a group whose matches have outgrown it", async (world) => {
  const matches = { topics: createTopics(world, 500) };
  const members = createPatternMembers(world, matches, range(4));
  await world.settle(...members);
  matches.topics = createTopics(world, 5_000);
  await world.settle(...members);
  assert.equal(countPartitions(members), 500);
  matches.topics = matches.topics.slice(1);
  await world.settle(...members);
  assert.equal(countPartitions(members), 499);
});

for (
  const [growth, topicCount, partitionCount] of [
    ["topics", 5_000, 1],
    ["partitions", 500, 4],
  ] as const
) {
  test(`keeps rebalancing a group whose new ${growth} cannot be stored`, async (world) => {
    const matches = { topics: createTopics(world, 500) };
    const members = createPatternMembers(world, matches, range(4));
    await world.settle(...members);
    matches.topics = createTopics(world, topicCount, partitionCount);
    const fields = { assignor: "range" };
    for (const member of members) await member.heartbeat(fields);
    await world.settle(...members);
    assert.equal(countPartitions(members), 500);
    assert.equal(world.warnings.length, 1);

    world.failOver();
    await members.shift().heartbeat({ memberEpoch: -1 });
    members.push(...createPatternMembers(world, matches, ["new", "newer"]));
    await world.settle(...members);
    assert(countPartitions(members) >= 500);
  });
}

test(
  "keeps a member that resolves its own pattern, if the matches outgrow the group",
  async (world, a) => {
    await world.settle(a);
    const topicNames = ["t", ...createTopics(world, 5_000)];
    assert.deepEqual(await a.heartbeat({ topicNames }), [0, 1]);
    assert.equal(world.warnings.length, 1);
  },
);

test("recovers from the loss of the patch that names a new holder of the matches", async (world) => {
  const matches = { topics: createTopics(world, 3) };
  const members = createPatternMembers(world, matches, range(3));
  await world.settle(...members);
  world.disk = "lossy";
  matches.topics = createTopics(world, 4);
  await members[1].heartbeat();
  world.disk = "working";
  await world.settle(...members);
  world.failOver();
  for (const member of members) {
    if (typeof await member.heartbeat() === "string") {
      Object.assign(member, { memberEpoch: 0, owned: [] });
    }
  }
  await world.settle(...members);
  assert.equal(countPartitions(members), 4);
});

test("keeps the members of a classic group whose subscriptions outgrow a generation", async (world) => {
  const claims = range(10).map(() => ({ memberId: "", generationId: -1 }));
  const rebalance = async (topics: string[]) => {
    const { coordinator, time } = world;
    const metadata = encodeSubscription({ topics, userData: Uint8Array.of(7) });
    const joins = await time.settled(
      Promise.all(claims.map((claim) =>
        coordinator.join("g", {
          ...CLIENT,
          ...claim,
          sessionTimeoutMs: 45_000,
          rebalanceTimeoutMs: 20_000,
          protocolType: "consumer",
          protocols: ["range", "sticky"].map((name) => ({ name, metadata })),
        })
      )),
    );
    assert.deepEqual(joins.filter(({ ok }) => !ok), []);
    assert.deepEqual(
      joins[0].members.map((each) => each.metadata.length),
      claims.map(() => metadata.length),
    );
    const assignments = joins.map(({ memberId, generationId }, index) => {
      claims[index] = { memberId, generationId };
      const own = topics.filter((_, at) => at % claims.length === index);
      const assignment = encodeAssignment(
        own.map((topic) => ({ topic, partitions: [0] })),
      );
      return { memberId, assignment };
    });
    const syncs = await time.settled(Promise.all(
      claims.map((claim) => coordinator.sync("g", { ...claim, assignments })),
    ));
    assert.deepEqual(syncs.filter(({ ok }) => !ok), []);
  };
  await rebalance(createTopics(world, 100));
  await rebalance(createTopics(world, 500));
  world.failOver();
  for (const claim of claims) {
    assert.equal(world.coordinator.heartbeat("g", claim), undefined);
  }
  const { members } = world.description;
  assert.equal(findSubscribedTopics(members)?.size, 500);
  assert.deepEqual([...decodeSubscription(members[0].metadata).userData], [7]);
  await rebalance(createTopics(world, 600));
});
