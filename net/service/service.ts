/**
 * The API of a node as typed operations, independent of any protocol. gRPC, Connect
 * and HTTP streams are adapters: they decode a request, call `admit`, run operations,
 * call `finish`, and encode the result. Records stay opaque bytes throughout.
 */
import type { Action } from "../../core/actions.ts";
import type { Scheduler } from "../../core/env.ts";
import type { ProglogError } from "../../core/errors.ts";
import type { Steps } from "../../core/timing/steps.ts";
import type { TimeSlicer } from "../../core/timing/time_slicer.ts";
import {
  type AccessOperations,
  accessOperations,
} from "./access_admin/access_operations.ts";
import {
  type SessionOperations,
  sessionOperations,
} from "./access_admin/session_operations.ts";
import type { PasswordVerifier } from "./access/password_verifier.ts";
import {
  type AdminOperations,
  adminOperations,
} from "./admin/admin_operations.ts";
import {
  type BackupOperations,
  backupOperations,
} from "./admin/backup_operations.ts";
import type { AgentProcess } from "./admin/agent_process.ts";
import {
  type ClusterOperations,
  clusterOperations,
} from "./admin/cluster_operations.ts";
import {
  type RestoreOperations,
  restoreOperations,
} from "./admin/restore_operations.ts";
import {
  type StorageOperations,
  storageOperations,
} from "./admin/storage_operations.ts";
import {
  type AtomicWriteOperations,
  atomicWriteOperations,
} from "./atomic_writes/transact.ts";
import {
  type MembershipOperations,
  membershipOperations,
} from "./kafka/consumer_groups/membership_operations.ts";
import {
  type ShareOffsetOperations,
  shareOffsetOperations,
} from "./share_groups/share_offsets.ts";
import {
  type GroupAdminOperations,
  groupAdminOperations,
} from "./groups/group_admin_operations.ts";
import {
  type ConsumerGroupOperations,
  consumerGroupOperations,
} from "./kafka/consumer_groups/group_operations.ts";
import {
  type CursorOperations,
  cursorOperations,
} from "./cursors/cursor_operations.ts";
import {
  Dispatcher,
  type DispatcherOptions,
  type MalformedRequest,
} from "./requests/dispatcher.ts";
import type { Authenticator } from "./access/authenticator.ts";
import { type ClientRequest, Gate, type GateOptions } from "./requests/gate.ts";
import { ANY_LOG } from "./access/guard.ts";
import { denialError } from "./access/rules/denial_errors.ts";
import type { LiveReaders } from "./limits/live_readers.ts";
import { type LogOperations, logOperations } from "./logs/log_operations.ts";
import {
  type PartitionOperations,
  partitionOperations,
} from "./kafka/partitions/partition_operations.ts";
import {
  type ShareRecordOperations,
  shareRecordOperations,
} from "./share_groups/record_operations.ts";
import {
  type QueueOperations,
  queueOperations,
} from "./queues/queue_operations.ts";
import {
  type RecordOperations,
  recordOperations,
} from "./records/record_operations.ts";
import {
  type ScheduleOperations,
  scheduleOperations,
} from "./schedules/schedule_operations.ts";
import {
  type StreamOperations,
  streamOperations,
} from "./streams/stream_operations.ts";
import {
  type TopicRecordOperations,
  topicRecordOperations,
} from "./topic_records/topic_record_operations.ts";
import {
  type TopicOperations,
  topicOperations,
} from "./topics/topic_operations.ts";
import {
  type TransactionOperations,
  transactionOperations,
} from "./kafka/transactions/transaction_operations.ts";
import {
  type TransactionAdminOperations,
  transactionAdminOperations,
} from "./kafka/transactions/admin_operations.ts";
import type { Call, Caller, IncomingCall } from "./types.ts";
import { permits, type Question } from "./access_admin/explain.ts";

/**
 * Observes the start and end of every call, for tracing, metrics and logging.
 */
