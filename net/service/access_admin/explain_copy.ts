/** Explains whether the records of a topic may be copied or restored under another name. */
import { formatGrant } from "../../../core/cluster/access/notation.ts";
import { ProglogError } from "../../../core/errors.ts";
import { toResource } from "../../access_fields.ts";
import type { AccessExplainRequest } from "../../access_types.ts";
import { ANY_LOG, type Guard, parseLogName } from "../access/guard.ts";
import { findLostDenial } from "../access/rules/indirect_access.ts";
import type { Caller } from "../types.ts";
import type { Explanation } from "./explain.ts";

/**
 * Returns whether a copy keeps the denials of its source, and why. Throws
 * `permission_denied` unless the caller may write to the copy.
 */
export function explainCopy(
  guard: Guard,
  caller: Caller,
  query: AccessExplainRequest,
): Omit<Explanation, "source"> {
  const { kind, name: target, isPrefix } = toResource(query.resource);
  const isValid = kind === "log" && !isPrefix && query.action === "produce" &&
    !query.subject && !query.listHolders;
  if (!isValid) {
    throw new ProglogError(
      "invalid_argument",
      'Cannot explain a copy: name one topic and the action "produce", and no subject',
    );
  }
  const name = parseLogName(query.copiedFrom ?? "");
  const newName = parseLogName(target);
  guard.authorize(caller, newName, "produce");
  const { rules } = guard;
  const grant = rules && findLostDenial(rules, { name, newName });
  if (rules === undefined || grant === undefined) {
    return {
      isAllowed: true,
      reason: `${newName} has every denial of ${name}`,
    };
  }
  // As in a rename, only an administrator of the source learns the rules of other users.
  const { subject = "" } = caller;
  const maySeeRule = rules.decide(subject, ANY_LOG, "describe").isAllowed ||
    rules.decide(subject, name, "admin").isAllowed;
  return maySeeRule
    ? {
      isAllowed: false,
      grant,
      reason: `the rule "${formatGrant(grant)}" does not cover ${newName}`,
    }
    : {
      isAllowed: false,
      reason: `a denial on ${name} does not cover ${newName}`,
    };
}
