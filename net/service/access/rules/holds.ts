/** Decides whether a subject has all the access that a grant would give to another. */
import {
  type Action,
  getUseAction,
  type PolicyAction,
} from "../../../../core/actions.ts";
import {
  covers,
  matchesPattern,
  overlaps,
} from "../../../../core/cluster/access/grant_index.ts";
import type {
  Grant,
  NamePattern,
  ResourceSelector,
} from "../../../../core/cluster/access/types.ts";
import { ANY_LOG } from "../guard.ts";
import { type AccessRules, findGrant } from "./access_rules.ts";
import { ADMIN_PARTS, allowsAction, deniesAction } from "./action_rules.ts";
import { maySelectSource } from "./log_relations.ts";

const EVERY_NAME: NamePattern = { name: "", isPrefix: true };
/** The selector of every log and topic. */
export const ALL_LOGS: ResourceSelector = { kind: "log", ...EVERY_NAME };
const EVERY_ACTION: readonly Action[] = [
  "produce",
  "consume",
  "create",
  "admin",
  "idempotent-write",
  ...ADMIN_PARTS,
];
/** Matches the suffixes of partitions, which may be incomplete in a prefix. */
const PARTITION_SUFFIX = /\/\d*$/;
/** Matches the suffixes of partitions and dead-letter logs in the same way. */
const COPY_SUFFIXES = /(\/\d+|\.dead)*(\/|\.(d|de|dea)?)?$/;

/**
 * Reports whether a subject may perform an action, and those that it implies, on every
 * resource that a selector can ever select. Ownership does not count, because it ends.
 */
export function holds(
  rules: AccessRules,
  subject: string,
  resource: ResourceSelector,
  action: Grant["action"],
): boolean {
  if (rules.getSubject(subject).isRejected) return false;
  const implied = EVERY_ACTION.filter((wanted) =>
    allowsAction({ resource, action }, wanted)
  );
  const isDenied = rules.listDenials(subject).some((denial) =>
    implied.some((wanted) => overlapsDenial(denial, resource, wanted))
  );
  if (isDenied) return false;
  const needed = action === "all" ? expandAll(resource) : [action];
  return needed.every((wanted) => isAllowed(rules, subject, resource, wanted));
}

function expandAll({ kind }: ResourceSelector): Action[] {
  if (kind === "log") return ["produce", "consume", "create", "admin"];
  return kind === "cluster" ? ["create", "admin"] : ["admin"];
}

function isAllowed(
  rules: AccessRules,
  subject: string,
  resource: ResourceSelector,
  action: Action,
): boolean {
  const { kind, name, log } = resource;
  const { allow, usesFile } = rules.getSubject(subject);
  const grant = findGrant(
    allow,
    { kind, name, log: log?.name },
    (own) =>
      allowsAction(own, action) && covers(own.resource, resource) &&
      covers(own.resource.log ?? EVERY_NAME, log ?? EVERY_NAME),
  );
  if (grant !== undefined) return true;
  if (kind === "cluster") {
    if (action === "create") return isAllowed(rules, subject, ALL_LOGS, action);
    return rules.decide(subject, ANY_LOG, action).isAllowed;
  }
  if (kind === "log") return isAllowedOnLogs(rules, subject, resource, action);
  const object = { kind, name: toText(resource), log: log && toText(log) };
  const actions: PolicyAction[] = ["admin"];
  if (action === "create") actions.push(action);
  // Unlike a line of the file, a grant to use a group also creates a reserved one.
  const isUse = action === getUseAction(kind) &&
    (log !== undefined || (!resource.isPrefix && !rules.isReserved(object)));
  if (isUse || action === "describe") actions.push(getUseAction(kind));
  const isInFile = usesFile &&
    actions.some((own) => rules.policy.resources.grants(subject, object, own));
  if (isInFile) return true;
  return log === undefined
    ? rules.findFileAllowance(subject, ANY_LOG, "admin") !== undefined
    : holds(rules, subject, { kind: "log", ...log }, "admin");
}

/** Reports whether the file, or a grant on the cluster, allows an action on some logs. */
function isAllowedOnLogs(
  rules: AccessRules,
  subject: string,
  { name, isPrefix }: NamePattern,
  action: Action,
): boolean {
  if (action === "create") {
    const { isAllowed, source } = rules.decide(subject, ANY_LOG, action);
    if (isAllowed && source === "grant") return true;
  }
  // Another model may exclude any name. In the default model, only a line that covers
  // a whole prefix matches the prefix followed by a character that no line contains.
  if (isPrefix && !rules.policy.resources.source.hasDefaultModel) return false;
  const object = isPrefix ? `${name}\n` : name;
  return rules.findFileAllowance(subject, object, action) !== undefined;
}

/** Reports whether allowing an action on some resources gives anything that a denial denies. */
function overlapsDenial(
  denial: Grant,
  resource: ResourceSelector,
  action: Action,
): boolean {
  const denied = denial.resource;
  if (resource.kind === "cluster" && denied.kind === "log") {
    // A denial to everyone also applies to the recipient.
    if (denial.principal.kind === "everyone") return false;
    // An administrator can back up and restore every log.
    return action === "admin" ||
      (action === "create" && deniesAction(denial, action));
  }
  if (resource.kind === "log" && denied.log !== undefined) {
    return action === "admin" && denial.principal.kind !== "everyone" &&
      overlapsLogs(denied.log, resource, PARTITION_SUFFIX);
  }
  if (denied.kind !== resource.kind || !deniesAction(denial, action)) {
    return false;
  }
  if (resource.kind !== "log") {
    return overlaps(denied, resource) && overlapsLogs(
      denied.log ?? EVERY_NAME,
      resource.log ?? EVERY_NAME,
      PARTITION_SUFFIX,
    );
  }
  return overlapsLogs(denied, resource, PARTITION_SUFFIX) ||
    (action === "consume" && (overlapsLogs(denied, resource, COPY_SUFFIXES) ||
      maySelectSource(denied, resource.name)));
}

/** Reports whether two patterns overlap, also after `suffix` is removed from the given one. */
function overlapsLogs(
  denied: NamePattern,
  given: NamePattern,
  suffix: RegExp,
): boolean {
  return overlaps(denied, given) ||
    matchesPattern(given, denied.name.replace(PARTITION_SUFFIX, "")) ||
    (given.name.startsWith(denied.name) &&
      given.name.slice(denied.name.length).replace(suffix, "") === "");
}

/** Returns a name that a line of the file matches only if it covers the whole pattern. */
function toText({ name, isPrefix }: NamePattern): string {
  return isPrefix ? `${name}\n` : name;
}
