/**
 * Tests leadership on lossy networks. If one node loses packets, a healthy node
 * soon takes over. If the network is merely slow, or equally bad for all nodes,
 * the leader stays. Each run simulates a minute of writes over TCP-like links.
 */
import assert from "node:assert/strict";
import type { LogIndex } from "../../../core/ids.ts";
import { scale } from "../../support/scale.ts";
import { tcpNetwork } from "./support/tcp_network.ts";
import { TimedCluster } from "./support/timed_cluster.ts";

const RUNS = scale({ small: 1, full: 4 });
const STARTED_MS = 3_000;
const MINUTE_MS = 60_000;
const WRITE_EVERY_MS = 20;
const FAST = { from: 1, to: 5 };

interface Network {
  readonly delayMs: { readonly from: number; readonly to: number };
  readonly loss: number;
  /** Which nodes lose packets once a leader is elected. */
  readonly at: "leader" | "all";
  /** Whether one follower is down, so that the quorum needs the other. */
  readonly isOneFollowerDead?: boolean;
}

interface RunStats {
  /** The longest time without a committed write. */
  readonly gapMs: number;
  readonly leaderCount: number;
  /** How long the first leader stayed in office. */
  readonly firstLedMs: number;
}

function simulateMinute(seed: number, network: Network): RunStats {
  const lossy = new Set<string>();
  const model = tcpNetwork({
    delayMs: network.delayMs,
    getLossRate: (from, to) =>
      lossy.has(from) || lossy.has(to) ? network.loss : 0,
  });
  const cluster = new TimedCluster(["a", "b", "c"], { seed, model });
  const { events } = cluster;
  while (cluster.leader === undefined || events.nowMs < STARTED_MS) {
    events.step(Infinity);
  }
  const first = cluster.leader.id;
  for (const id of network.at === "all" ? cluster.nodes.keys() : [first]) {
    lossy.add(id);
  }
  if (network.isOneFollowerDead) {
    cluster.isolated = [...cluster.nodes.keys()].find((id) => id !== first);
  }
  const writes = new Writer(cluster);
  while (events.step(STARTED_MS + MINUTE_MS));
  return writes.report(first);
}

/**
 * A client that keeps writing to the current leader and measures availability.
 */
class Writer {
  readonly #cluster: TimedCluster;
  readonly #ledMs = new Map<string, number>();
  #pending: { readonly index: LogIndex; readonly by: string }[] = [];
  #committedMs: number;
  #gapMs = 0;
  #leaders: string[] = [];

  constructor(cluster: TimedCluster) {
    this.#cluster = cluster;
    this.#committedMs = cluster.events.nowMs;
    this.#write();
  }

  report(first: string): RunStats {
    this.#recordGap();
    return {
      gapMs: this.#gapMs,
      leaderCount: this.#leaders.length,
      firstLedMs: this.#ledMs.get(first) ?? 0,
    };
  }

  #write(): void {
    const { leader, events } = this.#cluster;
    this.#collectCommits();
    if (leader !== undefined) {
      const { id } = leader;
      if (this.#leaders.at(-1) !== id) this.#leaders.push(id);
      this.#ledMs.set(id, (this.#ledMs.get(id) ?? 0) + WRITE_EVERY_MS);
      const proposal = { text: `at ${events.nowMs}`, sizeBytes: 80 };
      const result = leader.raft.propose(proposal, events.nowMs);
      if (result.ok) this.#pending.push({ index: result.index, by: id });
      this.#cluster.settle(leader);
    }
    events.after(WRITE_EVERY_MS, () => this.#write());
  }

  #collectCommits(): void {
    const { nodes } = this.#cluster;
    const left = this.#pending.filter(({ index, by }) =>
      index > (nodes.get(by)?.committedIndex ?? 0)
    );
    if (left.length < this.#pending.length) this.#recordGap();
    this.#pending = left;
  }

  #recordGap(): void {
    const { nowMs } = this.#cluster.events;
    this.#gapMs = Math.max(this.#gapMs, nowMs - this.#committedMs);
    this.#committedMs = nowMs;
  }
}

function simulateRuns(network: Network): RunStats[] {
  return Array.from(
    { length: RUNS },
    (_, seed) => simulateMinute(seed + 1, network),
  );
}

function maxOf(runs: readonly RunStats[], field: keyof RunStats): number {
  return Math.max(...runs.map((run) => run[field]));
}

Deno.test("a leader that loses 30% of its packets is replaced by a healthy node for good", () => {
  const runs = simulateRuns({ delayMs: FAST, loss: 0.3, at: "leader" });
  assert.ok(maxOf(runs, "gapMs") < 2_500, `${maxOf(runs, "gapMs")} ms`);
  assert.equal(maxOf(runs, "leaderCount"), 2);
  assert.ok(maxOf(runs, "firstLedMs") < 20_000);
});

const STEADY: Record<string, Network> = {
  "with 300 ms round trips": {
    delayMs: { from: 140, to: 160 },
    loss: 0,
    at: "all",
  },
  "with delays of up to 250 ms": {
    delayMs: { from: 1, to: 250 },
    loss: 0,
    at: "all",
  },
  "with high jitter while a follower is down": {
    delayMs: { from: 1, to: 300 },
    loss: 0,
    at: "all",
    isOneFollowerDead: true,
  },
  "that loses 2% of all packets": { delayMs: FAST, loss: 0.02, at: "all" },
};

for (const [network, conditions] of Object.entries(STEADY)) {
  Deno.test(`the leader stays in place on a network ${network}`, () => {
    assert.equal(maxOf(simulateRuns(conditions), "leaderCount"), 1);
  });
}

Deno.test("leadership does not flap when every node loses 30% of its packets", () => {
  const runs = simulateRuns({ delayMs: FAST, loss: 0.3, at: "all" });
  assert.ok(maxOf(runs, "leaderCount") <= 10, `${maxOf(runs, "leaderCount")}`);
});
