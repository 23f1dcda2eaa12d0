import assert from "node:assert/strict";
import { assign } from "../../../../core/kafka/assignors/assign.ts";
import type { AssignorMember } from "../../../../core/kafka/assignors/types.ts";
import { fc } from "../../../support/property.ts";
import { scale } from "../../../support/scale.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";

type Counts = Map<string, number>;
type Result = ReturnType<typeof assign>;

const range = (length: number) => Array.from({ length }, (_, i) => i);

function createMembers(
  subscriptions: string[][],
  previous?: Result,
): AssignorMember[] {
  return subscriptions.map((topics, i) => ({
    id: `m${i}`,
    topics,
    current: previous?.get(`m${i}`) ?? new Map(),
  }));
}

/** Returns the owner of each `topic/partition`, and checks that it has only one. */
function getOwners(result: Result): Map<string, string> {
  const owners = new Map<string, string>();
  for (const [id, topics] of result) {
    for (const [topic, partitions] of topics) {
      for (const partition of partitions) {
        assert(!owners.has(`${topic}/${partition}`));
        owners.set(`${topic}/${partition}`, id);
      }
    }
  }
  return owners;
}

function getLoads(result: Result): number[] {
  return [...result.values()].map((own) => [...own.values()].flat().length);
}

function countMoves(before: Result, after: Result): number {
  const owners = getOwners(after);
  return [...getOwners(before)].filter(([key, id]) => owners.get(key) !== id)
    .length;
}

/** Returns each subscribed partition with the indexes of its subscribers. */
function listPartitions(subscriptions: string[][], counts: Counts) {
  return [...counts].flatMap(([topic, count]) => {
    const eligible = range(subscriptions.length)
      .filter((i) => subscriptions[i].includes(topic));
    return range(eligible.length === 0 ? 0 : count)
      .map((partition) => ({ key: `${topic}/${partition}`, eligible }));
  });
}

const sumSquares = (loads: number[]) => loads.reduce((a, b) => a + b * b, 0);

/** Searches all load vectors for the best balance, and then the fewest moves. */
function findOptimum(subscriptions: string[][], counts: Counts, old: Result) {
  const owners = getOwners(old);
  const start = { loads: subscriptions.map(() => 0), moves: owners.size };
  let states = new Map([["", start]]);
  for (const { key, eligible } of listPartitions(subscriptions, counts)) {
    const next: typeof states = new Map();
    for (const state of states.values()) {
      for (const i of eligible) {
        const loads = state.loads.with(i, state.loads[i] + 1);
        const moves = state.moves - (owners.get(key) === `m${i}` ? 1 : 0);
        if (moves < (next.get(loads.join())?.moves ?? Infinity)) {
          next.set(loads.join(), { loads, moves });
        }
      }
    }
    states = next;
  }
  return [...states.values()]
    .map(({ loads, moves }) => ({ squares: sumSquares(loads), moves }))
    .sort((a, b) => a.squares - b.squares || a.moves - b.moves)[0];
}

const TOPICS = ["a", "b", "c", "d"];
const smallGroup = fc.record({
  subscriptions: fc.array(
    fc.array(fc.constantFrom(...TOPICS, "missing"), { maxLength: 5 }),
    { maxLength: 6 },
  ),
  counts: fc.tuple(...TOPICS.map(() => fc.nat(5)))
    .map((counts) => new Map(counts.map((count, i) => [TOPICS[i], count]))),
});

for (const name of ["uniform", "range"] as const) {
  Deno.test(`assign() with ${name} gives each partition to exactly one subscriber`, async () => {
    await fc.assert(fc.property(smallGroup, smallGroup, (old, group) => {
      const before = assign(name, createMembers(old.subscriptions), old.counts);
      const members = createMembers(group.subscriptions, before);
      const result = assign(name, members, group.counts);
      const owners = getOwners(result);
      const partitions = listPartitions(group.subscriptions, group.counts);
      assert.equal(result.size, members.length);
      assert.equal(owners.size, partitions.length);
      for (const { key, eligible } of partitions) {
        assert(eligible.some((i) => owners.get(key) === `m${i}`), key);
      }
      assert.deepEqual(assign(name, members.reverse(), group.counts), result);
    }));
  });
}

