/**
 * Measures the lag of all cursors and consumer groups for a scrape, and selects
 * those that get series. Times are computed from records, so a survey refreshes them
 * only for the worst cursors and a rotating share of the others.
 */
import type { CursorRef } from "../../../core/cluster/cursors/cursor_commands.ts";
import type { StoredGroup } from "../../../core/cluster/groups/consumer_group_types.ts";
import { isInternalCursor } from "../../../core/cluster/queues/dead_letter_log.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  CONSUMER_PROTOCOL,
  findSubscribedTopics,
} from "../../../core/kafka/consumer_protocol.ts";
import {
  collectInSteps,
  filterInSteps,
  groupInSteps,
  type Steps,
} from "../../../core/timing/steps.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import {
  findCommittedOffset,
  findUncommittedInput,
} from "../../service/groups/uncommitted_lag.ts";
import {
  computeLag,
  countLag,
  type LagCounts,
  type LagInput,
  type LagTimes,
} from "../../service/cursors/cursor_lag.ts";
import { listAssignments } from "../../service/kafka/consumer_groups/group_filter.ts";
import type { GroupReplica } from "../../service/replica.ts";
import type { GroupPart } from "../group_part.ts";
import { LastKnown } from "./last_known.ts";
import { selectWorst, type Severity } from "./worst_cases.ts";

/**
 * Maximum number of cursors of each kind that have series. Each kind has its own
 * alerts, so that one kind must not displace another.
 */
const CURSORS_PER_KIND_MAX = 200;
/** Maximum number of pairs of a consumer group and a topic that have series. */
const GROUPS_MAX = 1_000;
/** The number of lagging cursors whose times a scrape refreshes in rotation. */
const ROTATION_STEP = 500;
/** Maximum number of cursors with which a scrape waits for its own survey. */
const AWAITED_CURSORS_MAX = 2_000;
/** Maximum time for which a scrape waits for a survey. */
const WAIT_MAX_MS = 1_000;
/** The cursor name that stands for a missing commit. No real cursor has it. */
const UNCOMMITTED = "";

/** The report of a node that has completed no survey. */
export const EMPTY_REPORT: LagReport = {
  cursors: [],
  omittedCursorCount: 0,
  groups: [],
  omittedGroupCount: 0,
  unmeasuredCount: undefined,
};
const NO_LAG: LagTimes = { ageMs: 0, timeToLossMs: undefined };

/** The state from which the lag is read. */
export interface ConsumerSources {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly groups: Pick<GroupPart, "serviceReplica" | "replica">;
}

/** The lag of a cursor or a consumer group. */
export interface Lag extends LagCounts {
  /** The time-based lag, or undefined until its records have been read. */
  readonly times: LagTimes | undefined;
}

/** The lag of one cursor. */
export interface CursorLag extends Lag {
  readonly ref: CursorRef;
  readonly log: string;
  readonly topic: string;
  readonly nextOffset: number;
  /** The ID of the consumer group whose committed offset the cursor holds, if there is one. */
  readonly groupId: string | undefined;
  readonly kind: "reader" | "queue" | "group";
  times: LagTimes | undefined;
}

/** The total counts and the worst times of a consumer group in one topic. */
export interface GroupLag extends Lag {
  readonly group: string;
  readonly topic: string;
  /** The number of partitions that have records but no committed offset. */
  readonly uncommittedCount: number;
  /** The number of records in those partitions. `records` includes them. */
  readonly uncommittedRecords: number;
}

/** The lags that have series, and the numbers of those that have none. */
export interface LagReport {
  readonly cursors: readonly CursorLag[];
  readonly omittedCursorCount: number;
  readonly groups: readonly GroupLag[];
  readonly omittedGroupCount: number;
  /** The number of lagging positions with unknown times; undefined without a survey. */
  readonly unmeasuredCount: number | undefined;
}

const SEVERITIES: readonly Severity<Lag>[] = [
  ({ times }) => 1 / (1 + (times?.timeToLossMs ?? Infinity)),
  ({ times }) => times?.ageMs ?? 0,
  ({ records }) => records,
  ({ lostRecords }) => lostRecords,
];

/** The lag of all cursors, across scrapes. */
export class LagSurvey {
  readonly #sources: ConsumerSources;
  readonly #lastTimes = new LastKnown<LagTimes>();
  /** The index among the lagging cursors at which the rotation continues. */
  #rotationIndex = 0;
  /** The result of the latest complete survey in this node's time as the leader. */
  #report = EMPTY_REPORT;
  #running: Promise<void> | undefined;

  constructor(sources: ConsumerSources) {
    this.#sources = sources;
  }

