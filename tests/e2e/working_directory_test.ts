/** Tests that a running agent needs only its configured paths. */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { program, Workspace } from "./support/process.ts";

Deno.test("an agent packs and reloads after its working directory is deleted", () =>
  Workspace.use(async (workspace) => {
    const [directory, config] = ["release", "agent.yaml"].map((name) =>
      workspace.path(name)
    );
    await Deno.mkdir(directory);
    await Deno.writeTextFile(config, "disk-free-min: 0\n");
    const cluster = await Cluster.start(workspace, {
      count: 1,
      args: () => ["--config-file", config],
      program: () => [
        "sh",
        "-c",
        'cd "$0" && exec "$@"',
        directory,
        ...program(),
      ],
    });
    await Deno.remove(directory);
    await cluster.run("produce", "a", "b");
    await cluster.run("cluster", "pack", "--timeout", "60s");
    assert.equal(await cluster.run("consume"), "a\nb\n");
    await Deno.writeTextFile(config, "disk-free-min: 1000TiB\n");
    const agent = cluster.agent("node-1");
    agent.kill("SIGHUP");
    await agent.untilLogged("disk=low");
  }));