export interface CallObserver {
  /** Called before authentication. It may set `call.trace`. */
  started(call: IncomingCall): void;
  /**
   * Called when a call fails with an expected error, before `finished`. `reason` is
   * the message that the client gets.
   */
  rejected(call: Call, error: ProglogError, reason: string): void;
  /** Called last. `status` is the name of a gRPC status code, in every protocol. */
  finished(call: Call, status: string): void;
}

/** The dependencies of a `Service`. */
export interface ServiceOptions
  extends DispatcherOptions, Omit<GateOptions, "node"> {
  readonly process: AgentProcess;
  readonly scheduler: Scheduler;
  readonly liveReaders: LiveReaders;
  /** The verifier of passwords. Without it, nobody can log in. */
  readonly passwords?: PasswordVerifier | undefined;
  readonly observer?: CallObserver | undefined;
}

/** The operations of one node. They throw `ProglogError` for expected failures. */
export class Service {
  readonly records: RecordOperations;
  readonly atomicWrites: AtomicWriteOperations;
  readonly topicRecords: TopicRecordOperations;
  readonly partitions: PartitionOperations;
  readonly shareRecords: ShareRecordOperations;
  readonly logs: LogOperations;
  readonly topics: TopicOperations;
  readonly streams: StreamOperations;
  readonly cursors: CursorOperations;
  readonly consumerGroups: ConsumerGroupOperations;
  readonly groupAdmin: GroupAdminOperations;
  readonly membership: MembershipOperations;
  /** The offsets of share groups. */
  readonly shareOffsets: ShareOffsetOperations;
  readonly transactions: TransactionOperations;
  readonly transactionAdmin: TransactionAdminOperations;
  readonly queues: QueueOperations;
  readonly schedules: ScheduleOperations;
  readonly access: AccessOperations;
  readonly sessions: SessionOperations;
  readonly admin: AdminOperations;
  readonly backups: BackupOperations;
  readonly cluster: ClusterOperations;
  readonly restores: RestoreOperations;
  readonly storage: StorageOperations;
  /** The limiter under which adapters must run `records.follow`. */
  readonly liveReaders: LiveReaders;
  /** The authenticator, or undefined if the node has no access control. */
  readonly authenticator: Authenticator | undefined;
  readonly #options: ServiceOptions;
  readonly #dispatcher: Dispatcher;
  readonly #gate: Gate;

  constructor(options: ServiceOptions) {
    const dispatcher = new Dispatcher(options);
    this.records = recordOperations(dispatcher, options.scheduler);
    this.atomicWrites = atomicWriteOperations(dispatcher);
    this.topicRecords = topicRecordOperations(dispatcher);
    this.partitions = partitionOperations(dispatcher);
    this.shareRecords = shareRecordOperations(dispatcher);
    this.logs = logOperations(dispatcher);
    this.topics = topicOperations(dispatcher, options.scheduler);
    this.streams = streamOperations(dispatcher);
    this.cursors = cursorOperations(dispatcher);
    this.consumerGroups = consumerGroupOperations(dispatcher);
    this.groupAdmin = groupAdminOperations(dispatcher);
    this.membership = membershipOperations(dispatcher);
    this.shareOffsets = shareOffsetOperations(dispatcher);
    this.transactions = transactionOperations(dispatcher);
    this.transactionAdmin = transactionAdminOperations(dispatcher);
    this.queues = queueOperations(dispatcher);
    this.schedules = scheduleOperations(dispatcher);
    this.access = accessOperations(dispatcher);
    this.sessions = sessionOperations(dispatcher, options);
    this.admin = adminOperations(dispatcher, options.process);
    this.backups = backupOperations(dispatcher, options.process);
    this.cluster = clusterOperations(dispatcher);
    this.restores = restoreOperations(dispatcher);
    this.storage = storageOperations(dispatcher, options.process);
    this.liveReaders = options.liveReaders;
    this.authenticator = options.authenticator;
    this.#options = options;
    this.#dispatcher = dispatcher;
    this.#gate = new Gate(options);
  }

