/**
 * The gRPC handlers of the methods that carry records. Records pass through in
 * their stored encoding, and the other fields of a response are written in
 * front of them.
 */
import { concatBytes, EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import { toTimeFields } from "../../../core/log/record/record.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import { PREFIX_SIZE_BYTES } from "../../protocol/grpc/framing.ts";
import type {
  MessageSink,
  MethodHandler,
  ServerCall,
} from "../../protocol/grpc/types.ts";
import type { SubscribeEvent } from "../../service/cursors/subscribe.ts";
import { batchRecords } from "../../service/records/record_batch.ts";
import type { Service } from "../../service/service.ts";
import type {
  FetchRequest,
  FetchResponse,
  GetRequest,
  GetResponse,
} from "../../service/types.ts";
import { decodeRequest, SMALL_REQUEST_BYTES_MAX } from "../../rpc/codec.ts";
import { PRODUCE_CODEC, SUBSCRIBE_CODEC } from "./codecs.ts";
import {
  GetRequestSchema,
  GetResponseSchema,
  Log,
} from "../../rpc/gen/log/v1/log_pb.ts";
import { Consumers } from "../../rpc/gen/proglog/v1/consumers_pb.ts";
import {
  decodeOrReject,
  decodeStream,
  type MethodEntry,
  toSink,
  unaryHandler,
} from "./handlers.ts";
import {
  decodeConsistency,
  decodeConsumeRequest,
  encodeConsumeHead,
  encodeConsumeRecord,
  encodeFirstFields,
  encodeSelection,
  prependConsumeHead,
} from "../../rpc/log_messages.ts";
import { encode, methodPath } from "../../rpc/protobuf.ts";

/** Returns the handlers of Produce, Consume, their streams, Get and Subscribe. */
export function recordMethods(service: Service): MethodEntry[] {
  const { method } = Log;
  const produce = unaryHandler(service, service.records.produce, {
    method: method.produce,
    codec: PRODUCE_CODEC,
  });
  return [
    [methodPath(method.produce), { kind: "unary", handle: produce }],
    [methodPath(method.produceStream), produceStreamHandler(service)],
    [methodPath(method.consume), consumeHandler(service)],
    [methodPath(method.consumeStream), consumeStreamHandler(service)],
    [methodPath(method.get), getHandler(service)],
    [methodPath(Consumers.method.subscribe), subscribeHandler(service)],
  ];
}

function produceStreamHandler({ records }: Service): MethodHandler {
  return {
    kind: "bidi",
    handle: (messages, sink, call) =>
      records.produceStream(
        call,
        decodeStream(messages, PRODUCE_CODEC),
        toSink(
          sink,
          (responses) =>
            sink.sendAll(responses.map(PRODUCE_CODEC.encodeResponse)),
        ),
      ),
  };
}

function consumeHandler(service: Service): MethodHandler {
  return {
    kind: "unary",
    requestBytesMax: SMALL_REQUEST_BYTES_MAX,
    handle: async (message, call) => {
      const request = await decodeOrReject(service, call, {
        method: Log.method.consume,
        message,
        decode: decodeFetchRequest,
      });
      const response = await service.records.fetch(call, request);
      if (request.batchBytesMax === 0) {
        return encodeSingleRecord(response, call);
      }
      return hasTrailingFields(response)
        ? encodeWithTrailingFields(response)
        : response.batch.buffer.subarray(prependFields(response));
    },
  };
}

function consumeStreamHandler(service: Service): MethodHandler {
  return {
    kind: "server_stream",
    requestBytesMax: SMALL_REQUEST_BYTES_MAX,
    handle: async (message, sink, call) => {
      const request = await decodeOrReject(service, call, {
        method: Log.method.consumeStream,
        message,
        decode: decodeFetchRequest,
      });
      const send = (response: FetchResponse) =>
        request.batchBytesMax === 0
          ? sink.send(encodeSingleRecord(response, call))
          : sendBatch(sink, response, call);
      await service.records.fetchStream(call, request, toSink(sink, send));
    },
  };
}

function getHandler(service: Service): MethodHandler {
  return {
    kind: "unary",
    requestBytesMax: SMALL_REQUEST_BYTES_MAX,
    handle: async (message, call) => {
      const request = await decodeOrReject(service, call, {
        method: Log.method.get,
        message,
        decode: decodeGetRequest,
      });
      return encodeGetResponse(await service.records.get(call, request));
    },
  };
}

function subscribeHandler({ cursors }: Service): MethodHandler {
  return {
    kind: "bidi",
    handle: (messages, sink, call) => {
      const send = (event: SubscribeEvent) =>
        "batch" in event
          ? sendBatch(sink, event, call)
          : sink.send(SUBSCRIBE_CODEC.encodeResponse(event));
      return cursors.subscribe(
        call,
        decodeStream(messages, SUBSCRIBE_CODEC, SMALL_REQUEST_BYTES_MAX),
        toSink(sink, send),
      );
    },
  };
}

/**
 * Decodes a ConsumeRequest. A JSON response with a single record includes that
 * record's append time, so exact append times are requested in that case.
 */
function decodeFetchRequest(
  message: Uint8Array,
  call: ServerCall,
): FetchRequest {
  const request = decodeConsumeRequest(message);
  return call.showsUnsetFields && request.batchBytesMax === 0
    ? { ...request, appendTimes: "all" }
    : request;
}

/**
 * Sends a batch without copying it. If its buffer is pooled, the connection
 * returns it to the pool after the write.
 */
function sendBatch(
  sink: MessageSink,
  response: FetchResponse,
  { buffers }: ServerCall,
): boolean {
  if (hasTrailingFields(response)) {
    return sink.send(encodeWithTrailingFields(response));
  }
  const { buffer } = response.batch;
  const start = prependFields(response);
  if (response.isPooled) {
    buffers?.lend(buffer.subarray(start - PREFIX_SIZE_BYTES));
  }
  return sink.sendWithHeadroom(buffer, start);
}

/** Reports whether a response has fields that do not fit in front of its records. */
function hasTrailingFields(
  { selection, withheldCount, cleanOffset }: FetchResponse,
): boolean {
  return selection !== undefined || withheldCount !== undefined ||
    cleanOffset !== undefined;
}

function encodeWithTrailingFields(response: FetchResponse): Uint8Array {
  const { batch, stableOffset: nextOffset, logId, selection } = response;
  return concatBytes([
    encodeConsumeHead({ ...batch, nextOffset, logId }),
    batchRecords(batch),
    selection === undefined ? EMPTY_BYTES : encodeSelection(selection),
    encodeFirstFields(response),
  ]);
}

/**
 * Writes a response's remaining fields in front of its records, and returns the
 * position at which the message starts.
 */
function prependFields(
  { batch, stableOffset: nextOffset, logId }: FetchResponse,
): number {
  const { buffer, baseOffset, count, appendTimeMs, recordsStart } = batch;
  const fields = {
    baseOffset,
    count,
    appendTimeMs,
    nextOffset,
    logId,
    recordsStart,
  };
  return prependConsumeHead(buffer, fields);
}

/**
 * Encodes a response in the single-record form, which has only the field
 * `record`. In JSON the other fields would appear as zeros, so they are filled
 * in for JSON calls.
 */
function encodeSingleRecord(
  { batch, stableOffset: nextOffset, logId }: FetchResponse,
  call: ServerCall,
): Uint8Array {
  const { buffer, recordsStart, baseOffset, appendTimeMs } = batch;
  const cursor = new RecordCursor(buffer, {
    from: recordsStart,
    end: buffer.length,
  });
  cursor.next();
  const record = buffer.subarray(cursor.bodyStart, cursor.end);
  const message = encodeConsumeRecord({ record, offset: baseOffset });
  if (!call.showsUnsetFields) return message;
  const fields = { baseOffset, count: 0, appendTimeMs, nextOffset, logId };
  return concatBytes([message, encodeConsumeHead(fields)]);
}

/** Decodes a GetRequest. Throws `invalid_argument`. */
function decodeGetRequest(message: Uint8Array): GetRequest {
  const { log, key, consistency } = decodeRequest(GetRequestSchema, message);
  // An unknown level from a newer client is treated as the strictest one.
  return {
    log,
    key,
    consistency: decodeConsistency(consistency),
  };
}

/** Encodes a GetResponse. */
function encodeGetResponse(
  { record, offset, appendTimeMs, partition, withheld }: GetResponse,
): Uint8Array {
  const time = toTimeFields(record);
  return encode(GetResponseSchema, {
    // A producer may have stored varints that exceed the range of their fields.
    record: {
      ...record,
      ...time,
      offset,
      type: record.type >>> 0,
      timestampMs: Math.min(time.timestampMs, Number.MAX_SAFE_INTEGER),
    },
    appendTimeMs,
    withheld,
    location: partition === undefined
      ? undefined
      : { case: "partition", value: partition },
  });
}
