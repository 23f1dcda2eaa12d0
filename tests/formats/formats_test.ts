/**
 * Tests that the current agent opens data written by earlier versions. Records,
 * logs, cursors, producer state, queues, streams, topics, consumer groups and
 * position files must be preserved, also after the records have moved into new
 * packs. Each archive is named after the version or commit that wrote it, and
 * make.ts writes one for the next release. Every case ends at the current feature level.
 *
 *   8e25426  version 0.9.0: what level 15 added, in a node, a cluster, their backups
 *            and restores: stores of jobs, resets, schedules, logouts, restores of
 *            topics and copies from Kafka; and nodes that are pinned at 13 and 14
 *   0.9.0    version 0.9.0: all of sample_data.ts in a killed node, a killed cluster,
 *            their backups and restores
 *   754a8c8  version 0.8.0: what level 14 added, in a node, a cluster, their backups
 *            and restores: ledgers with keys, job IDs, results and schedules, share
 *            groups, settings of groups, imported partitions and `grants-only`
 *   0.8.0    version 0.8.0: a killed node with all of sample_data.ts
 *   2dbed8e  version 0.7.0: what levels 10 to 13 added, in a node, a cluster, their
 *            backups and restores: access, Kafka batches in packs, idempotency keys,
 *            paused queues and retention, groups of the consumer protocol, 10,610
 *            transactional IDs, invitations and contexts
 *   level-13 feature level 13: a killed node with Kafka batches in packs, an
 *            uncompressed batch in an entry, and a stream with deltas and a base
 *   14a687b  version 0.6.0: the cases of 0.5.0 with all codecs, both kinds of
 *            transaction and owners; a rolled-back disk, a key index, and a manifest
 *            with parts
 *   level-9  feature level 9: a killed node with native transactions, and with
 *            committed, aborted and open Kafka transactions
 *   level-8  feature level 8: a killed node with a compressed Kafka batch
 *            of each codec
 *   a76af84  version 0.5.0: a killed node with packs, compacted logs, topics and
 *            groups, its backup, a killed cluster with a continuous backup in a
 *            directory, and a node that was restored from it and never started
 *   0d6d43b  version 0.2.0: a single node with 14 logs and a snapshot, its backup, and
 *            a cluster whose leader was killed while a worker held jobs
 *   57cd8a5  version 0.1.0: a single node with 305 logs, deleted segments and
 *            relocated records, its backup, and a cluster of which n2 was killed
 *   6fc65b7  the first format, which `proglog repair upgrade` converts: a single node,
 *            and a cluster whose log starts at offset 880
 */
import assert from "node:assert/strict";
import { existsSync, rmSync } from "node:fs";
import { RELEASES } from "../../scripts/check/released.ts";
import { getTestReleases } from "../../scripts/check/test_plan.ts";
import { type AgentProcess, Workspace } from "../e2e/support/process.ts";
import { listFiles, PACKS } from "../e2e/support/storage.ts";
import { LINUX, testWith } from "../support/requirements.ts";
import { checkAccess } from "./access.ts";
import { Archive, type ArchiveCase, produce } from "./archive.ts";
import { checkCalls, withRecoveryFence } from "./calls.ts";
import { checkContents, checkLogs, toCompacted } from "./contents.ts";
import { checkFollowedFiles } from "./followed_files.ts";
import { HttpApi } from "./http_api.ts";
import { checkInvitation } from "./invitations.ts";
import { checkContinuedBackup, restoreStore } from "./object_store.ts";
import { checkPinnedStart, END_OF_PIN } from "./pins.ts";
import { checkQueues } from "./queues.ts";
import { checkStreams } from "./streams.ts";
import { EDGE_CASES, listArchives, readArchivedText } from "./tarballs.ts";
import { checkKafka } from "./topics.ts";
import { checkTransactions } from "./transactions.ts";

/** The archives from between releases, and the release that each counts as part of. */
const NEXT_RELEASES: Readonly<Record<string, string>> = {
  "6fc65b7": "0.1.0",
  "level-8": "0.6.0",
  "level-9": "0.6.0",
  "level-13": "0.7.0",
};

/** The running agents of a case, on their own copy of an archive. */
interface OpenedCase {
  readonly workspace: Workspace;
  readonly archive: Archive;
  readonly agents: readonly AgentProcess[];
  readonly source: AgentProcess | undefined;
}

const ARCHIVES = listArchives().filter((name) =>
  name !== EDGE_CASES && isSampled(name)
);

for (const version of ARCHIVES) {
  for (const [name, expected] of Object.entries(readCases(version))) {
    const title = `agents open all data that ${version} wrote: ${name}`;
    const run = () =>
      Workspace.use((workspace) => runCase(workspace, version, expected));
    if (expected.hasStore) testWith(LINUX, title, run);
    else Deno.test(title, run);
  }
}

/**
 * Reports whether this run includes the release that wrote an archive. An archive of
 * a version that is not released yet is always included.
 */
function isSampled(name: string): boolean {
  const release = RELEASES.find(({ version, commit }) =>
    version === (NEXT_RELEASES[name] ?? name) || commit.startsWith(name)
  );
  return release === undefined || getTestReleases().includes(release.version);
}