Deno.test("assign() with uniform reaches the best balance with the fewest moves", async () => {
  await fc.assert(
    fc.property(smallGroup, smallGroup, (old, { subscriptions, counts }) => {
      const previous = [
        assign("range", createMembers(old.subscriptions), old.counts),
        assign("uniform", createMembers(subscriptions.slice(0, -1)), counts),
      ];
      for (const before of previous) {
        const members = createMembers(subscriptions, before);
        const after = assign("uniform", members, counts);
        assert.deepEqual({
          squares: sumSquares(getLoads(after)),
          moves: countMoves(before, after),
        }, findOptimum(subscriptions, counts, before));
      }
    }),
    { numRuns: 200 },
  );
});

Deno.test("assign() with uniform moves only the partitions of a member that joins or leaves", async () => {
  const size = fc.integer({ min: 1, max: 60 });
  await fc.assert(fc.property(size, fc.nat(200), fc.nat(200), (size, a, b) => {
    const run = (size: number, previous?: Result) =>
      assign(
        "uniform",
        createMembers(range(size).map(() => ["a", "b"]), previous),
        new Map([["a", a], ["b", b]]),
      );
    const before = run(size);
    const joined = run(size + 1, before);
    const quota = Math.floor((a + b) / (size + 1));
    assert(getLoads(joined).every((n) => n === quota || n === quota + 1));
    assert.equal(countMoves(before, joined), quota);
    assert.equal(countMoves(joined, run(size, joined)), quota);
  }));
});

Deno.test("assign() with uniform gives a new member a part of each topic", () => {
  const counts = new Map([["a", 6], ["b", 6]]);
  const topics = ["a", "b"];
  const first = assign("uniform", createMembers([topics]), counts);
  const next = assign(
    "uniform",
    createMembers([topics, topics], first),
    counts,
  );
  assert.deepEqual([...next.get("m1")!.values()].map((p) => p.length), [3, 3]);
});

Deno.test("assign() with range co-partitions topics, in the order of the instance IDs", () => {
  const members = createMembers([["a", "b"], ["b", "a", "c"], ["a", "b"]])
    .map((member, i) => ({ ...member, instanceId: [null, "y", "x"][i] }));
  const counts = new Map([["a", 7], ["b", 7], ["c", 2]]);
  const result = assign("range", members, counts);
  assert.deepEqual(
    members.map(({ id }) => Object.fromEntries(result.get(id)!)),
    [
      { a: [5, 6], b: [5, 6] },
      { a: [3, 4], b: [3, 4], c: [0, 1] },
      { a: [0, 1, 2], b: [0, 1, 2] },
    ],
  );
});

const LARGE_GROUPS: Record<
  string,
  [topicCount: number, subscribe: (all: string[], member: number) => string[]]
> = {
  "10 topics": [10, (all) => [...all]],
  "100,000 topics": [100_000, (all) => all],
  "two subscriptions": [100, (all, i) => i % 2 === 0 ? all : all.slice(30)],
  "1,000 subscriptions": [
    1_000,
    (all, i) => range(200).map((j) => all[(i + j * j * 7 + j) % 1_000]),
  ],
};

const LARGE_GROUP_NAMES = scale({
  small: ["two subscriptions"],
  full: Object.keys(LARGE_GROUPS),
});

for (const name of LARGE_GROUP_NAMES) {
  const [topicCount, subscribe] = LARGE_GROUPS[name];
  Deno.test(`assign() balances 1,000 members on 100,000 partitions with ${name}`, () => {
    const all = range(topicCount).map((i) => `t${i}`);
    const counts = new Map(all.map((topic) => [topic, 100_000 / topicCount]));
    const subscriptions = range(1_000).map((i) => subscribe(all, i));
    const startMs = threadCpuMs();
    const before = assign(
      "uniform",
      createMembers(subscriptions.slice(0, -1)),
      counts,
    );
    const after = assign(
      "uniform",
      createMembers(subscriptions, before),
      counts,
    );
    const cpuMs = threadCpuMs() - startMs;
    assert(cpuMs < 5_000, `${cpuMs} ms`);
    assert(getLoads(after).every((load) => load === 100));
  });
}
