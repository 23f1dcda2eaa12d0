/** Tests of the `proglog cluster top` screen, rendered from synthetic samples. */
import assert from "node:assert/strict";
import type { NodeSnapshot } from "../../../../cli/shared/cluster_snapshot.ts";
import type { Sample } from "../../../../cli/commands/monitor/top_sample.ts";
import {
  renderTop,
  sparkline,
  type TopView,
} from "../../../../cli/commands/monitor/top_view.ts";
import { ORIGIN_LABEL } from "../../../../core/cluster/logs/restore_origin.ts";
import type { LogInfo } from "../../../../net/client/mod.ts";
import { toCursorName } from "../../../../net/group_cursor_names.ts";
import { create } from "../../../../net/rpc/protobuf.ts";
import { GetStatusResponseSchema } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { computeActivity } from "../../../../cli/commands/monitor/top_sample.ts";
import { estimateQuantile } from "../../../../core/collections/quantile.ts";

const SECOND_MS = 1_000;

function node(name: string, syncs: readonly number[] | "dead"): NodeSnapshot {
  return {
    name,
    id: name,
    address: "10.0.0.1:8400",
    role: name === "log1" ? "leader" : "voter",
    state: syncs === "dead" ? "failed" : "alive",
    sinceMs: 20 * SECOND_MS,
    progress: undefined,
    status: syncs === "dead" ? undefined : create(GetStatusResponseSchema, {
      nodeName: name,
      diskFreeBytes: 80_000_000_000n,
      logs: [{
        measures: {
          syncs: { boundsMs: [0.1, 0.2], counts: syncs.map(BigInt) },
        },
      }],
    }),
  };
}

function log(name: string, nextOffset: number, sizeBytes: number): LogInfo {
  return {
    name,
    id: name.length,
    lowestOffset: 0,
    nextOffset,
    sizeBytes,
    appendedMs: undefined,
    createdMs: undefined,
    createdBy: "",
    labels: {},
    retentionBytes: "default",
    retentionMs: "default",
  };
}

function sample(
  atMs: number,
  nodes: readonly NodeSnapshot[],
  logs: readonly LogInfo[],
): Sample {
  const snapshot = {
    clusterId: "c0ffee",
    log: undefined,
    logs: [],
    leader: "log1",
  };
  return {
    atMs,
    snapshot: { ...snapshot, nodes },
    logs,
    cursors: [],
    queues: [],
  };
}

const VIEW: TopView = {
  previous: sample(
    0,
    [node("log1", [0, 0, 0]), node("log2", "dead")],
    [log("a", 10, 900), log("bb", 10, 100)],
  ),
  current: sample(
    2 * SECOND_MS,
    [node("log1", [50, 50, 0]), node("log2", "dead")],
    [
      log("a", 10, 900),
      log("bb", 3_010, 100),
    ],
  ),
  history: [0, 1_500],
  order: "rate",
  nowMs: 0,
};

function render(view: TopView, size = { columns: 80, rows: 24 }): string {
  return renderTop(view, size).map(({ text }) => text).join("\n");
}

Deno.test("renderTop() shows rates and sync latency, and marks a failed node in red", () => {
  const text = render(VIEW);
  assert.match(text, /^in 1,500\/s/m);
  assert.match(text, /^log1 +leader +- +0\.1ms +0\.2ms/m);
  assert.match(text, /^log2 +voter +UNREACHABLE/m);
  const dead = renderTop(VIEW, { columns: 80, rows: 24 })
    .find(({ text }) => text.startsWith("log2"));
  assert.equal(dead?.color, "red");
});

Deno.test("renderTop() sorts logs in the selected order and fits the screen", () => {
  assert.match(render(VIEW), /\nbb +0 +1,500 .*\na /);
  assert.match(render({ ...VIEW, order: "size" }), /\na .*\nbb /);
  const logs = Array.from({ length: 500 }, (_, n) => log(`log-${n}`, n, n));
  const many = { ...VIEW, current: { ...VIEW.current, logs } };
  const lines = renderTop(many, { columns: 80, rows: 24 });
  assert.ok(lines.length <= 24, `${lines.length} lines`);
  assert.match(render(many), /LAST RECORD +\(4\d\d more\)/);
});

Deno.test("renderTop() keeps names and problems visible at 40 columns", () => {
  const text = render(VIEW, { columns: 40, rows: 24 });
  const lines = text.split("\n").map((line) => line.trimEnd());
  assert.deepEqual(lines.filter((line) => line.length > 40), []);
  assert.match(text, /log1 leads/);
  assert.match(text, /^log2 +voter +UNREACHABLE/m);
  assert.match(text, /^bb +0 +1,500/m);
});

Deno.test("sparkline() shows the newest values, scaled to the largest", () => {
  assert.equal(sparkline([9, 0, 4, 8], 3), "▁▅█");
  assert.equal(sparkline([], 10), "");
});

