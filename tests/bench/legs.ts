// deno-lint-ignore-file no-console
/**
 * Breaks down the latency of one write into its legs through the client, the
 * leader and the fastest follower: `deno task bench legs [--against COMMIT]`.
 *
 * With one call in flight, it prints the median time of each leg and the number
 * of messages per write. With `--against`, an earlier commit receives
 * alternating bursts.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { V8_FLAGS } from "../../cli/shared/v8_flags.ts";
import { createClient } from "../../net/client/mod.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { Workspace } from "../e2e/support/process.ts";
import type { ProbeEvent, ProbeKind } from "./legs_probe.ts";
import { describeMachine, median } from "./results.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const BURSTS = 12;
const CALLS = 50;
const VALUE = "x".repeat(128);
/** How long to wait for the probes to flush their events. */
const FLUSHED_MS = 600;

/**
 * The event that ends each leg. Each leg starts where the previous one ends.
 */
const LEGS = [
  "leader receives the request",
  "leader sends the entry",
  "follower receives the entry",
  "follower starts the sync",
  "follower finishes the sync",
  "follower sends its response",
  "leader receives the response",
  "leader responds to the client",
  "client receives the response",
] as const;

interface Call {
  readonly beginMs: number;
  readonly endMs: number;
}

/** One version under test, with its cluster and the calls made so far. */
interface Side {
  readonly name: string;
  readonly cluster: Cluster;
  readonly leader: string;
  readonly client: ReturnType<typeof createClient>;
  readonly calls: Call[];
}

/** Runs the benchmark with the given command-line arguments. */
export async function benchLegs(args: readonly string[]): Promise<void> {
  const commit = args[args.indexOf("--against") + 1] ?? "";
  const hasOther = args.includes("--against");
  console.log(`${describeMachine()}\n`);
  await Workspace.use(async (ours) => {
    await Workspace.use(async (theirs) => {
      const sides = [await start(ours, "now", ROOT)];
      if (hasOther) {
        const sources = await extractSources(commit, theirs.path("sources"));
        sides.push(await start(theirs, commit, sources));
      }
      // Burst 0 is a warm-up.
      for (let burst = 0; burst <= BURSTS; burst++) {
        for (const side of sides) await run(side, burst > 0);
      }
      await new Promise((resolve) => setTimeout(resolve, FLUSHED_MS));
      const traces = sides.map(readTrace);
      for (const side of sides) await verifyLog(side);
      print(traces);
      for (const { client } of sides) await client.close();
    });
  });
}

async function extractSources(commit: string, into: string): Promise<string> {
  const { success } = await new Deno.Command("sh", {
    args: [
      "-ec",
      'mkdir "$1" && git archive "$0" | tar -x -C "$1"',
      commit,
      into,
    ],
    cwd: ROOT,
  }).spawn().status;
  if (!success) throw new Error(`Cannot read the sources of ${commit}`);
  return into;
}

async function start(
  workspace: Workspace,
  name: string,
  sources: string,
): Promise<Side> {
  const probe = join(import.meta.dirname ?? ".", "legs_probe.ts");
  const main = join(sources, "cli", "main.ts");
  const run = [Deno.execPath(), "run", V8_FLAGS, "-A", "--quiet"];
  const cluster = await Cluster.start(workspace, {
    program: () => [...run, `--preload=${probe}`, main],
    env: (node) => ({ LEGS_FILE: eventsFile(workspace, node) }),
  });
  const leader = await cluster.leader();
  const config = workspace.path("config");
  const client = createClient({
    addrs: [`127.0.0.1:${cluster.agent(leader).rpcPort}`],
    tls: {
      caFile: join(config, "ca.pem"),
      certFile: join(config, "root-client.pem"),
      keyFile: join(config, "root-client-key.pem"),
    },
  });
  return { name, cluster, leader, client, calls: [] };
}

function eventsFile(workspace: Workspace, node: string): string {
  return workspace.path(`${node}.events`);
}

async function run(
  { client, calls }: Side,
  isMeasured: boolean,
): Promise<void> {
  for (let call = 0; call < CALLS; call++) {
    const beginMs = performance.timeOrigin + performance.now();
    await client.produce(VALUE);
    const endMs = performance.timeOrigin + performance.now();
    if (isMeasured) calls.push({ beginMs, endMs });
  }
}

/** Throws unless the log holds exactly one copy of `VALUE` for each call. */
async function verifyLog({ name, client }: Side): Promise<void> {
  const decoder = new TextDecoder();
  let count = 0;
  for await (const { offset, value } of client.records()) {
    assert.equal(decoder.decode(value), VALUE, `${name}: record ${offset}`);
    count += 1;
  }
  assert.equal(count, (BURSTS + 1) * CALLS, `${name}: records stored`);
}

