/** Runs the in-process cluster that all cells of one event share. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Agent } from "../../../net/agent/agent.ts";
import { createClient, type ProglogClient } from "../../../net/client/mod.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { agentOptions, startAgent } from "../../support/agent_in_process.ts";
import { listFiles, PACKS } from "../../e2e/support/storage.ts";
import { freePort } from "../../support/free_port.ts";
import { runCommand } from "./commands.ts";
import { Proxy } from "./proxy.ts";
import { waitFor } from "./wait.ts";

const HOST = "127.0.0.1";
const ADMIN_TIMEOUT_MS = 30_000;
/** Longer than any pause of the event loop that the agents and activities share. */
const ELECTION_TIMEOUT_MS = 5_000;

interface Node {
  readonly name: string;
  readonly rpcPort: number;
  readonly gossipPort: number;
  readonly kafkaPort: number;
  agent?: Agent;
}

/** A cluster of in-process agents without TLS. */
export class Cluster {
  readonly directory = Deno.makeTempDirSync({ prefix: "proglog-table-" });
  /** The test's own client. It bypasses the proxy. */
  admin!: ProglogClient;
  /**
   * The proxy in front of a single-agent cluster. Larger clusters have none.
   */
  proxy: Proxy | undefined;
  /** The addresses that activities connect to: the proxy's, if there is one. */
  readonly addrs: string[] = [];
  /** The Kafka ports that activities connect to: the proxy's, if there is one. */
  readonly kafkaPorts: number[] = [];
  readonly #nodes: Node[] = [];

  /** Starts a cluster, and waits until all its agents are members. */
  async open(size: number): Promise<void> {
    for (let index = 0; index < size; index++) {
      const [rpcPort, gossipPort] = [await freePort(), await freePort()];
      const kafkaPort = await freePort();
      this.#nodes.push({
        name: `node-${index}`,
        rpcPort,
        gossipPort,
        kafkaPort,
      });
    }
    if (size === 1) this.proxy = new Proxy();
    const expose = (port: number) => this.proxy?.forward(port) ?? port;
    for (const { rpcPort, kafkaPort } of this.#nodes) {
      this.addrs.push(`${HOST}:${await expose(rpcPort)}`);
      this.kafkaPorts.push(await expose(kafkaPort));
    }
    await this.start();
  }

  /** The addresses of the agents themselves. */
  get directAddrs(): string[] {
    return this.#nodes.map(({ rpcPort }) => `${HOST}:${rpcPort}`);
  }

  /**
   * Starts all stopped agents, replaces the `admin` client, and waits for a
   * leader.
   */
  async start(): Promise<void> {
    for (const node of this.#nodes) node.agent ??= await this.#startAgent(node);
    await this.admin?.close();
    const addrs = this.directAddrs;
    this.admin = createClient({ addrs, timeoutMs: ADMIN_TIMEOUT_MS });
    // A client that was used before the election would write through a follower,
    // and abandon its requests there if they are slow.
    await using observer = createClient({ addrs, timeoutMs: ADMIN_TIMEOUT_MS });
    await waitFor(() => "the cluster to form", async () => {
      const servers = await observer.servers();
      return servers.length === addrs.length &&
        servers.some(({ isLeader }) => isLeader);
    });
  }

  /** Moves all records into packs, and compacts the logs that ask for it. */
  async pack(): Promise<void> {
    const { directory, directAddrs: addrs } = this;
    await runCommand(["cluster", "pack"], { addrs, directory });
    assert.notDeepEqual(listFiles(directory, `*/data/${PACKS}`), []);
  }

  /** Stops the agent at `address`, or all agents if it is omitted. */
  async stop(address?: string): Promise<void> {
    await Promise.all(this.#nodes.map(async (node) => {
      if (address !== undefined && address !== node.agent?.address) return;
      await node.agent?.stop();
      node.agent = undefined;
    }));
  }

  /**
   * Deletes the data of the stopped agents, so that `start()` bootstraps a new
   * cluster.
   */
  async wipe(): Promise<void> {
    for (const { name } of this.#nodes) {
      await Deno.remove(join(this.directory, name), { recursive: true });
    }
  }

  /** Stops everything and deletes the data. */
  async close(): Promise<void> {
    await this.admin?.close();
    await this.proxy?.close();
    await this.stop();
    await Deno.remove(this.directory, { recursive: true });
  }

  #startAgent({ name, rpcPort, gossipPort, kafkaPort }: Node): Promise<Agent> {
    const nodes = this.#nodes;
    const isAlone = nodes.length === 1;
    return startAgent({
      ...agentOptions(join(this.directory, name), { kind: "insecure" }),
      nodeName: name,
      rpcAddress: { host: HOST, port: rpcPort },
      bindAddress: { host: HOST, port: gossipPort },
      kafkaAddress: { host: HOST, port: kafkaPort },
      ...(!isAlone && { electionTimeoutMs: ELECTION_TIMEOUT_MS }),
      bootstrap: isAlone,
      bootstrapExpect: isAlone ? undefined : nodes.length,
      joinSeeds: name === nodes[0].name
        ? []
        : [`${HOST}:${nodes[0].gossipPort}`],
    }, createLogger({ level: "error", format: "text", write: () => {} }));
  }
}
