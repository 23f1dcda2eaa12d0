/** Passes the result of a dry run back to its call, so that the call does what it showed. */
import {
  describeType,
  flag,
  invalidArgumentError,
  listOf,
  text,
  uint32,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { NO_EFFECT } from "../../core/cluster/retention/plan.ts";
import {
  getScope,
  type PlanScope,
} from "../../core/cluster/retention/plan_scope.ts";
import type { PlanScope as WireScope } from "../rpc/gen/proglog/v1/plan_pb.ts";

export type { PlanScope };

/** A result that can be confirmed, such as a `Plan`. */
export interface Confirmable {
  /** The targets and losses that a dry run found. A change that was made has none. */
  readonly scope?: PlanScope;
}

/** The result of a dry run: a plan, or an object that has one. */
export type Preview = Confirmable | { readonly plan: Confirmable };

/**
 * Whether to apply a change to the current state ("do"), to report its effect ("dry_run"),
 * or to apply it as a dry run showed it (the result of that dry run).
 *
 * With a result, a position such as "latest" stays at the previewed offset. If the change has
 * other targets by now, or would lose more, the call changes nothing and throws `conflict`
 * with the kind "plan_changed".
 */
export type ChangeMode = "do" | "dry_run" | Preview;

/**
 * Returns a preview that also confirms the loss of whatever is written after its dry run.
 * A deletion or a change of retention needs it in a topic that is being written to.
 */
export function includeNewRecords<P extends Preview>(preview: P): P {
  const scope = findScope(preview);
  if (scope === undefined) return preview;
  const widened = { scope: { ...scope, includesNewRecords: true } };
  return "plan" in preview
    ? { ...preview, plan: { ...preview.plan, ...widened } }
    : { ...preview, ...widened };
}

/** Returns the scope of a preview, if it has one. */
export function findScope(preview: Preview): PlanScope | undefined {
  return "plan" in preview ? preview.plan?.scope : preview.scope;
}

/** Validates an optional {@link ChangeMode}. An unknown one is an error, because guessing could delete data. */
export function checkChangeMode(
  value: unknown,
  name: string,
): "do" | "dry_run" | Required<Confirmable> {
  if (value === "dry_run") return value;
  if (value === "do" || value === undefined) return "do";
  const scope = findScope(Object(value));
  if (typeof scope === "object" && scope !== null) {
    return { scope: checkScope(scope, `${name}.scope`) };
  }
  throw invalidArgumentError(name, {
    actual: "mode" in Object(value)
      ? "{ mode }; the mode is the argument itself"
      : describeType(value),
    expected:
      '"do", "dry_run", or the result of a dry run, which has a `scope`',
  });
}

function checkScope(scope: PlanScope, name: string): PlanScope {
  const count = (field: keyof PlanScope): number =>
    wholeNumber(scope[field], `${name}.${field}`);
  const checkLog = (value: unknown, name: string) => {
    const { id, offset } = Object(value);
    return {
      id: uint32(id, `${name}.id`),
      offset: wholeNumber(offset, `${name}.offset`),
    };
  };
  const { faultToleranceLeft, includesNewRecords } = scope;
  return {
    logs: listOf(checkLog)(scope.logs, `${name}.logs`),
    nodes: listOf(text)(scope.nodes, `${name}.nodes`),
    groups: listOf(uint32)(scope.groups, `${name}.groups`),
    records: count("records"),
    skipped: count("skipped"),
    repeatedRecords: count("repeatedRecords"),
    jobs: count("jobs"),
    deadJobs: count("deadJobs"),
    faultToleranceLeft: checkInteger(
      faultToleranceLeft,
      `${name}.faultToleranceLeft`,
    ),
    includesNewRecords: flag(includesNewRecords, `${name}.includesNewRecords`),
  };
}

function checkInteger(value: unknown, name: string): number {
  if (Number.isInteger(value)) return value as number;
  throw invalidArgumentError(name, {
    actual: describeType(value),
    expected: "an integer",
  });
}

/** The fields of a request that follow from its mode. */
export interface ModeFields {
  readonly dryRun: boolean;
  readonly confirmed?: Omit<WireScope, "$typeName" | "logs"> & {
    readonly logs: { id: number; offset: bigint }[];
  };
}

/** Returns the fields of a request for a mode. Throws `invalid_argument`. */
export function toModeFields(mode: ChangeMode | undefined): ModeFields {
  const checked = checkChangeMode(mode, "mode");
  if (typeof checked === "string") return { dryRun: checked === "dry_run" };
  const { logs, nodes, groups, faultToleranceLeft, ...scope } = checked.scope;
  const confirmed = {
    logs: logs.map(({ id, offset }) => ({ id, offset: BigInt(offset) })),
    nodes: [...nodes],
    groups: [...groups],
    records: BigInt(scope.records),
    skipped: BigInt(scope.skipped),
    repeatedRecords: BigInt(scope.repeatedRecords),
    jobs: BigInt(scope.jobs),
    deadJobs: BigInt(scope.deadJobs),
    faultToleranceLeft,
    includesNewRecords: scope.includesNewRecords,
  };
  return { dryRun: false, confirmed };
}

/** Converts the scope of a response, if it has one. */
export function toConfirmable(wire: WireScope | undefined): Confirmable {
  if (wire === undefined) return {};
  const { nodes, groups, faultToleranceLeft, includesNewRecords } = wire;
  const scope = {
    logs: wire.logs.map(({ id, offset }) => ({ id, offset: Number(offset) })),
    nodes,
    groups,
    records: Number(wire.records),
    skipped: Number(wire.skipped),
    repeatedRecords: Number(wire.repeatedRecords),
    jobs: Number(wire.jobs),
    deadJobs: Number(wire.deadJobs),
    faultToleranceLeft,
    includesNewRecords,
  };
  return { scope };
}

/** The scope of a dry run that has selected nothing, and so has sent no request. */
export const EMPTY_SCOPE: PlanScope = getScope({ ...NO_EFFECT, change: "" });

/** Returns the scope of a change of jobs whose dry run took several requests. */
export function mergeJobScopes(scopes: readonly PlanScope[]): Confirmable {
  const [first] = scopes;
  if (first === undefined) return {};
  const logs = Array.from(
    Map.groupBy(scopes.flatMap(({ logs }) => logs), ({ id }) => id),
    ([id, parts]) => ({
      id,
      offset: Math.max(...parts.map((it) => it.offset)),
    }),
  );
  const sum = (field: "jobs" | "deadJobs"): number =>
    scopes.reduce((total, scope) => total + scope[field], 0);
  return {
    scope: { ...first, logs, jobs: sum("jobs"), deadJobs: sum("deadJobs") },
  };
}

/** Returns the fields for the next request of a change of jobs, after one has used a part of the scope. */
export function subtractJobs(
  { dryRun, confirmed }: ModeFields,
  used: WireScope | undefined,
): ModeFields {
  if (confirmed === undefined) return { dryRun };
  const jobs = confirmed.jobs - (used?.jobs ?? 0n);
  const deadJobs = confirmed.deadJobs - (used?.deadJobs ?? 0n);
  return { dryRun, confirmed: { ...confirmed, jobs, deadJobs } };
}
