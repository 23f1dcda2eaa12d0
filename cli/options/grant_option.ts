/** The option --grant, which the commands that create a user share. */
import {
  parsePermissions,
  type Permission,
  RESOURCE_FORMS,
} from "../../core/cluster/access/notation.ts";
import type { Grant } from "../../core/cluster/access/types.ts";
import { commandLineOnly, repeatableOption } from "./options.ts";

/** The help text of an argument or option that takes a permission. */
export const PERMISSION_HELP: string =
  `ACTION:RESOURCE, such as consume:orders or produce,create:shop-*. A resource is ${RESOURCE_FORMS}`;

/** Declares --grant. */
export function grantOption() {
  return commandLineOnly(repeatableOption(
    "--grant <permission>",
    `allow ${PERMISSION_HELP}`,
    parsePermissions,
  ));
}

/** Returns the grants that the values of --grant give to a subject. */
export function toGrants(
  subject: string,
  permissions: readonly (readonly Permission[])[] = [],
): Grant[] {
  return permissions.flat().map((permission) => ({
    kind: "grant",
    principal: { kind: "user", name: subject },
    effect: "allow",
    ...permission,
  }));
}
