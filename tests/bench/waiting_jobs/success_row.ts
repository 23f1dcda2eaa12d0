/** The row that compares jobs that succeed with those of the last release without stores. */
import assert from "node:assert/strict";
import { getRelease } from "../../compat/support/released_program.ts";
import { forEachConcurrently, type RowContext } from "../storage/row.ts";
import { alternate } from "../versus_kafka/rate_rows.ts";
import {
  type Burst,
  reportBursts,
  type Server,
  startServer,
  timeBurst,
  timeSuccesses,
  VALUE,
} from "./load.ts";

const BASELINE_VERSION = "0.8.0";
const BACKLOG_JOBS = 30_000;
const JOBS_WITH_IDS = 5_000;
const WORKER_CONCURRENCY = 64;
/** The differences are small, so the row needs more rounds than the others. */
const ROUND_COUNT = 9;

/** Compares this tree with the release. Both run from source, each with its own client. */
export async function measureSuccesses(context: RowContext): Promise<void> {
  const { workspace, scale } = context;
  const release = getRelease(BASELINE_VERSION);
  const servers = [
    await startServer(workspace, { name: "current" }),
    await startServer(workspace, {
      name: "released",
      program: release.program,
      connect: (await release.client()).createClient,
    }),
  ];
  await using stack = new AsyncDisposableStack();
  for (const { client } of servers) stack.use(client);
  const loads = {
    "a backlog": (server: Server) =>
      timeBacklog(server, Math.ceil(BACKLOG_JOBS * scale)),
    "jobs with IDs and results": (server: Server) =>
      timeJobsWithIds(server, Math.ceil(JOBS_WITH_IDS * scale)),
  };
  for (const [work, measure] of Object.entries(loads)) {
    reportBursts(context, {
      work: `${work}, against ${BASELINE_VERSION}`,
      goal: ["at least", 1],
    }, await alternate(servers, measure, ROUND_COUNT));
  }
}

async function timeBacklog(server: Server, count: number): Promise<Burst> {
  const log = `jobs-${crypto.randomUUID()}`;
  await server.client.logs.create(log);
  return await timeSuccesses(server, { log }, count);
}

/** Adds each job with its own call, while a worker stores a result for each. */
async function timeJobsWithIds(server: Server, count: number): Promise<Burst> {
  const queue = server.client.queue(`jobs-${crypto.randomUUID()}`);
  await queue.open();
  const burst = await timeBurst(server, count, async () => {
    const allStarted = Promise.withResolvers<void>();
    let startedCount = 0;
    const worker = queue.work(() => {
      startedCount += 1;
      if (startedCount === count) allStarted.resolve();
      return "sent";
    }, { concurrency: WORKER_CONCURRENCY });
    await forEachConcurrently(
      count,
      (n) => queue.add(VALUE, { id: `job-${n}` }),
    );
    await allStarted.promise;
    await worker.close();
  });
  assert.equal((await queue.get(`job-${count - 1}`))?.result, "sent");
  return burst;
}
