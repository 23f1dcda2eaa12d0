/**
 * Tests gossip clusters in virtual time. The default sizes keep the tests fast.
 * `SWIM_SIM=full` selects those of docs/contributing/protocols.md: 100 nodes for an hour,
 * and 1,000 nodes. `TEST_SEED=7` replays the seed that a failure printed.
 */
import assert from "node:assert/strict";
import { TIMINGS_LAN } from "../../../core/swim/swim_timings.ts";
import { suspicionMinMs } from "../../../core/swim/suspicion.ts";
import { transmissionsMax } from "../../../core/swim/broadcast_queue.ts";
import { scale } from "../../support/scale.ts";
import { REPLAY_HINT, SEED } from "../../support/seed.ts";
import { GossipSim, type SimNode, type SimOptions } from "./gossip_sim.ts";

const isFull = Deno.env.get("SWIM_SIM") === "full";
const LOSSY_MINUTES = isFull ? 60 : scale({ small: 2, full: 4 });
const LARGE_COUNT = isFull ? 1000 : scale({ small: 60, full: 120 });
const LOSSY_COUNT = isFull ? 100 : scale({ small: 25, full: 50 });

/**
 * Declares a test that runs `body` on a new simulator and prints the
 * measurements that it returns.
 */
function simTest(
  name: string,
  options: Omit<SimOptions, "seed">,
  body: (sim: GossipSim) => Promise<string>,
): void {
  Deno.test(`GossipSim: ${name}`, async () => {
    const startedAtMs = performance.now();
    const sim = new GossipSim({ ...options, seed: SEED });
    try {
      const measurements = await body(sim);
      const tookMs = Math.round(performance.now() - startedAtMs);
      print(
        `${name}: ${measurements} (seed ${SEED}, ${sim.packets} packets, ${tookMs} ms)`,
      );
    } catch (cause) {
      throw new Error(REPLAY_HINT, { cause });
    } finally {
      await sim.stop();
    }
  });
}

simTest(
  "false failures are corrected when 5% of packets and connections are lost",
  { packetLoss: 0.05, streamLoss: 0.05 },
  async (sim) => {
    const nodes = await addNodes(sim, LOSSY_COUNT);
    const names = nodes.map(({ name }) => name);
    const joinedMs = await converge(sim, nodes, 60_000);
    await sim.run(LOSSY_MINUTES * 60_000);
    const falseFailures = sim.falseFailures();
    await sim.runUntil(() => sim.allReport(nodes, names, "alive"), {
      timeoutMs: 60_000,
      stepMs: 1000,
    });
    assert.ok(sim.allReport(nodes, names, "alive"));
    return `${LOSSY_COUNT} nodes, ${LOSSY_MINUTES} min, joined in ${joinedMs} ms, ` +
      `${falseFailures} false failures`;
  },
);

simTest(
  "all nodes detect a crashed node within the theoretical bound",
  {},
  async (sim) => {
    const nodes = await addNodes(sim, 50);
    await converge(sim, nodes, 60_000);
    await sim.run(30_000);
    const victim = nodes[25]!;
    await sim.crash(victim);
    const detectedMs = await sim.runUntil(
      () => sim.allReport(sim.nodes, [victim.name], "failed"),
      { timeoutMs: 120_000, stepMs: 100 },
    );
    const boundMs = detectionBoundMs(50);
    assert.ok(
      detectedMs !== undefined && detectedMs <= boundMs,
      `${detectedMs} ms`,
    );
    return `50 nodes, known in ${detectedMs} ms, bound ${boundMs} ms`;
  },
);

simTest("a large cluster converges", {}, async (sim) => {
  const nodes = await addNodes(sim, LARGE_COUNT);
  const joinedMs = await converge(sim, nodes, 300_000);
  return `${LARGE_COUNT} nodes in ${joinedMs} ms`;
});

simTest("the membership converges after a partition heals", {}, async (sim) => {
  const nodes = await addNodes(sim, 20);
  await converge(sim, nodes, 60_000);
  const isLeft = (host: string) => Number(host.split(".")[3]) <= 10;
  sim.canReach = (a, b) => isLeft(a) === isLeft(b);
  const left = nodes.slice(0, 10);
  const right = nodes.slice(10);
  const cutMs = await sim.runUntil(
    () =>
      sim.allReport(left, toNames(right), "failed") &&
      sim.allReport(right, toNames(left), "failed"),
    { timeoutMs: 120_000, stepMs: 500 },
  );
  assert.ok(cutMs !== undefined);
  // Wait until failed members no longer receive gossip, so that only reconnect
  // attempts can heal the partition.
  await sim.run(120_000);
  assert.ok(sim.allReport(left, toNames(left), "alive"));
  sim.canReach = () => true;
  const healedMs = await converge(sim, nodes, 120_000);
  return `20 nodes, seen in ${cutMs} ms, healed in ${healedMs} ms`;
});

simTest(
  "all nodes report a node that leaves as left",
  { packetLoss: 0.05 },
  async (sim) => {
    const nodes = await addNodes(sim, 30);
    await converge(sim, nodes, 60_000);
    const leaver = nodes[7]!;
    void leaver.node.leave();
    const others = nodes.filter((node) => node !== leaver);
    const leftMs = await sim.runUntil(
      () => sim.allReport(others, [leaver.name], "left"),
      { timeoutMs: 60_000, stepMs: 100 },
    );
    assert.ok(leftMs !== undefined);
    return `30 nodes, known in ${leftMs} ms`;
  },
);

