/**
 * Defines the rows of the table in docs/performance.md and the goal for each. Goals
 * appear only in the tables that are printed to the terminal.
 */

/**
 * A target for a measurement: an absolute bound, or a ratio to another system.
 */
export type Goal =
  | { readonly kind: "at_least" | "at_most"; readonly value: number }
  /**
   * At least `factor` times as good as `peer` in the same row, or in the row
   * `name`.
   */
  | {
    readonly kind: "times";
    readonly factor: number;
    readonly peer: string;
    readonly name?: string;
  };

/** One row of a results table. */
export interface TableRow {
  /** The name under which the measurement is recorded. */
  readonly name: string;
  /** The label in the table. Defaults to `name`. */
  readonly label?: string;
  readonly goals: readonly Goal[];
  /** Which run to report. Defaults to the median. */
  readonly statistic?: "worst";
}

/** The rows that share one setup. */
export interface Section {
  /** The cluster size and client, shown in the first column. */
  readonly title: string;
  readonly rows: readonly TableRow[];
}

const UNARY_ROUND_ROBIN = "three nodes: unary 128 B, 64 in flight, round robin";

/** All rows, in the order of the page. */
export const SECTIONS: readonly Section[] = [
  {
    title: "1 node, client in Go",
    rows: [
      peerRow("one node: unary 128 B, 1 in flight", [times(0.9, "Redis")]),
      peerRow("one node: unary 128 B, 64 in flight", [
        times(1.5, "Redis"),
        times(1.3, "NATS"),
      ]),
      peerRow("one node: unary 128 B, 256 in flight", [
        times(2, "Redis"),
        times(1.3, "NATS"),
      ]),
      ...liveLatencyRows("one node", { p50Ms: 0.35, p99Ms: 1 }),
      peerRow("one node: stream, 128 B", [atLeast(2_500_000)]),
      peerRow("one node: stream, one record per message", [atLeast(400_000)]),
      peerRow("one node: read back, 128 B", []),
      peerRow("one node: read back, 1024 B", []),
      peerRow("one node: memory after 128 B", [atMost(150)]),
    ],
  },
  {
    title: "3 nodes, client in Go",
    rows: [
      peerRow(UNARY_ROUND_ROBIN, [times(1.2, "NATS")]),
      peerRow("three nodes: unary 128 B, 64 in flight, at the leader", [
        { ...times(1.5, "NATS"), name: UNARY_ROUND_ROBIN },
      ]),
      ...liveLatencyRows("three nodes", { p50Ms: 0.8, p99Ms: 2.5 }),
      peerRow("three nodes: produce to live consumer, 1,000/s, servers", [
        atMost(0.6),
      ]),
      peerRow("three nodes: stream, 128 B", [atLeast(1_000_000)]),
    ],
  },
  {
    title: "1 node, own client",
    rows: [
      ownClientRow("unary Produce 128 B, 1 in flight", []),
      ownClientRow("unary Produce 128 B, 64 in flight", []),
      ownClientRow("unary Produce 128 B, 256 in flight", []),
      ownClientRow("produce to live consumer, 1,000/s, p50", []),
      ownClientRow("produce to live consumer, 1,000/s, p99", []),
      ownClientRow("ProduceStream 128 B records", []),
      ownClientRow("ProduceStream 1 KiB records", []),
      ownClientRow("ConsumeStream 128 B records", [atLeast(6_000_000)]),
      ownClientRow("ConsumeStream 1 KiB records", [atLeast(900)]),
      ownClientRow("ConsumeStream 128 B records, no TLS", [
        atLeast(10_000_000),
      ]),
      ownClientRow("ConsumeStream 1 KiB records, no TLS", [atLeast(1_300)]),
      ownClientRow("memory after 1,000,000 records in and out", [atMost(150)]),
      ownClientRow("peak memory", [atMost(200)]),
      ownClientRow("idle memory", [atMost(60)]),
      ownClientRow("start to the first acknowledgement", [atMost(250)]),
    ],
  },
  {
    title: "3 nodes, own client",
    rows: [
      ownClientRow("unary Produce 128 B, 64 in flight, three nodes", []),
      ownClientRow("ProduceStream 128 B, three nodes", []),
      ownClientRow("ProduceStream 1 KiB, three nodes", []),
      ownClientRow("ConsumeStream 128 B from a follower", []),
      ownClientRow("produce to live consumer, 1,000/s, three nodes, p50", []),
      ownClientRow("produce to live consumer, 1,000/s, three nodes, p99", []),
      ownClientRow("kill -9 of the leader, longest gap", [atMost(150)]),
      {
        ...ownClientRow("kill -9 of the leader, longest gap", [atMost(400)]),
        label: "kill -9 of the leader, worst run",
        statistic: "worst",
      },
      ownClientRow("idle CPU per node", [atMost(0.5)]),
      ownClientRow("a follower 1 GB behind catches up", [atLeast(100)]),
      ownClientRow("write p99 during catch-up, ratio to baseline", [atMost(3)]),
    ],
  },
];

function atLeast(value: number): Goal {
  return { kind: "at_least", value };
}

function atMost(value: number): Goal {
  return { kind: "at_most", value };
}

function times(factor: number, peer: string): Goal & { kind: "times" } {
  return { kind: "times", factor, peer };
}

function peerRow(name: string, goals: readonly Goal[]): TableRow {
  return { name, label: name.replace(/^\w+ nodes?: /, ""), goals };
}

function ownClientRow(text: string, goals: readonly Goal[]): TableRow {
  return {
    name: `own client: ${text}`,
    label: text.replace(", three nodes", ""),
    goals,
  };
}

function liveLatencyRows(
  nodes: string,
  { p50Ms, p99Ms }: { readonly p50Ms: number; readonly p99Ms: number },
): TableRow[] {
  const name = `${nodes}: produce to live consumer, 1,000/s`;
  return [
    peerRow(`${name}, p50`, [atMost(p50Ms)]),
    peerRow(`${name}, p99`, [atMost(p99Ms)]),
  ];
}
