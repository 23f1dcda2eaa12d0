// deno-lint-ignore-file no-console
/**
 * Measures rows of a comparison. The contenders of a row run at the same time
 * and receive alternating bursts of the same load, so that other activity on the
 * machine affects all of them.
 */
import { availableParallelism } from "node:os";
import { dirname } from "node:path";
import { type Measurement, Recorder } from "../results.ts";
import type { Rig } from "../rig/rig.ts";
import { JavaTools } from "../versus_kafka/apache_kafka.ts";
import type { LoadOptions } from "../versus_kafka/brokers.ts";
import { warmFreePages } from "./free_pages.ts";
import { addHistory } from "./history.ts";
import { measurementName, type Metric, UNITS } from "./metrics.ts";
import { isSaturated } from "./saturation.ts";
import {
  Deployment,
  describeSystem,
  type Report,
  type Setup,
  type System,
} from "./systems.ts";
import { isWarmingUp, warmUp } from "./warm_up.ts";

/** One column of a row: a system, and how it is used. */
export interface Contender {
  readonly name: string;
  readonly system: System;
  /** Extra flags for the Go client. */
  readonly flags?: string;
  /** Extra settings for its Kafka topics. */
  readonly topicOptions?: LoadOptions;
}

/** The context in which a row prepares the data of one system. */
export interface Context {
  readonly rig: Rig;
  readonly system: System;
  readonly deployment: Deployment;
  readonly tools: JavaTools;
  /** The resources that are disposed of after the row. */
  readonly resources: AsyncDisposableStack;
  /** The factor for durations and record counts. */
  readonly scale: number;
}

/** The context of one burst. Round 0 is the warm-up. */
export type Burst = Context & Contender & { readonly round: number };

/** One workload under one setup. */
export interface Row<Data = unknown> {
  readonly setup: Setup;
  /** The main result, which also shows whether a peer is warming up. */
  readonly metric: Metric;
  /** The default number of bursts, if it is not `ROUNDS_DEFAULT`. */
  readonly rounds?: number;
  /**
   * Whether the row needs servers of its own, because it measures memory or
   * leaves data behind. Otherwise, consecutive rows of one setup share servers.
   * Consecutive rows always share a Kafka broker, which warms up slowly.
   */
  readonly isExclusive?: true;
  /** Whether a burst writes hundreds of megabytes. See free_pages.ts. */
  readonly writesInBulk?: true;
  /** Whether each burst gets new servers. The row then has no warm-up round. */
  readonly startsEachBurstAnew?: true;
  /** Whether the row omits the warm-up round, because its code is warm after `prepare`. */
  readonly skipsWarmUpRound?: true;
  /** Whether the servers get no load before the first burst, not even a warm-up. */
  readonly needsUnusedServers?: true;
  /** Writes the data that the bursts read. It runs without simulated delays. */
  prepare?(context: Context): Promise<Data>;
  /** Runs one burst. `data` is the result of `prepare`. */
  burst(burst: Burst, data: Data): Promise<Report>;
}

/** The options of a `Runner`. */
export interface RunnerOptions {
  /** The number of bursts of every row, instead of its default. */
  readonly rounds: number | undefined;
  readonly scale: number;
  /** The JSON file of the results. An existing file is extended. */
  readonly out: string | undefined;
}

const ROUNDS_DEFAULT = 5;

/** Reports whether a contender is another product, or the floor program. */
export function isPeer({ system }: Contender): boolean {
  return system.kind !== "proglog";
}

/** Measures rows and saves the results after each of them. */
export class Runner {
  readonly recorder: Recorder;
  readonly #rig: Rig;
  readonly #options: RunnerOptions;
  readonly #deployments = new Map<System, Deployment>();
  readonly #tools = new JavaTools();
  /** The setup of the running servers, if the next row may share them. */
  #sharedSetup: Setup | undefined;

  constructor(rig: Rig, options: RunnerOptions) {
    this.#rig = rig;
    this.#options = options;
    const file = options.out ?? `dist/bench-${Date.now()}.json`;
    Deno.mkdirSync(dirname(file), { recursive: true });
    this.recorder = new Recorder(["--out", file]);
    console.log(`${this.recorder.results.machine}\nSaving to ${file}\n`);
  }

