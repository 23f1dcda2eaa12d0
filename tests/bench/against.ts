// deno-lint-ignore-file no-console
/**
 * Compares the performance of this tree with an earlier commit: `deno task
 * bench --against COMMIT [--rounds N] [NAME...]`. The names are the keys of
 * `ROWS`.
 *
 * Both versions run at the same time and receive alternating bursts of the same
 * load from their own clients, so that other activity on the machine affects
 * both. The table also shows the agents' CPU time per record, which is less
 * noisy than the rate.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { compile } from "../../scripts/release/compile.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { type AgentProcess, Workspace } from "../e2e/support/process.ts";
import { parseLoad } from "./load_json.ts";
import { describeMachine, median } from "./results.ts";

const ROOT = new URL("../..", import.meta.url).pathname;
const TICKS_PER_SECOND = 100;
const IDLE_MS = 5_000;

interface Load {
  readonly records: number;
  readonly recordsPerSecond: number;
  readonly latency?: { readonly p50Ms: number };
}

/** The measurements of one burst of load. */
interface Burst {
  /** The result in the unit of the row. */
  readonly value: number;
  /** The agents' CPU time per record, in microseconds. */
  readonly cpuUs?: number;
}

interface Row {
  readonly name: string;
  readonly nodes: 1 | 3;
  readonly unit: "/s" | "ms" | "% of a core";
  /**
   * The arguments for `proglog bench`. If omitted, the idle agents are
   * measured.
   */
  readonly load?: string;
}

const ROWS: Readonly<Record<string, Row>> = {
  one: row("unary, 1 in flight", 1, "produce --in-flight 1 --duration 1500ms"),
  many: row(
    "unary, 64 in flight",
    1,
    "produce --in-flight 64 --duration 1500ms",
  ),
  full: row(
    "unary, 256 in flight",
    1,
    "produce --in-flight 256 --duration 1500ms",
  ),
  stream: row(
    "stream, 1,000 records per message",
    1,
    "stream --records 600000",
  ),
  single: row(
    "stream, one record per message",
    1,
    "stream --batch 1 --records 150000",
  ),
  read: row("read back", 1, "consume --records 1000000"),
  live: row(
    "to a live consumer, 1,000/s, p50",
    1,
    "latency --duration 2s",
    "ms",
  ),
  "one-of-three": row(
    "unary at the leader, 1 in flight",
    3,
    "produce --in-flight 1 --duration 1500ms",
  ),
  "many-of-three": row(
    "unary at the leader, 64 in flight",
    3,
    "produce --in-flight 64 --duration 1500ms",
  ),
  "stream-of-three": row(
    "stream, 1,000 records per message",
    3,
    "stream --records 300000",
  ),
  "slow-of-three": row(
    "to a live consumer, 200/s, p50",
    3,
    "latency --rate 200 --duration 2s",
    "ms",
  ),
  "live-of-three": row(
    "to a live consumer, 1,000/s, p50",
    3,
    "latency --duration 2s",
    "ms",
  ),
  rest: { name: "idle CPU per node", nodes: 3, unit: "% of a core" },
};

function row(
  name: string,
  nodes: Row["nodes"],
  load: string,
  unit: Row["unit"] = "/s",
): Row {
  return { name, nodes, unit, load };
}

/** One of the two versions, with a single agent and a three-node cluster. */
interface Side {
  readonly program: readonly string[];
  readonly workspace: Workspace;
  readonly single: AgentProcess;
  readonly cluster: Cluster;
}

/**
 * Builds both versions, runs the selected rows, and prints a Markdown table.
 */
