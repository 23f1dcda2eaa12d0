/**
 * Decides who may create, use or change a cursor, queue, consumer group, partition
 * or transactional ID, for every operation and protocol. The operation checks the
 * caller's permission on the log or topic itself before it asks.
 */
import {
  type Action,
  getUseAction,
  type PolicyAction,
  type ResourceName,
} from "../../../core/actions.ts";
import { ANONYMOUS } from "../../../core/cluster/access/types.ts";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import {
  describeQueueName,
  describeReader,
} from "../../../core/cluster/logs/log_descriptions.ts";
import { ANY_LOG, checkCredential, type Guard } from "./guard.ts";
import {
  type AccessRules,
  decideBy,
  type Decision,
  findOnResource,
  NO_RULE,
  REJECTED,
} from "./rules/access_rules.ts";
import { allowsAction } from "./rules/action_rules.ts";
import { denialError, missingGrantError } from "./rules/denial_errors.ts";
import type { Caller } from "../types.ts";

/** A resource and the subject that created it. */
export interface Resource extends ResourceName {
  /** The creator. Empty if it is unknown, and undefined if the resource does not exist. */
  readonly createdBy: string | undefined;
  /** Whether it is the future cursor of a queue or group, whose grant then suffices. */
  readonly isImplied?: boolean;
  /** Whether it records which dead jobs are resolved, for all queues of a topic. */
  readonly resolvesDeadJobs?: boolean;
}

/**
 * The kind of access to a resource. "use" reads with it, commits to it or takes its
 * jobs, and creates it if necessary. "manage" reconfigures or resets it. The last two
 * concern the settings of a group.
 */
export type Access =
  | "describe"
  | "use"
  | "manage"
  | "delete"
  | "describe-configs"
  | "alter-configs";

/** Reports whether a caller may access a resource. */
export type AccessPredicate = (resource: Resource, access: Access) => boolean;

/** Throws `permission_denied` unless a caller may access a resource. */
export function authorizeResource(
  guard: Guard,
  caller: Caller,
  { resource, access }: {
    readonly resource: Resource;
    readonly access: Access;
  },
): void {
  const { rules } = guard;
  const { subject = "" } = caller;
  if (rules === undefined) return;
  checkCredential(caller);
  const decision = decideAccess(rules, subject, resource, access);
  if (decision.isAllowed) return;
  const { kind, name, log, topic = log } = resource;
  const start = `${subject} is not permitted to`;
  if (decision.source === "grant") {
    throw denialError(
      `${start} ${access} ${kind} ${quoteName(name)}`,
      decision.grant,
    );
  }
  const summary = `${start} ${explainDenial(rules, subject, resource, access)}`;
  if (kind === "partition") {
    throw new ProglogError("permission_denied", summary);
  }
  const logs = kind !== "group" && topic &&
    { log: { name: topic, isPrefix: false } };
  throw missingGrantError(guard, summary, {
    subject,
    action: access === "use" && needsGrant(rules, subject, resource) &&
        !rules.isReserved(resource)
      ? getUseAction(kind)
      : getNeededAction(resource, access),
    resource: { kind, name, isPrefix: false, ...logs },
  });
}

/** Returns the predicate that decides the access of a caller that is authenticated. */
export function createAccessPredicate(
  { rules }: Guard,
  { subject = "" }: Caller,
): AccessPredicate {
  return (resource, access) =>
    rules === undefined ||
    decideAccess(rules, subject, resource, access).isAllowed;
}

/**
 * Returns the predicate that decides whether a caller may access a transactional ID. The
 * owner of a new ID is undefined.
 */
export function createTransactionPredicate(
  guard: Guard,
  caller: Caller,
  access: Access = "use",
): (
  transaction: { readonly id: string; readonly owner: string | undefined },
) => boolean {
  const mayAccess = createAccessPredicate(guard, caller);
  return ({ id, owner }) =>
    mayAccess({ kind: "transaction", name: id, createdBy: owner }, access);
}

/** Decides the access of a subject to a resource. */
export function decideAccess(
  rules: AccessRules,
  subject: string,
  resource: Resource,
  access: Access,
): Decision {
  const { isRejected, usesFile, allow } = rules.getSubject(subject);
  if (isRejected) return REJECTED;
  for (const action of listPerformedActions(resource, access)) {
    const denial = rules.findDenial(subject, resource, action);
    if (denial !== undefined) return decideBy(denial);
  }
  const byGrant = (action: Action): Decision | undefined => {
    const grant = resource.kind === "partition"
      ? undefined
      : findOnResource(allow, resource, (own) => allowsAction(own, action));
    return grant && decideBy(grant);
  };
  const byFile = (action: PolicyAction): Decision | undefined =>
    usesFile && rules.policy.resources.grants(subject, resource, action)
      ? { isAllowed: true, source: "file", object: resource, action }
      : undefined;
  const granted = byGrant(getNeededAction(resource, access));
  if (granted !== undefined) return granted;
  const use = getUseAction(resource.kind);
  // With grants alone, a grant to use a resource takes the place of ownership, so it also
  // creates the resource. The setting thus never gives anyone more access.
  const owned = decideByOwnership(rules, subject, resource, access);
  const open = owned &&
    (needsGrant(rules, subject, resource)
      ? isUsing(access) && (byGrant(use) ?? byFile(use))
      : owned);
  if (open) {
    if (!rules.isReserved(resource)) return open;
    const reserved = byGrant("create") ?? byFile("create");
    if (reserved !== undefined) return reserved;
  }
  const isUse = (isUsing(access) || access === "describe-configs") &&
    resource.createdBy !== undefined;
  return (isUse && byFile(use)) || byFile("admin") ||
    findOverride(rules, subject, resource) || NO_RULE;
}

