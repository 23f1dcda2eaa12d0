/**
 * Measures the lag of all cursors and consumer groups for a scrape, and selects
 * those that get series. Counts are always current. Times are computed from records,
 * so a scrape refreshes only the worst cursors and a rotating share of the others.
 */
import type { CursorRef } from "../../../core/cluster/cursor_commands.ts";
import { isInternalCursor } from "../../../core/cluster/dead_letter_log.ts";
import type { Clock } from "../../../core/env.ts";
import {
  computeLag,
  countLag,
  type LagCounts,
  type LagInput,
  type LagTimes,
} from "../../service/consumers/cursor_lag.ts";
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

const NO_LAG: LagTimes = { ageMs: 0, timeToLossMs: undefined };

/** The state from which the lag is read. */
export interface ConsumerSources {
  readonly clock: Clock;
  readonly groups: Pick<GroupPart, "group" | "groupZero">;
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
  readonly nextOffset: number;
  /** The ID of the consumer group that owns the cursor, if there is one. */
  readonly groupId: string | undefined;
  readonly kind: "reader" | "queue" | "group";
  times: LagTimes | undefined;
}

/** The total counts and the worst times of a consumer group in one topic. */
export interface GroupLag extends Lag {
  readonly group: string;
  readonly topic: string;
}

/** The lags that have series, and the numbers of those that have none. */
export interface LagReport {
  readonly cursors: readonly CursorLag[];
  readonly omittedCursorCount: number;
  readonly groups: readonly GroupLag[];
  readonly omittedGroupCount: number;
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

  constructor(sources: ConsumerSources) {
    this.#sources = sources;
  }

  /** Measures the lag. The report is empty unless this node is the leader. */
  measure(): LagReport {
    const { groups } = this.#sources;
    this.#lastTimes.beginScrape();
    const replica = groups.groupZero?.isLeader ? groups.group : undefined;
    const all = replica === undefined ? [] : this.#countAll(replica);
    const kinds = [...Map.groupBy(all, ({ kind }) => kind).values()];
    const selectCursors = (): CursorLag[] =>
      kinds.flatMap((lags) =>
        selectWorst(lags, CURSORS_PER_KIND_MAX, SEVERITIES)
      );
    for (const lag of new Set([...selectCursors(), ...this.#rotate(all)])) {
      if (lag.records > 0) this.#refreshTimes(lag);
    }
    const cursors = selectCursors();
    const allGroups = replica === undefined ? [] : sumByGroup(replica, all);
    const selectedGroups = selectWorst(allGroups, GROUPS_MAX, SEVERITIES);
    return {
      cursors,
      omittedCursorCount: all.length - cursors.length,
      groups: selectedGroups,
      omittedGroupCount: allGroups.length - selectedGroups.length,
    };
  }

  /** Returns the lag of every cursor, with its last known times. */
  #countAll(replica: GroupReplica): CursorLag[] {
    const lags: CursorLag[] = [];
    for (const ref of replica.cursors.values()) {
      const input = this.#findInput(replica, ref);
      if (input === undefined || isInternalCursor(ref)) continue;
      const { records, bytes, lostRecords } = countLag(input);
      const group = replica.consumerGroups.findByCursorName(ref.name);
      const groupId = group?.offsets.has(ref.logId) ? group.id : undefined;
      lags.push({
        records,
        bytes,
        lostRecords,
        times: records === 0 ? NO_LAG : this.#lastTimes.peek(toKey(ref)),
        ref,
        log: input.state.name,
        nextOffset: ref.offset,
        groupId,
        kind: input.queue
          ? "queue"
          : groupId === undefined
          ? "reader"
          : "group",
      });
    }
    return lags;
  }

  /** Returns the next `ROTATION_STEP` cursors that lag. */
  #rotate(all: readonly CursorLag[]): readonly CursorLag[] {
    const lagging = all.filter(({ records }) => records > 0);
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
      const input = this.#findInput(this.#sources.groups.group, ref);
      return input && computeLag(input);
    });
  }

  /** Returns the current state of a cursor and its log, if both exist. */
  #findInput(
    { cursors, queues, logs, retention }: GroupReplica,
    ref: CursorRef,
  ): LagInput | undefined {
    const { clock, groups: { groupZero } } = this.#sources;
    const cursor = cursors.get(ref);
    const state = logs.get(ref.logId);
    const log = groupZero?.log(ref.logId);
    if (!cursor || !state || !log) return undefined;
    const queue = queues.get(ref);
    return { cursor, queue, state, log, retention, nowMs: clock.wallMs() };
  }
}

/** Returns the key under which the last known times of a cursor are kept. */
export function toKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}

/** Combines the cursors of each consumer group in each topic. */
function sumByGroup(
  { topics }: GroupReplica,
  lags: readonly CursorLag[],
): GroupLag[] {
  const sums = new Map<string, GroupLag>();
  for (const lag of lags) {
    if (lag.groupId === undefined) continue;
    const topic = topics.findByLog(lag.ref.logId)!.topic.name;
    const key = `${topic} ${lag.groupId}`;
    const sum = sums.get(key);
    sums.set(key, {
      group: lag.groupId,
      topic,
      records: lag.records + (sum?.records ?? 0),
      bytes: lag.bytes + (sum?.bytes ?? 0),
      lostRecords: lag.lostRecords + (sum?.lostRecords ?? 0),
      times: combineTimes(lag.times, sum?.times),
    });
  }
  return [...sums.values()];
}

/** Returns the higher age and the shorter time to loss. */
function combineTimes(
  a: LagTimes | undefined,
  b: LagTimes | undefined,
): LagTimes | undefined {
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
