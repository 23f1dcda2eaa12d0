/**
 * Starts the servers of the compared systems on the hosts of the rig, and runs
 * clients against them. proglog uses mutual TLS by default; the peers use no TLS.
 */
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import net from "node:net";
import tls from "node:tls";
import { createClient, type ProglogClient } from "../../../net/client/mod.ts";
import { fetchLogStatus } from "../../e2e/support/cluster.ts";
import { until } from "../../e2e/support/process.ts";
import { KAFKA_VERSION } from "../../interop/jvm/maven.ts";
import { KafkaClient } from "../../support/kafka_client.ts";
import { freePort } from "../../support/free_port.ts";
import { canConnect } from "../peers/server_process.ts";
import { buildClient, NATS_SERVER } from "../rig/builds.ts";
import { Daemon, run } from "../rig/processes.ts";
import {
  type Conditions,
  DISTANT_ADDRESSES,
  type Host,
  type Rig,
} from "../rig/rig.ts";
import { type ApacheKafka, openKafka } from "../versus_kafka/apache_kafka.ts";
import {
  type Broker,
  connect,
  toBroker,
  Topic,
} from "../versus_kafka/brokers.ts";
import type { History } from "./history.ts";
import { waitUntilIdle } from "./meter.ts";

/** A system to measure. */
export interface System {
  readonly kind: "proglog" | "NATS" | "Redis" | "Kafka" | "floor";
  /** The executable of its server. For the floor, it is proglog, which answers the other Kafka requests. */
  readonly program: string;
  /** Whether it is the earlier commit of a comparison. */
  readonly isBaseline?: boolean;
  /** Additional flags of proglog's agents. */
  readonly flags?: readonly string[];
  /** The clients that a cluster of proglog has had before it is measured. */
  readonly history?: History;
  /** The address of a Kafka broker that is already running. */
  readonly address?: string | undefined;
}

export const NATS: System = { kind: "NATS", program: NATS_SERVER };
export const REDIS: System = { kind: "Redis", program: "redis-server" };

/** The environment and the durability of the servers. */
export interface Setup extends Conditions {
  /**
   * When the servers sync, if not before each acknowledgement. "never" is for rows that
   * only read. Kafka ignores this setting, because its topics have their own.
   */
  readonly syncs?: "periodically" | "never";
  /** The security of all listeners, if the row uses the Kafka protocol. Three nodes need TLS. */
  readonly kafka?: "plaintext" | "tls";
  /** Returns additional flags of proglog's agents. */
  readonly flags?: (scale: number) => readonly string[];
}

/** The measurements of a burst, by key. */
export type Report = Readonly<Record<string, number>>;

/** A host with the ports of its server. */
interface Node extends Host {
  readonly port: number;
  /** The port on which the server finds the other nodes. */
  readonly clusterPort: number;
  readonly httpPort: number;
  readonly kafkaPort: number;
}

const PROTOCOLS: Partial<Record<System["kind"], string>> = {
  proglog: "grpc",
  floor: "floor",
  NATS: "nats",
  Redis: "redis",
};
/** The values of proglog's `--fsync` and of Redis's `appendfsync`. */
const SYNC_MODES = {
  proglog: { always: "always", periodically: "interval:1000", never: "never" },
  Redis: { always: "always", periodically: "everysec", never: "no" },
};
const FLOOR_PROGRAM = join(import.meta.dirname!, "../floor/main.ts");
const WATCH_INTERVAL_MS = 1_000;
const READY_TIMEOUT_MS = 40_000;

/** Returns the name and version of a system, such as "NATS 2.15.1". */
export async function describeSystem(
  { kind, program, address }: System,
): Promise<string> {
  if (address !== undefined) return `${kind} at ${address}`;
  const output = await run([program, "--version"]);
  if (kind === "Kafka") {
    return `Kafka ${KAFKA_VERSION} on Java ${/\d+/.exec(output)}`;
  }
  return `${kind} ${/\d+\.\d+\.\d+/.exec(output)?.[0]}`;
}

