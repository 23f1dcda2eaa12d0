/** Tests that wrong clocks and access to the archive change the verdict. */
import assert from "node:assert/strict";
import {
  evaluateHealth,
  isReady,
  isTestingArchive,
} from "../../../../cli/commands/monitor/health.ts";
import {
  describeAbsentVoters,
  describeOvercount,
  describeUnfitSuccessors,
} from "../../../../cli/commands/cluster/successors.ts";
import { findProblems } from "../../../../cli/commands/monitor/cluster_findings.ts";
import {
  countSpareVoters,
  findFullFollowers,
  hasFullDisk,
} from "../../../../cli/shared/node_problems.ts";
import { formatFullFollowers } from "../../../../core/text/full_disks.ts";
import {
  describeEstimatedLags,
  formatHeadlines,
  formatVerdict,
} from "../../../../cli/commands/monitor/status.ts";
import { formatNodeStatus } from "../../../../cli/commands/monitor/node_status.ts";
import { findReachableNode } from "../../../../cli/shared/cluster_snapshot.ts";
import { summarizeHealth } from "../../../../cli/console/ui/health.ts";
import { DAY_MS, HOUR_MS } from "../../../../core/timing/time.ts";
import {
  GetStatusResponseSchema,
  ReplicaStatusSchema,
} from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { create } from "../../../../net/rpc/protobuf.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const NOW_MS = 1_000 * DAY_MS;
/** An empty result of the server's check, so that only the page's own checks are tested. */
const NO_FINDINGS = { data: [], failure: "" };

/** Returns the findings and the console's header for nodes a, b and c, of which a leads. */
function judge(...fields: object[]) {
  const nodes = fields.map((fields, n) => {
    const name = "abc"[n];
    const status = create(GetStatusResponseSchema, {
      nodeName: name,
      diskFreeBytes: 10n ** 12n,
      ...fields,
    });
    return { name, server: { id: name }, role: "voter", status };
  });
  const cluster = {
    nodes,
    leader: "a",
    logs: [],
    failure: "",
    findings: NO_FINDINGS,
  } as never;
  return {
    cluster,
    findings: findProblems(cluster, NOW_MS),
    header: summarizeHealth(cluster, NOW_MS),
  };
}

function clock(aheadMs: number, jumpMs = 0): object {
  return {
    nowMs: BigInt(NOW_MS + aheadMs),
    storage: { clockJumpMs: BigInt(jumpMs) },
  };
}

const CLOCK_CASES: [string, object[], string[]][] = [
  ["a single node that has jumped", [clock(DAY_MS, DAY_MS)], ["a"]],
  ["a restart after an outage", [clock(0, DAY_MS)], []],
  ["a wrong local clock", [clock(HOUR_MS), clock(HOUR_MS)], []],
  ["slow responses", [clock(-9_000), clock(0)], []],
  ["a follower that is behind", [clock(0), clock(-HOUR_MS), clock(0)], ["b"]],
  ["one of two nodes", [clock(-HOUR_MS), clock(0)], ["a"]],
  [
    "a command on the machine with the wrong clock",
    [clock(0, DAY_MS), clock(-DAY_MS), clock(-DAY_MS)],
    ["a"],
  ],
  [
    "a majority that has jumped",
    [clock(DAY_MS, DAY_MS), clock(DAY_MS, DAY_MS), clock(0)],
    ["a", "b"],
  ],
  ["a node that reports no time", [clock(0), {}], []],
];

for (const [name, nodes, expected] of CLOCK_CASES) {
  Deno.test(`findProblems() and summarizeHealth() judge the clocks: ${name}`, () => {
    const { findings, header } = judge(...nodes);
    assert.deepEqual(findings.map(({ node }) => node), expected);
    assert.equal(header.kind, expected.length === 0 ? "good" : "warn");
  });
}

Deno.test("findProblems() lists a wrong clock first, without the expiries that it causes", () => {
  const { findings, header } = judge(
    { ...clock(0), diskFreeBytes: 1n },
    {
      ...clock(45 * DAY_MS),
      expiringCredentials: [{ subject: "app", kind: "token", isUrgent: true }],
    },
  );
  assert.deepEqual(findings.map(({ node }) => node), ["b", "a"]);
  assert.match(header.text, /^b: its clock is 45 d.* ahead.*; 1 more problem$/);
});

