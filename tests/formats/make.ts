/**
 * Writes an archive for formats_test.ts with the agents of this checkout:
 *
 *   deno run -A tests/formats/make.ts 0.10.0 [--single-node]
 *
 * With --single-node, the archive has one case, which suits a format between releases.
 * The expected values are derived from the requests (model.ts). It needs Linux.
 * It writes no position files for `produce --follow`: the archives of 0.2.0 and
 * 0.5.0 cover their two formats. Afterwards, store the archive's hashes with replay.ts.
 */
import assert from "node:assert/strict";
import { type AgentProcess, Workspace } from "../e2e/support/process.ts";
import { Archive, type ArchiveCase } from "./archive.ts";
import { HttpApi } from "./http_api.ts";
import { STORE_URL, untilBackedUp } from "./object_store.ts";
import { DECADE_MS, SampleData } from "./sample_data.ts";

type Cases = Record<string, ArchiveCase>;

const BACKUP = "cluster.backup";

const [version, flag] = Deno.args;
assert.ok(version !== undefined, "Specify the version, such as 0.10.0");

await Workspace.use(async (workspace) => {
  const archive = Archive.create(workspace, version);
  const singleNode = await writeSingleNode(workspace, archive);
  const cases = flag === "--single-node" ? { one: singleNode["one"] } : {
    ...singleNode,
    ...await writeCluster(workspace, archive),
  };
  Deno.writeTextFileSync(archive.path("expected.json"), JSON.stringify(cases));
  await archive.save(version);
});

/** Writes a node with local packs, and its backup file. */
async function writeSingleNode(
  workspace: Workspace,
  archive: Archive,
): Promise<Cases> {
  const nodes = ["one"];
  await using cluster = await startCluster(workspace, archive, nodes);
  const { data, run } = cluster;
  await data.writePacked(() => run("cluster", "pack"));
  await data.writeUnpacked();
  await run("backup", "take", archive.path(BACKUP));
  const opened = {
    nodes,
    ...data.toExpected("directories"),
  };
  return {
    one: opened,
    one_from_base: { ...opened, withoutCheckpoint: true },
    backup: { nodes: [], backup: BACKUP, ...data.toExpected("backup_file") },
  };
}

/** Writes a cluster with a continuous backup, and a node that is restored from it. */
async function writeCluster(
  workspace: Workspace,
  archive: Archive,
): Promise<Cases> {
  const nodes = ["n1", "n2", "n3"];
  await using cluster = await startCluster(workspace, archive, nodes);
  const { data, run, client, agent } = cluster;
  Deno.mkdirSync(archive.path("archive"));
  await run("backup", "enable", "--archive", STORE_URL);
  await client.storage.configure({
    backupIntervalMs: 500,
    archiveKeepMs: DECADE_MS,
  });
  await data.writePacked(() => run("cluster", "pack"));
  await untilBackedUp(client, archive, agent);
  const earlier = {
    restoreTo: new Date().toISOString(),
    ...data.toExpected("object_store"),
  };
  await data.writeUnpacked();
  await untilBackedUp(client, archive, agent);
  await cluster.kill();
  await archive.runInDirectory([
    "backup",
    "restore",
    STORE_URL,
    "--data-dir",
    "restored",
  ]);
  const opened = {
    ...data.toExpected("directories"),
  };
  const restored = data.toExpected("object_store");
  return {
    three: {
      nodes,
      withoutCheckpoint: true,
      hasStore: true,
      needsClaim: true,
      ...opened,
    },
    archive: { nodes: [], hasStore: true, ...restored },
    archive_earlier: { nodes: [], hasStore: true, ...earlier },
    restored: { nodes: ["restored"], hasStore: true, ...restored },
  };
}

/** Starts a cluster and its clients. Its agents are killed, so their data needs recovery. */
async function startCluster(
  workspace: Workspace,
  archive: Archive,
  nodes: readonly string[],
) {
  const agents = await archive.start(nodes, [
    "--bootstrap-expect",
    `${nodes.length}`,
  ]);
  const agent: AgentProcess = agents[0]!;
  const stack = new AsyncDisposableStack();
  stack.defer(async () => {
    await Promise.all(agents.map((agent) => agent.stop("SIGKILL")));
  });
  const client = stack.use(await archive.client(agents));
  const api = stack.use(new HttpApi(workspace, agent));
  const kafka = stack.use(await archive.connectKafka(agent));
  const kill = () => stack.disposeAsync();
  return {
    agent,
    client,
    data: new SampleData({ client, api, kafka }),
    run: (...args: string[]) =>
      archive.runInDirectory([...args, ...agent.address]),
    kill,
    [Symbol.asyncDispose]: kill,
  };
}
