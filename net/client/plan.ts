/**
 * The options and results of administrative calls. Each call returns a `Plan`,
 * which describes the effect that a change had, or would have in a dry run.
 */
import {
  type Checks,
  describeType,
  flag,
  invalidArgumentError,
  nonEmptyText,
  omittable,
  oneOf,
  optional,
  readOptions,
  text,
  uint32,
  whenPresent,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import {
  type AffectedCursor as WireCursor,
  type Plan as WirePlan,
  PlanSchema,
  type VoterSet,
} from "../rpc/gen/proglog/v1/plan_pb.ts";
import { create } from "../rpc/protobuf.ts";
import { type LeaderCall } from "./unary.ts";
import { type LogSelector, resolveLog, SELECTOR_CHECKS } from "./selectors.ts";
import {
  type ChangeMode,
  checkChangeMode,
  type Confirmable,
  toConfirmable,
  toModeFields,
} from "./plan_scope.ts";

/**
 * Whether to apply a change ("do") or only to report its effect ("dry_run").
 */
export type Mode = "do" | "dry_run";

/** Validates an optional {@link Mode}. */
export const checkMode = omittable(oneOf<Mode>(["do", "dry_run"]));

/**
 * Reports whether a mode is "dry_run". Throws `invalid_argument` for an unknown
 * mode, because guessing could delete data.
 */
export function isDryRun(value: Mode | undefined): boolean {
  return checkMode(value, "mode") === "dry_run";
}

/**
 * The effect of a change on records, cursors and voters, or the reason why it
 * would be rejected.
 */
export interface Plan extends Confirmable {
  /** A description of the change, such as "remove node log3". */
  readonly change: string;
  /** Whether the change was applied. It is false after a dry run. */
  readonly done: boolean;
  /**
   * The reason why the change would be rejected, if a dry run found one.
   * Without a dry run, a rejection is thrown as an error.
   */
  readonly refusal: PlanRefusal | undefined;
  /**
   * The voters before and after the change; undefined if it does not affect
   * them.
   */
  readonly voters:
    | { readonly before: VoterSet; readonly after: VoterSet }
    | undefined;
  /** The number of records that the change deletes. */
  readonly records: number;
  /** Approximate size on disk of the deleted records, in bytes. */
  readonly bytes: number;
  /**
   * The cursors that the change moves or deletes, limited to the first 100 by
   * name.
   */
  readonly cursors: readonly AffectedCursor[];
  /** The total number of affected cursors. */
  readonly cursorCount: number;
  /** Additional notes for the operator, such as that the node is the leader. */
  readonly remarks: readonly string[];
  /** Present if a change of settings found all of them at the requested values already. */
  readonly isUnchanged?: true;
}

/** The reason why a change would be rejected. */
export interface PlanRefusal {
  /** The reason, such as "it is alive". */
  readonly why: string;
  /** A suggested remedy, such as "stop it first"; empty if there is none. */
  readonly wayOut: string;
  /** Whether forcing the change overrides the rejection. */
  readonly canBeForced: boolean;
}

/** A cursor that a change moves or deletes. */
export interface AffectedCursor {
  /** The name of the log. */
  readonly log: string;
  /** The name of the cursor. */
  readonly cursor: string;
  /**
   * The client ID of the subscriber that holds the lease; undefined if there is
   * none.
   */
  readonly holder: string | undefined;
  /** The committed offset before the change. */
  readonly fromOffset: number;
  /**
   * The committed offset after the change. For a deleted cursor it is the end
   * of the log.
   */
  readonly toOffset: number;
  /** The number of records that the consumer will miss. */
  readonly skipped: number;
  /** The number of records that the consumer will read again. */
  readonly repeated: number;
}

/** The options of `ProglogClient.removeNode`. */
export interface RemoveNodeOptions {
  /** The name or ID of the node to remove. */
  readonly node: string;
  /** "do", which is the default, "dry_run", or the result of a dry run to apply. */
  readonly mode?: ChangeMode;
  /**
   * The policy for a node that is still alive: "refused", the default, rejects
   * the request, and "removed" forces the removal.
   */
  readonly living?: "refused" | "removed";
}

/** Validators for the fields of {@link RemoveNodeOptions}. */
export const REMOVE_NODE_CHECKS = {
  node: text,
  mode: checkChangeMode,
  living: optional(oneOf(["refused", "removed"])),
} satisfies Checks<RemoveNodeOptions>;

/** The options of `ProglogClient.trim`. It needs `log` or `topic`. */
export interface TrimOptions extends LogSelector {
  /**
   * Records below this offset, or appended before this time, are deleted. "latest"
   * deletes all records that no open transaction withholds.
   */
  readonly before: WholeNumber | Date;
  /**
   * The ID that the log must have. Otherwise the call throws `not_found`, because the
   * name now belongs to another log.
   */
  readonly expectLogId?: WholeNumber;
  /** "do", which is the default, "dry_run", or the result of a dry run to apply. */
  readonly mode?: ChangeMode;
}

const TRIM_CHECKS = {
  ...SELECTOR_CHECKS,
  before: (value: unknown, name: string): number | Date | "latest" =>
    value === "latest" ? value : checkOffsetOrDate(value, name),
  expectLogId: whenPresent("expectLogId", uint32),
  mode: checkChangeMode,
} satisfies Checks<TrimOptions>;

/**
 * Validates the options of `trim` and returns its request. Throws
 * `invalid_argument`.
 */
export async function toTrimRequest(
  options: TrimOptions,
  logs: {
    describe(
      log: string,
    ): Promise<{ stableOffset?: number; nextOffset: number }>;
  },
  callLeader: LeaderCall,
) {
  const checked = readOptions(options, TRIM_CHECKS, {
    call: "trim()",
    name: "trimming",
  });
  const { mode, expectLogId = 0 } = checked;
  nonEmptyText(checked.log ?? checked.topic, "log");
  const log = await resolveLog(callLeader, checked, {
    call: "trim()",
    topicCall: "client.topic(name).trim()",
  });
  let { before } = checked;
  if (before === "latest") {
    const { stableOffset, nextOffset } = await logs.describe(log);
    before = stableOffset ?? nextOffset;
  }
  return {
    log,
    expectLogId,
    ...toModeFields(mode),
    ...(typeof before === "number"
      ? { beforeOffset: BigInt(before) }
      : { beforeTimeMs: BigInt(before.getTime()) }),
  };
}

/**
 * Validates an offset or a date. It avoids `instanceof`, so that a Date from
 * another realm is not mistaken for an offset.
 */
export function checkOffsetOrDate(value: unknown, name: string): number | Date {
  const expected = "an offset or a Date since 1970";
  if (Object.prototype.toString.call(value) === "[object Date]") {
    const date = new Date(Number(value));
    if (date.getTime() >= 0) return date;
    throw invalidArgumentError(name, { actual: `${date}`, expected });
  }
  if (typeof value !== "object" && value !== undefined) {
    return wholeNumber(value, name);
  }
  throw invalidArgumentError(name, { actual: describeType(value), expected });
}

/** The result of `ProglogClient.trim`. */
export interface TrimResult {
  /** The offset of the oldest record after the trim. */
  readonly lowestOffset: number;
  /** The "host:port" address of the responding agent. */
  readonly address?: string;
  /**
   * Disk space freed on the responding agent, in bytes. Only whole segments are
   * freed.
   */
  readonly removedBytes: number;
  /**
   * The records and cursors that the trim affects, as reported by the leader.
   */
  readonly plan: Plan;
}

/** The options of `ProglogClient.drain`. */
export interface DrainOptions {
  /**
   * Whether to end the drain and return the agent to service. Defaults to
   * false.
   */
  readonly end?: boolean;
  /** Whether to apply or only preview the change. Defaults to "do". */
  readonly mode?: Mode;
}

/** Validators for the fields of {@link DrainOptions}. */
export const DRAIN_CHECKS = {
  end: optional(flag),
  mode: checkMode,
} satisfies Checks<DrainOptions>;

/** The result of `ProglogClient.drain`. */
export interface DrainResult {
  /** The name of the responding agent. */
  readonly nodeName: string;
  /**
   * Whether the agent is still the leader because no other node could take
   * over. If so, stopping it interrupts service.
   */
  readonly leadsStill: boolean;
  /** The effect that stopping the agent would have. */
  readonly plan: Plan;
}

/** Converts a protobuf plan. An absent message is an empty plan. */
export function fromWirePlan(plan: WirePlan = create(PlanSchema)): Plan {
  const { change, done, refusal, wayOut, canBeForced } = plan;
  const { before, after, cursorCount, remarks } = plan;
  return {
    change,
    done,
    refusal: refusal === "" ? undefined : { why: refusal, wayOut, canBeForced },
    voters: before === undefined || after === undefined
      ? undefined
      : { before, after },
    records: Number(plan.records),
    bytes: Number(plan.bytes),
    cursors: plan.cursors.map(toAffectedCursor),
    cursorCount,
    remarks,
    ...plan.isUnchanged && { isUnchanged: true },
    ...toConfirmable(plan.scope),
  };
}

function toAffectedCursor(cursor: WireCursor): AffectedCursor {
  return {
    log: cursor.log,
    cursor: cursor.name,
    holder: cursor.holder || undefined,
    fromOffset: Number(cursor.fromOffset),
    toOffset: Number(cursor.toOffset),
    skipped: Number(cursor.skipped),
    repeated: Number(cursor.repeatedRecords),
  };
}
