/**
 * The worker process of jobs_application_test.ts. Usage: `jobs_worker.ts DIRECTORY
 * CLIENT_OPTIONS`. Before a run returns its result, it appends it to a file.
 */
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { open } from "../../../examples/jobs.mjs";

const [directory, options] = Deno.args;
open(JSON.parse(options)).work(async ({ number, isInvalid }) => {
  await delay(30);
  if (isInvalid) throw new Error(`invalid address ${number}`);
  const result = { number, run: crypto.randomUUID() };
  Deno.writeTextFileSync(
    join(directory, `${Deno.pid}`),
    `${JSON.stringify(result)}\n`,
    { append: true },
  );
  return result;
});