  /**
   * Measures a row. A contender that fails is reported, has no results for this
   * row, and sets the exit code; the others continue.
   */
  async measure(
    name: string,
    row: Row,
    contenders: readonly Contender[],
  ): Promise<void> {
    const systems = new Set(contenders.map(({ system }) => system));
    await this.#destroyUnshared(row, systems);
    this.recorder.forget(name);
    const reports = new Map(contenders.map((one) => [one, [] as Report[]]));
    const failed = new Set<System>();
    const fail = (contender: Contender, error: unknown) => {
      this.#recordFailure(name, contender, error);
      reports.delete(contender);
      failed.add(contender.system);
      // A tool may still be retrying its requests.
      this.#tools.cancel();
    };
    const prepared = new Map<System, { context: Context; data: unknown }>();
    const prepare = async ({ system }: Contender) => {
      if (prepared.has(system)) return;
      const deployment = await this.#deploy(system, row);
      const { scale } = this.#options;
      const context = {
        rig: this.#rig,
        tools: this.#tools,
        system,
        deployment,
        resources: new AsyncDisposableStack(),
        scale,
      };
      const data = row.prepare && await deployment.watch(row.prepare(context));
      prepared.set(system, { context, data });
      if (row.setup.kafka) await deployment.settle();
    };
    const burst = async (contender: Contender, round: number) => {
      await prepare(contender);
      const { context, data } = prepared.get(contender.system)!;
      if (row.writesInBulk && round > 0) warmFreePages();
      try {
        const report = await context.deployment.watch(
          row.burst({ ...context, ...contender, round }, data),
        );
        if (row.setup.kafka && !row.startsEachBurstAnew) {
          await context.deployment.settle();
        }
        return report;
      } finally {
        if (row.startsEachBurstAnew) {
          prepared.delete(contender.system);
          await this.#destroy(contender.system);
        }
      }
    };
    const forEach = async (
      round: number,
      step: (one: Contender) => Promise<unknown>,
    ) => {
      const order = [...reports.keys()];
      for (const one of round % 2 === 0 ? order : order.reverse()) {
        await step(one).catch((error) => fail(one, error));
      }
    };
    if (!row.startsEachBurstAnew) {
      await forEach(0, prepare);
      this.#rig.setDelays(row.setup);
    }
    if (!row.startsEachBurstAnew && !row.skipsWarmUpRound) {
      await forEach(
        0,
        (one) => warmUp(() => burst(one, 0), this.#options.scale),
      );
    }
    // While a peer is warming up, each further round replaces the oldest one.
    const rounds = this.#options.rounds ?? row.rounds ?? ROUNDS_DEFAULT;
    const getLatest = (one: Contender) => reports.get(one)!.slice(-rounds);
    const isCold = (one: Contender) =>
      isPeer(one) && isWarmingUp(getLatest(one), row.metric);
    for (let round = 1; round <= 3 * rounds; round++) {
      await forEach(
        round,
        async (one) => reports.get(one)!.push(await burst(one, round)),
      );
      if (round >= rounds && !reports.keys().some(isCold)) break;
    }
    const machine = { nodes: row.setup.nodes, cores: availableParallelism() };
    const hasSaturated = reports.keys().some((one) =>
      !one.system.isBaseline && isSaturated(getLatest(one), machine)
    );
    for (const one of reports.keys()) {
      this.#record(name, getLatest(one), {
        system: one.name,
        ...isCold(one) && { caveat: "still warming up" },
        ...hasSaturated && !one.system.isBaseline &&
          { caveat: "cores saturated" },
      });
    }
    for (const [system, { context }] of prepared) {
      if (failed.has(system)) continue;
      await context.deployment.watch(context.resources.disposeAsync()).catch(
        (error) =>
          fail(contenders.find((one) => one.system === system)!, error),
      );
    }
    // The next row must not reuse a server that may have exited.
    for (const system of failed) await this.#destroy(system);
  }

  /** Stops all servers and deletes their data. */
  async close(): Promise<void> {
    this.#rig.setDelays({});
    this.#tools.stop();
    for (const system of this.#deployments.keys()) await this.#destroy(system);
  }

  /** Destroys the servers that a row cannot reuse. */
  async #destroyUnshared(
    row: Row,
    systems: ReadonlySet<System>,
  ): Promise<void> {
    this.#rig.setDelays({});
    const isShared = !row.isExclusive && row.setup === this.#sharedSetup;
    this.#sharedSetup = row.isExclusive ? undefined : row.setup;
    for (const system of this.#deployments.keys()) {
      const isKept = system.kind === "Kafka" ? systems.has(system) : isShared;
      if (!isKept) await this.#destroy(system);
    }
  }

  async #destroy(system: System): Promise<void> {
    const deployment = this.#deployments.get(system);
    this.#deployments.delete(system);
    await deployment?.destroy().catch((error) => {
      console.error(`Cannot remove the servers of ${system.kind}: ${error}`);
      Deno.exitCode = 1;
    });
  }

  /** Returns the servers of a system, which it starts and warms up if necessary. */
  async #deploy(system: System, row: Row): Promise<Deployment> {
    const { setup } = row;
    const running = this.#deployments.get(system);
    if (running !== undefined) return running;
    if (system.isBaseline) {
      this.recorder.results.baseline = await describeSystem(system);
    } else if (system.kind !== "floor") {
      this.recorder.addVersion(await describeSystem(system));
    }
    const { scale } = this.#options;
    const flags = [...system.flags ?? [], ...setup.flags?.(scale) ?? []];
    const deployment = await Deployment.create(
      this.#rig,
      { ...system, flags },
      setup,
    );
    try {
      await deployment.start();
      if (system.history) {
        await addHistory(deployment, system.history, Math.min(1, scale));
      }
      if (!row.needsUnusedServers) {
        await deployment.watch(deployment.warmUp(Math.min(1, scale)));
      }
    } catch (error) {
      await deployment.destroy();
      throw error;
    }
    this.#deployments.set(system, deployment);
    return deployment;
  }

  #record(
    row: string,
    reports: readonly Report[],
    source: Pick<Measurement, "system" | "caveat">,
  ): void {
    for (const [metric, unit] of Object.entries(UNITS)) {
      const runs = reports.flatMap((report) => report[metric] ?? []);
      if (runs.length === 0) continue;
      const name = measurementName(row, metric as Metric);
      this.recorder.add({ name, ...source, unit, runs });
    }
  }

  #recordFailure(row: string, { name }: Contender, error: unknown): void {
    console.error(`${row} failed for ${name}: ${error}`);
    this.recorder.addFailure({ name: row, system: name, error: `${error}` });
    Deno.exitCode = 1;
  }
}
