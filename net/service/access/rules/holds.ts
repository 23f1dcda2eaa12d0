/**
 * Decides whether a subject has all the access that a grant would give to another, so
 * that nobody gains privileges through a grant.
 *
 * The authorizer (access_rules.ts) decides one request for one name. A grant covers a
 * pattern of names, including those that do not exist yet, so `holds` compares patterns
 * and never consults the existing logs. It may refuse a harmless grant, but it must
 * never accept one that gives more than the subject has.
 *
 * If `holds` returns true, these invariants hold:
 * 1. For each needed action, a single rule of the subject covers the whole pattern.
 * 2. No denial of the subject applies to any resource that the pattern can select,
 *    for the action or for one that it implies.
 * 3. Neither fact depends on ownership or on the current partitions of a topic.
 *
 * Invariant 2 is the hard one, because a denial reaches beyond the names that it
 * selects. The functions below follow the steps of `AccessRules.findLogDenial`:
 *
 *   denial   also applies to   because                              so it refuses
 *   a        a/1               a/1 is a partition of the topic a    a/1  a/*  a/1*
 *   a/1      a                 a request for a may reach a/1        a    a*
 *   a        a.dead            a.dead has copies of the records     a.dead  a.*  a.de*
 *
 * The last step applies only to "consume". It repeats, and it combines with the others:
 * a denial of a applies to a.dead.dead and a/2.dead, and one of a/1 applies to a.dead.
 * The first two steps do not combine, so a denial of a/1 does not apply to a/2.
 */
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
import { SHORT_NAME_BYTES_MAX } from "../../../../core/names.ts";
import { ANY_LOG } from "../guard.ts";
import { type AccessRules, findGrant } from "./access_rules.ts";
import { ADMIN_PARTS, allowsAction, deniesAction } from "./action_rules.ts";
import { findLetterSource, maySelectSource } from "./log_relations.ts";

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
/**
 * Matches the partition number at the end of a name, such as "/12" in "a/12". It also
 * matches a final "/", because the prefix "a/" selects the partitions of "a".
 */
const PARTITION_SUFFIX = /\/\d*$/;
/**
 * Matches ".dead", or its beginning, at the end of a prefix. The prefixes "a.", "a.de"
 * and "a.dead" all select the dead-letter log of "a".
 */
const DEAD_LETTER_SUFFIX_START = /\.(d|de|dea|dead)?$/;
/** An example of the checksum and suffix that end the shortened name of a dead-letter log. */
const SHORTENED_SUFFIX = "-00000000.dead";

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

/** Returns the actions that together amount to "all" on a kind of resource. */
function expandAll({ kind }: ResourceSelector): Action[] {
  if (kind === "log") return ["produce", "consume", "create", "admin"];
  return kind === "cluster" ? ["create", "admin"] : ["admin"];
}

/** Reports whether one rule allows an action on all that a selector selects (invariant 1). */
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
  // The remaining kinds are cursors, queues, groups and transactional IDs.
  const object = { kind, name: toProbe(resource), log: log && toProbe(log) };
  const actions: PolicyAction[] = ["admin"];
  if (action === "create") actions.push(action);
  // Unlike a line of the file, a grant to use a group also creates a reserved one.
  const isUse = action === getUseAction(kind) &&
    (log !== undefined || (!resource.isPrefix && !rules.isReserved(object)));
  if (isUse || action === "describe") actions.push(getUseAction(kind));
  const isInFile = usesFile &&
    actions.some((own) => rules.policy.resources.grants(subject, object, own));
  if (isInFile) return true;
  // The administrator of a log, or else of the cluster, controls such a resource.
  return log === undefined
    ? rules.findFileAllowance(subject, ANY_LOG, "admin") !== undefined
    : holds(rules, subject, { kind: "log", ...log }, "admin");
}

/** Reports whether the file, or a grant on the cluster, allows an action on some logs. */
function isAllowedOnLogs(
  rules: AccessRules,
  subject: string,
  logs: NamePattern,
  action: Action,
): boolean {
  if (action === "create") {
    const { isAllowed, source } = rules.decide(subject, ANY_LOG, action);
    if (isAllowed && source === "grant") return true;
  }
  // A custom model may exclude any name, so no probe can stand for a whole prefix.
  const { hasDefaultModel } = rules.policy.resources.source;
  if (logs.isPrefix && !hasDefaultModel) return false;
  return rules.findFileAllowance(subject, toProbe(logs), action) !== undefined;
}

/** Reports whether allowing an action on some resources would bypass a denial (invariant 2). */
function overlapsDenial(
  denial: Grant,
  resource: ResourceSelector,
  action: Action,
): boolean {
  const denied = denial.resource;
  // A denial for everyone also binds the recipient, who gains no way around it.
  const isPersonal = denial.principal.kind !== "everyone";
  if (resource.kind === "cluster" && denied.kind === "log") {
    // An administrator can back up and restore every log.
    return isPersonal && (action === "admin" ||
      (action === "create" && deniesAction(denial, action)));
  }
  if (resource.kind === "log" && denied.log !== undefined) {
    // The administrator of a log controls its cursors and queues.
    return isPersonal && action === "admin" &&
      overlapsLogs(denied.log, resource);
  }
  if (denied.kind !== resource.kind || !deniesAction(denial, action)) {
    return false;
  }
  if (resource.kind !== "log") {
    return overlaps(denied, resource) &&
      overlapsLogs(denied.log ?? EVERY_NAME, resource.log ?? EVERY_NAME);
  }
  return overlapsLogs(denied, resource) ||
    (action === "consume" && selectsDeadLetters(denied, resource));
}

/** Reports whether `given` selects a denied log, one of its partitions, or its topic. */
function overlapsLogs(denied: NamePattern, given: NamePattern): boolean {
  return overlaps(denied, given) ||
    matchesPattern(denied, toTopicName(given)) ||
    matchesPattern(given, toTopicName(denied));
}

/** Returns the name of a pattern without its partition number: "a" for "a/1" and "a/". */
function toTopicName({ name }: NamePattern): string {
  return name.replace(PARTITION_SUFFIX, "");
}

/** Reports whether `given` selects a dead-letter log with copies of denied records. */
function selectsDeadLetters(denied: NamePattern, given: NamePattern): boolean {
  if (maySelectSource(denied, completeShortenedName(given))) return true;
  const name = given.isPrefix
    ? given.name.replace(DEAD_LETTER_SUFFIX_START, "")
    : findLetterSource(given.name);
  if (name === undefined || name === given.name) return false;
  const source = { name, isPrefix: false };
  return overlapsLogs(denied, source) || selectsDeadLetters(denied, source);
}

/**
 * Completes a prefix that may end within the suffix of a shortened dead-letter name:
 * "LONG-1f" becomes "LONG-1f000000.dead". A shorter prefix needs no completion, because
 * it also selects the source of that log.
 */
function completeShortenedName({ name, isPrefix }: NamePattern): string {
  const missingLength = SHORT_NAME_BYTES_MAX - name.length;
  const endsInSuffix = isPrefix && missingLength > 0 &&
    missingLength < SHORTENED_SUFFIX.length;
  return endsInSuffix ? name + SHORTENED_SUFFIX.slice(-missingLength) : name;
}

/**
 * Returns a name that a line of the policy file matches only if it covers the whole
 * pattern. No line contains a newline, so only a wildcard matches "PREFIX\n".
 */
function toProbe({ name, isPrefix }: NamePattern): string {
  return isPrefix ? `${name}\n` : name;
}
