/** Adapts the operations of the service to gRPC handlers: decode, call, encode. */
import type {
  MessageSink,
  MethodHandler,
  RequestMessages,
  ServerCall,
  ThrottledSink,
  UnaryHandler,
} from "../../protocol/grpc/types.ts";
import type { UnaryOperation } from "../../service/requests/dispatcher.ts";
import type { Service } from "../../service/service.ts";
import type { RequestStream, Sink } from "../../service/types.ts";
import { checkRequestSize, type Codec } from "../../rpc/codec.ts";
import type { ApiMethod } from "../../rpc/types.ts";

/** The path of a method, with its handler. */
export type MethodEntry = [path: string, handler: MethodHandler];

type RequestDecoder<Request> = Pick<Codec<Request, never>, "decodeRequest">;

/** The gRPC method that invokes an operation, and the codec of its messages. */
export interface Binding<Request, Response> {
  readonly method: ApiMethod;
  readonly codec: Pick<
    Codec<Request, Response>,
    "decodeRequest" | "encodeResponse"
  >;
}

/** Returns the handler of a unary operation. */
export function unaryHandler<Request, Response>(
  service: Service,
  operation: UnaryOperation<Request, Response>,
  { method, codec }: Binding<Request, Response>,
): UnaryHandler {
  return (message, call) => {
    let request;
    try {
      request = codec.decodeRequest(message);
    } catch (error) {
      return service.rejectMalformed(call, {
        method,
        sizeBytes: message.length,
        error,
      });
    }
    return operation(call, request).then(codec.encodeResponse);
  };
}

/**
 * Decodes the request of a unary or server-streaming call. A malformed request
 * is rejected, but still counts against rate limits and is audited.
 */
export async function decodeOrReject<Request>(
  service: Service,
  call: ServerCall,
  { method, message, decode }: {
    readonly method: ApiMethod;
    readonly message: Uint8Array;
    readonly decode: (message: Uint8Array, call: ServerCall) => Request;
  },
): Promise<Request> {
  try {
    return decode(message, call);
  } catch (error) {
    return await service.rejectMalformed(call, {
      method,
      sizeBytes: message.length,
      error,
    });
  }
}

/** Returns the requests of a stream. Each is decoded when it is read. */
export function decodeStream<Request>(
  messages: RequestMessages,
  codec: RequestDecoder<Request>,
  bytesMax = Infinity,
): RequestStream<Request> {
  const decode = (message: Uint8Array) => {
    checkRequestSize(message, bytesMax);
    return codec.decodeRequest(message);
  };
  return {
    async *[Symbol.asyncIterator]() {
      for await (const message of messages) yield decode(message);
    },
    takeReady: () => {
      const message = messages.takeReady?.();
      return message && decode(message);
    },
  };
}

/** Returns a typed sink that writes with `send` and has the back-pressure of `sink`. */
export function toSink<Response>(
  sink: MessageSink | ThrottledSink,
  send: (response: Response) => boolean,
): Sink<Response> {
  return {
    send,
    hasCapacity: () => !("hasCapacity" in sink) || sink.hasCapacity(),
    drained: () => sink.drained(),
  };
}