/** The servers of one system. */
export class Deployment {
  readonly #system: System;
  readonly #setup: Setup;
  readonly #nodes: readonly Node[];
  readonly #certificates: string;
  #servers: Daemon[] = [];
  #kafka: ApacheKafka | undefined;
  /** The agent to which the floor program forwards Kafka requests. */
  #floorAgent: Deployment | undefined;

  /** Allocates the hosts and ports. It does not start the servers. */
  static async create(
    rig: Rig,
    system: System,
    setup: Setup,
  ): Promise<Deployment> {
    const certificates = join(rig.directory, "certificates");
    const isOurs = system.kind === "proglog" || system.kind === "floor";
    if (isOurs && !existsSync(certificates)) {
      const hosts = ["127.0.0.1", ...DISTANT_ADDRESSES]
        .flatMap((address) => ["--host", address]);
      await run([system.program, "certs", "init", ...hosts], {
        env: { CONFIG_DIR: certificates },
      });
    }
    const nodes: Node[] = [];
    for (const host of await rig.createHosts(setup)) {
      nodes.push({
        ...host,
        port: await freePort(),
        clusterPort: await freePort(),
        httpPort: await freePort(),
        kafkaPort: await freePort(),
      });
    }
    const deployment = new Deployment(system, setup, nodes, certificates);
    if (system.kind === "floor" && setup.kafka !== undefined) {
      const flags = ["--advertise-kafka-addr", kafkaAddress(nodes[0]!)];
      deployment.#floorAgent = await Deployment.create(
        rig,
        { kind: "proglog", program: system.program, flags },
        { ...setup, syncs: "never" },
      );
    }
    return deployment;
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

  /** The process IDs of the servers. */
  get pids(): readonly number[] {
    return this.#kafka?.pids ?? this.#servers.map(({ pid }) => pid);
  }

  /** The settings with which a Kafka client reaches the servers. */
  get broker(): Broker {
    const files = this.#tlsFiles;
    return toBroker({
      "bootstrap.servers": this.#kafka?.address ??
        this.#nodes.map(kafkaAddress).join(),
      ...files && {
        "security.protocol": "ssl",
        "ssl.ca.location": files.caFile,
        "ssl.certificate.location": files.certFile,
        "ssl.key.location": files.keyFile,
      },
    });
  }

