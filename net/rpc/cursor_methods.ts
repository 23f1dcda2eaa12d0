/**
 * proglog.v1.Consumers but for Subscribe: cursors are made, looked at, moved and
 * deleted, at the leader.
 */
import {
  type CursorCommand,
  type CursorRef,
  encodeCursorCommand,
} from "../../core/cluster/cursor_commands.ts";
import { CURSORS, type CursorState } from "../../core/cluster/cursors.ts";
import { isInternal } from "../../core/cluster/dead_log.ts";
import {
  planCursorDeletion,
  planCursorMove,
} from "../../core/cluster/plan_records.ts";
import { encodeQueueCommand } from "../../core/cluster/queue_commands.ts";
import { QUEUES, type QueueState } from "../../core/cluster/queues.ts";
import type { Command } from "../../core/cluster/replicated_state.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type { LogId } from "../../core/ids.ts";
import type { Methods, ServerCall } from "../protocol/grpc/types.ts";
import { Consumers } from "./gen/proglog/v1/consumers_pb.ts";
import { executeCommand } from "../service/replica.ts";
import { authorizeOwner } from "../service/guard.ts";
import { unaryAtLeader } from "./method.ts";
import type { Node } from "../service/node.ts";
import { planReport } from "../service/plan_report.ts";
import { failureOf } from "../service/consumers/commit_queue.ts";
import { lagOf } from "../service/consumers/cursor_facts.ts";
import {
  authorizeRead,
  cursorRef,
  type OpenLog,
  openLog,
  resolvePosition,
} from "../service/consumers/open_cursor.ts";

export function cursorMethods(node: Node): Methods {
  /** Permitted before it is taken anywhere; answers who leads the log. */
  const admit = (
    { log }: { readonly log?: string | undefined },
    call: ServerCall,
  ) => authorizeRead(node, log ?? "", call);
  const cursors = new CursorWork(node);
  const { method } = Consumers;
  return new Map([
    unaryAtLeader(method.putCursor, node, {
      admit,
      isRepeatable: "yes",
      doHere: async (request, call) => {
        const open = openLog(node, request.log, call);
        const ref = cursorRef(open, request.name);
        const offset = resolvePosition(open, request);
        const hold = request.holdBytesMax;
        const holdBytesMax = hold === undefined ? hold : Number(hold);
        // Who may only read could fill the disk with what nobody takes away.
        if (holdBytesMax) {
          node.guard.authorize(call.peer, open.name, "admin");
        }
        const known = node.group.cursors.get(ref);
        // Retention would take what another reader has not done.
        if (holdBytesMax === 0 && known?.holdBytesMax) {
          cursors.authorizeOwner(open, known, call);
        }
        const createdBy = call.peer.subject;
        const put = { ...ref, offset, holdBytesMax, createdBy };
        await cursors.change({ kind: "put", ...put });
        return cursors.describe(open, request.name);
      },
    }),
    unaryAtLeader(method.getCursor, node, {
      admit,
      isRepeatable: "yes",
      doHere: (request, call) =>
        cursors.describe(openLog(node, request.log, call), request.name),
    }),
    unaryAtLeader(method.listCursors, node, {
      admit: ({ log }, call) =>
        log === undefined ? "default" : authorizeRead(node, log, call),
      isRepeatable: "yes",
      doHere: (request, call) =>
        listCursors(node, request, {
          call,
          describe: (open, name) => cursors.describe(open, name),
        }),
    }),
    unaryAtLeader(method.commit, node, {
      admit,
      isRepeatable: "yes",
      doHere: async (request, call) => {
        const open = openLog(node, request.log, call);
        await cursors.commit(open, {
          name: request.name,
          epoch: Number(request.epoch),
          offset: Number(request.nextOffset),
          isDurable: request.durable,
        });
        return {};
      },
    }),
    unaryAtLeader(method.reset, node, {
      admit,
      doHere: async (request, call) => {
        const open = openLog(node, request.log, call);
        const cursor = cursors.find(open, request.name);
        cursors.authorizeOwner(open, cursor, call);
        const offset = resolvePosition(open, request);
        const plan = planCursorMove(open.state, cursor, offset);
        if (!request.dryRun) {
          const ref = cursorRef(open, request.name);
          await cursors.change({ kind: "reset", ...ref, offset });
        }
        return { plan: planReport(plan, request) };
      },
    }),
    unaryAtLeader(method.deleteCursor, node, {
      admit,
      doHere: async (request, call) => {
        const open = openLog(node, request.log, call);
        const state = cursors.find(open, request.name);
        cursors.authorizeOwner(open, state, call);
        const cursor = cursors.describe(open, request.name);
        const plan = planCursorDeletion(open.state, state);
        const ref = cursorRef(open, request.name);
        if (!request.dryRun) await cursors.change({ kind: "delete", ...ref });
        return { cursor, plan: planReport(plan, request) };
      },
    }),
  ]);
}

