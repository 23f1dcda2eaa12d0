/**
 * Computes how many partitions of each pool of topics a member gets.
 *
 * This is a minimum-cost flow problem: minimize first the sum of the squares of
 * the members' loads, and then the number of moved partitions. A greedy phase
 * solves it for equal subscriptions. For unequal ones, cycle canceling improves
 * the greedy result until it is optimal or `STEPS_MAX` is reached.
 */
import { assert } from "../../assert.ts";
import { Heap } from "../../collections/heap.ts";

/** The number of edge visits after which the best result so far is used. */
const STEPS_MAX = 4_000_000;
/** The cost of a heap operation, in edge visits. */
const HEAP_STEPS = 10;

/** The number of partitions that a member has in one pool. */
export interface Quota {
  readonly member: number;
  /** The number in the previous assignment. */
  readonly previous: number;
  count: number;
}

/** The quotas of the subscribers of one pool. */
export interface PoolQuotas {
  readonly quotas: readonly Quota[];
  /** The number of partitions that have no previous owner. */
  readonly unowned: number;
}

/** A vertex of the flow network: a member, a pool or the sink. */
class Vertex {
  /** The number of a member's partitions in all pools. */
  load = 0;
  distance = 0;
  predecessor: Vertex | undefined = undefined;
  /** The edge from the predecessor, unless either end is the sink. */
  edge: Edge | undefined = undefined;
  /** The last walk of `findCycles` that visited this vertex. */
  walk = 0;
}

/** The subscription of a member to a pool. */
interface Edge {
  readonly member: Vertex;
  readonly pool: Vertex;
  readonly quota: Quota;
}

/** Sets the `count` of each quota, which must start at `previous`. */
export function balance(pools: readonly PoolQuotas[]): void {
  const members: Vertex[] = [];
  const networks = pools.map(({ quotas, unowned }) => {
    const pool = new Vertex();
    const edges = quotas.map((quota) => {
      const member = members[quota.member] ??= new Vertex();
      member.load += quota.count;
      return { member, pool, quota };
    });
    return { edges, unowned };
  });
  // Pools with few subscribers leave the least choice, so they come first.
  networks.sort((a, b) => a.edges.length - b.edges.length);
  for (const { edges, unowned } of networks) distribute(edges, unowned);
  const edges = networks.flatMap((network) => network.edges);
  let steps = 0;
  let moves: number;
  do {
    moves = networks.reduce((sum, { edges }) => sum + level(edges), 0);
    steps += (edges.length + moves) * HEAP_STEPS;
  } while (moves > 0 && steps < STEPS_MAX);
  if (pools.length > 1) cancelCycles(edges, STEPS_MAX - steps);
}

function addPartitions({ member, quota }: Edge, count: number): void {
  member.load += count;
  quota.count += count;
}

/** A priority queue of edges, ordered by their members' loads at insertion. */
class LoadQueue {
  readonly #heap = new Heap<{ edge: Edge; key: number; heapIndex: number }>(
    (a, b) => (a.key - b.key || a.edge.quota.member - b.edge.quota.member) < 0,
  );
  readonly #sign: number;

  constructor(edges: readonly Edge[], first: "lowest" | "highest") {
    this.#sign = first === "lowest" ? 1 : -1;
    for (const edge of edges) this.push(edge);
  }

  push(edge: Edge): void {
    this.#heap.add({ edge, key: this.#sign * edge.member.load, heapIndex: 0 });
  }

  pop(): Edge | undefined {
    const { first } = this.#heap;
    if (first !== undefined) this.#heap.remove(first);
    return first?.edge;
  }
}

/** Gives each of `count` partitions of a pool to the least loaded subscriber. */
function distribute(edges: readonly Edge[], count: number): void {
  if (count === 0) return;
  const receivers = new LoadQueue(edges, "lowest");
  for (let i = 0; i < count; i++) {
    const receiver = receivers.pop();
    assert(receiver !== undefined, "a pool has a subscriber");
    addPartitions(receiver, 1);
    receivers.push(receiver);
  }
}

