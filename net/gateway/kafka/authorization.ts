/**
 * Computes the authorized operations of responses, and authorizes the requests that have no
 * operation of their own in the service.
 */
import type { Action } from "../../../core/actions.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  type BindingKind,
  OPERATIONS,
  RESOURCE_TYPES,
} from "./acl_bindings.ts";
import { type ErrorFields, reportError } from "./errors.ts";
import type { KafkaCall, KafkaContext } from "./route.ts";

/** A resource that an ACL can name. */
export interface AclResource {
  readonly kind: BindingKind;
  readonly name: string;
}

/** An action on a resource. */
export interface AclPermission extends AclResource {
  readonly action: Action & keyof typeof OPERATIONS;
}

/** The cluster as a resource. */
export const CLUSTER = { kind: "cluster", name: "" } as const;

/** The actions on the cluster that are reported to every client while it stores no access. */
const OPEN_ACTIONS: readonly Action[] = [
  "describe",
  "describe-configs",
  "idempotent-write",
];

const DENIAL_CODES = {
  log: KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED,
  group: KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
  cluster: KAFKA_ERROR.CLUSTER_AUTHORIZATION_FAILED,
  transaction: KAFKA_ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
} as const;

/** Checks a request that needs no grant. If a denial applies, it reports and returns the error. */
export function checkDenial(
  { service }: KafkaContext,
  call: KafkaCall,
  permission: AclPermission,
): ErrorFields | undefined {
  const error = service.findDenial(call, permission, permission.action);
  return error &&
    reportError(call, error, {
      permission_denied: DENIAL_CODES[permission.kind],
    });
}

/** Returns the bit set of the operations that the caller may perform on a resource. */
export function getAuthorizedOperations(
  { service }: KafkaContext,
  call: KafkaCall,
  { kind, name }: AclResource,
): number {
  const permits = (action: AclPermission["action"]): boolean =>
    service.permits(call, { kind, name }, action);
  const isAllowed = (action: AclPermission["action"]): boolean => {
    if (kind === "cluster") {
      return service.access.isUsed
        ? permits("describe") && permits(action)
        : OPEN_ACTIONS.includes(action) || permits(action);
    }
    if (kind !== "group" || action !== "describe-configs") {
      return permits(action);
    }
    // Anyone may read the settings of a group, unless that is denied.
    return service.findDenial(call, { kind, name }, action) === undefined;
  };
  return [...RESOURCE_TYPES[kind].actions].filter(isAllowed).reduce(
    (bits, action) => bits | 1 << OPERATIONS[action],
    0,
  );
}
