/** Tests the findings about nodes that have lost or saved entries. */
import assert from "node:assert/strict";
import { findProblems } from "../../../../cli/commands/monitor/cluster_findings.ts";
import { formatHeadlines } from "../../../../cli/commands/monitor/status.ts";
import { GetStatusResponseSchema } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { create } from "../../../../net/rpc/protobuf.ts";

function findInNode(log: object, leader: string | undefined) {
  const status = create(GetStatusResponseSchema, {
    dataDirectory: "/srv/my data",
    diskFreeBytes: 10n ** 12n,
    logs: [log],
  });
  const nodes = [{ name: "n1", role: "voter", status }];
  return findProblems({ nodes, leader } as never, 0)
    .filter(({ node }) => node === "n1");
}
import { countToleratedFailures } from "../../../../cli/shared/cluster_snapshot.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("findProblems() reports discarded entries with the command that prints them", () => {
  assert.deepEqual(findInNode({}, "n1"), []);
  const discarded = { entryCount: 1n, recordCount: 2n };
  const [finding] = findInNode({ discarded }, "n1");
  assert.match(finding!.problem, /^saved 2 records in 1 entry/);
  assert.match(finding!.remedy, /`proglog repair discarded '\/srv\/my data'`/);
  assert.match(finding!.remedy, /--delete/);
});

Deno.test("findProblems() reports a doubtful node only while there is no leader", () => {
  const log = { raft: { isDoubtful: true } };
  assert.deepEqual(findInNode(log, "n2"), []);
  assert.match(findInNode(log, undefined)[0]!.problem, /only if all voters/);
});

Deno.test("findProblems() offers to remove an unreachable node only if there is a leader", () => {
  const nodes = [{ name: "n1", role: "voter" }];
  const findRemedy = (leader: string | undefined) =>
    findProblems({ nodes, leader } as never, 0).at(-1)!.remedy;
  assert.match(findRemedy("n2"), /`proglog cluster remove n1`/);
  assertText(
    "the remedy for an unreachable node without a leader",
    findRemedy(undefined),
  );
});

Deno.test("findProblems() names the certificate of a running node, and does not advise a recovery", () => {
  const certificateError = {
    message: "the certificate has expired",
    kind: "server_certificate",
  };
  const nodes = [{ name: "n1", role: "voter", certificateError }];
  for (
    const [unreachableLeader, severity] of [["n1", "care"], [undefined, "down"]]
  ) {
    const findings = findProblems({ nodes, unreachableLeader } as never, 0);
    assert.equal(findings[0].severity, severity);
    assert.match(findings.at(-1).problem, /^is running.*has expired/);
    for (const { remedy } of findings) {
      assert.doesNotMatch(remedy, /Start |repair recover|--host/);
    }
  }
});

Deno.test("findProblems() names the CA file of a node that rejects this client", () => {
  const nodes = [{
    name: "n1",
    role: "voter",
    state: "alive",
    closesHandshake: true,
  }];
  const findings = findProblems({ nodes, leader: "n2" } as never, 0);
  assert.match(findings.at(-1).problem, /TLS handshake.* clock/);
  assert.match(findings.at(-1).remedy, /same CA file.* clock/);
});

Deno.test("countToleratedFailures() omits a voter whose certificate has expired", () => {
  const count = (certificateError) =>
    countToleratedFailures({
      log: { raft: { faultToleranceLeft: 1 } },
      nodes: [
        { role: "leader" },
        { role: "voter" },
        { role: "voter", certificateError },
      ],
    } as never);
  assert.equal(count(undefined), 1);
  assert.equal(count({ kind: "server_certificate" }), 0);
});

Deno.test("findProblems() does not say that a node catches up if the leader cannot reach it", () => {
  const status = create(GetStatusResponseSchema, {
    diskFreeBytes: 10n ** 12n,
    logs: [{}],
  });
  const progress = { lagRecords: 5n, lagMs: 300_000n, silentMs: 300_000n };
  const nodes = [{ name: "n1", role: "voter", status, progress }];
  const [finding] = findProblems({ nodes, leader: "n2" } as never, 0)
    .filter(({ node }) => node === "n1");
  assert.match(finding.problem, /not responded .* 5 min/);
  assert.match(finding.remedy, /certificates/);
});

Deno.test("findProblems() does not take an unverified server for a node that has failed", () => {
  const certificateError = { message: "wrong name", kind: "certificate_host" };
  const nodes = [{
    name: "n1",
    role: "voter",
    state: "failed",
    certificateError,
  }];
  const finding = findProblems({ nodes, leader: "n2" } as never, 0).at(-1);
  assert.match(finding.problem, /gossip, but a process/);
  assert.doesNotMatch(finding.remedy, /--host/);
});

Deno.test("findProblems() reports a node that runs with an empty disk once, and not as unreachable", () => {
  const nodes = [
    { name: "n1", role: "voter" },
    { name: "n1", role: "joining", state: "alive" },
  ];
  const findings = findProblems({ nodes } as never, 0).filter(({ node }) =>
    node === "n1"
  );
  assert.equal(findings.length, 1);
  assert.match(findings[0].problem, /^is running .* empty/);
});