simTest("a node that restarts at the same address rejoins", {}, async (sim) => {
  const nodes = await addNodes(sim, 10);
  await converge(sim, nodes, 60_000);
  // Restart before the failure is detected. The new incarnation must supersede
  // the old one.
  const host = nodes[4]!.node.local.host;
  await sim.crash(nodes[4]!);
  const restarted = await sim.add("n4", host);
  await sim.run(2000);
  restarted.node.setTags({ incarnation: "second" });
  const detectedMs = await sim.runUntil(
    () =>
      sim.nodes.every((node) =>
        findMember(node, "n4")?.tags["incarnation"] === "second"
      ),
    { timeoutMs: 30_000, stepMs: 100 },
  );
  assert.ok(detectedMs !== undefined);
  return `known in ${detectedMs} ms`;
});

simTest(
  "a node that restarts at a new address replaces its old entry",
  {},
  async (sim) => {
    const nodes = await addNodes(sim, 10);
    await converge(sim, nodes, 60_000);
    await sim.crash(nodes[4]!);
    const restarted = await sim.add("n4");
    const { host } = restarted.node.local;
    const movedMs = await sim.runUntil(
      () => sim.nodes.every((node) => findMember(node, "n4")?.host === host),
      { timeoutMs: 180_000, stepMs: 500 },
    );
    assert.ok(movedMs !== undefined);
    await sim.run(10_000);
    assert.ok(sim.allReport(sim.nodes, ["n4"], "alive"));
    assert.ok(sim.nodes.every(({ node }) => node.members().length === 10));
    return `known in ${movedMs} ms`;
  },
);

simTest(
  "two live nodes with the same name both report the conflict",
  {},
  async (sim) => {
    const nodes = await addNodes(sim, 5);
    await converge(sim, nodes, 60_000);
    const duplicate = await sim.add("n3");
    await sim.run(40_000);
    for (const { name, events } of [nodes[3]!, duplicate]) {
      const conflict = events.find(({ event }) =>
        event.kind === "name_conflict"
      );
      assert.ok(conflict?.event.kind === "name_conflict", name);
      assert.ok(conflict.event.isOurs, name);
    }
    assert.ok(
      nodes.every((node) =>
        findMember(node, "n3")?.host === nodes[3]!.node.local.host
      ),
    );
    return "5 nodes and a duplicate";
  },
);

Deno.test("GossipSim: the trace depends only on the seed", async () => {
  const first = await recordTrace(SEED);
  assert.deepEqual(await recordTrace(SEED), first);
  assert.notEqual((await recordTrace(SEED + 1)).checksum, first.checksum);
});

async function recordTrace(seed: number) {
  const sim = new GossipSim({ seed, packetLoss: 0.1, streamLoss: 0.1 });
  const nodes = await addNodes(sim, 12);
  await sim.run(20_000);
  await sim.crash(nodes[3]!);
  await sim.run(20_000);
  const events = sim.nodes.flatMap(({ name, events }) =>
    events.map(({ atMs, event }) => `${atMs} ${name} ${event.kind}`)
  );
  await sim.stop();
  return { checksum: sim.checksum, packets: sim.packets, events };
}

async function addNodes(sim: GossipSim, count: number): Promise<SimNode[]> {
  for (let i = 0; i < count; i++) {
    await sim.add(`n${i}`);
    await sim.run(20);
  }
  return [...sim.nodes];
}

/**
 * Runs until all nodes see each other as alive, and returns the elapsed time.
 */
async function converge(
  sim: GossipSim,
  nodes: readonly SimNode[],
  timeoutMs: number,
): Promise<number> {
  const names = toNames(nodes);
  const tookMs = await sim.runUntil(
    () => sim.allReport(nodes, names, "alive"),
    { timeoutMs, stepMs: 500 },
  );
  assert.ok(
    tookMs !== undefined,
    `The cluster did not converge in ${timeoutMs} ms`,
  );
  return tookMs;
}

/**
 * Returns the time within which all nodes should detect a failure, according to
 * the SWIM and Lifeguard papers. It is the sum of:
 *
 * - five probe intervals until some node probes the failed one (the probability
 *   that none does is e^-5)
 * - one interval for the probe itself
 * - twice the minimum suspicion timeout, since confirmations take time too
 * - all gossip rounds of one message
 */
function detectionBoundMs(members: number): number {
  const { probeIntervalMs, gossipIntervalMs, retransmitMultiplier } =
    TIMINGS_LAN;
  const rounds = transmissionsMax(retransmitMultiplier, members);
  return 6 * probeIntervalMs + 2 * suspicionMinMs(TIMINGS_LAN, members) +
    rounds * gossipIntervalMs;
}

function toNames(nodes: readonly SimNode[]): string[] {
  return nodes.map(({ name }) => name);
}

function findMember({ node }: SimNode, name: string) {
  return node.members().find((member) => member.name === name);
}

function print(text: string): void {
  Deno.stderr.writeSync(new TextEncoder().encode(`${text}\n`));
}
