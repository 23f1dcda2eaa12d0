/**
 * Starts the systems to compare on loopback. proglog uses mutual TLS and syncs
 * on a majority. The peers run without TLS, with the durability settings that
 * their manuals recommend.
 */
import { Cluster } from "../../e2e/support/cluster.ts";
import { type Workspace } from "../../e2e/support/process.ts";
import type { DriverName } from "./drivers.ts";
import { readVersion, ServerProcess } from "./server_process.ts";
import { freePort } from "../../support/free_port.ts";

/** A running system and the client that drives it. */
export interface System {
  readonly name: string;
  readonly driver: DriverName;
  /** The arguments that connect the client to the system. */
  readonly args: readonly string[];
  /** The server processes whose CPU and memory are measured. */
  readonly pids: readonly number[];
  /**
   * The fraction of the records to stream, for a system too slow for all of
   * them. Defaults to 1.
   */
  readonly streamShare?: number;
  stop(): Promise<void>;
}

/** Starts a single proglog agent. */
export async function startProglog(workspace: Workspace): Promise<System> {
  const agent = await workspace.agent({ name: "alone" });
  return {
    name: "proglog (mTLS, synced)",
    driver: "proglogb",
    args: clientArgs(workspace, [`${agent.host}:${agent.rpcPort}`]),
    pids: [agent.pid],
    stop: async () => void await agent.stop("SIGTERM"),
  };
}

/** Starts a three-node proglog cluster. */
export async function startProglogCluster(
  workspace: Workspace,
): Promise<System> {
  const cluster = await Cluster.start(workspace);
  const agents = cluster.names.map((name) => cluster.agent(name));
  const addresses = agents.map(({ host, rpcPort }) => `${host}:${rpcPort}`);
  return {
    name: "proglog (mTLS, majority synced)",
    driver: "proglogb",
    args: clientArgs(workspace, addresses),
    pids: agents.map(({ pid }) => pid),
    stop: async () => {
      for (const agent of agents) await agent.stop("SIGTERM");
    },
  };
}

function clientArgs(workspace: Workspace, addresses: readonly string[]) {
  return ["-url", addresses.join(), "-certs", workspace.path("config")];
}

/** Starts a Redis server that syncs every write. */
export async function startRedis(): Promise<System> {
  const port = await freePort();
  const server = await ServerProcess.start({
    command: "redis-server",
    port,
    args: (directory) => [
      ...["--port", `${port}`, "--bind", "127.0.0.1", "--dir", directory],
      ...["--appendonly", "yes", "--appendfsync", "always", "--save", ""],
      ...["--auto-aof-rewrite-percentage", "0"],
    ],
  });
  return {
    name: `Redis ${readVersion("redis-server")} (plain, synced)`,
    driver: "redisb",
    args: ["-url", `127.0.0.1:${port}`],
    ...manageServers([server]),
  };
}

type NatsSync = "synced" | "page cache";
/**
 * Synced NATS syncs each record separately, so a million would take minutes.
 */
const SYNCED_SHARE = 1 / 20;

/** Starts a single NATS server with JetStream. */
export async function startNats(sync: NatsSync): Promise<System> {
  const port = await freePort();
  const server = await ServerProcess.start({
    command: "nats-server",
    port,
    args: (directory) => [
      ...["-a", "127.0.0.1", "-p", `${port}`, ...jetStream(directory, sync)],
    ],
  });
  return {
    name: `NATS ${readVersion("nats-server")} (plain, ${sync})`,
    driver: "natsb",
    args: ["-url", `nats://127.0.0.1:${port}`],
    streamShare: sync === "synced" ? SYNCED_SHARE : 1,
    ...manageServers([server]),
  };
}

function jetStream(directory: string, sync: NatsSync): string[] {
  const file = `${directory}/nats.conf`;
  const interval = sync === "synced" ? "sync_interval: always" : "";
  const text = `jetstream { store_dir: "${directory}"\n${interval}\n}`;
  Deno.writeTextFileSync(file, text);
  return ["-c", file];
}

/** Starts a three-node NATS cluster with JetStream. */
export async function startNatsCluster(sync: NatsSync): Promise<System> {
  const ports = await Promise.all([1, 2, 3].map(() => freePort()));
  const routes = await Promise.all([1, 2, 3].map(() => freePort()));
  const all = routes.map((port) => `nats://127.0.0.1:${port}`).join();
  const servers = await Promise.all(ports.map((port, n) =>
    ServerProcess.start({
      command: "nats-server",
      port,
      args: (directory) => [
        ...["-a", "127.0.0.1", "-p", `${port}`, ...jetStream(directory, sync)],
        ...["-n", `n${n}`, "--cluster_name", "bench", "--routes", all],
        ...["--cluster", `nats://127.0.0.1:${routes[n]}`],
      ],
    })
  ));
  const urls = ports.map((port) => `nats://127.0.0.1:${port}`).join();
  return {
    name: `NATS ${readVersion("nats-server")} R3 (plain, ${sync})`,
    driver: "natsb",
    args: ["-url", urls, "-r", "3"],
    streamShare: sync === "synced" ? SYNCED_SHARE : 1,
    ...manageServers(servers),
  };
}

/** Starts a three-node etcd cluster. */
export async function startEtcdCluster(): Promise<System> {
  const ports = await Promise.all([1, 2, 3].map(() => freePort()));
  const peers = await Promise.all([1, 2, 3].map(() => freePort()));
  const url = (port: number | undefined) => `http://127.0.0.1:${port}`;
  const all = peers.map((port, n) => `e${n}=${url(port)}`).join();
  const servers = await Promise.all(ports.map((port, n) =>
    ServerProcess.start({
      command: "etcd",
      port,
      args: (directory) => [
        ...["--name", `e${n}`, "--data-dir", `${directory}/data`],
        ...["--listen-client-urls", url(port)],
        ...["--advertise-client-urls", url(port)],
        ...["--listen-peer-urls", url(peers[n])],
        ...["--initial-advertise-peer-urls", url(peers[n])],
        ...["--initial-cluster", all, "--max-txn-ops", "1000"],
        ...["--quota-backend-bytes", "8589934592"],
      ],
    })
  ));
  return {
    name: `etcd ${readVersion("etcd")} (plain, synced)`,
    driver: "etcdb",
    args: ["-url", ports.map((port) => `127.0.0.1:${port}`).join()],
    ...manageServers(servers),
  };
}

function manageServers(servers: readonly ServerProcess[]) {
  return {
    pids: servers.map(({ pid }) => pid),
    stop: async () => {
      for (const server of servers) await server.stop();
    },
  };
}
