/** Authorizes the replacements of a transaction, and finds the jobs that it has added. */
import { ProglogError } from "../../../core/errors.ts";
import {
  bindsTopic,
  type QueueState,
} from "../../../core/cluster/queues/queues.ts";
import type { LogId } from "../../../core/ids.ts";
import { quoteName } from "../../../core/names.ts";
import { describeLog } from "../../../core/cluster/logs/log_descriptions.ts";
import type { TransactRequest } from "../../rpc/types.ts";
import { authorizeCursor } from "../cursors/cursor_access.ts";
import { type RegisteredJob } from "../queues/outcomes/job_entries.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call } from "../types.ts";
import { findKnownJob } from "./job_selection.ts";

/**
 * Throws `permission_denied` unless the caller may cancel jobs in the queues of each topic
 * for which a job has `replace`, whether or not its ID is known. Throws `conflict` if a job
 * in `replaced` waits in a log without a queue, because nothing could cancel it now.
 * Private queues follow replacements, and count for neither check.
 */
export function authorizeReplacements(
  raftGroup: RaftGroup,
  { peer }: Call,
  { request, replaced }: {
    readonly request: TransactRequest;
    readonly replaced: readonly RegisteredJob[];
  },
): void {
  const { replica } = raftGroup;
  const listBindingQueues = (logId: LogId): QueueState[] =>
    replica.queues.listByLog(logId).filter(bindsTopic);
  const logIds = new Set(replaced.map(({ logId }) => logId));
  for (const { topic, newJobs = [] } of request.appends) {
    if (!newJobs.some(({ replace }) => replace)) continue;
    const logId = replica.logs.findId(topic);
    if (logId !== undefined) logIds.add(logId);
  }
  for (const logId of logIds) {
    for (const cursor of listBindingQueues(logId)) {
      authorizeCursor(raftGroup, peer, { cursor, access: "manage" });
    }
  }
  for (const job of replaced) {
    const hasQueue = listBindingQueues(job.logId).length > 0;
    const isDeleted =
      job.offset < (replica.logs.startOffset(job.logId) ?? Infinity);
    if (hasQueue || isDeleted) continue;
    throw new ProglogError(
      "conflict",
      `Cannot replace job ${quoteName(job.id)}: ${
        describeLog(replica, job.logId)
      } has no queue that could cancel it. Create one with \`proglog queues set\``,
    );
  }
}

/** Returns the jobs that now have the IDs which an applied request has replaced. */
export async function findSuccessors(
  raftGroup: RaftGroup,
  { appends }: TransactRequest,
  term: AbortSignal,
): Promise<RegisteredJob[]> {
  const successors: RegisteredJob[] = [];
  for (const { topic, newJobs = [] } of appends) {
    for (const { id, replace } of newJobs) {
      if (!replace) continue;
      await raftGroup.timeSlicer.yieldIfDue();
      const job = await findKnownJob(raftGroup, { topic, id }, term);
      if (job !== undefined) successors.push(job);
    }
  }
  return successors;
}
