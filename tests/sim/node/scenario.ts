/** Support for scripted scenarios on simulated agents. */
import assert from "node:assert/strict";
import { SeededRandom } from "../world/random.ts";
import { Trace } from "../world/trace.ts";
import { ClientMachine } from "./client_machine.ts";
import { NodeWorld } from "./node_world.ts";
import { drawOptions } from "./options.ts";

/** The options of a run without random network, disk or clock faults. */
export const NO_FAULTS = {
  ...drawOptions(1),
  loss: 0,
  duplication: 0,
  reordering: 0,
  delayMaxMs: 2,
  syncMaxMs: 1,
  fsync: { kind: "always" },
  clockSkew: 0,
} as const;

/** The duration of a sync on a hung disk. */
export const HUNG_SYNC_MS = 1e9;
/** Long enough for an election, or for a request that waits for a leader. */
export const SETTLE_MS = 5_000;

/** Starts a cluster whose agents have some options and a client, and waits for a leader. */
export async function startCluster(machineCount = 3, agentOptions = undefined) {
  const world = new NodeWorld(
    { ...NO_FAULTS, machineCount },
    new Trace({ mode: "off" }),
  );
  for (const name of agentOptions ? world.nodes.keys() : []) {
    world.startOverrides.set(name, agentOptions);
  }
  world.clients.push("client");
  const machine = new ClientMachine(world, "client", new SeededRandom(1));
  for (const host of world.hosts.values()) host.start();
  await runFor(world, 2 * SETTLE_MS);
  const nodes = [...world.nodes.values()];
  const leader = nodes.find(({ replica }) => replica?.isLeader);
  assert.ok(leader);
  const followers = nodes.filter((node) => node !== leader);
  return { world, machine, leader, followers };
}

/** Runs the simulation until `promise` settles, and returns its result. */
export async function runUntilSettled<T>(
  world: NodeWorld,
  promise: Promise<T>,
  timeoutMs = SETTLE_MS,
): Promise<T> {
  let isSettled = false;
  const markSettled = () => isSettled = true;
  promise.then(markSettled, markSettled);
  await runFor(world, timeoutMs, () => isSettled);
  assert.ok(isSettled, `No result after ${timeoutMs} ms`);
  return await promise;
}

/** Runs the simulation for `durationMs`, or until `isDone` returns true. */
export async function runFor(
  world: NodeWorld,
  durationMs: number,
  isDone = () => false,
): Promise<void> {
  const endMs = world.events.nowMs + durationMs;
  while (!isDone() && await world.step(endMs)) {
    assert.equal(world.violation, undefined);
  }
}
