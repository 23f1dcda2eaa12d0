/**
 * Opens the data of earlier versions with today's agents. Records, logs, cursors,
 * producer state, queues, streams and position files must be as they were. Each
 * archive is named after the version or commit that wrote it, and make.ts writes
 * one for the next release.
 *
 *   0d6d43b  version 0.2.0: a single node with 14 logs and a base, its backup, and
 *            a cluster whose leader was killed while a worker held jobs
 *   57cd8a5  version 0.1.0: a single node with 305 logs, deleted segments and
 *            relocated records, its backup, and a cluster of which n2 was killed
 *   6fc65b7  the first format, which `proglog log upgrade` converts: a single node,
 *            and a cluster whose log starts at offset 880
 */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { type AgentProcess, Workspace } from "../e2e/support/process.ts";
import { Archive, type Expected, produce, readContents } from "./archive.ts";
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
            ? await open(workspace, archive, expected)
            : await restore(workspace, archive, expected.backup);
          try {
            await check({ workspace, archive, agents }, expected);
          } finally {
            await Promise.all(agents.map((agent) => agent.stop("SIGTERM")));
          }
        });
      }
    }));
}

/** Starts agents on the data. The first format must be rejected, then converted. */
async function open(
  workspace: Workspace,
  archive: Archive,
  { nodes, withoutCheckpoint }: Expected,
): Promise<AgentProcess[]> {
  const paths = nodes.map((node) => archive.path(node));
  if (withoutCheckpoint) {
    for (const path of paths) {
      rmSync(`${path}/groups/0/checkpoint`, { force: true });
    }
  }
  const [first = ""] = paths;
  const agent = await workspace.run(["log", "verify", first]);
  if (agent.code === 0) return await archive.start(nodes);
  for (const command of ["agent --data-dir", "log dump", "recover"]) {
    const { code, stderr } = await workspace.run([
      ...command.split(" "),
      first,
    ]);
    assert.equal(code, 1);
    assert.match(stderr, /an older proglog wrote it \(format 1\)/);
    assert.ok(stderr.includes(`\`proglog log upgrade ${first}\``), stderr);
  }
  const upgraded = await workspace.run(["log", "upgrade", ...paths]);
  assert.equal(upgraded.code, 0, upgraded.stderr);
  return await archive.start(nodes);
}

async function restore(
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

async function check(
  { workspace, archive, agents }: {
    workspace: Workspace;
    archive: Archive;
    agents: readonly AgentProcess[];
  },
  { logs, cursors, repeated, hasQueuesAndStreams, followedClusterId }: Expected,
): Promise<void> {
  const [agent = assert.fail()] = agents;
  await using client = await archive.client(agents);
  assert.deepEqual(await readContents(client), { logs, cursors });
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
