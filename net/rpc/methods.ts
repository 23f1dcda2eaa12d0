/** The gRPC API: binds each method of the protos to an operation of the service. */
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import type { Methods } from "../protocol/grpc/types.ts";
import type { StreamOperation, UnaryOperation } from "../service/dispatcher.ts";
import type { Service } from "../service/service.ts";
import {
  plainCodec,
  SMALL_REQUEST_BYTES_MAX,
  type TypedMethod,
} from "./codec.ts";
import { Log } from "./gen/log/v1/log_pb.ts";
import { Admin } from "./gen/proglog/v1/admin_pb.ts";
import { Backups } from "./gen/proglog/v1/backups_pb.ts";
import { Consumers } from "./gen/proglog/v1/consumers_pb.ts";
import { Logs } from "./gen/proglog/v1/logs_pb.ts";
import { Queues } from "./gen/proglog/v1/queues_pb.ts";
import { decodeStream, type Method, toSink, unaryHandler } from "./handlers.ts";
import {
  RESULTS_BYTES_MAX,
  SETTLE_JOBS_CODEC,
  TAKE_JOBS_CODEC,
  WORK_CODEC,
} from "./job_codecs.ts";
import { methodPath } from "./protobuf.ts";
import { recordMethods } from "./record_methods.ts";
import type { Fields, Plain } from "./types.ts";

/** Maximum size of a restore request. It fits the largest record that an agent accepts. */
const RESTORE_BYTES_MAX = 32 * 1024 * 1024;

/** Returns the handlers of all methods of log.v1 and proglog.v1. */
export function apiMethods(service: Service): Methods {
  const { logs, cursors, queues, admin, cluster, backups, restores } = service;
  const bind = new Binder(service);
  return new Map([
    ...recordMethods(service),
    bind.unary(Log.method.getServers, cluster.servers),

    bind.unary(Logs.method.create, logs.create),
    bind.unary(Logs.method.list, logs.list),
    bind.unary(Logs.method.describe, logs.describe),
    bind.unary(Logs.method.alter, logs.alter),
    bind.unary(Logs.method.delete, logs.delete),
    bind.unary(Logs.method.rename, logs.rename),

    bind.unary(Consumers.method.putCursor, cursors.put),
    bind.unary(Consumers.method.getCursor, cursors.get),
    bind.unary(Consumers.method.listCursors, cursors.list),
    bind.unary(Consumers.method.commit, cursors.commit),
    bind.unary(Consumers.method.reset, cursors.reset),
    bind.unary(Consumers.method.deleteCursor, cursors.delete),

    ...workerMethods(service),
    bind.unary(Queues.method.putQueue, queues.put),
    bind.unary(Queues.method.listQueues, queues.list),
    bind.unary(Queues.method.listJobs, queues.listJobs),
    bind.unary(Queues.method.getJob, queues.getJob),
    bind.unary(Queues.method.retryJobs, queues.retryJobs),
    bind.unary(Queues.method.discardJobs, queues.discardJobs),
    bind.unary(Queues.method.requeueLetters, queues.requeueLetters),

    bind.unary(Admin.method.getStatus, admin.status),
    bind.unary(Admin.method.getEvents, admin.events),
    bind.unary(Admin.method.getRates, admin.rates),
    bind.unary(Admin.method.setLogLevel, admin.setLogLevel),
    bind.unary(Admin.method.drain, admin.drain),
    bind.unary(Admin.method.trim, admin.trim),
    bind.unary(Admin.method.pinFeatureLevel, admin.pinFeatureLevel),
    bind.unary(Admin.method.unpinFeatureLevel, admin.unpinFeatureLevel),
    bind.unary(Admin.method.members, cluster.members),
    bind.unary(Admin.method.transferLeader, cluster.transferLeader),
    bind.unary(Admin.method.removeNode, cluster.removeNode),
    bind.unary(Admin.method.leave, cluster.leave),
    bind.unary(Admin.method.gossipKey, cluster.gossipKey),

    bind.stream(Backups.method.readState, backups.readState),
    bind.stream(Backups.method.readRecords, backups.readRecords),
    bind.unary(Backups.method.loadState, restores.loadState),
    bind.unary(Backups.method.beginRestore, restores.begin),
    bind.unary(
      Backups.method.restoreRecords,
      restores.appendRecords,
      RESTORE_BYTES_MAX,
    ),
    bind.unary(Backups.method.endRestore, restores.end),
  ]);
}

function workerMethods(service: Service): Method[] {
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
          toSink(sink, (response) =>
            sink.send(WORK_CODEC.encodeResponse(response))),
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
  ): Method {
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
  ): Method {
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
