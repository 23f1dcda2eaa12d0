/** Deletes the oldest records of a log on an operator's request. */
import { isLedgerName } from "../../../core/cluster/logs/ledger_names.ts";
import {
  checkTrim,
  planTrim,
} from "../../../core/cluster/retention/plan_records.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import { ProglogError } from "../../../core/errors.ts";
import { type Offset, offset } from "../../../core/ids.ts";
import {
  DEFAULT_LOG,
  escapeInvisible,
  isLogName,
} from "../../../core/names.ts";
import { describeLog } from "../../../core/cluster/logs/log_descriptions.ts";
import {
  Admin,
  type TrimRequest,
  type TrimResponse,
} from "../../rpc/gen/proglog/v1/admin_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { getLogId } from "../logs/live_logs.ts";
import { findLogAfterBarrier, wrongLogIdError } from "../logs/log_lookup.ts";
import { runOnLeader } from "../requests/dispatcher.ts";
import { addTransactionRemarks } from "../logs/transaction_remarks.ts";
import type { RaftGroup } from "../raft_group.ts";
import { parseLogName } from "../access/guard.ts";
import { withCursors } from "../logs/log_plans.ts";
import type { Node } from "../node.ts";
import { planReport } from "../plan_report.ts";
import { addResultsRemark } from "../queues/erasure/result_erasure.ts";
import { checkTrimTime } from "../records/trim_time.ts";
import type { ServedLog } from "../replica.ts";
import { countTrimmedJobs, trimStores } from "../trim_jobs.ts";
import type { Call } from "../types.ts";
import { authorizeAdmin } from "./admin_access.ts";
import {
  checkConfirmed,
  pinOffsets,
} from "../../../core/cluster/retention/plan_scope.ts";

/**
 * Commits a trim on the leader, and reports the space that it frees on the
 * receiving node.
 */
export async function trim(
  node: Node,
  call: Call,
  request: Plain<TrimRequest>,
): Promise<Fields<TrimResponse>> {
  const name = parseTrimmedName(request.log);
  let ranLocally = false;
  const response = await runOnLeader(
    node,
    {
      method: Admin.method.trim,
      isRepeatable: "yes",
      authorize: () => {
        if (isLedgerName(name)) authorizeAdmin(node, call);
        node.guard.authorize(call.peer, name, "delete");
        return name;
      },
      execute: async (raftGroup) => {
        const response = await trimOnLeader(raftGroup, call, request);
        ranLocally = !isCold(response);
        return response;
      },
    },
    { call, request },
  );
  if (ranLocally || request.dryRun) return response;
  const log = node.raftGroup.log(DEFAULT_LOG);
  return { ...response, removedBytes: await log?.reclaim() ?? 0 };
}

async function trimOnLeader(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<TrimRequest>,
): Promise<Fields<TrimResponse> | Cold> {
  const name = parseTrimmedName(request.log);
  const log = await findLogAfterBarrier(
    raftGroup,
    { name, action: "delete" },
    call,
  );
  const { expectLogId } = request;
  if (expectLogId && expectLogId !== getLogId(log)) {
    throw wrongLogIdError(name, expectLogId);
  }
  const resolved = resolveTrimOffset(raftGroup, log, request);
  if (isCold(resolved)) return resolved;
  const startOffset = pinOffsets(request)(getLogId(log), resolved);
  const deletions = [{ logId: getLogId(log), startOffset }];
  const storedJobs = await countTrimmedJobs(raftGroup, call, [{
    ...request,
    ...deletions[0]!,
  }]);
  const state = raftGroup.replica.logs.get(getLogId(log));
  if (state === undefined) {
    throw new ProglogError(
      "not_found",
      "The topic was deleted during the request",
    );
  }
  checkTrim(raftGroup.replica, state, startOffset);
  const change = `delete the records of ${
    describeLog(raftGroup.replica, name, escapeInvisible)
  } before ${startOffset}`;
  const effect = {
    ...planTrim(withCursors(raftGroup, state), {
      change,
      startOffset,
      storedJobs,
    }),
    storedJobs,
    targets: { logs: [{ id: state.id, offset: startOffset }] },
  };
  checkConfirmed(effect, request);
  const plan = planReport(
    addResultsRemark(
      raftGroup,
      addTransactionRemarks(raftGroup, effect, deletions),
      state.id,
    ),
    request,
  );
  if (request.dryRun) return { plan };
  // Even a trim that deletes no record can drop damaged entries.
  const { lowestOffset } = log;
  const removedBytes = await log.trim(startOffset);
  await trimStores(raftGroup, state.id, {
    ...request,
    startOffset,
    lowestOffset,
  });
  return { plan, removedBytes, lowestOffset: log.lowestOffset };
}

/** Validates the name of a log. An administrator may trim a ledger, to get past damage. */
function parseTrimmedName(name: string): string {
  return isLedgerName(name) && isLogName(name.slice(1))
    ? name
    : parseLogName(name);
}

/** Returns the offset at which the log will start. Throws like `checkTrimTime`. */
function resolveTrimOffset(
  raftGroup: RaftGroup,
  log: ServedLog,
  { beforeOffset, beforeTimeMs }: Plain<TrimRequest>,
): Offset | Cold {
  if (beforeTimeMs === undefined) return offset(beforeOffset);
  checkTrimTime(raftGroup, beforeTimeMs);
  return log.offsetAtTime(beforeTimeMs);
}
