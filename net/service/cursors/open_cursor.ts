/**
 * The first steps of every operation on a cursor: authorizing the caller, and
 * resolving the log, the cursor and the position that the request names.
 */
import type { CursorRef } from "../../../core/cluster/cursors/cursor_commands.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import type { Cold } from "../../../core/cold_read.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  isShortName,
  quoteName,
  SHORT_NAME_BYTES_MAX,
} from "../../../core/names.ts";
import type { Call, Start } from "../types.ts";
import { getLogId } from "../logs/live_logs.ts";
import { findLog } from "../logs/log_lookup.ts";
import type { ServedLog } from "../replica.ts";
import type { RaftGroup } from "../raft_group.ts";
import { leaderAccessContext } from "../leader_reads.ts";
import { resolveStart } from "../records/fetch.ts";
import { findTailOffset } from "../records/tail_search.ts";
import { Start as ApiStart } from "../../rpc/gen/log/v1/log_pb.ts";
import { parseLogName } from "../access/guard.ts";
import { searchRestoredTime } from "../records/restored_times.ts";

const STARTS: Readonly<Record<number, Start>> = {
  [ApiStart.EARLIEST]: "earliest",
  [ApiStart.LATEST]: "latest",
  [ApiStart.TAIL]: "tail",
  [ApiStart.TIME]: "time",
};

/** A log that the caller may read, with its replicated state. */
export interface OpenedLog {
  readonly name: string;
  readonly log: ServedLog;
  readonly state: LogState;
}

/**
 * Checks that the caller may read a log, and returns its parsed name. It does
 * not look the log up, since a follower may not know a new one yet. Throws
 * `permission_denied`.
 */
export function authorizeRead(
  { guard }: Pick<RaftGroup, "guard">,
  requestedName: string,
  call: Call,
): string {
  const name = parseLogName(requestedName);
  guard.authorize(call.peer, name, "consume");
  return name;
}

/**
 * Returns a log that the caller may read. Throws `permission_denied` or
 * `not_found`.
 */
export function openLog(
  raftGroup: RaftGroup,
  requestedName: string,
  call: Call,
): OpenedLog {
  const name = authorizeRead(raftGroup, requestedName, call);
  const log = findLog(raftGroup, { name, action: "consume" }, call.peer);
  const state = raftGroup.replica.logs.get(getLogId(log));
  if (state === undefined) throw new ProglogError("not_found", "No such topic");
  return { name, log, state };
}

/**
 * Returns the key of a cursor on a log. Throws `invalid_argument` for an
 * invalid name.
 */
export function cursorRef(
  { state }: OpenedLog,
  name: string,
): CursorRef {
  checkCursorName(name);
  return { logId: state.id, name };
}

/** Throws `invalid_argument` unless a cursor can have this name. */
export function checkCursorName(name: string): void {
  if (isShortName(name)) return;
  throw new ProglogError(
    "invalid_argument",
    `Invalid cursor name ${
      quoteName(name)
    }: expected up to ${SHORT_NAME_BYTES_MAX} letters, digits and ._-/`,
  );
}

/** The fields of a request that select the position of a cursor. */
export interface RequestedPosition {
  readonly start: ApiStart;
  readonly offset: number;
}

/**
 * Converts a position to an offset if that needs a long search: one that counts records from
 * the end of a log with gaps, or a time before a restore. Returns undefined for any other.
 */
export function searchPosition(
  raftGroup: RaftGroup,
  call: Call,
  request: RequestedPosition & { readonly log: string },
): Promise<RequestedPosition> | undefined {
  const { start, offset: value } = request;
  if (start !== ApiStart.TAIL && start !== ApiStart.TIME) return undefined;
  const { name, log } = openLog(raftGroup, request.log, call);
  if (start === ApiStart.TAIL && !log.mayHaveGaps) return undefined;
  const context = leaderAccessContext(raftGroup, name, call);
  const search = start === ApiStart.TIME
    ? searchRestoredTime(raftGroup, log, call, value)
    : findTailOffset(
      { ...context, log, timeSlicer: raftGroup.timeSlicer },
      value,
    );
  return search?.then((offset) => {
    context.recheck();
    return { start: ApiStart.OFFSET, offset };
  });
}

/**
 * Returns the offset that a request selects for a cursor, or `Cold`. If the
 * record at that offset was deleted, returns the lowest offset of the log.
 */
export function resolvePosition(
  { log }: OpenedLog,
  position: RequestedPosition,
): number | Cold {
  const start = STARTS[position.start] ?? "offset";
  const offset = start === "offset"
    ? Math.max(position.offset, log.lowestOffset)
    : position.offset;
  return resolveStart(log, { start, offset });
}
