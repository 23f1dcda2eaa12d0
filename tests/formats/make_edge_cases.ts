/**
 * Writes the archive of edge_cases_test.ts with released programs from the git history:
 *
 *   deno run -A tests/formats/make_edge_cases.ts PATH_OF_DENO_2.9.6
 *
 * The argument is the runtime of those programs. Record N of a topic is "TOPIC N".
 */
import assert from "node:assert/strict";
import {
  extractReleaseSources,
  RELEASES,
} from "../../scripts/check/released.ts";
import {
  type AgentProcess,
  programFromSource,
  until,
  Workspace,
} from "../e2e/support/process.ts";
import { listFiles } from "../e2e/support/storage.ts";
import { Archive } from "./archive.ts";
import { HttpApi } from "./http_api.ts";
import { EDGE_CASES } from "./tarballs.ts";

const [runtime = assert.fail("Specify the path of Deno 2.9.6")] = Deno.args;

await Workspace.use(async (workspace) => {
  const archive = Archive.create(workspace, EDGE_CASES);
  await writePinnedCluster(workspace, archive);
  await writeDamagedNode(workspace, archive);
  await writeBackups(workspace, archive);
  await archive.save(EDGE_CASES);
});

/** Pins a cluster of 0.6.0, and kills its nodes one at a time between writes. */
async function writePinnedCluster(
  workspace: Workspace,
  archive: Archive,
): Promise<void> {
  await useRelease(archive, "0.6.0");
  const nodes = ["n1", "n2", "n3"];
  const [n1, n2, n3] = await archive.start(nodes, ["--bootstrap-expect", "3"]);
  using api = new HttpApi(workspace, n1!);
  const untilWritten = (node: string, value: string) =>
    until(
      `${node} has written "${value}"`,
      () =>
        listFiles(archive.path(node), "**/*.segment").some((path) =>
          Deno.readTextFileSync(path).includes(value)
        ),
    );
  await run(archive, n1!, "logs create orders");
  await run(archive, n1!, "feature-level pin");
  await produce(api, "orders", 0);
  await untilWritten("n3", "orders 0");
  await n3!.stop("SIGKILL");
  await produce(api, "orders", 1);
  await until("n1 leads", async () => {
    const { servers } = await api.call("log.v1.Log/GetServers", {});
    if (servers.some(({ id, isLeader }) => id === "n1" && isLeader)) {
      return true;
    }
    await run(archive, n1!, "transfer-leader --to n1");
    return false;
  });
  // The leader appends the record before it notices that it is alone.
  n2!.kill("SIGKILL");
  const unacknowledged = assert.rejects(produce(api, "orders", 2));
  await untilWritten("n1", "orders 2");
  await n1!.stop("SIGKILL");
  await unacknowledged;
}

/** Fills three segments of a node of 0.6.0, and flips a bit of record 10 in the first. */
async function writeDamagedNode(
  workspace: Workspace,
  archive: Archive,
): Promise<void> {
  await useRelease(archive, "0.6.0");
  const [agent] = await archive.start(["damaged"]);
  using api = new HttpApi(workspace, agent!);
  const padding = [{ name: "padding", value: btoa(" ".repeat(4_000)) }];
  for (let offset = 0; offset < 40; offset++) {
    await produce(api, "default", offset, padding);
  }
  await agent!.stop("SIGTERM");
  // A checkpoint would spare the node the replay of the damaged entry.
  Deno.removeSync(archive.path("damaged/groups/0/checkpoint"));
  const log = archive.path("damaged/groups/0/log");
  const [segment = assert.fail()] = listFiles(log, "*.segment").sort();
  const bytes = Deno.readFileSync(segment);
  const position = new TextDecoder("latin1").decode(bytes).indexOf(
    "default 10",
  );
  assert.ok(position > 0);
  bytes[position]! ^= 1;
  Deno.writeFileSync(segment, bytes);
}

/** Backs up an agent of 0.9.0 with CLIs that do not know all sections of its state. */
async function writeBackups(
  workspace: Workspace,
  archive: Archive,
): Promise<void> {
  await useRelease(archive, "0.9.0");
  const [agent = assert.fail()] = await archive.start(["source"]);
  using api = new HttpApi(workspace, agent);
  await run(archive, agent, "topics create orders --partitions 2");
  await produce(api, "orders", 0);
  await produce(api, "orders/1", 0);
  await run(archive, agent, "groups reset shop --topic orders --to 1 --yes");
  await run(archive, agent, "users create anna --grant consume:orders");
  await run(archive, agent, "topics create mail");
  await writeStoredJob(api);
  for (const version of ["0.2.0", "0.6.0"]) {
    await useRelease(archive, version);
    await run(archive, agent, `backup take ${version}.backup`);
  }
  await useRelease(archive, "0.9.0");
  await run(archive, agent, "access grants-only on --yes");
  await useRelease(archive, "0.7.0");
  await run(archive, agent, "backup take 0.7.0.backup");
  await agent.stop("SIGKILL");
  Deno.removeSync(archive.path("source"), { recursive: true });
}

/** Adds a job that is due in 2100, and waits until it has moved to its queue's store. */
async function writeStoredJob(api: HttpApi): Promise<void> {
  const record = { value: btoa("mail 0") };
  await api.call("proglog.v1.Transactions/TransactJobsWithOptions", {
    appends: [{
      topic: "mail",
      newJobs: [{ id: "later", record, dueMs: Date.UTC(2100, 0) }],
    }],
  });
  await until("the job is in the store", async () => {
    await api.call("proglog.v1.Queues/TakeJobs", {
      options: { log: "mail", queue: "workers", attemptsMax: 7 },
      ...{ worker: "worker", count: 1, waitMs: 100 },
    });
    const { cursors } = await api.call("proglog.v1.Consumers/ListCursors", {});
    return cursors.some(({ log, nextOffset }) =>
      log === "mail" && nextOffset === "1"
    );
  });
}

/** Makes the archive start the agents and commands of a release. */
async function useRelease(archive: Archive, version: string): Promise<void> {
  const release = RELEASES.find((release) => release.version === version)!;
  const sources = await extractReleaseSources(release);
  assert.ok(sources !== undefined, `The git history lacks ${version}`);
  archive.program = programFromSource(sources).with(0, runtime);
}

function run(
  archive: Archive,
  agent: AgentProcess,
  command: string,
): Promise<string> {
  return archive.runInDirectory([...command.split(" "), ...agent.address]);
}

/** Appends a record, which the idempotent producer 7 sends in "orders". */
function produce(
  api: HttpApi,
  log: string,
  offset: number,
  headers: readonly object[] = [],
): Promise<unknown> {
  return api.call("log.v1.Log/Produce", {
    log,
    ...log === "orders" && { producerId: 7, sequence: offset + 1 },
    records: [{ value: btoa(`${log} ${offset}`), headers }],
  });
}
