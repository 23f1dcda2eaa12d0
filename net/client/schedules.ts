/** The types of schedules, with their validation and protobuf conversion. */
import type { RecordHeader } from "../../core/log/record/record.ts";
import {
  type Checks,
  flag,
  oneOf,
  optional,
  readOptions,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import {
  Schedule_Missed as WireMissed,
  type ScheduleInfo as WireScheduleInfo,
  type ScheduleSchema,
} from "../rpc/gen/proglog/v1/queues_pb.ts";
import type { MessageInitShape } from "../rpc/protobuf.ts";
import {
  JOB_CONTENT_CHECKS,
  type JobContent,
  toJobRecord,
} from "./new_jobs.ts";

/** A rule by which the leader adds a job for each occurrence. It has `cron` or `everyMs`. */
export interface Schedule<Data = unknown> extends JobContent<Data> {
  /** A cron expression with five fields, or six that begin with seconds. */
  readonly cron?: string | undefined;
  /** The IANA time zone of `cron`. Defaults to UTC. */
  readonly timeZone?: string | undefined;
  /** Milliseconds between occurrences, at least 1,000. */
  readonly everyMs?: WholeNumber | undefined;
  /**
   * The occurrences that run after an outage: the latest ("once", the default), none
   * ("skip"), or up to the latest 100 ("all").
   */
  readonly missed?: "once" | "skip" | "all" | undefined;
  /** Whether a job is added while the previous one is unfinished. Defaults to true. */
  readonly overlap?: boolean | undefined;
}

/** The result of declaring a schedule. */
export interface ScheduleChange {
  /** Whether the schedule is new or differs from the stored one. */
  readonly changed: boolean;
  /** The next occurrence in milliseconds since the Unix epoch, if there is one. */
  readonly nextMs: number | undefined;
}

/** A schedule, as reported by the leader. */
export interface ScheduleInfo
  extends Omit<Schedule, keyof JobContent>, Pick<ScheduleChange, "nextMs"> {
  /** The ID of the schedule. */
  readonly id: string;
  /** Milliseconds between occurrences, unless it has `cron`. */
  readonly everyMs: number | undefined;
  /** The first 256 bytes of the value of its jobs. */
  readonly value: Uint8Array | undefined;
  /** The first 256 bytes of the key of its jobs, if they have one. */
  readonly key?: Uint8Array;
  /** The small headers of its jobs that start with "__", as those that name a schema do. */
  readonly headers?: readonly RecordHeader[];
  /** The user that last declared it, if that is known. It runs with that user's access. */
  readonly author?: string;
  /** The time at which it last added a job, in milliseconds since the Unix epoch. */
  readonly lastMs: number | undefined;
  /** The ID of that job. */
  readonly lastJobId: string | undefined;
  /** The reason why the leader cannot add the next job, if there is one. */
  readonly error: string | undefined;
}

const WIRE_MISSED = {
  once: WireMissed.ONCE,
  skip: WireMissed.SKIP,
  all: WireMissed.ALL,
};
const MISSED = ["once", "skip", "all"] as const;

const SCHEDULE_CHECKS = {
  cron: optional(text),
  timeZone: optional(text),
  everyMs: optional(wholeNumber),
  missed: optional(oneOf(MISSED)),
  overlap: optional(flag),
  ...JOB_CONTENT_CHECKS,
} satisfies Checks<Schedule>;

/** Validates a schedule and converts it to protobuf. */
export function encodeSchedule(
  schedule: Schedule,
): MessageInitShape<typeof ScheduleSchema> {
  const checked = readOptions(schedule, SCHEDULE_CHECKS, {
    call: "schedule()",
  });
  const { headers = [], ...record } = toJobRecord(checked);
  const wireHeaders = headers.map(({ isNull = false, ...header }) => ({
    ...header,
    isNull,
  }));
  return {
    cron: checked.cron ?? "",
    timeZone: checked.timeZone ?? "",
    intervalMs: BigInt(checked.everyMs ?? 0),
    missed: WIRE_MISSED[checked.missed ?? "once"],
    skipOverlap: checked.overlap === false,
    record: { ...record, timestampMs: 0n, headers: wireHeaders },
  };
}

/** Converts a protobuf description of a schedule to a {@link ScheduleInfo}. */
export function decodeScheduleInfo(info: WireScheduleInfo): ScheduleInfo {
  const { id, schedule } = info;
  return {
    id,
    cron: schedule?.cron || undefined,
    timeZone: schedule?.timeZone || undefined,
    everyMs: Number(schedule?.intervalMs) || undefined,
    missed: MISSED.find((name) => WIRE_MISSED[name] === schedule?.missed) ??
      "once",
    overlap: !schedule?.skipOverlap,
    value: schedule?.record?.value,
    ...(schedule?.record?.key.length && { key: schedule.record.key }),
    ...(schedule?.record?.headers.length &&
      {
        headers: schedule.record.headers.map(({ name, value }) => ({
          name,
          value,
        })),
      }),
    ...(info.author !== "" && { author: info.author }),
    lastMs: Number(info.lastMs) || undefined,
    lastJobId: info.lastJobId || undefined,
    nextMs: Number(info.nextMs) || undefined,
    error: info.error || undefined,
  };
}
