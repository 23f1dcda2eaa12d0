/** The operations that serve the appends of Durable Streams. */
import type { Action } from "../../../core/actions.ts";
import { Logs } from "../../rpc/gen/proglog/v1/logs_pb.ts";
import type { Dispatcher, UnaryOperation } from "../requests/dispatcher.ts";
import type { RaftGroup } from "../raft_group.ts";
import { parseLogName } from "../access/guard.ts";
import type { Call } from "../types.ts";
import { appendRequestBytes } from "./append_batch.ts";
import { StreamAppender } from "./stream_appender.ts";
import type {
  LogPosition,
  StreamAppendRequest,
  StreamAppendResponse,
} from "./types.ts";

/** The operations on streams. */
export interface StreamOperations {
  /**
   * Throws unless the caller has a permission on a log. A request that consists of
   * several operations uses it to fail before the first of them has an effect.
   */
  readonly authorize: (call: Call, log: string, action: Action) => void;
  /**
   * Makes one attempt to append, on the leader. After `outcome_unknown`, the
   * caller may resend the request with `isRetry` set.
   */
  readonly append: UnaryOperation<StreamAppendRequest, StreamAppendResponse>;
  /**
   * Returns the end of a log on this node, which may lag, or undefined if the
   * node does not know the log. It checks no permission, so the result must not
   * be exposed to clients.
   */
  readonly localEnd: (name: string) => LogPosition | undefined;
}

/** Returns the operations on streams. */
export function streamOperations(dispatcher: Dispatcher): StreamOperations {
  const { node } = dispatcher;
  const method = Logs.method.appendToStream;
  const appenders = new Map<RaftGroup, StreamAppender>();
  const getAppender = (raftGroup: RaftGroup): StreamAppender => {
    if (!appenders.has(raftGroup)) {
      appenders.set(raftGroup, new StreamAppender(raftGroup));
    }
    return appenders.get(raftGroup)!;
  };
  return {
    authorize: (call, log, action) =>
      node.guard.authorize(call.peer, log, action),
    append: dispatcher.unary<StreamAppendRequest, StreamAppendResponse>(
      {
        method,
        servesRecords: true,
        requestBytes: appendRequestBytes,
      },
      (call, request) => {
        const log = parseLogName(request.name);
        node.guard.authorize(call.peer, log, "produce");
        const { raftGroup } = node;
        return raftGroup.forwarder.unary(method, call, {
          log,
          request,
          isRepeatable: "no",
          execute: async (trace) => {
            const named = { ...request, name: log };
            const response = await getAppender(raftGroup).append(named, {
              call,
              trace,
            });
            trace?.annotate({ fields: { "proglog.log": log } });
            return response;
          },
        });
      },
    ),
    localEnd: (name) => {
      const { logs } = node.raftGroup.replica;
      const logId = logs.findId(name);
      if (logId === undefined) return undefined;
      return { logId, offset: logs.nextOffset(logId) ?? 0 };
    },
  };
}