Deno.test("findProblems() does not advise starting a node whose successor runs at its address", () => {
  const status = create(GetStatusResponseSchema, { diskFreeBytes: 10n ** 12n });
  const node = { name: "n1", address: "n1:8400", role: "voter" };
  const nodes = [{ ...node, id: "old" }, { ...node, id: "new", status }];
  const [finding] = findProblems({ nodes, leader: "n2" } as never, 0);
  assertText("a node with a new ID", finding.problem);
  assert.match(finding.remedy, /`proglog cluster remove old`$/);
});

Deno.test("findProblems() does not promise that a follower with a full disk catches up", () => {
  const status = create(GetStatusResponseSchema, {
    failedChecks: [{ name: "disk_writable", problem: "the disk is full" }],
  });
  const progress = { silentMs: 0n, lagMs: 20_000n, lagRecords: 5n };
  const nodes = [{ name: "n1", role: "voter", status, progress }];
  const findings = findProblems({ nodes, leader: "n2" } as never, 0);
  const lag = findings.find(({ problem }) => problem.endsWith("behind"));
  assertText("the remedy for the lag of a full disk", lag?.remedy);
});

Deno.test("findProblems() gives the end of the drain as the remedy for a drained node", () => {
  const find = (problem: string) => {
    const status = create(GetStatusResponseSchema, {
      nodeName: "n1",
      diskFreeBytes: 10n ** 12n,
      failedChecks: [{ name: "not_draining", problem }],
    });
    const nodes = [{ name: "n1", role: "voter", status }];
    const finding = findProblems({ nodes, leader: "n2" } as never, 0).at(-1);
    return `${finding.problem}. ${finding.remedy}`;
  };
  assertText(
    "a drained node",
    find("the node is drained; run `proglog cluster drain n1 --end` to resume"),
  );
  assert.match(find("the agent is stopping"), /stopping\. Start it again/);
});

Deno.test("findProblems() traces the lag and the unconfirmed rules of a node to its full disk", () => {
  const status = create(GetStatusResponseSchema, {
    nodeName: "n1",
    diskFreeBytes: 0n,
    failedChecks: [
      { name: "disk_writable", problem: "Cannot append: the disk is full" },
      { name: "caught_up", problem: "it is behind" },
      { name: "access_current", problem: "no leader has confirmed them" },
    ],
  });
  const progress = { lagMs: 60_000n, lagRecords: 5n, silentMs: 0n };
  const nodes = [{ name: "n1", role: "voter", status, progress }];
  const findings = findProblems({ nodes, leader: "n2" } as never, 0)
    .filter(({ node }) => node === "n1");
  assert.equal(findings.length, 3);
  assert.match(findings[0].problem, /disk is full/);
  for (const { remedy } of findings.slice(1)) {
    assert.match(remedy, /when its disk accepts writes$/);
  }
});

Deno.test("findProblems() says that a voter with an empty data directory cannot vote", () => {
  const status = create(GetStatusResponseSchema, { diskFreeBytes: 10n ** 12n });
  for (const emptyStatus of [undefined, status]) {
    const nodes = [
      { name: "n1", role: "voter", state: "failed", sinceMs: 0 },
      { name: "n2", role: "voter", state: "alive", status },
      { name: "n3", role: "voter", state: "unknown" },
      { name: "n3", role: "joining", state: "alive", status: emptyStatus },
    ];
    const [{ problem, remedy }] = findProblems({ nodes } as never, 0);
    assertText("no leader, and a voter with an empty disk", problem);
    assert.match(remedy, /^Start n1, /);
    assertText(
      "the headline without a leader, and a voter with an empty disk",
      formatHeadlines({ nodes } as never)[1].text,
    );
  }
});

Deno.test("findProblems() does not advise starting a node if all absent voters run with empty data directories", () => {
  const status = create(GetStatusResponseSchema, { diskFreeBytes: 10n ** 12n });
  const nodes = [
    { name: "n1", role: "voter", state: "alive", status },
    ...["n2", "n3"].flatMap((name) => [
      { name, role: "voter", state: "unknown" },
      { name, role: "joining", state: "alive" },
    ]),
  ];
  const findings = findProblems({ nodes } as never, 0);
  assert.match(
    findings[0].remedy,
    /^Restart n2, n3 .*original.*proglog repair recover/,
  );
  for (const { problem, remedy } of findings) {
    assert.doesNotMatch(`${problem} ${remedy}`, /unreachable|Start /);
  }
});

Deno.test("findProblems() omits a downtime of less than a second", () => {
  const describe = (state: string, sinceMs: number): string => {
    const nodes = [{
      name: "n1",
      address: "a:1",
      role: "voter",
      state,
      sinceMs,
    }];
    return findProblems({ nodes, leader: "n2" } as never, 0)[0].problem;
  };
  assert.equal(describe("failed", 999), "is unreachable at a:1");
  assert.equal(describe("left", 999), "is unreachable at a:1 (left)");
  assert.equal(describe("alive", 60_000), "is unreachable at a:1");
  assert.match(describe("failed", 2_000), /\(silent for over 2 s\)$/);
  assert.match(describe("left", 2_000), /\(left for 2 s\)$/);
});
