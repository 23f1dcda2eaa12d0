/**
 * Tests that the current agent opens data written by earlier versions. Records,
 * logs, cursors, producer state, queues, streams, topics, consumer groups and
 * position files must be preserved, also after the records have moved into new
 * packs. Each archive is named after the version or commit that wrote it, and
 * make.ts writes one for the next release.
 *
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
import { rmSync } from "node:fs";
import { FEATURES } from "../../core/cluster/features/feature_levels.ts";
import { type Release, RELEASES } from "../../scripts/check/released.ts";
import { getTestReleases } from "../../scripts/check/test_plan.ts";
import { type AgentProcess, Workspace } from "../e2e/support/process.ts";
import { listFiles, PACKS } from "../e2e/support/storage.ts";
import { LINUX, stepWith } from "../support/requirements.ts";
import { checkAccess } from "./access.ts";
import { Archive, type ArchiveCase, produce } from "./archive.ts";
import { checkCalls, withRecoveryFence } from "./calls.ts";
import { checkContents, checkLogs, toCompacted } from "./contents.ts";
import { checkFollowedFiles } from "./followed_files.ts";
import { HttpApi } from "./http_api.ts";
import { checkInvitation } from "./invitations.ts";
import { checkContinuedBackup, STORE_URL } from "./object_store.ts";
import { checkQueues } from "./queues.ts";
import { checkStreams } from "./streams.ts";
import { checkKafka } from "./topics.ts";
import { checkTransactions } from "./transactions.ts";

const ARCHIVES = [...Deno.readDirSync(import.meta.dirname ?? ".")]
  .flatMap(({ name }) => /^(.+)\.tar\.gz$/.exec(name)?.[1] ?? [])
  .filter(isSampled).sort();

for (const version of ARCHIVES) {
  Deno.test(`agents open all data that ${version} wrote`, (test) =>
    Workspace.use(async (workspace) => {
      const first = Archive.open(workspace, version);
      first.installCredentials();
      const cases = first.expected;
      const subjects = Object.values(cases).flatMap(({ subjects = [] }) =>
        subjects
      );
      for (const subject of new Set(subjects)) {
        const { code, stderr } = await workspace.run([
          "certs",
          "issue",
          subject,
        ]);
        assert.equal(code, 0, stderr);
      }
      for (const [name, expected] of Object.entries(cases)) {
        const run = async () => {
          const archive = Archive.open(workspace, version);
          archive.hasPlaintext = expected.hasPlaintext ?? false;
          const agents = expected.nodes.length > 0
            ? await startAgents(workspace, archive, expected)
            : await restore(archive, expected);
          try {
            await checkCase({ workspace, archive, agents }, expected);
          } finally {
            await Promise.all(agents.map((agent) => agent.stop("SIGTERM")));
          }
        };
        await (expected.hasStore
          ? stepWith(test, LINUX, name, run)
          : test.step(name, run));
      }
    }));
}

/**
 * Reports whether this run includes the release that wrote an archive. An archive of
 * a level that is not released yet is always included.
 */
function isSampled(name: string): boolean {
  const release = findRelease(name);
  return release === undefined || getTestReleases().includes(release.version);
}

/**
 * Returns the release of an archive. The first format counts as part of the first
 * release, and a feature level as part of the release that introduced it.
 */
function findRelease(name: string): Release | undefined {
  if (name === "6fc65b7") return RELEASES[0];
  const feature = Object.values(FEATURES)
    .find(({ level }) => name === `level-${level}`);
  return RELEASES.find(({ version, commit }) =>
    version === (feature?.version ?? name) || commit.startsWith(name)
  );
}

/**
 * Starts agents on the archived data. Data in format 1 must first be rejected,
 * and is then upgraded.
 */
async function startAgents(
  workspace: Workspace,
  archive: Archive,
  { nodes, withoutCheckpoint, options }: ArchiveCase,
): Promise<AgentProcess[]> {
  const paths = nodes.map((node) => archive.path(node));
  if (withoutCheckpoint) {
    for (const path of paths) {
      rmSync(`${path}/groups/0/checkpoint`, { force: true });
    }
  }
  const [firstPath = ""] = paths;
  const verification = await workspace.run(["log", "verify", firstPath]);
  if (verification.code === 0) return await archive.start(nodes, options);
  for (const command of ["agent --data-dir", "log dump", "recover"]) {
    const { code, stderr } = await workspace.run([
      ...command.split(" "),
      firstPath,
    ]);
    assert.equal(code, 1);
    assert.match(stderr, /an older proglog wrote it \(format 1\)/);
    assert.ok(
      stderr.includes(`\`proglog repair upgrade ${firstPath}\``),
      stderr,
    );
  }
  const upgraded = await workspace.run(["log", "upgrade", ...paths]);
  assert.equal(upgraded.code, 0, upgraded.stderr);
  return await archive.start(nodes);
}

/** Starts a new node from the case's backup file, or from the object store. */
async function restore(
  archive: Archive,
  { backup, restoreTo, options }: ArchiveCase,
): Promise<AgentProcess[]> {
  const node = "new";
  if (backup === undefined) {
    const time = restoreTo === undefined ? [] : ["--to", restoreTo];
    await archive.run(["restore", STORE_URL, "--data-dir", node, ...time]);
    return await archive.start([node], options);
  }
  const agents = await archive.start([node], options);
  await archive.run(["restore", backup, ...agents[0]!.address]);
  return agents;
}

async function checkCase(
  { workspace, archive, agents }: {
    workspace: Workspace;
    archive: Archive;
    agents: readonly AgentProcess[];
  },
  expected: ArchiveCase,
): Promise<void> {
  const { featureLevel, final, hasStore, followedClusterId: clusterId } =
    expected;
  const [agent = assert.fail()] = agents;
  await using client = await archive.client(agents);
  using api = new HttpApi(workspace, agent);
  await api.untilAvailable();
  await checkCalls({ workspace, archive, agent }, expected.firstCalls);
  if (expected.access !== undefined) await checkAccess(api, expected.access);
  await checkContents(client, expected);
  await checkCalls({ workspace, archive, agent }, expected.calls);
  if (expected.transactions !== undefined) {
    await using kafka = await archive.connectKafka(agent);
    await checkTransactions({ client, api, kafka }, expected.transactions);
  }
  if (final === undefined) {
    if (expected.needsClaim) {
      await archive.call(agent, ["storage", "claim", "--yes"]);
    }
    await archive.call(agent, ["storage", "pack"]);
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
  // The first job that dies raises the level, so this check precedes those of queues.
  if (featureLevel !== undefined) {
    assert.equal((await client.status()).featureLevel?.level, featureLevel);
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
    await checkCalls({ workspace, archive, agent }, calls);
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
