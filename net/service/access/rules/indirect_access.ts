/** The checks that keep renames, copies, backups and descriptions from bypassing a rule. */
import {
  type Action,
  ANY_LOG,
  type ResourceName,
} from "../../../../core/actions.ts";
import { getEntryKey, joinKey } from "../../../../core/cluster/access/codec.ts";
import { matchesPattern } from "../../../../core/cluster/access/grant_index.ts";
import type { Grant } from "../../../../core/cluster/access/types.ts";
import { escapeInvisible, quoteName } from "../../../../core/names.ts";
import {
  describeLog,
  type TopicCatalog,
} from "../../../../core/cluster/logs/log_descriptions.ts";
import type { Guard } from "../guard.ts";
import type { Caller } from "../../types.ts";
import type { AccessRules } from "./access_rules.ts";
import { deniesAction } from "./action_rules.ts";
import { denialError, missingGrantError } from "./denial_errors.ts";
import { ALL_LOGS, holds } from "./holds.ts";

/** Throws `permission_denied` if an action that needs no grant of its own is denied. */
export function checkNotDenied(
  { rules }: Guard,
  { subject = "" }: Caller,
  object: string | ResourceName,
  action: Action,
): void {
  const denial = rules?.findDenial(subject, object, action);
  if (denial === undefined) return;
  const name = typeof object === "string"
    ? object
    : `${object.kind} ${quoteName(object.name)}`;
  throw denialError(`${subject} not permitted to ${action} ${name}`, denial);
}

/**
 * Throws `permission_denied` if one of some actions is denied on any resource, unless
 * the caller could lift that denial.
 */
export function checkNoneDenied(
  { rules }: Guard,
  { subject = "" }: Caller,
  actions: readonly Action[],
): void {
  const denial = rules?.listDenials(subject).find((grant) =>
    actions.some((action) => deniesAction(grant, action)) &&
    !mayLift(rules, subject, grant)
  );
  if (denial === undefined) return;
  throw denialError(
    `${subject} not permitted to back up or restore the whole cluster`,
    denial,
  );
}

/** Reports whether a denial is for everyone, and a subject is an administrator who may remove it. */
function mayLift(
  rules: AccessRules,
  subject: string,
  { principal, resource, action }: Grant,
): boolean {
  return principal.kind === "everyone" &&
    rules.decide(subject, ANY_LOG, "admin").isAllowed &&
    holds(rules.withoutDenialsForEveryone(), subject, resource, action);
}

/** Reports whether a subject may back up the whole cluster. */
export function mayBackUp(rules: AccessRules, subject: string): boolean {
  return rules.decide(subject, ANY_LOG, "admin").isAllowed &&
    findExportDenial(rules, subject, ANY_LOG) === undefined &&
    hasExportGrant(rules, subject, ANY_LOG);
}

/**
 * Throws `permission_denied` unless an administrator may copy records out of a log, or out
 * of all logs for `ANY_LOG`. A grant on the cluster alone gives no access to records.
 * A caller that passes one log also passes the catalog, from which the error names it.
 */
export function authorizeExport(
  guard: Guard,
  caller: Caller,
  log: string,
  catalog?: TopicCatalog,
): void {
  const { rules } = guard;
  const { subject = "" } = caller;
  if (rules === undefined) return;
  const denial = findExportDenial(rules, subject, log);
  if (denial === undefined && hasExportGrant(rules, subject, log)) return;
  const object = log === ANY_LOG || catalog === undefined
    ? "all topics"
    : describeLog(catalog, log, escapeInvisible);
  const summary = `${subject} not permitted to back up ${object}`;
  if (denial !== undefined) throw denialError(summary, denial);
  throw missingGrantError(guard, summary, {
    subject,
    resource: ALL_LOGS,
    action: "consume",
  });
}

