/**
 * The faults that a campaign can inject: crashes, power loss, network faults,
 * disk faults, clock jumps and address changes.
 */
import type { SeededRandom } from "../sim/world/random.ts";
import type { Stage } from "./stage.ts";

/** A fault that can be injected and later ended. */
export interface Fault {
  readonly name: string;
  /**
   * Whether a majority stays up and connected during the fault, so that writes
   * must continue.
   */
  readonly keepsMajority: boolean;
  /** Injects the fault and returns a function that ends it. */
  readonly begin: (
    stage: Stage,
    random: SeededRandom,
  ) => Promise<() => Promise<void>>;
}

const SLOW_SYNC_MS = 200;
const LOSSY_LEADER_PERCENT = 30;

/** All available faults. */
export const FAULTS: readonly Fault[] = [
  killFault("kill_leader", (stage) => selectLeader(stage)),
  killFault("kill_follower", (stage, random) => selectFollower(stage, random)),
  killFault("kill_majority", selectMajority),
  killFault("kill_all", (stage) => Promise.resolve([...stage.names])),
  powerLossFault("power_loss_leader", (stage) => selectLeader(stage)),
  powerLossFault("power_loss_majority", selectMajority),
  powerLossFault(
    "power_loss_all",
    (stage) => Promise.resolve([...stage.names]),
  ),
  {
    name: "stop_leader",
    keepsMajority: true,
    begin: async (stage) => {
      await forEachNode(
        await selectLeader(stage),
        (name) => stage.stop(name, "SIGTERM"),
      );
      return () => stage.launchAll();
    },
  },
  {
    name: "rolling_restart",
    keepsMajority: true,
    begin: async (stage) => {
      for (const name of stage.names) {
        await stage.stop(name, "SIGTERM");
        await stage.launch(name);
      }
      return noop;
    },
  },
  {
    name: "pause_leader",
    keepsMajority: true,
    begin: async (stage) => {
      const [leader = ""] = await selectLeader(stage);
      const agent = stage.cluster.agent(leader);
      agent.kill("SIGSTOP");
      return () => Promise.resolve(agent.kill("SIGCONT"));
    },
  },
  networkFault("cut_leader", async (stage) => {
    const [leader = ""] = await selectLeader(stage);
    for (const other of stage.cluster.others(leader)) {
      stage.network.cut(leader, other);
    }
  }),
  networkFault("cut_from_leader", async (stage) => {
    const [leader = ""] = await selectLeader(stage);
    for (const other of stage.cluster.others(leader)) {
      stage.network.cutOneWay(leader, other);
    }
  }),
  networkFault("cut_to_leader", async (stage) => {
    const [leader = ""] = await selectLeader(stage);
    for (const other of stage.cluster.others(leader)) {
      stage.network.cutOneWay(other, leader);
    }
  }),
  networkFault("bridge", async (stage, random) => {
    const [leader = ""] = await selectLeader(stage);
    stage.network.cut(leader, random.pick(stage.cluster.others(leader)));
  }),
  networkFault("ring", (stage) => {
    // Each node can reach only its two neighbors. With three nodes, one link is
    // cut instead.
    for (const [n, node] of stage.names.entries()) {
      for (const other of stage.names.slice(n + 2)) {
        const isNeighbor = n === 0 && other === stage.names.at(-1);
        if (!isNeighbor || stage.names.length === 3) {
          stage.network.cut(node, other);
        }
      }
    }
    return Promise.resolve();
  }),
  packetLossFault("loss", 20),
  packetLossFault("heavy_loss", 30),
  networkFault("lossy_leader", async (stage) => {
    const [leader = ""] = await selectLeader(stage);
    stage.network.dropBothWays(leader, LOSSY_LEADER_PERCENT);
  }),
  machineFault("full_disk_leader", { isFull: true }),
  machineFault("slow_disk_leader", { syncMs: SLOW_SYNC_MS }),
  {
    name: "failing_sync_leader",
    keepsMajority: true,
    begin: async (stage) => {
      const [leader = ""] = await selectLeader(stage);
      stage.machine(leader).set({ syncFails: true });
      stage.down.add(leader);
      return async () => {
        // The node exits on its next sync. Kill it in case it has not synced
        // yet.
        await stage.stop(leader, "SIGKILL");
        stage.machine(leader).set({});
        await stage.launchAll();
      };
    },
  },
  {
    name: "clock_jump",
    keepsMajority: true,
    begin: (stage, random) => {
      const name = random.pick(stage.names);
      const machine = stage.machine(name);
      machine.set({ clockAheadMs: stage.pickClockJump(random) });
      return Promise.resolve(() => Promise.resolve(machine.set({})));
    },
  },
  {
    name: "move_one",
    keepsMajority: true,
    begin: async (stage, random) => {
      await moveNodes(stage, [random.pick(stage.names)]);
      return noop;
    },
  },
  {
    name: "move_each",
    keepsMajority: true,
    begin: async (stage) => {
      for (const name of stage.names) {
        await moveNodes(stage, [name]);
        await stage.untilConverged(15_000);
      }
      return noop;
    },
  },
  {
    name: "move_all",
    keepsMajority: false,
    begin: async (stage) => {
      // No old address remains valid, so the nodes need new seeds.
      await moveNodes(
        stage,
        stage.names,
        () => stage.updateSeeds(stage.names),
      );
      return noop;
    },
  },
  {
    name: "wipe_follower",
    keepsMajority: true,
    begin: async (stage, random) => {
      const [name = ""] = await selectFollower(stage, random);
      await stage.stop(name, "SIGKILL");
      stage.wipe(name);
      return () => stage.launchAll();
    },
  },
];