/**
 * Moves partitions of a pool from its most loaded owner to its least loaded
 * subscriber while that improves the balance. It returns the number of moves.
 */
function level(edges: readonly Edge[]): number {
  const loadMin = edges.reduce(
    (min, { member }) => Math.min(min, member.load),
    Infinity,
  );
  const overloaded = edges.filter(({ member, quota }) =>
    quota.count > 0 && member.load > loadMin + 1
  );
  if (overloaded.length === 0) return 0;
  const donors = new LoadQueue(overloaded, "highest");
  const receivers = new LoadQueue(edges, "lowest");
  for (let moves = 0;; moves++) {
    const [donor, receiver] = [donors.pop(), receivers.pop()];
    if (donor === undefined || receiver === undefined) return moves;
    if (donor.member.load <= receiver.member.load + 1) return moves;
    addPartitions(donor, -1);
    addPartitions(receiver, 1);
    if (donor.quota.count > 0) donors.push(donor);
    receivers.push(receiver);
  }
}

/**
 * Finds negative cycles with the Bellman-Ford algorithm, and moves one partition
 * along each. An edge from a member to a pool releases a partition, and the
 * reverse edge acquires one. A cycle through the sink changes two loads.
 */
function cancelCycles(edges: readonly Edge[], stepsMax: number): void {
  const members = [...new Set(edges.map((edge) => edge.member))];
  const sink = new Vertex();
  // Any gain in balance outweighs the moves of the longest cycle.
  const weight = members.length;
  const walks = { count: 0 };
  const stepsPerRound = edges.length + 2 * members.length;
  for (let steps = 0; steps < stepsMax; steps += stepsPerRound) {
    let updates = 0;
    for (const member of members) {
      updates += relax(sink, member, weight * (1 - 2 * member.load));
    }
    for (const edge of edges) {
      const { count, previous } = edge.quota;
      if (count === 0) continue;
      updates += relax(edge.member, edge.pool, count > previous ? 0 : 1, edge);
    }
    for (const edge of edges) {
      const { count, previous } = edge.quota;
      updates += relax(edge.pool, edge.member, count < previous ? -1 : 0, edge);
    }
    for (const member of members) {
      updates += relax(member, sink, weight * (1 + 2 * member.load));
    }
    if (updates === 0) return;
    findCycles(members, walks).forEach(cancelCycle);
  }
}

/** Relaxes an edge, and returns 1 if that shortened the path to `to`, or else 0. */
function relax(from: Vertex, to: Vertex, cost: number, edge?: Edge): number {
  if (from.distance + cost >= to.distance) return 0;
  to.distance = from.distance + cost;
  to.predecessor = from;
  to.edge = edge;
  return 1;
}

/** Returns one vertex of each cycle of predecessors. Such cycles are negative and disjoint. */
function findCycles(
  members: readonly Vertex[],
  walks: { count: number },
): Vertex[] {
  const cycles: Vertex[] = [];
  const firstWalk = walks.count + 1;
  for (const member of members) {
    const walk = ++walks.count;
    let vertex: Vertex | undefined = member;
    while (vertex !== undefined && vertex.walk < firstWalk) {
      vertex.walk = walk;
      vertex = vertex.predecessor;
    }
    if (vertex?.walk === walk) cycles.push(vertex);
  }
  return cycles;
}

/** Moves one partition along a cycle, and unlinks it because its costs change. */
function cancelCycle(start: Vertex): void {
  let vertex = start;
  while (vertex.predecessor !== undefined) {
    const { edge, predecessor } = vertex;
    if (edge !== undefined) {
      addPartitions(edge, edge.member === vertex ? 1 : -1);
    }
    vertex.predecessor = undefined;
    vertex = predecessor;
  }
}
