/** The actions that an ACL policy can permit, and the resources that it can grant. */

/**
 * All ACL actions. "create" is checked against the name of the log to be
 * created.
 */
export const ACTIONS = ["produce", "consume", "admin", "create"] as const;

/** An operation that requires permission. */
export type Action = (typeof ACTIONS)[number];

/** The identity of a cursor, queue, consumer group, transactional ID or partition in a policy. */
export interface ResourceName {
  readonly kind: "cursor" | "queue" | "group" | "transaction" | "partition";
  readonly name: string;
  /** The log in which the resource is accessed, if the access concerns one log. */
  readonly log?: string | undefined;
  /** The topic to which the log or the partition belongs. */
  readonly topic?: string | undefined;
}

/** Returns the action that permits the use of an existing resource of a kind. */
export function getUseAction(kind: string): Action {
  return kind === "transaction" ? "produce" : "consume";
}

/** The rules of a policy that concern resources other than logs. */
export interface ResourcePolicy {
  /** Reports whether a rule gives a subject, or one of its roles, an action on a resource. */
  grants(subject: string, resource: ResourceName, action: Action): boolean;
  /** Reports whether the policy reserves the name of a resource for certain subjects. */
  isReserved(resource: ResourceName): boolean;
}