Deno.test("findProblems() reports a full disk once, with a remedy for what fills it", () => {
  const judgeFull = (segmentBytes: bigint) =>
    judge({
      diskFreeBytes: 1n,
      failedChecks: [{
        name: "disk_writable",
        problem: "Cannot append: the disk is full",
      }],
      storage: { segmentBytes },
    }).findings.filter(({ node }) => node === "a");
  const [foreign, ...others] = judgeFull(1_000n);
  assert.deepEqual(others, []);
  assertText("a full disk", foreign.problem);
  assert.match(foreign.remedy, /1.0 kB.* other files/);
  assert.match(judgeFull(10n ** 10n)[0].remedy, /10.0 GB.*topics trim/);
});

Deno.test("a leader with space is not blamed for the full disks of its followers", () => {
  const rejecting = (problem: string, diskFreeBytes: bigint) => ({
    diskFreeBytes,
    failedChecks: [{ name: "disk_writable", problem }],
  });
  const full = rejecting("Cannot append: the disk is full", 0n);
  const reason = formatFullFollowers(["b", "c"]);
  const leader = rejecting(`Cannot append: ${reason}`, 5n * 10n ** 8n);
  const { cluster, findings } = judge(leader, full, full);
  assert.equal(hasFullDisk(leader), false);
  assert.equal(findFullFollowers(leader), "b, c");
  assert.deepEqual(findings.map(({ node }) => node), ["b", "c", "a", "a"]);
  assert.match(findings[2].remedy, /^Appends resume automatically/);
  assertText(
    "a successor with a full disk",
    describeUnfitSuccessors(cluster, "b", NOW_MS),
  );
});

Deno.test("findProblems() reports the lack of a leader once", () => {
  const { cluster } = judge({
    failedChecks: [
      { name: "leader_known", problem: "no leader" },
      { name: "caught_up", problem: "no read has succeeded" },
    ],
  });
  const findings = findProblems({ ...cluster, leader: undefined }, NOW_MS);
  assert.deepEqual(findings.map(({ severity }) => severity), ["down"]);
  assert.equal(findProblems(cluster, NOW_MS).length, 2);
});

const FULL = { failedChecks: [{ name: "disk_writable", problem: "" }] };
const DRAINED = { failedChecks: [{ name: "not_draining", problem: "" }] };

/** Returns a cluster whose leader counts all three voters. An undefined node is silent. */
function createCluster(...fields: (object | undefined)[]) {
  const raft = { isLeader: true, faultToleranceLeft: 1 };
  const { nodes } = judge(
    { ...fields[0], logs: [{ raft }] },
    { ...fields[1] },
    { ...fields[2] },
  ).cluster;
  nodes[0].role = "leader";
  for (const [n, node] of nodes.entries()) {
    if (fields[n] === undefined) node.status = undefined;
  }
  const { logs } = nodes[0].status;
  return {
    nodes,
    leader: "a",
    logs,
    log: logs[0],
    failure: "",
    findings: NO_FINDINGS,
  } as never;
}

const TOLERANCE_CASES: [string, (object | undefined)[], number][] = [
  ["no problem", [{}, {}, {}], 1],
  ["a full follower", [{}, FULL, {}], 0],
  ["a drained follower", [{}, DRAINED, {}], 1],
  ["two drained followers", [{}, DRAINED, DRAINED], 1],
  ["a drained leader and a drained follower", [DRAINED, DRAINED, {}], 1],
  ["a follower that has just crashed", [{}, undefined, {}], 0],
];

for (const [name, fields, expected] of TOLERANCE_CASES) {
  Deno.test(`no view overstates the tolerated failures: ${name}`, () => {
    const cluster = createCluster(...fields);
    const text = [
      formatHeadlines(cluster)[1].text,
      ...formatNodeStatus(cluster.nodes[0].status, cluster.nodes),
      summarizeHealth(cluster, NOW_MS).text,
    ].join("\n");
    const counts = text.match(/(?<=tolerates )\d+/g).map(Number);
    assert.deepEqual(new Set(counts), new Set([expected]), text);
  });
}

