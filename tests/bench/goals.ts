// deno-lint-ignore-file no-console
/**
 * Measures the performance goals, and prints whether each is met: `deno task
 * bench:goals [--out FILE] [--rounds N] [--scale X] [ROW...]`. A missed goal does
 * not change the exit code; a failed row does.
 */
import {
  type ContenderName,
  contendersOf,
  PEER_ROWS,
  type RowName,
} from "./compare/peer_rows.ts";
import {
  buildWithPeers,
  measurementName,
  type Metric,
  parseOptions,
  Runner,
} from "./compare/runner.ts";
import {
  findMeasurement,
  formatMeasurement,
  formatRatios,
  median,
  ratios,
  type Results,
} from "./results.ts";
import { withRig } from "./rig/rig.ts";

/** A bound on a value, or on its ratio to the value of another contender. */
interface Goal {
  readonly row: RowName;
  readonly label: string;
  readonly metric: Metric;
  /** Defaults to proglog. */
  readonly subject?: ContenderName;
  readonly relativeTo?: ContenderName;
  readonly bound: readonly ["at least" | "at most", number];
}

const GOALS: readonly Goal[] = [{
  row: "cloud-many",
  label: "64 HTTP writers, cloud, against gRPC",
  metric: "records_per_s",
  subject: "proglog over HTTP",
  relativeTo: "proglog",
  bound: ["at least", 0.5],
}, {
  row: "cloud-many",
  label: "64 writes in flight, cloud, against NATS",
  metric: "records_per_s",
  relativeTo: "NATS",
  bound: ["at least", 1.5],
}, {
  row: "fan-out",
  label: "CPU per SSE delivery, 1,000 readers, against gRPC",
  metric: "cpu_us_per_record",
  subject: "proglog over HTTP",
  relativeTo: "proglog",
  bound: ["at most", 2],
}, {
  row: "one",
  label: "one write in flight, against NATS",
  metric: "records_per_s",
  relativeTo: "NATS",
  bound: ["at least", 1],
}, {
  row: "volume",
  label: "one write in flight, slow volume, against NATS",
  metric: "records_per_s",
  relativeTo: "NATS",
  bound: ["at least", 2],
}, {
  row: "huge",
  label: "stream of 1 MiB records, against NATS",
  metric: "megabytes_per_s",
  relativeTo: "NATS",
  bound: ["at least", 1],
}, {
  row: "huge",
  label: "stream of 1 MiB records, peak memory",
  metric: "peak_memory_in_mb",
  bound: ["at most", 250],
}, {
  row: "cold",
  label: "writer's p99 with a cold reader, against without",
  metric: "p99_ms",
  subject: "proglog with a reader",
  relativeTo: "proglog",
  bound: ["at most", 4],
}, {
  row: "cold",
  label: "elections with a cold reader, worst burst",
  metric: "elections",
  subject: "proglog with a reader",
  bound: ["at most", 0],
}, {
  row: "many-logs",
  label: "read one of 10,000 logs, 5 million records, CPU",
  metric: "cpu_ms",
  bound: ["at most", 30],
}, {
  row: "many-logs",
  label: "read one of 10,000 logs, peak memory",
  metric: "peak_memory_in_mb",
  bound: ["at most", 300],
}, {
  row: "many-logs-50m",
  label: "read one of 10,000 logs, 50 million records, CPU",
  metric: "cpu_ms",
  bound: ["at most", 300],
}];

const ROWS = [...new Set(GOALS.map(({ row }) => row))];
/** This row writes 8 GB, so it runs only when it is named. */
const OPTIONAL_ROW = "many-logs-50m";

const options = parseOptions(ROWS);
await withRig(buildWithPeers, async (rig, program) => {
  const runner = new Runner(rig, options);
  const contenders = contendersOf(program);
  const selected = ROWS.filter((name) =>
    options.names.length === 0
      ? name !== OPTIONAL_ROW
      : options.names.includes(name)
  );
  console.log("| work | medians | ratio (range) | goal | met |");
  console.log("| --- | --- | --- | --- | --- |");
  for (const name of selected) {
    const goals = GOALS.filter(({ row }) => row === name);
    const compared = contenders(PEER_ROWS[name]).filter((contender) =>
      goals.some(({ subject = "proglog", relativeTo }) =>
        contender.name === subject || contender.name === relativeTo
      )
    );
    await runner.measure(name, PEER_ROWS[name], compared);
    for (const goal of goals) {
      const cells = evaluate(goal, runner.recorder.results);
      console.log(`| ${goal.label} | ${cells.join(" | ")} |`);
    }
  }
  await runner.close();
});

/** Returns the medians, the ratio, the bound and the verdict of a goal. */
function evaluate(goal: Goal, results: Results): string[] {
  const { subject = "proglog", relativeTo, bound: [relation, limit] } = goal;
  const name = measurementName(goal.row, goal.metric);
  const ours = findMeasurement(results, { name, system: subject });
  const theirs = relativeTo &&
    findMeasurement(results, { name, system: relativeTo });
  const bound = `${relation} ${limit}`;
  if (ours === undefined || (relativeTo && theirs === undefined)) {
    return ["failed", "", bound, "unknown"];
  }
  const verdict = (value: number) =>
    (relation === "at least" ? value >= limit : value <= limit) ? "yes" : "NO";
  if (theirs === undefined) {
    const runs = goal.metric === "elections"
      ? [Math.max(...ours.runs)]
      : ours.runs;
    const text = formatMeasurement({ ...ours, runs });
    return [text, "", bound, verdict(median(runs))];
  }
  const perRound = ratios(ours, theirs);
  return [
    `${formatMeasurement(ours)}, ${formatMeasurement(theirs)}`,
    formatRatios(perRound),
    bound,
    verdict(median(perRound)),
  ];
}
