/**
 * Runs a fault injection campaign. It applies faults one at a time, in a seeded
 * random order, to real agents under load, and finally verifies the history on
 * every node.
 */
import { join } from "node:path";
import { SeededRandom } from "../sim/world/random.ts";
import { readRetained } from "../e2e/support/read_node.ts";
import { Clients } from "./clients.ts";
import { type Fault, FAULTS } from "./faults.ts";
import { Stage } from "./stage.ts";

const HOLD_MS = { from: 2_500, to: 5_000 };
const SETTLE_TIMEOUT_MS = 60_000;
/**
 * The agents' logs are saved if a fault exceeds either of these two thresholds.
 */
const GAP_LONG_MS = 2_000;
const CONVERGED_LONG_MS = 10_000;

/** Options for `runCampaign()`. */
export interface CampaignOptions {
  readonly seed: number;
  readonly seconds: number;
  readonly nodes: number;
  /** The path of the compiled fault injection library. */
  readonly library: string;
  /** The names of the faults to inject. Defaults to all. */
  readonly faults?: readonly string[];
  /** Receives a progress line after each fault. */
  readonly onProgress: (line: string) => void;
  /** Pause between two requests of a client. Defaults to 5 ms. */
  readonly pauseMs?: number;
  /** How long each fault lasts. Defaults to a random time from 2.5 to 5 s. */
  readonly holdMs?: number;
  /** Pause between two faults. Defaults to 0. */
  readonly restMs?: number;
  /**
   * The directory in which the agents' logs are saved after a slow recovery.
   */
  readonly logDirectory?: string;
}

/** The measured effect of one injected fault. */
export interface FaultResult {
  readonly fault: string;
  readonly keepsMajority: boolean;
  /**
   * The longest interval without an acknowledgement, from the start of the
   * fault until convergence.
   */
  readonly gapMs: number;
  /**
   * The time from the end of the fault until all nodes were up-to-date voters.
   */
  readonly convergedMs: number;
}

/** The results of a successful campaign. */
export interface CampaignReport {
  readonly faultResults: readonly FaultResult[];
  readonly counts: Clients["counts"];
}

/** Runs a campaign. Throws a `CampaignFailure` if a guarantee is violated. */
export async function runCampaign(
  options: CampaignOptions,
): Promise<CampaignReport> {
  const names = Array.from(
    { length: options.nodes },
    (_, n) => `node-${n + 1}`,
  );
  let report: CampaignReport | undefined;
  await Stage.use({ names, library: options.library }, async (stage) => {
    report = await new Campaign(stage, options).run();
  });
  if (report === undefined) throw new Error("The campaign did not run");
  return report;
}

/**
 * A failed campaign. The message includes the seed, the faults and the agents'
 * logs.
 */
export class CampaignFailure extends Error {
  override readonly name = "CampaignFailure";
}

class Campaign {
  readonly #stage: Stage;
  readonly #options: CampaignOptions;
  readonly #random: SeededRandom;
  readonly #clients: Clients;
  readonly #faultResults: FaultResult[] = [];
  #fault = "the start";

  constructor(stage: Stage, options: CampaignOptions) {
    this.#stage = stage;
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
    this.#clients = new Clients(stage, options);
  }

  async run(): Promise<CampaignReport> {
    try {
      return await this.#runFaults();
    } catch (error) {
      throw new CampaignFailure(this.#formatFailure(error), { cause: error });
    }
  }

  async #runFaults(): Promise<CampaignReport> {
    const { seconds } = this.#options;
    this.#clients.start();
    const endMs = performance.now() + seconds * 1000;
    let queue: Fault[] = [];
    try {
      while (performance.now() < endMs) {
        if (queue.length === 0) queue = this.#shuffled();
        const fault = queue.pop();
        if (fault !== undefined) await this.#injectFault(fault);
        if (this.#clients.violation !== undefined) break;
      }
    } finally {
      await this.#clients.stop();
    }
    if (this.#clients.violation !== undefined) throw this.#clients.violation;
    await this.#checkNodes();
    return { faultResults: this.#faultResults, counts: this.#clients.counts };
  }

  #shuffled(): Fault[] {
    const { faults } = this.#options;
    const left = FAULTS.filter(({ name }) => faults?.includes(name) ?? true);
    const all: Fault[] = [];
    while (left.length > 0) {
      all.push(...left.splice(this.#random.below(left.length), 1));
    }
    return all;
  }

  async #injectFault(fault: Fault): Promise<void> {
    const { onProgress } = this.#options;
    this.#fault = fault.name;
    const startedMs = performance.now();
    const heal = await fault.begin(this.#stage, this.#random);
    await pause(this.#options.holdMs ?? this.#random.between(HOLD_MS));
    await heal();
    const healedMs = performance.now();
    await this.#stage.untilConverged(SETTLE_TIMEOUT_MS);
    const endedMs = performance.now();
    const faultResults = {
      fault: fault.name,
      keepsMajority: fault.keepsMajority,
      gapMs: Math.round(this.#clients.longestGapMs(startedMs, endedMs)),
      convergedMs: Math.round(endedMs - healedMs),
    };
    this.#faultResults.push(faultResults);
    if (
      faultResults.convergedMs > CONVERGED_LONG_MS ||
      (fault.keepsMajority && faultResults.gapMs > GAP_LONG_MS)
    ) this.#saveLogs(fault.name);
    onProgress(
      `${
        new Date().toISOString()
      } ${fault.name}: no acknowledgement for ${faultResults.gapMs} ms, converged after ${faultResults.convergedMs} ms`,
    );
    await pause(this.#options.restMs ?? 0);
  }

  #saveLogs(fault: string): void {
    const { logDirectory } = this.#options;
    if (logDirectory === undefined) return;
    Deno.mkdirSync(logDirectory, { recursive: true });
    for (const name of this.#stage.names) {
      const file = `${this.#faultResults.length}-${fault}-${name}.log`;
      const { log } = this.#stage.cluster.agent(name);
      Deno.writeTextFileSync(join(logDirectory, file), log);
    }
  }

  /**
   * Formats a failure report: the error, the faults so far, the replay command
   * and the agents' logs.
   */
  #formatFailure(cause: unknown): string {
    const { seed, seconds, nodes } = this.#options;
    const history = [
      ...this.#faultResults.map(({ fault }) => fault),
      this.#fault,
    ];
    return [
      cause instanceof Error ? cause.stack ?? cause.message : String(cause),
      `after ${history.join(", ")}`,
      `replay: deno task campaign --seed ${seed} --seconds ${seconds} --nodes ${nodes}`,
      ...this.#stage.names.map((name) =>
        `--- ${name}\n${this.#stage.cluster.agent(name).logTail}`
      ),
    ].join("\n");
  }

  /**
   * Verifies that all nodes have the same history, including every acknowledged
   * record, and that they stop cleanly.
   */
  async #checkNodes(): Promise<void> {
    const { cluster, names } = this.#stage;
    const { history } = this.#clients;
    for (const name of names) {
      // A follower may not know yet that the last records are committed. After the
      // barrier it does, and it still serves the read from its own replica.
      const { lowestOffset, values } = await readRetained(cluster, name, {
        consistency: "linearizable",
      });
      const byOffset = new Map(
        values.map((value, n) => [lowestOffset + n, value]),
      );
      for (const [offset, value] of byOffset) {
        history.recordRead({ offset, value }, name);
      }
      history.checkComplete(byOffset, { start: lowestOffset, node: name });
    }
    for (const name of names) {
      const code = await this.#stage.stop(name, "SIGTERM");
      if (code !== 0) throw new Error(`${name} exited with code ${code}`);
    }
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
