/** Synthetic log events for the tests of explain(). */
import { explain } from "../../../../cli/commands/monitor/explanations.ts";
import type { TimelineEvent } from "../../../../cli/commands/monitor/timeline.ts";

/** A log event, with its time in seconds. */
export type Line = [
  atS: number,
  node: string,
  message: string,
  fields?: Record<string, unknown>,
];

/** The election of a in term 1. */
export const FIRST_ELECTION: readonly Line[] = [
  [0, "b", "leader changed", { leader: "a", term: 1 }],
  [0.1, "a", "leader changed", { leader: "a", term: 1 }],
];
/** The election of b in term 2. */
export const SECOND_ELECTION: readonly Line[] = [
  [99, "b", "standing for election", { term: 1, reason: "no word of a" }],
  [100, "b", "leader changed", { leader: "b", term: 2 }],
  [100.1, "c", "leader changed", { leader: "b", term: 2 }],
];

/** The start time of each node's process, in seconds. The default is -1; undefined is an unreachable node. */
export type Started = Partial<Record<"a" | "b" | "c", number>>;

/** The fields of the event for a connection that a has refused. */
export const REFUSED = {
  peer: "a",
  reason:
    "Cannot connect to a:8400: the connection was refused: no server listens there",
};

/** Explains the lines that follow the first election, in a cluster of a, b and c. */
export function explainAfterFirstElection(
  lines: readonly Line[],
  started: Started,
) {
  const events = [...FIRST_ELECTION, ...lines].map((
    [atS, node, message, fields = {}],
  ) => ({ timeMs: atS * 1_000, node, message, fields }));
  const startedMs = new Map(
    Object.entries(started).map(([node, atS]) => [node, atS * 1_000]),
  );
  return explain({ events, startedMs });
}

/** Returns the cause of the second election, which the lines precede. */
export function findCause(lines: readonly Line[], started: Started = {}) {
  const startedMs = new Map(
    Object.entries({ a: -1, b: -1, c: -1, ...started })
      .filter(([, atS]) => atS !== undefined)
      .map(([node, atS]) => [node, atS * 1_000]),
  );
  const events: TimelineEvent[] = [
    ...FIRST_ELECTION,
    ...lines,
    ...SECOND_ELECTION,
  ]
    .map(([atS, node, message, fields = {}]) => ({
      timeMs: atS * 1_000,
      node,
      message,
      fields,
    }))
    // A restart loses the events of the previous process.
    .filter(({ node, timeMs }) => timeMs >= (startedMs.get(node) ?? Infinity))
    .sort((x, y) => x.timeMs - y.timeMs);
  const incident = "b took over from a (term 2)";
  const change = explain({ events, startedMs }).find((it) =>
    it.incident === incident
  );
  return change?.cause ?? "";
}
