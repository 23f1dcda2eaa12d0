/**
 * Finds the changes of access that need `force`, because their effect goes beyond what
 * they name. The error lists every reason, so that `force` accepts nothing unseen.
 */
import {
  formatGrant,
  formatPermission,
} from "../../../core/cluster/access/notation.ts";
import type { AccessEffect } from "../../../core/cluster/access/types.ts";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { findRejection } from "../access/credentials.ts";
import { ANY_LOG } from "../access/guard.ts";
import type { ChangeContext } from "./authority.ts";
import { type AccessPlan, isRemoved } from "./plan.ts";

/** Maximum number of users that an error names. */
const NAMED_USERS_MAX = 10;

/**
 * Throws `invalid_argument` if the caller could not undo a plan, or if the plan gives a
 * user access that no stored rule shows. Only an administrator can affect another one, so
 * this also protects the last administrator.
 */
export function checkConsent(plan: AccessPlan, context: ChangeContext): void {
  const gains = new Set(
    plan.effects.flatMap((effect) =>
      findHiddenGain(effect, plan, context) ?? []
    ),
  );
  const reasons = [...gains].slice(0, NAMED_USERS_MAX);
  if (gains.size > reasons.length) {
    reasons.push(`the same applies to ${gains.size - reasons.length} more`);
  }
  const loss = findLoss(plan, context);
  if (loss !== undefined) {
    const caller = quoteName(context.subject);
    reasons.push(`${caller} would ${loss}, and could not undo that`);
  }
  if (reasons.length === 0) return;
  const [kind, remedy] = loss === undefined
    ? ["access_consent", "choose another name"] as const
    : ["access_lockout", "let another administrator make the change"] as const;
  throw new ProglogError(
    "invalid_argument",
    `Cannot change access: ${reasons.join("; ")}; ${remedy}, or use --force`,
    { details: { kind } },
  );
}

/** Describes the access that a new credential or user gets from its name alone. */
function findHiddenGain(
  { before, after }: AccessEffect,
  { view }: AccessPlan,
  { rules, fileTokens, isOwner }: ChangeContext,
): string | undefined {
  if (after === undefined || isRemoved(after)) return undefined;
  if (after.kind === "user") {
    const inherits = before !== undefined && isRemoved(before) &&
      !view.isGrantsOnly && isOwner(after.subject);
    return inherits
      ? `the new user ${
        quoteName(after.subject)
      } would own the cursors, queues, groups and transactional IDs of the deleted one`
      : undefined;
  }
  // The import of a file's token gives nobody a new credential.
  const isNew = after.kind === "password" ||
    (after.kind === "token" && before === undefined &&
      !fileTokens.has(after.hash));
  if (!isNew || view.findUser(after.subject)?.isRecreated) return undefined;
  return rules.hasFileRules(after.subject)
    ? `policy.csv gives permissions to the name ${
      quoteName(after.subject)
    }, and the holder of the ${after.kind} would have them`
    : undefined;
}

/** Describes what the caller would lose for good. */
function findLoss(
  { view }: AccessPlan,
  { rules, subject, credential, nowMs }: ChangeContext,
): string | undefined {
  // A caller knows the password that it sets.
  const keepsPassword = credential?.kind === "password" &&
    [...view.listOf("password", subject)].length > 0;
  const untilMs = view.findToken(credential?.id ?? "")?.untilMs ?? Infinity;
  if (
    untilMs <= nowMs ||
    findRejection(view, subject, keepsPassword ? undefined : credential)
  ) {
    return "lock itself out";
  }
  const after = rules.over(view);
  const lost = (["admin", "alter"] as const).find((action) =>
    rules.decide(subject, ANY_LOG, action).isAllowed &&
    !after.decide(subject, ANY_LOG, action).isAllowed
  );
  if (lost !== undefined) return `lose ${lost}:cluster`;
  const known = new Set(rules.listDenials(subject).map(formatGrant));
  const denial = after.listDenials(subject).find((grant) =>
    grant.principal.kind !== "everyone" && !known.has(formatGrant(grant))
  );
  return denial && `be denied ${formatPermission(denial)}`;
}