  /**
   * Starts a survey, and resolves to the latest report. A long survey continues in
   * the background, and the report is that of the previous one. The report is empty
   * unless this node is the leader.
   */
  async measure(slicer: TimeSlicer): Promise<LagReport> {
    const { groups, scheduler } = this.#sources;
    if (!groups.replica?.isLeader) return this.#report = EMPTY_REPORT;
    this.#running ??= slicer.run(this.#update()).finally(() =>
      this.#running = undefined
    );
    if (groups.serviceReplica.cursors.size > AWAITED_CURSORS_MAX) {
      return this.#report;
    }
    const timeout = Promise.withResolvers<void>();
    const cancelTimer = scheduler.after(WAIT_MAX_MS, timeout.resolve);
    await Promise.race([this.#running, timeout.promise]).finally(cancelTimer);
    return this.#report;
  }

  /** Replaces the report. It abandons the survey if this node stops or loses leadership. */
  *#update(): Steps {
    const { replica } = this.#sources.groups;
    const survey = this.#survey();
    while (replica?.isLeader && !replica.isEnded) {
      const step = survey.next();
      if (step.done) {
        this.#report = step.value;
        return;
      }
      yield;
    }
    this.#report = EMPTY_REPORT;
  }

  /** Measures all cursors. */
  *#survey(): Steps<LagReport> {
    const replica = this.#sources.groups.serviceReplica;
    this.#lastTimes.beginScrape();
    const all = yield* collectInSteps(
      [...replica.cursors.values()],
      (ref) => this.#count(replica, ref),
    );
    const uncommitted = yield* this.#countUncommitted(replica);
    const lagging = yield* filterInSteps(
      all.concat([...uncommitted.values()]),
      ({ records }) => records > 0,
    );
    const candidates = yield* selectCursors(all);
    const refreshed = new Set([...candidates, ...this.#rotate(lagging)]);
    for (const lag of refreshed) {
      if (lag.records > 0) this.#refreshTimes(lag);
      yield;
    }
    const cursors = yield* selectCursors(
      [...refreshed].filter(({ ref }) => ref.name !== UNCOMMITTED),
    );
    const sums = yield* sumGroups(replica, all, uncommitted);
    const groups = yield* selectWorst(
      [...sums.values()],
      GROUPS_MAX,
      SEVERITIES,
    );
    const unmeasured = yield* filterInSteps(lagging, ({ times }) => !times);
    return {
      cursors,
      omittedCursorCount: all.length - cursors.length,
      groups,
      omittedGroupCount: sums.size - groups.length,
      unmeasuredCount: unmeasured.length,
    };
  }

  /** Returns the worst-case lag of each log in which some group has no committed offset. */
  *#countUncommitted(replica: GroupReplica): Steps<Map<LogId, CursorLag>> {
    const lags = new Map<LogId, CursorLag>();
    yield* visitUncommitted(replica, (logId) => {
      if (lags.has(logId)) return;
      const lag = this.#count(replica, { logId, name: UNCOMMITTED });
      if (lag !== undefined) lags.set(logId, lag);
    });
    return lags;
  }

  /** Returns the lag of a cursor with its last known times, if it has metrics. */
  #count(replica: GroupReplica, ref: CursorRef): CursorLag | undefined {
    const input = this.#findInput(replica, ref);
    if (input === undefined || isInternalCursor(ref)) return undefined;
    const { records, bytes, lostRecords } = countLag(input);
    const group = replica.consumerGroups.findByCursorName(ref.name);
    const isCommitted = group !== undefined &&
      findCommittedOffset(replica, group.id, ref.logId) !== undefined;
    const isOwned = group?.offsets.has(ref.logId);
    return {
      records,
      bytes,
      lostRecords,
      times: records === 0 ? NO_LAG : this.#lastTimes.peek(toKey(ref)),
      ref,
      log: input.state.name,
      topic: replica.topics.findByLog(ref.logId)!.topic.name,
      nextOffset: input.cursor.offset,
      groupId: isCommitted ? group.id : undefined,
      kind: input.queue ? "queue" : isOwned ? "group" : "reader",
    };
  }

  /** Returns the next `ROTATION_STEP` cursors that lag. */
  #rotate(lagging: readonly CursorLag[]): readonly CursorLag[] {
    if (lagging.length <= ROTATION_STEP) return lagging;
    const start = this.#rotationIndex < lagging.length
      ? this.#rotationIndex
      : 0;
    this.#rotationIndex = start + ROTATION_STEP;
    return lagging.slice(start, this.#rotationIndex);
  }

  #refreshTimes(lag: CursorLag): void {
    const { ref } = lag;
    lag.times = this.#lastTimes.get(toKey(ref), () => {
      const input = this.#findInput(this.#sources.groups.serviceReplica, ref);
      return input && computeLag(input);
    });
  }

  /** Returns the current state of a cursor and its log, if both exist. */
  #findInput(
    replica: GroupReplica,
    ref: CursorRef,
  ): LagInput | undefined {
    const { clock, groups } = this.#sources;
    if (ref.name === UNCOMMITTED) {
      return findUncommittedInput(replica, ref.logId, clock.wallMs());
    }
    const { cursors, queues, logs } = replica;
    const cursor = cursors.get(ref);
    const state = logs.get(ref.logId);
    const log = groups.replica?.log(ref.logId);
    if (!cursor || !state || !log) return undefined;
    const queue = queues.get(ref);
    return { cursor, queue, state, log, replica, nowMs: clock.wallMs() };
  }
}

