/** Computes the changes of `access apply`, and splits them into batches in a safe order. */
import { canReserve } from "../../../core/cluster/access/grant_index.ts";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import {
  findRole,
  findSubject,
  formatRule,
  type Rule,
  ruleKey,
} from "./rules_file.ts";

/** A change of one rule. */
export interface RuleChange {
  readonly operation: "create" | "put" | "remove";
  readonly entry: Rule;
}

/** The changes that lead to the wanted rules, and the differences that remain. */
export interface RulesDiff {
  readonly changes: readonly RuleChange[];
  readonly notes: readonly string[];
}

/**
 * Compares two sets of rules. It never deletes a user, which cannot be undone, and never
 * enables or recreates one, so that an outdated file does not undo a lockout.
 */
export function diffRules(
  { current, wanted }: {
    readonly current: readonly Rule[];
    readonly wanted: readonly Rule[];
  },
): RulesDiff {
  const remaining = new Map(current.map((rule) => [ruleKey(rule), rule]));
  const deleted = new Set(
    current.filter((rule) => rule.kind === "user" && rule.state === "deleted")
      .map(findSubject),
  );
  const changes: RuleChange[] = [];
  const notes: string[] = [];
  for (const entry of wanted) {
    const subject = findSubject(entry);
    if (subject !== undefined && deleted.has(subject)) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot apply "${formatRule(entry)}": user ${
          quoteName(subject)
        } was deleted. Remove its lines, or create it again with \`proglog users create\``,
      );
    }
    const key = ruleKey(entry);
    const old = remaining.get(key);
    remaining.delete(key);
    if (old === undefined) changes.push({ operation: "create", entry });
    else if (formatRule(old) === formatRule(entry)) continue;
    else if (entry.kind === "user" && entry.state === "enabled") {
      notes.push(
        `${key} stays disabled: only \`proglog users enable\` enables it`,
      );
    } else changes.push({ operation: "put", entry });
  }
  for (const [key, entry] of remaining) {
    if (entry.kind !== "user") changes.push({ operation: "remove", entry });
    else if (entry.state !== "deleted") {
      notes.push(
        `${key} is not in the file, but keeps its credentials until \`proglog users delete\``,
      );
    }
  }
  return { changes, notes };
}

/**
 * Splits changes into batches, each of which the cluster applies atomically. After any
 * batch, a subject has at most its old access or at most its new access.
 *
 * Grants first narrow to what both ends allow, and widen last. Memberships change in
 * between, all at once for each subject, because a role can both allow and deny. So do
 * reservations, which allow a name to some subjects and withhold it from the others.
 */
export function toBatches(
  changes: readonly RuleChange[],
  sizeMax: number,
): RuleChange[][] {
  const phases = Map.groupBy(changes, findPhase);
  const singly = (...names: Phase[]): RuleChange[][] =>
    names.flatMap((name) => phases.get(name) ?? []).map((change) => [change]);
  const mixed = [
    ...singly("reserve"),
    ...Map.groupBy(
      phases.get("membership") ?? [],
      ({ entry }) => findSubject(entry),
    ).values(),
    ...singly("release"),
  ];
  const isCoupled = (phases.has("reserve") || phases.has("release")) &&
    mayNarrowByMembership(changes);
  const middle = [
    ...singly("narrow_broad"),
    ...isCoupled ? [mixed.flat()] : mixed,
    ...singly("widen_broad"),
  ];
  const groups = [
    ...singly("declare", "default_quota", "narrow"),
    // In one batch, the caller's own access can move from one rule to another.
    ...middle.flat().length <= sizeMax ? [middle.flat()] : middle,
    ...singly("widen", "remove"),
  ];
  const batches: RuleChange[][] = [];
  for (const group of groups) {
    if (group.length > sizeMax) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot change ${group.length} memberships and reservations that depend on each other: the limit is ${sizeMax}; apply them in several steps`,
      );
    }
    const last = batches.at(-1);
    if (last && last.length + group.length <= sizeMax) last.push(...group);
    else if (group.length > 0) batches.push(group);
  }
  return batches;
}

/** A step of `toBatches`. A broad grant covers the cluster or every name. */
type Phase =
  | "declare"
  | "default_quota"
  | `${"narrow" | "widen"}${"" | "_broad"}`
  | "reserve"
  | "membership"
  | "release"
  | "remove";

function findPhase({ operation, entry }: RuleChange): Phase {
  const isRemoval = operation === "remove";
  if (entry.kind === "membership") return "membership";
  if (entry.kind === "setting") return isRemoval ? "widen" : "narrow";
  if (entry.kind === "grant") {
    if (entry.effect === "allow" && canReserve(entry)) {
      return isRemoval ? "release" : "reserve";
    }
    const direction = isRemoval === (entry.effect === "allow")
      ? "narrow"
      : "widen";
    return entry.resource.name === "" ? `${direction}_broad` : direction;
  }
  // A subject gets its own quota before the default changes, and loses it afterwards.
  if (entry.kind === "quota" && entry.subject === "*") return "default_quota";
  return isRemoval ? "remove" : "declare";
}

/** Reports whether any membership changes, other than joining a new role without denials. */
function mayNarrowByMembership(changes: readonly RuleChange[]): boolean {
  const added = changes.filter(({ operation }) => operation === "create").map((
    { entry },
  ) => entry);
  const roles = new Set(
    added.flatMap((entry) => entry.kind === "role" ? entry.name : []),
  );
  for (const entry of added) {
    if (entry.kind === "grant" && entry.effect === "deny") {
      roles.delete(findRole(entry) ?? "");
    }
  }
  return changes.some(({ entry }) =>
    entry.kind === "membership" && !roles.has(entry.role)
  );
}