/** Cursors at the leader. */
export class CursorWork {
  readonly #node: Node;

  constructor(node: Node) {
    this.#node = node;
  }

  /** Throws `not_found`. */
  find(open: OpenLog, name: string): CursorState {
    const cursor = this.#node.group.cursors.get(cursorRef(open, name));
    if (cursor !== undefined) return cursor;
    throw new ProglogError(
      "not_found",
      `There is no cursor "${name}" on log "${open.name}"`,
      { details: { log: open.name, cursor: name } },
    );
  }

  /** Throws `permission_denied`, as `authorizeOwner` of guard.ts. */
  authorizeOwner(
    { name: log }: OpenLog,
    { name, createdBy }: CursorState,
    call: ServerCall,
  ): void {
    const made = { log, what: `cursor "${name}"`, createdBy };
    authorizeOwner(this.#node.guard, call.peer, made);
  }

  /** After all that is to be committed, and told to who holds it. */
  async change(
    command: Exclude<CursorCommand, { kind: "commit" }>,
  ): Promise<void> {
    const { commits, leases, queues } = this.#node.consumers;
    commits.flush();
    const bytes = encodeCursorCommand(command);
    const { group } = this.#node;
    const queue = command.kind === "reset"
      ? group.queues.get(command)
      : undefined;
    // A reset ends the cursor's queue. The very next entry creates it again.
    await Promise.all([
      executeCommand(group, { section: CURSORS, bytes }),
      queue && executeCommand(group, reopenCommand(queue)),
    ]);
    leases.changed(command);
    queues.changed(command);
  }

  async commit(
    open: OpenLog,
    { name, epoch, offset, isDurable }: {
      readonly name: string;
      readonly epoch: number;
      readonly offset: number;
      readonly isDurable: boolean;
    },
  ): Promise<void> {
    const cursor = this.find(open, name);
    checkNoQueue(this.#node, cursor);
    checkReadable(open, offset);
    const isFenced = epoch !== cursor.epoch &&
      (epoch !== 0 || cursor.holder !== "");
    if (isFenced) throw failureOf({ name, epoch }, "fenced");
    const { commits } = this.#node.consumers;
    const written = commits.add({ ...cursorRef(open, name), epoch, offset });
    if (!isDurable) return;
    commits.flush();
    await written;
  }

  describe(open: OpenLog, name: string) {
    const cursor = this.find(open, name);
    const { consumers, group } = this.#node;
    const queue = group.queues.get(cursor);
    const { finishedAbove = 0 } = queue?.finished ?? {};
    const lag = lagOf({
      ...open,
      cursor,
      queue,
      retention: group.retention,
      nowMs: consumers.clock.wallMs(),
    });
    return {
      ...cursor,
      ...lag,
      log: open.name,
      nextOffset: cursor.offset,
      waiting: consumers.leases.waitingFor(cursor),
      lagRecords: Math.max(0, lag.records - finishedAbove),
      lagBytes: lag.bytes,
      lagMs: lag.ms,
    };
  }
}

/** Returns the command that creates a queue with the same settings at its cursor. */
function reopenCommand(queue: QueueState): Command {
  const offset = queue.finished.floor;
  const bytes = encodeQueueCommand({
    ...queue,
    kind: "open",
    offset,
    createdBy: "",
  });
  return { section: QUEUES, bytes };
}

/** Throws `conflict` if a cursor is a work queue. */
export function checkNoQueue(
  { group }: Pick<Node, "group">,
  cursor: CursorRef,
): void {
  if (group.queues.get(cursor) === undefined) return;
  throw new ProglogError(
    "conflict",
    `Cursor "${cursor.name}" is a work queue: only workers move it`,
    { details: { cursor: cursor.name } },
  );
}

/** A leader's log ends where it is committed: nobody has read further. */
export function checkReadable({ log, name }: OpenLog, offset: number): void {
  if (offset <= log.nextOffset) return;
  throw new ProglogError(
    "offset_out_of_range",
    `Cannot commit up to offset ${offset}: log "${name}" ends at ${log.nextOffset}`,
    {
      details: {
        offset,
        lowest_offset: log.lowestOffset,
        highest_offset: log.nextOffset - 1,
      },
    },
  );
}

const PAGE_MAX = 1_000;
/** With more than this the result is sorted and cut to a page. */
const FOUND_MAX = 4 * PAGE_MAX;
/** Looked at without a thought for others. */
const QUICK_COUNT = 10;

interface Asked {
  /** Undefined for all. */
  readonly log?: string | undefined;
  readonly page: string;
  readonly limit: number;
}

interface Found {
  readonly key: string;
  readonly cursor: CursorState;
}

/**
 * A page of the cursors that a caller may see, by log and name. There can be
 * 100,000: all else goes on meanwhile.
 */
async function listCursors<Description>(
  node: Node,
  asked: Asked,
  { call, describe }: {
    readonly call: ServerCall;
    readonly describe: (open: OpenLog, name: string) => Description;
  },
) {
  const { cursors, logs } = node.group;
  const limit = Math.min(asked.limit || PAGE_MAX, PAGE_MAX);
  const found = await firstOf(node, asked, { call, count: limit + 1 });
  const page = found.slice(0, limit);
  const described: Description[] = [];
  for (const { cursor } of page) {
    await restAfter(node, described.length, call);
    // It may have gone meanwhile, or its log may have another name.
    const log = logs.get(cursor.logId)?.name;
    if (log === undefined || cursors.get(cursor) === undefined) continue;
    if (!mayRead(node, log, call)) continue;
    described.push(describe(openLog(node, log, call), cursor.name));
  }
  const isMore = found.length > limit;
  return {
    cursors: described,
    nextPage: isMore ? page.at(-1)?.key ?? "" : "",
  };
}

/** Behind the page before, in their order. */
async function firstOf(
  node: Node,
  { log: only, page }: Asked,
  { call, count }: { readonly call: ServerCall; readonly count: number },
): Promise<Found[]> {
  const { cursors, logs } = node.group;
  const onlyId = only === undefined
    ? undefined
    : openLog(node, only, call).state.id;
  /** Empty for a log that the caller may not read. */
  const names = new Map<LogId, string>();
  const nameOf = (id: LogId) => {
    const known = names.get(id);
    if (known !== undefined) return known;
    const name = logs.get(id)?.name ?? "";
    const shown = name !== "" && mayRead(node, name, call) ? name : "";
    names.set(id, shown);
    return shown;
  };
  let found: Found[] = [];
  let seen = 0;
  for (const cursor of cursors.values()) {
    await restAfter(node, seen++, call);
    if (onlyId !== undefined && cursor.logId !== onlyId) continue;
    if (isInternal(cursor)) continue;
    const log = nameOf(cursor.logId);
    const key = `${log} ${cursor.name}`;
    if (log === "" || key <= page) continue;
    found.push({ key, cursor });
    if (found.length === FOUND_MAX) found = sorted(found).slice(0, count);
  }
  return sorted(found).slice(0, count);
}

function sorted(found: readonly Found[]): Found[] {
  return found.toSorted((a, b) => a.key < b.key ? -1 : 1);
}

async function restAfter(
  node: Node,
  count: number,
  call: ServerCall,
): Promise<void> {
  const rest = count > QUICK_COUNT
    ? node.consumers.shifts.yieldIfDue()
    : undefined;
  if (rest === undefined) return;
  await rest;
  call.signal.throwIfAborted();
}

function mayRead(
  { guard }: Node,
  log: string,
  call: ServerCall,
): boolean {
  try {
    guard.authorize(call.peer, log, "consume");
    return true;
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return false;
    throw error;
  }
}
