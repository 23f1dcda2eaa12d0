// deno-lint-ignore-file no-console
/** The command line that all comparisons share, and the run that it describes. */
import { parseArgs } from "node:util";
import {
  findMeasurement,
  formatMeasurement,
  formatRatio,
  type Results,
} from "../results.ts";
import {
  buildCommit,
  buildCurrent,
  buildKafkaClient,
  installNats,
} from "../rig/builds.ts";
import { withRig } from "../rig/rig.ts";
import { installKafka } from "../versus_kafka/apache_kafka.ts";
import {
  BASELINE_SUFFIX,
  contendersOf,
  type RowName,
  ROWS,
} from "./catalog.ts";
import { measurementName, type Metric } from "./metrics.ts";
import {
  type Contender,
  isPeer,
  Runner,
  type RunnerOptions,
} from "./runner.ts";

/** The options of a comparison. docs/contributing/benchmarks.md describes them. */
export interface Options extends RunnerOptions {
  /** The names of the selected rows, or none to run the default rows. */
  readonly names: readonly string[];
  /** The commit to compare with. */
  readonly against: string | undefined;
  /** The address of a Kafka broker that is already running. */
  readonly broker: string | undefined;
  readonly isAged: boolean;
  readonly skipsPeers?: true;
}

/** Parses the command line, and exits if an option or a row is unknown. */
export function parseOptions(rowNames: readonly string[]): Options {
  try {
    const { values, positionals: names } = parseArgs({
      args: Deno.args,
      allowPositionals: true,
      options: {
        rounds: { type: "string" },
        scale: { type: "string", default: "1" },
        out: { type: "string" },
        against: { type: "string" },
        broker: { type: "string" },
        aged: { type: "boolean", default: false },
      },
    });
    const rounds = values.rounds === undefined
      ? undefined
      : Number(values.rounds);
    const scale = Number(values.scale);
    if (!/^[1-9]\d*$/.test(values.rounds ?? "1") || !(scale > 0)) {
      throw new Error("--rounds and --scale must be positive numbers");
    }
    const unknown = names.filter((name) => !rowNames.includes(name));
    if (unknown.length > 0) {
      throw new Error(`Unknown row ${unknown}; expected ${rowNames.join(" ")}`);
    }
    const { out, against, broker, aged: isAged } = values;
    return { names, rounds, scale, out, against, broker, isAged };
  } catch (error) {
    console.error((error as Error).message);
    Deno.exit(2);
  }
}

/**
 * Installs what the selected rows need, measures them, and prints a Markdown table.
 * It then calls `finish` with all saved results, in the child process of the rig.
 */
export async function runComparison(
  options: Options,
  defaultNames: readonly string[],
  finish?: (results: Results) => void | Promise<void>,
): Promise<void> {
  const selected = options.names.length > 0 ? options.names : defaultNames;
  const names = (Object.keys(ROWS) as RowName[]).filter((name) =>
    selected.includes(name)
  );
  if (names.length === 0) return;
  const build = async (directory: string) => {
    const rows = names.map((name) => ROWS[name]);
    const needed = new Set(rows.flatMap(({ contenders }) => contenders));
    if (needed.has("NATS") && !options.skipsPeers) await installNats();
    if (needed.has("Kafka") && options.broker === undefined) installKafka();
    if (rows.some(({ setup }) => setup.kafka)) await buildKafkaClient();
    return {
      program: await buildCurrent(directory),
      baseline: options.against && await buildCommit(options.against),
    };
  };
  await withRig(build, async (rig, programs) => {
    const runner = new Runner(rig, options);
    const { results } = runner.recorder;
    const listContenders = contendersOf({ ...options, ...programs });
    console.log(
      "| row | system | result | ratio of proglog to it (range) | CPU per record | ratio (range) |",
    );
    console.log(`|${" --- |".repeat(6)}`);
    for (const name of names) {
      const startMs = performance.now();
      const contenders = listContenders(ROWS[name]).filter((one) =>
        !(options.skipsPeers && isPeer(one))
      );
      await runner.measure(name, ROWS[name], contenders);
      for (const one of contenders) console.log(formatLine(results, name, one));
      const seconds = Math.round((performance.now() - startMs) / 1_000);
      console.error(`${name} took ${seconds} s`);
    }
    await runner.close();
    await finish?.(results);
  }, { needsHostNetwork: options.broker !== undefined });
}

function formatLine(
  results: Results,
  row: RowName,
  { name, system }: Contender,
): string {
  const subject = system.isBaseline
    ? name.replace(BASELINE_SUFFIX, "")
    : "proglog";
  const format = (metric: Metric) => {
    const [ours, theirs] = [subject, name].map((system) =>
      findMeasurement(results, { name: measurementName(row, metric), system })
    );
    if (theirs === undefined) return ["", ""];
    return [
      formatMeasurement(theirs),
      ours && ours !== theirs ? formatRatio(ours, theirs) : "",
    ];
  };
  const cells = [
    row,
    name,
    ...format(ROWS[row].metric),
    ...format("cpu_us_per_record"),
  ];
  return `| ${cells.join(" | ")} |`;
}
