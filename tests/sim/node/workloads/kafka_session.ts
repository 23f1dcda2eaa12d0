/**
 * A Kafka client's view of a simulated cluster. Like the common client libraries,
 * it uses its bootstrap addresses only if it knows no broker that responds, and
 * keeps asking a broker for metadata for as long as that broker responds.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { METADATA } from "../../../../net/protocol/kafka/messages/cluster.ts";
import { API_VERSIONS } from "../../../../net/protocol/kafka/messages/connection.ts";
import { FETCH } from "../../../../net/protocol/kafka/messages/records.ts";
import type {
  Api,
  InputOf,
  ValueOf,
} from "../../../../net/protocol/kafka/schema.ts";
import {
  ConnectionClosedError,
  KafkaClient,
} from "../../../support/kafka_client.ts";
import type { ClientMachine } from "../client_machine.ts";
import { fail } from "../../world/fail.ts";
import { RACKS } from "../sim_sockets.ts";
import {
  type FetchFields,
  type FetchResponse,
  FetchSessionClient,
} from "./kafka_fetch_session.ts";

/** The time after which a client abandons a request and its connection. */
export const REQUEST_TIMEOUT_MS = 8_000;
const OFFLOADED_LIBRARY = {
  clientSoftwareName: "apache-kafka-java",
  clientSoftwareVersion: "4.4.0",
};

/** The connections of one client to a broker for metadata, and to the leader. */
export class KafkaSession {
  readonly #machine: ClientMachine;
  readonly #subject: string;
  readonly #timeoutMs: number;
  /** The port of the listener that this client uses on every node. */
  readonly #port: number;
  /** The hosts in the last metadata that have not failed since. */
  #brokers: string[] = [];
  #rackId = "";
  #metadata: KafkaClient | undefined;
  #leader: KafkaClient | undefined;
  #leaderHost: string | undefined;
  /** The hosts of the brokers that have appeared in metadata, by ID. */
  readonly #hosts = new Map<number, string>();
  /** The replica that the leader prefers for this client's fetches. */
  #follower: KafkaClient | undefined;
  readonly #fetchSessions = new WeakMap<KafkaClient, FetchSessionClient>();

  constructor(
    machine: ClientMachine,
    subject = "kafka",
    timeoutMs = REQUEST_TIMEOUT_MS,
  ) {
    this.#machine = machine;
    this.#subject = subject;
    this.#timeoutMs = timeoutMs;
    this.#port = machine.world.nextKafkaPort();
  }

  /** Returns the connection to the leader, or undefined if none is known. */
  async connect(): Promise<KafkaClient | undefined> {
    if (this.#leader?.isClosed === false) return this.#leader;
    const host = this.#leaderHost = await this.findLeader();
    return this.#leader = host === undefined ? host : await this.dial(host);
  }

  /** Sends a request to the leader. Resolves to undefined without a response. */
  async request<A extends Api>(
    api: A,
    version: number,
    fields: InputOf<A["request"]>,
  ): Promise<ValueOf<A["response"]> | undefined> {
    const leader = await this.connect();
    return leader && await this.send(leader, api, version, fields);
  }

  /** Like `request`, on the given connection. */
  async send<A extends Api>(
    connection: KafkaClient,
    api: A,
    version: number,
    fields: InputOf<A["request"]>,
  ): Promise<ValueOf<A["response"]> | undefined> {
    const { events } = this.#machine.world;
    const cancel = events.after(this.#timeoutMs, () => connection.close());
    try {
      const response = await connection.request(api, version, fields);
      this.#checkPorts(api, response);
      return response;
    } catch (error) {
      if (!(error instanceof ConnectionClosedError)) throw error;
      this.#machine.addTrace(`got no response to ${api.name}`);
      this.#machine.world.countEvent("kafka_no_response");
      return undefined;
    } finally {
      cancel();
    }
  }

  /** Checks that a response names brokers only by this client's listener. */
  #checkPorts(api: Api, response): void {
    const { brokers = [], coordinators = [], nodeEndpoints = [] } = response;
    for (
      const { host, port } of [
        response,
        ...brokers,
        ...coordinators,
        ...nodeEndpoints,
      ]
    ) {
      if (!host || port === this.#port) continue;
      fail(
        `${api.name} on port ${this.#port} names ${host}:${port}`,
      );
    }
  }

  /** Fetches from the leader in a fetch session. The result lists all partitions. */
  async fetch(fields: FetchFields): Promise<FetchResponse | undefined> {
    const leader = await this.connect();
    return leader && await this.#fetchFrom(leader, fields);
  }

  async #fetchFrom(
    connection: KafkaClient,
    fields: FetchFields,
  ): Promise<FetchResponse | undefined> {
    const session = this.#fetchSessions.get(connection) ??
      new FetchSessionClient();
    this.#fetchSessions.set(connection, session);
    const request = session.toIncremental(fields);
    const response = await this.send(connection, FETCH, 12, request);
    if (request.topics.length === 0 && response?.topics.length) {
      this.#machine.world.countEvent("kafka_incremental_fetch");
    }
    if (response && session.hasOutgrown(response)) {
      this.#fetchSessions.delete(connection);
      return this.#fetchFrom(connection, fields);
    }
    return response && session.toFull(fields, response);
  }

  /**
   * Fetches one partition as a consumer in a rack (KIP-392), or in none if the nodes
   * are busy. It follows a redirect, and stays with that replica until a fetch fails.
   */
  async fetchInRack(fields: FetchFields) {
    const { random, world } = this.#machine;
    if (this.#follower?.isClosed !== false) {
      const index = random.below(RACKS.length);
      this.#rackId = world.hasBusyNodes ? "" : RACKS[index];
      const response = await this.fetch({
        ...fields,
        rackId: this.#rackId,
      });
      const result = response?.topics[0]?.partitions[0];
      const host = this.#hosts.get(result?.preferredReadReplica ?? -1);
      this.#follower = host === undefined ? host : await this.dial(host);
      if (this.#follower === undefined) return response;
    }
    const response = await this.#fetchFrom(this.#follower, {
      ...fields,
      rackId: this.#rackId,
    });
    const result = response?.topics[0]?.partitions[0];
    if (response === undefined || result?.errorCode) this.#follower.close();
    else if (result?.records.length) {
      world.countEvent(
        this.#rackId ? "kafka_follower_fetch" : "kafka_offloaded_fetch",
      );
    }
    return response;
  }