/** The calls to one version and the events that its probes recorded. */
interface Trace {
  readonly name: string;
  readonly calls: readonly Call[];
  readonly leader: readonly ProbeEvent[];
  readonly followers: readonly (readonly ProbeEvent[])[];
}

function readTrace(side: Side): Trace {
  const { name, calls, cluster } = side;
  const others = cluster.others(side.leader);
  return {
    name,
    calls,
    leader: readEvents(side, side.leader),
    followers: others.map((node) => readEvents(side, node)),
  };
}

function print(traces: readonly Trace[]): void {
  const line = (name: string, cells: readonly string[]) =>
    console.log(
      `${name.padEnd(40)}${cells.map((cell) => cell.padStart(12)).join("")}`,
    );
  const timelines = traces.map((trace) =>
    trace.calls.flatMap((call) => {
      const times = traceCall(call, trace);
      return times === undefined ? [] : [times];
    })
  );
  traces.forEach(({ name }, n) =>
    assert.ok(timelines[n]!.length > 0, `${name}: no call was traced`)
  );
  const between = (from: number, to: number) =>
    timelines.map((all) =>
      median(all.map((times) => (times.at(to)! - times.at(from)!) * 1000))
        .toFixed()
    );
  line("median, µs", traces.map(({ name }) => name));
  LEGS.forEach((name, leg) => line(name, between(leg, leg + 1)));
  line("total", between(0, -1));
  line("calls", timelines.map((all) => `${all.length}`));
  console.log("\nMedian number of peer messages per call:");
  for (const kind of ["received", "sent"] as const) {
    const count = (select: (trace: Trace) => readonly ProbeEvent[]) =>
      traces.map((trace) => medianCount(trace.calls, select(trace), kind));
    line(`leader, ${kind}`, count(({ leader }) => leader));
    line(`one follower, ${kind}`, count(({ followers }) => followers[0] ?? []));
  }
}

function readEvents({ cluster }: Side, node: string): readonly ProbeEvent[] {
  const file = eventsFile(cluster.workspace, node);
  if (!existsSync(file)) throw new Error(`The probe of ${node} wrote nothing`);
  const lines = readFileSync(file, "utf8").trim().split("\n");
  return lines.map((line) => JSON.parse(line) as ProbeEvent);
}

/**
 * Returns the start time of each leg and the end time of the call, or undefined
 * if an event is missing.
 */
function traceCall(
  { beginMs, endMs }: Call,
  { leader, followers }: Trace,
): readonly number[] | undefined {
  const request = findSequence(leader, beginMs, ["request", "sent"]);
  const sentMs = request?.at(-1);
  if (request === undefined || sentMs === undefined) return undefined;
  const steps: ProbeKind[] = ["received", "sync", "synced", "sent"];
  const timelines = followers.flatMap((events) => {
    const times = findSequence(events, sentMs, steps);
    return times === undefined ? [] : [times];
  });
  const [first] = timelines.sort((left, right) => left.at(-1)! - right.at(-1)!);
  if (first === undefined) return undefined;
  const response = findSequence(leader, first.at(-1)!, [
    "received",
    "response",
  ]);
  if (response === undefined || response.at(-1)! > endMs) return undefined;
  return [beginMs, ...request, ...first, ...response, endMs];
}

/**
 * Returns the times of the first events after `fromMs` that match `kinds` in
 * order, or undefined if there are none.
 */
function findSequence(
  events: readonly ProbeEvent[],
  fromMs: number,
  kinds: readonly ProbeKind[],
): readonly number[] | undefined {
  const times: number[] = [];
  for (let at = firstAfter(events, fromMs); at < events.length; at++) {
    const [atMs, kind] = events[at]!;
    if (kind === kinds[times.length]) times.push(atMs);
    if (times.length === kinds.length) return times;
  }
  return undefined;
}

/** Returns the index of the first event at or after `fromMs`. */
function firstAfter(events: readonly ProbeEvent[], fromMs: number): number {
  let [low, high] = [0, events.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (events[middle]![0] < fromMs) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * Returns the median number of events per call. The median excludes occasional
 * heartbeats.
 */
function medianCount(
  calls: readonly Call[],
  events: readonly ProbeEvent[],
  kind: ProbeKind,
): string {
  const counts = calls.map(({ beginMs, endMs }) =>
    events.slice(firstAfter(events, beginMs), firstAfter(events, endMs))
      .filter((event) => event[1] === kind).length
  );
  return median(counts).toFixed();
}
