/**
 * Starts the servers of the compared systems on the hosts of the rig, and runs
 * the Go client against them. proglog uses mutual TLS; the peers use no TLS.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { createClient, type ProglogClient } from "../../../net/client/mod.ts";
import { fetchLogStatus } from "../../e2e/support/cluster.ts";
import { until } from "../../e2e/support/process.ts";
import { freePort } from "../../support/free_port.ts";
import { buildClient, NATS_SERVER } from "../rig/builds.ts";
import { Daemon, run } from "../rig/processes.ts";
import {
  type Conditions,
  DISTANT_ADDRESSES,
  type Host,
  type Rig,
} from "../rig/rig.ts";

/** A system to measure. */
export interface System {
  readonly kind: "proglog" | "NATS" | "Redis";
  /** The executable of its server. */
  readonly program: string;
  /** Whether it is the earlier commit of a comparison. */
  readonly isBaseline?: boolean;
}

export const NATS: System = { kind: "NATS", program: NATS_SERVER };
export const REDIS: System = { kind: "Redis", program: "redis-server" };

/** The environment and the durability of the servers. */
export interface Setup extends Conditions {
  /** Whether the servers skip syncs, so that data to read is written quickly. */
  readonly skipsSyncs?: true;
}

/** The measurements that the Go client prints, by key. */
export type Report = Readonly<Record<string, number>>;

/** A host with the ports of its server. */
interface Node extends Host {
  readonly port: number;
  /** The port on which the server finds the other nodes. */
  readonly clusterPort: number;
}

const PROTOCOLS = { proglog: "grpc", NATS: "nats", Redis: "redis" };
const READY_TIMEOUT_MS = 40_000;

/** Returns the name and version of a system, such as "NATS 2.15.1". */
export async function describeSystem(
  { kind, program }: System,
): Promise<string> {
  const output = await run([program, "--version"]);
  return `${kind} ${/\d+\.\d+\.\d+/.exec(output)?.[0]}`;
}

/** The servers of one system. */
export class Deployment {
  readonly #system: System;
  readonly #setup: Setup;
  readonly #nodes: readonly Node[];
  readonly #certificates: string;
  #servers: Daemon[] = [];

  /** Allocates the hosts and ports. It does not start the servers. */
  static async create(
    rig: Rig,
    system: System,
    setup: Setup,
  ): Promise<Deployment> {
    const certificates = join(rig.directory, "certificates");
    if (system.kind === "proglog" && !existsSync(certificates)) {
      const hosts = ["127.0.0.1", ...DISTANT_ADDRESSES]
        .flatMap((address) => ["--host", address]);
      await run([system.program, "certs", "init", ...hosts], {
        env: { CONFIG_DIR: certificates },
      });
    }
    const nodes: Node[] = [];
    for (const host of await rig.createHosts(setup)) {
      const port = await freePort();
      nodes.push({ ...host, port, clusterPort: await freePort() });
    }
    return new Deployment(system, setup, nodes, certificates);
  }

  private constructor(
    system: System,
    setup: Setup,
    nodes: readonly Node[],
    certificates: string,
  ) {
    this.#system = system;
    this.#setup = setup;
    this.#nodes = nodes;
    this.#certificates = certificates;
  }

