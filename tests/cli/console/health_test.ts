/** Tests the health summary in the console's header. */
import assert from "node:assert/strict";
import { summarizeHealth } from "../../../cli/console/ui/health.ts";
import { findProblems } from "../../../cli/commands/monitor/cluster_findings.ts";
import { GetStatusResponseSchema } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { create } from "../../../net/rpc/protobuf.ts";
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const NOW_MS = 1_000_000;
const NO_FINDINGS = { data: [], failure: "" };

/** Returns the status of a healthy node, with some fields replaced. */
function createStatus(fields = {}) {
  return create(GetStatusResponseSchema, {
    diskFreeBytes: 10n ** 10n,
    ...fields,
  });
}

/** Returns a message as the page receives it, with 64-bit integers as strings. */
function toJson(message: unknown) {
  const replace = (_: string, value: unknown) =>
    typeof value === "bigint" ? `${value}` : value;
  return JSON.parse(JSON.stringify(message, replace));
}

/**
 * Returns the summary for a cluster led by node a. A node that is starting is
 * reachable only from the leader.
 */
function healthText(
  others: Record<string, "up" | "starting" | "silent">,
): string {
  const node = (id: string, state: string) => ({
    server: { id },
    status: state === "up" ? toJson(createStatus()) : undefined,
    isUnreachable: state === "silent",
  });
  const silent =
    Object.values(others).filter((state) => state === "silent").length;
  return summarizeHealth({
    nodes: [
      node("a", "up"),
      ...Object.entries(others).map(([id, state]) => node(id, state)),
    ],
    leader: {},
    logs: [{
      appendBlocked: "",
      atRisk: "",
      raft: { isLeader: true, faultToleranceLeft: 1 - silent, replicas: [] },
    } as never],
    failure: "",
    isDenied: false,
    findings: NO_FINDINGS,
  }, NOW_MS).text;
}

Deno.test("summarizeHealth() reports a node as unreachable only if the leader cannot reach it either", () => {
  assert.equal(
    healthText({ b: "starting", c: "starting" }),
    "Waiting for b, c",
  );
  assert.equal(
    healthText({ b: "starting", c: "silent" }),
    "c unreachable; tolerates 0 more failures",
  );
  assert.equal(
    healthText({ b: "up", c: "up" }),
    "All 3 nodes are up; tolerates 1 more failure",
  );
});

Deno.test("summarizeHealth() reports an outage if only nodes without a cluster respond", () => {
  const state = { nodes: [], logs: [], failure: "", findings: NO_FINDINGS };
  assert.match(summarizeHealth(state, NOW_MS).text, /^Connecting/);
  const health = summarizeHealth({ ...state, snapshot: {} }, NOW_MS);
  assert.match(health.text, /^No leader; .* have not joined/);
  assert.equal(health.kind, "bad");
});

const SETTINGS = { backupIntervalMs: 10_000n };

/** The status fields of a node, by the name of their header in the transcript. */
const CASES = {
  "a healthy archive": {
    storage: { settings: SETTINGS, backup: { lagMs: 9_000n } },
  },
  "an archive outage": {
    storage: {
      backup: { lagMs: 12_000n, restorableToMs: 1n, error: "refused" },
    },
  },
  "an archive outage that also stops packing": {
    storage: { error: "refused", backup: { error: "refused" } },
  },
  "a late backup": {
    storage: { settings: SETTINGS, backup: { lagMs: 120_000n } },
  },
  "throttled appends": {
    storage: { throttleBytesPerSecond: 5_000_000n, throttleNode: "b" },
  },
  "a damaged pack": { storage: { damagedPackCount: 1n, damagedPacks: ["p"] } },
  "an overdue erasure": { storage: { erasureDeadlineMs: 970_000n } },
  "a failed readiness check": {
    failedChecks: [{ name: "records_complete", problem: "gap" }],
  },
  "an exhausted memory budget": {
    memoryBudget: { bytes: 500_000_000n, isExhausted: true },
  },
  "a nearly used memory budget": {
    memoryBytes: 460_000_000n,
    memoryBudget: { bytes: 500_000_000n },
  },
  "a saturated event loop": {
    eventLoop: { utilization: 0.97, isSaturated: true },
  },
  "a nearly full disk": { diskFreeBytes: 0n },
};

for (const [name, fields] of Object.entries(CASES)) {
  Deno.test(`summarizeHealth() agrees with proglog status --check on ${name}`, () => {
    const status = createStatus(fields);
    const snapshot = { leader: "a", nodes: [{ name: "a", status }] };
    const isHealthy = findProblems(snapshot as never, NOW_MS).length === 0;
    const node = {
      server: { id: "a" },
      status: toJson(status),
      isUnreachable: false,
    };
    const cluster = {
      nodes: [node],
      leader: {},
      logs: [],
      failure: "",
      findings: NO_FINDINGS,
    };
    const { kind, text } = summarizeHealth(cluster, NOW_MS);
    assert.equal(kind, isHealthy ? "good" : "warn");
    assertText(name, text);
  });
}

