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
import { isGood, LOG, QUEUE } from "./queue_jobs.ts";

const [directory = "", addresses = "", concurrency = ""] = Deno.args;
const inConfig = (name: string) => join(directory, "config", `${name}.pem`);
const client = createClient({
  addrs: addresses.split(","),
  tls: {
    certFile: inConfig("root-client"),
    keyFile: inConfig("root-client-key"),
    caFile: inConfig("ca"),
  },
  timeoutMs: 60_000,
});
const report = Deno.openSync(join(directory, "runs", `${Deno.pid}`), {
  write: true,
  createNew: true,
});
const utf8 = new TextEncoder();
const say = (offset: number, attempt: number, what: string) =>
  report.writeSync(utf8.encode(`${offset} ${attempt} ${what}\n`));
const jobs = client.work({
  ...{ log: LOG, queue: QUEUE, concurrency: Number(concurrency) },
  ...{ byKey: true, attemptsMax: 3, retryMs: 100, leaseMs: 3_000 },
});
await jobs.run(async ({ offset, attempt, key }) => {
  const lock = join(directory, "keys", new TextDecoder().decode(key));
  using file = Deno.openSync(lock, { write: true, create: true });
  if (!file.tryLockSync(true)) say(offset, attempt, "overlap");
  await new Promise((resolve) => setTimeout(resolve, 1));
  if (!isGood(offset, attempt)) throw new Error(`attempt ${attempt} failed`);
  say(offset, attempt, "done");
});
