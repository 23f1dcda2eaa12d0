/**
 * Writes an archive for formats_test.ts with the agents of this checkout:
 *
 *   deno run -A tests/formats/make.ts 0.6.0 [--single-node]
 *
 * With --single-node, the archive has one case, which suits a format between releases.
 * The expected values are derived from the requests (model.ts). It needs Linux.
 * It writes no position files for `produce --follow`: the archives of 0.2.0 and
 * 0.5.0 cover their two formats.
 */
import assert from "node:assert/strict";
import { SUPPORTED_LEVEL } from "../../core/cluster/features/feature_levels.ts";
import { createTarball } from "../../scripts/release/tarball.ts";
import { type AgentProcess, Workspace } from "../e2e/support/process.ts";
import { listFiles } from "../e2e/support/storage.ts";
import { Archive, type ArchiveCase } from "./archive.ts";
import { HttpApi } from "./http_api.ts";
import { STORE_URL, untilBackedUp } from "./object_store.ts";
import { DECADE_MS, SampleData } from "./sample_data.ts";

type Cases = Record<string, ArchiveCase>;

const BACKUP = "cluster.backup";

const [version, flag] = Deno.args;
assert.ok(version !== undefined, "Specify the version, such as 0.6.0");

await Workspace.use(async (workspace) => {
  const archive = new Archive(workspace, version);
  Deno.mkdirSync(archive.path("policy"));
  for (const name of ["model.conf", "policy.csv"]) {
    const source = workspace.path(`config/${name}`);
    Deno.copyFileSync(source, archive.path(`policy/${name}`));
  }
  const singleNode = await writeSingleNode(workspace, archive);
  const cases = flag === "--single-node" ? { one: singleNode["one"] } : {
    ...singleNode,
    ...await writeCluster(workspace, archive),
  };
  Deno.writeTextFileSync(archive.path("expected.json"), JSON.stringify(cases));
  // The reserve is empty space, which an agent creates again.
  for (const path of listFiles(archive.directory, "*/reserve")) {
    Deno.removeSync(path);
  }
  const names = [...Deno.readDirSync(archive.directory)].map(({ name }) =>
    name
  );
  const bytes = await createTarball(archive.directory, names.sort());
  Deno.writeFileSync(Archive.tarballPath(version), bytes);
  console.log(`${Archive.tarballPath(version)}: ${bytes.length} bytes`);
});

/** Writes a node with local packs, and its backup file. */
async function writeSingleNode(
  workspace: Workspace,
  archive: Archive,
): Promise<Cases> {
  const nodes = ["one"];
  await using cluster = await startCluster(workspace, archive, nodes);
  const { data, run } = cluster;
  await data.writePacked(() => run("storage", "pack"));
  await data.writeUnpacked();
  await run("backup", BACKUP);
  const opened = {
    nodes,
    featureLevel: SUPPORTED_LEVEL,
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
  await run("storage", "enable", "--archive", STORE_URL);
  await client.storage.configure({
    backupIntervalMs: 500,
    archiveKeepMs: DECADE_MS,
  });
  await data.writePacked(() => run("storage", "pack"));
  await untilBackedUp(client, archive, agent);
  const earlier = {
    restoreTo: new Date().toISOString(),
    ...data.toExpected("object_store"),
  };
  await data.writeUnpacked();
  await untilBackedUp(client, archive, agent);
  await cluster.kill();
  await archive.run(["restore", STORE_URL, "--data-dir", "restored"]);
  const opened = {
    featureLevel: SUPPORTED_LEVEL,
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
    run: (...args: string[]) => archive.run([...args, ...agent.address]),
    kill,
    [Symbol.asyncDispose]: kill,
  };
}
