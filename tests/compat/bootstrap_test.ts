/**
 * Tests bootstrapping a cluster in which some agents run a released version.
 * Agents of 0.1.0 publish no initial voters and do not vote until they have a
 * log.
 */
import assert from "node:assert/strict";
import { VERSION } from "../../net/version.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { program, Workspace } from "../e2e/support/process.ts";
import { scale } from "../support/scale.ts";
import { testWithEachRelease } from "./support/released_program.ts";

for (const count of scale({ small: [1], full: [1, 2] })) {
  testWithEachRelease(
    `--bootstrap-expect 3 forms one cluster when ${count} of the agents run a released version`,
    (released) =>
      Workspace.use(async (workspace) => {
        const older = ["node-1", "node-2"].slice(0, count);
        const cluster = await Cluster.prepare(workspace, {
          program: (name) =>
            older.includes(name) ? released.program : program(),
        });
        const seeds = cluster.names.flatMap((name) => [
          "--join",
          cluster.seed(name),
        ]);
        const args = ["--bootstrap-expect", "3", ...seeds];
        await Promise.all(
          cluster.names.map((name) => cluster.launch(name, args)),
        );
        await cluster.untilVoters(cluster.names);
        assert.equal(await cluster.run("produce", "one"), "0\n");
        const { level } = await getFeatureLevel(cluster);
        // A released founder starts the cluster at level 1.
        assert.ok(level === released.level || level === 1, `level ${level}`);
        const versions = `${released.version} on ${
          older.join(", ")
        }, ${VERSION} on `;
        for (const command of ["status", "doctor"]) {
          const { stdout } = await workspace.run([
            command,
            ...cluster.addresses,
          ]);
          assert.ok(stdout.includes(versions), stdout);
        }
      }),
  );
}

testWithEachRelease(
  "a new cluster takes the level of a released node that joins before its first use",
  (released) =>
    Workspace.use(async (workspace) => {
      const cluster = await Cluster.start(workspace, {
        count: 2,
        program: (name) => name === "node-2" ? released.program : program(),
      });
      assert.equal(await cluster.run("produce", "one"), "0\n");
      assert.equal((await getFeatureLevel(cluster)).level, released.level);
      await cluster.run("transfer-leader", "--to", "node-2");
      assert.equal(await cluster.run("produce", "two"), "1\n");
    }),
);

/** Returns the feature level as the first node that runs the current version sees it. */
async function getFeatureLevel(cluster: Cluster) {
  for (const name of cluster.names) {
    await using client = clusterClient(cluster, { names: [name] });
    const { version, featureLevel } = await client.status();
    if (version === VERSION) return featureLevel!;
  }
  assert.fail("No node runs the current version");
}
