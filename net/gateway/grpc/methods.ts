/**
 * The gRPC API: binds each method in the .proto files to an operation of the
 * service.
 */
import {
  type DescMessage,
  type MessageShape,
  methodPath,
} from "../../rpc/protobuf.ts";
import {
  ACCESS_COMMAND_BYTES_MAX,
  APPEND_TO_STREAM_BYTES_MAX,
  LOGIN_BYTES_MAX,
} from "../../../core/limits.ts";
import type { Methods } from "../../protocol/grpc/types.ts";
import type {
  StreamOperation,
  UnaryOperation,
} from "../../service/requests/dispatcher.ts";
import { STORED_RECORD_BYTES_MAX } from "../../service/queues/store/store_format.ts";
import type { Service } from "../../service/service.ts";
import {
  plainCodec,
  SMALL_REQUEST_BYTES_MAX,
  type TypedMethod,
} from "../../rpc/codec.ts";
import {
  accessCodec,
  type AccessMethod,
  CHANGE_ACCESS,
  EXPLAIN_ACCESS,
  LIST_ACCESS,
  RECOVER_ACCESS,
} from "../../rpc/access_messages.ts";
import { Log } from "../../rpc/gen/log/v1/log_pb.ts";
import { Access } from "../../rpc/gen/proglog/v1/access_pb.ts";
import { Admin } from "../../rpc/gen/proglog/v1/admin_pb.ts";
import { Backups } from "../../rpc/gen/proglog/v1/backups_pb.ts";
import { Consumers } from "../../rpc/gen/proglog/v1/consumers_pb.ts";
import { Groups } from "../../rpc/gen/proglog/v1/groups_pb.ts";
import { Logs } from "../../rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../rpc/gen/proglog/v1/queues_pb.ts";
import { Storage } from "../../rpc/gen/proglog/v1/storage_pb.ts";
import { TopicRecords } from "../../rpc/gen/proglog/v1/topic_records_pb.ts";
import { Topics } from "../../rpc/gen/proglog/v1/topics_pb.ts";
import { Transactions } from "../../rpc/gen/proglog/v1/transactions_pb.ts";
import {
  decodeTopicFetchRequest,
  encodeTopicFetchResponse,
  TOPIC_PRODUCE_CODEC,
} from "../../rpc/topic_messages.ts";
import { TRANSACT_CODEC } from "../../rpc/transact_messages.ts";
import {
  decodeStream,
  type MethodEntry,
  toSink,
  unaryHandler,
} from "./handlers.ts";
import {
  RESULTS_BYTES_MAX,
  SETTLE_JOBS_CODEC,
  TAKE_JOBS_CODEC,
  WORK_CODEC,
} from "./job_codecs.ts";
import { recordMethods } from "./record_methods.ts";
import type { Fields, Plain } from "../../rpc/types.ts";

/**
 * Maximum size of a restore request. It is large enough for the largest record
 * that an agent accepts.
 */
const RESTORE_BYTES_MAX = 32 * 1024 * 1024;

