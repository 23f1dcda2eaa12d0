/** The operations on cursors. They need the permission "consume" on the cursor's log. */
import {
  Consumers,
  type DeleteCursorRequest,
  type DeleteCursorResponse,
  type GetCursorRequest,
  type ListCursorsRequest,
  type PutCursorRequest,
  type ResetRequest,
  type ResetResponse,
  type ShiftRequest,
  type SubscribeRequest,
} from "../../rpc/gen/proglog/v1/consumers_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import {
  type Dispatcher,
  type DuplexOperation,
  type UnaryOperation,
  unlessDryRun,
} from "../requests/dispatcher.ts";
import { ANY_LOG } from "../node.ts";
import { fetchedBytes } from "../records/record_operations.ts";
import type { Call } from "../types.ts";
import {
  commitCursor,
  type CommitRequest,
  type CursorInfo,
  deleteCursor,
  describeCursor,
  putCursor,
  resetCursor,
  shiftCursor,
} from "./cursor_changes.ts";
import { type CursorPage, listCursors } from "./list_cursors.ts";
import { authorizeRead, openLog } from "./open_cursor.ts";
import { subscribe, type SubscribeEvent } from "./subscribe.ts";
import { checkCursorNotDenied } from "./cursor_access.ts";

/** The operations on cursors. All of them run on the leader. */
export interface CursorOperations {
  readonly put: UnaryOperation<Plain<PutCursorRequest>, CursorInfo>;
  readonly get: UnaryOperation<Plain<GetCursorRequest>, CursorInfo>;
  readonly list: UnaryOperation<Plain<ListCursorsRequest>, CursorPage>;
  readonly commit: UnaryOperation<CommitRequest, Record<never, never>>;
  readonly reset: UnaryOperation<Plain<ResetRequest>, Fields<ResetResponse>>;
  readonly shift: UnaryOperation<Plain<ShiftRequest>, Fields<ResetResponse>>;
  readonly delete: UnaryOperation<
    Plain<DeleteCursorRequest>,
    Fields<DeleteCursorResponse>
  >;
  readonly subscribe: DuplexOperation<Plain<SubscribeRequest>, SubscribeEvent>;
}

/** Returns the operations on cursors. */
export function cursorOperations(dispatcher: Dispatcher): CursorOperations {
  const { node } = dispatcher;
  const { method } = Consumers;
  const authorize = (
    call: Call,
    { log }: { readonly log?: string | undefined },
  ) => log === undefined ? ANY_LOG : authorizeRead(node, log, call);
  const repeatable = { authorize, isRepeatable: "yes" } as const;
  const audited = { authorize, isAudited: unlessDryRun };
  return {
    put: dispatcher.onLeader({
      ...repeatable,
      method: method.putCursor,
      execute: putCursor,
    }),
    get: dispatcher.onLeader({
      ...repeatable,
      method: method.getCursor,
      // A reader resumes from the returned position, so it must not be stale.
      servesRecords: true,
      execute: (raftGroup, call, { log, name }: Plain<GetCursorRequest>) => {
        const opened = openLog(raftGroup, log, call);
        checkCursorNotDenied(
          raftGroup,
          call.peer,
          { logId: opened.state.id, name },
          "describe",
        );
        return describeCursor(raftGroup, opened, name);
      },
    }),
    list: dispatcher.onLeader({
      ...repeatable,
      method: method.listCursors,
      execute: listCursors,
    }),
    commit: dispatcher.onLeader({
      ...repeatable,
      method: method.commit,
      execute: commitCursor,
    }),
    reset: dispatcher.onLeader({
      ...audited,
      method: method.reset,
      execute: resetCursor,
      toAuditResult: auditMove,
    }),
    shift: dispatcher.onLeader({
      ...audited,
      method: method.shift,
      execute: shiftCursor,
      toAuditResult: auditMove,
    }),
    delete: dispatcher.onLeader({
      ...audited,
      method: method.deleteCursor,
      execute: deleteCursor,
    }),
    subscribe: dispatcher.duplex(
      { method: method.subscribe, responseBytes: eventBytes },
      (call, requests, sink) => subscribe(node, call, { requests, sink }),
    ),
  };
}

/** Returns the size of an event, for rate limiting. */
function eventBytes(event: SubscribeEvent): number {
  if ("relayed" in event) return event.relayed.length;
  return "batch" in event ? fetchedBytes(event) : 0;
}

/** Returns the audit field that says whether a reset has moved a reader, or repeats or skips jobs. */
function auditMove({ plan }: Fields<ResetResponse>) {
  const moved = plan?.cursors?.some((move) =>
    move.fromOffset !== move.toOffset || Number(move.skipped) > 0 ||
    Number(move.repeatedRecords) > 0
  );
  return { moved: moved ?? true };
}
