/** The actions that an ACL policy can permit, and the resources that it can grant. */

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
export type Action =
  | PolicyAction
  | "describe"
  | "delete"
  | "alter"
  | "describe-configs"
  | "alter-configs"
  | "idempotent-write"
  | "describe-offsets";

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
  readonly lines: readonly PolicyLine[];
  /** Returns the line that allows a request, unless only the model can tell. */
  findLine(
    subject: string,
    object: string | ResourceName,
    action: PolicyAction,
  ): PolicyLine | undefined;
}

/** A line of a policy. In a line of the kind "g", `object` is the role. */
export interface PolicyLine {
  readonly number: number;
  readonly text: string;
  readonly kind: string;
  readonly subject: string;
  readonly object: string;
  readonly action: string;
}

/**
 * The log name that permissions and routing use for requests that do not
 * concern a specific log.
 */
export const ANY_LOG = "*";

/** An access control list. net/auth implements it. */
export interface AccessPolicy {
  /** A counter that increases with each reload of the policy. */
  readonly generation: number;
  readonly resources: ResourcePolicy;
  authorize(request: AccessRequest): AccessDecision;
  /** Reports whether any rule grants a subject a permission. */
  hasAnyPermission(subject: string): boolean;
}

/** A subject's request to perform an action on a log. */
export interface AccessRequest {
  /**
   * The authenticated subject: the common name of a certificate, or the subject
   * of a token.
   */
  readonly subject: string;
  /** The name of the log, or "*" for the cluster as a whole. */
  readonly object: string;
  readonly action: PolicyAction;
}

/**
 * The result of an authorization check, with an error message if access is
 * denied.
 */
export type AccessDecision =
  | { readonly ok: true }
  | { readonly ok: false; readonly message: string };
