/**
 * Runs a cluster of agent processes for end-to-end tests. Each agent has a real
 * data directory and finds the others through gossip. A restarted node keeps
 * its name and ports unless the test assigns new ones.
 */
import assert from "node:assert/strict";
import { fromBinary, toJson } from "@bufbuild/protobuf";
import {
  GetStatusResponseSchema,
  LogStatusSchema,
} from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { callNode, type NodeAddress } from "./node_link.ts";
import { type AgentProcess, until, type Workspace } from "./process.ts";
import { freePort } from "../../support/free_port.ts";

const GET_STATUS = "/proglog.v1.Admin/GetStatus";
const NO_BYTES = new Uint8Array(0);

/** One member of the Raft group, as reported by `Admin.GetStatus`. */
export interface ReplicaJson {
  readonly id: string;
  readonly name: string;
  readonly address: string;
  readonly role: "voter" | "learner";
  readonly is_leader: boolean;
  readonly lag_records: string;
}

/** The Raft state of a node, as reported by `Admin.GetStatus`. */
export interface RaftJson {
  readonly role: string;
  readonly term: string;
  readonly commit_index: string;
  readonly leader_name: string;
  readonly is_leader: boolean;
  readonly fault_tolerance_left: number;
  readonly replicas: readonly ReplicaJson[];
}

/** The status of a log, as reported by `Admin.GetStatus`. */
export interface LogJson {
  readonly next_offset: string;
  readonly append_blocked: string;
  readonly measures: { readonly read_bytes: string };
  readonly raft: RaftJson;
}

interface Ports {
  readonly rpcPort: number;
  readonly gossipPort: number;
}

/** Options for a test cluster. Each callback receives the name of a node. */
export interface ClusterOptions {
  /** The number of nodes. Defaults to 3. */
  readonly count?: number;
  /** Whether each node listens for Kafka clients. */
  readonly hasKafka?: boolean;
  /** Returns extra arguments that the agent receives on every start. */
  readonly args?: (name: string) => string[];
  /** Returns the data directory. Defaults to a directory in the workspace. */
  readonly dataDirectory?: (name: string) => string;
  /** Returns where the agent runs. Defaults to 127.0.0.1. */
  readonly location?: (name: string) => NetworkLocation;
  /** Returns extra environment variables for the agent. */
  readonly env?: (name: string) => Record<string, string>;
  /**
   * Returns the command line to run, and is called on every start. Defaults to
   * the program under test.
   */
  readonly program?: (name: string) => readonly string[];
}

/** The IP address of a node and, optionally, its network namespace. */
export interface NetworkLocation {
  readonly host: string;
  readonly namespace?: string;
}

/** A cluster of agent processes named node-1, node-2, and so on. */
export class Cluster {
  readonly workspace: Workspace;
  readonly names: readonly string[];
  readonly #options: ClusterOptions;
  readonly #ports = new Map<string, Ports>();
  readonly #kafkaPorts = new Map<string, number>();
  readonly #agents = new Map<string, AgentProcess>();

  private constructor(workspace: Workspace, options: ClusterOptions) {
    this.workspace = workspace;
    this.#options = options;
    const count = options.count ?? 3;
    this.names = Array.from({ length: count }, (_, n) => `node-${n + 1}`);
  }

  /**
   * Starts all agents and waits until all are voters. The first agent
   * bootstraps the cluster.
   */
  static async start(
    workspace: Workspace,
    options: ClusterOptions = {},
  ): Promise<Cluster> {
    const cluster = new Cluster(workspace, options);
    await cluster.assignPorts();
    const [founder = "", ...others] = cluster.names;
    await cluster.launch(founder, ["--bootstrap"]);
    const join = ["--join", cluster.seed(founder)];
    await Promise.all(others.map((name) => cluster.launch(name, join)));
    await cluster.untilVoters(cluster.names);
    return cluster;
  }

  /** Creates a cluster and assigns its ports without starting any agent. */
  static async prepare(
    workspace: Workspace,
    options: ClusterOptions = {},
  ): Promise<Cluster> {
    const cluster = new Cluster(workspace, options);
    await cluster.assignPorts();
    return cluster;
  }

