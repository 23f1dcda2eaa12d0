/** Defines which actions of grants and of policy.csv allow or deny an action. */
import {
  type Action,
  getUseAction,
  type PolicyAction,
} from "../../../../core/actions.ts";
import type { Grant } from "../../../../core/cluster/access/types.ts";

/** The actions that "admin" includes. */
export const ADMIN_PARTS: readonly Action[] = [
  "describe",
  "delete",
  "alter",
  "describe-configs",
  "alter-configs",
];

/** The actions of policy.csv, any of which allows an action on a log. */
const POLICY_ACTIONS: Readonly<Record<Action, readonly PolicyAction[]>> = {
  "produce": ["produce"],
  "consume": ["consume"],
  "create": ["create"],
  "admin": ["admin"],
  "describe": ["consume", "produce", "admin"],
  "describe-configs": ["consume", "produce", "admin"],
  "describe-offsets": ["consume"],
  "delete": ["admin"],
  "alter": ["admin"],
  "alter-configs": ["admin"],
  "idempotent-write": ["produce"],
};

/** Returns the actions of policy.csv, any of which allows an action on a log or the cluster. */
export function listPolicyActions(
  kind: "log" | "cluster",
  action: Action,
): readonly PolicyAction[] {
  const needsAdmin = kind === "cluster" && ADMIN_PARTS.includes(action);
  return POLICY_ACTIONS[needsAdmin ? "admin" : action];
}

/** Returns the name under which grants know an action. */
export function toGrantAction(action: Action): Action & Grant["action"] {
  return action === "describe-offsets" ? "describe" : action;
}

/** Reports whether a grant's kind of resource has its action. */
export function appliesToResource(
  { action, resource: { kind } }: Grant,
): boolean {
  if (action === "idempotent-write") return kind === "cluster";
  if (action !== "produce" && action !== "consume") return true;
  return kind === "log" ||
    (kind !== "cluster" && action === getUseAction(kind));
}

/** Reports whether allowing a grant's action allows `wanted`. */
export function allowsAction(
  { action, resource: { kind } }: Pick<Grant, "action" | "resource">,
  wanted: Action,
): boolean {
  if (action === wanted) return true;
  switch (action) {
    case "all":
      return true;
    case "admin":
      return ADMIN_PARTS.includes(wanted) ||
        (kind !== "log" && kind !== "cluster" &&
          (wanted === "create" || wanted === getUseAction(kind)));
    case "alter-configs":
      return wanted === "describe-configs";
    case "produce":
    case "consume":
    case "delete":
    case "alter":
      return wanted === "describe";
    default:
      return false;
  }
}

/** Reports whether denying a grant's action denies `wanted`. "admin" needs all its parts. */
export function deniesAction({ action }: Grant, wanted: Action): boolean {
  return action === wanted || action === "all" ||
    (action === "admin" && ADMIN_PARTS.includes(wanted)) ||
    (wanted === "admin" && ADMIN_PARTS.includes(action));
}
