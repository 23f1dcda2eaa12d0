/** Tests the commands on the machine of a node, whose agent shares their wrong clock. */
import assert from "node:assert/strict";
import { DAY_MS } from "../../../core/timing/time.ts";
import { until, Workspace } from "../../e2e/support/process.ts";
import { TestCluster } from "../support/cluster.ts";

Deno.test("topics trim counts from the clock of the cluster if the clock of the local agent is ahead too", () =>
  Workspace.use(async (workspace) => {
    const leader = await workspace.agent({
      name: "a",
      args: ["--insecure", "--bootstrap"],
    });
    const seed = `${leader.host}:${leader.gossipPort}`;
    await workspace.agent({ name: "b", args: ["--insecure", "--join", seed] });

    // Only the commands and the third agent run in this process.
    const { now } = Date;
    using cleanup = new DisposableStack();
    cleanup.defer(() => Date.now = now);
    Date.now = () => now() + 7 * DAY_MS;
    await using local = await TestCluster.start({
      nodeName: "c",
      bootstrap: false,
      joinSeeds: [seed],
    });
    const run = (line: string) => local.run(line.split(" "));
    await until(
      "three voters",
      async () => /3 of 3/.test((await run("status --check")).out),
    );
    await local.create("pay", "a");

    const { code, out, err } = await run("topics trim pay --before 7d --yes");
    assert.equal(code, 0, err);
    assert.doesNotMatch(out, /deleted 1 record/);
    assert.match(err, /machine's clock is 7 d ahead/);
  }, { commands: "process" }));