/** Returns a denial that keeps a subject from backing up a log, or the cluster for `ANY_LOG`. */
function findExportDenial(
  rules: AccessRules,
  subject: string,
  log: string,
): Grant | undefined {
  const actions: readonly Action[] = log === ANY_LOG
    ? ["consume", "describe", "describe-configs"]
    : ["consume"];
  const binds = (grant: Grant): boolean =>
    actions.some((action) => deniesAction(grant, action)) &&
    !mayLift(rules, subject, grant);
  if (log === ANY_LOG) return rules.listDenials(subject).find(binds);
  return rules.getSubject(subject).deny
    .map((denials) => rules.findLogDenial(denials, log, "consume", binds))
    .find((denial) => denial !== undefined);
}

function hasExportGrant(
  rules: AccessRules,
  subject: string,
  log: string,
): boolean {
  if (rules.findFileAllowance(subject, ANY_LOG, "admin")) return true;
  // `findExportDenial` decides which of the denials for everyone apply.
  const lifted = rules.withoutDenialsForEveryone();
  return (["admin", "consume"] as const).some((action) =>
    log === ANY_LOG
      ? holds(lifted, subject, ALL_LOGS, action)
      : lifted.decide(subject, log, action).isAllowed
  );
}

/**
 * Throws `permission_denied` if a caller must not append the records of a backup to a log.
 * A denial for everyone does not apply, because nobody could then restore the log.
 */
export function authorizeRestoredRecords(
  { rules }: Guard,
  { subject = "" }: Caller,
  log: string,
): void {
  if (rules === undefined) return;
  const denies = (grant: Grant): boolean =>
    grant.principal.kind !== "everyone" && deniesAction(grant, "produce");
  for (const denials of rules.getSubject(subject).deny) {
    const denial = rules.findLogDenial(denials, log, "produce", denies);
    if (denial === undefined) continue;
    throw denialError(`${subject} not permitted to restore ${log}`, denial);
  }
}

/**
 * Throws `permission_denied` if a rename would free a log from anyone's denial, or
 * put records under a name to which the caller must not append.
 */
export function authorizeRename(
  guard: Guard,
  caller: Caller,
  { name, newName }: { readonly name: string; readonly newName: string },
): void {
  const { rules } = guard;
  if (rules === undefined) return;
  checkNotDenied(guard, caller, newName, "produce");
  const lost = findLostDenial(rules, { name, newName });
  if (lost === undefined) return;
  throw denialError(
    `Cannot rename "${name}" until "${newName}" has the same denials`,
    lost,
  );
}

/** Returns anyone's denial from which records would escape by moving to a new name. */
export function findLostDenial(
  rules: AccessRules,
  { name, newName }: { readonly name: string; readonly newName: string },
): Grant | undefined {
  const kept = new Set(listDenialsOn(rules, newName).map(getKeyWithoutLog));
  return listDenialsOn(rules, name).find((grant) =>
    !kept.has(getKeyWithoutLog(grant))
  );
}

/** Returns the denials of all principals on a log, its cursors and its queues. */
function listDenialsOn(rules: AccessRules, log: string): Grant[] {
  const { denials } = rules.view.grantIndex;
  const found = ["cursor", "queue"].flatMap((kind) =>
    denials.scan(joinKey(kind)).filter(({ resource }) =>
      matchesPattern(resource.log!, log)
    ).toArray()
  );
  // The predicate accepts nothing, so the search visits every denial that covers the log.
  rules.findLogDenial(denials, log, "consume", (grant) => {
    if (matchesPattern(grant.resource, log) || deniesAction(grant, "consume")) {
      found.push(grant);
    }
    return false;
  });
  return found;
}

function getKeyWithoutLog(grant: Grant): string {
  const resource = grant.resource.kind === "log"
    ? ALL_LOGS
    : { ...grant.resource, log: ALL_LOGS };
  return getEntryKey({ ...grant, resource });
}

/**
 * Reports whether the description of a log or topic may include its settings. Unlike Kafka
 * clients, native producers and consumers depend on them.
 */
export function maySeeSettings(
  { rules }: Guard,
  { subject = "" }: Caller,
  log: string,
): boolean {
  if (rules === undefined) return true;
  const { isAllowed, source } = rules.decide(subject, log, "describe-configs");
  if (source !== "none") return isAllowed;
  return rules.decide(subject, log, "consume").isAllowed ||
    rules.decide(subject, log, "produce").isAllowed;
}
