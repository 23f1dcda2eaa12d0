/**
 * The worker process that queue_run.ts starts and kills. Usage:
 * `queue_worker.ts DIRECTORY ADDRESS,ADDRESS... CONCURRENCY`.
 *
 * To detect overlapping jobs, each job locks a file named after its key. The
 * operating system releases the lock if the process is killed. The worker
 * records each result in its own report file as a line "offset attempt result".
 */
import { join } from "node:path";
import { createClient } from "../../../net/client/mod.ts";
import { attemptSucceeds, LOG, QUEUE } from "./queue_jobs.ts";

const [directory = "", addresses = "", concurrency = ""] = Deno.args;
const configFile = (name: string) => join(directory, "config", `${name}.pem`);
const client = createClient({
  addrs: addresses.split(","),
  tls: {
    certFile: configFile("root-client"),
    keyFile: configFile("root-client-key"),
    caFile: configFile("ca"),
  },
  timeoutMs: 60_000,
});
const report = Deno.openSync(join(directory, "runs", `${Deno.pid}`), {
  write: true,
  createNew: true,
});
const utf8 = new TextEncoder();
const writeReport = (offset: number, attempt: number, result: string) =>
  report.writeSync(utf8.encode(`${offset} ${attempt} ${result}\n`));
const jobs = client.work({
  ...{ log: LOG, queue: QUEUE, concurrency: Number(concurrency) },
  ...{ byKey: true, attemptsMax: 3, retryMs: 100, leaseMs: 3_000 },
});
await jobs.run(async ({ offset, attempt, key }) => {
  const lock = join(directory, "keys", new TextDecoder().decode(key));
  using file = Deno.openSync(lock, { write: true, create: true });
  if (!file.tryLockSync(true)) writeReport(offset, attempt, "overlap");
  await new Promise((resolve) => setTimeout(resolve, 1));
  if (!attemptSucceeds(offset, attempt)) {
    throw new Error(`attempt ${attempt} failed`);
  }
  writeReport(offset, attempt, "done");
});
