/**
 * Upgrades a released cluster node by node under load, rolls it back, and
 * upgrades it again, with the steps of CHANGELOG.md and runbook.md. In between,
 * the CLI and client of each version run against agents of the other. At the
 * small size, only one node is rolled back.
 */
import assert from "node:assert/strict";
import { SUPPORTED_LEVEL } from "../../core/cluster/features/feature_levels.ts";
import * as current from "../../net/client/mod.ts";
import { VERSION } from "../../net/version.ts";
import { RELEASES } from "../../scripts/check/released.ts";
import type { Cluster } from "../e2e/support/cluster.ts";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { Ledger } from "../e2e/support/ledger.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { scale } from "../support/scale.ts";
import { checkCommonCalls } from "./support/common_calls.ts";
import {
  DocumentedUpgrade,
  type Version,
} from "./support/documented_upgrade.ts";
import { MixedLoad } from "./support/mixed_load.ts";
import { testWithEachRelease } from "./support/released_program.ts";
import {
  collectAgentSurface,
  collectCliSurface,
  CURRENT_SOURCES,
  findBreakingChanges,
  isAgentSurface,
  readSurface,
  type SurfaceEntry,
} from "./support/surface.ts";

const NO_BYTES = new Uint8Array(0);

testWithEachRelease(
  "a cluster is upgraded node by node, rolled back, and upgraded again",
  (released, test) =>
    Workspace.use(async (workspace) => {
      const mixed = new MixedCluster(
        await DocumentedUpgrade.start(workspace, { released, count: 3 }),
      );
      await using currentClient = mixed.client(current);
      await using releasedClient = mixed.client(await released.client());
      const load = new MixedLoad([currentClient, releasedClient]);
      const recorded = readSurface(released.version);
      const { cluster } = mixed;
      const { level } = released;
      await using stack = new AsyncDisposableStack();
      let ledger: Ledger | undefined;
      /** Checks that an upgraded leader enforces the pin. */
      const checkPin = async (name: string) => {
        // The shared clients may still be connected to a node that has no queues.
        await using leader = clusterClient(cluster, { names: [name] });
        assert.equal((await leader.status()).featureLevel?.pinnedLevel, level);
        if (level === 1) await rejectsQueues(leader, /pinned at level 1/);
      };
      const rolledBack = scale({
        small: cluster.names.slice(1, 2),
        full: cluster.names,
      });
      const roll = async (to: Version, names: readonly string[]) => {
        const finishTransfer = await ledger?.open();
        for (const name of names) {
          const client = name === cluster.names[1]
            ? releasedClient
            : currentClient;
          await mixed.change(name, to, load, currentClient);
          if (to === "current") await checkPin(name);
          if (level > 1) await runJob(client);
          await checkCommonCalls(client);
        }
        if (finishTransfer) assert.ok(await finishTransfer());
      };
      const steps:
        readonly (readonly [name: string, run: () => Promise<void>])[] = [
          ["the current CLI and client work with released agents", async () => {
            const cliSurface = recorded.filter((entry) =>
              !isAgentSurface(entry)
            );
            const found = await collectCliSurface(cluster, CURRENT_SOURCES);
            assert.deepEqual(findBreakingChanges(cliSurface, found), []);
            await checkCommonCalls(currentClient);
            const newCall = currentClient.proxyUnary(
              "/proglog.v1.Logs/OfToday",
              NO_BYTES,
              {
                isRepeatable: "yes",
              },
            );
            await assert.rejects(newCall, /does not have the call .*OfToday/);
            assertSame(
              recorded,
              await collectAgentSurface(cluster),
              isAgentSurface,
            );
          }],
          ["the cluster upgrades under load", async () => {
            if (level >= 9) ledger = stack.use(await Ledger.start(cluster));
            await mixed.upgrade.pin();
            await roll("current", cluster.names);
          }],
          ["the released CLI and client work with current agents", async () => {
            const found = await collectCliSurface(cluster, released.sources);
            assertSame(recorded, found, (entry) => !isAgentSurface(entry));
            await checkCommonCalls(releasedClient);
            const members = await currentClient.members();
            const versions = members.map(({ tags }) => tags["version"]);
            assert.deepEqual(versions, cluster.names.map(() => VERSION));
          }],
          [
            "the cluster rolls back to the release",
            () => roll("released", rolledBack),
          ],
          // The single-node test finishes the upgrade from the earlier releases.
          ...released.version === RELEASES.at(-1)?.version
            ? [
              ["the cluster upgrades for good", async () => {
                for (const name of rolledBack) {
                  await mixed.upgrade.install(name, "current");
                }
                await mixed.upgrade.finish();
                await using leader = clusterClient(cluster, {
                  names: [await cluster.leader()],
                });
                const { featureLevel } = await leader.status();
                assert.equal(featureLevel?.level, SUPPORTED_LEVEL);
              }] as const,
            ]
            : [],
          ["the log has every acknowledged record", async () => {
            await load.check(cluster);
            await ledger?.check();
          }],
        ];
      for (const [name, run] of steps) {
        const passed = await test.step(name, run);
        assert.ok(
          passed,
          `step "${name}" failed, and the later steps depend on it`,
        );
      }
    }),
);

