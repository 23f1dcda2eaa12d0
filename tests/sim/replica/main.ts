/**
 * Entry point of `deno task sim:replica`, which simulates production replicas
 * on faulty disks. See ../world/command.ts for the flags.
 */
import { runCommand } from "../world/command.ts";
import { ARCHIVE_EVENTS, PACK_EVENTS } from "./coverage.ts";
import { drawReplicaRun, simulateReplicas } from "./replica_simulation.ts";

await runCommand({
  task: "sim:replica",
  draw: drawReplicaRun,
  run: simulateReplicas,
  requiredEvents: PACK_EVENTS,
  archiveEvents: ARCHIVE_EVENTS,
});