/** Returns the handlers of all methods of log.v1 and proglog.v1. */
export function apiMethods(service: Service): Methods {
  const { logs, cursors, queues, admin, cluster, backups, restores } = service;
  const binder = new Binder(service);
  return new Map([
    ...recordMethods(service),
    ...topicRecordMethods(service),
    ...transactionMethods(binder, service),
    binder.unary(TopicRecords.method.trim, service.topicRecords.trim),
    binder.unary(Log.method.getServers, cluster.servers),

    binder.unary(Logs.method.create, logs.create),
    binder.unary(Logs.method.list, logs.list),
    binder.unary(Logs.method.describe, logs.describe),
    binder.unary(Logs.method.alter, logs.alter),
    binder.unary(Logs.method.delete, logs.delete),
    binder.unary(Logs.method.rename, logs.rename),
    binder.unary(
      Logs.method.appendToStream,
      service.streams.append,
      APPEND_TO_STREAM_BYTES_MAX,
    ),

    binder.unary(Consumers.method.putCursor, cursors.put),
    binder.unary(Consumers.method.getCursor, cursors.get),
    binder.unary(Consumers.method.listCursors, cursors.list),
    binder.unary(Consumers.method.commit, cursors.commit),
    binder.unary(Consumers.method.reset, cursors.reset),
    binder.unary(Consumers.method.shift, cursors.shift),
    binder.unary(Consumers.method.deleteCursor, cursors.delete),

    ...workerMethods(service),
    binder.unary(Queues.method.putQueue, queues.put, JOB_REQUEST_BYTES_MAX),
    binder.unary(Queues.method.pauseQueue, queues.pause),
    binder.unary(Queues.method.resumeQueue, queues.resume),
    binder.unary(Queues.method.listQueues, queues.list),
    binder.unary(Queues.method.listJobs, queues.listJobs),
    binder.unary(Queues.method.getJob, queues.getJob),
    binder.unary(
      Queues.method.retryJobs,
      queues.retryJobs,
      JOB_REQUEST_BYTES_MAX,
    ),
    binder.unary(
      Queues.method.discardJobs,
      queues.discardJobs,
      JOB_REQUEST_BYTES_MAX,
    ),
    binder.unary(Queues.method.requeueLetters, queues.requeueLetters),
    binder.unary(
      Queues.method.putSchedule,
      service.schedules.put,
      JOB_REQUEST_BYTES_MAX,
    ),
    binder.unary(Queues.method.listSchedules, service.schedules.list),
    binder.unary(Queues.method.runSchedule, service.schedules.run),

    binder.unary(Admin.method.getStatus, admin.status),
    binder.unary(Admin.method.getEvents, admin.events),
    binder.unary(Admin.method.getRates, admin.rates),
    binder.unary(Admin.method.confirmAccess, admin.confirmAccess),
    binder.unary(Admin.method.listCredentialUses, admin.credentialUses),
    binder.unary(Admin.method.setLogLevel, admin.setLogLevel),
    binder.unary(Admin.method.drain, admin.drain),
    binder.unary(Admin.method.trim, admin.trim),
    binder.unary(Admin.method.pinFeatureLevel, admin.pinFeatureLevel),
    binder.unary(Admin.method.unpinFeatureLevel, admin.unpinFeatureLevel),
    binder.unary(Admin.method.raiseFeatureLevel, admin.raiseFeatureLevel),
    binder.unary(Admin.method.members, cluster.members),
    binder.unary(Admin.method.transferLeader, cluster.transferLeader),
    binder.unary(Admin.method.removeNode, cluster.removeNode),
    binder.unary(Admin.method.forceElection, cluster.forceElection),
    binder.unary(Admin.method.dismissLoss, cluster.dismissLoss),
    binder.unary(Admin.method.leave, cluster.leave),
    binder.unary(Admin.method.gossipKey, cluster.gossipKey),

    binder.stream(Backups.method.readState, backups.readState),
    binder.stream(Backups.method.readRecords, backups.readRecords),
    binder.unary(Backups.method.loadState, restores.loadState),
    binder.unary(Backups.method.beginRestore, restores.begin),
    binder.unary(
      Backups.method.restoreRecords,
      restores.appendRecords,
      RESTORE_BYTES_MAX,
    ),
    binder.unary(Backups.method.endRestore, restores.end),

    ...storageMethods(binder, service),
    ...topicMethods(binder, service),
    ...groupMethods(binder, service),
    ...accessMethods(service),
    binder.unary(Access.method.logIn, service.sessions.logIn, LOGIN_BYTES_MAX),
    binder.unary(
      Access.method.logOut,
      service.sessions.logOut,
      LOGIN_BYTES_MAX,
    ),
  ]);
}

/** Returns the handlers of the service Access. */
function accessMethods(service: Service): MethodEntry[] {
  const bind = <
    I extends DescMessage,
    O extends DescMessage,
    Request,
    Response,
  >(
    conversions: AccessMethod<I, O, Request, Response>,
    operation: UnaryOperation<Request, Response>,
    requestBytesMax = SMALL_REQUEST_BYTES_MAX,
  ): MethodEntry => {
    const { method } = conversions;
    const codec = accessCodec(conversions);
    const handle = unaryHandler(service, operation, { method, codec });
    return [methodPath(method), { kind: "unary", requestBytesMax, handle }];
  };
  return [
    bind(LIST_ACCESS, service.access.list),
    bind(CHANGE_ACCESS, service.access.change, ACCESS_COMMAND_BYTES_MAX),
    bind(EXPLAIN_ACCESS, service.access.explain),
    bind(RECOVER_ACCESS, service.access.recover),
  ];
}

/** Returns the handlers of the service Transactions. */
function transactionMethods(binder: Binder, service: Service): MethodEntry[] {
  const { method } = Transactions;
  const handle = unaryHandler(service, service.atomicWrites.transact, {
    method: method.transact,
    codec: TRANSACT_CODEC,
  });
  const transact = { kind: "unary", handle } as const;
  return [
    [methodPath(method.transact), transact],
    [methodPath(method.transactIf), transact],
    [methodPath(method.transactJobs), transact],
    [methodPath(method.transactJobsWithOptions), transact],
    binder.unary(method.listTransactions, service.transactionAdmin.list),
    binder.unary(method.abortTransaction, service.transactionAdmin.abort),
    binder.unary(method.relayProducer, service.transactions.relay),
  ];
}

/** Returns the handlers of the methods that manage topics. */
function topicMethods(binder: Binder, { topics }: Service): MethodEntry[] {
  const { method } = Topics;
  return [
    binder.unary(method.create, topics.create),
    binder.unary(method.list, topics.listPage),
    binder.unary(method.describe, topics.describe),
    binder.unary(method.grow, topics.grow),
    binder.unary(method.configure, topics.configure),
    binder.unary(method.delete, topics.delete),
    binder.unary(method.adopt, topics.adopt),
  ];
}

