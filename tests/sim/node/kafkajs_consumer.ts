/**
 * A model of how a KafkaJS consumer finds its coordinator. It keeps one connection for
 * fetches to each broker, also while that broker does not lead. It looks up the
 * coordinator only after an error in a fetch response, and not if it cannot reach it.
 */
import { KAFKA_ERROR } from "../../../net/protocol/kafka/error_codes.ts";
import { FIND_COORDINATOR } from "../../../net/protocol/kafka/messages/cluster.ts";
import { FETCH } from "../../../net/protocol/kafka/messages/records.ts";
import type { KafkaClient } from "../../support/kafka_client.ts";
import type { ClientMachine } from "./client_machine.ts";
import { KafkaSession } from "./workloads/kafka_session.ts";

const TOPICS = [{ name: "default", partitions: [{ fetchOffset: 0 }] }];

/** A consumer that makes no progress unless `coordinator` is the leader. */
export class KafkaJsConsumer {
  /** The host to which the consumer sends its heartbeats and commits. */
  coordinator: string | undefined;
  readonly #session: KafkaSession;
  readonly #fetchConnections = new Map<string, KafkaClient | undefined>();
  /** The host of the leader in the last metadata. */
  #leader: string | undefined;

  constructor(machine: ClientMachine) {
    this.#session = new KafkaSession(machine);
  }

  /** Fetches once, and recovers from a failure. */
  async poll(): Promise<void> {
    this.#leader ??= await this.#session.findLeader();
    const connection = this.#leader && await this.#connect(this.#leader);
    const response = connection &&
      await this.#session.send(connection, FETCH, 11, { topics: TOPICS });
    const errorCode = response?.topics[0].partitions[0].errorCode;
    if (errorCode !== KAFKA_ERROR.NONE) this.#leader = undefined;
    if (errorCode || this.coordinator === undefined) await this.#rejoin();
  }

  async #connect(host: string): Promise<KafkaClient | undefined> {
    if (this.#fetchConnections.get(host)?.isClosed !== false) {
      this.#fetchConnections.set(host, await this.#session.dial(host));
    }
    return this.#fetchConnections.get(host);
  }

  async #rejoin(): Promise<void> {
    this.#session.forgetLeader();
    const response = await this.#session.request(FIND_COORDINATOR, 2, {
      key: "g",
    });
    this.coordinator = response?.host || undefined;
  }
}