for (const isLagEstimated of [true, false]) {
  Deno.test(`status marks ${isLagEstimated ? "an estimated" : "no exact"} lag`, () => {
    const replica = {
      name: "b",
      isHeard: true,
      lagRecords: 9n,
      isLagEstimated,
    };
    const cluster = createCluster({}, {}, {});
    const progress = create(ReplicaStatusSchema, replica);
    cluster.nodes[1].progress = progress;
    cluster.log.raft.replicas = [progress];
    const text = formatNodeStatus(cluster.nodes[0].status, cluster.nodes).join(
      "\n",
    );
    assert.equal(text.includes("about 9 records"), isLagEstimated, text);
    assert.deepEqual(
      describeEstimatedLags(cluster.nodes),
      isLagEstimated ? ["the lag of b is an estimate"] : [],
    );
  });
}

const FOLLOWER = {
  storage: { archive: { url: "file:///mnt/a" }, accessError: "read-only" },
};

Deno.test("findProblems() names a follower that cannot use the archive, and the unit's setting", () => {
  const { findings: [finding], header } = judge({}, FOLLOWER);
  assert.equal(finding.node, "b");
  assert.match(finding.problem, /^cannot use the archive.*: read-only$/);
  assert.match(finding.remedy, /ReadWritePaths=\/mnt\/a/);
  assert.match(header.text, /^b: cannot use the archive/);
});

Deno.test("findProblems() reports an outage of the archive once", () => {
  const leader = { storage: { backup: { error: "timed out" } } };
  const { findings, header } = judge(leader, FOLLOWER, FOLLOWER);
  assert.deepEqual(findings.map(({ node }) => node), ["a"]);
  assert.equal(header.text, "a: cannot use the archive");
  assert.match(findings[0].problem, /timed out \(also failing on b, c\)/);
});

