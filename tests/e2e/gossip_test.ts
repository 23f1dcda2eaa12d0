/**
 * Tests that agents and a stock Serf agent can share one gossip cluster,
 * encrypted with the key from `certs init`.
 */
import assert from "node:assert/strict";
import { serf } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { SerfAgent } from "../support/serf_agent.ts";
import { type AgentProcess, until, Workspace } from "./support/process.ts";

testWith(
  serf(),
  "agents and a stock Serf agent see each other join, fail and leave",
  () =>
    Workspace.use(async (workspace) => {
      const first = await workspace.agent({ name: "node1" });
      const second = await workspace.agent({
        name: "node2",
        args: ["--join", `127.0.0.1:${first.gossipPort}`],
      });
      const key = await Deno.readTextFile(workspace.path("config/gossip.key"));
      const serf = await SerfAgent.start({
        name: "stock",
        join: `127.0.0.1:${first.gossipPort}`,
        args: [`-encrypt=${key.trim()}`, "-tag=role=guest"],
      });
      try {
        await seeEachOther(workspace, { first, second, serf });
        await rotateKeys(workspace, first);
        await leaveAndFail(workspace, { first, second, serf });
      } finally {
        await serf.kill();
      }
    }),
);

interface Nodes {
  readonly first: AgentProcess;
  readonly second: AgentProcess;
  readonly serf: SerfAgent;
}

async function seeEachOther(
  workspace: Workspace,
  { first, second, serf }: Nodes,
): Promise<void> {
  for (const [name, agent] of [["node1", first], ["node2", second]] as const) {
    await until(`serf sees ${name}`, async () => {
      const members = await serf.members();
      const member = members.find((candidate) => candidate.name === name);
      return member?.status === "alive" &&
        member.tags["rpc_addr"] === `127.0.0.1:${agent.rpcPort}` &&
        member.addr === `127.0.0.1:${agent.gossipPort}`;
    });
  }
  await until("an agent sees serf", async () => {
    const stock = await findMember(workspace, second, "stock");
    return stock?.status === "alive" && stock.tags["role"] === "guest";
  });
  // The Serf agent takes part in gossip only and never joins the Raft group.
  const { stdout } = await workspace.run([
    "cluster",
    "servers",
    "--json",
    ...first.address,
  ]);
  assert.ok(!stdout.includes("stock"), stdout);
}

async function rotateKeys(
  workspace: Workspace,
  agent: AgentProcess,
): Promise<void> {
  const run = async (...args: string[]) => {
    const result = await workspace.run([
      "cluster",
      "gossip",
      "keys",
      ...args,
      ...agent.address,
    ]);
    assert.equal(result.code, 0, result.stderr);
    return result.stdout.trim();
  };
  const fresh = await run("add");
  await run("use", fresh);
  assert.match(await run("list"), /on 3 of 3 nodes, encrypts on 3/);
}

async function leaveAndFail(
  workspace: Workspace,
  { first, second, serf }: Nodes,
): Promise<void> {
  await second.stop("SIGKILL");
  await until("serf reports the killed agent as failed", async () => {
    return await serf.statusOf("node2") === "failed";
  });
  await until("proglog reports the killed agent as failed", async () => {
    return (await findMember(workspace, first, "node2"))?.status === "failed";
  });
  await serf.run("leave");
  await until("proglog reports that serf has left", async () => {
    return (await findMember(workspace, first, "stock"))?.status === "left";
  });
}

async function findMember(
  workspace: Workspace,
  agent: AgentProcess,
  name: string,
): Promise<{ status: string; tags: Record<string, string> } | undefined> {
  const result = await workspace.run([
    "cluster",
    "members",
    "--json",
    ...agent.address,
  ]);
  if (result.code !== 0) return undefined;
  const { members } = JSON.parse(result.stdout);
  return members.find((candidate: { name: string }) => candidate.name === name);
}
