/**
 * Lists the cursors that a caller may see, by log and name. There can be
 * 100,000 cursors, so the scan yields to the event loop.
 */
import type { CursorState } from "../../../core/cluster/cursors/cursors.ts";
import { isInternalCursor } from "../../../core/cluster/queues/dead_letter_log.ts";
import type { LogId } from "../../../core/ids.ts";
import { compareText } from "../../../core/pack/sorted_list.ts";
import {
  filterInSteps,
  sortInSteps,
  type Steps,
} from "../../../core/timing/steps.ts";
import type { ListCursorsRequest } from "../../rpc/gen/proglog/v1/consumers_pb.ts";
import type { Plain } from "../../rpc/types.ts";
import { readWhenWarm } from "../cold_reads.ts";
import type { RaftGroup } from "../raft_group.ts";
import { leaderContext } from "../leader_reads.ts";
import { isPermitted } from "../logs/log_access.ts";
import { isLogExpired } from "../logs/live_logs.ts";
import type { Call } from "../types.ts";
import { type CursorInfo, describeCursor } from "./cursor_changes.ts";
import { openLog } from "./open_cursor.ts";
import { isCursorHidden } from "./cursor_access.ts";

const PAGE_SIZE_MAX = 1_000;
/**
 * Maximum number of buffered matches. When it is reached, they are sorted and
 * truncated to one page, which bounds memory.
 */
const MATCHES_MAX = 4 * PAGE_SIZE_MAX;
/** Number of cursors that a scan visits before it starts to yield. */
const YIELD_THRESHOLD_COUNT = 10;

/** One page of cursors. */
export interface CursorPage {
  readonly cursors: readonly CursorInfo[];
  /** The token for the next page. Empty after the last one. */
  readonly nextPage: string;
}

interface Match {
  /** The sort key, "LOG CURSOR", which is also the page token. */
  readonly key: string;
  readonly cursor: CursorState;
}

/** Returns one page of the cursors of a log, or of all logs if none is named. */
export async function listCursors(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<ListCursorsRequest>,
): Promise<CursorPage> {
  const { cursors, logs } = raftGroup.replica;
  const limit = Math.min(request.limit || PAGE_SIZE_MAX, PAGE_SIZE_MAX);
  const matches = await raftGroup.timeSlicer.run(
    findMatches(raftGroup, call, { ...request, limit: limit + 1 }),
    call.signal,
  );
  const page = matches.slice(0, limit);
  const infos: CursorInfo[] = [];
  const context = leaderContext(raftGroup, call);
  for (const { cursor } of page) {
    await yieldIfDue(raftGroup, call, infos.length);
    const info = await readWhenWarm(context, () => {
      // The cursor may have been deleted, or its log renamed, during a wait.
      const log = logs.get(cursor.logId)?.name;
      if (log === undefined || cursors.get(cursor) === undefined) return;
      if (isLogExpired(raftGroup.replica, cursor.logId)) return;
      if (!mayRead(raftGroup, call, log)) return;
      return describeCursor(
        raftGroup,
        openLog(raftGroup, log, call),
        cursor.name,
      );
    });
    if (info !== undefined) infos.push(info);
  }
  const hasMore = matches.length > limit;
  return { cursors: infos, nextPage: hasMore ? page.at(-1)?.key ?? "" : "" };
}

/** Returns the first `limit` visible cursors after the page token, in order. */
function* findMatches(
  raftGroup: RaftGroup,
  call: Call,
  { log: logFilter, page, limit }: Plain<ListCursorsRequest>,
): Steps<Match[]> {
  const { cursors, logs } = raftGroup.replica;
  const logIdFilter = logFilter === undefined
    ? undefined
    : openLog(raftGroup, logFilter, call).state.id;
  // A log that the caller may not read has an empty name here.
  const names = new Map<LogId, string>();
  const visibleName = (id: LogId) => {
    const cached = names.get(id);
    if (cached !== undefined) return cached;
    const name = logs.get(id)?.name ?? "";
    const visible = name !== "" && mayRead(raftGroup, call, name) ? name : "";
    names.set(id, visible);
    return visible;
  };
  let matches: Match[] = [];
  // A live iterator would return a cursor again if it is deleted and recreated.
  const candidates = yield* filterInSteps(
    [...cursors.values()],
    ({ logId }) => logId === (logIdFilter ?? logId),
  );
  for (const cursor of candidates) {
    yield;
    if (isInternalCursor(cursor)) continue;
    const log = visibleName(cursor.logId);
    const key = `${log} ${cursor.name}`;
    if (log === "" || key <= page) continue;
    if (isCursorHidden(raftGroup, call.peer, cursor)) continue;
    matches.push({ key, cursor });
    if (matches.length === MATCHES_MAX) {
      matches = yield* sortAndTruncate(matches, limit);
    }
  }
  return yield* sortAndTruncate(matches, limit);
}

function* sortAndTruncate(
  matches: readonly Match[],
  count: number,
): Steps<Match[]> {
  const sorted = yield* sortInSteps(
    matches,
    (a, b) => compareText(a.key, b.key),
  );
  return sorted.slice(0, count);
}

async function yieldIfDue(
  { timeSlicer }: RaftGroup,
  call: Call,
  visitedCount: number,
): Promise<void> {
  const pause = visitedCount > YIELD_THRESHOLD_COUNT
    ? timeSlicer.yieldIfDue()
    : undefined;
  if (pause === undefined) return;
  await pause;
  call.signal.throwIfAborted();
}

function mayRead({ guard }: RaftGroup, call: Call, log: string): boolean {
  return isPermitted(guard, call.peer, { log, actions: ["consume"] });
}
