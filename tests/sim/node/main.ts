/**
 * Entry point of `deno task sim:node`, which simulates complete nodes and their
 * clients. See ../world/command.ts for the flags.
 */
import { runCommand } from "../world/command.ts";
import { simulateNodes } from "./node_simulation.ts";
import { drawOptions } from "./options.ts";
import {
  ACCESS_EVENTS,
  ARCHIVE_EVENTS,
  COMMON_EVENTS,
  RARE_EVENTS,
  TRANSACTION_EVENTS,
} from "./coverage.ts";

/**
 * Tracks the longest recovery time of a batch and the seed that produced it.
 */
class SlowestSeed {
  #seed = 0;
  #ms = 0;

  get text(): string {
    return `at most ${this.#ms} ms (seed ${this.#seed})`;
  }

  record(seed: number, ms: number | undefined): void {
    if (ms === undefined || ms <= this.#ms) return;
    this.#ms = ms;
    this.#seed = seed;
  }
}

const serving = new SlowestSeed();
const converged = new SlowestSeed();

await runCommand({
  task: "sim:node",
  draw: (seed, { storage }) => drawOptions(seed, storage),
  run: async (seed, { trace, storage }) => {
    const result = await simulateNodes(seed, trace, drawOptions(seed, storage));
    serving.record(seed, result.servingAfterMs);
    converged.record(seed, result.convergedAfterMs);
    return result;
  },
  requiredEvents: [
    ...COMMON_EVENTS,
    ...RARE_EVENTS,
    ...TRANSACTION_EVENTS,
    ...ACCESS_EVENTS,
  ],
  archiveEvents: ARCHIVE_EVENTS,
  summary: () => [
    `all live nodes are caught-up voters after ${serving.text}`,
    `all departed nodes are removed after ${converged.text}`,
  ],
});
