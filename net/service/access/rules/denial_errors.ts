/** The errors for denied requests, which name the rule that denies or the grant that is missing. */
import {
  formatGrant,
  formatPermission,
  formatPrincipal,
  type Permission,
} from "../../../../core/cluster/access/notation.ts";
import type { Grant } from "../../../../core/cluster/access/types.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { Guard } from "../guard.ts";

/** Maximum length of a name that advice repeats. A client chooses the name. */
const ADVISED_CHARS_MAX = 300;

/** Returns the error for a request that a grant denies. */
export function denialError(summary: string, denial: Grant): ProglogError {
  const rule = formatGrant(denial);
  return new ProglogError(
    "permission_denied",
    `${summary}: the rule "${rule}" applies`,
    { details: { rule } },
  );
}

/**
 * Returns the error for a request that no rule allows. Until the cluster stores rules,
 * the advice is only in the details, because clients may compare the message.
 */
export function missingGrantError(
  { rules, nodeName: node = "" }: Guard,
  summary: string,
  missing: Permission & { readonly subject: string },
): ProglogError {
  const { name } = missing.resource;
  if (name.length > ADVISED_CHARS_MAX || !name.isWellFormed()) {
    return new ProglogError("permission_denied", summary);
  }
  const grant = [
    formatPrincipal({ kind: "user", name: missing.subject }),
    formatPermission(missing),
  ].map(quoteArgument).join(" ");
  const message = rules?.view.revision
    ? `${summary}. To allow it, run \`proglog access grant ${grant}\``
    : summary;
  return new ProglogError("permission_denied", message, {
    details: { grant, node },
  });
}

function quoteArgument(text: string): string {
  return /^[\w./:%@-]+$/.test(text) ? text : `'${text.replaceAll("'", "%27")}'`;
}
