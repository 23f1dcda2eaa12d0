/** The operations that append and read records. */
import type { Scheduler } from "../../../core/env.ts";
import { Log } from "../../rpc/gen/log/v1/log_pb.ts";
import type {
  Dispatcher,
  DuplexOperation,
  StreamOperation,
  UnaryOperation,
} from "../requests/dispatcher.ts";
import type {
  FetchRequest,
  FetchResponse,
  GetRequest,
  GetResponse,
  ProduceRequest,
  ProduceResponse,
} from "../types.ts";
import { fetchBatch } from "./fetch.ts";
import { fetchStream } from "./fetch_stream.ts";
import { follow, type FollowRequest } from "./follow.ts";
import { ForwardBatcher, forwardProduce } from "./forward_batcher.ts";
import { getRecord } from "./get.ts";
import { importBatches } from "./import_batches.ts";
import { LogTails } from "./log_tails.ts";
import { type AppendOptions, authorizeProduce } from "./produce.ts";
import { produceStream } from "./produce_stream.ts";

/** The operations on records. */
export interface RecordOperations {
  /** Appends records, and resolves when they are committed. */
  readonly produce: UnaryOperation<ProduceRequest, ProduceResponse>;
  /**
   * Appends the records of many requests in order. Consecutive responses may be
   * sent together.
   */
  readonly produceStream: DuplexOperation<
    ProduceRequest,
    readonly ProduceResponse[]
  >;
  /** Reads one batch. Throws `offset_out_of_range` if there is no record. */
  readonly fetch: UnaryOperation<FetchRequest, FetchResponse>;
  /** Reads the newest record of a key. Throws `not_found` if it has no value. */
  readonly get: UnaryOperation<GetRequest, GetResponse>;
  /** Reads batches, and waits for new records at the end of the log. */
  readonly fetchStream: StreamOperation<FetchRequest, FetchResponse>;
  /** Like `fetchStream`, but readers share their batches, which must not be modified. */
  readonly follow: StreamOperation<FollowRequest, FetchResponse>;
}

/** Returns the operations on records. */
export function recordOperations(
  dispatcher: Dispatcher,
  scheduler: Scheduler,
): RecordOperations {
  const { node } = dispatcher;
  const { method } = Log;
  const tails = new LogTails(node, scheduler);
  const batcher = new ForwardBatcher();
  const writeSpec = { servesRecords: true, requestBytes: produceBytes };
  const readSpec = { servesRecords: true, responseBytes: fetchedBytes };
  return {
    produce: dispatcher.unary(
      { ...writeSpec, method: method.produce },
      (call, request) => {
        const write: AppendOptions["write"] = request.kafkaImport &&
          ((target, trace) =>
            importBatches(dispatcher, { ...request, call, target, trace }));
        const task = authorizeProduce(node, call, request, write);
        const leader = task.raftGroup.forwarder.leaders.leader();
        const batched = leader?.kind === "remote"
          ? batcher.add(call, task)
          : undefined;
        return batched ?? forwardProduce(call, task);
      },
    ),
    produceStream: dispatcher.duplex(
      { ...writeSpec, method: method.produceStream },
      (call, requests, sink) => produceStream(node, call, { requests, sink }),
    ),
    fetch: dispatcher.unary(
      { ...readSpec, method: method.consume },
      (call, request) => fetchBatch(node, call, request),
    ),
    get: dispatcher.unary(
      { servesRecords: true, responseBytes: foundBytes, method: method.get },
      (call, request) => getRecord(node, call, request),
    ),
    follow: dispatcher.stream(
      { ...readSpec, method: method.consumeStream },
      (call, request, sink) => follow(node, call, { request, sink, tails }),
    ),
    fetchStream: dispatcher.stream(
      { ...readSpec, method: method.consumeStream },
      (call, request, sink) => fetchStream(node, call, { request, sink }),
    ),
  };
}

/** Returns the size of the records that were read for a response. */
export function fetchedBytes({ batch, selection }: FetchResponse): number {
  return selection?.scannedBytes ?? batch.buffer.length - batch.recordsStart;
}

function foundBytes({ record: { key, value, headers } }: GetResponse): number {
  return headers.reduce(
    (sum, header) => sum + header.name.length + header.value.length,
    key.length + value.length,
  );
}

function produceBytes({ encoded, records }: ProduceRequest): number {
  return (encoded ?? records).length;
}
