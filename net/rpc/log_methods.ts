/**
 * proglog.v1.Logs: logs are made, looked at, changed and deleted, at the leader.
 */
import { ByteReader } from "../../core/byte_codec.ts";
import type { Action } from "../../core/actions.ts";
import {
  isReservedLabel,
  visibleLabels,
} from "../../core/cluster/feature_state.ts";
import {
  encodeLogCommand,
  type LogChange,
  type LogCommand,
} from "../../core/cluster/log_commands.ts";
import {
  isExpired,
  isWriterLabel,
  LIFETIME_LABELS,
  shouldRecordUse,
} from "../../core/cluster/log_lifetime.ts";
import { LOGS, type LogState } from "../../core/cluster/logs.ts";
import { throwIfRejected } from "../../core/cluster/plan.ts";
import { planDeletion } from "../../core/cluster/plan_records.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type { LogId } from "../../core/ids.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import type { Methods, ServerCall } from "../protocol/grpc/types.ts";
import { executeCommand } from "../service/replica.ts";
import { noSuchLogError, wrongLogIdError } from "../service/barriers.ts";
import type { Node } from "../service/node.ts";
import {
  type AlterLogRequest,
  type DeleteLogRequest,
  type ListLogsRequest,
  LogOrder,
  Logs as LogsService,
  type LogSettings,
} from "./gen/proglog/v1/logs_pb.ts";
import { unaryAtLeader } from "./method.ts";
import { planReport } from "../service/plan_report.ts";
import { parseLogName, parseNewLogName } from "../service/guard.ts";
import { logView, planAlteration } from "../service/logs/log_plans.ts";
import { renameLog, renameMovedDeadLog } from "../service/logs/rename_log.ts";

const PAGE_MAX = 1_000;
/** Of all logs of a page, so that it fits a message. */
const PAGE_LABELS_MAX = 4_000;
/** Looked at without a thought for others. */
const QUICK_COUNT = 10;
/** Any of them lets a caller see that a log is there. */
const TO_SEE: readonly Action[] = ["consume", "produce", "admin"];
/** Any of them lets a caller note how far a stream or a copy is. */
const TO_NOTE: readonly Action[] = ["produce", "admin"];

export function logsMethods(node: Node): Methods {
  const work = new LogWork(node);
  const { method } = LogsService;
  const admit =
    (action: Action) => (request: { name: string }, call: ServerCall) => {
      work.authorize(request.name, action, call);
      return DEFAULT_LOG;
    };
  return new Map([
    unaryAtLeader(method.create, node, {
      admit: admit("create"),
      doHere: async ({ name, settings }, call) => {
        const createdBy = call.peer.subject ?? "";
        const change = changeOf(settings);
        const id = await work.create({ name, createdBy, change });
        return work.describe(id);
      },
    }),
    unaryAtLeader(method.list, node, {
      admit: () => DEFAULT_LOG,
      isRepeatable: "yes",
      doHere: (request, call) => work.list(request, call),
    }),
    unaryAtLeader(method.describe, node, {
      admit: ({ name }, call) => {
        work.authorizeAny(name, TO_SEE, call);
        return DEFAULT_LOG;
      },
      isRepeatable: "yes",
      doHere: async ({ name, use }, call) => {
        const log = work.find(name, call);
        if (use) await work.use(log);
        return work.describe(log.id);
      },
    }),
    unaryAtLeader(method.alter, node, {
      admit: (request, call) => {
        const actions = isOfWriters(request) ? TO_NOTE : ["admin"] as const;
        work.authorizeAny(request.name, actions, call);
        return DEFAULT_LOG;
      },
      isRepeatable: "yes",
      doHere: async (request, call) => {
        const { settings, defaultBytes, defaultMs, dryRun } = request;
        const log = work.findExpected(request, call);
        const change: LogChange = {
          ...changeOf(settings),
          ...(defaultBytes && { retentionBytes: "default" }),
          ...(defaultMs && { retentionMs: "default" }),
        };
        checkLabels(log, change);
        const plan = await planAlteration(node, log, change);
        if (!dryRun) {
          throwIfRejected(plan);
          await work.change({ kind: "alter", id: log.id, change });
        }
        return { ...work.describe(log.id), plan: planReport(plan, request) };
      },
    }),
    unaryAtLeader(method.delete, node, {
      admit: admit("admin"),
      doHere: (request, call) => work.delete(request, call),
    }),
    unaryAtLeader(method.rename, node, {
      admit: (request, call) => {
        work.authorize(request.newName, "create", call);
        return admit("admin")(request, call);
      },
      doHere: async ({ name, newName }, call) => {
        const renaming = {
          name: parseLogName(name),
          newName: parseNewLogName(newName),
          caller: call.peer,
        };
        const moved = await renameMovedDeadLog(node, renaming);
        if (moved !== undefined) return work.describe(moved);
        const { id } = work.find(name, call);
        await renameLog(node, id, renaming);
        return work.describe(id);
      },
    }),
  ]);
}

