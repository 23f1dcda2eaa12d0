/** The actions that an ACL policy can permit, and the resources that it can grant. */
import type { Grant } from "./cluster/access/types.ts";

/**
 * The actions of policy.csv. "create" is checked against the name of the log to be
 * created.
 */
export const ACTIONS = ["produce", "consume", "admin", "create"] as const;

/** An action of policy.csv. */
export type PolicyAction = (typeof ACTIONS)[number];

/**
 * An operation that requires permission. "describe-offsets" needs a grant of
 * "describe", as in Kafka, or "consume" in policy.csv.
 */
export type Action = Exclude<Grant["action"], "all"> | "describe-offsets";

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
export function getUseAction(kind: string): PolicyAction {
  return kind === "transaction" ? "produce" : "consume";
}

/** The rules of a policy that concern resources other than logs. */
export interface ResourcePolicy {
  /** The files from which the rules were read. */
  readonly source: PolicySource;
  /** Reports whether a rule gives a subject, or one of its roles, an action on a resource. */
  grants(
    subject: string,
    resource: ResourceName,
    action: PolicyAction,
  ): boolean;
  /** Reports whether the policy reserves the name of a resource for certain subjects. */
  isReserved(resource: ResourceName): boolean;
}

/** The text of a policy and its model. */
export interface PolicySource {
  /** Whether the model is equivalent to the one that `certs init` writes. */
  readonly hasDefaultModel: boolean;
  /** The subjects that the lines name, without the roles and "*". */
  readonly subjects: ReadonlySet<string>;
  readonly roles: ReadonlySet<string>;
  /** Returns the line that allows a request, unless only the model can tell. */
  findLine(
    subject: string,
    object: string | ResourceName,
    action: PolicyAction,
  ): { readonly number: number; readonly text: string } | undefined;
}
