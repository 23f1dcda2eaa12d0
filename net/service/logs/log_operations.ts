/** The operations that manage logs, and the permissions that they need. */
import type { Action } from "../../../core/actions.ts";
import { isProducerChange } from "../../../core/cluster/logs/setting_rules.ts";
import {
  type ListLogsRequest,
  Logs,
} from "../../rpc/gen/proglog/v1/logs_pb.ts";
import type { Plain } from "../../rpc/types.ts";
import {
  always,
  type Dispatcher,
  type UnaryOperation,
  unlessDryRun,
} from "../requests/dispatcher.ts";
import { type Guard, parseLogName } from "../access/guard.ts";
import { ANY_LOG } from "../node.ts";
import type { Call } from "../types.ts";
import { listLogs, type LogPage } from "./list_logs.ts";
import { authorizeAny, VIEW_ACTIONS } from "./log_access.ts";
import {
  type AlteredLog,
  alterLog,
  type AlterLogRequest,
  createLog,
  type CreateLogRequest,
  type DeletedLog,
  deleteLog,
  type DeleteLogRequest,
  type DescribeLogRequest,
  getLog,
  handleRename,
  type RenameLogRequest,
} from "./log_changes.ts";
import { isStateLabel, type LogInfo, toLogChange } from "./log_info.ts";
import {
  authorizeRename,
  checkNotDenied,
} from "../access/rules/indirect_access.ts";

/** The operations on logs. All of them run on the leader. */
export interface LogOperations {
  readonly create: UnaryOperation<CreateLogRequest, LogInfo>;
  readonly list: UnaryOperation<Plain<ListLogsRequest>, LogPage>;
  readonly describe: UnaryOperation<DescribeLogRequest, LogInfo>;
  readonly alter: UnaryOperation<AlterLogRequest, AlteredLog>;
  readonly delete: UnaryOperation<DeleteLogRequest, DeletedLog>;
  readonly rename: UnaryOperation<RenameLogRequest, LogInfo>;
}

/** Returns the operations on logs. */
export function logOperations(dispatcher: Dispatcher): LogOperations {
  const { method } = Logs;
  const authorize = (call: Call, name: string, actions: readonly Action[]) => {
    const log = parseLogName(name);
    authorizeAny(dispatcher.node.guard, call.peer, { log, actions });
    return log;
  };
  return {
    create: dispatcher.onLeader({
      method: method.create,
      changesName: true,
      isAudited: always,
      authorize: (call, { name }) => authorize(call, name, ["create"]),
      execute: createLog,
    }),
    list: dispatcher.onLeader({
      method: method.list,
      isRepeatable: "yes",
      authorize: () => ANY_LOG,
      execute: listLogs,
    }),
    describe: dispatcher.onLeader({
      method: method.describe,
      isRepeatable: "yes",
      authorize: (call, { name, includeStreamBase }) =>
        authorize(call, name, includeStreamBase ? ["consume"] : VIEW_ACTIONS),
      execute: getLog,
    }),
    alter: dispatcher.onLeader<AlterLogRequest, AlteredLog>({
      method: method.alter,
      isAudited: unlessDryRun,
      isRepeatable: "yes",
      authorize: (call, request) =>
        authorizeAlter(dispatcher.node.guard, call, request),
      execute: alterLog,
    }),
    delete: dispatcher.onLeader<DeleteLogRequest, DeletedLog>({
      method: method.delete,
      changesName: true,
      isAudited: unlessDryRun,
      authorize: (call, { name }) => authorize(call, name, ["delete"]),
      execute: deleteLog,
    }),
    rename: dispatcher.onLeader({
      method: method.rename,
      changesName: true,
      isAudited: always,
      authorize: (call, { name, newName }) => {
        const names = {
          newName: authorize(call, newName, ["create"]),
          name: authorize(call, name, ["admin"]),
        };
        authorizeRename(dispatcher.node.guard, call.peer, names);
        return names.name;
      },
      execute: handleRename,
    }),
  };
}

/**
 * Authorizes a change, and returns the name of its log. A producer may set only the
 * labels in which HTTP streams and `proglog copy` keep their state.
 */
function authorizeAlter(
  guard: Guard,
  { peer }: Call,
  request: AlterLogRequest,
): string {
  const { settings, defaultBytes, defaultMs } = request;
  const needsAdmin = defaultBytes || defaultMs || settings?.compaction;
  const keys = Object.keys(settings?.labels ?? {});
  const log = parseLogName(request.name);
  // Unlike a topic's configuration, the state of a stream can close or delete its log.
  const action = keys.some(isStateLabel) ? "admin" : "alter-configs";
  const actions: Action[] =
    !needsAdmin && isProducerChange(toLogChange(settings))
      ? ["produce", action]
      : [action];
  authorizeAny(guard, peer, { log, actions });
  if (keys.some((key) => isProducerChange({ labels: [[key, ""]] }))) {
    checkNotDenied(guard, peer, log, "produce");
  }
  return log;
}
