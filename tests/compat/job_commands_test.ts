/** Runs the commands for job IDs against an agent that ignores the new request fields. */
import assert from "node:assert/strict";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { Workspace } from "../e2e/support/process.ts";
import { DocumentedUpgrade } from "./support/documented_upgrade.ts";
import { testWithRelease } from "./support/released_program.ts";

testWithRelease(
  "0.7.0",
  "the commands for job IDs report that the agent is too old",
  (released) =>
    Workspace.use(async (workspace) => {
      const { cluster } = await DocumentedUpgrade.start(workspace, {
        released,
        count: 1,
      });
      const run = (line) =>
        workspace.run([...line.split(" "), ...cluster.addresses]);
      await using client = clusterClient(cluster);
      for (const log of ["mail", "empty"]) {
        await client.logs.create(log);
        await client.queues.put({ log, queue: "workers" });
      }
      await client.produce("first", { log: "mail" });
      const failures = [];
      for (
        const line of [
          "queues show mail --id a",
          "queues show empty --id a",
          "queues retry mail --id a",
          "queues discard mail --id a --drop",
          "queues set mail --rate 1/s",
          "queues set missing",
          "queues schedule mail",
          "produce --topic mail --job-id a x",
          "work mail --exec cat --store-result",
        ]
      ) {
        const { code, stderr } = await run(line);
        if (code === 1 && /upgrade/i.test(stderr)) continue;
        failures.push(`${line}: ${stderr}`);
      }
      assert.deepEqual(failures, []);
      assert.match((await run("queues show mail 0")).stdout, /^state +ready/m);
    }),
);
