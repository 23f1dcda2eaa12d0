/** Authorization and defaults that all administrative operations share. */
import type {
  Dispatcher,
  OperationSpec,
  StreamOperation,
  UnaryOperation,
} from "../requests/dispatcher.ts";
import { ANY_LOG, type Node } from "../node.ts";
import type { Call } from "../types.ts";

/** Throws unless the caller has "admin" on all logs. Returns `ANY_LOG`, for routing. */
export function authorizeAdmin({ guard }: Node, call: Call): string {
  guard.authorize(call.peer, ANY_LOG, "admin");
  return ANY_LOG;
}

/** Like `authorizeAdmin`, for a call that only reads the status of the cluster. */
export function authorizeStatus({ guard }: Node, call: Call): string {
  guard.authorize(call.peer, ANY_LOG, "describe");
  return ANY_LOG;
}

/** Like `adminOperation`, but it only reads a status, and requires "describe". */
export function statusOperation<Response>(
  dispatcher: Dispatcher,
  spec: OperationSpec<unknown, Response>,
  execute: () => Response | Promise<Response>,
): UnaryOperation<unknown, Response> {
  return dispatcher.unary({ ...spec, isUnlimited: true }, (call) => {
    authorizeStatus(dispatcher.node, call);
    return execute();
  });
}

/**
 * Returns an operation that runs on the receiving node, requires the permission
 * "admin", and is exempt from rate limits.
 */
export function adminOperation<Request, Response>(
  dispatcher: Dispatcher,
  spec: OperationSpec<Request, Response>,
  execute: (call: Call, request: Request) => Response | Promise<Response>,
): UnaryOperation<Request, Response> {
  return dispatcher.unary({ ...spec, isUnlimited: true }, (call, request) => {
    authorizeAdmin(dispatcher.node, call);
    return execute(call, request);
  });
}

/** Like `adminOperation`, for a stream. It ends when the caller loses the permission. */
export function adminStream<Request, Response>(
  dispatcher: Dispatcher,
  spec: OperationSpec<Request, Response>,
  execute: StreamOperation<Request, Response>,
): StreamOperation<Request, Response> {
  const { node } = dispatcher;
  return dispatcher.stream(
    { ...spec, isUnlimited: true },
    (call, request, sink) => {
      const authorize = (): void => void authorizeAdmin(node, call);
      authorize();
      return node.raftGroup.accessWatcher.race(
        call.peer,
        authorize,
        execute(call, request, sink),
      );
    },
  );
}