/** Returns the test cases of an archive, by name. */
function readCases(version: string): Record<string, ArchiveCase> {
  return JSON.parse(readArchivedText(version, "expected.json"));
}

async function runCase(
  workspace: Workspace,
  version: string,
  expected: ArchiveCase,
): Promise<void> {
  const { nodes, kafkaSource, options, hasPlaintext = false } = expected;
  const archive = Archive.open(workspace, version);
  archive.hasPlaintext = hasPlaintext;
  archive.installCredentials();
  for (const subject of expected.subjects ?? []) {
    await archive.run(["certs", "issue", subject]);
  }
  const [agents, sources] = await Promise.all([
    nodes.length > 0
      ? startAgents(workspace, archive, expected)
      : restore(archive, expected),
    archive.start(kafkaSource === undefined ? [] : [kafkaSource], options),
  ]);
  await checkCase({ workspace, archive, agents, source: sources[0] }, expected);
}

/** Starts agents on the archived data, after the steps that it needs of an operator. */
async function startAgents(
  workspace: Workspace,
  archive: Archive,
  { nodes, withoutCheckpoint, pin, options = [] }: ArchiveCase,
): Promise<AgentProcess[]> {
  const paths = nodes.map((node) => archive.path(node));
  const [firstPath = ""] = paths;
  if (withoutCheckpoint) {
    for (const path of paths) {
      rmSync(`${path}/groups/0/checkpoint`, { force: true });
    }
  }
  if (existsSync(`${firstPath}/logs/default`)) {
    await checkFormat1IsRejected(workspace, firstPath);
    await archive.run(["repair", "upgrade", ...paths]);
  }
  await archive.run(["repair", "verify", firstPath]);
  if (pin === undefined) return await archive.start(nodes, options);
  for (const node of nodes) {
    assert.deepEqual(await checkPinnedStart(archive, node, pin), []);
  }
  return await archive.start(nodes, [...options, ...END_OF_PIN]);
}

/** Asserts that the commands that open a data directory name the step that converts it. */
async function checkFormat1IsRejected(
  workspace: Workspace,
  path: string,
): Promise<void> {
  for (const command of ["agent --data-dir", "repair dump", "repair recover"]) {
    const { code, stderr } = await workspace.run([...command.split(" "), path]);
    assert.equal(code, 1);
    assert.ok(stderr.includes(`\`proglog repair upgrade ${path}\``), stderr);
  }
}

/** Starts a new node from the case's backup file, or from the object store. */
async function restore(
  archive: Archive,
  { backup, restoreOptions = [], restoreTo, options }: ArchiveCase,
): Promise<AgentProcess[]> {
  const node = "new";
  if (backup === undefined) {
    const time = restoreTo === undefined ? [] : ["--to", restoreTo];
    await restoreStore(archive, node, time);
    return await archive.start([node], options);
  }
  const agents = await archive.start([node], options);
  await archive.call(agents[0]!, [
    ...["backup", "restore", archive.path(backup)],
    ...restoreOptions,
  ]);
  return agents;
}

async function checkCase(
  { workspace, archive, agents, source }: OpenedCase,
  expected: ArchiveCase,
): Promise<void> {
  const { final, hasStore, followedClusterId: clusterId } = expected;
  const [agent = assert.fail()] = agents;
  await using client = await archive.client(agents);
  using api = new HttpApi(workspace, agent);
  const target = { workspace, archive, agent, api, source };
  await api.untilUpgraded();
  await checkCalls(target, expected.firstCalls);
  if (expected.access !== undefined) await checkAccess(api, expected.access);
  await checkContents(client, expected);
  await checkCalls(target, expected.calls);
  if (expected.transactions !== undefined) {
    await using kafka = await archive.connectKafka(agent);
    await checkTransactions({ client, api, kafka }, expected.transactions);
  }
  if (final === undefined) {
    if (expected.needsClaim) {
      await archive.call(agent, ["repair", "claim", "--yes"]);
    }
    await archive.call(agent, ["cluster", "pack"]);
    if (!hasStore) {
      assert.notDeepEqual(listFiles(archive.directory, `*/${PACKS}`), []);
    }
    await checkContents(client, toCompacted(expected));
  }
  if (expected.kafka !== undefined) {
    await using kafka = await archive.connectKafka(agent);
    await checkKafka(kafka, expected.kafka, expected);
  }
  for (const { offset, ...request } of expected.repeated) {
    assert.equal(await produce(client, request), offset);
  }
  if (clusterId !== undefined) {
    await checkFollowedFiles({ workspace, archive, agent, client, clusterId });
  }
  if (expected.hasQueuesAndStreams) {
    await checkStreams(api, expected);
    await checkQueues(api, client, expected);
  }
  if (final !== undefined) {
    const isRestored = expected.nodes.length === 0;
    const calls = isRestored
      ? final.calls?.map(withRecoveryFence)
      : final.calls;
    await checkCalls(target, calls);
    await checkLogs(client, final.logs);
  }
  if (expected.invitation !== undefined) {
    await checkInvitation(
      { archive, seed: agent, client },
      expected.invitation,
    );
  }
  // The other cases of a store only differ in how the data directory is made.
  if (hasStore && expected.nodes.length > 0) {
    await checkContinuedBackup({ archive, agents, client }, final ?? expected);
  }
}
