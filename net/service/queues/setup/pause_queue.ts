/** Pauses and resumes the queue of a log, or the queues of a topic, on the leader. */
import { isInternalCursor } from "../../../../core/cluster/queues/dead_letter_log.ts";
import {
  encodePauseCommand,
  type PauseCommand,
} from "../../../../core/cluster/queues/queue_pauses.ts";
import { ProglogError } from "../../../../core/errors.ts";
import {
  describeLogQueue,
  describeQueueName,
} from "../../../../core/cluster/logs/log_descriptions.ts";
import type {
  PauseQueueRequest,
  PauseQueueResponse,
} from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Fields, Plain } from "../../../rpc/types.ts";
import { authorizeCursor } from "../../cursors/cursor_access.ts";
import { cursorRef, openLog } from "../../cursors/open_cursor.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { executeCommand } from "../../replica.ts";
import type { Call } from "../../types.ts";
import { requireTopic } from "../../logs/live_topics.ts";
import { hasAbsentWorkers } from "../stats/queue_stats.ts";

type Request = Plain<PauseQueueRequest> & Pick<PauseCommand, "kind">;

/** Pauses or resumes the selected queues atomically. Throws `not_found` if there is none. */
export async function pauseOrResumeQueue(
  raftGroup: RaftGroup,
  call: Call,
  request: Request,
): Promise<Fields<PauseQueueResponse>> {
  const { replica, consumers } = raftGroup;
  const { pauses } = replica.queues;
  const command = resolveCommand(raftGroup, call, request);
  const selected = pauses.select(command);
  for (const cursor of selected) {
    authorizeCursor(raftGroup, call.peer, { cursor, access: "manage" });
  }
  const isPause = command.kind === "pause";
  const changed = selected.filter((ref) => pauses.has(ref) !== isPause).length;
  if (changed > 0) {
    await executeCommand(replica, encodePauseCommand(command));
  }
  let running = 0;
  let isAnyAbsent = false;
  for (const ref of pauses.select(command)) {
    const queue = consumers.queues.get(ref);
    queue?.pauseChanged();
    running += queue?.listRunningJobs().length ?? 0;
    const state = replica.queues.get(ref);
    isAnyAbsent ||= state !== undefined && hasAbsentWorkers(state, queue);
  }
  return {
    queues: selected.length,
    changed,
    running,
    hasAbsentWorkers: isAnyAbsent,
  };
}

function resolveCommand(
  raftGroup: RaftGroup,
  call: Call,
  { kind, log, topic, queue }: Request,
): PauseCommand {
  if (log && topic) {
    const message = `Cannot ${kind} ${
      describeQueueName(queue)
    }: set the field "log" or "topic", not both`;
    throw new ProglogError("invalid_argument", message);
  }
  if (topic) requireTopic(raftGroup, topic);
  const openedLog = openLog(raftGroup, topic || log, call);
  const scope = topic ? "topic" : "log";
  const command: PauseCommand = { kind, scope, ...cursorRef(openedLog, queue) };
  const exists = raftGroup.replica.queues.pauses.select(command).length > 0;
  if (exists && !isInternalCursor(command)) return command;
  throw new ProglogError(
    "not_found",
    `There is no ${describeLogQueue(raftGroup.replica, command)}`,
    { details: { log: openedLog.name, queue } },
  );
}
