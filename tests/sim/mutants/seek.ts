/**
 * The child process that runs a simulator for `runner.ts`, on the source tree
 * that contains this file.
 *
 * Its argument is a `SeedSearch` as JSON. It prints the first seed that
 * violates an invariant as one line of JSON, or null if there is none.
 */
// deno-lint-ignore-file no-console
import { cpuUsage } from "node:process";
import type { SeedHunter } from "./mutant.ts";

/**
 * The search stops after this much CPU time, which does not depend on the
 * machine's load.
 */
const SEEK_MS_MAX = 100_000;

/** A simulator and the inclusive range of seeds to run. */
export interface Task extends SeedHunter {
  readonly from: number;
  readonly to: number;
}

/** A seed that violated an invariant, and the violation's message. */
export interface Found {
  readonly seed: number;
  readonly message: string;
}

if (import.meta.main) {
  const task: Task = JSON.parse(Deno.args[0] ?? "{}");
  console.log(JSON.stringify(await seek(task) ?? null));
  Deno.exit(0);
}

async function seek(task: Task): Promise<Found | undefined> {
  const run = await simulatorOf(task);
  const isTimeOver = () => cpuUsage().user > SEEK_MS_MAX * 1_000;
  for (let seed = task.from; seed <= task.to; seed++) {
    if (isTimeOver()) return undefined;
    const { violation } = await run(seed);
    if (violation !== undefined) return { seed, message: violation.message };
  }
  return undefined;
}

type Run = (
  seed: number,
) => PromiseLike<Result> | Result;

interface Result {
  readonly violation: Error | undefined;
}

/**
 * Imports only the requested simulator, since the node simulator takes a second
 * to load.
 */
async function simulatorOf(task: Task): Promise<Run> {
  switch (task.simulator) {
    case "raft": {
      const { simulate } = await import("../raft/simulation.ts");
      const { FIGURE_8, SLEEP } = await import("../world/options.ts");
      const directions = { figure_8: FIGURE_8, sleep: SLEEP };
      const setup = {
        ...(task.directed && { directed: directions[task.directed] }),
        ...(task.rules && { rules: task.rules }),
      };
      return (seed) => simulate(seed, setup);
    }
    case "replica": {
      const { simulateReplicas } = await import(
        "../replica/replica_simulation.ts"
      );
      const { forgetting } = task;
      const setup = forgetting === undefined ? {} : { forgetting };
      return (seed) => simulateReplicas(seed, setup);
    }
    case "node": {
      const { simulateNodes } = await import("../node/node_simulation.ts");
      const { drawOptions, drawUnsynced } = await import("../node/options.ts");
      const draw = task.forgetting === undefined ? drawOptions : drawUnsynced;
      return (seed) => simulateNodes(seed, undefined, draw(seed));
    }
  }
}