function rejectsQueues(client: current.ProglogClient, message: RegExp) {
  const work = client.work({ queue: "early" }).run(() => undefined);
  return assert.rejects(work, { code: "invalid_argument", message });
}

/**
 * Adds a job to a queue that persists through the test, and asserts that it is
 * the next job delivered.
 */
async function runJob(client: current.ProglogClient): Promise<void> {
  const log = "jobs";
  const logs = await Array.fromAsync(client.logs.list({ prefix: log }));
  if (logs.length === 0) await client.logs.create(log);
  await using producer = client.producer({ log });
  const { offset } = await producer.send("job");
  await using work = client.work({ log, queue: "workers" });
  for await (const job of work) {
    assert.equal(job.offset, offset);
    return await job.done();
  }
  assert.fail("The worker ended without a job");
}

/**
 * Asserts that the public interface recorded for a release and the observed one
 * match in both directions.
 */
function assertSame(
  recorded: readonly SurfaceEntry[],
  found: readonly SurfaceEntry[],
  isIncluded: (entry: SurfaceEntry) => boolean,
): void {
  assert.deepEqual(findBreakingChanges(recorded.filter(isIncluded), found), []);
  // Current agents may have new tags, and the file was recorded without a
  // queue.
  const known = found.filter(([, item]) => !/\.tags\.|queues\[\]/.test(item));
  assert.deepEqual(findBreakingChanges(known, recorded), []);
}

/**
 * A cluster in which each node runs either the released or the current version.
 */
class MixedCluster {
  readonly cluster: Cluster;
  readonly upgrade: DocumentedUpgrade;

  constructor(upgrade: DocumentedUpgrade) {
    this.upgrade = upgrade;
    this.cluster = upgrade.cluster;
  }

  client(
    { createClient }: typeof current,
  ): current.ProglogClient {
    const { workspace, addresses } = this.cluster;
    const config = workspace.path("config");
    return createClient({
      addrs: addresses.filter((arg) => arg !== "--addr"),
      tls: {
        certFile: `${config}/root-client.pem`,
        keyFile: `${config}/root-client-key.pem`,
        caFile: `${config}/ca.pem`,
      },
      timeoutMs: 30_000,
    });
  }

  /** Restarts a node with another version. No write may fail. */
  async change(
    name: string,
    to: Version,
    load: MixedLoad,
    client: current.ProglogClient,
  ): Promise<void> {
    // Make the node leader before and after, so that each version elects and
    // follows the other.
    await this.#makeLeader(name, client);
    await this.upgrade.install(name, to);
    await this.#makeLeader(name, client);
    await load.untilAcknowledged(10);
  }

  async #makeLeader(
    name: string,
    client: current.ProglogClient,
  ): Promise<void> {
    await until(`${name} is the leader`, async () => {
      const servers = await client.servers();
      if (servers.some(({ id, isLeader }) => isLeader && id === name)) {
        return true;
      }
      try {
        await client.transferLeader({ to: name });
      } catch (error) {
        // The target may still be catching up, so try again.
        if (!current.isProglogError(error)) throw error;
      }
      return false;
    });
  }
}
