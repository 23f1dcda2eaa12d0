/** The changes that make a subject an administrator again. */
import {
  type AccessView,
  type Grant,
  type Principal,
  RESOURCE_KINDS,
} from "../../../core/cluster/access/types.ts";
import type { Permission } from "../../../core/cluster/access/notation.ts";
import { ProglogError } from "../../../core/errors.ts";
import { normalizeName } from "../../../core/names.ts";
import type {
  AccessChange,
  AccessInput,
  AccessRecoveryRequest,
} from "../../access_types.ts";
import type { Caller } from "../types.ts";

/** The principal of the grants to everyone. */
export const EVERYONE: Principal = { kind: "everyone", name: "" };
const EVERY_NAME = { name: "", isPrefix: true } as const;

/** Every action on every resource. */
export const ALL_PERMISSIONS: readonly Permission[] = RESOURCE_KINDS.map((
  kind,
) => ({
  action: "all",
  resource: {
    kind,
    ...EVERY_NAME,
    ...(kind === "cursor" || kind === "queue") && { log: EVERY_NAME },
  },
}));

/** Throws unless the caller has connected with a node's certificate. */
export function authorizeRecovery({ role, isForwarded }: Caller): void {
  // A forwarded call arrives on a node's connection, whoever made it.
  if (role === "peer" && !isForwarded) return;
  throw new ProglogError(
    "permission_denied",
    "Cannot recover access without a node's certificate: run `proglog access recover` on a machine that has ca-key.pem or peer-key.pem",
    { details: { kind: "access_recovery" } },
  );
}

/** Returns the changes of a recovery. */
export function listRecoveryChanges(
  view: AccessView,
  request: AccessRecoveryRequest,
): AccessChange[] {
  const subject = normalizeName(request.subject);
  const { credential } = request;
  if (
    (credential.kind !== "token" && credential.kind !== "certificate") ||
    credential.isRevoked
  ) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot recover access: the credential must be a new token or certificate",
    );
  }
  const principal = { kind: "user", name: subject } as const;
  const removed: AccessInput[] = [
    ...listDenials(view, principal),
    ...[...view.listOf("membership", subject)].filter(({ role }) =>
      listDenials(view, { kind: "role", name: role }).length > 0
    ),
    // The other denials for everyone protect data, and an administrator can remove them.
    ...listDenials(view, EVERYONE).filter(({ resource }) =>
      resource.kind === "cluster"
    ),
  ];
  const added: AccessInput[] = [
    ...ALL_PERMISSIONS.map((permission) => ({
      kind: "grant" as const,
      principal,
      ...permission,
    })),
    { ...credential, subject },
  ];
  const isDeleted = view.findUser(subject)?.state === "deleted";
  return [
    {
      operation: isDeleted ? "create" : "put",
      entry: { kind: "user", subject },
    },
    ...removed.map((entry) => ({ operation: "remove" as const, entry })),
    ...added.map((entry) => ({ operation: "put" as const, entry })),
  ];
}

/** Returns the denials that name a principal. */
export function listDenials(view: AccessView, principal: Principal): Grant[] {
  return [...view.listGrants(principal)].filter(({ effect }) =>
    effect === "deny"
  );
}
