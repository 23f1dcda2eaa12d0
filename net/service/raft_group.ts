/** Bundles the parts of one Raft group that the service's operations need. */
import { ProducerIdIssuer } from "../../core/cluster/producers/producer_ids.ts";
import type { Clock, Random, Scheduler } from "../../core/env.ts";
import type { LogId } from "../../core/ids.ts";
import {
  RECORD_BYTES_DEFAULT,
  RECORD_FRAMING_BYTES,
  TRANSACTION_TIMEOUT_MAX_DEFAULT_MS,
  TRANSACTIONAL_ID_EXPIRY_DEFAULT_MS,
} from "../../core/limits.ts";
import { NodeBudget } from "../../core/node_budget.ts";
import type { TimeSlicer } from "../../core/timing/time_slicer.ts";
import { AccessWatcher } from "./access/access_watcher.ts";
import type { Authenticator } from "./access/authenticator.ts";
import { Coordinator } from "./kafka/consumer_groups/coordinator.ts";
import { readGroupSettings } from "./kafka/consumer_groups/group_settings.ts";
import { generationStore } from "./kafka/consumer_groups/group_store.ts";
import { PatternMatches } from "./kafka/consumer_groups/pattern_matches.ts";
import { isLogExpired } from "./logs/live_logs.ts";
import { OffsetWriter } from "./kafka/consumer_groups/offset_writer.ts";
import { ConsumerState } from "./consumer_state.ts";
import { Forwarder, type LeaderFinder } from "./requests/forward.ts";
import { WriteFences } from "./requests/write_fences.ts";
import { AclGuard, type Guard, type GuardSource } from "./access/guard.ts";
import type { LeaderTransport } from "./requests/leader_transport.ts";
import { AutoCreator } from "./logs/auto_create.ts";
import { ProducePauses } from "./records/produce_pauses.ts";
import { RecordTimeIndexes } from "./records/record_time_index.ts";
import type { GroupReplica, ServedLog } from "./replica.ts";
import { RequestPlan } from "./request_plan.ts";
import type { ScheduleIndex } from "./schedules/schedule_index.ts";
import { LeaderTerm } from "./leader_term.ts";
import { Ledgers } from "./ledger/ledgers.ts";
import { TopicGuard } from "./access/topic_guard.ts";
import { TransactionCoordinator } from "./kafka/transactions/coordinator.ts";
import type { FencedGroup } from "./kafka/transactions/recovery_fence.ts";
import type { LetterErrorListener } from "./queues/dead_letters/dead_letter_writer.ts";

/** The settings of an agent that the service applies. */
export interface ServiceSettings {
  /** Maximum size of a record, including its tag and length. */
  readonly recordBytesMax?: number | undefined;
  /** Maximum size of a gRPC request. The default is no limit. */
  readonly messageBytesMax?: number | undefined;
  /** Whether producing to a log that does not exist creates it. */
  readonly createsLogs?: boolean | undefined;
  /** The longest timeout that a transactional producer may request. */
  readonly transactionTimeoutMaxMs?: number | undefined;
  /** The idle time after which a transactional ID is deleted, or Infinity. */
  readonly transactionalIdExpiryMs?: number | undefined;
  /** The idle time after which a consumer group is deleted, or Infinity. */
  readonly groupExpiryMs?: number | undefined;
}

/** The dependencies and settings of a `RaftGroup`. */
export interface RaftGroupOptions extends ServiceSettings {
  readonly replica: GroupReplica;
  /** Returns a log of the group, or undefined if it does not exist. */
  readonly log: (name: string) => ServedLog | undefined;
  readonly authenticator?: Authenticator | undefined;
  readonly guard: GuardSource;
  /** The name of this node, for denials. */
  readonly nodeName?: string | undefined;
  readonly leaders: LeaderFinder;
  readonly transport: LeaderTransport;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeSlicer: TimeSlicer;
  readonly random: Random;
  /** The memory budget of the node. By default, memory is ample. */
  readonly nodeBudget?: NodeBudget | undefined;
  /** Logs a warning for the operator. */
  readonly warn?: FencedGroup["warn"];
  readonly onLetterError?: LetterErrorListener | undefined;
}

/**
 * The local replica of a group, the route to its leader, and the leader's
 * in-memory state about consumers.
 */
export class RaftGroup {
  readonly replica: GroupReplica;
  /** Returns a log of the group, or undefined if it does not exist. */
  readonly log: (name: string) => ServedLog | undefined;
  /** The guard of the options, combined with the replicated grants. */
  readonly guard: Guard;
  readonly plan: RequestPlan = new RequestPlan(this);
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly producerIds: ProducerIdIssuer;
  readonly nodeBudget: NodeBudget;
  readonly warn: RaftGroupOptions["warn"];
  readonly timeSlicer: TimeSlicer;
  /** Maximum size of a record, including its tag and length, unless its topic allows more. */
  readonly recordBytesMax: number;
  readonly #messageBytesMax: number;
  /**
   * Creates logs on their first append. Undefined if automatic creation is
   * disabled.
   */
  readonly autoCreator: AutoCreator | undefined;
  readonly consumers: ConsumerState;
  /** The authenticator, or undefined if the node has no access control. */
  readonly authenticator: Authenticator | undefined;
  readonly accessWatcher: AccessWatcher;
  readonly forwarder: Forwarder;
  readonly writeFences: WriteFences;
  readonly producePauses: ProducePauses;
  readonly recordTimes: RecordTimeIndexes = new RecordTimeIndexes();
  readonly schedules: ScheduleIndex = new Map();
  readonly leaderTerm: LeaderTerm;
  readonly ledgers: Ledgers;
  readonly coordinator: Coordinator;
  readonly patternMatches: PatternMatches = new PatternMatches(this);
  readonly offsetWriter: OffsetWriter;
  /** The commands in flight that create the queues of share groups, by their target. */
  readonly shareQueueWrites: Map<string, Promise<unknown>> = new Map();
  /** The extensions of queues to new partitions that are in flight, by the ID of the topic. */
  readonly queueExtensions: Map<LogId, Promise<unknown>> = new Map();
  readonly transactions: TransactionCoordinator;
  /** The longest timeout that a transactional producer may request. */
  readonly transactionTimeoutMaxMs: number;
  /** The idle time after which a transactional ID is deleted, or Infinity. */
  readonly transactionalIdExpiryMs: number;
  /**
   * The idle time after which a consumer group is deleted, or Infinity. If it is undefined,
   * a group stays for as long as it has a position.
   */
  readonly groupExpiryMs: number | undefined;

