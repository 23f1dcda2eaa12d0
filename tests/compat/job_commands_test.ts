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

testWithRelease(
  "0.8.0",
  "postponing, correcting and running a schedule report that the agent is too old",
  (released) =>
    Workspace.use(async (workspace) => {
      const { cluster } = await DocumentedUpgrade.start(workspace, {
        released,
        count: 1,
      });
      await using client = clusterClient(cluster);
      const queue = client.queue("mail");
      await queue.add("old", { id: "a" });
      const worker = queue.work((job) => job.dead("bad"));
      await assert.rejects(queue.waitFor("a"), /is dead/);
      await worker.close();
      await queue.schedule("s", { cron: "@yearly" });
      await queue.add("later", { id: "b" });
      for (
        const args of [
          ["queues", "retry", "mail", "--id", "a", "--value", "new"],
          ["queues", "schedule", "mail", "s", "--run"],
          ["work", "mail", "--postpone", "1h", "--exec", "exit 75"],
        ]
      ) {
        const { code, stderr } = await workspace.run([
          ...args,
          ...cluster.addresses,
        ]);
        assert.equal(code, 1, stderr);
        assert.match(stderr, /upgrade/i);
      }
      assert.partialDeepStrictEqual(await queue.get("a"), {
        state: "dead",
        data: "old",
      });
    }),
);