  /**
   * Assigns free ports to the named nodes, or to all nodes if none is named.
   * The ports take effect on the next start.
   */
  async assignPorts(...names: readonly string[]): Promise<void> {
    for (const name of names.length > 0 ? names : this.names) {
      const rpcPort = await freePort();
      this.#ports.set(name, { rpcPort, gossipPort: await freePort() });
      if (this.#options.hasKafka) this.#kafkaPorts.set(name, await freePort());
    }
  }

  /** Starts or restarts a node, reusing its data directory. */
  async launch(name: string, args: string[] = []): Promise<AgentProcess> {
    const { dataDirectory, args: commonArgs, env, program } = this.#options;
    const kafkaPort = this.#kafkaPorts.get(name);
    const kafkaArgs = kafkaPort
      ? ["--kafka-addr", `127.0.0.1:${kafkaPort}`]
      : [];
    const ownArgs = overrideFlags(commonArgs?.(name) ?? [], args);
    const agent = await this.workspace.agent({
      name,
      ...this.location(name),
      ...this.#ports.get(name),
      ...(dataDirectory && { dataDirectory: dataDirectory(name) }),
      ...(env && { env: env(name) }),
      ...(program && { program: program(name) }),
      args: overrideFlags(kafkaArgs, ownArgs),
    });
    this.#agents.set(name, agent);
    return agent;
  }

  /** Returns the most recently started process of a node. */
  agent(name: string): AgentProcess {
    const agent = this.#agents.get(name);
    assert.ok(agent, `${name} was never started`);
    return agent;
  }

  /** Returns the path of a node's data directory. */
  dataDirectory(name: string): string {
    return this.#options.dataDirectory?.(name) ?? this.workspace.path(name);
  }

  /** Returns the gossip address of a node, for use with `--join`. */
  seed(name: string): string {
    return `${this.location(name).host}:${this.#ports.get(name)?.gossipPort}`;
  }

  /** Returns the IP address and network namespace of a node. */
  location(name: string): NetworkLocation {
    return this.#options.location?.(name) ?? { host: "127.0.0.1" };
  }

  /** The `--addr` flags that point a client command at every agent. */
  get addresses(): string[] {
    return this.names.flatMap((name) => [
      "--addr",
      `${this.location(name).host}:${this.#ports.get(name)?.rpcPort}`,
    ]);
  }

  /** The Kafka ports of all nodes, on loopback. */
  get kafkaPorts(): number[] {
    return [...this.#kafkaPorts.values()];
  }

  /** Returns the names of all nodes except the given ones. */
  others(...names: readonly string[]): string[] {
    return this.names.filter((name) => !names.includes(name));
  }

  /**
   * Returns the status of a node's first log, or undefined if the node does not
   * respond.
   */
  logStatus(name: string): Promise<LogJson | undefined> {
    return fetchLogStatus(this.address(name));
  }

  /** Returns the RPC address of a node that has been started. */
  address(name: string): NodeAddress {
    return {
      host: this.location(name).host,
      port: this.agent(name).rpcPort,
      configDirectory: this.workspace.path("config"),
    };
  }

  /**
   * Waits until one of `names` reports that it is the leader, and returns its
   * name.
   */
  async leader(names: readonly string[] = this.names): Promise<string> {
    let leader = "";
    await until(`one of ${names} is the leader`, async () => {
      const logs = await Promise.all(names.map((name) => this.logStatus(name)));
      leader = names.find((_, n) => logs[n]?.raft?.is_leader) ?? "";
      return leader !== "";
    });
    return leader;
  }

  /** Waits until a node is a follower of one of `leaders`. */
  async untilFollows(
    name: string,
    leaders: readonly string[],
  ): Promise<void> {
    await until(`${name} follows one of ${leaders}`, async () => {
      const raft = (await this.logStatus(name))?.raft;
      return raft?.role === "follower" && leaders.includes(raft.leader_name);
    });
  }

  /**
   * Waits until the group consists of exactly `names`, and all of them are
   * voters.
   */
  async untilVoters(names: readonly string[]): Promise<void> {
    const expected = names.map((name) => `${name} voter`).sort().join();
    await until(`the voters are ${names}`, async () => {
      const leader = await this.leader(names);
      const replicas = (await this.logStatus(leader))?.raft.replicas ?? [];
      const found = replicas.map(({ name, role }) => `${name} ${role}`);
      return found.sort().join() === expected;
    });
  }

  /**
   * Runs a client command against the cluster, asserts that it succeeds, and
   * returns its stdout.
   */
  async run(...args: string[]): Promise<string> {
    const result = await this.workspace.run([...args, ...this.addresses]);
    assert.equal(result.code, 0, `${args.join(" ")}: ${result.stderr}`);
    return result.stdout;
  }
}

/**
 * Returns the status of a node's first log, or undefined if the node does not
 * respond.
 */
export async function fetchLogStatus(
  address: NodeAddress,
): Promise<LogJson | undefined> {
  const bytes = await callNode(
    address,
    (client) => client.unary(GET_STATUS, NO_BYTES, { timeoutMs: 2_000 }),
  );
  if (bytes === undefined) return undefined;
  const log = fromBinary(GetStatusResponseSchema, bytes).logs[0];
  if (log === undefined) return undefined;
  return toJson(LogStatusSchema, log, {
    useProtoFieldName: true,
    alwaysEmitImplicit: true,
  }) as unknown as LogJson;
}

/** Appends flags to others, and drops those that they replace, which an agent would refuse. */
function overrideFlags(
  defaults: readonly string[],
  overrides: readonly string[],
): string[] {
  const toFlag = (word: string) => /^--[^=]+/.exec(word)?.[0];
  const replaced = new Set(overrides.flatMap((word) => toFlag(word) ?? []));
  let flag: string | undefined;
  // A word that is no flag is the value of the one before it.
  const kept = defaults.filter((word) =>
    !replaced.has(flag = toFlag(word) ?? flag)
  );
  return [...kept, ...overrides];
}
