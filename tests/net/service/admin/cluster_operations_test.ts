/**
 * Tests the admin methods on the cluster, called on the leader and on a
 * follower.
 */
import assert from "node:assert/strict";
import { NO_EFFECT } from "../../../../core/cluster/retention/plan.ts";
import type { RemovalPlan } from "../../../../core/membership/removal.ts";
import type { VoterSet } from "../../../../core/cluster/voter_set.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { logIndex, term } from "../../../../core/ids.ts";
import type { Member } from "../../../../core/raft/configuration.ts";
import { ProglogClient } from "../../../../net/client/client.ts";
import type { GroupStatus } from "../../../../net/service/node.ts";
import { formatNodeStatus } from "../../../../cli/commands/monitor/node_status.ts";
import { formatPlan } from "../../../../cli/shared/plan.ts";
import {
  type ClusterCalls,
  fakeCluster,
} from "../../../support/fake_cluster.ts";
import { CLIENT, MemoryCluster } from "../../../support/memory_cluster.ts";
import { SeededRandom } from "../../../sim/world/random.ts";

const MEMBERS = ["a", "b", "c"].map((name): Member => ({
  id: `id-${name}`,
  name,
  address: `${name}:1`,
  role: "voter",
}));
const [A, B, C] = MEMBERS as [Member, Member, Member];
const BEFORE: VoterSet = {
  voters: [C, A, B],
  quorum: 2,
  reachable: 2,
  faultToleranceLeft: 0,
};

const REMOVAL: RemovalPlan = {
  ...NO_EFFECT,
  change: "remove node c",
  member: C,
  remarks: ["c is alive"],
  voters: { before: BEFORE, after: { ...BEFORE, voters: [B, A] } },
};

const RAFT: GroupStatus = {
  id: "id-a",
  role: "leader",
  term: term(7),
  leaderId: "id-a",
  firstIndex: 1,
  lastIndex: logIndex(92),
  durableIndex: logIndex(91),
  commitIndex: logIndex(90),
  appliedIndex: logIndex(89),
  memory: "whole",
  configuration: { members: [A, C] },
  configurationIndex: logIndex(1),
  transferTo: undefined,
  lastSyncMs: 0,
  faultToleranceLeft: 0,
  followers: [{
    id: "id-c",
    state: "replicate",
    matchIndex: logIndex(80),
    lagBytes: 0,
    lagRecords: 12,
    lagMs: 2_340.6,
    silentMs: 90,
    blockedBy: "entry 81",
    isHeard: true,
  }],
};

/**
 * Returns fake cluster operations that succeed, and append each call to
 * `calls`.
 */
function recordingCluster(name: string, calls: string[]): ClusterCalls {
  return fakeCluster(name, {
    clusterId: "c1",
    members: () => ({
      nowMs: 100_000,
      members: [{
        name: "a",
        host: "10.0.0.1",
        port: 8401,
        status: "failed",
        tags: { rpc_addr: "a:1" },
        sinceMs: 10_000,
      }],
    }),
    raftStatus: () => RAFT,
    transferLeader: ({ log, to }) => {
      calls.push(`${name} transfer ${log} ${to}`);
      return Promise.resolve({ id: "id-b", name: "b" });
    },
    removeNode: ({ node, mode, living }) => {
      calls.push(`${name} ${mode} ${node} living ${living}`);
      if (node === "z") {
        return Promise.reject(new ProglogError("not_found", "There is no z"));
      }
      return Promise.resolve(REMOVAL);
    },
    stepDown: () => {
      calls.push(`${name} steps down`);
      return Promise.resolve();
    },
    shutDownAfterLeave: () => calls.push(`${name} shuts down`),
  });
}

async function withClient(
  run: (client: ProglogClient, cluster: MemoryCluster) => Promise<void>,
  seed = "b",
): Promise<void> {
  const cluster = new MemoryCluster();
  const client = new ProglogClient({
    addresses: [seed],
    dial: (address) => cluster.node(address).dial(CLIENT),
    clock: cluster.time,
    scheduler: cluster.time,
    random: new SeededRandom(1),
    timeoutMs: 1_000,
  });
  try {
    await run(client, cluster);
  } finally {
    await client.close();
  }
}

Deno.test("Members lists what gossip knows", async () => {
  await withClient(async (client, cluster) => {
    cluster.node("b").withCluster(recordingCluster("b", []));
    const [member] = await client.members();
    assert.equal(member?.status, "failed");
    assert.equal(member?.address, "10.0.0.1:8401");
    assert.equal(member?.sinceMs, 90_000n);
    assert.deepEqual(member?.tags, { rpc_addr: "a:1" });
  });
});

Deno.test("TransferLeader and RemoveNode run once, on the leader", async () => {
  await withClient(async (client, cluster) => {
    const calls: string[] = [];
    for (const name of ["a", "b"]) {
      cluster.node(name).withCluster(recordingCluster(name, calls));
    }
    // The client cannot reach the leader, so node b forwards the calls.
    const a = cluster.node("a");
    const dial = a.dial.bind(a);
    a.dial = (peer) =>
      peer.role === "peer"
        ? dial(peer)
        : Promise.reject(new ProglogError("unavailable", "filtered"));
    const leader = await client.transferLeader({ to: "b" });
    assert.equal(leader.leaderName, "b");
    const plan = await client.removeNode({ node: "c", mode: "dry_run" });
    assert.deepEqual(formatPlan(plan), [
      "would remove node c",
      "c is alive",
      "before  a, b, c: 2 of 3 voters reachable, 2 needed, tolerates 0 more failures",
      "after   a, b: 2 of 2 voters reachable, 2 needed, tolerates 0 more failures",
    ]);
    assert.ok((await client.removeNode({ node: "c" })).done);
    await client.removeNode({ node: "c", living: "removed" });
    assert.deepEqual(calls, [
      "a transfer default b",
      "a dry_run c living refused",
      "a do c living refused",
      "a do c living removed",
    ]);
  });
});

Deno.test("Leave makes the receiving node step down, be removed by the leader, and shut down", async () => {
  await withClient(async (client, cluster) => {
    const calls: string[] = [];
    for (const name of ["a", "b"]) {
      cluster.node(name).withCluster(recordingCluster(name, calls));
    }
    await assert.rejects(client.leave("id-z"), {
      code: "invalid_argument",
      message: /node id-z: .* node id-b$/,
    });
    await client.leave("id-b");
    assert.deepEqual(calls, [
      "b steps down",
      "a do id-b living removed",
      "b shuts down",
    ]);
  });
});

Deno.test("RemoveNode of an unknown node is NOT_FOUND", async () => {
  await withClient(async (client, cluster) => {
    cluster.node("a").withCluster(recordingCluster("a", []));
    await assert.rejects(client.removeNode({ node: "z" }), {
      code: "not_found",
      message: "There is no z",
    });
  }, "a");
});

Deno.test("GetStatus reports the Raft group, which the CLI can format", async () => {
  await withClient(async (client, cluster) => {
    cluster.node("a").withCluster(recordingCluster("a", []));
    const status = await client.status();
    assert.equal(status.nodeId, "id-a");
    assert.equal(status.clusterId, "c1");
    assert.deepEqual(formatNodeStatus(status, []).slice(-4), [
      "raft      leader in term 7, a at a:1 leads, committed 90, applied 89",
      "          tolerates 0 more failures",
      "          a  a:1  leader",
      "          c  c:1  voter, replicate, 12 records (2.3 s) behind, last contact 90 ms ago, cannot be sent entry 81",
    ]);
  }, "a");
});