Deno.test("summarizeHealth() reports no outage to a user who may not see the status", () => {
  const cluster = {
    nodes: [],
    leader: undefined,
    logs: [],
    failure: "Denied",
    isDenied: true,
  };
  assert.deepEqual(summarizeHealth(cluster, NOW_MS), {
    kind: "",
    text: "No permission to see the health",
  });
});

Deno.test("summarizeHealth() and findProblems() report an urgent credential once, and no other", () => {
  const untilMs = BigInt(NOW_MS + 5 * 86_400_000);
  const status = createStatus({
    expiringCredentials: [
      { kind: "token", id: "a", subject: "shop", untilMs, isUrgent: true },
      { kind: "token", id: "b", subject: "ci", untilMs },
    ],
  });
  const { text } = summarizeHealth({
    nodes: ["a", "b"].map((id) => ({ server: { id }, status: toJson(status) })),
    leader: {},
    logs: [],
    failure: "",
    findings: NO_FINDINGS,
  }, NOW_MS);
  assertText("an expiring token", text);
  const nodes = ["a", "b"].map((name) => ({ name, status }));
  assert.deepEqual(
    findProblems({ leader: "a", nodes }, NOW_MS).map(({ problem }) => problem),
    [text],
  );
});

const LISTENER = { severity: "care", node: "a", problem: "lacks a listener" };
const NO_LEADER = { severity: "down", node: "", problem: "no leader found" };

/** The findings of `proglog status` for a node that reports no problem, and the header. */
const FINDING_CASES = {
  "a problem of a node": {
    findings: { data: [LISTENER], failure: "" },
    expected: { kind: "warn", text: "a: lacks a listener" },
  },
  "an outage": {
    findings: { data: [NO_LEADER, LISTENER], failure: "" },
    expected: { kind: "bad", text: "no leader found; 1 more problem" },
  },
  "a pending check": {
    findings: { data: undefined, failure: "" },
    expected: { kind: "", text: "Checking the nodes…" },
  },
  "a failed check": {
    findings: { data: [], failure: "Timed out" },
    expected: { kind: "warn", text: "Cannot check the nodes. Timed out" },
  },
};

for (const [name, { findings, expected }] of Object.entries(FINDING_CASES)) {
  Deno.test(`summarizeHealth() does not report a healthy cluster after ${name}`, () => {
    const nodes = [{ server: { id: "a" }, status: toJson(createStatus()) }];
    const cluster = { nodes, leader: {}, logs: [], failure: "", findings };
    assert.deepEqual(summarizeHealth(cluster, NOW_MS), expected);
  });
}

Deno.test("summarizeHealth() mentions waiting clients, as the verdict of proglog status does", () => {
  const status = toJson(createStatus({ kafka: { waitCount: 1 } }));
  const nodes = [{ server: { id: "a" }, status }];
  const cluster = { nodes, leader: {}, logs: [], failure: "" };
  const { kind, text } = summarizeHealth(
    { ...cluster, findings: NO_FINDINGS },
    NOW_MS,
  );
  assert.equal(kind, "warn");
  assertText("waiting clients", text);
});

Deno.test("summarizeHealth() does not deny a leader that proglog status has found", () => {
  const problem = "is running and leads, but clients reject its certificate";
  const summarize = (data) =>
    summarizeHealth({
      nodes: [{ server: { id: "a" }, isUnreachable: true }],
      logs: [],
      failure: "",
      findings: { data, failure: "" },
    }, NOW_MS).text;
  assert.equal(
    summarize([{ severity: "care", node: "a", problem }]),
    `a: ${problem}`,
  );
  for (const data of [undefined, [], [NO_LEADER]]) {
    assert.equal(summarize(data), "No leader found; unreachable: a");
  }
});

Deno.test("summarizeHealth() is good only if no queue needs attention", () => {
  const summarize = (data: object[] | undefined, failure = "") =>
    summarizeHealth({
      nodes: [{ server: { id: "a" }, status: toJson(createStatus()) }],
      leader: {},
      logs: [],
      failure: "",
      findings: NO_FINDINGS,
      queues: { data, failure },
    }, NOW_MS);
  const queue = { workers: 1, deadLetters: "0", deleted: "0" };
  assert.equal(summarize([queue, { ...queue, deleted: "3" }]).kind, "good");
  const { kind, text } = summarize([queue, { ...queue, deadLetters: "1" }]);
  assert.equal(kind, "warn");
  assertText("a queue with dead jobs", text);
  assert.equal(summarize([queue], "Timed out").kind, "warn");
  assert.equal(summarize(undefined).kind, "");
});
