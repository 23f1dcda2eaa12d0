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
const BAD_CABLE_PERCENT = 30;

/** All available faults. */
export const FAULTS: readonly Fault[] = [
  killing("kill_leader", (stage) => leaderOf(stage)),
  killing("kill_follower", (stage, random) => followerOf(stage, random)),
  killing("kill_majority", majorityOf),
  killing("kill_all", (stage) => Promise.resolve([...stage.names])),
  powerLoss("power_loss_leader", (stage) => leaderOf(stage)),
  powerLoss("power_loss_majority", majorityOf),
  powerLoss("power_loss_all", (stage) => Promise.resolve([...stage.names])),
  {
    name: "stop_leader",
    keepsMajority: true,
    begin: async (stage) => {
      await each(await leaderOf(stage), (name) => stage.end(name, "SIGTERM"));
      return () => stage.launchAll();
    },
  },
  {
    name: "rolling_restart",
    keepsMajority: true,
    begin: async (stage) => {
      for (const name of stage.names) {
        await stage.end(name, "SIGTERM");
        await stage.launch(name);
      }
      return done;
    },
  },
  {
    name: "pause_leader",
    keepsMajority: true,
    begin: async (stage) => {
      const [leader = ""] = await leaderOf(stage);
      const agent = stage.cluster.agent(leader);
      agent.kill("SIGSTOP");
      return () => Promise.resolve(agent.kill("SIGCONT"));
    },
  },
  cutting("cut_leader", async (stage) => {
    const [leader = ""] = await leaderOf(stage);
    for (const other of stage.cluster.others(leader)) {
      stage.network.cut(leader, other);
    }
  }),
  cutting("cut_from_leader", async (stage) => {
    const [leader = ""] = await leaderOf(stage);
    for (const other of stage.cluster.others(leader)) {
      stage.network.cutOneWay(leader, other);
    }
  }),
  cutting("cut_to_leader", async (stage) => {
    const [leader = ""] = await leaderOf(stage);
    for (const other of stage.cluster.others(leader)) {
      stage.network.cutOneWay(other, leader);
    }
  }),
  cutting("bridge", async (stage, random) => {
    const [leader = ""] = await leaderOf(stage);
    stage.network.cut(leader, random.pick(stage.cluster.others(leader)));
  }),
  cutting("ring", (stage) => {
    // Each node can reach only its two neighbors. With three nodes, one link is
    // cut instead.
    for (const [n, one] of stage.names.entries()) {
      for (const other of stage.names.slice(n + 2)) {
        const isNeighbour = n === 0 && other === stage.names.at(-1);
        if (!isNeighbour || stage.names.length === 3) {
          stage.network.cut(one, other);
        }
      }
    }
    return Promise.resolve();
  }),
  losing("loss", 20),
  losing("heavy_loss", 30),
  cutting("lossy_leader", async (stage) => {
    const [leader = ""] = await leaderOf(stage);
    stage.network.loseBothWays(leader, BAD_CABLE_PERCENT);
  }),
  machineFault("full_disk_leader", { isFull: true }),
  machineFault("slow_disk_leader", { syncMs: SLOW_SYNC_MS }),
  {
    name: "failing_sync_leader",
    keepsMajority: true,
    begin: async (stage) => {
      const [leader = ""] = await leaderOf(stage);
      stage.machine(leader).set({ syncFails: true });
      stage.down.add(leader);
      return async () => {
        // The node exits on its next sync. Kill it in case it has not synced
        // yet.
        await stage.end(leader, "SIGKILL");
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
      machine.set({ clockAheadMs: stage.pickJump(random) });
      return Promise.resolve(() => Promise.resolve(machine.set({})));
    },
  },
  {
    name: "move_one",
    keepsMajority: true,
    begin: async (stage, random) => {
      await moveNodes(stage, [random.pick(stage.names)]);
      return done;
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
      return done;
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
        () => stage.tellAddresses(stage.names),
      );
      return done;
    },
  },
  {
    name: "wipe_follower",
    keepsMajority: true,
    begin: async (stage, random) => {
      const [name = ""] = await followerOf(stage, random);
      await stage.end(name, "SIGKILL");
      stage.wipe(name);
      return () => stage.launchAll();
    },
  },
];

/** Selects the nodes that a fault affects. */
type Choice = (stage: Stage, random: SeededRandom) => Promise<string[]>;

function killing(name: string, choose: Choice): Fault {
  return {
    name,
    keepsMajority: keepsMajority(name),
    begin: async (stage, random) => {
      const victims = await choose(stage, random);
      await each(victims, (victim) => stage.end(victim, "SIGKILL"));
      return () => stage.launchAll();
    },
  };
}

function powerLoss(name: string, choose: Choice): Fault {
  const kill = killing(name, choose);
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

function cutting(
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
function losing(name: string, percent: number): Fault {
  return cutting(name, (stage) => {
    for (const node of stage.names) stage.network.lose(node, percent);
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
      const [leader = ""] = await leaderOf(stage);
      const machine = stage.machine(leader);
      machine.set(fault);
      return () => Promise.resolve(machine.set({}));
    },
  };
}

async function moveNodes(
  stage: Stage,
  names: readonly string[],
  tell: () => void = () => undefined,
): Promise<void> {
  await each(names, (name) => stage.end(name, "SIGTERM"));
  for (const name of names) stage.network.move(name);
  tell();
  await stage.launchAll();
}

function keepsMajority(name: string): boolean {
  return !name.endsWith("_majority") && !name.endsWith("_all");
}

async function leaderOf(stage: Stage): Promise<string[]> {
  return [await stage.cluster.leader()];
}

async function followerOf(
  stage: Stage,
  random: SeededRandom,
): Promise<string[]> {
  return [random.pick(stage.cluster.others(await stage.cluster.leader()))];
}

async function majorityOf(
  stage: Stage,
  random: SeededRandom,
): Promise<string[]> {
  const [leader = ""] = await leaderOf(stage);
  const others = [...stage.cluster.others(leader)];
  const chosen = [leader];
  while (chosen.length < stage.majorityCount) {
    chosen.push(...others.splice(random.below(others.length), 1));
  }
  return chosen;
}

async function each<T>(
  names: readonly string[],
  act: (name: string) => Promise<T>,
): Promise<void> {
  await Promise.all(names.map(act));
}

function done(): Promise<void> {
  return Promise.resolve();
}
