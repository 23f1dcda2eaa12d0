/**
 * Entry point of `deno task sim:raft`, which simulates Raft with in-memory
 * logs. See ../world/command.ts for the flags.
 */
import { runCommand } from "../world/command.ts";
import { drawOptions } from "../world/options.ts";
import { REQUIRED_EVENTS } from "./coverage.ts";
import { simulate } from "./simulation.ts";

await runCommand({
  task: "sim:raft",
  draw: drawOptions,
  run: (seed, { trace }) => simulate(seed, trace && { trace }),
  requiredEvents: REQUIRED_EVENTS,
});