  constructor(options: RaftGroupOptions) {
    this.replica = options.replica;
    this.log = options.log;
    this.authenticator = options.authenticator;
    this.guard = options.guard instanceof AclGuard
      ? new TopicGuard(options.guard, options.replica, options)
      : options.guard;
    this.clock = options.clock;
    this.random = options.random;
    this.producerIds = new ProducerIdIssuer(options.clock);
    this.nodeBudget = options.nodeBudget ?? new NodeBudget();
    this.warn = options.warn;
    this.scheduler = options.scheduler;
    this.timeSlicer = options.timeSlicer;
    this.recordBytesMax = options.recordBytesMax ?? RECORD_BYTES_DEFAULT;
    this.#messageBytesMax = options.messageBytesMax ?? Infinity;
    this.autoCreator = options.createsLogs
      ? new AutoCreator({ ...options, guard: this.guard })
      : undefined;
    this.ledgers = new Ledgers(this);
    this.consumers = new ConsumerState({ ...options, ledgers: this.ledgers });
    this.accessWatcher = new AccessWatcher(this.guard, options.scheduler);
    this.writeFences = new WriteFences(options.replica);
    this.forwarder = new Forwarder({
      ...options,
      writeFences: this.writeFences,
      accessWatcher: this.accessWatcher,
    });
    this.producePauses = new ProducePauses(options.scheduler);
    this.leaderTerm = new LeaderTerm(options);
    this.offsetWriter = new OffsetWriter(options.replica);
    this.coordinator = new Coordinator({
      ...options,
      leaderTerm: this.leaderTerm,
      nodeBudget: this.nodeBudget,
      store: generationStore(options.replica),
      hasLostHistory: () => this.transactions.recoveryFence.isDue,
      consumerTiming: (groupId) =>
        readGroupSettings(this.replica, groupId).consumerTiming,
      findTopic: (name) => {
        const logIds = this.replica.topics.find(name)?.logIds;
        if (logIds === undefined || isLogExpired(this.replica, logIds[0]!)) {
          return undefined;
        }
        return { id: logIds[0]!, partitionCount: logIds.length };
      },
    });
    this.transactions = new TransactionCoordinator(this);
    this.transactionTimeoutMaxMs = options.transactionTimeoutMaxMs ??
      TRANSACTION_TIMEOUT_MAX_DEFAULT_MS;
    this.transactionalIdExpiryMs = options.transactionalIdExpiryMs ??
      TRANSACTIONAL_ID_EXPIRY_DEFAULT_MS;
    this.groupExpiryMs = options.groupExpiryMs;
  }

  /**
   * Returns the maximum size of a record in a log. The `max.message.bytes` of its
   * topic raises the limit as far as a record fits into a gRPC request.
   */
  getRecordBytesMax(logId: LogId | undefined): number {
    const found = logId === undefined
      ? undefined
      : this.replica.topics.findByLog(logId);
    const topicBytesMax = found?.topic.settings.messageBytesMax ?? Infinity;
    if (topicBytesMax === Infinity) return this.recordBytesMax;
    return Math.max(
      this.recordBytesMax,
      Math.min(topicBytesMax, this.#messageBytesMax - RECORD_FRAMING_BYTES),
    );
  }

  /**
   * Returns the maximum size of a record in a Kafka batch. As in Kafka, the limit
   * applies to the batch as it was sent, unless the operator has lowered it. A record
   * outgrows a gRPC request only if its topic allows that, because a restore or a
   * copy then needs a larger request limit.
   */
  getBatchRecordBytesMax(
    { messageBytesMax }: { readonly messageBytesMax: number },
    batchBytes: number,
  ): number {
    const topicBytesMax = messageBytesMax === Infinity ? 0 : messageBytesMax;
    const bytesMax = Math.max(this.recordBytesMax, topicBytesMax);
    const isLowered = this.recordBytesMax < RECORD_BYTES_DEFAULT;
    if (isLowered || batchBytes > bytesMax) return bytesMax;
    return Math.max(bytesMax, this.#messageBytesMax - RECORD_FRAMING_BYTES);
  }

  /** Must be called whenever the group's leader may have changed. */
  leaderChanged(): void {
    this.leaderTerm.leaderChanged();
    this.coordinator.leaderChanged();
    this.transactions.leaderChanged();
    this.forwarder.leaderChanged();
    this.consumers.leaderChanged();
    this.producePauses.resumeAll();
  }

  /** Ends all leases and queues, and closes the connections to the leader. */
  close(): void {
    this.leaderTerm.close();
    this.coordinator.close();
    this.consumers.close();
    this.forwarder.close();
    this.accessWatcher.close();
    this.timeSlicer.resumeAll();
    this.producePauses.resumeAll();
  }
}