  /** Starts or restarts the servers, and waits until they can create a log. */
  async start(): Promise<void> {
    const { kind, address } = this.#system;
    if (kind === "Kafka") {
      this.#kafka = await openKafka(address, {
        "log.dirs": this.dataDirectory,
      });
      return;
    }
    await this.#floorAgent?.start();
    this.#servers = this.#nodes.map((node) =>
      new Daemon(
        [...node.launcher, ...this.#command(kind, node)],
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
      this.#assertRunning();
      if (kind === "floor") return await canConnect(this.#floorPort);
      if (kind === "proglog" && !await this.#hasAllVoters()) {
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

  /** Waits for work, but fails when a server exits, because clients would retry for minutes. */
  async watch<T>(work: Promise<T>): Promise<T> {
    const exit = Promise.withResolvers<never>();
    const timer = setInterval(() => {
      try {
        this.#assertRunning();
      } catch (error) {
        exit.reject(error);
      }
    }, WATCH_INTERVAL_MS);
    try {
      return await Promise.race([work, exit.promise]);
    } catch (error) {
      // The output of a server that has exited explains more than a client's error.
      this.#assertRunning();
      throw error;
    } finally {
      clearInterval(timer);
    }
  }

  /** Runs the Go client. `load` is a workload followed by its flags. */
  async load(load: string): Promise<Report> {
    const addresses = this.#nodes.map((node) => `${node.address}:${node.port}`);
    return JSON.parse(
      await run([
        await buildClient(),
        ...["-protocol", PROTOCOLS[this.#system.kind]!],
        ...[
          "-addrs",
          addresses.join(),
          "-certs",
          this.#tlsFiles ? this.#certificates : "",
        ],
        ...["-nats-batch", this.#setup.syncs === undefined ? "atomic" : "fast"],
        ...["-pids", this.pids.join()],
        ...["-workload", ...load.split(" ")],
      ]),
    );
  }

  /** Sends many small requests, so that the code of new servers is compiled. */
  async warmUp(scale: number): Promise<void> {
    if (this.#setup.kafka === undefined) {
      await this.load(`write -in-flight 64 -duration ${1_500 * scale}ms`);
      return;
    }
    await using topic = await Topic.create(this.broker, {
      "size": 512,
      "client.queue.buffering.max.messages": 1_000,
      "client.batch.num.messages": 10,
      "client.max.partition.fetch.bytes": 16_384,
    });
    const { count } = await topic.run("write", {
      seconds: (this.#kafka ? 8 : 0.7) * scale,
    });
    await topic.run("read", { count });
  }

  /** Waits for background work and dirty pages, which would slow down the next burst. */
  async settle(): Promise<void> {
    await waitUntilIdle(this.pids);
    await run(["sync", "--file-system", this.#nodes[0]!.directory]);
  }

  /** Returns a TypeScript client of proglog's nodes. */
  connect(): ProglogClient {
    return createClient({
      addrs: this.#nodes.map(({ address, port }) => `${address}:${port}`),
      ...this.#tlsFiles && { tls: this.#tlsFiles },
    });
  }

  /** Returns the process ID of proglog's leader. */
  async findLeaderPid(): Promise<number> {
    return this.pids[this.#nodes.indexOf(await this.#findLeader())]!;
  }

  /** Opens a Kafka connection to proglog's leader, or to Kafka's broker. */
  async connectKafka(): Promise<KafkaClient> {
    if (this.#kafka !== undefined) return await connect(this.broker);
    const leader = await this.#findLeader();
    const target = { host: leader.address, port: leader.kafkaPort };
    const files = this.#tlsFiles;
    const socket = files === undefined ? net.connect(target) : tls.connect({
      ...target,
      ca: readFileSync(files.caFile),
      cert: readFileSync(files.certFile),
      key: readFileSync(files.keyFile),
    });
    await once(socket, files === undefined ? "connect" : "secureConnect");
    return KafkaClient.over(socket.setNoDelay(true));
  }

  /** Packs all records of proglog, and waits for the merges that follow. */
  async pack(): Promise<void> {
    await this.runCommand("cluster", "pack");
    await waitUntilIdle(this.pids);
  }

  /** Gives proglog an archive on the disk of its data. */
  async enableArchive(): Promise<void> {
    const path = join(this.#nodes[0]!.directory, "archive");
    await Deno.mkdir(path);
    await this.runCommand("backup", "enable", "--archive", `file://${path}`);
    await this.runCommand("backup", "set", "--archive-keep", "30s", "--yes");
  }

  /** Runs a command of proglog's executable against the first node. */
  async runCommand(...args: string[]): Promise<void> {
    const { address, port } = this.#nodes[0]!;
    await run([
      ...[this.#system.program, ...args],
      ...["--addr", `${address}:${port}`, "--timeout", "200s"],
      ...this.#tlsFiles ? [] : ["--insecure"],
    ], { env: { CONFIG_DIR: this.#certificates } });
  }

  /** Returns the response of each node's monitoring port. The nodes must be on loopback. */
  get(path: string): Promise<string[]> {
    return Promise.all(
      this.#nodes.map(async ({ httpPort }) =>
        await (await fetch(`http://127.0.0.1:${httpPort}${path}`)).text()
      ),
    );
  }

  /** Returns the sum of a time series over proglog's nodes. */
  async readMetric(series: string): Promise<number> {
    return (await this.get("/metrics")).reduce((sum, text) => {
      const [, rest] = text.split(`\n${series} `);
      if (rest === undefined) throw new Error(`Unknown metric ${series}`);
      return sum + parseFloat(rest);
    }, 0);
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
    const servers = this.#servers.splice(0);
    await Promise.all(servers.map((server) => server.stop("SIGTERM")));
  }

  /** Kills the servers and deletes their data. */
  async destroy(): Promise<void> {
    await this.#kafka?.[Symbol.asyncDispose]();
    await this.#floorAgent?.destroy();
    await Promise.all(this.#servers.map((server) => server.stop()));
    for (const { directory } of this.#nodes) {
      await Deno.remove(directory, { recursive: true });
    }
  }

  get #tlsFiles() {
    if (this.#setup.kafka === "plaintext") return undefined;
    const path = (name: string) => join(this.#certificates, `${name}.pem`);
    return {
      certFile: path("root-client"),
      keyFile: path("root-client-key"),
      caFile: path("ca"),
    };
  }

  #assertRunning(): void {
    for (const server of this.#servers) server.assertRunning();
  }

  get #floorPort(): number {
    const { port, kafkaPort } = this.#nodes[0]!;
    return this.#floorAgent === undefined ? port : kafkaPort;
  }

  async #findLeader(): Promise<Node> {
    if (this.#nodes.length === 1) return this.#nodes[0]!;
    const statuses = await this.#raftStatuses();
    const leader = this.#nodes.find((_, n) => statuses[n]?.is_leader);
    if (leader === undefined) throw new Error("The cluster has no leader");
    return leader;
  }

  async #hasAllVoters(): Promise<boolean> {
    if (this.#nodes.length === 1) return await canConnect(this.#nodes[0]!.port);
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

  #command(kind: Exclude<System["kind"], "Kafka">, node: Node): string[] {
    if (kind === "floor") return this.#floorCommand(node);
    const build = {
      proglog: proglogArguments,
      NATS: natsArguments,
      Redis: redisArguments,
    }[kind];
    const system = this.#system;
    return [system.program, ...build(node, this.#nodes, this.#setup, system)];
  }

  #floorCommand({ directory }: Node): string[] {
    const agent = this.#floorAgent;
    return [
      ...[Deno.execPath(), "run", "-A", "--no-check", FLOOR_PROGRAM],
      ...["--port", `${this.#floorPort}`, "--file", join(directory, "log")],
      ...this.#setup.syncs === undefined ? [] : ["--skip-syncs"],
      ...agent === undefined
        ? ["--certificates", this.#certificates]
        : ["--broker-port", `${agent.#nodes[0]!.kafkaPort}`],
    ];
  }
}

function proglogArguments(
  node: Node,
  nodes: readonly Node[],
  { syncs, kafka }: Setup,
  { flags = [], history }: System,
): string[] {
  const seeds = nodes.filter((other) => other !== node)
    .flatMap((other) => ["--join", clusterAddress(other)]);
  return [
    ...["agent", "--node-name", `node-${nodes.indexOf(node) + 1}`],
    ...["--data-dir", join(node.directory, "data")],
    ...["--bind-addr", clusterAddress(node), "--rpc-port", `${node.port}`],
    ...["--http-addr", `127.0.0.1:${node.httpPort}`],
    ...kafka || history ? ["--kafka-addr", kafkaAddress(node)] : [],
    ...kafka === "plaintext" ? ["--insecure"] : [],
    ...flags,
    ...["--fsync", SYNC_MODES.proglog[syncs ?? "always"]],
    ...nodes.length === 1
      ? ["--bootstrap"]
      : ["--bootstrap-expect", `${nodes.length}`, ...seeds],
  ];
}

/** Writes the configuration file of a NATS server, and returns its arguments. */
function natsArguments(
  node: Node,
  nodes: readonly Node[],
  { syncs }: Setup,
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
      ...syncs === undefined && { sync_interval: "always" },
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
  { syncs }: Setup,
): string[] {
  if (nodes.length > 1) throw new Error("Cannot run Redis on several nodes");
  return [
    ...["--port", `${node.port}`, "--bind", node.address],
    ...["--dir", node.directory, "--save", "", "--appendonly", "yes"],
    ...["--appendfsync", SYNC_MODES.Redis[syncs ?? "always"]],
    ...["--auto-aof-rewrite-percentage", "0"],
  ];
}

function kafkaAddress({ address, kafkaPort }: Node): string {
  return `${address}:${kafkaPort}`;
}

function clusterAddress({ address, clusterPort }: Node): string {
  return `${address}:${clusterPort}`;
}
