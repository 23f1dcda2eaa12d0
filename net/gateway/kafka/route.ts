/** The interface between a Kafka connection and the handlers of its requests. */
import type { Clock, Random, Scheduler } from "../../../core/env.ts";
import type { LogId } from "../../../core/ids.ts";
import type { KafkaListener } from "../../../core/membership/kafka_tags.ts";
import type { NodeBudget } from "../../../core/node_budget.ts";
import type {
  Api,
  LazyResponseOf,
  RequestOf,
} from "../../protocol/kafka/schema.ts";
import type { ConnectionInput } from "../../service/kafka/partitions/partition_blocks.ts";
import type { ReadReplicas } from "../../service/kafka/partitions/read_replicas.ts";
import type { Service } from "../../service/service.ts";
import type { Call } from "../../service/types.ts";
import type { FetchSessionStats } from "./request_stats.ts";

/** An admitted request. Its signal aborts when the connection closes. */
export interface KafkaCall extends Call {
  readonly apiVersion: number;
  /** The name that the client gave itself. It may be empty. */
  readonly clientId: string;
  readonly connection: KafkaConnection;
  /**
   * Reports an error that the response carries as a code, so that it reaches the
   * audit log and the metrics. `reportError` in errors.ts calls it. After
   * `unauthenticated`, the connection closes without the response.
   */
  reject(error: unknown): void;
}

/** The connection of a call. Handlers may use it as the key of a `WeakMap`. */
export interface KafkaConnection extends ConnectionInput {
  /** The listener that accepted the connection. Responses name brokers by it. */
  readonly listener: KafkaListener;
  /** A number that is higher for a connection that was accepted later. */
  readonly arrival: number;
  /** Whether the socket has closed. Produce requests outlive it. */
  readonly isDisconnected: boolean;
  /** The name of the client library, or empty if the client has not reported it. */
  readonly softwareName: string;
  /** The version of the client library, or empty if the client has not reported it. */
  readonly softwareVersion: string;
  /** The version of the client's ApiVersions request, if it has sent one. */
  readonly handshakeVersion: number | undefined;
  /** Closes the connection, and logs the reason with the name of the client. */
  close(reason: string): void;
  /** Like `close`, but first responds to the requests that have started. */
  finish(reason: string): void;
}

/** A node as Kafka clients address it. */
export interface Broker {
  readonly id: number;
  readonly host: string;
  readonly port: number;
  readonly rack?: string;
}

/** The cluster as one node sees it, for the clients of one listener. */
export interface ClusterView {
  readonly clusterId: string;
  /** The running nodes that have the listener. */
  readonly brokers: readonly Broker[];
  /** The broker IDs of the Raft voters, including those that are down. */
  readonly voterIds: readonly number[];
  /** The Raft leader. Undefined if there is none, or it lacks the listener. */
  readonly leader: Broker | undefined;
}

/** The facts that decide which nodes may serve a consumer. */
export interface ConsumerPlacement {
  /** The consumer's `client.rack`, or "" if it has none. */
  readonly rack: string;
  /** Reports whether a busy leader may send the consumer to any follower. */
  readonly mayOffload: () => boolean;
}

/** A topic that a client has requested and that does not exist. */
export interface MissingTopic {
  readonly topic: string;
  /** Whether --kafka-defaults would have created the topic. */
  readonly needsDefaults: boolean;
}

/** A read of a partition that an open transaction blocks. */
export interface WithheldRead {
  readonly logId: LogId;
  /** The time for which the fetch may still wait. */
  readonly inFlightMs: number;
  /** Whether --kafka-defaults would have served the read. */
  readonly needsDefaults: boolean;
}

/** An observer of the requests that clients retry without reporting an error. */
export interface WaitObserver {
  /** Records a request for the metadata of a missing topic. */
  recordMissingTopic(call: KafkaCall, missing: MissingTopic): void;
  /** Records a fetch that cannot advance in a partition. */
  recordWithheldRead(call: KafkaCall, read: WithheldRead): void;
}

/** The dependencies and settings that all handlers share. */
export interface KafkaContext {
  readonly service: Service;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly nodeBudget: NodeBudget;
  /** The number of partitions of a topic whose creator does not choose one. */
  readonly partitionsDefault: number;
  /** Whether a Metadata request may create a topic. */
  readonly createsTopics: boolean;
  /** Whether a `read_uncommitted` fetch returns the records of open transactions. */
  readonly servesUncommitted: boolean;
  readonly waits?: WaitObserver;
  readonly fetchSessionStats: FetchSessionStats;
  /** Maximum size of a stored record, including its tag and length. */
  readonly recordBytesMax: number;
  /** Called with the size of temporary buffers, so that they are collected early. */
  readonly onBytes?: (count: number) => void;
  /** Called if a limit has kept records out of the response to a fetch. */
  readonly onConsumerBehind?: (connection: KafkaConnection) => void;
  /**
   * Resolves to the view of the cluster. During an election it waits up to two
   * seconds for a leader. Rejects with `unavailable` if the node then has no cluster
   * ID, or is cut off from the leader. Handlers let that error close the connection,
   * because clients keep asking a broker that responds.
   */
  viewCluster(call: KafkaCall): Promise<ClusterView>;
  /** Returns the ID of the cluster, which is empty until the node has joined one. */
  getClusterId(): string;
  /** Returns the leader if it is another node and is reachable, without waiting. */
  findRemoteLeader(call: KafkaCall): Broker | undefined;
  /** Returns the size and the free space of the data volume, if they are known. */
  getStorageSpace():
    | { readonly totalBytes: number; readonly freeBytes: number }
    | undefined;
  /** Returns the broker ID of a node. */
  toBrokerId(nodeId: string): number;
  /** Logs a warning that names the client. Repetitions of a message are throttled. */
  warn(call: KafkaCall, message: string, reason: string): void;
  /** Returns the replicas that may serve a consumer, or undefined if only the leader does. */
  viewReplicas(
    call: KafkaCall,
    consumer: ConsumerPlacement,
  ): ReadReplicas | undefined;
}

/**
 * Serves one request. It reports expected failures as error codes in the
 * response; if it throws, the connection is closed. Undefined means that the
 * request has no response.
 */
export type Handler<A extends Api> = (
  call: KafkaCall,
  request: RequestOf<A>,
) => LazyResponseOf<A> | undefined | Promise<LazyResponseOf<A> | undefined>;

/** An API and its handler, whose types `route` has checked against each other. */
export interface Route {
  readonly api: Api;
  /** Whether ApiVersions omits the API. */
  readonly isUnlisted?: boolean;
  readonly handle: (call: KafkaCall, request: unknown) => unknown;
}

/** Binds an API to its handler. */
export function route<A extends Api>(api: A, handle: Handler<A>): Route {
  return { api, handle: handle as Route["handle"] };
}