/** Returns the handlers of the methods that manage consumer groups. */
function groupMethods(binder: Binder, { groupAdmin }: Service): MethodEntry[] {
  const { method } = Groups;
  return [
    binder.unary(method.list, groupAdmin.list),
    binder.unary(method.describe, groupAdmin.describe),
    binder.unary(method.reset, groupAdmin.reset),
    binder.unary(method.shift, groupAdmin.shift),
    binder.unary(method.delete, groupAdmin.delete),
    binder.unary(method.importOffsets, groupAdmin.importOffsets),
    binder.unary(method.configure, groupAdmin.configure),
  ];
}

/** Returns the handlers of the methods that manage packs and the archive. */
function storageMethods(binder: Binder, { storage }: Service): MethodEntry[] {
  const { method } = Storage;
  return [
    binder.unary(method.enableArchive, storage.enableArchive),
    binder.unary(method.checkArchive, storage.checkArchive),
    binder.unary(method.probeArchive, storage.probeArchive),
    binder.unary(method.configure, storage.configure),
    binder.unary(method.erase, storage.erase),
    binder.stream(method.verify, storage.verify),
    binder.unary(method.forkArchive, storage.forkArchive),
    binder.unary(method.claimArchive, storage.claimArchive),
    binder.unary(method.resetBackup, storage.resetBackup),
    binder.unary(method.acceptLoss, storage.acceptLoss),
  ];
}

/** Returns the handlers of the methods that queue workers call. */
function workerMethods(service: Service): MethodEntry[] {
  const { queues } = service;
  const { method } = Queues;
  return [
    [methodPath(method.takeJobs), {
      kind: "unary",
      requestBytesMax: SMALL_REQUEST_BYTES_MAX,
      handle: unaryHandler(service, queues.takeJobs, {
        method: method.takeJobs,
        codec: TAKE_JOBS_CODEC,
      }),
    }],
    [methodPath(method.settleJobs), {
      kind: "unary",
      requestBytesMax: RESULTS_BYTES_MAX,
      handle: unaryHandler(service, queues.settleJobs, {
        method: method.settleJobs,
        codec: SETTLE_JOBS_CODEC,
      }),
    }],
    [methodPath(method.work), {
      kind: "bidi",
      handle: (messages, sink, call) =>
        queues.work(
          call,
          decodeStream(messages, WORK_CODEC, RESULTS_BYTES_MAX),
          toSink(
            sink,
            (response) => sink.send(WORK_CODEC.encodeResponse(response)),
          ),
        ),
    }],
  ];
}

/** Binds methods to operations whose types match the fields of their messages. */
class Binder {
  readonly #service: Service;

  constructor(service: Service) {
    this.#service = service;
  }

  unary<I extends DescMessage, O extends DescMessage>(
    method: TypedMethod<I, O>,
    operation: NoInfer<
      UnaryOperation<Plain<MessageShape<I>>, Fields<MessageShape<O>>>
    >,
    requestBytesMax = SMALL_REQUEST_BYTES_MAX,
  ): MethodEntry {
    const handle = unaryHandler(this.#service, operation, {
      method,
      codec: plainCodec(method),
    });
    return [methodPath(method), { kind: "unary", requestBytesMax, handle }];
  }

  stream<I extends DescMessage, O extends DescMessage>(
    method: TypedMethod<I, O>,
    operation: NoInfer<
      StreamOperation<Plain<MessageShape<I>>, Fields<MessageShape<O>>>
    >,
  ): MethodEntry {
    const codec = plainCodec(method);
    return [methodPath(method), {
      kind: "server_stream",
      requestBytesMax: SMALL_REQUEST_BYTES_MAX,
      handle: (message, sink, call) =>
        operation(
          call,
          codec.decodeRequest(message),
          toSink(sink, (response) => sink.send(codec.encodeResponse(response))),
        ),
    }];
  }
}

/** Maximum size of a Fetch request. It fits a position in 10,000 partitions. */
const FETCH_REQUEST_BYTES_MAX = 384 * 1024;
/** Maximum size of a request that may have a job's record, or the IDs of 1,000 jobs. */
const JOB_REQUEST_BYTES_MAX = STORED_RECORD_BYTES_MAX + SMALL_REQUEST_BYTES_MAX;

/**
 * Returns the handlers of the methods of TopicRecords. Records pass through in
 * their stored encoding.
 */
function topicRecordMethods(service: Service): MethodEntry[] {
  const { method } = TopicRecords;
  const { topicRecords } = service;
  return [
    [methodPath(method.produce), {
      kind: "unary",
      handle: unaryHandler(service, topicRecords.produce, {
        method: method.produce,
        codec: TOPIC_PRODUCE_CODEC,
      }),
    }],
    [methodPath(method.fetch), {
      kind: "unary",
      requestBytesMax: FETCH_REQUEST_BYTES_MAX,
      handle: unaryHandler(service, topicRecords.fetch, {
        method: method.fetch,
        codec: {
          decodeRequest: decodeTopicFetchRequest,
          encodeResponse: encodeTopicFetchResponse,
        },
      }),
    }],
  ];
}
