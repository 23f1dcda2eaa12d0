/**
 * Follows the steps of CHANGELOG.md on a single node: it is upgraded, uses what
 * its pin allows, is rolled back, and is upgraded for good.
 */
import assert from "node:assert/strict";
import { SUPPORTED_LEVEL } from "../../core/cluster/features/feature_levels.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { Workspace } from "../e2e/support/process.ts";
import { directoryArchive } from "../e2e/support/storage.ts";
import { DocumentedUpgrade } from "./support/documented_upgrade.ts";
import { testWithEachRelease } from "./support/released_program.ts";

const NODE = "node-1";

testWithEachRelease(
  "a single node keeps its rollback until the upgrade is finished",
  (released) =>
    Workspace.use(async (workspace) => {
      const upgrade = await DocumentedUpgrade.start(workspace, {
        released,
        count: 1,
      });
      const { cluster } = upgrade;
      const hasPacks = released.level >= 4;
      const runReleased = async (...args: string[]) => {
        const { code, stdout, stderr } = await workspace.run([
          ...args,
          ...cluster.addresses,
        ], released);
        assert.equal(code, 0, `${args.join(" ")}: ${stdout}${stderr}`);
      };
      await using client = clusterClient(cluster);
      await client.produce("before");
      if (hasPacks) {
        await runReleased(
          "storage",
          "enable",
          "--archive",
          directoryArchive(workspace).url,
        );
      }

      await upgrade.pin();
      await upgrade.install(NODE, "current");
      await client.produce("upgraded");
      if (released.level >= 2) await failJob(client);
      const packing = await workspace.run([
        "storage",
        "pack",
        ...cluster.addresses,
      ]);
      assert.equal(packing.code, hasPacks ? 0 : 1, packing.stderr);
      if (released.level < SUPPORTED_LEVEL) {
        await assert.rejects(client.raiseFeatureLevel(), /pinned at level/);
      } else {
        // There is no higher level that the pin could refuse.
        await client.raiseFeatureLevel();
      }
      const pinned = (await client.status()).featureLevel!;
      assert.equal(pinned.pinnedLevel, released.level);
      assert.ok(pinned.level <= released.level);

      await upgrade.install(NODE, "released");
      await client.produce("rolled back");
      if (hasPacks) {
        await runReleased("storage", "pack");
        await runReleased("storage", "verify", "--deep");
      }

      await upgrade.install(NODE, "current");
      await upgrade.finish();
      await cluster.run("storage", "pack");
      assert.equal(
        await cluster.run("consume"),
        "before\nupgraded\nrolled back\n",
      );
      const { level, pinnedLevel } = (await client.status()).featureLevel!;
      assert.deepEqual([level, pinnedLevel], [SUPPORTED_LEVEL, 0]);
    }),
);

/** Fails a job with a reason, which raises the level to 3 unless it is pinned. */
async function failJob(client: ProglogClient): Promise<void> {
  await client.logs.create("jobs");
  await client.produce("job", { log: "jobs" });
  await using work = client.work({ log: "jobs", queue: "workers" });
  for await (const job of work) {
    return await job.retry({ afterMs: 3_600_000, reason: "busy" });
  }
}
