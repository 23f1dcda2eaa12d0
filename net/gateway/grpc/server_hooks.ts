/**
 * Reports the start, failure and end of each gRPC or HTTP call to the service.
 */
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
import type { ServerHooks } from "../../protocol/grpc/connection_host.ts";
import { type StatusError, statusName } from "../../protocol/grpc/status.ts";
import type {
  BidiHandler,
  MethodHandler,
  Methods,
  ServerStreamHandler,
} from "../../protocol/grpc/types.ts";
import type { Service } from "../../service/service.ts";
import { toStatusError } from "../../rpc/error_status.ts";

/** Returns the hooks with which a server reports its calls to the service. */
export function serviceHooks(
  service: Service,
): Required<Pick<ServerHooks, "intercept" | "mapError" | "onCallEnd">> {
  // Under overload the service throws the same error objects repeatedly, so
  // their statuses are cached.
  const statuses = new WeakMap<ProglogError, StatusError>();
  return {
    intercept: (call) => service.admitOrWait(call),
    mapError: (cause, call) => {
      if (!isProglogError(cause)) return undefined;
      const error = service.authenticator?.age.toClientError(cause) ?? cause;
      service.reject(call, cause, error.message);
      const status = statuses.get(error) ?? toStatusError(error);
      statuses.set(error, status);
      return status;
    },
    onCallEnd: (call, code) => service.finish(call, statusName(code)),
  };
}

/**
 * Wraps methods that are not part of the service, such as health checks, so
 * that their streams count against the limit on open streams.
 */
export function withStreamSlots(service: Service, methods: Methods): Methods {
  const wrap = (method: MethodHandler): MethodHandler => {
    switch (method.kind) {
      case "unary":
        return method;
      case "server_stream": {
        const handle: ServerStreamHandler = (request, sink, call) =>
          service.runStream(call, () => method.handle(request, sink, call));
        return { ...method, handle };
      }
      case "bidi": {
        const handle: BidiHandler = (requests, sink, call) =>
          service.runStream(call, () => method.handle(requests, sink, call));
        return { ...method, handle };
      }
    }
  };
  return new Map([...methods].map(([path, method]) => [path, wrap(method)]));
}