type Listing = Pick<ListLogsRequest, "prefix" | "page" | "limit" | "order">;

/** Logs at the leader. */
class LogWork {
  readonly #node: Node;

  constructor(node: Node) {
    this.#node = node;
  }

  authorize(name: string, action: Action, call: ServerCall): void {
    this.#node.guard.authorize(call.peer, parseLogName(name), action);
  }

  /** Throws `permission_denied` where the caller may do none of them. */
  authorizeAny(
    name: string,
    actions: readonly Action[],
    call: ServerCall,
  ): void {
    let refusal: unknown;
    for (const action of actions) {
      try {
        return this.authorize(name, action, call);
      } catch (error) {
        if (!isProglogError(error, "permission_denied")) throw error;
        refusal ??= error;
      }
    }
    throw refusal;
  }

  #maySee(name: string, call: ServerCall): boolean {
    try {
      this.authorizeAny(name, TO_SEE, call);
      return true;
    } catch (error) {
      if (isProglogError(error, "permission_denied")) return false;
      throw error;
    }
  }

  /** Throws `not_found`, also for a log whose time is over. */
  find(asked: string, call: ServerCall): LogState {
    const name = parseLogName(asked);
    const log = this.#named(name);
    if (log === undefined || isExpired(log, this.#nowMs)) {
      throw noSuchLogError(this.#node, name, call.peer);
    }
    return log;
  }

  /** Like `find`, but also throws `not_found` if the log has an unexpected id. */
  findExpected(
    { name, expectLogId }: Pick<DeleteLogRequest, "name" | "expectLogId">,
    call: ServerCall,
  ): LogState {
    const log = this.find(name, call);
    if (expectLogId === 0 || expectLogId === log.id) return log;
    throw wrongLogIdError(log.name, expectLogId);
  }

  get #nowMs(): number {
    return this.#node.consumers.clock.wallMs();
  }

  #named(name: string): LogState | undefined {
    const { logs } = this.#node.group;
    const id = logs.findId(name);
    return id === undefined ? undefined : logs.get(id);
  }

  async use(log: LogState): Promise<void> {
    const nowMs = this.#nowMs;
    if (!shouldRecordUse(log, nowMs)) return;
    const labels = new Map([[LIFETIME_LABELS.used, `${nowMs}`]]);
    await this.change({ kind: "alter", id: log.id, change: { labels } });
  }

  async create(
    { name, createdBy, change }: {
      readonly name: string;
      readonly createdBy: string;
      readonly change: LogChange;
    },
  ): Promise<LogId> {
    const command = { name: parseNewLogName(name), createdBy, change };
    const former = this.#named(command.name);
    if (former !== undefined && isExpired(former, this.#nowMs)) {
      await this.change({ kind: "delete", id: former.id });
    }
    const answer = await this.change({ kind: "create", ...command });
    return new ByteReader(answer, "the id of a log").varint() as LogId;
  }

  async change(command: LogCommand): Promise<Uint8Array> {
    const { group, consumers } = this.#node;
    const bytes = encodeLogCommand(command);
    const answer = await executeCommand(group, { section: LOGS, bytes });
    if (command.kind === "delete") {
      consumers.queues.logChanged(command.id);
    }
    return answer;
  }

  describe(id: LogId) {
    const log = this.#node.group.logs.get(id);
    if (log === undefined) {
      throw new ProglogError("not_found", "The log was deleted meanwhile");
    }
    return this.#infoOf(log);
  }

  #infoOf(log: LogState) {
    return infoOf(log);
  }

  async list(request: Listing, call: ServerCall) {
    const { logs } = this.#node.group;
    const limit = Math.min(request.limit || PAGE_MAX, PAGE_MAX);
    if (request.order !== LogOrder.NAME) {
      const first = await this.#firstInOrder({ ...request, limit }, call);
      return { logs: first.map((log) => this.#infoOf(log)), nextPage: "" };
    }
    const found: ReturnType<typeof infoOf>[] = [];
    let labelCount = 0;
    for await (const name of this.#names(request, call)) {
      if (!this.#maySee(name, call)) continue;
      if (found.length === limit || labelCount >= PAGE_LABELS_MAX) {
        return { logs: found, nextPage: found.at(-1)?.name ?? "" };
      }
      const id = logs.findId(name);
      const log = id === undefined ? undefined : logs.get(id);
      if (log === undefined) continue;
      found.push(this.#infoOf(log));
      labelCount += log.labels.size;
    }
    return { logs: found, nextPage: "" };
  }

  /** The largest, or the last appended to, first; as many as a page has. */
  async #firstInOrder(
    { prefix, limit, order }: Listing,
    call: ServerCall,
  ): Promise<LogState[]> {
    const valueOf = order === LogOrder.SIZE
      ? ({ sizeBytes }: LogState) => sizeBytes
      : ({ appendedMs }: LogState) => appendedMs;
    const first: LogState[] = [];
    for await (const name of this.#names({ prefix, page: "" }, call)) {
      const log = this.#named(name);
      if (log === undefined) continue;
      const value = valueOf(log);
      const last = first.length < limit ? undefined : first.at(-1);
      if (last !== undefined && valueOf(last) >= value) continue;
      if (!this.#maySee(name, call)) continue;
      const at = first.findIndex((one) => valueOf(one) < value);
      first.splice(at === -1 ? first.length : at, 0, log);
      if (first.length > limit) first.pop();
    }
    let labelCount = 0;
    return first.filter(({ labels }) =>
      (labelCount += labels.size) <= PAGE_LABELS_MAX
    );
  }

  /** Sorted; there can be 100,000, and to ask the policy about each takes long. */
  async *#names(
    { prefix, page }: { readonly prefix: string; readonly page: string },
    call: ServerCall,
  ): AsyncGenerator<string, void, undefined> {
    const { logs } = this.#node.group;
    const { shifts } = this.#node.consumers;
    let count = 0;
    let after = page;
    for (let isWhole = false; !isWhole;) {
      isWhole = true;
      for (const name of logs.sortedNames({ prefix, after })) {
        yield name;
        after = name;
        count += 1;
        const rest = count > QUICK_COUNT ? shifts.yieldIfDue() : undefined;
        if (rest === undefined) continue;
        await rest;
        call.signal.throwIfAborted();
        // Names may have come and gone.
        isWhole = false;
        break;
      }
    }
  }

  async delete(request: DeleteLogRequest, call: ServerCall) {
    const { dryRun } = request;
    const log = this.findExpected(request, call);
    const view = logView(this.#node, log);
    const plan = planDeletion(view);
    const answer = {
      log: infoOf(view.log),
      plan: planReport(plan, { dryRun }),
    };
    if (dryRun) return answer;
    throwIfRejected(plan);
    await this.change({ kind: "delete", id: log.id });
    for (const cursor of view.cursors) {
      this.#node.consumers.leases.changed(cursor);
    }
    return answer;
  }
}

/** What streams of HTTP and copies write down: that one is closed, or how far it is. */
function isOfWriters({ settings, defaultBytes, defaultMs }: AlterLogRequest) {
  const { retentionBytes, retentionMs, labels = {} } = settings ?? {};
  const isMore = defaultBytes || defaultMs || retentionBytes !== undefined ||
    retentionMs !== undefined;
  return !isMore &&
    Object.keys(labels).every(isWriterLabel);
}

/** Throws `invalid_argument` if a change touches a reserved label. */
function checkLabels(log: LogState, { labels }: LogChange): void {
  for (const key of labels?.keys() ?? []) {
    if (!isReservedLabel(log, key)) continue;
    throw new ProglogError(
      "invalid_argument",
      `Cannot change the label "${key}": it is reserved for the feature level`,
      { details: { kind: "feature_label" } },
    );
  }
}

function infoOf(log: LogState) {
  return {
    ...log,
    lowestOffset: log.startOffset,
    settings: {
      retentionBytes: limitOut(log.retentionBytes),
      retentionMs: limitOut(log.retentionMs),
      labels: Object.fromEntries(visibleLabels(log)),
    },
  };
}

/** As in LogSettings: 0 is no limit. */
export function limitOut(limit: number | undefined): number | undefined {
  return limit === Infinity ? 0 : limit;
}

function limitIn(limit: bigint | undefined): number | undefined {
  if (limit === undefined) return undefined;
  return limit === 0n ? Infinity : Number(limit);
}

function changeOf(settings: LogSettings | undefined): LogChange {
  if (settings === undefined) return {};
  return {
    retentionBytes: limitIn(settings.retentionBytes),
    retentionMs: limitIn(settings.retentionMs),
    labels: new Map(Object.entries(settings.labels)),
  };
}
