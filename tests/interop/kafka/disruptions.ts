/** Kills, restarts, pauses and cuts off the nodes of a cluster while an application uses it. */
import assert from "node:assert/strict";
import type { Cluster } from "../../e2e/support/cluster.ts";
import type { Network } from "../../e2e/support/network.ts";
import { until } from "../../e2e/support/process.ts";

/** Waits until the application has made progress after the described event. */
export type ProgressWait = (event: string) => Promise<unknown>;

/** Kills the leader, restarts it, and then restarts every node gracefully. */
export async function killLeaderThenRestartAll(
  nodes: Cluster,
  untilProgress: ProgressWait,
): Promise<void> {
  await killLeader(nodes, untilProgress);
  await restartAll(nodes, untilProgress);
}

/** Sends SIGKILL to the leader, and restarts it once the application has resumed. */
export async function killLeader(
  nodes: Cluster,
  untilProgress: ProgressWait,
): Promise<void> {
  const leader = await nodes.leader();
  await nodes.agent(leader).stop("SIGKILL");
  await untilProgress(`the kill of ${leader}`);
  await rejoin(nodes, leader);
}

/** Transfers the leadership to another node, and back at once. */
export async function flapLeader(
  nodes: Cluster,
  untilProgress: ProgressWait,
): Promise<void> {
  const leader = await nodes.leader();
  await nodes.run("cluster", "transfer-leader");
  await nodes.run("cluster", "transfer-leader", "--to", leader);
  await untilProgress(`the return of ${leader}`);
}

/** Stops the leader's process until another node leads. */
export async function pauseLeader(
  nodes: Cluster,
  untilProgress: ProgressWait,
): Promise<void> {
  const leader = await nodes.leader();
  const { term } = (await nodes.logStatus(leader))!.raft;
  nodes.agent(leader).kill("SIGSTOP");
  try {
    await nodes.leader(nodes.others(leader));
  } finally {
    nodes.agent(leader).kill("SIGCONT");
  }
  await untilProgress(`the pause of ${leader}`);
  await untilLaterLeader(nodes, leader, term);
}

/** Cuts the leader off from its peers, but not from clients, until they have resumed. */
export async function cutOffLeader(
  nodes: Cluster,
  network: Network,
  untilProgress: ProgressWait,
): Promise<void> {
  const leader = await nodes.leader();
  const { term } = (await nodes.logStatus(leader))!.raft;
  for (const other of nodes.others(leader)) network.cut(leader, other);
  await nodes.leader(nodes.others(leader));
  await untilProgress(`the isolation of ${leader}`);
  network.heal();
  await untilLaterLeader(nodes, leader, term);
}

/** Waits until a node knows the leader of a later term. Another election may have made it the leader again. */
function untilLaterLeader(
  nodes: Cluster,
  name: string,
  term: string,
): Promise<void> {
  return until(`${name} knows a leader after term ${term}`, async () => {
    const raft = (await nodes.logStatus(name))?.raft;
    return Number(raft?.term) > Number(term) && Boolean(raft?.leader_name);
  });
}

/**
 * Restarts each node with SIGTERM. The leader goes first unless it has already
 * been restarted, which causes the most changes of leader.
 */
export async function restartAll(
  nodes: Cluster,
  untilProgress: ProgressWait,
): Promise<void> {
  const remaining = new Set(nodes.names);
  while (remaining.size > 0) {
    const leader = await nodes.leader();
    const name = remaining.has(leader) ? leader : [...remaining][0]!;
    remaining.delete(name);
    assert.equal(await nodes.agent(name).stop("SIGTERM"), 0);
    await rejoin(nodes, name);
    await untilProgress(`the restart of ${name}`);
  }
}

/** Starts a stopped node, and waits until it knows a leader and is a voter. */
async function rejoin(nodes: Cluster, name: string): Promise<void> {
  await nodes.launch(name);
  await until(
    `${name} knows a leader`,
    async () => Boolean((await nodes.logStatus(name))?.raft?.leader_name),
  );
  await nodes.untilVoters(nodes.names);
}
