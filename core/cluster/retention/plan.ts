/**
 * Defines plans. A plan describes the effect of a destructive change before it
 * is made: how the voters change, which records are deleted and which cursors
 * move, or why the change is rejected. removal.ts and plan_records.ts create
 * plans, and every destructive API call returns one.
 */
import { ProglogError } from "../../errors.ts";
import type { VoterSet } from "../voter_set.ts";

/** The predicted effect of a change. */
export interface Plan {
  /** Description of the change, such as "remove node log3". */
  readonly change: string;
  /** Whether a change of settings finds all of them at the requested values already. */
  readonly isUnchanged?: boolean;
  /** Why the change is not allowed, or undefined if it is. */
  readonly rejection?: PlanRejection | undefined;
  /** The voters before and after, if the change affects them. */
  readonly voters?: { readonly before: VoterSet; readonly after: VoterSet };
  /** Number of records that the change deletes. */
  readonly records: number;
  /** Approximate size of those records on disk. */
  readonly bytes: number;
  /** Number of open jobs that the change deletes from queues that remain, without `storedJobs`. */
  readonly jobs?: number;
  /** The open jobs that the change deletes from the stores of those queues. */
  readonly storedJobs?: {
    readonly count: number;
    /** Whether `count` is only an upper bound. */
    readonly isBound: boolean;
    /** The parts of `count`, by log ID and queue name. */
    readonly countsByLog: ReadonlyMap<number, ReadonlyMap<string, number>>;
  };
  /** Upper bound of the unresolved dead jobs that the change deletes. */
  readonly letters?: number;
  /**
   * The cursors that are moved or deleted, sorted by name. The list may be
   * truncated.
   */
  readonly cursors: readonly AffectedCursor[];
  /** Total number of affected cursors. */
  readonly cursorCount: number;
  /** The totals of the cursors that `cursors` omits, if there are any. */
  readonly unlisted?: Pick<AffectedCursor, "skipped" | "repeated">;
  /** The objects that the change acts on. A plan that has them can be confirmed (plan_scope.ts). */
  readonly targets?: PlanTargets;
  /** Whether the change also covers the records that arrive until it is made. */
  readonly isOpenEnded?: boolean;
  /** Informational notes for the operator, such as "log3 is alive". */
  readonly remarks: readonly string[];
}

/** The logs, nodes and groups that a change acts on. */
export interface PlanTargets {
  readonly logs?: readonly PlannedLog[];
  /** The IDs of the nodes. */
  readonly nodes?: readonly string[];
  /** The names of the groups. */
  readonly groups?: readonly string[];
}

/** A log that a change acts on. */
export interface PlannedLog {
  /** The ID of the log. */
  readonly id: number;
  /** The offset up to which a trim, a reset or a change of jobs reaches; otherwise 0. */
  readonly offset: number;
}

/** Marks the plan of a deletion or of new limits, which has no end offset in its logs. */
export function asOpenEnded(plan: Plan, logIds: readonly number[]): Plan {
  const logs = logIds.map((id) => ({ id, offset: 0 }));
  return { ...plan, targets: { logs }, isOpenEnded: true };
}

/**
 * The machine-readable reason for rejecting a change. "would_cost_quorum" means
 * that the remaining voters would have no quorum, "is_alive" that the node is
 * still running, and "is_default" that the log is the default log.
 */
export type RejectionReason =
  | "no_quorum"
  | "last_voter"
  | "would_cost_quorum"
  | "is_alive"
  | "change_pending"
  | "is_default"
  | "has_members"
  | "has_pending_offsets"
  | "has_leader"
  | "not_voter"
  | "not_blocked"
  | "expiry_in_past";

/** Explains why a change is rejected. */
export interface PlanRejection {
  readonly reason: RejectionReason;
  /** A human-readable reason, such as "it is alive". */
  readonly explanation: string;
  /**
   * A suggested action for the operator, such as "stop it first". May be empty.
   */
  readonly remedy: string;
}

/** The effect of a change on one cursor. */
export interface AffectedCursor {
  readonly log: string;
  readonly name: string;
  /** Name of the lease holder, or empty if the cursor is not leased. */
  readonly holder: string;
  readonly fromOffset: number;
  readonly toOffset: number;
  /** Number of records that the consumer will never read. */
  readonly skipped: number;
  /** Number of records that the consumer will read again. */
  readonly repeated: number;
}

/** The fields of a plan that affects no records and no cursors. */
export const NO_EFFECT = {
  records: 0,
  bytes: 0,
  cursors: [],
  cursorCount: 0,
  remarks: [],
} as const satisfies Omit<Plan, "change">;

/**
 * Returns the error message of a rejected plan, or undefined if the plan is
 * allowed.
 */
export function formatRejection(
  { change, rejection }: Plan,
): string | undefined {
  if (rejection === undefined) return undefined;
  const { explanation, remedy } = rejection;
  return `Cannot ${change}: ${explanation}${
    remedy === "" ? "" : `; ${remedy}`
  }`;
}

/** Reports whether the force option overrides the plan's rejection. */
export function canBeForced({ rejection }: Plan): boolean {
  return rejection?.reason === "is_alive";
}

/** Throws `invalid_argument` if the plan is rejected. */
export function throwIfRejected(plan: Plan): void {
  const message = formatRejection(plan);
  if (message !== undefined) {
    throw new ProglogError("invalid_argument", message);
  }
}

/** The remark of a trim of a topic that deletes nothing. */
export const NO_RECORDS_REMARK = "no records are deleted";

/** The remark of a trim that leaves the results of the deleted jobs. */
export const RESULTS_REMAIN_REMARK =
  "the results and errors of deleted jobs remain until they expire, unless `proglog topics trim --erase-results` erases them";