export async function benchAgainst(args: readonly string[]): Promise<void> {
  const { commit, rounds, rows } = parseArguments(args);
  const directory = await Deno.makeTempDir({ prefix: "proglog-against-" });
  try {
    const now = join(directory, "now");
    await compile({ output: now });
    const before = await buildCommit(commit, directory);
    console.log(`${describeMachine()}\n`);
    console.log(header(commit, rounds));
    await Workspace.use(async (ours) => {
      await Workspace.use(async (theirs) => {
        const sides = [
          await startSide(ours, now),
          await startSide(theirs, before),
        ] as const;
        for (const row of rows) {
          console.log(await compareRow(row, sides, rounds));
        }
      });
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

function parseArguments(args: readonly string[]) {
  const optionValue = (name: string) => args[args.indexOf(name) + 1] ?? "";
  const commit = optionValue("--against");
  const rounds = args.includes("--rounds")
    ? Number(optionValue("--rounds"))
    : 6;
  const names = args.filter((arg) =>
    !arg.startsWith("--") && arg !== commit && arg !== `${rounds}`
  );
  // "read" consumes the records that "stream" writes.
  if (names.includes("read")) names.push("stream");
  const unknown = names.filter((name) => !Object.hasOwn(ROWS, name));
  if (unknown.length > 0 || !(rounds > 0)) {
    throw new Error(
      `Unknown row ${unknown}; expected one of ${Object.keys(ROWS)}`,
    );
  }
  const rows = Object.entries(ROWS)
    .filter(([name]) => names.length === 0 || names.includes(name))
    .map(([, row]) => row);
  return { commit, rounds, rows };
}

/**
 * Builds a commit with its own build script and returns the path of the
 * executable.
 */
async function buildCommit(commit: string, directory: string): Promise<string> {
  const sources = join(directory, "sources");
  // Up to version 0.2.0, the build script is scripts/compile.ts.
  const script = `mkdir "$1"; git archive "$0" | tar -x -C "$1"; cd "$1"
    compile=scripts/release/compile.ts
    [ -e $compile ] || compile=scripts/compile.ts
    "$2" run -A $compile --output "$1/proglog"`;
  const { success } = await new Deno.Command("sh", {
    args: ["-ec", script, commit, sources, Deno.execPath()],
    cwd: ROOT,
    stdout: "null",
  }).spawn().status;
  if (!success) throw new Error(`Cannot build ${commit}`);
  return join(sources, "proglog");
}

async function startSide(workspace: Workspace, path: string): Promise<Side> {
  const program = [path];
  return {
    program,
    workspace,
    single: await workspace.agent({ name: "alone", program }),
    cluster: await Cluster.start(workspace, { program: () => program }),
  };
}

/** Measures one row on both versions and returns its line of the table. */
async function compareRow(
  row: Row,
  [now, before]: readonly [Side, Side],
  rounds: number,
): Promise<string> {
  const pairs: { readonly now: Burst; readonly before: Burst }[] = [];
  // Round 0 is a warm-up.
  for (let n = 0; n <= rounds; n++) {
    // Alternate which version goes first.
    const first = n % 2 === 0 ? now : before;
    const firstBurst = await burst(row, first);
    const secondBurst = await burst(row, first === now ? before : now);
    const pair = first === now
      ? { now: firstBurst, before: secondBurst }
      : { now: secondBurst, before: firstBurst };
    if (n > 0) pairs.push(pair);
  }
  const ratio = formatRatios(
    pairs.map((pair) => pair.now.value / pair.before.value),
  );
  const cells = [
    `${row.nodes}`,
    row.name,
    formatValue(median(pairs.map((pair) => pair.now.value)), row.unit),
    formatValue(median(pairs.map((pair) => pair.before.value)), row.unit),
    ratio,
  ];
  const cpu = pairs.map((
    pair,
  ) => [pair.now.cpuUs ?? NaN, pair.before.cpuUs ?? NaN]);
  const hasCpu = cpu.every(([value]) => Number.isFinite(value));
  cells.push(
    hasCpu
      ? cpu[0]!.map((_, side) =>
        median(cpu.map((pair) => pair[side]!)).toFixed(1)
      )
        .join(" / ")
      : "",
    hasCpu ? formatRatios(cpu.map(([a, b]) => a! / b!)) : "",
  );
  return `| ${cells.join(" | ")} |`;
}

async function burst(row: Row, side: Side): Promise<Burst> {
  const { single: one, cluster: three } = side;
  const agents = row.nodes === 1
    ? [one]
    : three.names.map((name) => three.agent(name));
  const target = row.nodes === 1 ? one : three.agent(await three.leader());
  const startSeconds = cpuSeconds(agents);
  if (row.load === undefined) {
    await new Promise((resolve) => setTimeout(resolve, IDLE_MS));
    const used = cpuSeconds(agents) - startSeconds;
    return { value: used / agents.length / (IDLE_MS / 1000) * 100 };
  }
  const { code, stdout, stderr } = await side.workspace.run(
    ["bench", ...row.load.split(" "), "--json", ...target.address],
    {
      program: side.program,
      env: { PROGLOG_LOG: "default", PROGLOG_YES: "true" },
    },
  );
  if (code !== 0) throw new Error(stderr);
  const load = parseLoad<Load>(stdout);
  const usedSeconds = cpuSeconds(agents) - startSeconds;
  return {
    value: row.unit === "ms" ? load.latency!.p50Ms : load.recordsPerSecond,
    cpuUs: usedSeconds / load.records * 1e6,
  };
}

/** Returns the total user and system CPU time of the agents so far. */
function cpuSeconds(agents: readonly AgentProcess[]): number {
  return agents.reduce((sum, { pid }) => {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return sum + (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
  }, 0);
}

function header(commit: string, rounds: number): string {
  const names = [
    "nodes",
    `workload, ${rounds} bursts each`,
    "now",
    commit,
    "ratio (range)",
    "agent CPU µs per record, now / before",
    "ratio (range)",
  ];
  return `| ${names.join(" | ")} |\n|${" --- |".repeat(names.length)}`;
}

function formatValue(value: number, unit: Row["unit"]): string {
  if (unit === "/s") return `${Math.round(value).toLocaleString("en")}/s`;
  return `${value.toFixed(2)} ${unit}`;
}

function formatRatios(ratios: readonly number[]): string {
  const [least, most] = [Math.min(...ratios), Math.max(...ratios)];
  return `**${median(ratios).toFixed(2)}** (${least.toFixed(2)} to ${
    most.toFixed(2)
  })`;
}
