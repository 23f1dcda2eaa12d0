/** Tests that the spans of a traced entry always end. */
import assert from "node:assert/strict";
import { logIndex } from "../../../../core/ids.ts";
import type { RaftStatus } from "../../../../core/raft/status.ts";
import type { Trace } from "../../../../core/trace.ts";
import { EntryTraces } from "../../../../core/replica/proposals/entry_traces.ts";

/** Returns a fake trace that records each ended span as "name: status". */
function tracer(ended: string[]): Trace {
  const span = (name: string): Trace => {
    let hasEnded = false;
    return {
      traceparent: name,
      begin: (step) => span(step),
      annotate: () => undefined,
      end: (failure = "done") => {
        if (!hasEnded) ended.push(`${name}: ${failure}`);
        hasEnded = true;
      },
    };
  };
  return span("request");
}

function withEntry() {
  const clock = { nowMs: 100, monotonicMs: () => clock.nowMs, wallMs: () => 0 };
  const ended: string[] = [];
  const traces = new EntryTraces(clock);
  const request = tracer(ended);
  const traced = [{ request, queue: request.begin("queue") }];
  const index = logIndex(7);
  traces.startTracing({ index, proposedMs: 100, traced, recordCount: 1 });
  /** Reports the status of a leader whose follower lacks the entry. */
  const poll = (change: Partial<RaftStatus> = {}) =>
    traces.update(
      {
        status: {
          role: "leader",
          durableIndex: index,
          configuration: { members: [] },
          peers: [{ id: "b", matchIndex: logIndex(3) }],
          ...change,
        } as unknown as RaftStatus,
      },
      { lastSyncStartedAtMs: 101 },
    );
  return { clock, ended, traces, index, poll };
}

Deno.test("EntryTraces stops tracing an entry after a timeout if a follower is down", () => {
  const { clock, ended, traces, index, poll } = withEntry();
  poll();
  assert.equal(traces.traceApply(index, () => 5), 5);
  poll();
  assert.deepEqual(ended, [
    "queue: done",
    "fsync: done",
    "apply: done",
    "entry: done",
  ]);
  assert.equal(traces.isTracing, true);
  clock.nowMs += 10_001;
  poll();
  assert.equal(ended.at(-1), "replicate: not completed within 10000 ms");
  assert.equal(traces.isTracing, false);
});

Deno.test("EntryTraces ends all spans when the node loses leadership", () => {
  const { ended, traces, poll } = withEntry();
  poll();
  poll({ role: "follower" });
  const reason = "this node is no longer the leader";
  assert.deepEqual(ended.slice(-2), [
    `replicate: ${reason}`,
    `entry: ${reason}`,
  ]);
  assert.equal(traces.isTracing, false);
});
