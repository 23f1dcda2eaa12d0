/**
 * Caches what the requests for records resolve before they run: the caller's
 * permission, the logs behind a name, and the settings of their topic. All connections
 * and protocols share one plan, so its size does not depend on their number.
 *
 * Invariants:
 * 1. Every lookup first discards the plan if `generation` has changed. The replicated
 *    state and the guard raise that counter themselves when they change.
 * 2. Every lookup checks what time can change: the caller's credential, and the expiry
 *    of the log. Leadership, fencing, quotas and the settings of a log are not part of
 *    the plan.
 * 3. Only permitted actions on existing logs are cached, up to `ENTRIES_MAX`, so a new
 *    log invalidates nothing.
 *
 * A result is valid until the caller next waits.
 */
import type { Action } from "../../core/actions.ts";
import type { TopicSettings } from "../../core/cluster/topics/topic_settings.ts";
import type { LogId } from "../../core/ids.ts";
import { isLogName } from "../../core/names.ts";
import { checkCredential, type Guard } from "./access/guard.ts";
import { isLogExpired } from "./logs/live_logs.ts";
import type { GroupReplica, ServedLog } from "./replica.ts";
import { getTopicEpoch } from "./topics/topic_epochs.ts";
import type { Caller } from "./types.ts";

/**
 * Maximum number of cached names, partitions and permissions. Any others are resolved
 * for each request.
 */
export const ENTRIES_MAX = 32_768;

/** A log that exists, with the settings and the epoch of its topic. */
export interface Partition {
  readonly logId: LogId;
  readonly log: ServedLog;
  readonly settings: TopicSettings;
  readonly epoch: number;
}

/** The log that has a name, which is partition 0 if the name is that of a topic. */
export interface PlannedLog extends Partition {
  readonly name: string;
  /** Maximum size of a record. See `RaftGroup.getRecordBytesMax`. */
  readonly recordBytesMax: number;
}

/** The parts of a `RaftGroup` from which a plan is derived. */
export interface PlanHost {
  readonly replica: GroupReplica;
  readonly guard: Guard;
  readonly log: (name: string) => ServedLog | undefined;
  getRecordBytesMax(logId: LogId): number;
}

interface Target extends PlannedLog {
  /** The logs of the topic of this name. Undefined if the log is a later partition. */
  readonly logIds: readonly LogId[] | undefined;
  /** The actions that each subject is known to be permitted. */
  readonly permissions: Map<string | undefined, readonly Action[]>;
  readonly partitions: Partition[];
}

/** The plan of one Raft group. Its lookups throw like `Guard.authorize`. */
export class RequestPlan {
  readonly host: PlanHost;
  readonly #targets = new Map<string, Target>();
  #plannedGeneration: number | undefined;
  /** The number of cached names, partitions and permissions. */
  #size = 0;

  constructor(host: PlanHost) {
    this.host = host;
  }

  /** A counter that increases whenever a permission, a name or a topic may have changed. */
  get generation(): number {
    return this.host.guard.generation + this.host.replica.catalogGeneration;
  }

  /**
   * Authorizes an action, and returns the log. Returns undefined if the log is missing
   * or has expired, and without authorizing if the name is invalid.
   */
  findLog(
    caller: Caller,
    name: string,
    action: Action,
  ): PlannedLog | undefined {
    return this.#find(caller, name, action);
  }

  /** Like `findLog`, for the first log of a topic. */
  findTopic(
    caller: Caller,
    name: string,
    action: Action,
  ): PlannedLog | undefined {
    const target = this.#find(caller, name, action);
    return target?.logIds && target;
  }

  /** Returns a partition of a result of `findTopic`, or undefined if it has no such index. */
  findPartition(topic: PlannedLog, index: number): Partition | undefined {
    const { logIds, partitions, settings, epoch } = topic as Target;
    const logId = logIds![index];
    if (logId === undefined || partitions[index]) return partitions[index];
    const log = this.host.replica.logById(logId);
    const partition = { logId, log, settings, epoch };
    if (this.#tryGrow()) partitions[index] = partition;
    return partition;
  }

  #find(caller: Caller, name: string, action: Action): Target | undefined {
    const { generation } = this;
    if (generation !== this.#plannedGeneration) {
      this.#plannedGeneration = generation;
      this.#targets.clear();
      this.#size = 0;
    }
    let target = this.#targets.get(name);
    const permitted = target?.permissions.get(caller.subject);
    if (permitted?.includes(action)) checkCredential(caller);
    else {
      if (!isLogName(name)) return undefined;
      this.host.guard.authorize(caller, name, action);
      target ??= this.#planTarget(name);
      if (target !== undefined && this.#tryGrow()) {
        target.permissions.set(caller.subject, [...permitted ?? [], action]);
      }
    }
    const isExpired = target !== undefined &&
      isLogExpired(this.host.replica, target.logId);
    return isExpired ? undefined : target;
  }

  #planTarget(name: string): Target | undefined {
    const { replica } = this.host;
    const logId = replica.logs.findId(name);
    if (logId === undefined) return undefined;
    const { topic, partition } = replica.topics.findByLog(logId)!;
    const target: Target = {
      logId,
      log: this.host.log(name)!,
      settings: topic.settings,
      epoch: getTopicEpoch(replica, logId),
      // The name of the request may retain the text that it was cut from.
      name: partition === 0 ? topic.name : replica.logs.name(logId)!,
      recordBytesMax: this.host.getRecordBytesMax(logId),
      logIds: partition === 0 ? topic.logIds : undefined,
      permissions: new Map(),
      partitions: [],
    };
    if (this.#tryGrow()) this.#targets.set(target.name, target);
    return target;
  }

  /** Counts a new entry. Returns false if the plan is full. */
  #tryGrow(): boolean {
    if (this.#size === ENTRIES_MAX) return false;
    this.#size += 1;
    return true;
  }
}