/** Selects the nodes that a fault affects. */
type NodeSelector = (stage: Stage, random: SeededRandom) => Promise<string[]>;

function killFault(name: string, choose: NodeSelector): Fault {
  return {
    name,
    keepsMajority: keepsMajority(name),
    begin: async (stage, random) => {
      const victims = await choose(stage, random);
      await forEachNode(victims, (victim) => stage.stop(victim, "SIGKILL"));
      return () => stage.launchAll();
    },
  };
}

function powerLossFault(name: string, choose: NodeSelector): Fault {
  const kill = killFault(name, choose);
  return {
    ...kill,
    begin: async (stage, random) => {
      const before = new Set(stage.down);
      const restart = await kill.begin(stage, random);
      for (const victim of stage.down) {
        if (!before.has(victim)) stage.machine(victim).losePower(random);
      }
      return restart;
    },
  };
}

function networkFault(
  name: string,
  cut: (stage: Stage, random: SeededRandom) => Promise<void>,
): Fault {
  return {
    name,
    keepsMajority: true,
    begin: async (stage, random) => {
      await cut(stage, random);
      return () => Promise.resolve(stage.network.heal());
    },
  };
}

/**
 * Returns a fault in which every node loses `percent` of the packets that it
 * sends.
 */
function packetLossFault(name: string, percent: number): Fault {
  return networkFault(name, (stage) => {
    for (const node of stage.names) stage.network.dropOutgoing(node, percent);
    return Promise.resolve();
  });
}

function machineFault(
  name: string,
  fault: Parameters<ReturnType<Stage["machine"]>["set"]>[0],
): Fault {
  return {
    name,
    keepsMajority: true,
    begin: async (stage) => {
      const [leader = ""] = await selectLeader(stage);
      const machine = stage.machine(leader);
      machine.set(fault);
      return () => Promise.resolve(machine.set({}));
    },
  };
}

async function moveNodes(
  stage: Stage,
  names: readonly string[],
  beforeRestart: () => void = () => undefined,
): Promise<void> {
  await forEachNode(names, (name) => stage.stop(name, "SIGTERM"));
  for (const name of names) stage.network.move(name);
  beforeRestart();
  await stage.launchAll();
}

function keepsMajority(name: string): boolean {
  return !name.endsWith("_majority") && !name.endsWith("_all");
}

async function selectLeader(stage: Stage): Promise<string[]> {
  return [await stage.cluster.leader()];
}

async function selectFollower(
  stage: Stage,
  random: SeededRandom,
): Promise<string[]> {
  return [random.pick(stage.cluster.others(await stage.cluster.leader()))];
}

async function selectMajority(
  stage: Stage,
  random: SeededRandom,
): Promise<string[]> {
  const [leader = ""] = await selectLeader(stage);
  const others = [...stage.cluster.others(leader)];
  const chosen = [leader];
  while (chosen.length < stage.majorityCount) {
    chosen.push(...others.splice(random.below(others.length), 1));
  }
  return chosen;
}

async function forEachNode<T>(
  names: readonly string[],
  act: (name: string) => Promise<T>,
): Promise<void> {
  await Promise.all(names.map(act));
}

function noop(): Promise<void> {
  return Promise.resolve();
}
