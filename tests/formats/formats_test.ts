/**
 * Tests that the current agent opens data written by earlier versions. Records,
 * logs, cursors, producer state, queues, streams and position files must be
 * preserved, also after the records have moved into packs. Each archive is named after the version or commit that wrote it,
 * and make.ts writes one for the next release.
 *
 *   0d6d43b  version 0.2.0: a single node with 14 logs and a snapshot, its backup, and
 *            a cluster whose leader was killed while a worker held jobs
 *   57cd8a5  version 0.1.0: a single node with 305 logs, deleted segments and
 *            relocated records, its backup, and a cluster of which n2 was killed
 *   6fc65b7  the first format, which `proglog log upgrade` converts: a single node,
 *            and a cluster whose log starts at offset 880
 */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { type AgentProcess, Workspace } from "../e2e/support/process.ts";
import { listFiles, PACKS } from "../e2e/support/storage.ts";
import { Archive, type ArchiveCase, produce, readContents } from "./archive.ts";
import { checkFollowedFiles } from "./followed_files.ts";
import { HttpApi } from "./http_api.ts";
import { checkQueues } from "./queues.ts";
import { checkStreams } from "./streams.ts";

const ARCHIVES = [...Deno.readDirSync(import.meta.dirname ?? ".")]
  .flatMap(({ name }) => /^(.+)\.tar\.gz$/.exec(name)?.[1] ?? [])
  .sort();

for (const version of ARCHIVES) {
  Deno.test(`agents open all data that ${version} wrote`, (test) =>
    Workspace.use(async (workspace) => {
      const cases = Archive.open(workspace, version).expected;
      for (const [name, expected] of Object.entries(cases)) {
        await test.step(name, async () => {
          const archive = Archive.open(workspace, version);
          const agents = expected.backup === undefined
            ? await startAgents(workspace, archive, expected)
            : await restoreBackup(workspace, archive, expected.backup);
          try {
            await checkContents({ workspace, archive, agents }, expected);
          } finally {
            await Promise.all(agents.map((agent) => agent.stop("SIGTERM")));
          }
        });
      }
    }));
}

/**
 * Starts agents on the archived data. Data in format 1 must first be rejected,
 * and is then upgraded.
 */
async function startAgents(
  workspace: Workspace,
  archive: Archive,
  { nodes, withoutCheckpoint }: ArchiveCase,
): Promise<AgentProcess[]> {
  const paths = nodes.map((node) => archive.path(node));
  if (withoutCheckpoint) {
    for (const path of paths) {
      rmSync(`${path}/groups/0/checkpoint`, { force: true });
    }
  }
  const [firstPath = ""] = paths;
  const verification = await workspace.run(["log", "verify", firstPath]);
  if (verification.code === 0) return await archive.start(nodes);
  for (const command of ["agent --data-dir", "log dump", "recover"]) {
    const { code, stderr } = await workspace.run([
      ...command.split(" "),
      firstPath,
    ]);
    assert.equal(code, 1);
    assert.match(stderr, /an older proglog wrote it \(format 1\)/);
    assert.ok(stderr.includes(`\`proglog log upgrade ${firstPath}\``), stderr);
  }
  const upgraded = await workspace.run(["log", "upgrade", ...paths]);
  assert.equal(upgraded.code, 0, upgraded.stderr);
  return await archive.start(nodes);
}

async function restoreBackup(
  workspace: Workspace,
  archive: Archive,
  file: string,
): Promise<AgentProcess[]> {
  const agents = await archive.start(["restored"]);
  const args = ["restore", archive.path(file), ...agents[0]!.address];
  const { code, stderr } = await workspace.run(args);
  assert.equal(code, 0, stderr);
  return agents;
}

async function checkContents(
  { workspace, archive, agents }: {
    workspace: Workspace;
    archive: Archive;
    agents: readonly AgentProcess[];
  },
  { logs, cursors, repeated, hasQueuesAndStreams, followedClusterId }:
    ArchiveCase,
): Promise<void> {
  const [agent = assert.fail()] = agents;
  await using client = await archive.client(agents);
  assert.deepEqual(await readContents(client), { logs, cursors });
  const packing = await workspace.run(["storage", "pack", ...agent.address]);
  assert.equal(packing.code, 0, packing.stderr);
  assert.notDeepEqual(listFiles(archive.directory, `*/${PACKS}`), []);
  assert.deepEqual(
    await readContents(client),
    { logs, cursors },
    "after packing",
  );
  for (const { offset, ...request } of repeated) {
    assert.equal(await produce(client, request), offset);
  }
  if (followedClusterId !== undefined) {
    const clusterId = followedClusterId;
    await checkFollowedFiles({ workspace, archive, agent, client, clusterId });
  }
  if (hasQueuesAndStreams) {
    using api = new HttpApi(workspace, agent);
    await checkStreams(api);
    await checkQueues(api, client);
  }
}