/** Reports whether ownership gives no access, because of "grants-only" or an anonymous caller. */
function needsGrant(
  rules: AccessRules,
  subject: string,
  { kind, isImplied }: Resource,
): boolean {
  return (rules.view.isGrantsOnly || subject === ANONYMOUS) &&
    kind !== "partition" && !isImplied;
}

/** Returns the action of the grant that gives a subject access, whoever the owner is. */
function getNeededAction(
  { kind, createdBy }: Resource,
  access: Access,
): PolicyAction | Exclude<Access, "use" | "manage"> {
  if (access !== "use") return access === "manage" ? "admin" : access;
  // As in Kafka, a grant to use a group or a transactional ID also creates it.
  const isKafka = kind === "group" || kind === "transaction";
  return isKafka || createdBy !== undefined ? getUseAction(kind) : "create";
}

/** Returns the actions whose denial prevents an access. */
function listPerformedActions(
  { kind, createdBy }: Resource,
  access: Access,
): Action[] {
  if (kind === "partition") return ["create"];
  const use = getUseAction(kind);
  if (access === "manage") return [use, "alter", "alter-configs"];
  if (access !== "use") return [access];
  return createdBy === undefined ? [use, "create"] : [use];
}

function isUsing(access: Access): boolean {
  return access === "use" || access === "describe";
}

/**
 * Returns a decision if a subject needs no grant for a resource whose name is not
 * reserved. Only its creator may change a resource, because others may depend on it.
 */
function decideByOwnership(
  rules: AccessRules,
  subject: string,
  resource: Resource,
  access: Access,
): Decision | undefined {
  const { kind, createdBy } = resource;
  const allowed = { isAllowed: true, source: "ownership" } as const;
  const isReading = access === "describe" || access === "describe-configs";
  if (!isReading && isSharedDeadJobState(rules, subject, resource)) {
    return undefined;
  }
  if (createdBy === undefined) return { ...allowed, basis: "new" };
  if (createdBy === subject) return { ...allowed, basis: "creator" };
  const isVisible = createdBy === ""
    ? isReading
    : kind === "queue" && access === "describe";
  return isVisible ? { ...allowed, basis: "visible" } : undefined;
}

/** Reports whether a resource resolves dead jobs in a log that a subject can only read. */
function isSharedDeadJobState(
  rules: AccessRules,
  subject: string,
  { resolvesDeadJobs = false, log = "" }: Resource,
): boolean {
  return resolvesDeadJobs && !rules.decide(subject, log, "produce").isAllowed;
}

/** Returns a permission on logs that gives full access to a resource. */
function findOverride(
  rules: AccessRules,
  subject: string,
  { kind, log, topic }: Resource,
): Decision | undefined {
  if (kind === "partition") {
    return (["create", "admin"] as const)
      .map((action) => rules.decide(subject, `${topic}/*`, action))
      .find(({ isAllowed }) => isAllowed);
  }
  // In the file, "*" also stands for all groups. A grant on the cluster does not.
  if (log === undefined) {
    return rules.findFileAllowance(subject, ANY_LOG, "admin");
  }
  const decision = rules.decide(subject, log, "admin");
  return decision.isAllowed ? decision : undefined;
}

/** Returns the denied action, its reason, and any rules of the policy file that would allow it. */
function explainDenial(
  rules: AccessRules,
  subject: string,
  resource: Resource,
  access: Access,
): string {
  const { kind, name, log = ANY_LOG, topic = log, createdBy } = resource;
  if (kind === "partition") {
    return `create partition "${name}": the policy gives that name to a user without access to the topic. Choose another topic name, or grant create on "${topic}/*"`;
  }
  const [verb, action] = createdBy === undefined
    ? ["create", "create"]
    : isUsing(access) || access === "describe-configs"
    ? ["use", "consume"]
    : ["change", "admin"];
  const [description, object] = kind === "group"
    ? [`consumer group ${quoteName(name)}`, quoteName(`group:${name}`)]
    : [
      `${
        kind === "queue" ? describeQueueName(name) : describeReader(name)
      } of topic "${topic}"`,
      `"${kind}:${topic}:${name}"`,
    ];
  if (needsGrant(rules, subject, resource) && !rules.isReserved(resource)) {
    return `${verb} ${description}: only a grant gives access to it`;
  }
  const reason = rules.isReserved(resource)
    ? "the policy reserves its name"
    : isSharedDeadJobState(rules, subject, resource)
    ? "it records which dead jobs are resolved"
    : createdBy === ""
    ? "it has no owner"
    : `${createdBy} created it`;
  // Once the cluster stores rules, the error ends with the one grant that is needed.
  if (rules.view.revision > 0) return `${verb} ${description}: ${reason}`;
  return `${verb} ${description}: ${reason}, and in the policy file others need the permission admin on "${topic}" or ${action} on ${object}`;
}
