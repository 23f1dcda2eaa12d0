/** A Kafka connection that outlives outages, as those of real clients do. */
import { setTimeout as sleep } from "node:timers/promises";
import {
  ConnectionClosedError,
  KafkaClient,
} from "../../support/kafka_client.ts";
import type { Cluster } from "./cluster.ts";

/** The codes for a missing leader or coordinator, a timeout and a storage error. */
const RETRIABLE_CODES = new Set([3, 5, 6, 7, 14, 15, 16, 19, 20, 51, 56]);
const SOCKET_ERRORS = new Set(["ECONNREFUSED", "ECONNRESET", "EPIPE"]);
const RETRY_DELAY_MS = 100;

type Target = Pick<Cluster, "workspace" | "kafkaPorts">;

/** Sends one request at a time as root, to each node in turn until one serves it. */
export class ReconnectingKafka {
  readonly #target: Target;
  #connection: KafkaClient | undefined;
  #connectCount = 0;
  #isClosed = false;

  constructor(target: Target) {
    this.#target = target;
  }

  /** Sends a request for at most one partition. Rejects after `close`. */
  request: KafkaClient["request"] = async (api, version, fields) => {
    while (!this.#isClosed) {
      try {
        this.#connection ??= await this.#connect();
        if (this.#isClosed) break;
        const response = await this.#connection.request(api, version, fields);
        const { errorCode } = response.topics?.[0].partitions[0] ?? response;
        if (!RETRIABLE_CODES.has(errorCode)) return response;
      } catch (error) {
        const isOutage = error instanceof ConnectionClosedError ||
          SOCKET_ERRORS.has(error.code);
        if (!isOutage) throw error;
      }
      await this.#disconnect();
      await sleep(RETRY_DELAY_MS);
    }
    await this.#disconnect();
    throw new ConnectionClosedError("The client is closed");
  };

  /** Closes the connection, and ends the retries. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#disconnect();
  }

  #connect(): Promise<KafkaClient> {
    const { workspace, kafkaPorts } = this.#target;
    const port = kafkaPorts[this.#connectCount++ % kafkaPorts.length];
    return KafkaClient.connect(port, { tls: workspace.readCredentials() });
  }

  async #disconnect(): Promise<void> {
    const connection = this.#connection;
    this.#connection = undefined;
    await connection?.close();
  }
}
