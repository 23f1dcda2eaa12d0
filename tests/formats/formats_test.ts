/**
 * Data of earlier versions, opened by agents of today: each record with its offset,
 * times, key and headers, each log with its settings, each cursor, and the answer to
 * a repeated request are as they were. A format that was changed without a way over
 * shows here. Each archive in this folder is named by the version or the commit whose
 * agents made the data; make.ts makes one for the next release:
 *
 *   57cd8a5  one: a node alone, with 305 logs, several segments gone and records
 *            carried forward; n1, n2, n3: a cluster, n2 was killed; and a backup
 *   6fc65b7  the first format, which `proglog log upgrade` brings over: one node,
 *            and a cluster whose log begins at offset 880
 */
import assert from "node:assert/strict";
import { type AgentProcess, Workspace } from "../e2e/support/process.ts";
import { Archive, contentsOf, type Expected, produce } from "./archive.ts";

const ARCHIVES = [...Deno.readDirSync(import.meta.dirname ?? ".")]
  .flatMap(({ name }) => /^(.+)\.tar\.gz$/.exec(name)?.[1] ?? [])
  .sort();

for (const version of ARCHIVES) {
  Deno.test(`agents have all that agents of ${version} left: alone, in a cluster, in a backup`, async () => {
    await Workspace.use(async (workspace) => {
      const archive = Archive.open(workspace, version);
      for (const expected of Object.values(archive.expected)) {
        const agents = expected.backup === undefined
          ? await open(workspace, archive, expected.nodes)
          : await restore(workspace, archive, expected.backup);
        await check(archive, agents, expected);
      }
    });
  });
}

/** Data of the first format is refused by its name, and brought over. */
async function open(
  workspace: Workspace,
  archive: Archive,
  nodes: readonly string[],
): Promise<AgentProcess[]> {
  const paths = nodes.map((node) => archive.path(node));
  const [first = ""] = paths;
  const agent = await workspace.run(["log", "verify", first]);
  if (agent.code === 0) return await archive.start(nodes);
  for (const verb of ["agent --data-dir", "log dump", "recover"]) {
    const { code, stderr } = await workspace.run([...verb.split(" "), first]);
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
  archive: Archive,
  agents: readonly AgentProcess[],
  { logs, cursors, repeated }: Expected,
): Promise<void> {
  await using client = await archive.client(agents);
  const found = await contentsOf(client);
  assert.deepEqual(found, { logs, cursors });
  for (const { offset, ...request } of repeated) {
    const answered = await produce(client, request);
    assert.equal(answered, offset);
  }
  await Promise.all(agents.map((agent) => agent.end("SIGTERM")));
}