Deno.test("findProblems() names the owner of the files if the leader may not access them", () => {
  const archive = { url: "file:///mnt/a" };
  const backup = { error: 'Cannot list "x/owner/": permission denied' };
  const { findings } = judge({ storage: { archive, backup } });
  assert.match(findings[0].remedy, /files in \/mnt\/a to the agent's user/);
});

Deno.test("summarizeHealth() warns about a stuck queue", () => {
  const nodes = [{ server: { id: "a" } }];
  const cluster = {
    nodes,
    leader: "a",
    logs: [],
    failure: "",
    stuckQueues: ["stuck"],
  };
  assert.deepEqual(summarizeHealth(cluster as never, NOW_MS), {
    kind: "warn",
    text: "stuck",
  });
});

const WAIT_CASES: [name: string, follower: object, expected: boolean][] = [
  ["cannot use the archive", FOLLOWER, false],
  ["has a wrong clock", clock(DAY_MS, DAY_MS), false],
  ["throttles appends", { storage: { throttleBytesPerSecond: 1n } }, true],
  ["restores a topic", { restoringLogs: ["t"], restoringLogCount: 1 }, true],
];

for (const [name, follower, expected] of WAIT_CASES) {
  Deno.test(`isReady() is ${expected} if a follower ${name}`, () => {
    const { findings } = judge(clock(0), follower);
    assert.equal(findings.length, 1);
    assert.equal(isReady({ status: "care", findings }), expected);
  });
}

Deno.test("isTestingArchive() is true only for a follower with an archive that has just started", () => {
  const storage = { archive: { url: "file:///mnt/a" } };
  const nodes = [
    { role: "voter", status: { storage, uptimeMs: 9_000n } },
    { role: "voter", status: { storage, uptimeMs: 15_000n } },
    { role: "voter", status: { storage: {}, uptimeMs: 0n } },
    { role: "leader", status: { storage, uptimeMs: 0n } },
  ];
  assert.deepEqual(nodes.map(isTestingArchive), [true, false, false, false]);
});

Deno.test("findProblems() rounds the error of a clock to the nearest unit", () => {
  for (const aheadMs of [45 * DAY_MS - 20, -45 * DAY_MS + 20]) {
    const { findings } = judge(clock(0), clock(aheadMs), clock(0));
    assert.match(findings[0].problem, /^its clock is 45 d /);
  }
});

Deno.test("findProblems() qualifies the age of a transaction that a wrong clock has measured", () => {
  const oldestTransaction = { id: "import", ageMs: BigInt(DAY_MS) };
  const describe = (leader: object, follower: object): string =>
    judge({ ...leader, oldestTransaction }, follower, clock(0)).findings
      .find(({ transaction }) => transaction === "import")!.problem;
  assert.match(describe(clock(DAY_MS), clock(0)), /for 24 h.*age may be wrong/);
  assert.doesNotMatch(describe(clock(0), clock(DAY_MS)), /may be wrong/);
});

Deno.test("a drain warns of the other nodes that would do harm as the leader", () => {
  const { cluster } = judge(clock(0), FOLLOWER, clock(DAY_MS, DAY_MS));
  const warnings = describeUnfitSuccessors(cluster, "a", NOW_MS);
  assert.equal(warnings.length, 2);
  assert.match(warnings[0], /^b .* cannot use the archive/);
  assert.match(warnings[1], /^c .* its clock is 24 h ahead/);
  assert.equal(describeUnfitSuccessors(cluster, "b", NOW_MS).length, 1);
});

Deno.test("a drain warns of the other nodes that are drained or do not respond", () => {
  const nodes = [
    { name: "a", role: "leader", status: { failedChecks: [] } },
    { name: "b", role: "voter", status: undefined },
    {
      name: "c",
      role: "voter",
      status: { failedChecks: [{ name: "not_draining" }] },
    },
    { name: "d", role: "learner", status: undefined },
  ];
  assertText("absent voters", describeAbsentVoters({ nodes }, "a"));
  assert.equal(describeAbsentVoters({ nodes }, "c").length, 1);
});

Deno.test("formatHeadlines() does not count a voter as up that has not responded", () => {
  const { nodes: [a, b, c] } = judge({}, {}, {}).cluster;
  const formatVoters = (last: object, faultToleranceLeft: number) =>
    formatHeadlines(
      {
        nodes: [a, b, last],
        leader: "a",
        log: { raft: { faultToleranceLeft } },
      } as never,
    )[1].text;
  const silent = { ...c, status: undefined };
  assertText("the headline of a healthy cluster", formatVoters(c, 1));
  assert.equal(formatVoters(silent, 1), "2 of 3 voters reachable");
  assert.match(formatVoters(silent, 0), /^2 of 3 voters up, tolerates/);
});

Deno.test("status does not speak for the voters on the other side of a partition", () => {
  const { nodes: [a, b, c] } = judge({}, {}, {}).cluster;
  const nodes = [a, { ...b, status: undefined }, { ...c, status: undefined }];
  const snapshot = { nodes, logs: [] } as never;
  const findings = findProblems(snapshot, NOW_MS);
  assert.match(
    formatVerdict({ snapshot, findings } as never).text,
    /^down: no leader is reachable; /,
  );
  assertText(
    "the headline without a leader",
    formatHeadlines(snapshot)[1].text,
  );
  assert.match(findings[0].problem, /^no leader found: 1 of 3/);
  assert.match(evaluateHealth(snapshot, []).summary, /; no leader found$/);
  assert.match(
    summarizeHealth(
      { nodes, failure: "", findings: NO_FINDINGS } as never,
      NOW_MS,
    ).text,
    /^No leader found/,
  );
});

Deno.test("a reinstalled node is not taken for its predecessor of the same name", async (t) => {
  const failedChecks = [{ name: "disk_writable", problem: "the disk is full" }];
  const { cluster: { nodes: [a] }, findings } = judge({ failedChecks });
  const nodes = [
    { ...a, id: "old", status: undefined },
    { ...a, id: "new", role: "leader" },
  ];
  const snapshot = { nodes, leader: "a" } as never;
  await t.step("findReachableNode()", () => {
    assert.equal(findReachableNode(snapshot, "a").id, "new");
    assert.throws(() => findReachableNode(snapshot, "old"), {
      code: "unavailable",
    });
  });
  await t.step("formatVerdict()", () => {
    assert.match(
      formatVerdict({ snapshot, findings } as never).text,
      /writes fail/,
    );
  });
});

Deno.test("findProblems() and summarizeHealth() judge deadlines by the nodes' time if the local clock is wrong", () => {
  const aheadMs = -45 * DAY_MS;
  const createNode = (daysLeft: number) => ({
    nowMs: BigInt(NOW_MS + aheadMs),
    tls: true,
    certificateEndsMs: BigInt(NOW_MS + aheadMs + daysLeft * DAY_MS),
    storage: { erasureDeadlineMs: BigInt(NOW_MS + aheadMs + DAY_MS) },
  });
  const { findings, header } = judge(createNode(60), createNode(10));
  assertText("an expiring certificate", findings.map(({ problem }) => problem));
  assertText("the header for an expiring certificate", header.text);
  // One node does not outvote the local clock.
  assert.match(judge(createNode(60)).findings[0].problem, /in 15 days$/);
});

Deno.test("evaluateHealth() says that writes fail if the leader rejects them", () => {
  const summarize = (...fields: object[]) =>
    evaluateHealth(createCluster(...fields), []).summary;
  assert.match(summarize({}, FULL, {}), /; a leads$/);
  assert.match(
    summarize(FULL, FULL, FULL),
    /; a leads; writes fail.* full on a, b, c$/,
  );
});

Deno.test("findProblems() does not say that the access rules of a new process have expired", () => {
  const problem =
    "no leader has confirmed this node's access rules since it started";
  const { findings } = judge({
    failedChecks: [{ name: "access_current", problem }],
  });
  assert.doesNotMatch(findings[0].problem, /expired/);
});

const STOPPED_CASES = [
  ["This node has stopped serving: its data directory was copied", "is fenced"],
  ["The agent is stopping", "is stopping"],
  ["The log on this node has failed: EIO", "has a failed log"],
];

for (const [problem, reason] of STOPPED_CASES) {
  Deno.test(`evaluateHealth() does not blame a full disk for a node that ${reason}`, () => {
    const stopped = { failedChecks: [{ name: "disk_writable", problem }] };
    const summarize = (...fields: object[]) =>
      evaluateHealth(createCluster(...fields), []).summary.split("; ").at(-1);
    assert.equal(hasFullDisk(stopped), false);
    assert.equal(
      summarize(stopped, FULL, {}),
      `writes fail, because the leader a ${reason}`,
    );
    assertText(
      "writes that fail on full disks",
      summarize(FULL, stopped, FULL),
    );
    assert.equal(countSpareVoters(createCluster({}, stopped, {}).nodes), 0);
  });
}

Deno.test("findProblems() does not blame a node for a CA that this machine may lack", () => {
  const { cluster } = judge({}, {}, {});
  const [a, b, c] = cluster.nodes;
  const certificateError = { kind: "server_untrusted", message: "unknown CA" };
  const nodes = [a, b, { ...c, status: undefined, certificateError }];
  const { remedy } = findProblems({ ...cluster, nodes }, NOW_MS)
    .find(({ node }) => node === "c")!;
  assert.match(remedy, /ca\.pem to this machine.* Otherwise/);
});

Deno.test("describeOvercount() warns if a plan counts a voter that does not respond", () => {
  const nodes = [
    { name: "a", status: { failedChecks: [] } },
    { name: "b" },
    { name: "c", status: { failedChecks: [] } },
  ];
  const describe = (reachable: number) =>
    describeOvercount(
      { nodes },
      {
        voters: {
          before: { voters: ["a", "b", "c"], reachable, quorum: 2 },
          after: { voters: ["a", "b", "c"], quorum: 2 },
        },
      },
      "c",
    );
  assert.match(
    describe(3),
    /^b .* stopping c .*majority$/,
  );
  assert.equal(describe(2), undefined);
});

Deno.test("formatVerdict() does not present its count as complete if a queue has a problem", () => {
  const format = (deadLetters: number): string =>
    formatVerdict({
      snapshot: { leader: "a", nodes: [], logs: [] },
      findings: [{ severity: "care" }],
      queues: [{ log: "mail", queue: "workers", deleted: 0, deadLetters }],
    } as never).text;
  assert.match(format(0), /^needs attention: 1 problem;/);
  assert.match(format(3), /^needs attention: at least 1 problem;/);
});
