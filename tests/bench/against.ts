// deno-lint-ignore-file no-console
/**
 * Compares the agent of this tree with that of an earlier commit: `deno task
 * bench --against COMMIT [--out FILE] [--rounds N] [--scale X] [ROW...]`.
 *
 * Both versions receive the same load from the Go client. The table also shows
 * the agents' CPU time per record, which is less noisy than the rate.
 */
import { withManyUsers } from "./compare/many_users.ts";
import {
  CLOUD,
  ONE_NODE,
  readBack,
  THREE_NODES,
  timed,
} from "./compare/rows.ts";
import {
  buildCurrent,
  measurementName,
  type Metric,
  parseOptions,
  type Row,
  Runner,
} from "./compare/runner.ts";
import type { Setup } from "./compare/systems.ts";
import {
  findMeasurement,
  formatMeasurement,
  formatRatios,
  ratios,
  type Results,
} from "./results.ts";
import { buildCommit } from "./rig/builds.ts";
import { withRig } from "./rig/rig.ts";

const BURST_MS = 500;
const MANY = "write -in-flight 64";
const STREAM = "stream -in-flight 32000 -batch 1000";

/** The rows by name, each with the metric that the table shows. */
const ROWS: Readonly<Record<string, readonly [Row, Metric]>> = {
  "one": rate(ONE_NODE, "write"),
  "many": rate(ONE_NODE, MANY),
  "full": rate(ONE_NODE, "write -in-flight 256"),
  "stream": rate(ONE_NODE, STREAM),
  "single": rate(ONE_NODE, "stream -in-flight 8000"),
  "live": latency(ONE_NODE, 1_000),
  "read": [readBack({ sizeBytes: 128, records: 500_000 }), "records_per_s"],
  "many-with-users": [
    withManyUsers(timed(ONE_NODE, MANY, BURST_MS)),
    "records_per_s",
  ],
  "stream-with-users": [
    withManyUsers(timed(ONE_NODE, STREAM, BURST_MS)),
    "records_per_s",
  ],
  "rest": [timed(THREE_NODES, "idle", 2 * BURST_MS), "cpu_percent"],
  "one-of-three": rate(THREE_NODES, "write"),
  "many-of-three": rate(THREE_NODES, MANY),
  "stream-of-three": rate(THREE_NODES, STREAM),
  "slow-of-three": latency(THREE_NODES, 200),
  "live-of-three": latency(THREE_NODES, 1_000),
  "cloud-one": rate(CLOUD, "write"),
  "cloud-many": rate(CLOUD, MANY),
  "cloud-stream": rate(CLOUD, STREAM),
  "cloud-live": latency(CLOUD, 500),
};

function rate(setup: Setup, load: string): [Row, Metric] {
  return [timed(setup, load, BURST_MS), "records_per_s"];
}

function latency(setup: Setup, perSecond: number): [Row, Metric] {
  return [timed(setup, `live -rate ${perSecond}`, BURST_MS), "p50_ms"];
}

/** Builds both versions, runs the selected rows, and prints a Markdown table. */
export function benchAgainst(): Promise<void> {
  const options = parseOptions(Object.keys(ROWS));
  const { names, against: commit = "" } = options;
  const build = async (directory: string) => ({
    before: await buildCommit(commit),
    now: await buildCurrent(directory),
  });
  return withRig(build, async (rig, programs) => {
    const runner = new Runner(rig, options);
    const contenders = Object.entries(programs).map(([name, program]) => (
      {
        name,
        system: {
          kind: "proglog",
          program,
          isBaseline: name === "before",
        } as const,
      }
    ));
    console.log(
      `| row | now | ${commit} | ratio (range) | CPU per record now | ${commit} | ratio (range) |`,
    );
    console.log(`|${" --- |".repeat(7)}`);
    for (const [name, [row, metric]] of Object.entries(ROWS)) {
      if (names.length > 0 && !names.includes(name)) continue;
      await runner.measure(name, row, contenders);
      const cells = [metric, "cpu_us_per_record" as const].flatMap((metric) =>
        compare(runner.recorder.results, measurementName(name, metric))
      );
      console.log(`| ${name} | ${cells.join(" | ")} |`);
    }
    await runner.close();
  });
}

/** Returns the medians of both versions and their ratio, or empty cells. */
function compare(results: Results, name: string): string[] {
  const now = findMeasurement(results, { name, system: "now" });
  const before = findMeasurement(results, { name, system: "before" });
  if (now === undefined || before === undefined) return ["", "", ""];
  return [
    formatMeasurement(now),
    formatMeasurement(before),
    formatRatios(ratios(now, before)),
  ];
}
