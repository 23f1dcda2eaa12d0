/** A single-node cluster in this process, for tests of commands. */
import type { Agent } from "../../../net/agent/agent.ts";
import { createClient, type ProglogClient } from "../../../net/client/mod.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { agentOptions, startAgent } from "../../support/agent_in_process.ts";
import { proglog } from "./proglog.ts";

/**
 * An insecure single-node cluster in a temporary directory, with a connected
 * client.
 */
export class TestCluster {
  readonly directory = Deno.makeTempDirSync({ prefix: "proglog_cli_" });
  client!: ProglogClient;
  /** The number of audit lines that the agent has logged. */
  auditLineCount = 0;
  #agent: Agent | undefined;
  #port = 0;

  #options = {};

  static async start(options = {}) {
    const cluster = new TestCluster();
    cluster.#options = options;
    await cluster.resume();
    cluster.client = cluster.connect();
    return cluster;
  }

  get address() {
    return `127.0.0.1:${this.#port}`;
  }

  get httpPort() {
    return this.#agent?.httpPort;
  }

  get kafkaPort() {
    return this.#agent?.kafkaPort;
  }

  connect(timeoutMs = 30_000) {
    return createClient({ addrs: [this.address], timeoutMs });
  }

  /** Starts the agent on its previous port, with its previous data. */
  async resume(changes: object = {}) {
    const write = (line: string): void => {
      if (line.includes(LOG_MESSAGES.adminCall)) this.auditLineCount++;
    };
    this.#agent = await startAgent({
      ...agentOptions(this.directory, { kind: "insecure" }),
      rpcAddress: { host: "127.0.0.1", port: this.#port },
      fsync: { kind: "never" },
      ...this.#options,
      ...changes,
    }, createLogger({ level: "info", format: "text", write }));
    this.#port = this.#agent.rpcPort;
  }

  async stop() {
    await this.#agent?.stop();
    this.#agent = undefined;
  }

  /** Replaces the cluster with a new, empty one at the same address. */
  async replace() {
    await this.client.close();
    await this.stop();
    await Deno.remove(`${this.directory}/data`, { recursive: true });
    await this.resume();
    this.client = this.connect();
  }

  /** Runs a command against this cluster. */
  run(args: string[], env: Record<string, string> = {}, input?: string) {
    return proglog(args, {
      input,
      env: {
        PROGLOG_CONFIG_DIR: this.directory,
        PROGLOG_ADDR: this.address,
        PROGLOG_INSECURE: "true",
        ...env,
      },
    });
  }

  /** Creates a log with these values. */
  async create(log: string, ...values: string[]) {
    await this.client.logs.create(log);
    if (values.length > 0) await this.client.produce(values, { log });
  }

  values(log: string) {
    return Array.fromAsync(
      this.client.records({ log }),
      ({ value }) => new TextDecoder().decode(value),
    );
  }

  async [Symbol.asyncDispose]() {
    await this.client.close();
    await this.stop();
    await Deno.remove(this.directory, { recursive: true });
  }
}
