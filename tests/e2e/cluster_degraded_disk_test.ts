/**
 * Tests leaders with degraded disks: low free space, persistently slow syncs,
 * and failing syncs. Leadership must move to a healthy node while writes
 * continue.
 */
import assert from "node:assert/strict";
import {
  buildFaultyMachine,
  FaultyMachine,
} from "../campaign/faulty_machine.ts";
import { gcc } from "../interop/programs.ts";
import { testWith, tmpfsMounts } from "../support/requirements.ts";
import { Cluster } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { until, Workspace } from "./support/process.ts";
import { mountTmpfs, unmount } from "./support/small_disk.ts";

const MIB = 2 ** 20;
const FAULTY_NODE = "node-1";
const SLOW_SYNC_MS = 300;

/** Transfers leadership to a node unless it is already the leader. */
async function ensureLeader(cluster: Cluster, name: string): Promise<void> {
  if (await cluster.leader() === name) return;
  await cluster.run("cluster", "transfer-leader", "--to", name);
}

testWith(
  tmpfsMounts(),
  "a leader that is low on disk space steps down, and can lead again once space is freed",
  async () => {
    await Workspace.use(async (workspace) => {
      const disk = workspace.path("disk");
      await Deno.mkdir(disk);
      await mountTmpfs(disk, 16 * MIB);
      try {
        const cluster = await Cluster.start(workspace, {
          args: () => ["--disk-free-min", "4MiB"],
          dataDirectory: (name) =>
            name === FAULTY_NODE ? `${disk}/data` : workspace.path(name),
        });
        const load = new Load(cluster);
        await load.untilAcknowledged(20);
        await ensureLeader(cluster, FAULTY_NODE);
        await Deno.writeFile(`${disk}/ballast`, new Uint8Array(13 * MIB));
        await cluster.leader(cluster.others(FAULTY_NODE));
        await load.untilAcknowledged(50);
        const { address, log } = cluster.agent(FAULTY_NODE);
        assert.match(
          log,
          /left the lead to a node with a better disk disk=low/,
        );
        assert.doesNotMatch(log, /write_failed|ENOSPC/);
        const health = await workspace.run(["status", "--check", ...address]);
        assert.match(
          health.stdout,
          /would reject appends as the leader: .* are kept free/,
        );

        await Deno.remove(`${disk}/ballast`);
        await until(
          "the node accepts records again",
          async () =>
            (await cluster.logStatus(FAULTY_NODE))?.append_blocked === "",
        );
        await ensureLeader(cluster, FAULTY_NODE);
        await load.untilAcknowledged(20);
        await load.check();
        for (const name of cluster.names) {
          await cluster.agent(name).stop("SIGKILL");
        }
      } finally {
        await unmount(disk);
      }
    });
  },
);

const library = buildFaultyMachine(Deno.makeTempDirSync());

/** Starts a cluster under load whose leader has a disk with fault injection. */
async function startWithFaultyLeader(workspace: Workspace) {
  const machine = new FaultyMachine({
    library: library ?? "",
    directory: workspace.path("machine"),
    root: workspace.path(FAULTY_NODE),
  });
  const cluster = await Cluster.start(workspace, {
    env: (name): Record<string, string> =>
      name === FAULTY_NODE ? machine.env : {},
  });
  const load = new Load(cluster);
  await load.untilAcknowledged(20);
  await ensureLeader(cluster, FAULTY_NODE);
  return { machine, cluster, load };
}

testWith(
  gcc(),
  "a leader with persistently slow syncs transfers leadership",
  async () => {
    await Workspace.use(async (workspace) => {
      const { machine, cluster, load } = await startWithFaultyLeader(workspace);
      machine.set({ syncMs: SLOW_SYNC_MS });
      await cluster.agent(FAULTY_NODE).untilLogged("better disk disk=slow");
      assert.notEqual(await cluster.leader(), FAULTY_NODE);
      await load.untilAcknowledged(50);
      machine.set({});
      await load.check();
    });
  },
);

testWith(
  gcc(),
  "a leader whose sync fails exits and logs the cause in its last line",
  async () => {
    await Workspace.use(async (workspace) => {
      const { machine, cluster, load } = await startWithFaultyLeader(workspace);
      const agent = cluster.agent(FAULTY_NODE);
      machine.set({ syncFails: true });
      assert.equal(await agent.exited, 1);
      const last = agent.log.trimEnd().split("\n").at(-1) ?? "";
      assert.match(
        last,
        /^proglog: .*sync .*\/node-1\/.*(EIO|Input\/output error)/,
      );
      machine.set({});
      await cluster.launch(FAULTY_NODE);
      await load.untilAcknowledged(50);
      await load.check();
    });
  },
);
