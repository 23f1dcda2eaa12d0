/**
 * Explains the access of a subject to all the resources that a prefix selects. The answer
 * depends only on the rules, so it does not reveal which resources exist.
 */
import { overlaps } from "../../../core/cluster/access/grant_index.ts";
import { formatGrant } from "../../../core/cluster/access/notation.ts";
import type {
  Grant,
  ResourceSelector,
} from "../../../core/cluster/access/types.ts";
import type { AccessRules } from "../access/rules/access_rules.ts";
import { deniesAction } from "../access/rules/action_rules.ts";
import { holds } from "../access/rules/holds.ts";
import type { Explanation } from "./explain.ts";

/** A question about the access of a subject to every resource of a selector. */
export interface PrefixQuestion {
  readonly subject: string;
  readonly resource: ResourceSelector;
  readonly action: Grant["action"];
}

/** Returns whether a subject may perform an action on every selected resource, and why. */
export function explainPrefix(
  rules: AccessRules | undefined,
  { subject, resource, action }: PrefixQuestion,
): Omit<Explanation, "source"> {
  if (rules === undefined) {
    return { isAllowed: true, reason: "the agent runs without access control" };
  }
  // `holds` disregards the denials for everyone.
  const grant = rules.listDenials(subject).find((denial) =>
    (action === "all" || deniesAction(denial, action)) &&
    overlapsSelector(denial.resource, resource)
  );
  if (grant !== undefined) {
    return {
      isAllowed: false,
      grant,
      reason: `the rule "${formatGrant(grant)}"`,
    };
  }
  const { log } = resource;
  const isShownToReaders = log !== undefined && action === "describe" &&
    !rules.view.isGrantsOnly;
  if (
    isShownToReaders &&
    holds(rules, subject, { kind: "log", ...log }, "consume")
  ) {
    return { isAllowed: true, reason: `${subject} may read their topics` };
  }
  return holds(rules, subject, resource, action)
    ? { isAllowed: true, reason: "a rule covers every such name" }
    : { isAllowed: false, reason: "no rule covers every such name" };
}

function overlapsSelector(a: ResourceSelector, b: ResourceSelector): boolean {
  return a.kind === b.kind && overlaps(a, b) &&
    (a.log === undefined || b.log === undefined || overlaps(a.log, b.log));
}
