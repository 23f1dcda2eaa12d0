/**
 * Entry point of `deno task sim:replica`, which simulates production replicas
 * on faulty disks. See ../world/command.ts for the flags.
 */
import { runCommand } from "../world/command.ts";
import { drawRun } from "../world/local_faults.ts";
import { REPLICA_REGRESSIONS } from "./regressions.ts";
import { simulateReplicas } from "./replica_simulation.ts";

await runCommand({
  task: "sim:replica",
  draw: drawRun,
  run: (seed, trace) => simulateReplicas(seed, trace && { trace }),
  regressions: REPLICA_REGRESSIONS,
});
