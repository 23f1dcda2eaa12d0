/**
 * What every call on cursors begins with: the log and the cursor that it names,
 * and whether the caller may.
 */
import type { CursorRef } from "../../../core/cluster/cursor_commands.ts";
import type { LogState } from "../../../core/cluster/logs.ts";
import { ProglogError } from "../../../core/errors.ts";
import { isLogName, quoteName } from "../../../core/names.ts";
import type { ServerCall } from "../../protocol/grpc/types.ts";
import { findLog } from "../barriers.ts";
import type { ServedLog } from "../replica.ts";
import type { Node } from "../node.ts";
import { resolveStart } from "../consume.ts";
import type { Start as WireStart } from "../../rpc/gen/log/v1/log_pb.ts";
import { STARTS } from "../../rpc/log_messages.ts";
import { parseLogName } from "../guard.ts";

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
  node: Node,
  asked: string,
  call: ServerCall,
): string {
  const name = parseLogName(asked);
  node.guard.authorize(call.peer, name, "consume");
  return name;
}

/** Throws `permission_denied` and `not_found`. */
export function openLog(
  node: Node,
  asked: string,
  call: ServerCall,
): OpenLog {
  const name = authorizeRead(node, asked, call);
  const { logs } = node.group;
  const id = logs.findId(name);
  const state = id === undefined ? undefined : logs.get(id);
  const log = findLog(node, name, call.peer);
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
  place: { readonly start: WireStart; readonly offset: bigint },
): number {
  const start = STARTS[place.start] ?? "offset";
  const asked = Number(place.offset);
  const offset = start === "offset" ? Math.max(asked, log.lowestOffset) : asked;
  return resolveStart(log, { start, offset });
}
