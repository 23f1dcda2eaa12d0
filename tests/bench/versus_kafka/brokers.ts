/** The brokers that the comparison with Kafka measures, and the client that loads them. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { DESCRIBE_LOG_DIRS } from "../../../net/protocol/kafka/messages/topics.ts";
import type {
  AgentProcessOptions,
  Workspace,
} from "../../e2e/support/process.ts";
import type { ClientSettings } from "../../interop/kafka/cluster.ts";
import { freePort } from "../../support/free_port.ts";
import { KafkaClient } from "../../support/kafka_client.ts";
import { buildKafkaClient } from "../rig/builds.ts";
import { run } from "../rig/processes.ts";

/** Arguments of load.c. */
export type LoadOptions = Readonly<Record<string, string | number>>;

/** A broker, as the arguments of load.c that select it. */
export type Broker = LoadOptions & {
  readonly "client.bootstrap.servers": string;
};

/** The results of load.c. Each command sets only those that it measures. */
export interface LoadResult {
  /** Records per second. */
  readonly rate: number;
  /** The rate of the first `start_count` records, or 0 if there were fewer. */
  readonly startingRate: number;
  /** The rate in the second half of `seconds`. */
  readonly lateRate: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly receivedBytes: number;
  /** The number of records that were written. */
  readonly count: number;
  /** The number of records that the topics hold after "live". */
  readonly totalCount: number;
  /** The median time from the first record of a transaction to its commit. */
  readonly transactionP50Ms: number;
  /** The longest time between two commits. */
  readonly commitGapMaxMs: number;
}

/** The options of a topic of JSON that its producer compresses. */
export const LZ4: LoadOptions = { "json": 1, "client.compression.type": "lz4" };

/** The options of a topic that Kafka syncs before it acknowledges a batch. */
export const SYNCING: LoadOptions = { "topic.flush.messages": 1 };

/** Returns the broker that a client with the given settings reaches. */
export function toBroker(settings: ClientSettings): Broker {
  return Object.fromEntries(
    Object.entries(settings).map(([name, value]) => [`client.${name}`, value]),
  ) as Broker;
}

/** Returns a Kafka broker whose topics sync each batch before it is acknowledged. */
export function toSyncingKafka(address: string): Broker {
  return {
    "client.bootstrap.servers": address,
    ...SYNCING,
    "topic.file.delete.delay.ms": 0,
  };
}

/** Starts one agent with default settings and without TLS. */
export async function startProglog(
  workspace: Workspace,
  options: AgentProcessOptions = {},
) {
  const address = `127.0.0.1:${await freePort()}`;
  const args = ["--insecure", "--kafka-addr", address];
  const agent = await workspace.agent({ ...options, args });
  return { agent, broker: toBroker({ "bootstrap.servers": address }) };
}

/** Opens a plaintext connection to a broker. */
export async function connect(broker: Broker): Promise<KafkaClient> {
  const { hostname, port } = new URL(
    `kafka://${broker["client.bootstrap.servers"]}`,
  );
  const socket = net.connect(Number(port), hostname.replace(/^\[|\]$/g, ""));
  await once(socket, "connect");
  return KafkaClient.over(socket);
}

/** Returns the size of a topic's segments on a broker. */
export async function getStoredBytes(
  broker: Broker,
  { name, partitionCount }: Topic,
): Promise<number> {
  await using client = await connect(broker);
  const partitionIndexes = Array.from({ length: partitionCount }, (_, n) => n);
  const { results } = await client.request(DESCRIBE_LOG_DIRS, 2, {
    topics: [{ name, partitionIndexes }],
  });
  const partitions = results.flatMap(({ topics }) => topics)
    .flatMap(({ partitions }) => partitions);
  assert.equal(
    partitions.length,
    partitionCount,
    "the broker must have all partitions",
  );
  return partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/** A topic with a random name, or several with the option `topics`. Disposal deletes them. */
export class Topic implements AsyncDisposable {
  readonly name = `proglog-bench-${crypto.randomUUID().slice(0, 8)}`;
  readonly #options: LoadOptions;
  /** The number of records that all calls of `startLive` have written. */
  #liveCount = 0;

  /** Creates a topic. The options apply to all its commands. */
  static async create(broker: Broker, options: LoadOptions): Promise<Topic> {
    const topic = new Topic({ ...broker, ...options });
    await topic.run("create");
    return topic;
  }

  private constructor(options: LoadOptions) {
    this.#options = options;
  }

  get partitionCount(): number {
    return Number(this.#options["partitions"] ?? 1);
  }

  /** The size of a record's value. */
  get valueBytes(): number {
    return Number(this.#options["size"] ?? 1_024);
  }

  /** Runs a command of load.c. */
  async run(
    command:
      | "create"
      | "delete"
      | "write"
      | "ping"
      | "commit"
      | "paced"
      | "read",
    options: LoadOptions = {},
  ): Promise<LoadResult> {
    const args = this.#toArguments(options);
    return JSON.parse(await run([await buildKafkaClient(), command, ...args]));
  }

  /**
   * Starts the command "live" of load.c, and resolves when its clients have connected and
   * warmed up. It can be repeated, if no other command writes to the topic.
   */
  async startLive(
    options: LoadOptions,
  ): Promise<{ readonly result: Promise<LoadResult> }> {
    const args = this.#toArguments({ ...options, existing: this.#liveCount });
    const child = spawn(await buildKafkaClient(), ["live", ...args]);
    const errors = text(child.stderr);
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    const readLine = async (): Promise<string> => {
      const { done, value } = await lines.next();
      if (done) throw new Error(`The live clients failed: ${await errors}`);
      return value;
    };
    await readLine();
    const result = readLine().then((line) => {
      const parsed: LoadResult = JSON.parse(line);
      this.#liveCount = parsed.totalCount;
      return parsed;
    });
    return { result };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.run("delete");
  }

  #toArguments(options: LoadOptions): string[] {
    return Object.entries({ ...this.#options, ...options, topic: this.name })
      .map(([name, value]) => `${name}=${value}`);
  }
}