/** Returns the key under which the last known times of a cursor are kept. */
export function toKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}

/** Returns the worst cursors of each kind. */
function* selectCursors(lags: readonly CursorLag[]): Steps<CursorLag[]> {
  const byKind = yield* groupInSteps(lags, ({ kind }) => kind);
  const selected: CursorLag[] = [];
  for (const sameKind of byKind.values()) {
    selected.push(
      ...yield* selectWorst(sameKind, CURSORS_PER_KIND_MAX, SEVERITIES),
    );
  }
  return selected;
}

/** Returns the lag of each pair of a group and a topic. */
function* sumGroups(
  replica: GroupReplica,
  cursors: readonly CursorLag[],
  uncommitted: ReadonlyMap<LogId, CursorLag>,
): Steps<Map<string, GroupLag>> {
  const sums = new Map<string, GroupLag>();
  for (const lag of cursors) {
    if (lag.groupId !== undefined) addToGroup(sums, lag.groupId, lag);
    yield;
  }
  if (uncommitted.size === 0) return sums;
  yield* visitUncommitted(replica, (logId, group) => {
    const lag = uncommitted.get(logId);
    if (lag !== undefined) addToGroup(sums, group, lag);
  });
  return sums;
}

/** Adds the lag in one partition to the sum for a group and the partition's topic. */
function addToGroup(
  sums: Map<string, GroupLag>,
  group: string,
  lag: CursorLag,
): void {
  const { topic } = lag;
  const key = `${topic} ${group}`;
  const sum = sums.get(key);
  const uncommitted = lag.ref.name === UNCOMMITTED ? lag.records : 0;
  sums.set(key, {
    group,
    topic,
    records: lag.records + (sum?.records ?? 0),
    bytes: lag.bytes + (sum?.bytes ?? 0),
    lostRecords: lag.lostRecords + (sum?.lostRecords ?? 0),
    uncommittedCount: Number(uncommitted > 0) + (sum?.uncommittedCount ?? 0),
    uncommittedRecords: uncommitted + (sum?.uncommittedRecords ?? 0),
    times: sum === undefined ? lag.times : combineTimes(lag.times, sum.times),
  });
}

/**
 * Returns the higher age and the shorter time to loss. A partition without lag does
 * not make unknown times known.
 */
function combineTimes(
  a: LagTimes | undefined,
  b: LagTimes | undefined,
): LagTimes | undefined {
  if (a === NO_LAG) return b;
  if (b === NO_LAG) return a;
  if (a === undefined || b === undefined) return a ?? b;
  const soonestMs = Math.min(
    a.timeToLossMs ?? Infinity,
    b.timeToLossMs ?? Infinity,
  );
  return {
    ageMs: Math.max(a.ageMs, b.ageMs),
    timeToLossMs: soonestMs === Infinity ? undefined : soonestMs,
  };
}

/** The number of partitions that are visited in one step. */
const PARTITIONS_PER_STEP = 32;

/** Visits the partitions without a committed offset in the topics of every group. */
function* visitUncommitted(
  replica: GroupReplica,
  visit: (logId: LogId, groupId: string) => void,
): Steps {
  let count = 0;
  for (const group of [...replica.consumerGroups.values()]) {
    const visited = new Set<string>();
    yield;
    for (const topic of scanTopics(replica, group)) {
      yield;
      if (topic === undefined || visited.has(topic.name)) continue;
      visited.add(topic.name);
      for (const logId of topic.logIds) {
        if (findCommittedOffset(replica, group.id, logId) === undefined) {
          visit(logId, group.id);
        }
        if (++count % PARTITIONS_PER_STEP === 0) yield;
      }
    }
  }
}

/** Yields the topic of each offset, subscription and assignment of a group. */
function* scanTopics(
  { topics }: GroupReplica,
  { offsets, generation }: StoredGroup,
): Generator<Topic | undefined> {
  for (const logId of offsets.keys()) yield topics.findByLog(logId)?.topic;
  if (generation?.protocolType !== CONSUMER_PROTOCOL) return;
  for (const name of findSubscribedTopics(generation.members) ?? []) {
    yield topics.find(name);
  }
  for (const { topic } of listAssignments(generation).flat()) {
    yield topics.find(topic);
  }
}
