/**
 * What every call on cursors begins with: the log and the cursor that it names,
 * and whether the caller may.
 */
import type { CursorRef } from "../../../core/cluster/cursor_commands.ts";
import type { LogState } from "../../../core/cluster/logs.ts";
import { ProglogError } from "../../../core/errors.ts";
import { isLogName, quoteName } from "../../../core/names.ts";
import type { Call, Start } from "../types.ts";
import { findLog } from "../barriers.ts";
import type { ServedLog } from "../replica.ts";
import type { Group } from "../group.ts";
import { resolveStart } from "../records/fetch.ts";
import { Start as ApiStart } from "../../rpc/gen/log/v1/log_pb.ts";
import { parseLogName } from "../guard.ts";

const STARTS: Readonly<Record<number, Start>> = {
  [ApiStart.EARLIEST]: "earliest",
  [ApiStart.LATEST]: "latest",
  [ApiStart.TAIL]: "tail",
  [ApiStart.TIME]: "time",
};

export interface OpenLog {
  readonly name: string;
  readonly log: ServedLog;
  readonly state: LogState;
}

/**
 * The name of a log that the caller may read, wherever it is: this node may not
 * know a new one yet. Throws `permission_denied`.
 */
export function authorizeRead(
  { guard }: Pick<Group, "guard">,
  asked: string,
  call: Call,
): string {
  const name = parseLogName(asked);
  guard.authorize(call.peer, name, "consume");
  return name;
}

/** Throws `permission_denied` and `not_found`. */
export function openLog(
  group: Group,
  asked: string,
  call: Call,
): OpenLog {
  const name = authorizeRead(group, asked, call);
  const { logs } = group.replica;
  const id = logs.findId(name);
  const state = id === undefined ? undefined : logs.get(id);
  const log = findLog(group, name, call.peer);
  if (state === undefined) throw new ProglogError("not_found", "No such log");
  return { name, log, state };
}

export function cursorRef(
  { state }: OpenLog,
  name: string,
): CursorRef {
  if (isLogName(name)) return { logId: state.id, name };
  throw new ProglogError(
    "invalid_argument",
    `Cannot name a cursor ${quoteName(name)}: it has the form of a log's name`,
  );
}

/** Where a cursor is to be: what is gone already is passed over. */
export function resolvePosition(
  { log }: OpenLog,
  place: { readonly start: ApiStart; readonly offset: number },
): number {
  const start = STARTS[place.start] ?? "offset";
  const asked = place.offset;
  const offset = start === "offset" ? Math.max(asked, log.lowestOffset) : asked;
  return resolveStart(log, { start, offset });
}
