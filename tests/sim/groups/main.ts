/**
 * Entry point of `deno task sim:groups`. Each seed simulates a classic Kafka group,
 * and then one with the consumer protocol. See ../world/command.ts for the flags.
 */
import { runCommand } from "../world/command.ts";
import { drawProtocolOptions } from "./consumer_protocol/options.ts";
import {
  PROTOCOL_EVENTS,
  simulateProtocol,
} from "./consumer_protocol/simulation.ts";
import { drawOptions } from "./options.ts";
import { REQUIRED_EVENTS, simulate } from "./simulation.ts";

const addPrefix = (eventName: string) => `consumer_${eventName}`;

await runCommand({
  task: "sim:groups",
  draw: (seed) => ({
    classic: drawOptions(seed),
    consumer: drawProtocolOptions(seed),
  }),
  run: async (seed, { trace }) => {
    const classic = await simulate(seed, trace);
    if (classic.violation !== undefined) return classic;
    trace?.add(() => "the run with the consumer protocol starts");
    const consumer = await simulateProtocol(seed, trace);
    const coverage = new Map(classic.coverage);
    consumer.coverage.forEach((count, name) =>
      coverage.set(addPrefix(name), count)
    );
    return {
      violation: consumer.violation,
      coverage,
      acknowledgedCount: classic.acknowledgedCount + consumer.acknowledgedCount,
      eventCount: classic.eventCount + consumer.eventCount,
    };
  },
  requiredEvents: [...REQUIRED_EVENTS, ...PROTOCOL_EVENTS.map(addPrefix)],
});