  /**
   * Starts and authenticates a call, before its body is read. Returns the caller if it
   * differs from the peer of the connection. Throws as `Gate.admit` does.
   */
  admit(call: IncomingCall): Caller | undefined {
    this.#options.observer?.started(call);
    return this.#gate.admit(call);
  }

  /** The time slicer of the node, for the work of adapters. */
  get timeSlicer(): TimeSlicer {
    return this.#dispatcher.node.raftGroup.timeSlicer;
  }

  /** Runs a computation of an adapter in time slices. Rejects if the call ends first. */
  runSteps<T>(call: Call, steps: Steps<T>): Promise<T> {
    return this.timeSlicer.run(steps, call.signal);
  }

  /** Like `admit`, but may wait for current rules. See `Gate.admitOrWait`. */
  admitOrWait(
    call: IncomingCall,
  ): Caller | undefined | Promise<Caller | undefined> {
    this.#options.observer?.started(call);
    return this.#gate.admitOrWait(call);
  }

  /** Checks a token without starting a call. See `Gate.checkToken`. */
  checkToken(request: ClientRequest): Promise<void> {
    return this.#gate.checkToken(request);
  }

  /**
   * Calls `onRejected` when the current caller of a connection is no longer accepted.
   * Returns a function that stops the watch.
   */
  watchConnection(
    getCaller: () => Caller,
    onRejected: (error: ProglogError) => void,
  ): () => void {
    if (this.authenticator === undefined) return () => undefined;
    return this.#options.node.raftGroup.accessWatcher.add({
      authorize: () => this.#gate.verify(getCaller()),
      onDenied: onRejected,
    });
  }

  /** Reports whether an admitted caller may perform an action. */
  permits(
    { peer }: Pick<IncomingCall, "peer">,
    resource: Question["resource"],
    action: Question["action"],
  ): boolean {
    const { subject = "" } = peer;
    return permits(this.#dispatcher.node.raftGroup, {
      subject,
      resource,
      action,
    });
  }

  /** Returns the error for a denial of an action, or undefined if none applies. */
  findDenial(
    { peer }: Pick<IncomingCall, "peer">,
    { kind, name }: Question["resource"],
    action: Action,
  ): ProglogError | undefined {
    const { subject = "" } = peer;
    const object = kind === "cluster"
      ? ANY_LOG
      : kind === "log"
      ? name
      : { kind, name };
    const { rules } = this.#dispatcher.node.raftGroup.guard;
    const denial = rules?.findDenial(subject, object, action);
    return denial && denialError(`${subject} is denied ${action}`, denial);
  }

  /**
   * Reports the expected error with which a call fails. `reason` is the message that
   * the client gets, which differs for a denial by rules that may be out of date.
   */
  reject(
    call: Call,
    error: ProglogError,
    reason: string = error.message,
  ): void {
    this.#options.observer?.rejected(call, error, reason);
  }

  /** Ends a call. `status` is the name of a gRPC status code. */
  finish(call: Call, status: string): void {
    this.#options.observer?.finished(call, status);
  }

  /** Throws if this node is fenced, that is, barred from serving records. */
  checkNotFenced(): void {
    const { fencedError } = this.#options.node;
    if (fencedError !== undefined) throw fencedError;
  }

  /** Applies rate limits and audit to a request that could not be decoded, and throws. */
  rejectMalformed(call: Call, request: MalformedRequest): Promise<never> {
    return this.#dispatcher.rejectMalformed(call, request);
  }

  /**
   * Runs a stream that is not a service operation, such as a health watch, and
   * counts it against the limit on open streams.
   */
  runStream(call: Call, stream: () => Promise<void>): Promise<void> {
    const { streams, node: { raftGroup: { accessWatcher } } } = this.#options;
    const authorize = (): void => call.peer.verify?.();
    return streams.run(
      call,
      () => accessWatcher.race(call.peer, authorize, stream()),
    );
  }
}
