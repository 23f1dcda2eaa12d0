/** Tests the errors of requests that need an archive that is gone or does not respond. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { outcomeOf, type ProglogError } from "../../core/errors.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import { Cluster } from "./support/cluster.ts";
import { clusterClient } from "./support/cluster_client.ts";
import { Workspace } from "./support/process.ts";
import {
  directoryArchive,
  enableArchive,
  listFiles,
  runStorage,
} from "./support/storage.ts";

/**
 * The timeout of the requests. It is shorter than any timeout of the agent, and long
 * enough for the agent to leave its full margin for the response.
 */
const TIMEOUT_MS = 4_000;

/** Starts a node whose jobs and schedules are only in the archive, and stops it. */
async function archiveJobs(workspace: Workspace): Promise<Cluster> {
  const cluster = await Cluster.start(workspace, { count: 1 });
  await enableArchive(cluster, directoryArchive(workspace));
  const commands = [
    "topics create jobs",
    "queues set jobs",
    "produce -t jobs --job-id a first",
    "queues schedule jobs tick value --every 1h",
  ];
  for (const command of commands) {
    const args = [...command.split(" "), ...cluster.addresses];
    const { code, stderr } = await workspace.run(args);
    assert.equal(code, 0, stderr);
  }
  await runStorage(cluster, "cluster", "pack");
  await cluster.agent("node-1").stop("SIGTERM");
  return cluster;
}

/** Resolves to the error of a request, and asserts that it names the archive. */
async function expectArchiveError(
  request: Promise<unknown>,
): Promise<ProglogError> {
  const error = await request.then(() => assert.fail("no error"), (e) => e);
  assert.match(error.message, /the archive file:/);
  return error;
}

/** Sends concurrent requests, two of which need the same lock. Resolves to their errors. */
async function failRequests(client: ProglogClient) {
  const queue = client.queue("jobs");
  const ref = { log: "jobs", queue: "workers" };
  const [added, addedAgain] = await Promise.all([
    queue.add("second", { id: "a" }),
    queue.add("third", { id: "a" }),
    queue.get("a"),
    Array.fromAsync(client.queues.jobs(ref)),
    Array.fromAsync(client.queues.jobs({ ...ref, state: "done" })),
    queue.schedules(),
  ].map(expectArchiveError));
  return [added!, addedAgain!];
}

Deno.test("requests name an archive whose directory is gone", () =>
  Workspace.use(async (workspace) => {
    const cluster = await archiveJobs(workspace);
    await Deno.rename(workspace.path("archive"), workspace.path("moved"));
    await cluster.launch("node-1");
    await using client = clusterClient(cluster, { timeoutMs: TIMEOUT_MS });
    await failRequests(client);
    await Deno.rename(workspace.path("moved"), workspace.path("archive"));
    await using patientClient = clusterClient(cluster);
    assert.ok(await patientClient.queue("jobs").get("a"));
  }));

Deno.test("requests name an archive that does not respond, before their deadline", () =>
  Workspace.use(async (workspace) => {
    const cluster = await archiveJobs(workspace);
    // Opening a named pipe blocks, like a file on a mount whose server is down.
    for (const path of listFiles(workspace.path("archive"), "*/packs/*")) {
      await Deno.remove(path);
      execFileSync("mkfifo", [path]);
    }
    await cluster.launch("node-1");
    try {
      await using client = clusterClient(cluster, { timeoutMs: TIMEOUT_MS });
      const errors = await failRequests(client);
      assert.deepEqual(errors.map(outcomeOf), ["not_done", "not_done"]);
    } finally {
      await cluster.agent("node-1").stop("SIGKILL");
    }
  }));