  /** Makes the next request look up the leader again. */
  forgetLeader(): void {
    this.#leader?.close();
  }

  /** Like `forgetLeader`, but keeps the connection unless metadata names another leader. */
  async refreshLeader(): Promise<void> {
    if (this.#leader?.isClosed !== false) return;
    if (await this.findLeader() !== this.#leaderHost) this.forgetLeader();
  }

  /** Like `forgetLeader`, but leaves the connection open for the caller to close. */
  abandonLeader(): void {
    this.#leader = undefined;
  }

  /** Closes all connections. */
  close(): void {
    this.#follower?.close();
    this.#leader?.close();
    this.#metadata?.close();
  }

  /** Asks a broker for the host of the leader. */
  async findLeader(): Promise<string | undefined> {
    const { random, world } = this.#machine;
    if (this.#metadata?.isClosed !== false) {
      if (this.#brokers.length === 0) this.#brokers = [...world.nodes.keys()];
      const [host] = this.#brokers.splice(
        random.below(this.#brokers.length),
        1,
      );
      this.#metadata = await this.dial(host);
    }
    return this.#metadata && await this.askForLeader(this.#metadata);
  }

  /** Like `findLeader`, on the given connection. */
  async askForLeader(connection: KafkaClient): Promise<string | undefined> {
    const response = await this.send(connection, METADATA, 9, {
      topics: [{ name: "default" }],
      allowAutoTopicCreation: false,
    });
    if (response === undefined) return undefined;
    const { brokers, topics, controllerId } = response;
    this.#brokers = brokers.map(({ host }) => host);
    for (const { nodeId, host } of brokers) this.#hosts.set(nodeId, host);
    // A subject without a permission sees no partition.
    const leaderId = topics[0].partitions[0]?.leaderId ?? controllerId;
    return brokers.find(({ nodeId }) => nodeId === leaderId)?.host;
  }

  /** Opens a connection, or resolves to undefined if the host is unreachable. */
  async dial(host: string): Promise<KafkaClient | undefined> {
    const subject = this.#subject;
    const target = { host, port: this.#port, protocol: "", subject };
    try {
      const { asSocket } = await this.#machine.connect(target);
      const client = KafkaClient.over(asSocket);
      // A leader offloads only the libraries that it knows.
      if (this.#machine.world.hasBusyNodes) {
        await this.send(client, API_VERSIONS, 3, OFFLOADED_LIBRARY);
      }
      return client;
    } catch (error) {
      if (!isProglogError(error, "unavailable")) throw error;
      return undefined;
    }
  }
}