  /** The data directory of the first node. */
  get dataDirectory(): string {
    return join(this.#nodes[0]!.directory, "data");
  }

  /** Starts or restarts the servers, and waits until they can create a log. */
  async start(): Promise<void> {
    this.#servers = this.#nodes.map((node) =>
      new Daemon(
        [...node.launcher, this.#system.program, ...this.#arguments(node)],
        {
          logPath: join(node.directory, "server.log"),
          env: {
            CONFIG_DIR: this.#certificates,
            PROGLOG_RUNTIME_DIR: join(node.directory, "run"),
          },
        },
      )
    );
    let probeError: unknown;
    const isReady = async () => {
      for (const server of this.#servers) server.assertRunning();
      if (this.#system.kind === "proglog" && !await this.#hasAllVoters()) {
        return false;
      }
      probeError = await this.load("probe").then(() => undefined, (e) => e);
      return probeError === undefined;
    };
    await until(`${this.#system.kind} is ready`, isReady, READY_TIMEOUT_MS)
      .catch((error) => {
        const logs = this.#servers.map(({ logTail }) => logTail);
        throw new Error(
          [error.message, probeError ?? "", ...logs].join("\n\n"),
        );
      });
  }

  /** Runs the Go client. `load` is a workload followed by its flags. */
  async load(load: string): Promise<Report> {
    const addresses = this.#nodes.map((node) => `${node.address}:${node.port}`);
    return JSON.parse(
      await run([
        await buildClient(),
        ...["-protocol", PROTOCOLS[this.#system.kind]],
        ...["-addrs", addresses.join(), "-certs", this.#certificates],
        ...["-pids", this.#servers.map(({ pid }) => pid).join()],
        ...["-workload", ...load.split(" ")],
      ]),
    );
  }

  /** Returns a TypeScript client of proglog's nodes. */
  connect(): ProglogClient {
    const path = (name: string) => join(this.#certificates, `${name}.pem`);
    return createClient({
      addrs: this.#nodes.map(({ address, port }) => `${address}:${port}`),
      tls: {
        certFile: path("root-client"),
        keyFile: path("root-client-key"),
        caFile: path("ca"),
      },
    });
  }

  /** Returns the highest Raft term among proglog's nodes. */
  async term(): Promise<number> {
    const statuses = await this.#raftStatuses();
    if (statuses.includes(undefined)) {
      throw new Error("Cannot read the term: a node does not respond");
    }
    return Math.max(...statuses.map((raft) => Number(raft?.term)));
  }

  /** Shuts the servers down cleanly and keeps their data. */
  async stop(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.stop("SIGTERM")));
  }

  /** Kills the servers and deletes their data. */
  async destroy(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.stop()));
    for (const { directory } of this.#nodes) {
      await Deno.remove(directory, { recursive: true });
    }
  }

  async #hasAllVoters(): Promise<boolean> {
    const leader = (await this.#raftStatuses()).find((raft) => raft?.is_leader);
    const voters = leader?.replicas.filter(({ role }) => role === "voter");
    return voters?.length === this.#nodes.length;
  }

  #raftStatuses() {
    const configDirectory = this.#certificates;
    return Promise.all(
      this.#nodes.map(async ({ address: host, port }) =>
        (await fetchLogStatus({ host, port, configDirectory }))?.raft
      ),
    );
  }

  #arguments(node: Node): string[] {
    const build = {
      proglog: proglogArguments,
      NATS: natsArguments,
      Redis: redisArguments,
    }[this.#system.kind];
    return build(node, this.#nodes, this.#setup);
  }
}

function proglogArguments(
  node: Node,
  nodes: readonly Node[],
  { skipsSyncs }: Setup,
): string[] {
  const seeds = nodes.filter((other) => other !== node)
    .flatMap((other) => ["--join", clusterAddress(other)]);
  return [
    ...["agent", "--node-name", `node-${nodes.indexOf(node) + 1}`],
    ...["--data-dir", join(node.directory, "data")],
    ...["--bind-addr", clusterAddress(node), "--rpc-port", `${node.port}`],
    ...["--http-addr", "127.0.0.1:0"],
    ...["--fsync", skipsSyncs ? "never" : "always"],
    ...nodes.length === 1
      ? ["--bootstrap"]
      : ["--bootstrap-expect", `${nodes.length}`, ...seeds],
  ];
}

/** Writes the configuration file of a NATS server, and returns its arguments. */
function natsArguments(
  node: Node,
  nodes: readonly Node[],
  { skipsSyncs }: Setup,
): string[] {
  const address = `${node.address}:${node.port}`;
  const cluster = {
    name: "bench",
    listen: clusterAddress(node),
    no_advertise: true,
    routes: nodes.map((other) => `nats://${clusterAddress(other)}`),
  };
  const config = {
    server_name: address,
    listen: address,
    max_payload: 2 * 1024 ** 2,
    jetstream: {
      store_dir: join(node.directory, "data"),
      ...!skipsSyncs && { sync_interval: "always" },
    },
    ...nodes.length > 1 && { cluster },
  };
  const path = join(node.directory, "nats.conf");
  Deno.writeTextFileSync(path, JSON.stringify(config, undefined, 2));
  return ["-c", path];
}

function redisArguments(
  node: Node,
  nodes: readonly Node[],
  { skipsSyncs }: Setup,
): string[] {
  if (nodes.length > 1) throw new Error("Cannot run Redis on several nodes");
  return [
    ...["--port", `${node.port}`, "--bind", node.address],
    ...["--dir", node.directory, "--save", "", "--appendonly", "yes"],
    ...["--appendfsync", skipsSyncs ? "no" : "always"],
    ...["--auto-aof-rewrite-percentage", "0"],
  ];
}

function clusterAddress({ address, clusterPort }: Node): string {
  return `${address}:${clusterPort}`;
}
