/**
 * Tests per-subject rate limits on real agents: a forwarded call is counted
 * once, and limits can be reloaded at run time.
 */
import assert from "node:assert/strict";
import { encodeBatch } from "../../net/client/records.ts";
import { encodeProduceRequest } from "../../net/rpc/log_messages.ts";
import { Cluster } from "./support/cluster.ts";
import { callNode } from "./support/node_link.ts";
import { type AgentProcess, Workspace } from "./support/process.ts";

const PRODUCE = "/log.v1.Log/Produce";
const WAITED = /^proglog_limit_wait_seconds_total\{subject="(.+)"\} (.+)$/m;

async function fetchMetrics(agent: AgentProcess): Promise<string> {
  const [, address] = /http_addr=(\S+)/.exec(agent.log) ?? [];
  return await (await fetch(`http://${address}/metrics`)).text();
}

Deno.test("--limit counts a forwarded call on the receiving node only, and SIGHUP reloads the limits", async () => {
  await Workspace.use(async (workspace) => {
    const config = workspace.path("agent.yaml");
    await Deno.writeTextFile(config, "limit: ['*:requests=20']\n");
    const cluster = await Cluster.start(workspace, {
      count: 2,
      args: () => ["--config-file", config],
    });
    const leader = await cluster.leader();
    const [follower = ""] = cluster.others(leader);
    const request = encodeProduceRequest({
      log: "",
      records: encodeBatch("x").records,
      producerId: 0n,
      sequence: 0,
    });
    const calls = (count: number) =>
      callNode(cluster.address(follower), (client) =>
        Promise.all(
          Array.from({ length: count }, () => client.unary(PRODUCE, request)),
        ));
    assert.equal((await calls(30))?.length, 30, "a call was rejected");
    const agent = cluster.agent(follower);
    const [, subject, seconds] = WAITED.exec(await fetchMetrics(agent)) ?? [];
    assert.equal(subject, "*");
    assert.ok(Number(seconds) > 0.5, `${seconds} s`);
    assert.doesNotMatch(await fetchMetrics(cluster.agent(leader)), WAITED);

    const reloadConfig = async (text: string, line: string) => {
      await Deno.writeTextFile(config, text);
      agent.kill("SIGHUP");
      await agent.untilLogged(line);
    };
    await reloadConfig("limt: 5\n", "Did you mean limit?");
    await reloadConfig(
      "limit: ['root:requests=1000']\nsegment-bytes-max: 1MiB\n",
      "need a restart settings=segment-bytes-max",
    );
    await calls(30);
    assert.match(
      await fetchMetrics(agent),
      /proglog_limit_refused_calls_total\{subject="root"\} 0/,
    );
  });
});
