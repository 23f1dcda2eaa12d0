/**
 * Decides who may create, use or change a cursor, queue, consumer group, partition
 * or transactional ID, for every operation and protocol. The operation checks the
 * caller's permission on the log or topic itself before it asks.
 */
import {
  type Action,
  getUseAction,
  type ResourceName,
} from "../../core/actions.ts";
import { ProglogError } from "../../core/errors.ts";
import { quoteName } from "../../core/names.ts";
import { ANY_LOG, type Guard } from "./guard.ts";
import { isPermitted } from "./logs/log_access.ts";
import type { Caller } from "./types.ts";

/** A resource and the subject that created it. */
export interface Resource extends ResourceName {
  /** The creator. Empty if it is unknown, and undefined if the resource does not exist. */
  readonly createdBy: string | undefined;
}

/**
 * The kind of access to a resource. "use" reads with it, commits to it or takes its
 * jobs, and creates it if necessary. "manage" reconfigures, resets or deletes it.
 */
export type Access = "use" | "manage";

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
  if (createAccessPredicate(guard, caller)(resource, access)) return;
  throw new ProglogError(
    "permission_denied",
    `${caller.subject} is not permitted to ${
      explainDenial(guard, resource, access)
    }`,
  );
}

/**
 * Returns the predicate that decides a caller's access. It caches permissions, so
 * it must not be kept across an `await`.
 */
export function createAccessPredicate(
  guard: Guard,
  caller: Caller,
): AccessPredicate {
  const { resources } = guard;
  const { subject = "" } = caller;
  const overrides = new Map<string, boolean>();
  return (resource, access) => {
    const isGranted = (action: Action): boolean =>
      resources?.grants(subject, resource, action) ?? false;
    if (isOpenTo(subject, resource, access)) {
      if (!resources?.isReserved(resource) || isGranted("create")) return true;
    }
    if (isGranted("admin")) return true;
    const isUse = access === "use" && resource.createdBy !== undefined;
    if (isUse && isGranted(getUseAction(resource.kind))) return true;
    const override = getOverride(resource);
    const hasOverride = overrides.get(override.log) ??
      isPermitted(guard, caller, override);
    overrides.set(override.log, hasOverride);
    return hasOverride;
  };
}

/**
 * Returns the predicate that decides whether a caller may use a transactional ID. The
 * owner of a new ID is undefined. The predicate caches a permission,
 * so it must not be kept across an `await`.
 */
export function createTransactionPredicate(
  guard: Guard,
  caller: Caller,
): (
  transaction: { readonly id: string; readonly owner: string | undefined },
) => boolean {
  const mayAccess = createAccessPredicate(guard, caller);
  return ({ id, owner }) =>
    mayAccess({ kind: "transaction", name: id, createdBy: owner }, "use");
}

/** Reports whether a subject needs no grant for a resource whose name is not reserved. */
function isOpenTo(
  subject: string,
  { kind, createdBy = "" }: Resource,
  access: Access,
): boolean {
  const isWorker = kind === "queue" && access === "use";
  return isWorker || createdBy === "" || createdBy === subject;
}

/** Returns the permissions on logs, any of which gives full access to a resource. */
function getOverride(
  { kind, log = ANY_LOG, topic }: Resource,
): { readonly log: string; readonly actions: readonly Action[] } {
  return kind === "partition"
    ? { log: `${topic}/*`, actions: ["create", "admin"] }
    : { log, actions: ["admin"] };
}

/** Returns the denied action, its reason, and the permissions that would allow it. */
function explainDenial(
  guard: Guard,
  resource: Resource,
  access: Access,
): string {
  const { kind, name, log = ANY_LOG, topic = log, createdBy } = resource;
  if (kind === "partition") {
    return `create partition "${name}": the policy gives that log name to a subject without access to the topic. Choose another topic name, or grant create on "${topic}/*"`;
  }
  const [verb, action] = createdBy === undefined
    ? ["create", "create"]
    : access === "use"
    ? ["use", "consume"]
    : ["change", "admin"];
  const [description, object] = kind === "group"
    ? [`consumer group ${quoteName(name)}`, quoteName(`group:${name}`)]
    : [`${kind} "${name}" of log "${log}"`, `"${kind}:${topic}:${name}"`];
  const reason = guard.resources?.isReserved(resource)
    ? "the policy reserves its name"
    : `${createdBy} created it`;
  return `${verb} ${description}: ${reason}, and others need the permission admin on "${topic}" or ${action} on ${object}`;
}
