/**
 * Keeps KafkaJS running through a change of leader. Its transactional producer
 * asks a random broker for the coordinator before each request. It repeats a
 * failed lookup on another broker, but never the commit that follows.
 */
import { KAFKA_ERROR } from "../../../protocol/kafka/error_codes.ts";
import { FIND_COORDINATOR } from "../../../protocol/kafka/messages/cluster.ts";
import { FETCH } from "../../../protocol/kafka/messages/records.ts";
import { ADD_PARTITIONS_TO_TXN } from "../../../protocol/kafka/messages/transactions.ts";
import type { RequestOf, ResponseOf } from "../../../protocol/kafka/schema.ts";
import type { KafkaCall, KafkaConnection, Route } from "../route.ts";
import type { Workaround, WorkaroundContext } from "./workaround.ts";

/**
 * The versions by which KafkaJS is recognized, since it does not report its name. Other
 * clients that match see only a reconnection or a retriable error.
 */
const VERSIONS = {
  handshake: 2,
  findCoordinator: 2,
  addPartitions: 1,
  fetch: 11,
} as const;
/** How long after an election consumers are made to rejoin: their session timeout. */
const REJOIN_PERIOD_MS = 30_000;
/** The time for which fetches share the finding that no broker has stopped, which is costly. */
const RECHECK_MS = 10;
/** Maximum number of client IDs whose failed fetch is remembered. */
const FAILED_CLIENTS_MAX = 1_000;
const RECONNECT_REASON =
  "this node has become the leader, and transactions need a new connection";

/** The workaround for KafkaJS. */
export class KafkaJsWorkaround implements Workaround {
  readonly #context: WorkaroundContext;
  /** The connections on which KafkaJS has looked up or used a coordinator. */
  readonly #recognized = new WeakSet<KafkaConnection>();
  /** The stopped brokers for which a connection's client has refreshed its metadata. */
  readonly #knownStoppedIds = new WeakMap<KafkaConnection, readonly number[]>();
  #electionArrival = 0;
  /**
   * The connections on which a fetch was made to fail in this term. KafkaJS keeps its
   * connection for fetches open while this node does not lead.
   */
  #rejoined = new WeakSet<KafkaConnection>();
  /** The last connection of each client ID whose only fetch was made to fail. */
  readonly #failed = new Map<string, KafkaConnection>();
  #rejoinUntilMs = -Infinity;
  #recheckMs = -Infinity;

  constructor(context: WorkaroundContext) {
    this.#context = context;
  }

  wrap(route: Route): Route {
    const intercept = (version: number, handle: Route["handle"]): Route => ({
      ...route,
      handle: (call, request) =>
        call.apiVersion === version && call.connection.softwareName === ""
          ? handle(call, request)
          : route.handle(call, request),
    });
    switch (route.api.key) {
      case FIND_COORDINATOR.key:
        return intercept(
          VERSIONS.findCoordinator,
          (call, request) => this.#findCoordinator(route, call, request),
        );
      case ADD_PARTITIONS_TO_TXN.key:
        return intercept(
          VERSIONS.addPartitions,
          (call, request) =>
            this.#needsMetadata(call)
              ? toRetryResponse(
                request as RequestOf<typeof ADD_PARTITIONS_TO_TXN>,
              )
              : route.handle(call, request),
        );
      case FETCH.key:
        return intercept(
          VERSIONS.fetch,
          (call, request) =>
            this.#needsRejoin(call)
              ? toRejoinResponse(request as RequestOf<typeof FETCH>)
              : route.handle(call, request),
        );
      default:
        return route;
    }
  }

  /**
   * Closes the connections on which the coordinator would reject a commit, because they
   * are older than its term. KafkaJS reopens a closed connection without an error.
   */
  handleElection(): void {
    const { service, clock } = this.#context;
    this.#electionArrival = service.transactions.nextArrival();
    this.#rejoinUntilMs = clock.monotonicMs() + REJOIN_PERIOD_MS;
    this.#recheckMs = -Infinity;
    this.#rejoined = new WeakSet();
    this.#failed.clear();
    for (const connection of this.#context.listConnections()) {
      const isKafkaJs = this.#recognized.has(connection) ||
        connection.handshakeVersion === VERSIONS.handshake;
      if (isKafkaJs) connection.finish(RECONNECT_REASON);
    }
  }

  async #findCoordinator(
    route: Route,
    call: KafkaCall,
    request: unknown,
  ): Promise<unknown> {
    const { connection } = call;
    this.#recognized.add(connection);
    // A former leader relays only one request, so no later lookup may name it.
    await this.#context.service.topics.catchUp();
    const response = await route.handle(call, request);
    // After a response, the commit would race with the end of the connection.
    if (connection.arrival < this.#electionArrival) {
      connection.close(RECONNECT_REASON);
    }
    return response;
  }

  /**
   * Reports, once per connection, that a broker has stopped or returned. Until an error
   * refreshes its metadata, KafkaJS sends lookups to a stopped broker and backs off.
   */
  #needsMetadata({ connection }: KafkaCall): boolean {
    this.#recognized.add(connection);
    const stoppedIds = this.#context.listStoppedIds(connection);
    const knownIds = this.#knownStoppedIds.get(connection) ?? [];
    this.#knownStoppedIds.set(connection, stoppedIds);
    return stoppedIds.join() !== knownIds.join();
  }

  /**
   * Reports, once per connection and term, that the former leader may have stopped. A
   * consumer would send its heartbeats there until it fails, and then wait for its own
   * session to expire. An error in a fetch makes it look up the coordinator and rejoin.
   * Every fetch checks, because a node that is cut off counts as stopped only later.
   */
  #needsRejoin({ connection, clientId }: KafkaCall): boolean {
    const { clock, listStoppedIds } = this.#context;
    if (clock.monotonicMs() >= this.#rejoinUntilMs) {
      this.#failed.clear();
      return false;
    }
    const failed = this.#failed.get(clientId);
    if (failed === connection) this.#failed.delete(clientId);
    if (this.#rejoined.has(connection)) return false;
    // Unlike KafkaJS, this client reconnects after an error, so every fetch would fail.
    if (failed?.isDisconnected) return false;
    if (clock.monotonicMs() < this.#recheckMs) return false;
    if (listStoppedIds(connection).length === 0) {
      this.#recheckMs = clock.monotonicMs() + RECHECK_MS;
      return false;
    }
    this.#rejoined.add(connection);
    if (this.#failed.size < FAILED_CLIENTS_MAX) {
      this.#failed.set(clientId, connection);
    }
    return true;
  }
}

function toRetryResponse(
  { topics }: RequestOf<typeof ADD_PARTITIONS_TO_TXN>,
): ResponseOf<typeof ADD_PARTITIONS_TO_TXN> {
  const errorCode = KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS;
  return {
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((partitionIndex) => ({
        partitionIndex,
        errorCode,
      })),
    })),
  };
}

function toRejoinResponse(
  { topics }: RequestOf<typeof FETCH>,
): ResponseOf<typeof FETCH> {
  const errorCode = KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER;
  return {
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode,
      })),
    })),
  };
}
