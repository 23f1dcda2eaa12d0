// Tests of the merged event timeline of `proglog doctor history`.

import assert from "node:assert/strict";
import { describeCoverage } from "../../../../cli/commands/monitor/explain.ts";
import {
  readTimeline,
  replaceIdsWithNames,
} from "../../../../cli/commands/monitor/timeline.ts";
import { takeClusterSnapshot } from "../../../../cli/shared/cluster_snapshot.ts";
import { TestCluster } from "../../support/cluster.ts";
import { openTranscript } from "../../../support/texts.ts";
import { maskVarying } from "../../../support/transcript_text.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("replaceIdsWithNames() replaces node IDs with names, except in ID fields", () => {
  const fields = { leader: "3f78", leader_id: "3f78", term: 2, peer: "x" };
  const names = new Map([["3f78", "node-1"]]);
  assert.deepEqual(replaceIdsWithNames(fields, names), {
    ...fields,
    leader: "node-1",
  });
});

Deno.test("replaceIdsWithNames() replaces a former name that is logged with its ID", () => {
  const fields = { leader: "restored", leader_id: "3f78" };
  assert.deepEqual(replaceIdsWithNames(fields, new Map([["3f78", "a"]])), {
    leader: "a",
    leader_id: "3f78",
  });
  assert.deepEqual(replaceIdsWithNames(fields, new Map()), fields);
});

Deno.test("describeCoverage() names the nodes whose requests may be missing", () => {
  const events = [[0, "a"], [1_000, "b"], [60_000, "c"]].map((
    [timeMs, node],
  ) => ({ timeMs, node, message: "ready", fields: {} }));
  const describe = (nodes: string[], fromMs: number) =>
    describeCoverage(events, { nodes, fromMs });
  assert.equal(describe(["a", "b"], 2_000), undefined);
  assert.equal(describe(["a", "b", "c"], 70_000), undefined);
  assert.doesNotMatch(describe(["a", "b"], -1), /may be missing/);
  assertText(
    "requests that may be missing",
    maskVarying(describe(["a", "b", "c", "d"], 2_000)),
  );
  assertText(
    "a history that starts later than requested",
    maskVarying(describe(["a", "b", "c"], -1)),
  );
});

Deno.test("readTimeline() dates the start of a process independently of the age of the snapshot", async () => {
  await using cluster = await TestCluster.start();
  const options = { addrs: [cluster.address], timeoutMs: 10_000 };
  const snapshot = await takeClusterSnapshot(options);
  const [{ name, status }] = snapshot.nodes;
  const startedMs = Number(status.nowMs - status.uptimeMs);
  // This is the uptime that a snapshot from 30 s earlier would have.
  status.uptimeMs -= 30_000n;
  const timeline = await readTimeline(snapshot, options);
  assert.ok(timeline.startedMs.get(name) < startedMs + 15_000);
});
