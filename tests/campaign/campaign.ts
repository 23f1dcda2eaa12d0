/**
 * A campaign: one fault after another, drawn by seed, on real agents under load;
 * then all is mended and every promise is checked on every node.
 */
import { join } from "node:path";
import { SeededRandom } from "../sim/world/random.ts";
import { readKept } from "../e2e/support/read_node.ts";
import { Clients } from "./clients.ts";
import { type Fault, FAULTS } from "./faults.ts";
import { Stage } from "./stage.ts";

const HOLD_MS = { from: 2_500, to: 5_000 };
const SETTLE_TIMEOUT_MS = 60_000;
/** Longer than these, a fault is worth a look at the logs. */
const GAP_LONG_MS = 2_000;
const CONVERGED_LONG_MS = 10_000;

export interface CampaignOptions {
  readonly seed: number;
  readonly seconds: number;
  readonly nodes: number;
  readonly library: string;
  /** Only these; default: all. */
  readonly faults?: readonly string[];
  readonly tell: (line: string) => void;
  /** Between two requests of one client; default 5. */
  readonly pauseMs?: number;
  /** How long a fault lasts; default 2.5 to 5 s. */
  readonly holdMs?: number;
  /** Between two faults; default 0. */
  readonly restMs?: number;
  /** Gets what the agents said over each fault that took long. */
  readonly logDirectory?: string;
}

export interface Struck {
  readonly fault: string;
  readonly keepsMajority: boolean;
  /** The longest time without an acknowledgement, until all had converged. */
  readonly gapMs: number;
  /** From the end of the fault until all nodes were equal voters. */
  readonly convergedMs: number;
}

export interface CampaignReport {
  readonly struck: readonly Struck[];
  readonly counts: Clients["counts"];
}

/** Throws for a broken promise, with the seed and the fault in its words. */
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

/** Its message is the whole report. */
export class CampaignFailure extends Error {
  override readonly name = "CampaignFailure";
}

class Campaign {
  readonly #stage: Stage;
  readonly #options: CampaignOptions;
  readonly #random: SeededRandom;
  readonly #clients: Clients;
  readonly #struck: Struck[] = [];
  #fault = "the start";

  constructor(stage: Stage, options: CampaignOptions) {
    this.#stage = stage;
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
    this.#clients = new Clients(stage, options);
  }

  async run(): Promise<CampaignReport> {
    try {
      return await this.#play();
    } catch (error) {
      throw new CampaignFailure(this.#describe(error), { cause: error });
    }
  }

  async #play(): Promise<CampaignReport> {
    const { seconds } = this.#options;
    this.#clients.start();
    const endMs = performance.now() + seconds * 1000;
    let queue: Fault[] = [];
    try {
      while (performance.now() < endMs) {
        if (queue.length === 0) queue = this.#shuffled();
        const fault = queue.pop();
        if (fault !== undefined) await this.#strike(fault);
        if (this.#clients.violation !== undefined) break;
      }
    } finally {
      await this.#clients.stop();
    }
    if (this.#clients.violation !== undefined) throw this.#clients.violation;
    await this.#checkNodes();
    return { struck: this.#struck, counts: this.#clients.counts };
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

  async #strike(fault: Fault): Promise<void> {
    const { tell } = this.#options;
    this.#fault = fault.name;
    const startedMs = performance.now();
    const mend = await fault.begin(this.#stage, this.#random);
    await pause(this.#options.holdMs ?? this.#random.between(HOLD_MS));
    await mend();
    const mendedMs = performance.now();
    await this.#stage.untilConverged(SETTLE_TIMEOUT_MS);
    const endedMs = performance.now();
    const struck = {
      fault: fault.name,
      keepsMajority: fault.keepsMajority,
      gapMs: Math.round(this.#clients.longestGapMs(startedMs, endedMs)),
      convergedMs: Math.round(endedMs - mendedMs),
    };
    this.#struck.push(struck);
    if (
      struck.convergedMs > CONVERGED_LONG_MS ||
      (fault.keepsMajority && struck.gapMs > GAP_LONG_MS)
    ) this.#keepLogs(fault.name);
    tell(
      `${
        new Date().toISOString()
      } ${fault.name}: no acknowledgement for ${struck.gapMs} ms, converged after ${struck.convergedMs} ms`,
    );
    await pause(this.#options.restMs ?? 0);
  }

  #keepLogs(fault: string): void {
    const { logDirectory } = this.#options;
    if (logDirectory === undefined) return;
    Deno.mkdirSync(logDirectory, { recursive: true });
    for (const name of this.#stage.names) {
      const file = `${this.#struck.length}-${fault}-${name}.log`;
      const { log } = this.#stage.cluster.agent(name);
      Deno.writeTextFileSync(join(logDirectory, file), log);
    }
  }

  /** What broke, when, how to do it again, and what the agents said. */
  #describe(cause: unknown): string {
    const { seed, seconds, nodes } = this.#options;
    const history = [...this.#struck.map(({ fault }) => fault), this.#fault];
    return [
      cause instanceof Error ? cause.stack ?? cause.message : String(cause),
      `after ${history.join(", ")}`,
      `again: deno task campaign --seed ${seed} --seconds ${seconds} --nodes ${nodes}`,
      ...this.#stage.names.map((name) =>
        `--- ${name}\n${this.#stage.cluster.agent(name).logTail}`
      ),
    ].join("\n");
  }

  /** Every node has one history, with all that was acknowledged. */
  async #checkNodes(): Promise<void> {
    const { cluster, names } = this.#stage;
    const { truth } = this.#clients;
    for (const name of names) {
      const { lowestOffset, values } = await readKept(cluster, name, {
        consistency: "local",
      });
      const byOffset = new Map(
        values.map((value, n) => [lowestOffset + n, value]),
      );
      for (const [offset, value] of byOffset) {
        truth.saw({ offset, value }, name);
      }
      truth.checkComplete(byOffset, { start: lowestOffset, node: name });
    }
    for (const name of names) {
      const code = await this.#stage.end(name, "SIGTERM");
      if (code !== 0) throw new Error(`${name} ended with ${code}`);
    }
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
