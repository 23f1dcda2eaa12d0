/** What a change does, as the servers say it before or after. Part of ProglogClient. */
import {
  type Checks,
  describeType,
  flag,
  invalidArgumentError,
  oneOf,
  optional,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";
import {
  type AffectedCursor as WireCursor,
  type Plan as WirePlan,
  PlanSchema,
  type VoterSet,
} from "../rpc/gen/proglog/v1/plan_pb.ts";
import { create } from "../rpc/protobuf.ts";

/** Whether it is done, or only said what it would do. */
export type Mode = "do" | "dry_run";

const mode = optional(oneOf<Mode>(["do", "dry_run"]));

/** Throws `invalid_argument` for what is no mode: it could mean either. */
export function isDryRun(value: Mode | undefined): boolean {
  return mode(value, "mode") === "dry_run";
}

/** What a change deletes, which readers it moves, or why it is refused. */
export interface Plan {
  /** In words, such as "remove node log3". */
  readonly change: string;
  /** False after a dry run. */
  readonly done: boolean;
  /** Why it would be refused; only after a dry run, otherwise it is the error. */
  readonly refusal: PlanRefusal | undefined;
  /** Where it concerns who votes. */
  readonly voters:
    | { readonly before: VoterSet; readonly after: VoterSet }
    | undefined;
  /** Records that can be read no more. */
  readonly records: number;
  /** About what these take on a disk. */
  readonly bytes: number;
  /** Readers that move or go: the first 100 by name. */
  readonly cursors: readonly AffectedCursor[];
  /** How many there are. */
  readonly cursorCount: number;
  /** What else to know before it is done. */
  readonly remarks: readonly string[];
}

/** Why a change is not done, and what to do instead. */
export interface PlanRefusal {
  /** Such as "it is alive". */
  readonly why: string;
  /** Such as "stop it first"; empty where there is none. */
  readonly wayOut: string;
  /** It is done all the same for who asks with force. */
  readonly canBeForced: boolean;
}

/** A reader that a change moves; a deleted one ends where its log ends. */
export interface AffectedCursor {
  /** Name of its log. */
  readonly log: string;
  /** Its own name. */
  readonly cursor: string;
  /** The present reader; undefined for none. */
  readonly holder: string | undefined;
  /** Where it is before the change. */
  readonly fromOffset: number;
  /** Where it is after it. */
  readonly toOffset: number;
  /** Records that it will never read. */
  readonly skipped: number;
  /** Records that it will read again. */
  readonly repeated: number;
}

/** Which node is taken out of the cluster, and how. */
export interface Removal {
  /** Name or id of a member. */
  readonly node: string;
  /** Default "do". */
  readonly mode?: Mode;
  /** What becomes of a node that is alive; default "refused". */
  readonly living?: "refused" | "removed";
}

export const REMOVAL = {
  node: text,
  mode,
  living: optional(oneOf(["refused", "removed"])),
} satisfies Checks<Removal>;

/** Which log begins later. */
export interface Trimming {
  /** Its name. */
  readonly log: string;
  /** Records below this offset go, or those appended before this time. */
  readonly before: WholeNumber | Date;
  /** Default "do". */
  readonly mode?: Mode;
}

const TRIMMING = {
  log: text,
  before: placeBefore,
  mode,
} satisfies Checks<Trimming>;

/** Throws `invalid_argument`. */
export function trimRequestOf(trimming: Trimming) {
  const checked = readOptions(trimming, TRIMMING, {
    call: "trim()",
    name: "trimming",
    isDestructive: !isDryRun(trimming?.mode),
  });
  const { log, before, mode } = checked;
  return {
    log,
    dryRun: isDryRun(mode),
    ...(typeof before === "number"
      ? { beforeOffset: BigInt(before) }
      : { beforeTimeMs: BigInt(before.getTime()) }),
  };
}

/** A date of another realm must not pass for the offset that its number would be. */
function placeBefore(value: unknown, name: string): number | Date {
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

/** What a trim gave back. */
export interface Trimmed {
  /** Where the log begins now. */
  readonly lowestOffset: number;
  /** On the agent that answers, in whole segments. */
  readonly removedBytes: number;
  /** What went from the log, as the leader knows it. */
  readonly plan: Plan;
}

/** Whether a node can be stopped, or is back. */
export interface Draining {
  /** Back to normal; default false. */
  readonly end?: boolean;
  /** Default "do". */
  readonly mode?: Mode;
}

export const DRAINING = {
  end: optional(flag),
  mode,
} satisfies Checks<Draining>;

/** A node that can be stopped. */
export interface Drained {
  /** Name of the agent that answers. */
  readonly nodeName: string;
  /** Nobody else could lead: a stop interrupts the service. */
  readonly leadsStill: boolean;
  /** What a stop of it does. */
  readonly plan: Plan;
}

/** A server of an older version sends none. */
export function planOf(plan: WirePlan = create(PlanSchema)): Plan {
  const { change, done, refusal: why, wayOut, canBeForced } = plan;
  const { before, after, cursorCount, remarks } = plan;
  return {
    change,
    done,
    refusal: why === "" ? undefined : { why, wayOut, canBeForced },
    voters: before === undefined || after === undefined
      ? undefined
      : { before, after },
    records: Number(plan.records),
    bytes: Number(plan.bytes),
    cursors: plan.cursors.map(cursorOf),
    cursorCount,
    remarks,
  };
}

function cursorOf(cursor: WireCursor): AffectedCursor {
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
