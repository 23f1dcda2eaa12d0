/**
 * Entry point of `deno task sim:groups`, which simulates a Kafka consumer group.
 * See ../world/command.ts for the flags.
 */
import { runCommand } from "../world/command.ts";
import { drawOptions } from "./options.ts";
import { REQUIRED_EVENTS, simulate } from "./simulation.ts";

await runCommand({
  task: "sim:groups",
  draw: drawOptions,
  run: (seed, { trace }) => simulate(seed, trace),
  requiredEvents: REQUIRED_EVENTS,
});
