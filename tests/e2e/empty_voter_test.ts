/** Tests the diagnosis of an outage in which a voter runs with an empty data directory. */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";

Deno.test("status, doctor and repair force-election do not call an empty node unreachable", () =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const [intact, stopped, empty] = cluster.names;
    const run = async (...args: string[]): Promise<string> => {
      const { address } = cluster.agent(intact);
      const { stdout, stderr } = await workspace.run([...args, ...address]);
      return (stdout + stderr).replaceAll(/\s+/g, " ");
    };
    await cluster.agent(stopped).stop("SIGKILL");
    await cluster.agent(empty).stop("SIGKILL");
    await rm(cluster.dataDirectory(empty), { recursive: true });
    await cluster.launch(empty, ["--join", cluster.seed(intact)]);
    await until(
      "the empty node has joined gossip",
      async () => / joining /.test(await run("status")),
    );
    const expected = new RegExp(
      `unreachable: ${stopped}; cannot vote with an empty data directory: ${empty}`,
    );
    assert.match(await run("repair", "force-election", "--yes"), expected);
    assert.match(await run("status"), expected);
    assert.match(await run("doctor"), expected);
  }));
