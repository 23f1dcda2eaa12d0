/**
 * Measures the CPU, memory and packets that gossip uses when idle. Five nodes
 * run as separate processes in a private network namespace, whose counters give
 * the packet rate.
 *
 * Run as root: `deno task bench gossip [SECONDS]`.
 */
import assert from "node:assert/strict";
import { GossipProcess } from "../support/gossip_process.ts";
import { until } from "../support/serf_agent.ts";

const NODES = 5;
const SECONDS = Number(Deno.args[0] ?? 30);
const NAMESPACE = `plog-rest${Deno.pid % 10_000}`;
const TICKS_PER_SECOND = 100;
/** The packets per second of an idle node: one probe and one acknowledgement. */
const PROBE_PACKETS_PER_SECOND = 2;

ip("netns", "add", NAMESPACE);
ip("-n", NAMESPACE, "link", "set", "lo", "up");
const nodes: GossipProcess[] = [];
try {
  for (let i = 0; i < NODES; i++) {
    nodes.push(
      new GossipProcess({
        name: `n${i}`,
        bindAddr: `127.0.0.1:${7001 + i}`,
        seeds: i === 0 ? [] : ["127.0.0.1:7001"],
        profile: "lan",
        namespace: NAMESPACE,
      }),
    );
  }
  await until(
    "all nodes see each other",
    () => nodes.every(({ table }) => Object.keys(table).length === NODES),
  );
  // Wait for the broadcasts about the joins to end.
  await pause(10);
  const before = measure();
  await pause(SECONDS);
  const after = measure();
  verifyMembers();
  const sent = after.sentPackets - before.sentPackets;
  verifyPackets({
    sent,
    received: after.receivedPackets - before.receivedPackets,
  });
  const cpu = (after.cpuSeconds - before.cpuSeconds) / SECONDS / NODES;
  const packets = sent / SECONDS / NODES;
  const kib = Math.round(after.residentBytes / NODES / 1024);
  print(
    `${NODES} idle nodes for ${SECONDS} s, per node: ` +
      `${(100 * cpu).toFixed(2)} % of a core, ` +
      `${packets.toFixed(1)} packets/s sent, ${kib} KiB resident`,
  );
} finally {
  await Promise.all(nodes.map((node) => node.kill()));
  ip("netns", "del", NAMESPACE);
}

/** Throws unless every node considers all nodes alive. */
function verifyMembers(): void {
  const expected = Object.fromEntries(nodes.map(({ name }) => [name, "alive"]));
  for (const { name, table } of nodes) {
    assert.deepEqual(table, expected, `members known to ${name}`);
  }
}

/**
 * Throws unless the nodes kept probing and their packets arrived. Both checks
 * allow for one round of probes at the edges of the measurement.
 */
function verifyPackets(
  { sent, received }: Record<"sent" | "received", number>,
): void {
  const perRound = NODES * PROBE_PACKETS_PER_SECOND;
  const sentMin = perRound * (SECONDS - 1);
  assert.ok(
    sent >= sentMin,
    `${sent} packets sent, expected at least ${sentMin}`,
  );
  assert.ok(
    Math.abs(sent - received) <= perRound,
    `${sent} packets sent, but ${received} received`,
  );
}

function measure() {
  let cpuSeconds = 0;
  let residentBytes = 0;
  for (const { pid } of nodes) {
    const stat = Deno.readTextFileSync(`/proc/${pid}/stat`);
    // utime, stime and rss are fields 14, 15 and 24. Splitting starts at field
    // 3, after the command name.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    cpuSeconds += (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
    residentBytes += Number(fields[21]) * 4096;
  }
  const snmp = Deno.readTextFileSync(`/proc/${nodes[0]!.pid}/net/snmp`);
  const udp = snmp.split("\n").filter((line) => line.startsWith("Udp:"));
  const counter = (name: string) =>
    Number(udp[1]!.split(" ")[udp[0]!.split(" ").indexOf(name)]);
  const sentPackets = counter("OutDatagrams");
  const receivedPackets = counter("InDatagrams");
  return { cpuSeconds, residentBytes, sentPackets, receivedPackets };
}

function ip(...args: string[]): void {
  const { success } = new Deno.Command("ip", { args }).outputSync();
  if (!success) throw new Error(`Cannot run ip ${args.join(" ")}`);
}

function pause(seconds: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 1000 * seconds));
}

function print(text: string): void {
  Deno.stdout.writeSync(new TextEncoder().encode(`${text}\n`));
}
