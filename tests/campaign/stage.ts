/**
 * The environment of a campaign: a cluster in which each agent has its own
 * network namespace and a disk and clock with fault injection.
 */
import { Cluster } from "../e2e/support/cluster.ts";
import { Network } from "../e2e/support/network.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import type { SeededRandom } from "../sim/world/random.ts";
import { FaultyMachine } from "./faulty_machine.ts";

const DAY_MS = 86_400_000;

/** Options for `Stage.use()`. */
export interface StageOptions {
  readonly names: readonly string[];
  /** The path of the compiled fault injection library. */
  readonly library: string;
}

/**
 * A running cluster together with the controls for its network and machines.
 */
export class Stage {
  readonly network: Network;
  readonly workspace: Workspace;
  readonly names: readonly string[];
  /** The names of the nodes that are currently stopped. */
  readonly down = new Set<string>();
  readonly #library: string;
  readonly #machines = new Map<string, FaultyMachine>();
  /** The extra flags of each agent, which are reused on every restart. */
  readonly #flags = new Map<string, string[]>();
  #wipes = 0;
  #cluster: Cluster | undefined;

  /** Starts the cluster, calls `run`, and cleans up. */
  static async use(
    options: StageOptions,
    run: (stage: Stage) => Promise<void>,
  ): Promise<void> {
    await Network.use(
      options.names,
      (network) =>
        Workspace.use(async (workspace) => {
          const stage = new Stage(options, network, workspace);
          await stage.#start();
          await run(stage);
        }),
    );
  }

  private constructor(
    options: StageOptions,
    network: Network,
    workspace: Workspace,
  ) {
    this.names = options.names;
    this.#library = options.library;
    this.network = network;
    this.workspace = workspace;
  }

  get cluster(): Cluster {
    if (this.#cluster === undefined) {
      throw new Error("The cluster has not started");
    }
    return this.#cluster;
  }

  /** The number of nodes that form a majority. */
  get majorityCount(): number {
    return Math.floor(this.names.length / 2) + 1;
  }

  /** Returns the fault controls of a node, creating them on first use. */
  machine(name: string): FaultyMachine {
    let machine = this.#machines.get(name);
    if (machine === undefined) {
      machine = new FaultyMachine({
        library: this.#library,
        directory: this.workspace.path(`machine-${name}-${this.#wipes}`),
        root: this.workspace.path(`disk-${name}-${this.#wipes}`),
      });
      this.#machines.set(name, machine);
    }
    return machine;
  }

  async #start(): Promise<void> {
    const { workspace, network } = this;
    const hosts = network.hosts.flatMap((host) => ["--host", host]);
    const renewed = await workspace.run(["certs", "renew", ...hosts]);
    if (renewed.code !== 0) throw new Error(renewed.stderr);
    this.#cluster = await Cluster.start(workspace, {
      count: this.names.length,
      location: (name) => network.location(name),
      dataDirectory: (name) => `${this.machine(name).root}/data`,
      env: (name) => this.machine(name).env,
    });
    const [bootstrapper = "", ...others] = this.names;
    for (const name of others) {
      this.#flags.set(name, ["--join", this.cluster.seed(bootstrapper)]);
    }
  }

  /**
   * Stops an agent and returns its exit code. The agent may have exited
   * already.
   */
  async stop(name: string, signal: "SIGKILL" | "SIGTERM"): Promise<number> {
    this.down.add(name);
    return await this.cluster.agent(name).stop(signal);
  }

  /** Restarts an agent with unchanged flags, as a service manager would. */
  async launch(name: string): Promise<void> {
    await this.cluster.launch(name, this.#flags.get(name) ?? []);
    this.down.delete(name);
  }

  /** Restarts all stopped agents. */
  async launchAll(): Promise<void> {
    await Promise.all([...this.down].map((name) => this.launch(name)));
  }

  /**
   * Gives the named nodes each other's current addresses as seeds for their
   * next start.
   */
  updateSeeds(names: readonly string[]): void {
    for (const name of names) {
      const seeds = names.filter((other) => other !== name);
      this.#flags.set(name, this.#joinFlags(seeds));
    }
  }

  #joinFlags(seeds: readonly string[]): string[] {
    return seeds.flatMap((seed) => ["--join", this.cluster.seed(seed)]);
  }

  /**
   * Replaces a node's disk with an empty one, and gives it the running nodes as
   * seeds.
   */
  wipe(name: string): void {
    this.#wipes += 1;
    this.#machines.delete(name);
    const seeds = this.names.filter((other) =>
      other !== name && !this.down.has(other)
    );
    this.#flags.set(name, this.#joinFlags(seeds));
  }

  /** Returns a random clock offset in milliseconds. */
  pickClockJump(random: SeededRandom): number {
    return random.pick([-60_000, 60_000, 3_600_000, DAY_MS]);
  }

  /**
   * Waits until all nodes are running, are voters, and have the same end
   * offset.
   */
  async untilConverged(timeoutMs: number): Promise<void> {
    await until("all nodes have converged", async () => {
      const logs = await Promise.all(
        this.names.map((name) => this.cluster.logStatus(name)),
      );
      const ends = new Set(logs.map((log) => log?.next_offset));
      const leading = logs.find((log) => log?.raft.is_leader);
      const voters = leading?.raft.replicas.filter(({ role }) =>
        role === "voter"
      );
      return ends.size === 1 && !ends.has(undefined) &&
        voters?.length === this.names.length;
    }, timeoutMs);
  }
}