Deno.test("computeActivity() interpolates percentiles within a bucket, as the console does", () => {
  const before = sample(0, [node("log1", [0, 0, 0])], []);
  const leader = node("log1", [0, 100, 0]);
  const { syncs } = computeActivity(
    leader,
    sample(SECOND_MS, [leader], []),
    before,
  )!;
  const buckets = { bounds: [0.1, 0.2], counts: [0, 100, 0] };
  assert.equal(syncs.p50Ms?.toFixed(3), "0.150");
  assert.equal(syncs.p99Ms, estimateQuantile(buckets, 0.99));
});

Deno.test("computeActivity() reports no latency across a restart of the node", () => {
  const before = sample(0, [node("log1", [100, 0, 0])], []);
  const leader = node("log1", [0, 1, 0]);
  const { syncs } = computeActivity(
    leader,
    sample(SECOND_MS, [leader], []),
    before,
  )!;
  assert.deepEqual(syncs, { p50Ms: undefined, p99Ms: undefined });
});

Deno.test("renderTop() keeps a failed node when it omits nodes, and counts the others", () => {
  const nodes = Array.from(
    { length: 11 },
    (_, n) => node(`log${n + 1}`, n === 10 ? "dead" : [0, 0, 0]),
  );
  const text = render({ ...VIEW, current: sample(2 * SECOND_MS, nodes, []) });
  assert.match(text, /^log11 +voter +UNREACHABLE/m);
  assert.match(text, /\(2 more\)/);
});

Deno.test("renderTop() shows the age of a record by the nodes' time if the local clock is wrong", () => {
  const timeMs = 1_000_000 * SECOND_MS;
  const nodes = ["log1", "log2"].map((name) => node(name, [0, 0, 0]));
  for (const { status } of nodes) status.nowMs = BigInt(timeMs);
  const logs = [{ ...log("orders", 1, 1), appendedMs: timeMs - 7 * SECOND_MS }];
  const view = {
    ...VIEW,
    current: sample(0, nodes, logs),
    previous: undefined,
    nowMs: 2 * timeMs,
  };
  const lines = renderTop(view, { columns: 120, rows: 40 });
  assert.ok(lines.some(({ text }) => /orders.* 7 s ago/.test(text)));
});

Deno.test("renderTop() lists a wiped node once", () => {
  const current = sample(
    0,
    [node("log1", [0, 0, 0]), node("log2", "dead"), {
      ...node("log2", [0, 0, 0]),
      id: "new",
      role: "joining",
    }],
    [],
  );
  const rows = render({ ...VIEW, current }).match(/^log2 +\w+/gm);
  assert.deepEqual(rows?.map((row) => row.split(/ +/)[1]), ["joining"]);
});

Deno.test("renderTop() shows no downtime that is unknown or less than a second", () => {
  const renderRow = (state: string, sinceMs: number): string => {
    const nodes = [node("log1", [0, 0, 0]), {
      ...node("log2", "dead"),
      state,
      sinceMs,
    }];
    return render({ ...VIEW, current: sample(2 * SECOND_MS, nodes, []) })
      .match(/^log2 +voter.*/m)[0].trimEnd();
  };
  assert.match(renderRow("failed", 500), /UNREACHABLE$/);
  assert.match(renderRow("alive", 60_000), /UNREACHABLE$/);
  assert.match(renderRow("failed", 5_000), /UNREACHABLE +5 s$/);
});

Deno.test("renderTop() counts the workers of a queue, and does not call a group unused", () => {
  const cursors = [
    { cursor: "workers", holder: "workers" },
    { cursor: toCursorName("billing") },
    { cursor: "audit" },
  ].map((it) => ({ ...it, log: "a", lagRecords: 0, lagMs: 0 }));
  const queues = [{ log: "a", queue: "workers", workers: 0 }];
  const current = { ...VIEW.current, cursors, queues };
  const text = render({ ...VIEW, current });
  assert.match(text, /^queue a .* 0 workers$/m);
  assert.match(text, /^group billing .* its members, if any$/m);
  assert.match(text, /^audit .* nobody$/m);
});

Deno.test("renderTop() shows the records of a log with gaps as an upper bound", () => {
  const logs = [{ ...log("a", 5_000, 900), compact: true }, log("bb", 7, 100)];
  const text = render({ ...VIEW, current: { ...VIEW.current, logs } });
  assert.match(text, /^a .* <= 5,000 /m);
  assert.doesNotMatch(text, /^bb .*<=/m);
});

Deno.test("renderTop() labels the time of a restored last record", () => {
  const restored = { labels: { [ORIGIN_LABEL]: "- 2" }, appendedMs: 6_000 };
  const current = sample(
    0,
    [],
    [
      { ...log("old", 2, 100), ...restored },
      { ...log("used", 3, 100), ...restored },
    ],
  );
  const text = render({ ...VIEW, current, nowMs: 9_000 });
  assert.match(text, /^old .* restored 3 s ago$/m);
  assert.match(text, /^used .*B +3 s ago$/m);
});
